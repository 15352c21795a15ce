import type { Clock } from '../../env/index.js'

/** A larger difference means that the wall clock was set; it is then followed. */
const JUMP_MS = 2

/**
 * Wall-clock time with fractions of a millisecond. The wall clock has whole milliseconds, so its largest observed
 * difference to the monotonic clock is the most accurate one. Members on one machine agree on it after a few spans.
 */
export class SpanClock {
  readonly #clock: Pick<Clock, 'wallMs' | 'monotonicMs'>
  #offsetMs = -Infinity

  constructor(clock: Pick<Clock, 'wallMs' | 'monotonicMs'>) {
    this.#clock = clock
  }

  now(): number {
    const monotonicMs = this.#clock.monotonicMs()
    const offsetMs = this.#clock.wallMs() - monotonicMs
    if (offsetMs > this.#offsetMs || this.#offsetMs - offsetMs > JUMP_MS) this.#offsetMs = offsetMs
    return monotonicMs + this.#offsetMs
  }
}
