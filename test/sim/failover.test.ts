// What a change of leader must not do, and what operators are told. server.test.ts has the trials of outages.
//
// Runs: computing
import assert from 'node:assert/strict'
import { LeaderTransfer } from '#src/member/cluster/leader-transfer.ts'
import { etcdserverpb, messageOf } from '#src/proto/index.ts'
import { STEADY_LEADER } from '../support/cluster.ts'
import { CHANGE_MS } from './server/bystander.ts'
import { CLUSTER, MAINTENANCE } from './server/client.ts'
import { bothWays, markLinks, starve } from './server/faults.ts'
import type { Machine } from './server/machine.ts'
import { BASE_FLAGS } from './server/scenario.ts'
import { type Stage, play } from './server/stage.ts'

const BY_LINKS = 'log: handing over because of bad links'

async function cluster(stage: Stage, count: number): Promise<[Machine, Machine, Machine, ...Machine[]]> {
  const machines = await stage.bootstrap(count)
  await stage.world.timeline.sleep(6000)
  const leader = stage.world.leader!
  return [leader, ...(machines.filter((each) => each !== leader) as [Machine, Machine, ...Machine[]])]
}

const cut = ({ world }: Stage, ...pairs: [Machine, Machine][]) => markLinks(world, world.network.cut, bothWays(pairs))

async function restartWith(stage: Stage, machine: Machine, ...more: string[]): Promise<void> {
  const { flags } = machine
  await machine.stop()
  machine.start([...flags, ...more])
  await stage.serving(machine)
  await stage.world.timeline.sleep(1000)
}

async function moveLeader(stage: Stage, to: Machine): Promise<void> {
  const request = messageOf(etcdserverpb.MoveLeaderRequest, { targetId: to.process!.server.memberId! })
  await stage.client.call(stage.world.leader!, MAINTENANCE.moveLeader, request)
  assert.equal(stage.world.leader, to)
}

/** Removes the leader of three or five, through itself or a follower. No call may pause for longer than a transfer. */
const removingLeader = (count: number, through: 'leader' | 'follower', ...flags: string[]) =>
  play(
    async (stage) => {
      const [leader, a, b] = await cluster(stage, count)
      const bystander = await stage.bystander(b, 20)
      const request = messageOf(etcdserverpb.MemberRemoveRequest, { id: leader.process!.server.memberId! })
      await stage.call(through === 'leader' ? leader : a, CLUSTER.memberRemove, request)
      await stage.world.timeline.sleep(3000)
      assert.ifError(await bystander.stop())
      const slowestMs = Math.max(...bystander.calls.map(({ startMs, endMs }) => endMs - startMs))
      assert(slowestMs < 200, `a call took ${slowestMs} ms`)
    },
    { flags: [...BASE_FLAGS, ...flags] },
  )

/**
 * Ends the leader of four while the follower of the highest priority is stalled. Writes must not wait for that follower.
 */
const besideStalledVoter = (stall: 'disk' | 'process', end: 'stop' | 'leader' | 'follower' | 'stalled') =>
  play(
    async (stage) => {
      const { world } = stage
      const [leader, stalled, a, b] = (await stage.bootstrap(4)) as [Machine, Machine, Machine, Machine]
      await world.timeline.sleep(6000)
      await moveLeader(stage, leader)
      const { clock } = stalled.process!
      if (stall === 'disk') stalled.disks.syncMsMin = 6000
      if (stall === 'disk') await stage.put(b, 'k')
      else clock.hang()
      await world.timeline.sleep(500)
      const request = messageOf(etcdserverpb.MemberRemoveRequest, { id: leader.process!.server.memberId! })
      const through = { leader, follower: a, stalled }
      const ended = end === 'stop' ? leader.stop() : stage.client.call(through[end], CLUSTER.memberRemove, request)
      await world.timeline.sleep(200)
      const successor = world.leader
      stalled.disks.syncMsMin = 0
      if (stall === 'process') clock.resume()
      await ended
      assert([a, b].includes(successor!), `${successor?.name} leads`)
      if (end !== 'stop') await stage.until('the removal', () => leader.process === undefined)
      await stage.put(b, 'k')
    },
    { priorities: [2, 1, 0, 0] },
  )

/** Runs `scene` with members that remove a leader as those of etcd do. */
async function withoutTransfer<T>(scene: () => Promise<T>): Promise<T> {
  const { prototype } = LeaderTransfer
  const original = Object.getOwnPropertyDescriptor(prototype, 'beforeRemoval')!
  prototype.beforeRemoval = () => Promise.resolve(false)
  return scene().finally(() => Object.defineProperty(prototype, 'beforeRemoval', original))
}

