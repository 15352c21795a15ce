// A store of gigabytes in values of 10 KiB, as a large Kubernetes cluster keeps it; real etcd 3.7 and quorate in turn.
// Run after a build, on a quiet machine with free disk space of four times the size:
//
//   node bench/large-store.mjs [--gib 4] [--servers etcd,quorate] [--node-flags=--cpu-prof]
//
// A GiB stands for 100,000 keys. They are written in an order that is not that of the keys, and do not compress.
import { execFile } from 'node:child_process'
import { readFileSync, rmSync } from 'node:fs'
import { cpus } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'
import { parseArgs, promisify } from 'node:util'
import { findTool } from '../scripts/tools.mjs'
import { BenchServer, rangeMethod } from './support/bench-server.mjs'
import { sized } from './support/brief.mjs'
import { RawClient, RawMethod } from './support/raw-client.mjs'
import { compactionRequest, readRevision, singleRangeRequest } from './support/requests.mjs'
import { SteadyWriter } from './support/steady-writer.mjs'

const { values: options } = parseArgs({
  options: {
    gib: { type: 'string', default: sized('4', '0.001') },
    servers: { type: 'string', default: sized('etcd,quorate', 'quorate') },
    'node-flags': { type: 'string', default: '' },
  },
})
const KEYS = Math.round(Number(options.gib) * 100_000)
const VALUE_BYTES = 10 * 1024
const LOAD = { keys: KEYS, valueBytes: VALUE_BYTES, perTxn: 100, connections: 4, inFlight: 1 }
const PUTS_PER_SECOND = sized(500, 20)
const SETTLE_MS = sized(3000, 0)

const timed = async (work) => {
  const startedMs = performance.now()
  await work()
  return ((performance.now() - startedMs) / 1000).toFixed(1)
}

/** Returns p50, p99 and the longest time of puts during `work`. */
const putsDuring = async (server, work) => {
  const writer = new SteadyWriter([await RawClient.open(server.port)], PUTS_PER_SECOND)
  await work()
  // Puts that the work has delayed complete now.
  await delay(sized(500, 0))
  const { p50Ms, p99Ms, maxMs, failed } = writer.take()
  writer.close()
  return `${p50Ms}, ${p99Ms}, ${maxMs}${failed > 0 ? `; ${failed} failed` : ''}`
}

const writtenBytes = ({ pid }) => Number(/^write_bytes: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))[1])

const measure = async (server, note) => {
  await server.start()
  note('load by transactions of 1 MB, s', (await server.load({ ...LOAD, writes: KEYS })).seconds.toFixed(1))
  await delay(SETTLE_MS)
  note('bytes written per byte stored', (writtenBytes(server) / KEYS / VALUE_BYTES).toFixed(1))
  const { ownMib, rssMib } = server.memory()
  note('memory after that: its own / resident, MiB', `${ownMib} / ${rssMib}`)
  for (const signal of ['SIGTERM', 'SIGKILL']) {
    await server.stop(signal)
    note(`restart to the first read after ${signal}, s`, ((await server.start()) / 1000).toFixed(1))
  }
  for (const pageKeys of [500, 10_000])
    note(`list in pages of ${pageKeys}, s`, (await server.list(KEYS, pageKeys)).seconds.toFixed(1))

  const file = `${server.dataDir}.db`
  const save = () =>
    promisify(execFile)(findTool('etcdctl', '3.7'), [`--endpoints=127.0.0.1:${server.port}`, 'snapshot', 'save', file])
  const saving = async () => note('snapshot save, s', await timed(save))
  note('puts while saving: p50, p99, longest, ms', await putsDuring(server, saving))
  rmSync(file)

  await server.load({ ...LOAD, writes: Math.floor(KEYS / 3), every: 3 })
  const client = await RawClient.open(server.port)
  const revision = readRevision(await client.call(rangeMethod, singleRangeRequest(Buffer.from('a'))))
  const call = (name, request) => timed(() => client.call(new RawMethod(`/etcdserverpb.${name}`), request))
  const shrinking = async () => {
    note('compaction of every third value, s', await call('KV/Compact', compactionRequest(revision)))
    note('defragmentation, s', await call('Maintenance/Defragment', Buffer.alloc(0)))
  }
  note('puts during both: p50, p99, longest, ms', await putsDuring(server, shrinking))
  client.close()
  await server.stop()
  note('restart after that, s', ((await server.start()) / 1000).toFixed(1))
  await server.stop()
}

const kinds = options.servers.split(',')
const rows = new Map()
for (const kind of kinds) {
  const server = new BenchServer(kind, {
    etcd: findTool('etcd', '3.7'),
    flags: [`--quota-backend-bytes=${Math.max(4 * KEYS * VALUE_BYTES, 2 ** 30)}`],
    nodeFlags: options['node-flags'].split(' ').filter((flag) => flag !== ''),
  })
  await measure(server, (name, figure) => {
    console.error(`${kind}: ${name}: ${figure}`)
    rows.set(name, [...(rows.get(name) ?? []), figure])
  }).finally(() => server.close())
}
console.log(`${KEYS} keys, Node ${process.version}, ${cpus().length} x ${cpus()[0].model.trim()}\n`)
for (const [name, cells] of [['', kinds], ['---', kinds.map(() => '---')], ...rows])
  console.log(`| ${[name, ...cells].join(' | ')} |`)
