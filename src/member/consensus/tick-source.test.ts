import t from 'tap'
import { HandClock } from '#support/env.ts'
import { TickSource } from './tick-source.ts'

const ticking = (): { clock: HandClock; source: TickSource; ticks: number[] } => {
  const clock = new HandClock()
  const ticks: number[] = []
  const source = new TickSource(clock, 100, () => ticks.push(clock.monotonicMs()))
  source.open()
  return { clock, source, ticks }
}

t.test('delivers one tick per interval', async (t) => {
  const { clock, ticks } = ticking()
  await clock.advance(350)
  t.same(ticks, [100, 200, 300])
})

t.test('the delays of late ticks do not add up', async (t) => {
  const { clock, ticks } = ticking()
  await clock.advance(100)
  for (let i = 0; i < 4; i++) {
    clock.skip(130)
    await clock.advance(0)
  }
  t.same(ticks, [100, 230, 360, 490, 620, 620])
})

t.test('skips the ticks missed in a pause', async (t) => {
  const { clock, ticks } = ticking()
  await clock.advance(100)
  ticks.length = 0
  clock.skip(4950)
  await clock.advance(0)
  t.same(ticks, [5050, 5050], 'two at most')
  await clock.advance(200)
  t.same(ticks.slice(2), [5150, 5250], 'then one for each interval')
})

t.test('stops with close', async (t) => {
  const { clock, source, ticks } = ticking()
  source.close()
  await clock.advance(1000)
  t.same(ticks, [])
  t.equal(clock.timers, 0)
})
