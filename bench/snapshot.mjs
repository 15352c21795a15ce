// `etcdctl snapshot save` of a million keys (32-byte keys, 256-byte values) under steady writes: time, latency of the
// writes, memory and CPU of the server; then `etcdutl snapshot status`, and real etcd, restored from it, has to have
// the same. Real etcd and quorate in turn. Run after a build, on a quiet machine:
//
//   node bench/snapshot.mjs [--keys 1000000] [--rate 5000] [--servers etcd,quorate] [--json FILE]
//
// The same time without a snapshot comes first: writes alone need memory too.
import { execFile } from 'node:child_process'
import { rmSync, statSync, writeFileSync } from 'node:fs'
import { cpus, tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { parseArgs, promisify } from 'node:util'
import { findTool } from '../scripts/tools.mjs'
import { BenchServer } from './support/bench-server.mjs'
import { sized } from './support/brief.mjs'
import { RawClient } from './support/raw-client.mjs'
import { addLeases, compareRestored } from './support/restored-snapshot.mjs'
import { SteadyWriter } from './support/steady-writer.mjs'

const { values: options } = parseArgs({
  options: {
    keys: { type: 'string', default: sized('1000000', '1000') },
    rate: { type: 'string', default: sized('5000', '50') },
    servers: { type: 'string', default: sized('etcd,quorate', 'quorate') },
    json: { type: 'string' },
  },
})
const KEYS = Number(options.keys)
const CONNECTIONS = 8
const SETTLE_MS = sized(5000, 0)
const BEFORE_MS = sized(10_000, 100)
const SAMPLE_MS = 100

const run = promisify(execFile)
const seconds = (ms) => Number((ms / 1000).toFixed(1))

/** Runs `work` and measures its duration and its effect on the writes and the server. */
const during = async (server, writer, work) => {
  writer.take()
  const { rssMib, ownMib } = server.memory()
  let ownPeakMib = ownMib
  const sampler = setInterval(() => (ownPeakMib = Math.max(ownPeakMib, server.memory().ownMib)), SAMPLE_MS)
  const cpuBefore = server.cpuSeconds()
  const startedMs = performance.now()
  await work()
  clearInterval(sampler)
  const took = seconds(performance.now() - startedMs)
  const cpu = Number((server.cpuSeconds() - cpuBefore).toFixed(1))
  return { took, cpu, rssMib, rssAfterMib: server.memory().rssMib, ownMib, ownPeakMib, ...writer.take() }
}

const measure = async (kind) => {
  const server = new BenchServer(kind, { flags: ['--quota-backend-bytes=8000000000'] })
  const path = join(tmpdir(), `quorate-bench-${process.pid}.db`)
  let writer
  try {
    await server.start()
    await server.load({ writes: KEYS, keys: KEYS, perTxn: 100, connections: 8, inFlight: 4 })
    await addLeases(server.port)
    const clients = await Promise.all(Array.from({ length: CONNECTIONS }, () => RawClient.open(server.port)))
    writer = new SteadyWriter(clients, Number(options.rate))
    await delay(SETTLE_MS)
    const before = await during(server, writer, () => delay(BEFORE_MS))
    const save = [`--endpoints=127.0.0.1:${server.port}`, 'snapshot', 'save', path]
    const saving = await during(server, writer, () => run(findTool('etcdctl'), save))
    writer.close()
    writer = undefined
    const { stdout } = await run(findTool('etcdutl'), ['snapshot', 'status', path, '-w', 'json'])
    const status = JSON.parse(stdout)
    const restored = await compareRestored(server.port, path, status.revision)
    return { before, saving, fileMib: Math.round(statSync(path).size / 2 ** 20), status, restored }
  } finally {
    writer?.close()
    rmSync(path, { force: true })
    await server.close()
  }
}

const results = {}
for (const kind of options.servers.split(',')) results[kind] = await measure(kind)

const latency = ({ p50Ms, p99Ms, maxMs }) => `${p50Ms} / ${p99Ms} / ${maxMs}`
const rows = [
  ['size of the snapshot, MiB', (r) => r.fileMib],
  ['keys that `snapshot status` counts', (r) => r.status.totalKey],
  [
    'equal in etcd restored from it: HashKV, keys, leases, members',
    ({ restored: r }) => `${r.hash}, ${r.keys}, ${r.leases.length}, ${r.members.length}`,
  ],
  ['time of `snapshot save`, s', (r) => r.saving.took],
  ['p50 / p99 / longest write before, ms', (r) => latency(r.before)],
  ['p50 / p99 / longest write meanwhile, ms', (r) => latency(r.saving)],
  ['writes answered, left out, failed meanwhile', (r) => `${r.saving.writes}, ${r.saving.leftOut}, ${r.saving.failed}`],
  ['CPU of the server, share of a core, before / meanwhile', (r) => `${share(r.before)} / ${share(r.saving)}`],
  ['own memory, without mapped files, at the start -> most, before, MiB', (r) => own(r.before)],
  ['own memory, without mapped files, at the start -> most, meanwhile, MiB', (r) => own(r.saving)],
  ['resident with mapped files, start -> end, meanwhile, MiB', (r) => `${r.saving.rssMib} -> ${r.saving.rssAfterMib}`],
]
const own = ({ ownMib, ownPeakMib }) => `${ownMib} -> ${ownPeakMib}`
const share = ({ cpu, took }) => (cpu / took).toFixed(2)
const line = (cells) => `| ${cells.join(' | ')} |`
console.log(
  `${KEYS} keys, ${options.rate} writes/s, Node.js ${process.version}, ${cpus().length} x ${cpus()[0].model.trim()}\n`,
)
console.log(line(['', ...Object.keys(results)]))
console.log(line(['---', ...Object.keys(results).map(() => '---:')]))
for (const [name, read] of rows) console.log(line([name, ...Object.values(results).map(read)]))
if (options.json !== undefined) writeFileSync(options.json, `${JSON.stringify(results, null, 2)}\n`)
