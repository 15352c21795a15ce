// The time against which leases expire. It stands still while the member cannot serve: while its process is paused or
// starved, and while one entry takes many ticks to apply, since grants, logins and some renewals wait behind that entry.

import type { Clock } from '../../env/index.js'

/** Of the time between two ticks, at most this many tick intervals count, and at least this time. */
const COUNTED_TICKS = 3
const COUNTED_MS_MIN = 300

export class LeaseClock {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #countedMsMax: number
  /** Monotonic time of the last tick that counted, and the time that has not counted up to then. */
  #tickMs: number
  #stalledMs = 0
  /** Entry that was being applied at the last tick. */
  #applying: number | undefined

  constructor(clock: Pick<Clock, 'monotonicMs'>, tickIntervalMs: number) {
    this.#clock = clock
    this.#countedMsMax = Math.max(COUNTED_TICKS * tickIntervalMs, COUNTED_MS_MIN)
    this.#tickMs = clock.monotonicMs()
  }

  /** Never decreases. */
  nowMs(): number {
    return Math.min(this.#clock.monotonicMs(), this.#tickMs + this.#countedMsMax) - this.#stalledMs
  }

  /** `applying` is the index of the entry that is partly applied, if any. */
  onTick(applying: number | undefined): void {
    if (applying !== undefined && applying === this.#applying) return
    this.#applying = applying
    const nowMs = this.#clock.monotonicMs()
    this.#stalledMs += Math.max(0, nowMs - this.#tickMs - this.#countedMsMax)
    this.#tickMs = nowMs
  }
}
