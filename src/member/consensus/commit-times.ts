// Measures the time from appending an entry until it is committed and ready to apply, for one sample entry at a time.
// On the leader this is the delay that every write sees: it includes the disks, event loops and links of a quorum.

import type { Index } from '../../base/index.ts'
import type { Clock } from '../../env/index.ts'

/** Approximate number of recent samples in the moving average `usualMs`. */
const USUAL_SAMPLES = 128

export class CommitTimes {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #listeners = new Set<(ms: number) => void>()
  /** Index of the entry that is being timed; Infinity: none. */
  #index = Infinity
  #appendedMs = 0
  #samples = 0
  #usualMs = 0

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  /**
   * Moving average of the commit time. It is not updated while there are listeners: they compare it with the times
   * during their own work, which would raise it.
   */
  get usualMs(): number {
    return this.#usualMs
  }

  /** Passes each measured commit time to `listener`, until the returned function is called. */
  listen(listener: (ms: number) => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  onAppend(index: Index): void {
    if (this.#index !== Infinity) return
    this.#index = index
    this.#appendedMs = this.#clock.monotonicMs()
  }

  onCommitted(index: Index): void {
    if (index < this.#index) return
    this.#index = Infinity
    const ms = this.#clock.monotonicMs() - this.#appendedMs
    if (this.#listeners.size === 0) this.#usualMs += (ms - this.#usualMs) / Math.min(++this.#samples, USUAL_SAMPLES)
    else for (const listener of this.#listeners) listener(ms)
  }

  /** Forgets the entry that is being timed: after a change of leader it may never commit. */
  reset(): void {
    this.#index = Infinity
  }
}
