// Writes the protobuf wire format backwards, from the end of a growing buffer: when a nested message is complete its
// length is known, so one pass is enough and no size is computed twice. Encoders therefore write the fields of a
// message from the last to the first, and each value before its tag.

import { EMPTY_BYTES, poison } from '../base/index.ts'
import { encodeLosslessText } from './any-text.ts'
import { highWord, lowWord, splitInt64 } from './int64.ts'

const INITIAL_BYTES = 64 * 1024
/** A scratch buffer that grew beyond this size is released after use. */
const KEEP_BYTES = 4 * 1024 * 1024
/** Below this size a loop is faster than a native copy (measured). */
const LOOP_BYTES = 12
const TWO_32 = 2 ** 32

export class Writer {
  /** The content is `[#pos, #bytes.length)`. */
  #bytes: Buffer
  #pos: number

  constructor(capacityBytes = INITIAL_BYTES) {
    this.#bytes = Buffer.allocUnsafeSlow(capacityBytes)
    this.#pos = capacityBytes
  }

  /** Returns the number of bytes written so far. */
  size(): number {
    return this.#bytes.length - this.#pos
  }

  /** Enlarges the buffer so that `count` more bytes fit. */
  #grow(count: number): void {
    const old = this.#bytes
    const size = this.size()
    // Adds 1/64, so that the fields in front of a large value fit without doubling the buffer.
    const capacity = Math.max(2 * old.length, size + count + (count >>> 6))
    this.#bytes = Buffer.allocUnsafeSlow(capacity)
    this.#bytes.set(old.subarray(this.#pos), capacity - size)
    this.#pos = capacity - size
  }

  /** Writes tags, lengths and u32: 0..2^32-1. */
  varint32(value: number): void {
    if (this.#pos < 5) this.#grow(5)
    const bytes = this.#bytes
    if (value < 0x80) {
      bytes[--this.#pos] = value
    } else if (value < 0x4000) {
      const pos = (this.#pos -= 2)
      bytes[pos] = value | 128
      bytes[pos + 1] = value >>> 7
    } else if (value < 0x200000) {
      const pos = (this.#pos -= 3)
      bytes[pos] = value | 128
      bytes[pos + 1] = (value >>> 7) | 128
      bytes[pos + 2] = value >>> 14
    } else if (value < 0x10000000) {
      const pos = (this.#pos -= 4)
      bytes[pos] = value | 128
      bytes[pos + 1] = (value >>> 7) | 128
      bytes[pos + 2] = (value >>> 14) | 128
      bytes[pos + 3] = value >>> 21
    } else {
      const pos = (this.#pos -= 5)
      bytes[pos] = value | 128
      bytes[pos + 1] = (value >>> 7) | 128
      bytes[pos + 2] = (value >>> 14) | 128
      bytes[pos + 3] = (value >>> 21) | 128
      bytes[pos + 4] = value >>> 28
    }
  }

  /** Writes a safe integer, signed or not; a negative one takes ten bytes. */
  int53(value: number): void {
    if (value >= 0 && value < TWO_32) this.varint32(value)
    else this.#varint64(value >>> 0, Math.floor(value / TWO_32) >>> 0)
  }

  /** Writes enums and i32. */
  int32(value: number): void {
    this.int53(value | 0)
  }

  /** Writes i64 or u64, modulo 2^64. */
  int64(value: bigint): void {
    if (value === 0n) return this.varint32(0)
    splitInt64(value)
    const high = highWord()
    if (high === 0) this.varint32(lowWord())
    else this.#varint64(lowWord(), high)
  }

  /** Writes a varint from its two 32-bit halves. `high` must not be 0. */
  #varint64(low: number, high: number): void {
    if (this.#pos < 10) this.#grow(10)
    const count = high < 8 ? 5 : Math.ceil((64 - Math.clz32(high)) / 7)
    const bytes = this.#bytes
    let pos = (this.#pos -= count)
    for (let i = 1; i < count; i++) {
      bytes[pos++] = (low & 127) | 128
      low = ((low >>> 7) | (high << 25)) >>> 0
      high >>>= 7
    }
    bytes[pos] = low
  }

  bool(value: boolean): void {
    this.varint32(value ? 1 : 0)
  }

  /** Writes length and content. */
  bytes(value: Uint8Array): void {
    const length = value.length
    if (this.#pos < length) this.#grow(length)
    const target = this.#bytes
    const pos = (this.#pos -= length)
    if (length < LOOP_BYTES) for (let i = 0; i < length; i++) target[pos + i] = value[i]!
    else target.set(value, pos)
    this.varint32(length)
  }

  /** Writes only the content, for fields that are already encoded. */
  raw(value: Uint8Array): void {
    if (this.#pos < value.length) this.#grow(value.length)
    this.#pos -= value.length
    this.#bytes.set(value, this.#pos)
  }

  /** Writes a string's length and its UTF-8. Invalid bytes that `decodeLosslessText` has escaped are restored. */
  string(value: string): void {
    const length = value.length
    if (this.#pos < length) this.#grow(length)
    const target = this.#bytes
    const pos = this.#pos - length
    for (let i = 0; i < length; i++) {
      const unit = value.charCodeAt(i)
      if (unit > 127) {
        this.#unicode(value)
        return
      }
      target[pos + i] = unit
    }
    this.#pos = pos
    this.varint32(length)
  }

  #unicode(value: string): void {
    this.bytes(encodeLosslessText(value))
  }

  /** Writes the length of everything added since `size()` was `sizeBefore`: the head of a nested message. */
  length(sizeBefore: number): void {
    this.varint32(this.#bytes.length - this.#pos - sizeBefore)
  }

  /**
   * Returns the content and empties the writer. The caller owns the result. A small result keeps a shared 8 KiB slab
   * alive, so copy it if it will live long.
   */
  take(): Uint8Array {
    const size = this.size()
    if (size === 0) return EMPTY_BYTES
    const bytes = this.#bytes
    // An oversized buffer is dropped after use anyway. If it is nearly full, it is returned instead of a copy.
    const isGiven = bytes.length > KEEP_BYTES && this.#pos < size / 16
    const result = isGiven ? bytes.subarray(this.#pos) : Buffer.allocUnsafe(size)
    // `bytes` starts at offset 0 of its ArrayBuffer, so `#pos` is valid there. This is cheaper than `Buffer.subarray`.
    if (!isGiven) result.set(new Uint8Array(bytes.buffer, this.#pos, size))
    if (!isGiven) poison?.(bytes, this.#pos)
    if (bytes.length > KEEP_BYTES) this.#bytes = Buffer.allocUnsafeSlow(INITIAL_BYTES)
    this.#pos = this.#bytes.length
    return result
  }

  /** Returns the content, borrowed: valid until the next write. The writer keeps it. */
  view(): Uint8Array {
    return this.#bytes.subarray(this.#pos)
  }

  /** Drops the content, for instance after an encoder threw. */
  clear(): void {
    poison?.(this.#bytes, this.#pos)
    this.#pos = this.#bytes.length
  }
}

/** The writer that all codecs share. That is safe because encoding is synchronous: one encoder uses it at a time. */
export const scratch = new Writer()
