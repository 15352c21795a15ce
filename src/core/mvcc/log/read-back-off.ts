// Decides whether a row may be read with a blocking call. From the page cache such a call takes microseconds, far less
// than a trip through the thread pool; from a disk it stops the event loop.
//
// On a busy machine up to 3 % of the reads from the page cache are slow, because they wait for a processor. So fast
// reads earn credit, slow ones spend it, and only an overdraft makes reads asynchronous.

import { type Scheduler, TURN_MS } from '../../../env/index.js'

/** Time for which blocking reads may go on after their time slice, so that a small request avoids the thread pool. */
const OVERRUN_MS = 1
/** A read counts as slow if it takes longer than this plus 1 ms per MiB. */
const SLOW_READ_MS = 0.25
const BYTES_PER_MS = 1024 * 1024
/** Credit that a slow read costs; a fast read earns 1. A read longer than `STALL_MS` always starts a back-off. */
const SLOW_READ_COST = 20
const CREDIT_MAX = 5 * SLOW_READ_COST
const STALL_MS = 2 * TURN_MS
/**
 * When the credit runs out, reads are asynchronous for the last read's duration times a factor. The factor doubles with
 * each back-off, and returns to its minimum once the credit is full.
 */
const FACTOR_MIN = 8
const FACTOR_MAX = 256
const BACK_OFF_MS_MAX = 60_000

export class ReadBackOff {
  readonly #scheduler: Scheduler
  #startedMs = 0
  #deadlineMs = 0
  #asyncUntilMs = 0
  #credit = 0
  #factor = FACTOR_MIN
  /** Time of the reads that began after the end of their slice. */
  #overrunMs = 0
  #isInSlice = true

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler
  }

  /** Whether the last `begin` was refused for lack of time in its slice. A reader that can pause should do so. */
  get isOverrun(): boolean {
    return this.#overrunMs >= OVERRUN_MS
  }

  /** Asks to start a blocking read. If true, call `end` after the read. If false, read asynchronously. */
  begin(): boolean {
    const scheduler = this.#scheduler
    this.#isInSlice = scheduler.leftMs > 0
    if (this.#isInSlice) this.#overrunMs = 0
    else if (this.isOverrun) return false
    this.#deadlineMs = scheduler.deadline()
    this.#startedMs = scheduler.nowMs
    return this.#startedMs >= this.#asyncUntilMs
  }

  end(sizeBytes: number): void {
    this.#scheduler.hasTime(this.#deadlineMs)
    const { nowMs } = this.#scheduler
    const tookMs = nowMs - this.#startedMs
    if (tookMs === 0) return
    if (!this.#isInSlice) this.#overrunMs += tookMs
    if (tookMs <= SLOW_READ_MS + sizeBytes / BYTES_PER_MS) {
      if (this.#credit < CREDIT_MAX) this.#credit++
      else this.#factor = FACTOR_MIN
      return
    }
    this.#credit -= SLOW_READ_COST
    if (this.#credit >= 0 && tookMs <= STALL_MS) return
    this.#asyncUntilMs = nowMs + Math.min(tookMs * this.#factor, BACK_OFF_MS_MAX)
    this.#factor = Math.min(2 * this.#factor, FACTOR_MAX)
    this.#credit = 0
  }
}
