// Builds lines as bytes in reused buffers, without a string for each number and key.

import { type Key, escapeKey, poison } from '../../base/index.ts'
import { KEY_BYTES_MAX, keyText } from './key-text.ts'

/** Size at which the caller should `take` the written bytes as a block. */
export const BLOCK_BYTES = 256 * 1024
const START_BYTES = BLOCK_BYTES + 8 * 1024
const SPARE_MAX = 16
/** Escaped form of each byte value in a key. */
const ESCAPED = Array.from({ length: 256 }, (_, byte) => escapeKey(String.fromCharCode(byte) as Key))

export const ascii = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, 'latin1'))

export class LineWriter {
  /** Number of bytes written. Setting it to a lower value discards the bytes after it. */
  length = 0
  #buffer: Uint8Array = new Uint8Array(START_BYTES)
  readonly #spare: Uint8Array[] = []

  bytes(bytes: Uint8Array): this {
    this.#room(bytes.length).set(bytes, this.length)
    this.length += bytes.length
    return this
  }

  /** `text` is ASCII. */
  text(text: string): this {
    const buffer = this.#room(text.length)
    const start = this.length
    for (let i = 0; i < text.length; i++) buffer[start + i] = text.charCodeAt(i)
    this.length += text.length
    return this
  }

  integer(value: number): this {
    if (value < 0 || value >= 1e9) return this.text(String(value))
    let digits = 1
    for (let limit = 10; limit <= value; limit *= 10) digits++
    const buffer = this.#room(digits)
    const start = this.length
    for (let rest = value | 0, i = digits - 1; i >= 0; i--) {
      const tenth = (rest / 10) | 0
      buffer[start + i] = 0x30 + rest - tenth * 10
      rest = tenth
    }
    this.length += digits
    return this
  }

  /** Writes a key, escaped and cut as by `keyText`. */
  key(key: Uint8Array): this {
    if (key.length > KEY_BYTES_MAX) return this.text(keyText(key))
    const buffer = this.#room(3 * key.length)
    let pos = this.length
    for (let i = 0; i < key.length; i++) {
      const byte = key[i]!
      const form = ESCAPED[byte]!
      if (form.length === 1) buffer[pos++] = byte
      else for (let j = 0; j < 3; j++) buffer[pos++] = form.charCodeAt(j)
    }
    this.length = pos
    return this
  }

  /** Hands the written bytes over to the caller, and starts a new buffer. */
  take(): Uint8Array {
    const bytes = this.#buffer.subarray(0, this.length)
    this.length = 0
    this.#buffer = this.#spare.pop() ?? new Uint8Array(START_BYTES)
    // Copies out of a buffer that has grown, since it may be mostly empty and would waste memory.
    return bytes.buffer.byteLength === START_BYTES ? bytes : new Uint8Array(bytes)
  }

  /** Recycles a result of `take`. Always allocating new buffers would cause more full garbage collections. */
  giveBack({ buffer }: Uint8Array): void {
    poison?.(new Uint8Array(buffer))
    if (buffer.byteLength === START_BYTES && this.#spare.length < SPARE_MAX) this.#spare.push(new Uint8Array(buffer))
  }

  #room(sizeBytes: number): Uint8Array {
    if (this.length + sizeBytes > this.#buffer.length) {
      const grown = new Uint8Array(2 * (this.length + sizeBytes))
      grown.set(this.#buffer)
      this.#buffer = grown
    }
    return this.#buffer
  }
}
