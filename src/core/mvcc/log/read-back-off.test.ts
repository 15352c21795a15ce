import t from 'tap'
import { HandClock } from '#support/env.js'
import { schedulerOf } from '../../../env/index.js'
import { ReadBackOff } from './read-back-off.js'

function read(reads: ReadBackOff, clock: HandClock, ms: number): boolean {
  if (!reads.begin()) return false
  clock.skip(ms)
  reads.end(4096)
  return true
}

t.test('fast reads block until a millisecond after the deadline', async (t) => {
  const clock = new HandClock()
  const reads = new ReadBackOff(schedulerOf(clock))
  let count = 0
  while (count < 1000 && read(reads, clock, 0.125)) count++
  t.equal(count, 40)
  await clock.turn()
  t.ok(read(reads, clock, 0.125))
})

t.test('the first slow read makes reads asynchronous for a while', async (t) => {
  const clock = new HandClock()
  const reads = new ReadBackOff(schedulerOf(clock))
  t.ok(read(reads, clock, 2))
  await clock.advance(399)
  t.notOk(read(reads, clock, 2))
  await clock.advance(1)
  t.ok(read(reads, clock, 2))
})

t.test('a slow read after many fast ones makes reads asynchronous only briefly', async (t) => {
  const clock = new HandClock()
  const reads = new ReadBackOff(schedulerOf(clock))
  for (let i = 0; i < 72; i++) read(reads, clock, 0.01)
  t.ok(read(reads, clock, 2))
  await clock.advance(39)
  t.notOk(read(reads, clock, 2))
  await clock.advance(1)
  t.ok(read(reads, clock, 2), 'a second slow one is a slow disk')
  await clock.advance(399)
  t.notOk(read(reads, clock, 2))
})
