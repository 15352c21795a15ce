// Decides whether a row may be read with a blocking call. From the page cache such a call takes microseconds, far less
// than a trip through the thread pool; from a disk it stops the event loop.

import type { Scheduler } from '../../../env/index.js'

/** Time beyond its slice for which a step may still read, so that a small request need not take the slow way. */
const OVERRUN_MS = 1
/** A read that takes longer than this, and 1 ms for each MiB, has waited for the disk. */
const SLOW_READ_MS = 0.25
const BYTES_PER_MS = 1024 * 1024
/** After a slow read, reads are asynchronous for this multiple of its duration, up to a maximum. */
const BACK_OFF_FACTOR = 200
const BACK_OFF_MS_MAX = 60_000
/**
 * The factor is divided by one more for each this many fast reads before the slow one, down to a minimum. Such a read
 * has more likely waited for a processor or the collector than for the disk, and asynchronous reads cost several times
 * as much.
 */
const FAST_READS_PER_STEP = 8
const BACK_OFF_FACTOR_MIN = 2

export class ReadBackOff {
  readonly #scheduler: Scheduler
  #startedMs = 0
  #deadlineMs = 0
  #asyncUntilMs = 0
  /** Reads since the last slow one. */
  #fastReads = 0

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler
  }

  /** False when the read must be asynchronous; otherwise `end` follows it. */
  begin(): boolean {
    const scheduler = this.#scheduler
    if (scheduler.leftMs <= -OVERRUN_MS) return false
    this.#deadlineMs = scheduler.deadline()
    this.#startedMs = scheduler.nowMs
    return this.#startedMs >= this.#asyncUntilMs
  }

  end(sizeBytes: number): void {
    this.#scheduler.hasTime(this.#deadlineMs)
    const { nowMs } = this.#scheduler
    const tookMs = nowMs - this.#startedMs
    if (tookMs === 0) return
    if (tookMs <= SLOW_READ_MS + sizeBytes / BYTES_PER_MS) return void this.#fastReads++
    const factor = Math.max(BACK_OFF_FACTOR / (1 + this.#fastReads / FAST_READS_PER_STEP), BACK_OFF_FACTOR_MIN)
    this.#asyncUntilMs = nowMs + Math.min(tookMs * factor, BACK_OFF_MS_MAX)
    this.#fastReads = 0
  }
}