/** Ends each of the other two as leader, so that `last` is once the next by its ID. It must never take over. */
const succession = (
  prepare: (stage: Stage, last: Machine) => Promise<void>,
  freezes = false,
  priorities: number[] = [],
) =>
  play(
    async (stage) => {
      const { world } = stage
      const [a, b, last] = (await stage.bootstrap(3)) as [Machine, Machine, Machine]
      await prepare(stage, last)
      const bystander = await stage.bystander(last)
      for (const [leader, next] of [
        [a, b],
        [b, a],
      ] as const) {
        await moveLeader(stage, leader)
        await world.timeline.sleep(1000)
        const { clock } = leader.process!
        // The leader must change, and `last` votes only after its own election timeout.
        if (freezes) bystander.excuse(CHANGE_MS)
        if (freezes) clock.hang()
        else await leader[priorities.length > 0 && leader === b ? 'stop' : 'kill']()
        await stage.put(next, 'k')
        assert(next.process!.server.isLeader, `${next.name} does not lead`)
        if (freezes) clock.resume()
        else if (leader === b && priorities.length > 0) leader.start()
        await stage.serving(leader)
        await stage.put(leader, 'k')
        await world.timeline.sleep(2000)
      }
      assert.ifError(await bystander.stop())
    },
    { priorities },
  )

const slowTimeout = (stage: Stage, last: Machine) => restartWith(stage, last, '--election-timeout=5000')

