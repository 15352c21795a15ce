import t from 'tap'
import type { Timer } from '../env/index.ts'
import { systemClock } from './system-clock.ts'

t.test('provides monotonic time, timers, and turns of the event loop', async (t) => {
  const before = systemClock.monotonicMs()
  const order: string[] = []
  systemClock.soon(() => order.push('soon'))
  await systemClock.yieldTurn()
  t.same(order, ['soon'])
  t.ok(systemClock.monotonicMs() >= before)
  const [earliest, now, latest] = [Date.now(), systemClock.wallMs(), Date.now()]
  t.ok(now >= earliest && now <= latest, 'the wall clock is that of the process')
  systemClock.after(0, () => order.push('never')).cancel()
  systemClock.after(2 ** 40, () => order.push('far')).cancel()
  // Timers do not keep a process alive, so the test holds a handle until they have fired.
  const alive = setInterval(() => undefined, 1000)
  let ticks = 0
  await new Promise<void>((resolve) => {
    const timer = systemClock.every(1, () => {
      if (++ticks < 3) return
      timer.cancel()
      timer.cancel()
      resolve()
    })
  })
  await new Promise<void>((resolve) => systemClock.after(1, resolve))
  clearInterval(alive)
  t.equal(ticks, 3)
  t.same(order, ['soon'])
})

t.test('periodic timers that begin at different times fire in the same callback', async (t) => {
  const alive = setInterval(() => undefined, 1000)
  let hasTicked = false
  const tick = systemClock.every(100, () => {
    hasTicked = true
    queueMicrotask(() => (hasTicked = false))
  })
  await new Promise<void>((resolve) => systemClock.after(30, resolve))
  const startedMs = systemClock.monotonicMs()
  // After a stall the tick may skip the other timer's first turn.
  const slow = await new Promise<Timer>((resolve) => {
    const timer = systemClock.every(200, () => hasTicked && resolve(timer))
  })
  t.ok(systemClock.monotonicMs() - startedMs >= 199, 'and not before their period')
  for (const timer of [tick, slow]) timer.cancel()
  clearInterval(alive)
})

t.test('gives Node.js no delay of which it warns', async (t) => {
  const calls = t.capture(globalThis, 'setTimeout', setTimeout)
  for (const delayMs of [-48, NaN, Infinity]) systemClock.after(delayMs, () => undefined).cancel()
  t.same(
    calls().map(({ args }) => args[1]),
    [0, 0, 2 ** 31 - 1],
  )
})
