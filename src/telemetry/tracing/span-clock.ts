import type { Clock } from '../../env/index.ts'

/**
 * If the offset between the clocks drops by more than this, the wall clock was set back, and the new offset is used.
 */
const JUMP_MS = 2

/**
 * Wall-clock time with fractions of a millisecond: the monotonic clock plus an offset. The wall clock is rounded down
 * to milliseconds, so the largest offset seen is the most accurate. Members on one machine agree after a few spans.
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
