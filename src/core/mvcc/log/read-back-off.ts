// Decides whether a row may be read with a blocking call. From the page cache such a call takes microseconds, far less
// than a trip through the thread pool; from a disk it stops the event loop.
//
// On a busy machine up to 3 % of the reads from the page cache are slow, because they wait for a processor. So fast
// reads earn credit, slow ones spend it, and only an overdraft makes reads asynchronous.

import { type Scheduler, TURN_MS } from '../../../env/index.js'

/** Time for reads in a step whose slice is over, so that a small request need not take the slow way. */
const OVERRUN_MS = 1
/** A read that takes longer than this, and 1 ms for each MiB, is slow. */
const SLOW_READ_MS = 0.25
const BYTES_PER_MS = 1024 * 1024
/** A fast read earns 1. A read of more than `STALL_MS` overdraws any credit. */
const SLOW_READ_COST = 20
const CREDIT_MAX = 5 * SLOW_READ_COST
const STALL_MS = 2 * TURN_MS
/**
 * After an overdraft, reads are asynchronous for a multiple of the last one's duration, up to a maximum. The multiple
 * is least at first and after a full credit, and doubles with each overdraft.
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

  /** False when the read must be asynchronous; otherwise `end` follows it. */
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
