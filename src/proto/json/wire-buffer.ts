// Collects a protobuf encoding from front to back, in the order of the JSON text. `Writer` cannot: it runs backwards.

import { EMPTY_BYTES } from '../../base/index.ts'

/** Room for what follows a large value, so that a few more bytes do not double the buffer. */
const SPARE_BYTES = 128
const DELIMITED = 2
const VARINT_BYTES_MAX = 5

export class WireBuffer {
  #bytes: Uint8Array = EMPTY_BYTES
  #end = 0

  /** The encoding so far. */
  get bytes(): Uint8Array {
    return this.#bytes.subarray(0, this.#end)
  }

  /** Appends encoded fields. */
  append(fields: Uint8Array): void {
    this.#reserve(fields.length)
    this.#bytes.set(fields, this.#end)
    this.#end += fields.length
  }

  /** Begins a nested message in field `number`. Returns the position of its content, for `leave`. */
  enter(number: number): number {
    this.#reserve(VARINT_BYTES_MAX + 1)
    // One byte is left for the length. Most need no more.
    this.#end = this.#varint(this.#end, number * 8 + DELIMITED) + 1
    return this.#end
  }

  /** Ends the nested message whose content began at `start`. */
  leave(start: number): void {
    const length = this.#end - start
    let moreBytes = 0
    for (let rest = length; rest > 127; rest >>>= 7) moreBytes++
    if (moreBytes > 0) {
      this.#reserve(moreBytes)
      this.#bytes.copyWithin(start + moreBytes, start, this.#end)
      this.#end += moreBytes
    }
    this.#varint(start - 1, length)
  }

  /** Writes `value` at `pos`, and returns the position after it. */
  #varint(pos: number, value: number): number {
    for (; value > 127; value >>>= 7) this.#bytes[pos++] = (value & 127) | 128
    this.#bytes[pos] = value
    return pos + 1
  }

  #reserve(count: number): void {
    const needed = this.#end + count
    if (needed <= this.#bytes.length) return
    const larger = Buffer.allocUnsafe(Math.max(needed + SPARE_BYTES, 2 * this.#bytes.length))
    larger.set(this.bytes)
    this.#bytes = larger
  }
}
