// Pinned revisions. A compaction waits for the pins below its revision, and a snapshot for all pins of the state that it
// replaces. A pin with a holder expires when such a wait has lasted too long; the others are held for bounded work.
//
// The time belongs to the wait, not to the pin: a holder gains nothing by moving its pin to the next revision.

import type { Clock, Timer } from '../../../env/index.js'

export type ExpiryCause = 'compaction' | 'snapshot' | 'close'

/** Time for which pins hold back a compaction, and the end of a snapshot's installation. */
export const GRACE_MS = { compaction: 10_000, snapshot: 5000 } as const

export interface PinHolder {
  /** Time for which the client has taken nothing of a response that is being sent. Undefined without such a response. */
  readonly idleMs?: number | undefined
  /** Must release the pin. The holder may pin `revision` or a later one instead. */
  onExpired(cause: ExpiryCause, revision: number): void
}

export interface Pin {
  readonly revision: number
  readonly holder: PinHolder | undefined
}

interface Wait {
  readonly revision: number
  readonly resolve: () => void
  /** Number of pins below `revision`. */
  pinCount: number
  timer: Timer | undefined
}

export class ReadPins {
  readonly #clock: Clock
  /** Bounded by the reads in progress. */
  readonly #pins = new Set<Pin>()
  readonly #waits = new Set<Wait>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** `revision` is readable: not below the compact revision, or not below a pin that is still held. */
  pin(revision: number, holder?: PinHolder): Pin {
    const pin = { revision, holder }
    this.#pins.add(pin)
    if (this.#waits.size > 0) for (const wait of this.#waits) if (revision < wait.revision) wait.pinCount++
    return pin
  }

  /** Idempotent. */
  release(pin: Pin): void {
    if (!this.#pins.delete(pin) || this.#waits.size === 0) return
    for (const wait of this.#waits) {
      if (pin.revision >= wait.revision || --wait.pinCount > 0) continue
      this.#waits.delete(wait)
      wait.timer?.cancel()
      wait.resolve()
    }
  }

  /**
   * Resolves once no pin below `revision` is left. They expire after the grace of `cause`; while `sparesReaders` holds,
   * the pin of a response only once its client has been idle as long.
   */
  releasedBelow(revision: number, cause: keyof typeof GRACE_MS, sparesReaders = (): boolean => false): Promise<void> {
    const pinCount = this.#below(revision).length
    if (pinCount === 0) return Promise.resolve()
    const graceMs = GRACE_MS[cause]
    return new Promise((resolve) => {
      const expire = (): void => {
        let nextMs = Infinity
        for (const pin of this.#below(revision)) {
          const leftMs = sparesReaders() ? graceMs - (pin.holder?.idleMs ?? graceMs) : 0
          if (leftMs > 0) nextMs = Math.min(nextMs, Math.ceil(leftMs))
          else this.#expire(pin, cause, revision)
        }
        if (nextMs < Infinity && wait.pinCount > 0) wait.timer = this.#clock.after(nextMs, expire)
      }
      const wait: Wait = { revision, resolve, pinCount, timer: this.#clock.after(graceMs, expire) }
      this.#waits.add(wait)
    })
  }

  /** Expires all pins that have a holder. */
  close(): void {
    for (const pin of this.#below(Infinity)) this.#expire(pin, 'close', Infinity)
  }

  #expire(pin: Pin, cause: ExpiryCause, revision: number): void {
    // The holder of an earlier pin may have released this one.
    if (this.#pins.has(pin)) pin.holder?.onExpired(cause, revision)
  }

  #below(revision: number): Pin[] {
    return [...this.#pins].filter((pin) => pin.revision < revision)
  }
}
