// Members that lag get their entries from the leader's WAL: scripted runs of real servers. Drawn runs have such
// members too (server/slow-link.ts).
//
// Runs: computing
import assert from 'node:assert/strict'
import { etcdserverpb, messageOf } from '#src/proto/index.ts'
import { LoggedEventHistory } from '#src/server/event-history.ts'
import { matches } from '#support/match.ts'
import { KV, MAINTENANCE, rpcsOf } from './server/client.ts'
import { USUAL_WAL_DIR } from './server/disks.ts'
import type { Machine } from './server/machine.ts'
import { patch } from './server/patch.ts'
import { BASE_FLAGS, type FixedScenario } from './server/scenario.ts'
import { type Stage, play } from './server/stage.ts'

/** Long enough for two purges. */
const PURGED_MS = 65_000
/** Values that an absent member misses. Each fills a segment. */
const MISSED = 24
const UNREADABLE = 'log: failed to read entries from the WAL; the member gets a snapshot instead'
/** Without a member that needs them, segments go at the next purge. */
const shortLog = (...flags: string[]): FixedScenario => ({
  features: ['small segments', 'short tail'],
  diskBytes: 1 << 30,
  flags: [
    ...BASE_FLAGS,
    '--snapshot-count=4',
    '--max-wals=1',
    '--heartbeat-interval=1000',
    '--election-timeout=10000',
    ...flags,
  ],
})

const snapshotsOf = ({ world }: Stage): number => world.counts.get('log: receiving database snapshot') ?? 0

const segmentsOf = async ({ disks }: Machine): Promise<string[]> =>
  (await disks.data.list(USUAL_WAL_DIR)).filter((name) => name.endsWith('.wal')).sort()

async function fill(stage: Stage, to: Machine, count: number, valueBytes = 10_000): Promise<void> {
  for (let i = 0; i < count; i++) await stage.put(to, `k/${stage.world.nextId()}`, Buffer.alloc(valueBytes, i))
}

async function assertEqualHashes(stage: Stage): Promise<void> {
  const hashes = new Set<number>()
  for (const machine of stage.world.machines) {
    await stage.count(machine, 'k/')
    const response = await stage.client.call(machine, MAINTENANCE.hashKv, new etcdserverpb.HashKVRequest())
    assert(typeof response === 'object')
    hashes.add(response.hash)
  }
  assert.equal(hashes.size, 1)
}

/** Returns the leader, a follower, and one that has missed writes. */
async function withAbsent(stage: Stage): Promise<[Machine, Machine, Machine]> {
  const machines = await stage.bootstrap(3)
  const leader = stage.world.leader!
  const [next, absent] = machines.filter((each) => each !== leader) as [Machine, Machine]
  await absent.stop()
  await fill(stage, leader, MISSED)
  await stage.world.timeline.sleep(PURGED_MS)
  return [leader, next, absent]
}

async function returnUnderNewLeader(stage: Stage): Promise<void> {
  const [leader, next, absent] = await withAbsent(stage)
  for (const each of [leader, next]) assert((await segmentsOf(each)).length >= MISSED, 'segments are gone')
  const targetId = next.process!.server.memberId!
  await stage.client.call(leader, MAINTENANCE.moveLeader, messageOf(etcdserverpb.MoveLeaderRequest, { targetId }))
  absent.start()
  await assertEqualHashes(stage)
  assert.equal(snapshotsOf(stage), 0, 'a snapshot was sent')
  await stage.world.timeline.sleep(2 * PURGED_MS)
  for (const each of [leader, next]) assert((await segmentsOf(each)).length < MISSED / 3, 'the extra segments stay')
}

async function returnBeyondFlag(stage: Stage): Promise<void> {
  const [leader, , absent] = await withAbsent(stage)
  assert((await segmentsOf(leader)).length < MISSED / 3, 'segments are kept that nobody gets')
  absent.start()
  await assertEqualHashes(stage)
  assert.equal(snapshotsOf(stage), 1)
  await absent.stop()
  await fill(stage, leader, MISSED)
  absent.start()
  await assertEqualHashes(stage)
  assert.equal(snapshotsOf(stage), 2, 'the last catch-up exempts the member from the flag')
}

const returnToDamaged = (damage: (bytes: Uint8Array) => Uint8Array) => async (stage: Stage) => {
  const [leader, , absent] = await withAbsent(stage)
  const path = `${USUAL_WAL_DIR}/${(await segmentsOf(leader))[5]}`
  leader.disks.data.replace(path, damage(leader.disks.data.content(path).slice()))
  absent.start()
  await assertEqualHashes(stage)
  assert.deepEqual([snapshotsOf(stage), stage.world.counts.get(UNREADABLE), leader.exits], [1, 1, []])
}

