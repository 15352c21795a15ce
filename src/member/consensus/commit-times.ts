// Times entries from the append to the state machine, one at a time. On the leader this is the wait of every member's
// writers: it includes the disks, event loops and links of a quorum.

import type { Index } from '../../base/index.js'
import type { Clock } from '../../env/index.js'

/** Number of recent entries that make up the usual time. */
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

  /** Moving average of the commit time. It is frozen while there are listeners, whose own work would raise it. */
  get usualMs(): number {
    return this.#usualMs
  }

  /** Reports each time to `listener` until the returned function is called. */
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
