// Changes of the membership under load, and a follower that lags so far that it needs a snapshot.
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { cleanEnvironment } from '../../../support/child.ts'
import type { ClusterMember } from '../../../support/cluster.ts'
import { repositoryRoot } from '../../../support/repository.ts'
import { delay, waitFor, within } from '../../../support/wait.ts'
import { violation } from '../check/violation.ts'
import { type ChaosCluster, quickStatus } from '../cluster/cluster.ts'
import { between, type Fault, type FaultContext, type Marks } from './fault.ts'
import { anyFollower } from './links.ts'
import { mustLead } from './processes.ts'

/** A removed process that can be reached stops by itself. */
const REMOVED_EXIT_MAX_MS = 15_000
/** Keeps so few entries that a short outage needs a snapshot. */
export const SMALL_LOG_FLAGS = ['--snapshot-count=50', '--experimental-snapshot-catchup-entries=50']
const SNAPSHOT_METRIC = 'etcd_network_snapshot_receive_success'
/** A member drops no entries for 30 s after it has sent a snapshot. */
const LOG_KEPT_AFTER_SNAPSHOT_MS = 40_000
/** Log line of the sender. */
const SENT_TEXT = '"sent database snapshot"'
const BLACKHOLE_MIN_REVISIONS = 300
const SNAPSHOT_TIMEOUT_MS = 30_000

export const replaceMember: Fault = {
  name: 'replace-member',
  summary: 'any member is removed, its directory wiped, and added again under a new id',
  flags: SMALL_LOG_FLAGS,
  async run(context) {
    const { cluster, random, note } = context
    const member = random.pick(cluster.members)
    const quorumFromMs = performance.now()
    await remove(context, member)
    note(`add ${member.name} again`)
    await cluster.addAgain(member)
    return afterAddition(cluster, quorumFromMs)
  },
}

export const removeLeader: Fault = {
  name: 'remove-leader',
  summary: 'the leader is removed and another member added',
  flags: SMALL_LOG_FLAGS,
  async run(context) {
    const { cluster, note } = context
    const { member, term } = await mustLead(cluster)
    const quorumFromMs = performance.now()
    note(`remove ${member.name}, leader of term ${term}`)
    await cluster.remove(member)
    await cluster.timeElection(member, term, quorumFromMs)
    await removedExit(context, member)
    await cluster.discard(member)
    const added = await cluster.add(false)
    note(`added ${added.name}`)
    return afterAddition(cluster, quorumFromMs)
  },
}

export const promoteLearner: Fault = {
  name: 'promote-learner',
  summary: 'a learner is added, caught up and promoted, and an old member removed',
  flags: SMALL_LOG_FLAGS,
  async run(context) {
    const { cluster, random, note } = context
    const quorumFromMs = performance.now()
    const learner = await cluster.add(true)
    note(`added learner ${learner.name}`)
    await delay(between(random, 0, 1000))
    await cluster.promote(learner)
    note(`promoted ${learner.name}`)
    await cluster.waitHealthy()
    const old = random.pick(cluster.members.filter((member) => member !== learner))
    await remove(context, old)
    await cluster.discard(old)
    return { quorumFromMs }
  },
}

export const blackholeUntilSnapshot: Fault = {
  name: 'blackhole-snapshot',
  summary: 'a follower is cut off until the others have dropped the log that it needs; it must install a snapshot',
  flags: SMALL_LOG_FLAGS,
  async run(context) {
    const { cluster, note, report } = context
    const follower = await anyFollower(context)
    const before = await snapshotsReceived(follower)
    const start = await appliedIndex(cluster)
    const quorumFromMs = performance.now()
    note(`cut off ${follower.name}`)
    // Held links would still deliver the entries that fill the gap.
    cluster.network.setBetween([follower.name], cluster.others(follower), { kind: 'drop' })
    await waitFor('more entries', async () => (await appliedIndex(cluster)) >= start + BLACKHOLE_MIN_REVISIONS, {
      timeoutMs: SNAPSHOT_TIMEOUT_MS,
      intervalMs: 50,
    })
    note('heal')
    cluster.network.heal()
    await cluster.waitHealthy()
    const received = (await snapshotsReceived(follower)) - before
    note(`${follower.name} received ${received} snapshots`)
    if (received === 0 && sinceSnapshotMs(cluster) > LOG_KEPT_AFTER_SNAPSHOT_MS)
      report(violation('recovery', `${follower.name} received no snapshot (${SNAPSHOT_METRIC})`))
    return { quorumFromMs }
  },
}

