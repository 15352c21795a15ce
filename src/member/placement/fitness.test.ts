import t from 'tap'
import { NO_INDEX } from '../../base/index.ts'
import { LeaderFitness } from './fitness.ts'

/** Plays ticks of 100 ms at these intervals. */
function hasPausedAfter(intervalsMs: readonly number[]): boolean {
  const node = { lastIndex: NO_INDEX, stable: NO_INDEX, committed: NO_INDEX, applied: NO_INDEX }
  const fitness = new LeaderFitness(node, { stall: 3, down: 10, memory: 100 }, 100)
  let nowMs = 0
  for (const ms of [0, ...intervalsMs]) fitness.tick((nowMs += ms))
  return fitness.hasPaused
}
const times = (count: number, ...intervalsMs: number[]): number[] =>
  Array.from({ length: count }, () => intervalsMs).flat()

for (const [intervalsMs, hasPaused, name] of [
  [times(500, 116, 84), false, 'full turns'],
  [times(20, 180, 20, ...times(20, 100)), false, 'a collection now and then'],
  [[201], true, 'one stall'],
  [times(3, 160, 40), true, 'short stalls that add up'],
  [[5000, ...times(101, 100)], false, 'a long stall is forgotten as soon as a short one'],
] as const)
  t.equal(hasPausedAfter(intervalsMs), hasPaused, name)
