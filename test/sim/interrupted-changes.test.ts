// Snapshots, changes of members and promotions that meet a new leader, a kill or a slow link.
//
// Runs: computing
import assert from 'node:assert/strict'
import { RawNode } from '#src/core/raft/index.ts'
import { etcdserverpb, messageOf } from '#src/proto/index.ts'
import { CLUSTER, MAINTENANCE } from './server/client.ts'
import { DATA_DIR } from './server/disks.ts'
import { markLinks } from './server/faults.ts'
import type { Machine } from './server/machine.ts'
import { patch } from './server/patch.ts'
import { type Script, type Stage, type Three, playAll } from './server/stage.ts'

const MEMBER_DIR = `${DATA_DIR}/member`
const idOf = ({ process }: Machine) => process!.server.memberId!
const filesOf = async ({ disks }: Machine, directory: string, pattern: RegExp): Promise<string[]> =>
  (await disks.data.list(directory)).filter((name) => pattern.test(name))
const storesOf = (machine: Machine) => filesOf(machine, MEMBER_DIR, /^store(\.next)?$/)

async function lead(stage: Stage, target: Machine): Promise<void> {
  const request = messageOf(etcdserverpb.MoveLeaderRequest, { targetId: idOf(target) })
  await stage.call(stage.world.leader!, MAINTENANCE.moveLeader, request)
}

/** Returns a member that has caught up by the log of a new leader, and has then received the old one's snapshot. */
async function overtake(stage: Stage, ...flags: string[]): Promise<Machine> {
  const { world } = stage
  const all: Three = [stage.newMachine(), stage.newMachine(), stage.newMachine()]
  const [a, b, c] = all
  // A smaller disk has no room for the database of etcd.
  c.disks.data.capacityBytes = 2 ** 30
  const flagsOf = (machine: Machine) => (machine === a ? ['--snapshot-catchup-entries=2'] : flags)
  await Promise.all(all.map((each) => stage.serve(each, [...stage.flags('new'), ...flagsOf(each)])))
  await lead(stage, b)
  await stage.put(c, 'large', world.random.bytes(500_000))
  await c.stop()
  for (let i = 0; i < 30; i++) await stage.put(a, 'counter')
  await lead(stage, a)
  const end = markLinks(world, world.network.narrow, [[a, c]])
  c.startOnce()
  await stage.until('the transfer', () => c.log.includes('receiving database snapshot'))
  await lead(stage, b)
  await stage.until('the end of the transfer', () => c.log.includes('received and saved'))
  end()
  await stage.put(c, 'counter')
  assert.doesNotMatch(c.log, /applying snapshot/)
  return c
}

async function loseOwnStore(stage: Stage): Promise<void> {
  // Release 0.8.0 keeps the store.
  const c = await overtake(stage).finally(patch(RawNode.prototype, 'isRestoring', () => () => true))
  const id = idOf(c)
  await c.stop()
  assert.deepEqual(await storesOf(c), ['store', 'store.next'])
  await c.disks.data.removeTree(`${MEMBER_DIR}/store`)
  await stage.serve(c)
  await stage.checkHashes()
  assert.equal(idOf(c), id)
}

const shrinkToOne =
  (leader: 0 | 1, asked: 0 | 1): Script =>
  async (stage) => {
    const machines = await stage.bootstrapOnce(2)
    const [stays, leaves] = machines as [Machine, Machine]
    await lead(stage, machines[leader]!)
    await stage.world.timeline.sleep(7000)
    stays.disks.flushMs = 500
    const request = messageOf(etcdserverpb.MemberRemoveRequest, { id: idOf(leaves) })
    await stage.call(machines[asked]!, CLUSTER.memberRemove, request)
    stays.cutPower(0)
    leaves.wipe()
    await stage.serve(stays)
    await stage.put(stays, 'key')
  }

