// A member of three is replaced, restarts, and returns after an absence, all under steady writes. Runs real etcd and
// quorate in turn. Run on a quiet machine with free disk space of five times the store:
//
//   npm run bench -- catch-up [--contender etcd,quorate] [--gb 1] [--memory-mib N] [--rate 300] [--away 60]
//
// One member is filled with values of 10 kB, and a second joins it: that is the state after a lost member's removal.
// Throughout, the leader gets `--rate` updates of 5 kB a second; latencies count from the time at which one was due.
// A member has caught up when its applied index reaches the leader's commit index of the same check.
// At last, the leader sends a snapshot to etcdctl, compacts and defragments, under the same writes.
//
// `--memory-mib` puts each member of quorate into a cgroup of that size, which also limits its page cache, and needs
// root. etcd has no limit. `--away` is in seconds.
import { readFileSync, rmSync, statSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { SLOW_ELECTIONS } from '../test/support/cluster.ts'
import { MemoryGroup } from '../test/support/memory-group.ts'
import { serverCommand } from '../test/support/server.ts'
import { waitFor } from '../test/support/wait.ts'
import { Workbench } from '../test/support/workbench.ts'
import { findTool } from '../scripts/tools.mjs'
import { memoryOf } from './support/bench-server.mjs'
import { sized } from './support/brief.mjs'
import { cpuSecondsOf, measured } from './support/measured-child.mjs'
import { choices, needTools, readOptions } from './support/options.mjs'
import { RawClient } from './support/raw-client.mjs'
import { TXN, bytesAt, putRequest, txnOfPuts } from './support/requests.mjs'
import { compare } from './support/rounds.mjs'
import { SteadyWriter } from './support/steady-writer.mjs'

const options = readOptions({
  contender: sized('etcd,quorate', 'quorate'),
  gb: sized(1, 0.001),
  'memory-mib': undefined,
  rate: sized(300, 1),
  away: sized(60, 0),
})
const VALUE_BYTES = 10_000
const UPDATE_BYTES = 5000
const KEYS = Math.round((options.gb * 1e9) / VALUE_BYTES)
/** etcd keeps thousands of entries in memory, so larger ones would cost it gigabytes. */
const KEYS_PER_TXN = 10
const LOAD_IN_FLIGHT = 32
/** Prime, so that stepping by it visits all keys out of order. */
const KEY_STEP = 7_368_787
const BEFORE_MS = sized(10_000, 100)
const SETTLE_MS = sized(5000, 0)
const PATIENCE = { timeoutMs: 1_800_000, intervalMs: 200 }

async function fill(member) {
  const client = await RawClient.open(member.address.client)
  const putAt = (i) => putRequest(Buffer.from(`/bulk/${(i * KEY_STEP) % KEYS}`), bytesAt(i, VALUE_BYTES))
  let next = 0
  const lane = async () => {
    while (next < KEYS) {
      const puts = Array.from({ length: Math.min(KEYS_PER_TXN, KEYS - next) }, () => putAt(next++))
      await waitFor('successful write', () => client.call(TXN, txnOfPuts(puts)).catch(() => false))
    }
  }
  await Promise.all(Array.from({ length: LOAD_IN_FLIGHT }, lane)).finally(() => client.close())
}

/** Starts `member`, and returns what it has cost until it had caught up. */
async function catchUp(leader, member) {
  const logPath = `${member.dataDir}.log`
  const logBytes = statSync(logPath, { throwIfNoEntry: false })?.size ?? 0
  const leaderCpuSeconds = cpuSecondsOf(leader.pid)
  const peakMib = { own: 0, resident: 0 }
  const hasCaughtUp = async () => {
    for (const each of [leader, member]) {
      if (!each.running) throw new Error(`${each.name} has ended:\n${each.log.slice(-3000)}`)
      const { ownMib, rssMib } = memoryOf(each.pid)
      peakMib.own = Math.max(peakMib.own, ownMib)
      peakMib.resident = Math.max(peakMib.resident, rssMib)
    }
    const wanted = (await leader.status())?.raftIndex
    return member.isReady && Number((await member.status())?.raftAppliedIndex) >= Number(wanted)
  }
  member.launch()
  await waitFor(`catch-up of ${member.name}`, hasCaughtUp, { ...PATIENCE, detail: () => member.log.slice(-3000) })
  return {
    'CPU of the member / the leader, s': [cpuSecondsOf(member.pid), cpuSecondsOf(leader.pid) - leaderCpuSeconds],
    snapshots: `${readFileSync(logPath).subarray(logBytes)}`.split('"receiving database snapshot"').length - 1,
    'peak of either, anonymous / resident MiB': [peakMib.own, peakMib.resident],
  }
}

async function timed(work) {
  const startedMs = performance.now()
  const figures = await work()
  return { seconds: (performance.now() - startedMs) / 1000, ...figures }
}

async function mustAgree(members) {
  const { revision } = (await members[0].client.call('Maintenance/Status')).header
  const hashOf = ({ client }) =>
    waitFor('a hash', async () => (await client.attempt('Maintenance/HashKV', { revision }, PATIENCE)).value, PATIENCE)
  const hashes = await Promise.all(members.map(hashOf))
  if (hashes.some(({ hash }) => hash !== hashes[0].hash)) throw new Error('the members differ')
}

async function measure(name, workbench, groups) {
  const kind = name === 'etcd' ? 'reference' : 'quorate'
  const limit = (member) => {
    if (name === 'etcd' || options['memory-mib'] === undefined) return member
    const group = new MemoryGroup(Number(options['memory-mib']) * 2 ** 20)
    if (!group.isEnforced) throw new Error('cannot make a memory cgroup')
    groups.push(group)
    member.useFlags({ command: group.command(...serverCommand(kind)).flat() })
    return member
  }
  const flags = [`--quota-backend-bytes=${2 * KEYS * VALUE_BYTES + 2 ** 33}`, ...sized(SLOW_ELECTIONS, [])]
  const cluster = await workbench.makeCluster({ kind, size: 1, flags, logsToFiles: true })
  const leader = limit(cluster.members[0])
  const addLearner = async () => limit(await cluster.add(leader, [...cluster.members], true))
  const promote = async (member) => {
    const request = { ID: await member.id() }
    await waitFor('the promotion', async () => (await leader.client.attempt('Cluster/MemberPromote', request)).ok)
  }
  await leader.start()
  await fill(leader)
  console.error(`${name}: filled with ${cpuSecondsOf(leader.pid)} s of CPU`)
  const client = await RawClient.open(leader.address.client)
  const writer = workbench.own(new SteadyWriter([client], options.rate, UPDATE_BYTES))
  // Not before the writes: etcd 3.7.5 can refuse its own first proposal until an entry follows its snapshot.
  const second = await addLearner()
  await catchUp(leader, second)
  await promote(second)

  const result = {}
  const phase = async (title, work) => {
    writer.take()
    const figures = await timed(work)
    // Writes that the work has delayed count too.
    await delay(sized(1000, 0))
    const { p99Ms, maxMs, failed, leftOut } = writer.take()
    figures['p99 / longest write, ms / failed'] = [p99Ms, maxMs, failed + leftOut]
    for (const [row, figure] of Object.entries(figures)) result[`${title}: ${row}`] = figure
    console.error(`${name}: ${title}: ${JSON.stringify(figures)}`)
    await delay(SETTLE_MS)
  }
  await delay(SETTLE_MS)
  await phase('before', () => delay(BEFORE_MS))
  const third = await addLearner()
  await phase('replacement', () => catchUp(leader, third))
  await promote(third)
  await third.kill()
  await phase('restart', () => catchUp(leader, third))
  await third.kill()
  await delay(options.away * 1000)
  await phase('return', () => catchUp(leader, third))
  const etcdctl = async (...args) => {
    await measured(findTool('etcdctl', '3.7'), [`--endpoints=${leader.clientUrl}`, '--command-timeout=30m', ...args])
  }
  const file = `${leader.dataDir}.db`
  await phase('snapshot', () => etcdctl('snapshot', 'save', file))
  // This blocks the writer, which must not count for the compaction.
  rmSync(file)
  await delay(SETTLE_MS)
  await phase('compaction', async () => etcdctl('compact', '--physical', `${(await leader.status()).header.revision}`))
  await phase('defragmentation', () => etcdctl('defrag'))
  writer.stop()
  await mustAgree([leader, third])
  return result
}

async function run(_, name) {
  const [workbench, groups] = [new Workbench(), []]
  try {
    return await measure(name, workbench, groups)
  } finally {
    await workbench.close()
    for (const group of groups) group.close()
  }
}

const contenders = choices(options, 'contender', ['etcd', 'quorate'])
needTools('etcdctl 3.7', contenders.includes('etcd') && 'etcd 3.7')
const title = `${options.gb} GB, ${options.rate} updates/s, ${options.away} s away`
await compare({ ...options, contenders, setups: [{ title }], measure: run })
