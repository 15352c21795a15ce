// Spreads deadlines after a leadership change. Otherwise all leases with the same TTL would expire at the same moment,
// and their revocations would delay everything else in the log. Deadlines only move later.

/** From this number of leases on, deadlines are spread. */
export const SPREAD_MIN_LEASES = 1000
/** A quarter less than the limit of 1000 revocations per second, which leaves room for leases granted since. */
export const SPREAD_PER_SECOND = 750

/**
 * Returns a function that takes deadlines in ascending order and moves them so that any 1000 ms hold at most
 * `SPREAD_PER_SECOND`: each is at least a second after the one that many positions before it. They stay ascending, and
 * none gets earlier.
 */
export function deadlineSpreader(): (deadlineMs: number) => number {
  const recent = new Float64Array(SPREAD_PER_SECOND).fill(-Infinity)
  let count = 0
  return (deadlineMs) => {
    const pos = count++ % SPREAD_PER_SECOND
    return (recent[pos] = Math.max(deadlineMs, recent[pos]! + 1000))
  }
}