const results = {
  'the steady leader of the tests outlasts a stall of 8 s, and is replaced after a crash': await play(
    async (stage) => {
      const { world } = stage
      const [leader, follower] = await cluster(stage, 3)
      const { clock } = leader.process!
      clock.hang()
      await world.timeline.sleep(8000)
      clock.resume()
      await world.timeline.sleep(15_000)
      assert.equal(world.leader?.name, leader.name)
      const bystander = await stage.bystander(follower)
      leader.kill()
      await stage.put(follower, 'k')
      assert.ifError(await bystander.stop())
    },
    { flags: [...BASE_FLAGS, ...STEADY_LEADER] },
  ),
  'a low priority comes last after a crash and a stop': await succession(async () => undefined, false, [1, 1, 0]),
  'a long election timeout comes last after a crash': await succession(slowTimeout),
  'a long election timeout comes last after a silence': await succession(slowTimeout, true),
  'a slow disk comes last': await succession(async (stage, last) => {
    last.disks.syncMsMin = 200
    for (let i = 0; i < 8; i++) await stage.put(last, 'k')
  }),
  'the last in the order leads when it alone has the newest entries': await play(
    async (stage) => {
      const { world } = stage
      const [leader, behind, last] = (await stage.bootstrap(3)) as [Machine, Machine, Machine]
      await moveLeader(stage, leader)
      const mend = cut(stage, [leader, behind])
      await stage.put(leader, 'k')
      leader.kill()
      await stage.put(behind, 'k')
      assert.equal(world.leader, last)
      mend()
      await stage.until('a higher priority', () => [leader, behind].includes(world.leader!))
    },
    { priorities: [1, 1, 0] },
  ),
  'the choice of an operator stands for its term, and bad links come before a priority': await play(
    async (stage) => {
      const { world } = stage
      const [a, b, preferred] = (await stage.bootstrap(3)) as [Machine, Machine, Machine]
      const bystander = await stage.bystander(b)
      await moveLeader(stage, a)
      await world.timeline.sleep(25_000)
      assert.equal(world.leader, a)
      a.kill()
      await stage.put(b, 'k')
      assert.equal(world.leader, preferred)
      await stage.serving(a)
      const mend = cut(stage, [preferred, a])
      await stage.until('a hand-over', () => world.leader === b)
      await world.timeline.sleep(30_000)
      assert.equal(world.leader, b)
      mend()
      await stage.until('the higher priority', () => world.leader === preferred)
      assert.equal(world.counts.get('log: handing over to a member of higher priority'), 1)
      assert.ifError(await bystander.stop())
    },
    { priorities: [0, 0, 1] },
  ),
  'a member that some voter reaches is not removed': await play(
    async (stage) => {
      const { world } = stage
      const [leader, a, b, c, d] = await cluster(stage, 5)
      // Each voter has a bad link, so the leader stays.
      cut(stage, [leader, a], [b, c!], [c!, d!])
      await world.timeline.sleep(40_000)
      assert.equal(world.leader, leader)
      assert(!world.counts.has('log: removed a member that was away for too long'))
      assert.match(leader.metrics, /^quorate_leader_link_bad\{To="[\da-f]+"\} 1$/m)
      assert.match(leader.metrics, /^quorate_autopilot_waiting_seconds 3\d/m)
      a.wipe()
      await stage.until('the removal', () => world.counts.has('log: removed a member that was away for too long'))
      assert.doesNotMatch(leader.metrics, /^quorate_leader_link_bad\{/m)
    },
    { flags: [...BASE_FLAGS, '--quorate-remove-after=20s'] },
  ),
  'good links do not hand back to a slow disk': await play(async (stage) => {
    const { world } = stage
    const [slow, ...others] = await cluster(stage, 3)
    const bystander = await stage.bystander(others[0])
    slow.disks.syncMs = 20_000
    await stage.until('another leader', () => stage.put(others[0], 'k').then(() => world.leader !== slow))
    assert.ifError(await bystander.stop())
    slow.disks.syncMs = 2
    await world.timeline.sleep(60_000)
    const { leader } = world
    cut(stage, [others[0], others[1]])
    await world.timeline.sleep(30_000)
    assert.equal(world.leader, leader)
  }),
  'a follower with a slow disk is not chosen': await play(async (stage) => {
    const { world } = stage
    const [leader, a, slow] = await cluster(stage, 3)
    slow.disks.syncMs = 2000
    await stage.put(leader, 'k')
    cut(stage, [leader, a])
    for (let i = 0; i < 8; i++) await stage.put(leader, 'k')
    assert(!world.counts.has(BY_LINKS))
    slow.disks.syncMs = 2
    await stage.put(a, 'k')
    assert.equal(world.leader, slow)
  }),
  'a leader that lacks CPU stays, and blames no link': await play(async (stage) => {
    const { world } = stage
    const [leader, follower] = await cluster(stage, 3)
    const bystander = await stage.bystander(follower)
    const starved = starve(world, [leader], 60_000)
    await world.timeline.sleep(30_000)
    assert.doesNotMatch(leader.metrics, /^quorate_leader_link_bad\{.*\} 1$/m)
    await starved
    assert.ifError(await bystander.stop())
    assert(!world.counts.has(BY_LINKS))
    assert.equal(world.leader, leader)
  }),
  'the leader removes itself without a pause': await removingLeader(3, 'leader', '--quorate-fast-failover=false'),
  'a follower removes it without a pause': await removingLeader(5, 'follower', '--quorate-fast-failover=false'),
  'a leader that removes itself passes over a stalled disk': await besideStalledVoter('disk', 'leader'),
  'so does one that a follower removes': await besideStalledVoter('disk', 'follower'),
  'so does one that the stalled follower removes': await besideStalledVoter('disk', 'stalled'),
  'so does one that stops': await besideStalledVoter('disk', 'stop'),
  'an idle leader that stops passes over a frozen voter': await besideStalledVoter('process', 'stop'),
  'a follower that removes the leader does not take the place of a higher priority': await play(
    async (stage) => {
      const [leader, preferred, other] = (await stage.bootstrap(3)) as [Machine, Machine, Machine]
      await stage.world.timeline.sleep(6000)
      await moveLeader(stage, leader)
      const request = messageOf(etcdserverpb.MemberRemoveRequest, { id: leader.process!.server.memberId! })
      await stage.call(other, CLUSTER.memberRemove, request)
      assert.equal(stage.world.leader?.name, preferred.name)
    },
    { priorities: [2, 1, 0] },
  ),
  'a leader that stops prefers a higher priority that has just restarted': await play(
    async (stage) => {
      const [leader, preferred] = (await stage.bootstrap(3)) as [Machine, Machine, Machine]
      await stage.world.timeline.sleep(6000)
      await moveLeader(stage, leader)
      const { flags } = preferred
      await preferred.stop()
      await stage.world.timeline.sleep(3000)
      preferred.start(flags)
      await stage.serving(preferred)
      await leader.stop()
      assert.equal(stage.world.leader?.name, preferred.name)
    },
    { priorities: [2, 1, 0] },
  ),
  'a leader is removed although its successor has entries to apply first': await play(async (stage) => {
    const machines = await cluster(stage, 3)
    const [leader, , b] = machines
    for (const { disks } of machines) disks.syncMs = 120
    const bystander = await stage.bystander(b, 50)
    await stage.world.timeline.sleep(500)
    const request = messageOf(etcdserverpb.MemberRemoveRequest, { id: leader.process!.server.memberId! })
    await stage.call(b, CLUSTER.memberRemove, request)
    assert.ifError(await bystander.stop())
  }),
  'a leader that is removed without a transfer is replaced at once': await withoutTransfer(() =>
    removingLeader(3, 'follower'),
  ),
  'one member without fast failover turns it off for all, until it is upgraded': await play(async (stage) => {
    const { world } = stage
    const [leader, a, old] = await cluster(stage, 3)
    const { flags } = old
    const restart = async (...more: string[]): Promise<void> => {
      await old.stop()
      old.start([...flags, ...more])
      await stage.serving(old)
    }
    await restart('--quorate-fast-failover=false')
    cut(stage, [leader, a])
    await world.timeline.sleep(20_000)
    assert.equal(world.leader, leader)
    await restart()
    await stage.put(a, 'k')
    assert.equal(world.counts.get(BY_LINKS), 1)
  }),
}

// Loaded last, as in server.test.ts.
const { default: t } = await import('tap')
for (const [name, failures] of Object.entries(results)) t.same(failures, [], name)
