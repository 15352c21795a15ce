// Ticks of consensus from the monotonic clock, one per heartbeat interval. After a pause of the process there is no
// burst of ticks, which would start an election before the heartbeats waiting in the sockets are read.

import type { Clock, Timer } from '../../env/index.ts'

/** Maximum of ticks per timer callback; further missed ticks are skipped. */
const CATCH_UP_MAX = 2

export class TickSource {
  readonly #clock: Clock
  readonly #tickMs: number
  readonly #onTick: () => void
  #timer: Timer | undefined
  /** Time at which the next tick is due; undefined until the timer has fired once. */
  #nextMs: number | undefined

  constructor(clock: Clock, tickMs: number, onTick: () => void) {
    this.#clock = clock
    this.#tickMs = tickMs
    this.#onTick = onTick
  }

  open(): void {
    this.#timer = this.#clock.every(this.#tickMs, () => this.#fire())
  }

  close(): void {
    this.#timer?.cancel()
  }

  /** Counts ticks by the clock, so that delays of a busy event loop do not add up. */
  #fire(): void {
    const nowMs = this.#clock.monotonicMs()
    this.#nextMs ??= nowMs
    // A timer may fire slightly early and still counts as its tick.
    const due = Math.max(1, 1 + Math.floor((nowMs - this.#nextMs) / this.#tickMs))
    this.#nextMs += due * this.#tickMs
    for (let i = 0; i < Math.min(due, CATCH_UP_MAX); i++) this.#onTick()
  }
}
