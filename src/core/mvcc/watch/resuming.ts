// Gathers new watchers that begin in the past, so that they share a pass over the history (catch-up.ts).
//
// A client that reconnects creates its watchers one after the other, each when the last one is confirmed. Served at
// once, nearly each would read the whole backlog alone. So passes for new watchers have an allowance for each tick of
// the hub. Once it is spent, further ones wait until they fill a pass, until a tick passes without a new one, or until
// later ticks have paid for the reading. A lone watcher never waits.
//
// Rejected: a delay for every new watcher, as in etcd. Each list that is followed by a watch would pay it.

import type { Watcher } from './watcher.js'

/**
 * Most work that is carried over to later ticks, in allowances of one tick. So it is also the most ticks that a watcher
 * waits while others keep arriving.
 */
const DEBT_TICKS_MAX = 10

export class ResumingWatchers {
  /** Oldest first. */
  readonly waiting = new Set<Watcher>()
  readonly #passWatchers: number
  readonly #allowedUnits: number
  #spentUnits = 0
  #hasArrived = false
  /** Number of watchers that were due together with earlier ones, and did not fit into their pass. */
  #dueCount = 0

  constructor(passWatchers: number, allowedUnits: number) {
    this.#passWatchers = passWatchers
    this.#allowedUnits = allowedUnits
  }

  get isSpent(): boolean {
    return this.#spentUnits >= this.#allowedUnits
  }

  /** Whether waiting watchers may go on. */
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
