// A pair on stores with the habits of real ones: two steps for a write, one write a second for each object, or any ETag
// for a missing object.
//
// Runs: computing
import assert from 'node:assert/strict'
import { RateLimited, type WitnessStore } from '#src/env/index.ts'
import { WITNESS } from './server/bucket.ts'
import { KV } from './server/client.ts'
import type { Machine } from './server/machine.ts'
import { type Script, type Stage, playAll, putOf } from './server/stage.ts'

const isProtected = (machine: Machine): boolean => machine.isServing && machine.witness?.state === 'protected'

function alterSwaps(
  { world: { bucket } }: Stage,
  alter: (store: WitnessStore, host: string) => WitnessStore['swap'],
): void {
  const storeOf = bucket.storeOf.bind(bucket)
  bucket.storeOf = (...all) => {
    const store = storeOf(...all)
    return { ...store, swap: alter(store, all[1]) }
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

/** Starts a pair on a store like MinIO. */
function startLenientPair(stage: Stage): ReturnType<typeof startPair> {
  stage.world.bucket.isLenient = true
  return startPair(stage)
}

/** The leader's write is held up until its partner has served alone, and the objects that match have been deleted. */
const outlivesDeletion =
  (write: 'claim' | 'renewal', deleted: RegExp): Script =>
  async (stage) => {
    const { bucket, network, timeline } = stage.world
    const deletion: PromiseWithResolvers<void> = Promise.withResolvers()
    let [slowHost, isHeld] = ['', false]
    alterSwaps(stage, (store, host) => async (name, ...rest) => {
      if (host === slowHost && name === 'witness') {
        isHeld = true
        await deletion.promise
      }
      return store.swap(name, ...rest)
    })
    const { leader, follower } = await startLenientPair(stage)
    await timeline.sleep(10_000)
    slowHost = leader.host
    if (write === 'renewal') await stage.put(leader, 'before')
    network.cut.add(`${leader.host}>${follower.host}`).add(`${follower.host}>${leader.host}`)
    await stage.put(follower, 'alone')
    for (const url of bucket.objects.keys()) if (deleted.test(url)) bucket.objects.delete(url)
    deletion.resolve()
    await timeline.sleep(20_000)
    assert(isHeld && bucket.record !== undefined, 'no write has brought the record back')
    assert.doesNotMatch(leader.log, /claimed the witness, and serves alone/)
    network.heal()
    await stage.until('a protected pair', () => [leader, follower].every(isProtected))
    follower.kill()
    assert.equal(await stage.count(leader, 'alone'), 1)
  }

await playAll({
  'a late claim of a deleted record lets no stale member serve': outlivesDeletion('claim', /witness$/),
  'nor does a late renewal': outlivesDeletion('renewal', /witness$/),
  'nor does a late claim after all objects were deleted': outlivesDeletion('claim', /./),

  async 'with marks, either member goes on, and a holder does so again after a restart'(stage) {
    const { timeline } = stage.world
    const { leader, follower } = await startLenientPair(stage)
    for (const [victim, other] of [
      [follower, leader],
      [leader, follower],
    ] as const) {
      await timeline.sleep(3000)
      const startMs = timeline.nowMs
      victim.kill()
      await stage.put(other, `alone/${other.name}`)
      assert(timeline.nowMs - startMs < 600, `a pause of ${timeline.nowMs - startMs} ms`)
      other.kill()
      await stage.serve(other)
      await stage.serve(victim)
      await stage.until('a protected pair', () => [victim, other].every(isProtected))
    }
  },

  async 'a pair replaces deleted marks, and a holder warns of them'(stage) {
    const { bucket, timeline } = stage.world
    const { leader, follower } = await startLenientPair(stage)
    const deleteMarks = (): void => {
      for (const url of bucket.objects.keys()) if (url.includes('/mark-')) bucket.objects.delete(url)
    }
    deleteMarks()
    await timeline.sleep(35_000)
    leader.kill()
    await stage.put(follower, 'alone')
    deleteMarks()
    await timeline.sleep(15_000)
    assert.match(follower.log, /would not serve after a restart/)
  },

  async 'a record without marks, as 0.12.0 leaves it, can be claimed, and gets them at its release'(stage) {
    const { bucket } = stage.world
    const { leader, follower } = await startPair(stage)
    assert.equal(bucket.record!.marks, undefined)
    for (const machine of [leader, follower]) machine.kill()
    bucket.isLenient = true
    await stage.serve(follower)
    await stage.serve(leader)
    await stage.until('a protected pair', () => [leader, follower].every(isProtected))
    assert.notEqual(bucket.record!.marks, undefined)
  },

  async 'marks that cannot be written cause no loop, and a warning'(stage) {
    const { bucket, timeline } = stage.world
    bucket.isLenient = true
    alterSwaps(
      stage,
      (store) =>
        (name, ...rest) =>
          name.startsWith('mark-') ? Promise.reject(new Error('access denied')) : store.swap(name, ...rest),
    )
    const machines = await stage.bootstrapOnce(2, 'new', WITNESS)
    await timeline.sleep(120_000)
    assert(bucket.requests < 200, `${bucket.requests} requests`)
    assert(machines.some(({ log }) => /does not protect.*access denied/.test(log)))
  },

  async 'a store with marks and slow writes lets one member go on'(stage) {
    const { timeline } = stage.world
    let delayMs = 0
    alterSwaps(
      stage,
      (store) =>
        async (...all) => (await timeline.sleep(delayMs), store.swap(...all)),
    )
    const { leader } = await startLenientPair(stage)
    await timeline.sleep(1000)
    delayMs = 2500
    leader.kill()
    await stage.put(
      stage.world.machines.find((one) => one !== leader)!,
      'alone',
    )
  },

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
