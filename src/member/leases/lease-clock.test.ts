import t from 'tap'
import { HandClock } from '#support/env.ts'
import { LeaseClock } from './lease-clock.ts'

/** Returns the lease time after ticks with these gaps, and the entries that were being applied at them. */
function after(...ticks: readonly (readonly [gapMs: number, applying?: number])[]): number {
  const clock = new HandClock()
  const leases = new LeaseClock(clock, 100)
  for (const [gapMs, applying] of ticks) {
    const before = leases.nowMs()
    clock.skip(gapMs)
    const beforeTick = leases.nowMs()
    leases.onTick(applying)
    if (beforeTick < before || leases.nowMs() !== beforeTick) throw new Error('the time has jumped')
  }
  return leases.nowMs()
}

t.test('counts the time in which the member serves', async (t) => {
  t.equal(after([100], [130], [70]), 300)
  t.equal(after([100], [60_000], [100]), 500, 'three ticks of a pause')
  t.equal(after([100, 7], ...Array.from({ length: 50 }, () => [100, 7] as const), [100]), 400, 'and of a long entry')
  t.equal(after([100, 7], [100, 8], [100, 9], [100, 10], [100, 11]), 500, 'all of a run of short entries')
})