export const loseMajority: Fault = {
  name: 'lose-majority',
  summary: 'SIGKILL of all; --force-new-cluster with the log that reaches furthest, the data of the others is gone',
  membersMin: 2,
  // Otherwise no member may be added for 5 s.
  flags: ['--strict-reconfig-check=false'],
  // After the first addition there are two voters, and one of them has yet to start.
  slowsWrites: true,
  async run({ cluster, random, note }) {
    await Promise.all(cluster.all.map((member) => member.kill()))
    const survivor = random.pick(await furthest(cluster.members))
    note(`keep ${survivor.name}`)
    const lost = await cluster.abandonOthers(survivor)
    const quorumFromMs = performance.now()
    for (const member of lost) {
      note(`add ${member.name} again`)
      await cluster.addAgain(member)
      await cluster.waitHealthy()
    }
    return { quorumFromMs }
  },
}

/** The second of two voters stops all writes until it has started. A witness cannot help, since it has no ticket yet. */
const afterAddition = async (cluster: ChaosCluster, quorumFromMs: number): Promise<Marks> => {
  if (cluster.members.length > 2) return { quorumFromMs }
  await cluster.waitHealthy()
  return { quorumFromMs: performance.now() }
}

/** Returns the members that `quorate verify` would keep: their logs hold every acknowledged write. */
const furthest = async (members: readonly ClusterMember[]): Promise<readonly ClusterMember[]> => {
  const dirs = members.flatMap(({ dataDir }) => ['--data-dir', dataDir])
  const program = join(repositoryRoot, 'bin/quorate.js')
  const { stdout } = await promisify(execFile)(process.execPath, [program, 'verify', ...dirs, '--write-out=json'], {
    env: cleanEnvironment(),
  })
  const { keep } = JSON.parse(stdout) as { readonly keep: readonly string[] }
  return members.filter(({ dataDir }) => keep.includes(dataDir))
}

const appliedIndex = async (cluster: ChaosCluster): Promise<number> => {
  const statuses = await Promise.all(cluster.members.map(quickStatus))
  return Math.max(...statuses.map((status) => Number(status?.raftAppliedIndex ?? 0)))
}

const snapshotsReceived = async ({ endpoint }: ClusterMember): Promise<number> => {
  const response = await fetch(`http://${endpoint}/metrics`, { signal: AbortSignal.timeout(5_000) })
  const lines = (await response.text()).split('\n').filter((line) => line.startsWith(`${SNAPSHOT_METRIC}{`))
  return lines.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0)
}

/** Returns the time since any running member last sent a snapshot, for any reason. */
const sinceSnapshotMs = ({ members }: ChaosCluster): number => {
  const sent = members.flatMap(({ log }) =>
    log.split('\n').filter((line) => line.startsWith('{') && line.includes(SENT_TEXT)),
  )
  const times = sent.map((line) => Date.parse((JSON.parse(line) as { readonly ts: string }).ts))
  return Date.now() - Math.max(-Infinity, ...times)
}

const remove = async (context: FaultContext, member: ClusterMember): Promise<void> => {
  context.note(`remove ${member.name}`)
  await context.cluster.remove(member)
  await removedExit(context, member)
}

const removedExit = async ({ note, report }: FaultContext, member: ClusterMember): Promise<void> => {
  const startedMs = performance.now()
  try {
    await within('exit', REMOVED_EXIT_MAX_MS, member.exited)
    note(`${member.name} ended by itself after ${(performance.now() - startedMs).toFixed(0)} ms`)
  } catch {
    report(violation('process', `${member.name} was removed and still ran after ${REMOVED_EXIT_MAX_MS} ms`))
    await member.kill()
  }
}
