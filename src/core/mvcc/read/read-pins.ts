// Pinned revisions. A compaction waits for the pins below its revision, and a snapshot for all pins of the state that it
// replaces. A pin with a holder expires when such a wait has lasted too long; the others are held for bounded work.
//
// A compaction does not wait for a pin that `postpones` it: it leaves its pass for later (compaction/postponement.ts).
//
// The time belongs to the wait, not to the pin: a holder gains nothing by moving its pin to the next revision.

import type { Clock, Timer } from '../../../env/index.js'

export type ExpiryCause = 'compaction' | 'snapshot' | 'close'

/** Time for which pins hold back a compaction, and the end of a snapshot's installation. */
export const GRACE_MS = { compaction: 10_000, snapshot: 5000 } as const

export interface PinHolder {
  /** Time for which the client has taken nothing of a response that is being sent. Undefined without such a response. */
  readonly idleMs?: number | undefined
  /** Whether a compaction postpones its pass for the pin, instead of waiting. */
  readonly postpones?: boolean
  /** Must release the pin. The holder may pin `revision` or a later one instead. */
  onExpired(cause: ExpiryCause, revision: number): void
}

export interface Pin {
  readonly revision: number
  readonly holder: PinHolder | undefined
}

interface Wait {
  readonly awaits: (pin: Pin) => boolean
  readonly resolve: () => void
  /** Number of pins that it awaits. */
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
    if (this.#waits.size > 0) for (const wait of this.#waits) if (wait.awaits(pin)) wait.pinCount++
    return pin
  }

  /** Idempotent. */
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
   * Resolves once no pin below `revision` is left for which `cause` waits. They expire after its grace; while
   * `sparesReaders` holds, the pin of a response only once its client has been idle as long.
   */
  releasedBelow(revision: number, cause: keyof typeof GRACE_MS, sparesReaders = (): boolean => false): Promise<void> {
    const awaits = (pin: Pin): boolean =>
      pin.revision < revision && (cause !== 'compaction' || pin.holder?.postpones !== true)
    const pinCount = this.#all(awaits).length
    if (pinCount === 0) return Promise.resolve()
    const graceMs = GRACE_MS[cause]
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
