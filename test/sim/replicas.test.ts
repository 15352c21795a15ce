// Read replicas on the simulated network: their cost for the leader, and their lag under faults.
//
// Runs: computing
import t from 'tap'
import { NO_MEMBER } from '#src/base/index.ts'
import { FAILOVER_DELAY_MS } from '#src/client/failover/probes.ts'
import { runSeed, seededRandom } from '#support/base.ts'
import { matches } from '#support/match.ts'
import { raftpb } from '#src/proto/index.ts'
import type { ClusterNode } from './cluster/cluster.ts'
import { LAG_MAX_MS, measure, put, read, startWorld } from './replica-world.ts'

t.setTimeout(0)

t.test('twenty replicas add little latency to writes and reads, and a reader does not wait for its turn', async (t) => {
  const [none, world] = [await startWorld(0), await startWorld(20)]
  const { cluster, leader, replicas } = world
  for (const call of [read, put]) {
    const alone = await measure(none, 200, () => call(none.leader))
    const beside = await measure(world, 200, () => call(leader))
    t.ok(beside.messages < alone.messages + 2, `${beside.messages} messages, ${alone.messages} without replicas`)
    t.ok(beside.ms < alone.ms * 1.1, `${beside.ms} ms, ${alone.ms} without replicas`)
  }
  let stale = 0
  const { ms } = await measure(world, 50, async () => {
    await put(leader)
    if ((await read(replicas[7]!)) < leader.member.revision) stale++
  })
  t.equal(stale, 0)
  t.ok(ms < 3, `a write and a read take ${ms} ms`)
  for (let round = 0; round < 3; round++) {
    await cluster.drive(put(leader))
    await cluster.clock.advance(35)
    t.ok(
      replicas.every(({ member }) => member.revision === leader.member.revision),
      'none waits for a heartbeat',
    )
  }
})

t.test('held entries are sent before they leave a short log', async (t) => {
  const world = await startWorld(3, false, ['--snapshot-catchup-entries=20'])
  const { cluster, leader, replicas } = world
  await measure(world, 40, () => Promise.all(Array.from({ length: 10 }, () => put(leader))))
  t.same(await cluster.drive(Promise.all(replicas.map(read))), [401, 401, 401])
})

t.test('a replica learns of its removal, and a promoted one counts at once', async (t) => {
  const world = await startWorld(2)
  const { cluster, leader, followers } = world
  const [removed, promoted] = [world.replicas[0]!, world.replicas[1]!]
  await cluster.drive(leader.member.cluster.remove(removed.member.id))
  await cluster.clock.until(() => removed.removals === 1)
  matches(t, await cluster.drive(leader.member.cluster.promote(promoted.member.id)), { kind: 'ok' })
  cluster.kill(followers[0]!)
  await cluster.clock.advance(2 * LAG_MAX_MS)
  for (const call of [put, read]) t.ok((await measure(world, 20, () => call(leader))).ms < 1)
  t.same([promoted.member.lagMs, promoted.member.lagRefusal], [0, undefined])
})

t.test(
  'a replica that is cut off from an idle cluster lags and has no leader; a plain learner keeps its leader',
  async (t) => {
    for (const isPlain of [false, true]) {
      const { cluster, leader, followers, replicas } = await startWorld(1, isPlain)
      const { member } = replicas[0]!
      await cluster.clock.advance(3000)
      t.ok(member.lagMs < 210)
      cluster.cut(replicas[0]!, leader, ...followers)
      await cluster.clock.advance(20_000)
      t.same(
        [member.lagMs >= 20_000, member.lagRefusal !== undefined, member.leader === NO_MEMBER],
        [!isPlain, !isPlain, !isPlain],
      )
      cluster.heal()
      await cluster.clock.advance(150)
      t.same([member.lagRefusal, member.leader], [undefined, leader.member.id])
    }
  },
)

t.test('followers and learners catch up for a serializable read, briefly, and only with a leader', async (t) => {
  for (const isPlain of [false, true]) {
    const { cluster, leader, followers, replicas } = await startWorld(1, isPlain)
    const { clock } = cluster
    /** Resolves with the revisions at which the read has continued, and its wait. */
    const catchUp = ({ member }: ClusterNode) =>
      new Promise<{ revisions: number[]; ms: number }>((resolve) => {
        const [startedMs, revisions] = [clock.monotonicMs(), [] as number[]]
        const onReady = (): void => {
          revisions.push(member.revision)
          resolve({ revisions, ms: clock.monotonicMs() - startedMs })
        }
        member.tryCatchUp({ onReady })
      })
    const [follower, learner] = [followers[0]!, replicas[0]!]
    for (const node of [follower, learner]) {
      const readOwnWrite = async () => {
        await put(leader)
        t.ok(node.member.revision < leader.member.revision, `${node.name} is behind`)
        return catchUp(node)
      }
      const { revisions, ms } = await cluster.drive(readOwnWrite())
      await clock.advance(1000)
      t.same([revisions, ms < 5], [[leader.member.revision], true], `${node.name} catches up in ${ms} ms`)
    }

    cluster.cut(follower, leader, followers[1]!, learner)
    const cutOff = await cluster.drive(catchUp(follower))
    t.ok(cutOff.ms > 0 && cutOff.ms < FAILOVER_DELAY_MS, `a member that is cut off gives up after ${cutOff.ms} ms`)
    await clock.advance(20_000)
    t.equal(cutOff.revisions.length, 1, 'the timeout of the barrier does not repeat the read')
    t.same([follower.member.leader, (await cluster.drive(catchUp(follower))).ms], [NO_MEMBER, 0])
  }
})

t.test('the lag is never less than the age of a missing write', async (t) => {
  const seed = runSeed()
  const random = seededRandom(seed)
  const { cluster, leader, followers, replicas } = await startWorld(1)
  const { clock } = cluster
  const replica = replicas[0]!
  const voters = [leader, ...followers]
  const slow = (isSlow: (message: raftpb.Message) => boolean) => (): void => {
    cluster.delayMs = (message) => (message.to === replica.member.id && isSlow(message) ? 1500 + random.below(500) : 1)
  }
  const faults = {
    'slow appends': slow(({ type }) => type === raftpb.MessageType.MsgApp),
    'a slow link': slow(() => true),
    'no link': () => cluster.cut(replica, ...voters),
    'a replaced leader': () => [leader, replica].forEach((node) => cluster.cut(node, ...followers)),
  }
  const answeredMs = new Map<number, number>()
  for (const [name, begin] of Object.entries(faults)) {
    let [understated, oldestMs] = [0, 0]
    begin()
    for (let step = 0; step < 120; step++) {
      const writer = cluster.leader ?? leader
      put(writer).then(
        () => answeredMs.set(writer.member.revision, clock.monotonicMs()),
        () => undefined,
      )
      await clock.advance(10 + random.below(100))
      const missedMs = [...answeredMs].find(([revision]) => revision > replica.member.revision)?.[1] ?? Infinity
      oldestMs = Math.max(oldestMs, clock.monotonicMs() - missedMs)
      if (replica.member.lagMs < clock.monotonicMs() - missedMs) understated++
    }
    t.same([understated, oldestMs > LAG_MAX_MS], [0, true], `${name}, SEED=${seed}`)
    cluster.heal()
    cluster.delayMs = () => 1
    await clock.advance(3000)
    t.equal(replica.member.lagRefusal, undefined)
  }
})
