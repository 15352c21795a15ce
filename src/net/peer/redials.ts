// Allows one TLS redial per turn of the event loop. A dial that fails after its handshake takes several milliseconds
// that the scheduler does not control, so redialling many members at once would starve Raft and applying.
//
// Rejected: exponential backoff. It delays the link after a certificate is fixed, and the load still grows with the
// number of members.

import type { Clock, Timer } from '../../env/index.ts'

const SECURE = /^(https|unixs):/i

export class RedialThrottle {
  readonly #clock: Pick<Clock, 'after' | 'soon'>
  /** Dials that wait for their turn, oldest first; at most one for each lane or stream. */
  readonly #due = new Set<() => void>()
  #hasDialed = false

  constructor(clock: Pick<Clock, 'after' | 'soon'>) {
    this.#clock = clock
  }

  /** Calls `dial` after `delayMs`. If `url` uses TLS, it also waits for a turn without another TLS dial. */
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
