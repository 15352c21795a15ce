// Detects a wall clock that was set ahead. Every file then looks old, and pruning would remove recent backups.

import type { Clock } from '../../../env/index.ts'

const JUMP_MS = 3_600_000

export class ClockJumpDetector {
  readonly #clock: Clock
  #aheadMs: number
  #isHeld = false

  constructor(clock: Clock) {
    this.#clock = clock
    this.#aheadMs = this.#offsetMs()
  }

  /**
   * Reports whether the wall clock advanced an hour more than the monotonic clock since the last call. Never true twice
   * in a row: a machine that sleeps every night shows the same jump, and would otherwise never prune.
   */
  isFresh(): boolean {
    const beforeMs = this.#aheadMs
    this.#aheadMs = this.#offsetMs()
    this.#isHeld = !this.#isHeld && this.#aheadMs - beforeMs > JUMP_MS
    return this.#isHeld
  }

  #offsetMs(): number {
    return this.#clock.wallMs() - this.#clock.monotonicMs()
  }
}
