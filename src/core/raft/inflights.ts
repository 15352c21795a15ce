// The window of appends that were sent to one follower and are not yet acknowledged.

import { invariant, RingQueue } from '../../base/index.ts'
import type { Index } from '../../base/index.ts'

/** Bytes by which a window smaller than `FIRST_BYTES` grows with each acknowledged append. */
const GROWTH_BYTES = 32 * 1024

/** Size of a new window. From there it doubles in each round trip in which it is full. */
const FIRST_BYTES = 1024 * 1024

/** Last index and bytes of each append, oldest first. */
export class Inflights {
  readonly #maxMessages: number
  readonly #maxBytes: number
  /** Current byte limit, at most `#maxBytes`. */
  #windowBytes: number
  readonly #indexes = new RingQueue<Index>()
  readonly #sizes = new RingQueue<number>()
  #bytes = 0

  /** `maxMessages` >= 1. The last message admitted may exceed the byte limit; 0 means no byte limit. */
  constructor(maxMessages: number, maxBytes: number) {
    this.#maxMessages = maxMessages
    this.#maxBytes = maxBytes
    this.#windowBytes = Math.min(FIRST_BYTES, maxBytes)
  }

  get count(): number {
    return this.#indexes.length
  }

  get bytes(): number {
    return this.#bytes
  }

  get full(): boolean {
    return this.count >= this.#maxMessages || (this.#maxBytes !== 0 && this.#bytes >= this.#windowBytes)
  }

  /** Records an append whose last entry is `last`. Invariant: indexes rise, and nothing is added to a full window. */
  add(last: Index, bytes: number): void {
    invariant(!this.full, 'append beyond a full in-flight window')
    if (this.count > 0) {
      const newest = this.#indexes.at(this.count - 1)
      invariant(last > newest, 'in-flight indexes must rise: % after %', last, newest)
    }
    this.#indexes.push(last)
    this.#sizes.push(bytes)
    this.#bytes += bytes
  }

  /** Removes every append whose last entry is at or below `acked`. */
  freeUpTo(acked: Index): void {
    const wasFull = this.#bytes >= this.#windowBytes
    while (this.count > 0 && this.#indexes.at(0) <= acked) {
      this.#indexes.shift()
      const bytes = this.#sizes.shift()!
      this.#bytes -= bytes
      const growthBytes = this.#windowBytes < FIRST_BYTES ? GROWTH_BYTES : wasFull ? bytes : 0
      this.#windowBytes = Math.min(this.#maxBytes, this.#windowBytes + growthBytes)
    }
  }

  /** Shrinks the window to one append at a time. It grows again with each acknowledgement. */
  narrow(): void {
    this.#windowBytes = Math.min(1, this.#maxBytes)
  }

  /** Empties the window. With `startSmall` it admits one append at first, and grows with each acknowledged one. */
  reset(startSmall = false): void {
    this.#windowBytes = Math.min(startSmall ? 1 : FIRST_BYTES, this.#maxBytes)
    this.#indexes.clear()
    this.#sizes.clear()
    this.#bytes = 0
  }
}
