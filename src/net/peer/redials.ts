// Spreads repeated TLS dials over turns. One that fails after its handshake takes several milliseconds, outside the
// scheduler's slices, so those to many members would leave consensus and applying few turns.
//
// Rejected: a growing pause, which delays the link when its certificate is mended, and still grows with the members.

import type { Clock, Timer } from '../../env/index.js'

const SECURE = /^(https|unixs):/i

export class Redials {
  readonly #clock: Pick<Clock, 'after' | 'soon'>
  /** Oldest first; at most one for each lane or stream. */
  readonly #due = new Set<() => void>()
  #hasDialed = false

  constructor(clock: Pick<Clock, 'after' | 'soon'>) {
    this.#clock = clock
  }

  /** Calls `dial` after `delayMs`; for a secure `url`, in the first turn from then on that has no other such dial. */
  after(delayMs: number, url: string, dial: () => void): Timer {
    let turn: Timer | undefined
    const timer = this.#clock.after(delayMs, () => (turn = this.now(url, dial)))
    return { cancel: () => (turn ?? timer).cancel() }
  }

  /** Like `after`, without a delay. Returns undefined if it has called `dial`. */
  now(url: string, dial: () => void): Timer | undefined {
    if (SECURE.test(url)) {
      if (this.#hasDialed) {
        this.#due.add(dial)
        return { cancel: () => void this.#due.delete(dial) }
      }
      this.#hasDialed = true
      this.#clock.soon(this.#next)
    }
    dial()
    return undefined
  }

  readonly #next = (): void => {
    const [dial] = this.#due
    this.#hasDialed = dial !== undefined
    if (dial === undefined) return
    this.#due.delete(dial)
    this.#clock.soon(this.#next)
    dial()
  }
}
