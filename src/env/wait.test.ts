import { getEventListeners } from 'node:events'
import t from 'tap'
import { HandClock, quickClock } from '#support/env.ts'
import { type RetryPolicy, retry, sleep } from './wait.ts'

t.test('sleep resolves after its time and removes its listener', async (t) => {
  const [clock, { signal }] = [new HandClock(), new AbortController()]
  let isOver = false
  void sleep(clock, 100, signal).then(() => (isOver = true))
  await clock.advance(99)
  t.equal(isOver, false)
  await clock.advance(1)
  t.same([isOver, getEventListeners(signal, 'abort')], [true, []])
})

t.test('an aborted sleep rejects at once and leaves no timer', async (t) => {
  const [clock, stop] = [new HandClock(), new AbortController()]
  const sleeping = sleep(clock, 100, stop.signal)
  stop.abort(new Error('stopped'))
  await t.rejects(sleeping, /stopped/)
  await t.rejects(sleep(clock, 100, stop.signal), /stopped/)
  t.equal(clock.timers, 0)
})

/** Returns the times of all attempts, and the result or the error's message. */
const attempts = async (policy: RetryPolicy, failures: number): Promise<[number[], string]> => {
  const clock = quickClock()
  const times: number[] = []
  const outcome = await retry(clock, policy, async () => {
    if (times.push(clock.monotonicMs()) <= failures) throw new Error(`failure ${times.length}`)
    return 'done'
  }).catch((error: Error) => error.message)
  return [times, outcome]
}

t.test('retry doubles its pause up to the maximum', async (t) => {
  t.same(await attempts({ pauseMs: 10, pauseMaxMs: 30 }, 4), [[0, 10, 30, 60, 90], 'done'])
})

t.test('retry makes its last attempt at the deadline and throws that error', async (t) => {
  t.same(await attempts({ pauseMs: 40, timeoutMs: 100 }, 9), [[0, 40, 80, 100], 'failure 4'])
})

t.test('retry stops when the policy or the signal says so', async (t) => {
  t.same(await attempts({ pauseMs: 10, shouldRetry: (_, failures) => failures < 2 }, 9), [[0, 10], 'failure 2'])
  t.same(await attempts({ pauseMs: 10, signal: AbortSignal.abort(new Error('stopped')) }, 9), [[], 'stopped'])
})
