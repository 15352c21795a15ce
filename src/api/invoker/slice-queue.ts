// Runs work on large messages in slices, in turn, with one budget per event-loop iteration for all of them.

import { RingQueue } from '../../base/index.js'
import type { Clock } from '../../env/index.js'

export interface Sliced {
  /** Does a bounded piece of work and returns its size in bytes. `Infinity` ends the slices of this iteration. */
  runSlice(): number
}

/** No further slice starts in an iteration once this many bytes are done ... */
export const TURN_BYTES = 1024 * 1024
/** ... or this much time has passed. */
const TURN_MS = 2
/** Least cost of a slice. */
const SLICE_BYTES_MIN = 1024

export class SliceQueue {
  readonly #clock: Clock
  readonly #waiting = new RingQueue<Sliced>()
  #isDue = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Calls `runSlice` once, after the slices added before; never before this call has returned. */
  add(work: Sliced): void {
    this.#waiting.push(work)
    if (this.#isDue) return
    this.#isDue = true
    this.#clock.soon(this.#run)
  }

  readonly #run = (): void => {
    const endMs = this.#clock.monotonicMs() + TURN_MS
    let doneBytes = 0
    do doneBytes += Math.max(this.#waiting.shift()!.runSlice(), SLICE_BYTES_MIN)
    while (this.#waiting.length > 0 && doneBytes < TURN_BYTES && this.#clock.monotonicMs() < endMs)
    this.#isDue = this.#waiting.length > 0
    if (this.#isDue) this.#clock.soon(this.#run)
  }
}
