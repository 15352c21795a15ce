import t from 'tap'
import { HandClock } from '#support/env.ts'
import { systemClock } from '../../host/index.ts'
import { AdvanceableClock } from './advanceable-clock.ts'

t.test('timers that become due fire in order and once, and the others move closer', async (t) => {
  const clock = new AdvanceableClock(new HandClock({ turns: 'process' }))
  const fired: string[] = []
  const beforeMs = clock.monotonicMs()
  clock.after(3_600_000, () => fired.push('hour'))
  clock.after(70_000, () => fired.push('minute'))
  const gone = clock.after(10, () => fired.push('cancelled'))
  const beat = clock.every(25_000, () => fired.push('beat'))
  gone.cancel()
  await clock.advance(71_000)
  t.same(fired, ['beat', 'minute'], 'missed intervals do not fire in a burst')
  t.ok(clock.monotonicMs() - beforeMs >= 71_000)
  await clock.advance(3_600_000)
  t.same(fired, ['beat', 'minute', 'beat', 'hour'])
  beat.cancel()
  await clock.advance(3_600_000)
  t.equal(fired.length, 4)
})

t.test('time also passes on its own', async (t) => {
  const clock = new AdvanceableClock(systemClock)
  await clock.advance(100_000)
  const wallMs = clock.wallMs()
  const keepsAlive = setInterval(() => undefined, 1000)
  await new Promise<void>((resolve) => clock.after(5, resolve))
  clearInterval(keepsAlive)
  t.ok(clock.wallMs() > wallMs)
})
