// A pair on stores with the habits of real ones: two steps for a write, or one write a second for each object.
//
// Runs: computing
import assert from 'node:assert/strict'
import { RateLimited, type WitnessStore } from '#src/env/index.ts'
import { WITNESS } from './server/bucket.ts'
import { KV } from './server/client.ts'
import type { Machine } from './server/machine.ts'
import { type Stage, playAll, putOf } from './server/stage.ts'

const isProtected = (machine: Machine): boolean => machine.isServing && machine.witness?.state === 'protected'

function alterSwaps({ world: { bucket } }: Stage, alter: (store: WitnessStore) => WitnessStore['swap']): void {
  const storeOf = bucket.storeOf.bind(bucket)
  bucket.storeOf = (...all) => {
    const store = storeOf(...all)
    return { ...store, swap: alter(store) }
  }
}

async function startPair(stage: Stage): Promise<{ leader: Machine; follower: Machine }> {
  const machines = await stage.bootstrapOnce(2, 'new', WITNESS)
  await stage.until('a protected pair', () => machines.every(isProtected))
  const [leader, follower] = machines.toSorted((a, b) => b.ledTerm - a.ledTerm) as [Machine, Machine]
  return { leader, follower }
}

/** Refuses a write within a second of the last, as R2 documents. Returns the record's last write, and its refusals. */
function limitRate(stage: Stage): { lastMs: number; refusals: number } {
  const { timeline } = stage.world
  const record = { lastMs: -Infinity, refusals: 0 }
  const objects = new Map([['witness', record]])
  alterSwaps(stage, (store) => async (name, ...rest) => {
    const object = objects.get(name) ?? { lastMs: -Infinity, refusals: 0 }
    objects.set(name, object)
    if (timeline.nowMs - object.lastMs >= 1000) {
      object.lastMs = timeline.nowMs
      return store.swap(name, ...rest)
    }
    object.refusals++
    await store.read(name, rest[2])
    throw new RateLimited('too many requests')
  })
  return record
}

await playAll({
  async 'a pair with tickets is never called protected by a store that fails only a late race'(stage) {
    const { leader, follower } = await startPair(stage)
    const machines = [leader, follower]
    for (const machine of machines) machine.kill()
    alterSwaps(stage, (store) => {
      let losses = 0
      return async (name, ...rest) => (await store.swap(name, ...rest)) || (name !== 'witness' && ++losses === 60)
    })
    // The refusal then comes later than the first warning.
    stage.world.bucket.roundTripMs = 400
    for (const machine of machines) machine.startOnce()
    for (let i = 0; i < 2000; i++) {
      await stage.world.timeline.sleep(10)
      assert(!machines.some((machine) => machine.witness?.state === 'protected'))
    }
    for (const machine of machines) assert.match(machine.log, /does not protect.*both succeed/)
    await stage.call(leader, KV.put, putOf('k'))
    follower.kill()
    await stage.world.timeline.sleep(10_000)
    assert.doesNotMatch(leader.metrics, /^quorate_witness_alone 1$/m)
  },

  async 'the check runs once, and causes no loop while it may not write'(stage) {
    const { bucket, timeline } = stage.world
    let isDenied = true
    alterSwaps(stage, (store) => async (name, tag, bytes, signal) => {
      if (!isDenied) return store.swap(name, tag, bytes, signal)
      await store.read(name, signal)
      throw new Error('access denied')
    })
    const machines = await stage.bootstrapOnce(2, 'new', WITNESS)
    await timeline.sleep(120_000)
    assert(bucket.checkRequests < 200, `${bucket.checkRequests} requests`)
    assert(machines.some(({ log }) => /does not protect.*access denied/.test(log)))
    isDenied = false
    await stage.until('a protected pair', () => machines.every(isProtected))
    bucket.checkRequests = 0
    await timeline.sleep(120_000)
    assert.equal(bucket.checkRequests, 0)
  },

  async 'with one write a second, a claim right after a write of the record waits for its turn'(stage) {
    const { timeline } = stage.world
    const record = limitRate(stage)
    const { leader, follower } = await startPair(stage)
    await timeline.sleep(10_000)
    for (const [victim, other] of [
      [leader, follower],
      [follower, leader],
    ] as const) {
      const { lastMs } = record
      await stage.call(other, KV.put, putOf('k'))
      await timeline.until(() => record.lastMs > lastMs, 700_000)
      await timeline.sleep(100)
      const [{ refusals }, startMs] = [record, timeline.nowMs]
      victim.kill()
      await stage.put(other, 'alone')
      assert(timeline.nowMs - startMs < 2000, `a pause of ${timeline.nowMs - startMs} ms`)
      assert(record.refusals - refusals <= 1, `${record.refusals - refusals} refusals`)
      await stage.serve(victim)
      await stage.until('a protected pair', () => [victim, other].every(isProtected))
      await timeline.sleep(10_000)
    }
  },

  async 'with one write a second, a member that restarts alone serves within seconds'(stage) {
    const { timeline } = stage.world
    limitRate(stage)
    const { leader, follower } = await startPair(stage)
    for (const machine of [leader, follower]) machine.kill()
    const startMs = timeline.nowMs
    await stage.serve(follower)
    assert(timeline.nowMs - startMs < 7000, `a start of ${timeline.nowMs - startMs} ms`)
  },
})
