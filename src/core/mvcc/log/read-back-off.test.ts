import t from 'tap'
import { HandClock } from '#support/env.ts'
import { schedulerOf } from '../../../env/index.ts'
import { ReadBackOff } from './read-back-off.ts'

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

t.test('a step that lost the processor may still read for a millisecond', async (t) => {
  const clock = new HandClock()
  const scheduler = schedulerOf(clock)
  const reads = new ReadBackOff(scheduler)
  const deadlineMs = scheduler.deadline()
  clock.skip(20)
  t.notOk(scheduler.hasTime(deadlineMs))
  let count = 0
  while (count < 1000 && read(reads, clock, 0.125)) count++
  t.equal(count, 8)
})

/**
 * Tries a read of `ms(i)` in each of `turns` turns of 1 ms. Returns the number of blocking reads, and their share of
 * the time.
 */
async function readInTurns(reads: ReadBackOff, clock: HandClock, turns: number, ms: (i: number) => number) {
  let count = 0
  let blockedMs = 0
  for (let turn = 0; turn < turns; turn++) {
    if (read(reads, clock, ms(count))) blockedMs += ms(count++)
    await clock.advance(1)
  }
  return { count, share: blockedMs / (turns + blockedMs) }
}

t.test('reads that wait for a processor now and then stay blocking', async (t) => {
  const clock = new HandClock()
  const reads = new ReadBackOff(schedulerOf(clock))
  t.equal((await readInTurns(reads, clock, 1000, (i) => (i % 30 === 29 ? 12 : 0.02))).count, 1000)
})

t.test('a slow disk blocks for a hundredth of the time at most, and a cache that is warm again is used', async (t) => {
  for (const coldEvery of [1, 10]) {
    const clock = new HandClock()
    const reads = new ReadBackOff(schedulerOf(clock))
    const ms = (i: number): number => (i % coldEvery === 0 ? 2 : 0.02)
    await readInTurns(reads, clock, 1000, ms)
    const { share } = await readInTurns(reads, clock, 2000, ms)
    t.ok(share < 0.01, `one of ${coldEvery} rows is cold: ${share}`)
    t.ok((await readInTurns(reads, clock, 1000, () => 0.02)).count >= 1000 - 512)
  }
})

t.test('one read that stalls makes reads asynchronous, and each further one for longer', async (t) => {
  const clock = new HandClock()
  const reads = new ReadBackOff(schedulerOf(clock))
  await readInTurns(reads, clock, 200, () => 0.02)
  for (const pauseMs of [400, 800, 1600, 3200, 6400, 12_800, 12_800]) {
    t.ok(read(reads, clock, 50))
    await clock.advance(pauseMs - 1)
    t.notOk(read(reads, clock, 50))
    await clock.advance(1)
  }
})

/** A thread that sleeps between its turns, on a system that counts its switches. */
class CountedThread extends HandClock {
  readonly reads = new ReadBackOff(schedulerOf(this))
  calls = 0
  #waits = new Set<string>()

  wasOnlyPreempted(): boolean {
    const waits = this.#waits
    this.#waits = new Set()
    this.calls++
    return waits.size === 1 && waits.has('core')
  }

  /** Tries `count` reads that each take `ms`, in one turn. Returns the number of those that blocked. */
  async turnOf(count: number, ms: number, ...waits: ('core' | 'disk')[]): Promise<number> {
    this.#waits.add('events')
    await this.advance(1)
    let blocked = 0
    for (; blocked < count && this.reads.begin(); blocked++) {
      for (const wait of waits) this.#waits.add(wait)
      this.skip(ms)
      this.reads.end(4096)
    }
    return blocked
  }
}

t.test('reads that wait for a core stay blocking, however often and long', async (t) => {
  const thread = new CountedThread()
  await thread.turnOf(1, 2, 'core')
  await thread.advance(16)
  let blocked = 0
  for (let turn = 0; turn < 200; turn++) blocked += await thread.turnOf(2, turn % 2 === 0 ? 3 : 100, 'core')
  t.equal(blocked, 400)
})

t.test('on a crowded machine, the first read that stalls on the disk makes reads asynchronous', async (t) => {
  for (const waits of [['disk'], ['disk', 'core'], []] as const) {
    const thread = new CountedThread()
    for (let turn = 0; turn < 50; turn++) await thread.turnOf(1, 3, 'core')
    t.equal(await thread.turnOf(5, 50, ...waits), 1)
    t.equal(await thread.turnOf(1, 0.02), 0, waits.join())
  }
})

t.test('switches are counted only after a slow read, and once for reads in a row', async (t) => {
  const thread = new CountedThread()
  const callsOfLists = async (): Promise<number> => {
    thread.calls = 0
    for (let turn = 0; turn < 10; turn++) await thread.turnOf(100, 0.01)
    return thread.calls
  }
  t.equal(await callsOfLists(), 0)
  await thread.turnOf(1, 2, 'core')
  t.equal(await callsOfLists(), 10)
  await thread.advance(5000)
  t.equal(await callsOfLists(), 0)
})
