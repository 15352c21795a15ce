// Measures the effect on other clients while one sends a huge request: three members of real etcd and of quorate in
// turn, a fresh cluster for each row. Prints a Markdown table; docs/bench.md has the method. Run after a build, on a
// quiet machine:
//
//   node bench/noisy-neighbour.mjs [--only txn,read-txn,delete,lease,cold,lists] [--contender etcd|quorate]
//                                  [--quorate-flags='--a=1 --b'] [--scale 0.1]
//
// This process is the heavy client. The clients that are measured run in another one (support/neighbour-probe.mjs).
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { GrpcClient } from '../dist-test/test/support/grpc-client.js'
import { waitFor, within } from '../dist-test/test/support/wait.js'
import { findTool } from '../scripts/tools.mjs'
import { BenchCluster } from './support/bench-cluster.mjs'
import { sized } from './support/brief.mjs'
import { heavyRows } from './support/heavy-rows.mjs'

const MEMBERS = sized(3, 1)
/** Time between the load and the measurement, in which the probe warms up. */
const REST_MS = sized(2000, 0)
/** Time that the measurement continues after every member has applied the request. */
const AFTER_MS = sized(500, 50)
/** Longer than the longest election timeout: an election that the request has caused is over by then. */
const ELECTION_MS = sized(2000, 0)
const REQUEST_TIMEOUT_MS = 120_000

const { values: options } = parseArgs({
  options: {
    only: { type: 'string' },
    contender: { type: 'string', default: sized('etcd,quorate', 'quorate') },
    'quorate-flags': { type: 'string', default: '' },
    scale: { type: 'string', default: sized('1', '0.002') },
  },
})
const scale = Number(options.scale)
if (!(scale > 0)) refuse('--scale takes a positive number')
const allRows = heavyRows(scale)
const rows = chosen('only', Object.keys(allRows)).map((name) => allRows[name])
const kinds = chosen('contender', ['etcd', 'quorate'])
const etcd = findTool('etcd', '3.7')
if (kinds.includes('etcd') && etcd === undefined) refuse('no etcd 3.7: run scripts/reference-etcd.sh')

const COLUMNS = {
  'longest renewal, ms': ({ renewals }) => withFailures(renewals.maxMs.toFixed(0), renewals.failed),
  'p99 of puts, ms': ({ puts }) => withFailures(puts.writes === 0 ? '-' : puts.p99Ms.toFixed(0), puts.failed),
  elections: ({ elections }) => elections,
  'peak MiB': ({ peakMib }) => peakMib,
  'request, s': ({ seconds, failed }) => withFailures(seconds.toFixed(1), failed),
  'probe late, ms': ({ lateMs }) => lateMs.toFixed(0),
}

const versions = new Map()
const notes = []
printLine(['request', ...Object.keys(COLUMNS)])
printLine(['---', ...Object.keys(COLUMNS).map(() => '---')])
for (const row of rows) {
  const results = []
  for (const kind of kinds) results.push(await resultOf(row, kind))
  const cells = Object.values(COLUMNS).map((cell) => results.map((result) => (result ? cell(result) : '-')).join(' / '))
  printLine([row.title, ...cells])
}
const names = kinds.map((kind) => (kind === 'etcd' ? `etcd ${versions.get(kind) ?? ''}`.trim() : kind))
console.log(`\nFigures: ${names.join(' / ')}.`)
for (const note of notes) console.log(`\n${note}`)

/** Returns undefined, and leaves a note, when the row has no figures. */
async function resultOf(row, kind) {
  if (kind === 'etcd' && row.notForEtcd !== undefined) return void notes.push(row.notForEtcd)
  const flags = [...(row.quorateFlags ?? []), ...options['quorate-flags'].split(' ').filter(Boolean)]
  const own = kind === 'quorate' ? { flags, nodeFlags: row.nodeFlags } : { etcd }
  const cluster = new BenchCluster(kind, { members: MEMBERS, ...own })
  /** Clients and the like, closed at the end of the row. */
  const owned = []
  try {
    await cluster.start()
    return await measure(row, kind, cluster, (resource) => (owned.push(resource), resource))
  } catch (error) {
    process.exitCode = 1
    return void notes.push(`No figures of ${kind} for "${row.title}": ${error.message}`)
  } finally {
    for (const resource of owned) resource.close()
    await cluster.close()
  }
}

async function measure(row, kind, cluster, own) {
  const { servers } = cluster
  const clients = servers.map(({ port }) => own(new GrpcClient(`127.0.0.1:${port}`)))
  const statuses = () => Promise.all(clients.map((client) => client.call('Maintenance/Status', {})))
  const term = async () => Math.max(...(await statuses()).map(({ raftTerm }) => Number(raftTerm)))
  /** A linearizable read returns once its member has applied all that is committed. */
  const applied = () =>
    Promise.all(
      clients.map((client) => {
        const reads = async () => (await client.attempt('KV/Range', { key: Buffer.from('x') })).ok
        return waitFor('read at every member', reads, { timeoutMs: REQUEST_TIMEOUT_MS })
      }),
    )
  const site = async () => {
    const [{ port }] = await cluster.targets('leader')
    return { cluster, port, client: clients[servers.findIndex((server) => server.port === port)], own }
  }

  await row.load(await site())
  await applied()
  const leader = await site()
  const request = await row.prepare(leader)
  const ask = startProbe(own)
  await ask({ open: leader.port })
  await delay(REST_MS)
  versions.set(kind, (await statuses())[0].version)
  const termBefore = await term()
  if ((await site()).port !== leader.port) throw new Error('the leader changed before the request')
  for (const server of servers) server.resetPeak()

  await ask('begin')
  const startedMs = performance.now()
  const failed = await within('the request', REQUEST_TIMEOUT_MS, request())
  const seconds = (performance.now() - startedMs) / 1000
  await applied()
  await delay(AFTER_MS)
  const probed = await ask('end')

  await delay(ELECTION_MS)
  const peakMib = Math.max(...servers.map((server) => server.memory().peakMib))
  const elections = (await term()) - termBefore
  await row.verify?.(leader)
  return { ...probed, elections, peakMib, seconds, failed }
}

/** Starts the probe's process. Returns a function that sends it a message and resolves with the response. */
function startProbe(own) {
  const child = fork(new URL('support/neighbour-probe.mjs', import.meta.url), sized([], ['--brief']))
  own({ close: () => child.kill('SIGKILL') })
  const ended = once(child, 'exit').then(() => Promise.reject(new Error('the probe has ended')))
  ended.catch(() => undefined)
  return async (message) => {
    child.send(message)
    return (await Promise.race([once(child, 'message'), ended]))[0]
  }
}

function chosen(option, known) {
  const names = options[option]?.split(',') ?? known
  if (!names.every((name) => known.includes(name))) refuse(`--${option} takes some of ${known.join(',')}`)
  return names
}

function refuse(message) {
  console.error(message)
  process.exit(2)
}

function withFailures(figure, failed) {
  return failed === 0 ? figure : `${figure} (${failed} failed)`
}

function printLine(cells) {
  console.log(`| ${cells.join(' | ')} |`)
}
