import t from 'tap'
import { FloodGuard } from './flood-guard.ts'
import { HTTP2_LIMITS } from './limits.ts'

const { idleFrames, idleFramesPerSecond, resetBurst, resetsPerSecond } = HTTP2_LIMITS

/** Counts how many calls of `take` succeed at `nowMs`. */
const allowed = (guard: FloodGuard, nowMs: number, take: () => boolean): number => {
  guard.onArrival(nowMs)
  let count = 0
  while (count < 10 * resetBurst && take()) count++
  return count
}

t.test('bounds a burst and forgets old ones', async (t) => {
  for (const [burst, perSecond, take] of [
    [idleFrames, idleFramesPerSecond, (guard: FloodGuard) => guard.onIdleFrame()],
    [resetBurst, resetsPerSecond, (guard: FloodGuard) => guard.onReset(1)],
  ] as const) {
    const guard = new FloodGuard(5000)
    const takeOne = (): boolean => take(guard)
    t.equal(allowed(guard, 5000, takeOne), burst)
    t.equal(allowed(guard, 5000, takeOne), 0, 'nothing without time')
    t.equal(allowed(guard, 7000, takeOne), 2 * perSecond - 2, 'less the two refused ones')
    t.equal(allowed(guard, 1e12, takeOne), burst, 'a long rest earns no more than one burst')
  }
})

t.test('never disconnects a client that pings occasionally', async (t) => {
  const guard = new FloodGuard(0)
  let isAllowed = true
  for (let i = 0; i < 10 * idleFrames; i++) {
    guard.onArrival(i * 10_000)
    isAllowed &&= guard.onIdleFrame()
  }
  t.ok(isAllowed)
})

t.test('eventually ends a flood just above the allowed rate', async (t) => {
  const guard = new FloodGuard(0)
  let count = 0
  const everyMs = 1000 / (2 * idleFramesPerSecond)
  do guard.onArrival(++count * everyMs)
  while (guard.onIdleFrame())
  t.ok(count <= 2 * idleFrames + 1, `${count} frames`)
})

t.test('useful frames reset the count of an idle connection', async (t) => {
  const guard = new FloodGuard(0)
  const take = (): boolean => guard.onIdleFrame()
  allowed(guard, 0, take)
  guard.onUse()
  t.equal(allowed(guard, 0, take), idleFrames)
})

t.test('each useful frame pays for an idle one, up to a limit', async (t) => {
  const { earnedIdleFrames } = HTTP2_LIMITS
  for (const [uses, expected] of [
    [500, idleFrames + 500],
    [2 * earnedIdleFrames, earnedIdleFrames],
  ] as const) {
    const guard = new FloodGuard(0)
    for (let i = 0; i < uses; i++) guard.onUse()
    guard.onArrival(1000)
    let count = 0
    while (guard.onIdleFrame()) count++
    t.equal(count, expected)
  }
})
