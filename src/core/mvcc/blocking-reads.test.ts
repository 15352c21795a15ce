import t from 'tap'
import { HandClock } from '#support/env.js'
import { BlockingReads } from './blocking-reads.js'
import { awaitSteps, SliceRunner, type Steps } from './slices.js'

function read(reads: BlockingReads, clock: HandClock, ms: number): boolean {
  const startedMs = reads.begin()
  if (startedMs === undefined) return false
  clock.skip(ms)
  reads.end(startedMs, 4096)
  return true
}

t.test('fast reads block until the budget of the turn is spent', async (t) => {
  const clock = new HandClock()
  const reads = new BlockingReads(clock)
  let count = 0
  while (count < 1000 && read(reads, clock, 0.125)) count++
  t.equal(count, 40)
  await clock.turn()
  t.ok(read(reads, clock, 0.125))
})

t.test('the first slow read makes reads asynchronous for a while', async (t) => {
  const clock = new HandClock()
  const reads = new BlockingReads(clock)
  t.ok(read(reads, clock, 2))
  await clock.advance(399)
  t.notOk(read(reads, clock, 2))
  await clock.advance(1)
  t.ok(read(reads, clock, 2))
})

t.test('a slow read after many fast ones makes reads asynchronous only briefly', async (t) => {
  const clock = new HandClock()
  const reads = new BlockingReads(clock)
  for (let i = 0; i < 72; i++) read(reads, clock, 0.01)
  t.ok(read(reads, clock, 2))
  await clock.advance(39)
  t.notOk(read(reads, clock, 2))
  await clock.advance(1)
  t.ok(read(reads, clock, 2), 'a second slow one is a slow disk')
  await clock.advance(399)
  t.notOk(read(reads, clock, 2))
})

t.test('steps that wait leave the rotation, and get the result or the rejection', async (t) => {
  const clock = new HandClock()
  const runner = new SliceRunner(clock, t.error)
  let settle = (_: number): void => undefined
  function* waiting(promise: Promise<number>): Steps<number | string> {
    try {
      return yield* awaitSteps(promise)
    } catch (error) {
      return String(error)
    }
  }
  const results: unknown[] = []
  runner.run(waiting(new Promise((resolve) => (settle = resolve))), (result) => results.push(result))
  runner.run(waiting(Promise.reject(new Error('disk'))), (result) => results.push(result))
  void runner.idle().then(() => results.push('idle'))
  await clock.settle()
  t.same(results, ['Error: disk'])
  settle(7)
  await clock.settle()
  t.same(results, ['Error: disk', 7, 'idle'])
})
