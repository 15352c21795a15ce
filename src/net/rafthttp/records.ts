// Reads records of known length from bytes that arrive in pieces of any size.

import { EMPTY_BYTES } from '../../base/index.ts'
import { MalformedMessage } from '../../proto/index.ts'

/** A reader of one stream: yields the number of bytes that it needs next, and gets exactly these. */
export type RecordParser = Generator<number, void, Uint8Array>

export const LENGTH_BYTES = 8
const HALF = 2 ** 32

export class RecordReader {
  readonly #parser: RecordParser
  #needed: number
  #chunks: Uint8Array[] = []
  #length = 0
  /** Set once the parser has read all that it wants. */
  isDone = false

  constructor(parser: RecordParser) {
    this.#parser = parser
    this.#needed = parser.next().value ?? 0
  }

  /**
   * Passes bytes to the parser, which may keep views of them. Memory grows with what has arrived, never with a length
   * that is only announced.
   * @throws MalformedMessage, or errors of the parser. The reader is unusable after that.
   */
  push(chunk: Uint8Array): void {
    if (chunk.length > 0) this.#chunks.push(chunk)
    this.#length += chunk.length
    while (!this.isDone && this.#length >= this.#needed) {
      const { done, value } = this.#parser.next(this.#take(this.#needed))
      if (done === true) this.isDone = true
      else this.#needed = value
    }
  }

  /** Returns the bytes that arrived after the parser was done. */
  rest(): Uint8Array {
    return this.#take(this.#length)
  }

  #take(count: number): Uint8Array {
    this.#length -= count
    const [first = EMPTY_BYTES] = this.#chunks
    if (first.length > count) {
      this.#chunks[0] = first.subarray(count)
      return first.subarray(0, count)
    }
    if (first.length === count) {
      this.#chunks.shift()
      return first
    }
    const whole = new Uint8Array(count)
    let filled = 0
    let used = 0
    for (; filled < count; used++) {
      const chunk = this.#chunks[used]!
      const part = chunk.subarray(0, count - filled)
      whole.set(part, filled)
      filled += part.length
      if (part.length < chunk.length) {
        this.#chunks[used] = chunk.subarray(part.length)
        break
      }
    }
    this.#chunks.splice(0, used)
    return whole
  }
}

/**
 * Reads 8 bytes, big endian.
 * @throws MalformedMessage beyond `max`
 */
export function readNumber(bytes: Uint8Array, max: number = Number.MAX_SAFE_INTEGER): number {
  const view = new DataView(bytes.buffer, bytes.byteOffset, LENGTH_BYTES)
  const value = view.getUint32(0) * HALF + view.getUint32(4)
  if (value > max) throw new MalformedMessage(`a length or index of ${value} is beyond its limit`)
  return value
}

/** Writes 8 bytes, big endian. */
export function numberBytes(value: number): Uint8Array {
  const bytes = new Uint8Array(LENGTH_BYTES)
  const view = new DataView(bytes.buffer)
  view.setUint32(0, Math.floor(value / HALF))
  view.setUint32(4, value % HALF)
  return bytes
}
