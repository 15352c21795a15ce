// A *pin* keeps a revision readable for a read in progress. A compaction waits for the pins below its revision, and the
// installation of a snapshot waits for all pins on the old state. A pin with a holder expires when such a wait lasts
// too long. Pins without a holder never expire, and are only for bounded work.
//
// If the holder sets `postpones`, a compaction responds without waiting, and removes the revisions later
// (compaction/postponed-compactions.ts).
//
// The timeout runs from the start of the wait, so a holder cannot extend it by moving its pin to the next revision.

import type { Clock, Timer } from '../../../env/index.ts'

export type ExpiryCause = 'compaction' | 'snapshot' | 'close'

/** Time for which pins hold back a compaction, and the end of a snapshot's installation. */
export const PIN_GRACE_MS = { compaction: 10_000, snapshot: 5000 } as const

export interface PinHolder {
  /**
   * Time for which the client has taken nothing of a response that is being sent. Undefined without such a response.
   */
  readonly idleMs?: number | undefined
  /** Whether a compaction postpones its pass for the pin, instead of waiting. */
  readonly postpones?: boolean
  /** Called when the pin expires, and must release it. The holder may pin `revision` or a later one instead. */
  onExpired(cause: ExpiryCause, revision: number): void
}

export interface Pin {
  readonly revision: number
  readonly holder: PinHolder | undefined
}

interface Wait {
  readonly awaits: (pin: Pin) => boolean
  readonly resolve: () => void
  /** Number of pins that still block this wait. */
  pinCount: number
  timer: Timer | undefined
}

export class ReadPins {
  readonly #clock: Clock
  /** All active pins. Their number is bounded by the reads in progress. */
  readonly #pins = new Set<Pin>()
  readonly #waits = new Set<Wait>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Pins `revision`, which must be readable: at or above either the compact revision or another active pin. */
  pin(revision: number, holder?: PinHolder): Pin {
    const pin = { revision, holder }
    this.#pins.add(pin)
    if (this.#waits.size > 0) for (const wait of this.#waits) if (wait.awaits(pin)) wait.pinCount++
    return pin
  }

  /** Removes a pin, and resolves the waits that only it still blocked. Idempotent. */
  release(pin: Pin): void {
    if (!this.#pins.delete(pin) || this.#waits.size === 0) return
    for (const wait of this.#waits) {
      if (!wait.awaits(pin) || --wait.pinCount > 0) continue
      this.#waits.delete(wait)
      wait.timer?.cancel()
      wait.resolve()
    }
  }

  /**
   * Resolves once no pin below `revision` blocks `cause` any more. Such pins expire after `PIN_GRACE_MS[cause]`. While
   * `sparesReaders` returns true, the pin of a response expires only once its client has read nothing for that long.
   */
  releasedBelow(
    revision: number,
    cause: keyof typeof PIN_GRACE_MS,
    sparesReaders = (): boolean => false,
  ): Promise<void> {
    const awaits = (pin: Pin): boolean =>
      pin.revision < revision && (cause !== 'compaction' || pin.holder?.postpones !== true)
    const pinCount = this.#all(awaits).length
    if (pinCount === 0) return Promise.resolve()
    const graceMs = PIN_GRACE_MS[cause]
    return new Promise((resolve) => {
      const expire = (): void => {
        let nextMs = Infinity
        for (const pin of this.#all(awaits)) {
          const leftMs = sparesReaders() ? graceMs - (pin.holder?.idleMs ?? graceMs) : 0
          if (leftMs > 0) nextMs = Math.min(nextMs, Math.ceil(leftMs))
          else this.#expire(pin, cause, revision)
        }
        if (nextMs < Infinity && wait.pinCount > 0) wait.timer = this.#clock.after(nextMs, expire)
      }
      const wait: Wait = { awaits, resolve, pinCount, timer: this.#clock.after(graceMs, expire) }
      this.#waits.add(wait)
    })
  }

  hasBelow(revision: number): boolean {
    return this.#all(below(revision)).length > 0
  }

  /** Resolves once no pin at all is left below `revision`. Expires none. */
  unpinnedBelow(revision: number): Promise<void> {
    const awaits = below(revision)
    const pinCount = this.#all(awaits).length
    if (pinCount === 0) return Promise.resolve()
    return new Promise((resolve) => this.#waits.add({ awaits, resolve, pinCount, timer: undefined }))
  }

  /** Expires the pins below `revision` that have a holder. */
  expireBelow(revision: number, cause: ExpiryCause): void {
    for (const pin of this.#all(below(revision))) this.#expire(pin, cause, revision)
  }

  close(): void {
    this.expireBelow(Infinity, 'close')
  }

  #expire(pin: Pin, cause: ExpiryCause, revision: number): void {
    // The holder of an earlier pin may have released this one.
    if (this.#pins.has(pin)) pin.holder?.onExpired(cause, revision)
  }

  #all(matches: (pin: Pin) => boolean): Pin[] {
    return [...this.#pins].filter(matches)
  }
}

const below =
  (revision: number) =>
  (pin: Pin): boolean =>
    pin.revision < revision