/** The member stops a second after its removal, before its disk has saved the commit. */
async function removeItself(stage: Stage): Promise<void> {
  const { world } = stage
  const machines = await stage.bootstrapOnce(3)
  await world.timeline.sleep(7000)
  const leaves = world.leader!
  const id = idOf(leaves)
  // Only a leader is sure to apply its own removal, so the transfer that comes first has to fail.
  const restore = patch(RawNode.prototype, 'transferLeader', () => () => undefined)
  const { writes } = leaves.disks.data
  // The entry is durable here before it commits.
  world.network.roundTripMs = 40
  const removal = stage.call(leaves, CLUSTER.memberRemove, messageOf(etcdserverpb.MemberRemoveRequest, { id }))
  await stage.until('the entry', () => leaves.disks.data.writes > writes, 1).finally(restore)
  await world.timeline.sleep(20)
  leaves.disks.flushMs = 3000
  await stage.until('the removal', () => leaves.member!.state.membership.isRemoved(id), 1)
  markLinks(
    world,
    world.network.cut,
    machines.map((from) => [from, leaves]),
  )
  await removal
}

/** The others commit the removal under its successor, before the entry is durable here. */
async function removeItselfAfterTransfer(stage: Stage): Promise<void> {
  const { world } = stage
  await stage.bootstrapOnce(3)
  await world.timeline.sleep(7000)
  const leaves = world.leader!
  const id = idOf(leaves)
  leaves.disks.flushMs = 3000
  await stage.call(leaves, CLUSTER.memberRemove, messageOf(etcdserverpb.MemberRemoveRequest, { id }))
  assert(world.leader!.member!.state.membership.isRemoved(id))
}

/** The leader applies the change before its disk has saved the commit. */
async function removeAnother(stage: Stage): Promise<void> {
  const { timeline, network } = stage.world
  const machines = await stage.bootstrapOnce(3)
  await timeline.sleep(7000)
  const leader = stage.world.leader!
  const id = idOf(machines.find((machine) => machine !== leader)!)
  network.roundTripMs = 40
  const startedMs = timeline.nowMs
  const removal = stage.call(leader, CLUSTER.memberRemove, messageOf(etcdserverpb.MemberRemoveRequest, { id }))
  await timeline.sleep(20)
  leader.disks.flushMs = 200
  await removal
  assert(timeline.nowMs - startedMs < 1000, 'the response is late')
}

await playAll({
  "an overtaken snapshot leaves neither its store nor etcd's copy": async (stage) => {
    const c = await overtake(stage, '--quorate-etcd-database=10m')
    assert.deepEqual(await storesOf(c), ['store'])
    assert.deepEqual(await filesOf(c, `${MEMBER_DIR}/snap`, /db$/), ['db'])
    await stage.checkHashes()
  },
  'a member that has only a received store left replays its log into an empty one': loseOwnStore,
  'the last member remembers a removal that it has acknowledged': shrinkToOne(0, 0),
  'it remembers one that the removed member has acknowledged': shrinkToOne(0, 1),
  'it remembers the removal of its leader': shrinkToOne(1, 1),
  'a member with a slow disk acknowledges its own removal, although nobody confirms it': removeItself,
  'it also acknowledges a removal that it never applies': removeItselfAfterTransfer,
  'a change is acknowledged as soon as its commit is saved': removeAnother,
  'a learner becomes a voter only when it has caught up, and does so under steady writes': async (stage) => {
    const { world } = stage
    const [a] = (await stage.bootstrap(1, 'auto')) as [Machine]
    for (let i = 0; i < 300; i++) await stage.put(a, 'old')
    const b = stage.newMachine()
    await stage.serve(b, stage.flags('join'))
    world.network.narrowBytesPerMs = 25
    markLinks(world, world.network.narrow, [[a, b]])
    for (let i = 0; i < 10; i++) await stage.put(a, 'burst', world.random.bytes(50_000))
    const putInTime = async (): Promise<boolean> => {
      const startedMs = world.timeline.nowMs
      await stage.put(a, 'steady', world.random.bytes(5000))
      assert(world.timeline.nowMs - startedMs < 5000, 'a write waits for the new voter')
      return b.log.includes('became a voter')
    }
    await stage.until('the promotion', putInTime, 500)
    assert.match(b.log, /must catch up first/)
  },
})
