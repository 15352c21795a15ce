// Measures the effect on other clients while one sends a huge request: three members of real etcd and of quorate in
// turn, a fresh cluster for each row. Run on a quiet machine:
//
//   npm run bench -- noisy-neighbour [--only txn,read-txn,delete,lease,cold,lists] [--contender etcd|quorate]
//                                    [--quorate-flags='--a=1 --b'] [--scale 0.1]
//
// This process sends one huge request to the leader of three fresh members. A second process
// (support/neighbour-probe.mjs) renews a lease there every 10 ms, and makes 200 small puts a second. It measures until
// half a second after every member has applied the request. Writes are applied in order, so puts wait for a large
// deletion. The column `probe late` is the delay of the measuring process itself, by which the other times can be
// wrong.
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'
import { GrpcClient } from '../test/support/grpc-client.ts'
import { waitFor, within } from '../test/support/wait.ts'
import { Workbench } from '../test/support/workbench.ts'
import { BenchCluster } from './support/bench-cluster.mjs'
import { sized } from './support/brief.mjs'
import { heavyRows } from './support/heavy-rows.mjs'
import { choices, needPositive, needTools, readOptions, wordsOf } from './support/options.mjs'
import { compare } from './support/rounds.mjs'

const MEMBERS = sized(3, 1)
/** Time between the load and the measurement, in which the probe warms up. */
const REST_MS = sized(2000, 0)
/** Time that the measurement continues after every member has applied the request. */
const AFTER_MS = sized(500, 50)
/** Longer than the longest election timeout: an election that the request has caused is over by then. */
const ELECTION_MS = sized(2000, 0)
const REQUEST_TIMEOUT_MS = 120_000

const options = readOptions({
  only: undefined,
  contender: sized('etcd,quorate', 'quorate'),
  'quorate-flags': '',
  scale: sized(1, 0.002),
})
needPositive(options, 'scale')
const rows = heavyRows(options.scale)
const setups = choices(options, 'only', Object.keys(rows)).map((name) => rows[name])
const contenders = choices(options, 'contender', ['etcd', 'quorate'])
needTools(contenders.includes('etcd') && 'etcd 3.7')
await compare({ ...options, contenders, setups, measure: runRow })

async function runRow(row, kind) {
  if (kind === 'etcd' && row.isOnlyForQuorate) return {}
  const flags = [...(row.quorateFlags ?? []), ...wordsOf(options['quorate-flags'])]
  const own = kind === 'quorate' ? { flags, nodeFlags: row.nodeFlags } : {}
  const workbench = new Workbench()
  const cluster = workbench.own(new BenchCluster(kind, { members: MEMBERS, ...own }))
  try {
    await cluster.start()
    return await measure(row, cluster, (resource) => workbench.own(resource))
  } finally {
    await workbench.close()
  }
}

async function measure(row, cluster, own) {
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
  const termBefore = await term()
  if ((await site()).port !== leader.port) throw new Error('the leader changed before the request')
  for (const server of servers) server.resetPeak()

  await ask('begin')
  const startedMs = performance.now()
  const failed = await within('the request', REQUEST_TIMEOUT_MS, request())
  const seconds = (performance.now() - startedMs) / 1000
  await applied()
  await delay(AFTER_MS)
  const { renewals, puts, lateMs } = await ask('end')

  await delay(ELECTION_MS)
  const peakMib = Math.max(...servers.map((server) => server.memory().peakMib))
  const elections = (await term()) - termBefore
  await row.verify?.(leader)
  return {
    'longest renewal, ms / failed': [renewals.maxMs, renewals.failed],
    'p99 of puts, ms / failed': [puts.writes === 0 ? undefined : puts.p99Ms, puts.failed],
    elections,
    'peak MiB': peakMib,
    'request, s / failed': [seconds, failed],
    'probe late, ms': lateMs,
  }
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
