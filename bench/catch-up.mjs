// Catch-up of lagging members under load: first a member that was stopped for 200,000 entries and 500 MB, then a new
// and empty one. Runs three members on this machine, of real etcd and of quorate in turn. Run after a build, on a quiet
// machine:
//
//   node bench/catch-up.mjs [--servers etcd,quorate] [--entries 200000] [--mb 500] [--rate 2000] [--json FILE]
//
// Writes of 256 bytes go to the leader at `--rate` per second all the time; latencies count from the time at which a
// write was due. A member has caught up when its applied index reaches the leader's commit index of the same check.
import { readFileSync, writeFileSync } from 'node:fs'
import { cpus } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { STEADY_LEADER } from '../dist-test/test/support/cluster.js'
import { waitFor } from '../dist-test/test/support/wait.js'
import { Workbench } from '../dist-test/test/support/workbench.js'
import { sized } from './support/brief.mjs'
import { RawClient, RawMethod } from './support/raw-client.mjs'
import { putRequest } from './support/requests.mjs'
import { SteadyWriter, bytesAt } from './support/steady-writer.mjs'

const { values: options } = parseArgs({
  options: {
    servers: { type: 'string', default: sized('etcd,quorate', 'quorate') },
    entries: { type: 'string', default: sized('200000', '10') },
    mb: { type: 'string', default: sized('500', '0.01') },
    rate: { type: 'string', default: sized('2000', '1') },
    json: { type: 'string' },
  },
})
const ENTRIES = Number(options.entries)
const VALUE_BYTES = Math.round((Number(options.mb) * 1e6) / ENTRIES)
const RATE = Number(options.rate)
const LOAD_CONNECTIONS = sized(8, 1)
const LOAD_IN_FLIGHT = sized(32, 1)
const BEFORE_MS = sized(8_000, 100)
const SETTLE_MS = sized(3_000, 0)
const POLL_MS = 50
const CATCH_UP_TIMEOUT_MS = 150_000

const PUT = new RawMethod('/etcdserverpb.KV/Put')

const openAll = (port, count) => Promise.all(Array.from({ length: count }, () => RawClient.open(port)))

/** Writes `ENTRIES` keys at full speed and returns the seconds it took. */
const load = async (port) => {
  const clients = await openAll(port, LOAD_CONNECTIONS)
  const startedMs = performance.now()
  let next = 0
  const lane = async (client) => {
    while (next < ENTRIES) {
      const i = next++
      const request = putRequest(Buffer.from(`/bulk/${i}`), bytesAt(i, VALUE_BYTES))
      // An election fails the puts in flight.
      await waitFor('successful put of the load', () => client.call(PUT, request, true).catch(() => false))
    }
  }
  await Promise.all(clients.flatMap((client) => Array.from({ length: LOAD_IN_FLIGHT }, () => lane(client))))
  for (const client of clients) client.close()
  return (performance.now() - startedMs) / 1000
}

const residentMib = (member) => {
  const status = readFileSync(`/proc/${member.pid}/status`, 'utf8')
  return Math.round(Number(/^VmRSS:\s+(\d+)/m.exec(status)?.[1] ?? 0) / 1024)
}

/** Returns the seconds until `member` has caught up, and the peak memory of both sides. */
const catchUp = async (leader, member, startedMs) => {
  let leaderPeakMib = 0
  let memberPeakMib = 0
  for (;;) {
    leaderPeakMib = Math.max(leaderPeakMib, residentMib(leader))
    memberPeakMib = Math.max(memberPeakMib, residentMib(member))
    const wanted = (await leader.status())?.raftIndex
    const applied = (await member.status())?.raftAppliedIndex
    if (wanted !== undefined && applied !== undefined && Number(applied) >= Number(wanted)) break
    if (performance.now() - startedMs > CATCH_UP_TIMEOUT_MS) {
      throw new Error(`${member.name} applied ${applied} of ${wanted}:\n${member.log.slice(-3000)}`)
    }
    await delay(POLL_MS)
  }
  const seconds = Number(((performance.now() - startedMs) / 1000).toFixed(1))
  return { seconds, leaderPeakMib, memberPeakMib, bySnapshot: member.log.includes('applied snapshot') }
}

const measure = async (name) => {
  const workbench = new Workbench()
  let writer
  try {
    const kind = name === 'etcd' ? 'reference' : 'quorate'
    const flags = ['--quota-backend-bytes=8000000000', ...sized([], STEADY_LEADER)]
    const cluster = await workbench.startCluster({ kind, size: 3, flags })
    const [leader, , stopped] = cluster.members
    await cluster.lead(leader)
    await stopped.kill()
    const loadSeconds = Number((await load(leader.address.client)).toFixed(1))
    writer = new SteadyWriter(await openAll(leader.address.client, LOAD_CONNECTIONS), RATE)
    await delay(SETTLE_MS)
    writer.take()
    await delay(BEFORE_MS)
    const before = { ...writer.take(), leaderMib: residentMib(leader) }

    const restartedMs = performance.now()
    stopped.launch()
    const lagging = { ...(await catchUp(leader, stopped, restartedMs)), ...writer.take() }
    await delay(SETTLE_MS)
    writer.take()

    const old = [...cluster.members]
    const joined = await cluster.add(leader, old)
    writer.take()
    const joinedMs = performance.now()
    joined.launch()
    const empty = { ...(await catchUp(leader, joined, joinedMs)), ...writer.take() }
    writer.close()
    writer = undefined
    const hashes = new Set((await cluster.hashes()).map(({ hash }) => hash))
    if (hashes.size !== 1) throw new Error(`${name}: the members differ`)
    return { loadSeconds, before, lagging, empty }
  } finally {
    writer?.close()
    await workbench.close()
  }
}

const results = {}
for (const name of options.servers.split(',')) results[name] = await measure(name)

const rows = [
  ['load, s', (r) => r.loadSeconds],
  ['p50 / p99 / longest write before, ms', (r) => latency(r.before)],
  ['memory of the leader before, MiB', (r) => r.before.leaderMib],
  ...[
    ['stopped member', 'lagging'],
    ['empty member', 'empty'],
  ].flatMap(([what, phase]) => [
    [`${what}: caught up after, s`, (r) => `${r[phase].seconds}${r[phase].bySnapshot ? '' : ' (log)'}`],
    [`${what}: p50 / p99 / longest write meanwhile, ms`, (r) => latency(r[phase])],
    [
      `${what}: writes answered, left out, failed`,
      (r) => `${r[phase].writes}, ${r[phase].leftOut}, ${r[phase].failed}`,
    ],
    [`${what}: peak memory of it / of the leader, MiB`, (r) => `${r[phase].memberPeakMib} / ${r[phase].leaderPeakMib}`],
  ]),
]
const line = (cells) => `| ${cells.join(' | ')} |`
console.log(`${ENTRIES} entries of ${VALUE_BYTES} bytes behind, ${RATE} writes/s, Node.js ${process.version}, `)
console.log(`${cpus().length} x ${cpus()[0].model.trim()}, four processes of members at most\n`)
console.log(line(['', ...Object.keys(results)]))
console.log(line(['---', ...Object.keys(results).map(() => '---:')]))
for (const [name, read] of rows) console.log(line([name, ...Object.values(results).map(read)]))
if (options.json !== undefined) writeFileSync(options.json, `${JSON.stringify(results, null, 2)}\n`)

function latency({ p50Ms, p99Ms, maxMs }) {
  return `${p50Ms} / ${p99Ms} / ${maxMs}`
}
