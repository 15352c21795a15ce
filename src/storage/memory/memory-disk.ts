// Simulated write latency of storage in memory: none, unless a test sets a delay.

import { type Clock, sleep } from '../../env/index.ts'

const AT_ONCE = Promise.resolve()

export class MemoryDisk {
  /** Delay of each write; writes may overlap, and complete in order. */
  delayMs = 0
  readonly #clock: Pick<Clock, 'after'>
  #last: Promise<void> | undefined

  constructor(clock: Pick<Clock, 'after'>) {
    this.#clock = clock
  }

  /** Resolves when everything written so far counts as durable. */
  written(): Promise<void> {
    if (this.delayMs === 0) return this.#last ?? AT_ONCE
    const before = this.#last
    const delay = sleep(this.#clock, this.delayMs)
    const written: Promise<void> = delay
      .then(() => before)
      .then(() => {
        if (this.#last === written) this.#last = undefined
      })
    this.#last = written
    return written
  }
}
