import t from 'tap'
import { seededRandom, seedsToRun } from '#support/base.ts'
import { HandClock } from '#support/env.ts'
import { rejects } from '#support/match.ts'
import { type Clock, type StoredObject, type WitnessStore, sleep } from '../../env/index.ts'
import { StoreCheck } from './store-check.ts'

const ALL = { tag: true, absence: true }

/** A store that heeds only some conditions, and like MinIO takes any ETag for a missing object. */
function storeThat(heeds: typeof ALL, constantTag?: string): WitnessStore {
  const objects = new Map<string, StoredObject>()
  return {
    url: 's3://b/p',
    read: async (name) => objects.get(name),
    swap: async (name, tag, bytes) => {
      const object = objects.get(name)
      if (object !== undefined && object.tag !== tag && (tag === undefined ? heeds.absence : heeds.tag)) return false
      objects.set(name, { bytes, tag: constantTag ?? String(bytes), ageMs: 0 })
      return true
    },
  }
}

/** Changes the outcome of each write that loses against one of the same instant. */
function withLosers(lose: () => boolean): WitnessStore {
  const store = storeThat(ALL)
  let writers = 0
  return {
    ...store,
    swap: async (...all) => {
      if (all[0] !== 'probe') return store.swap(...all)
      const isRival = writers++ > 0
      const isDone = await store.swap(...all)
      writers--
      return isDone || (isRival && lose())
    },
  }
}

let starts = 0
const checkOf = (store: WitnessStore, clock: Clock, signal = new AbortController().signal) =>
  new StoreCheck({ store, name: 'probe', clock, random: seededRandom(++starts), signal })

/** Returns the refusal by a store that responds at once, or undefined if it is trusted. */
async function verdictOn(store: WitnessStore): Promise<string | undefined> {
  const clock = new HandClock()
  const check = checkOf(store, clock)
  check.untilUsable().catch(() => undefined)
  await clock.until(() => check.refusal === check.doubt)
  return check.refusal
}

t.test('a store must heed both kinds of condition, also at a second start', async (t) => {
  const ignores = 's3://b/p ignores the conditions of writes, so it cannot hold a witness'
  for (const tag of [true, false]) {
    for (const absence of [true, false]) {
      const store = storeThat({ tag, absence })
      for (const start of [1, 2])
        t.equal(await verdictOn(store), tag && absence ? undefined : ignores, `${tag} ${absence} ${start}`)
    }
  }
  t.equal(await verdictOn(storeThat(ALL, '"1"')), ignores, 'ETags that never change')
})

t.test('a store needs marks unless it refuses an ETag for a missing object, also at a second start', async (t) => {
  const answering = (answer: () => Promise<boolean>): WitnessStore => {
    const store = storeThat(ALL)
    const isMissing = async (name: string, signal: AbortSignal) => (await store.read(name, signal)) === undefined
    return {
      ...store,
      swap: async (name, tag, bytes, signal) =>
        tag !== undefined && (await isMissing(name, signal)) ? answer() : store.swap(name, tag, bytes, signal),
    }
  }
  let writes = 0
  const rows = [
    ['accepts it', storeThat(ALL), true],
    ['refuses it', answering(async () => false), false],
    ['fails twice', answering(async () => (++writes % 3 === 0 ? false : Promise.reject(new Error('SlowDown')))), false],
    ['fails', answering(() => Promise.reject(new Error('InternalError'))), true],
  ] as const
  for (const [name, store, needsMarks] of rows) {
    for (const start of [1, 2]) {
      const clock = new HandClock()
      const check = checkOf(store, clock)
      await check.untilUsable()
      await clock.until(() => check.doubt === undefined)
      t.equal(check.needsMarks, needsMarks, `${name}, start ${start}`)
    }
  }
})

t.test('a store in which 18 of 200 rival writes succeed too is refused', async (t) => {
  let passed = 0
  for (const seed of seedsToRun(200)) {
    const random = seededRandom(seed)
    const verdict = await verdictOn(withLosers(() => random.chance(9)))
    if (verdict?.includes('both succeed') !== true) passed++
  }
  t.ok(passed <= 3, `${passed} checks have passed`)
})

t.test("a loser's error is a loss, but an error does not prove that a condition is heeded", async (t) => {
  const fail = (): never => {
    throw new Error('InternalError')
  }
  t.equal(await verdictOn(withLosers(fail)), undefined)
  const store = storeThat(ALL)
  const check = checkOf({ ...store, swap: async (...all) => (await store.swap(...all)) || fail() }, new HandClock())
  await rejects(t, check.untilUsable(), { message: 'InternalError' })
  t.same([check.refusal, check.doubt], [undefined, 'InternalError'])
})

/** Each request takes 100 ms, or hangs if `hangs` says so. */
function distant(store: WitnessStore, clock: Clock, hangs = (): boolean => false): WitnessStore {
  const travel = (signal: AbortSignal) => sleep(clock, hangs() ? 1e9 : 100, signal)
  return {
    url: store.url,
    read: (name, signal) => travel(signal).then(() => store.read(name, signal)),
    swap: (name, tag, bytes, signal) => travel(signal).then(() => store.swap(name, tag, bytes, signal)),
  }
}

t.test('after a restart, five round trips make a store usable, and it is trusted only after all races', async (t) => {
  const [store, clock] = [storeThat(ALL), new HandClock()]
  await verdictOn(store)
  const check = checkOf(distant(store, clock), clock)
  const usableMs = check.untilUsable().then(() => clock.monotonicMs())
  await clock.advance(2200)
  t.equal(await usableMs, 500)
  t.match(check.doubt, /has not ended yet/)
  await clock.advance(100)
  t.same([check.doubt, clock.timers], [undefined, 0])
})

t.test('the check ends although the store hangs again and again', async (t) => {
  const clock = new HandClock()
  let requests = 0
  // Each outage swallows a whole race, and no interval is long enough for a check from the start.
  const check = checkOf(
    distant(storeThat(ALL), clock, () => requests++ % 35 >= 19),
    clock,
  )
  for (let i = 0; i < 100 && check.doubt !== undefined; i++) {
    check.untilUsable().catch(() => undefined)
    await clock.advance(10_000)
  }
  t.equal(check.doubt, undefined)
})

t.test('a stop ends the races, and leaves no timer', async (t) => {
  const [clock, stop] = [new HandClock(), new AbortController()]
  const check = checkOf(distant(storeThat(ALL), clock), clock, stop.signal)
  await Promise.all([check.untilUsable(), clock.advance(850)])
  stop.abort(new Error('stopped'))
  await clock.settle()
  t.equal(clock.timers, 0)
})
