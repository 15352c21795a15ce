// Starts that wait for the witness: a new cluster beside a living record, and a member before its first read.
//
// Runs: computing
import assert from 'node:assert/strict'
import { etcdserverpb, messageOf } from '#src/proto/index.ts'
import { WITNESS } from './server/bucket.ts'
import { KV, LEASE } from './server/client.ts'
import type { Machine } from './server/machine.ts'
import { restoreMember, saveSnapshot } from './server/slips.ts'
import { type Stage, playAll, putOf } from './server/stage.ts'

const sleep = (stage: Stage, ms: number) => stage.world.timeline.sleep(ms)

/** Resolves with the leader first. */
async function protectedPair(stage: Stage): Promise<[Machine, Machine]> {
  const { machines } = stage.world
  await stage.until('a protected pair', () =>
    machines.every(({ isServing, witness }) => isServing && witness?.state === 'protected'),
  )
  return machines.toSorted((a, b) => b.ledTerm - a.ledTerm) as [Machine, Machine]
}

async function startPair(stage: Stage, ...flags: string[]): Promise<[Machine, Machine]> {
  await stage.bootstrapOnce(2, 'new', WITNESS, ...flags)
  return protectedPair(stage)
}

async function servesNothing(stage: Stage, ...machines: Machine[]): Promise<void> {
  const serves = () => machines.some(({ isServing }) => isServing)
  assert(!(await stage.world.timeline.until(serves, 20_000)), 'a member serves')
}

const SLOW_ELECTIONS = ['--heartbeat-interval=100', '--election-timeout=5000']

await playAll({
  async 'deleting the record of a pair that is gone ends the wait'(stage) {
    const pair = await stage.bootstrapOnce(2, 'new', WITNESS)
    await stage.until('a free record', () => stage.world.bucket.record?.holder === 'free')
    for (const machine of pair) machine.wipe()
    for (const machine of pair) machine.startOnce()
    await stage.world.timeline.sleep(10_000)
    assert(!pair.some(({ isServing }) => isServing))
    stage.world.bucket.deleteRecord()
    await stage.world.timeline.sleep(10_000)
    assert(pair.every(({ isServing, witness }) => isServing && witness?.state === 'protected'))
  },

  async 'empty members that wait do not elect a stale one'(stage) {
    const [holder, stale] = await startPair(stage)
    await sleep(stage, 6000)
    stale.kill()
    await stage.put(holder, 'alone')
    const disks = await stale.disks.copy()
    for (const machine of [holder, stale]) machine.wipe()
    for (const machine of [holder, stale]) machine.startOnce()
    await servesNothing(stage, holder, stale)
    stale.kill()
    stale.disks = disks
    stale.startOnce()
    assert(!(await stage.world.timeline.until(() => stale.ledTerm > 0, 20_000)), 'the stale member leads')
  },

  async 'a first member that waits does not elect its stale partner'(stage) {
    const [founder] = (await stage.bootstrapOnce(1, 'new', WITNESS)) as [Machine]
    const stale = stage.newMachine()
    stale.startOnce([...stage.flags('join'), WITNESS])
    await protectedPair(stage)
    stale.kill()
    await stage.put(founder, 'alone')
    founder.wipe()
    founder.startOnce()
    await sleep(stage, 10_000)
    stale.startOnce()
    await servesNothing(stage, founder, stale)
  },

  async 'a first member that waits does not join its partner under its old ID'(stage) {
    const [founder] = (await stage.bootstrapOnce(1, 'new', WITNESS)) as [Machine]
    const partner = stage.newMachine()
    partner.start([...stage.flags('join'), WITNESS])
    await protectedPair(stage)
    founder.wipe()
    await stage.put(partner, 'alone')
    founder.startOnce()
    await servesNothing(stage, founder)
    await stage.call(partner, KV.put, putOf('k'))
  },

  async 'a long election timeout does not shorten the wait of a new cluster'(stage) {
    await startPair(stage)
    stage.world.bucket.roundTripMs = 800
    const second = [stage.newMachine(), stage.newMachine()]
    for (const machine of second) machine.startOnce([...stage.flags('new', second), WITNESS, ...SLOW_ELECTIONS])
    await servesNothing(stage, ...second)
  },

  async 'a long election timeout does not shorten the wait of an old copy'(stage) {
    const [holder, stale] = await startPair(stage, ...SLOW_ELECTIONS)
    await sleep(stage, 3000)
    const copy = await holder.disks.copy()
    stale.kill()
    await stage.put(holder, 'alone')
    holder.kill()
    holder.disks = copy
    stage.world.bucket.roundTripMs = 1500
    for (const machine of [holder, stale]) machine.startOnce()
    await servesNothing(stage, holder, stale)
  },

  async 'restored leases outlast the wait'(stage) {
    const pair = await startPair(stage)
    const [one] = pair
    const { id: lease } = await stage.call(
      one,
      LEASE.leaseGrant,
      messageOf(etcdserverpb.LeaseGrantRequest, { ttl: 60 }),
    )
    await stage.call(one, KV.put, Object.assign(putOf('leased'), { lease }))
    const file = await saveSnapshot(stage, one)
    for (const machine of pair) machine.wipe()
    for (const machine of pair) await restoreMember(stage, machine, file, 'restored', pair)
    for (const machine of pair) machine.startOnce()
    await sleep(stage, 120_000)
    await stage.serving(...pair)
    await sleep(stage, 50_000)
    assert.equal(await stage.count(one, 'leased'), 1)
    await sleep(stage, 20_000)
    assert.equal(await stage.count(one, 'leased'), 0)
  },

  async 'a new cluster does not wait for ever at a store that it finds unfit'(stage) {
    const pair = await startPair(stage)
    for (const machine of pair) machine.wipe()
    stage.world.bucket.ignoresConditions = true
    for (const machine of pair) machine.startOnce()
    await sleep(stage, 120_000)
    await stage.serving(...pair)
  },

  async 'a member that waits stops at once'(stage) {
    await startPair(stage)
    const second = [stage.newMachine(), stage.newMachine()]
    for (const machine of second) machine.startOnce([...stage.flags('new', second), WITNESS])
    await sleep(stage, 10_000)
    const startMs = stage.world.timeline.nowMs
    await second[0]!.stop()
    assert(stage.world.timeline.nowMs - startMs < 1000, `${stage.world.timeline.nowMs - startMs} ms`)
  },
})
