// Delays new watchers that start in the past, so that they share a pass over the history (catch-up.ts).
//
// A client that reconnects creates its watchers one by one, each after the last is confirmed. If they were served at
// once, nearly each would scan the same history alone. So passes for new watchers get an allowance of work per tick of
// the hub. Once it is spent, new watchers wait until they fill a pass, until a tick goes by without another one, or
// until the allowances of later ticks cover the excess. A lone watcher never waits.
//
// Rejected: delaying every new watcher, as etcd does. That would slow every client that lists and then watches.

import type { Watcher } from './watcher.ts'

/**
 * Work beyond the allowance is charged to at most this many ticks. That bounds a watcher's wait while others keep
 * arriving.
 */
const DEBT_TICKS_MAX = 10

export class ResumingWatchers {
  /** The new watchers that have not entered the catch-up's queue yet, oldest first. */
  readonly waiting = new Set<Watcher>()
  readonly #passWatchers: number
  readonly #allowedUnits: number
  #spentUnits = 0
  #hasArrived = false
  /** Number of watchers whose wait was over, but that did not fit into the last pass. They do not wait again. */
  #dueCount = 0

  constructor(passWatchers: number, allowedUnits: number) {
    this.#passWatchers = passWatchers
    this.#allowedUnits = allowedUnits
  }

  get isSpent(): boolean {
    return this.#spentUnits >= this.#allowedUnits
  }

  /** Whether waiting watchers may start a pass now. While the allowance is spent, they must be enough to fill one. */
  get isDue(): boolean {
    return this.waiting.size >= (this.isSpent && this.#dueCount === 0 ? this.#passWatchers : 1)
  }

  add(watcher: Watcher): void {
    this.waiting.add(watcher)
    this.#hasArrived = true
  }

  /** Counts work (cost.ts) of a pass that includes a new watcher. */
  spend(units: number): void {
    this.#spentUnits += units
  }

  renew(): void {
    const debtUnits = Math.min(this.#spentUnits, DEBT_TICKS_MAX * this.#allowedUnits)
    this.#spentUnits = this.#hasArrived ? Math.max(0, debtUnits - this.#allowedUnits) : 0
    this.#hasArrived = false
  }

  /** Moves the watchers for one pass to `queue`, if they are due. Returns their number. */
  moveTo(queue: Set<Watcher>): number {
    if (!this.isDue) return 0
    const dueCount = Math.min(this.waiting.size, this.#dueCount || Infinity)
    let count = 0
    for (const watcher of this.waiting) {
      this.waiting.delete(watcher)
      queue.add(watcher)
      if (++count === this.#passWatchers) break
    }
    this.#dueCount = Math.max(0, dueCount - count)
    return count
  }
}
