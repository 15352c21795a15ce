// In-memory disk that tells how long its delayed writes still take.

import type { Clock } from '../../env/index.ts'
import { MemoryDisk } from '../../storage/index.ts'

export class SlowDisk extends MemoryDisk {
  readonly #clock: Clock
  #idleAtMs = 0

  constructor(clock: Clock) {
    super(clock)
    this.#clock = clock
  }

  /**
   * Time that a new write would take. It may exceed `delayMs`, because it waits for earlier writes with a longer delay.
   */
  get latencyMs(): number {
    return Math.max(this.delayMs, this.#idleAtMs - this.#clock.monotonicMs())
  }

  override written(): Promise<void> {
    if (this.delayMs > 0) this.#idleAtMs = Math.max(this.#idleAtMs, this.#clock.monotonicMs() + this.delayMs)
    return super.written()
  }
}