/** The log would take five minutes on the link. */
async function shrinkWhileReading(stage: Stage): Promise<void> {
  const { client, world } = stage
  const machines = await stage.bootstrap(3)
  const leader = world.leader!
  const absent = machines.find((each) => each !== leader)!
  await fill(stage, leader, 3, 1_000_000)
  await world.timeline.sleep(1000)
  await absent.stop()
  await fill(stage, leader, 100, 200_000)
  world.network.narrowBytesPerMs = 62.5
  world.network.narrow.add(`${leader.host}>${absent.host}`)
  absent.start()
  await stage.until('a read of the log', () => world.counts.has('entries from the disk'))
  assert.equal(snapshotsOf(stage), 0)
  const all = { key: Buffer.from('k/'), rangeEnd: Buffer.from('k0') }
  const deleted = await client.call(leader, KV.deleteRange, messageOf(etcdserverpb.DeleteRangeRequest, all))
  assert(typeof deleted === 'object')
  await client.call(
    leader,
    KV.compact,
    messageOf(etcdserverpb.CompactionRequest, { revision: deleted.header!.revision }),
  )
  await assertEqualHashes(stage)
  assert.equal(snapshotsOf(stage), 1)
}

/** The link carries 62.5 kB/s. Writers take 25 of them at first, and later more than all. */
async function joinOverNarrowLink(stage: Stage): Promise<void> {
  const { timeline, network } = stage.world
  const [leader] = (await stage.bootstrap(1)) as [Machine]
  await fill(stage, leader, 20, 100_000)
  const learner = stage.newMachine()
  const request = messageOf(etcdserverpb.MemberAddRequest, { peerUrls: [learner.peerUrl], isLearner: true })
  await stage.client.call(leader, rpcsOf(etcdserverpb.ClusterService).memberAdd, request)
  network.narrowBytesPerMs = 62.5
  network.narrow.add(`${leader.host}>${learner.host}`)
  learner.start(stage.flags('existing'))
  const write = async (seconds: number, each: number): Promise<void> => {
    for (let i = 0; i < seconds; i++) await Promise.all([fill(stage, leader, each, 25_000), timeline.sleep(1000)])
  }
  await write(80, 1)
  assert.deepEqual([snapshotsOf(stage), learner.isServing], [1, true])
  assert.match(leader.metrics, /^quorate_autopilot_waiting_seconds 0$/m)
  assert(leader.process!.memory.heldBy('raft_log') < 300_000)
  assert.doesNotMatch(reports.join(), /cannot keep up/)
  await write(25, 4)
}

const reports: string[] = []
const stopRecording = patch(
  LoggedEventHistory.prototype,
  'waits',
  (waits) =>
    function (this: LoggedEventHistory, task, why) {
      if (why !== undefined) reports.push(`${task}: ${why}`)
      waits.call(this, task, why)
    },
)
const joined = await play(joinOverNarrowLink, {
  ...shortLog('--snapshot-count=20', '--snapshot-catchup-entries=10'),
  features: ['small segments'],
}).finally(stopRecording)
const results = new Map([
  ['a new member whose link outpaces the writers needs one snapshot', joined],
  ['a member that was away gets the log, also from a new leader', await play(returnUnderNewLeader, shortLog())],
  ['the same with encryption', await play(returnUnderNewLeader, shortLog('--quorate-encryption-keys=/etc/keys'))],
  [
    'a member that reads the log changes to a snapshot that has become much cheaper',
    await play(shrinkWhileReading, { ...shortLog('--snapshot-count=10000', '--max-wals=5'), features: [] }),
  ],
  [
    '--snapshot-catchup-entries bounds the lag',
    await play(returnBeyondFlag, shortLog('--snapshot-catchup-entries=10')),
  ],
  [
    'a corrupt segment costs a snapshot',
    await play(
      returnToDamaged((bytes) => bytes.fill(255, 5000, 5001)),
      shortLog(),
    ),
  ],
  [
    'so does a truncated one',
    await play(
      returnToDamaged((bytes) => bytes.subarray(0, 5000)),
      shortLog(),
    ),
  ],
])

// Loaded last, as in server.test.ts.
const { default: t } = await import('tap')
for (const [name, failures] of results) t.same(failures, [], name)
for (const report of [
  /^catch up with the leader: it has received [\d.]+ [kM]B of a snapshot of about 2[\d.]* MB, about \d+s left$/m,
  /^bring members up to date: \w+ has received [\d.]+ [kM]B of a snapshot of about 2[\d.]* MB, about \d+s left$/m,
  /^bring members up to date: \w+ is \d+ entries behind, about \d+s left$/m,
  /^bring members up to date: \w+ is \d+ entries behind, and cannot keep up/m,
  /^catch up with the leader: it is \d+ entries behind/m,
])
  matches(t, reports.join('\n'), report)
