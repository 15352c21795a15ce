// Reads the protobuf wire format by position. One Reader handles a message with everything nested in it: a nested
// message is a smaller end position, not a new object. Every read takes the end of the enclosing message and stays
// below it.
//
//   varint   7 bits per byte, lowest first, high bit set on all bytes but the last; at most 10 bytes
//   tag      varint: field number << 3 | wire type (0 varint, 1 eight bytes, 2 length + bytes, 3/4 group, 5 four bytes)

import { constants, isUtf8 } from 'node:buffer'
import { EMPTY_BYTES } from '../base/index.ts'
import { decodeLosslessText } from './any-text.ts'
import { int64Of, uint64Of } from './int64.ts'
import { MalformedMessage } from './malformed.ts'

/** Deepest nesting of messages and groups; deeper ones are malformed. Go allows 10,000, which Node's stack does not. */
export const DEPTH_MAX = 500

/** Additional nesting for records that contain a client's message (log entries, messages between members). */
export const DEPTH_MARGIN = 16

/** Limit, per decoded message, on the bytes that `merged` may copy. */
const MERGE_BYTES = 256 * 1024 * 1024

const TWO_32 = 2 ** 32
const SAFE_HIGH = 2 ** 21

interface NativeText {
  latin1Slice(this: Uint8Array, start: number, end: number): string
  utf8Slice(this: Uint8Array, start: number, end: number): string
}
const { latin1Slice, utf8Slice } = Buffer.prototype as unknown as NativeText

export class Reader {
  bytes: Uint8Array
  pos: number
  /** Number of nesting levels that may still be entered. */
  depth: number
  /** Halves of the varint read last by `#varint64`. */
  #low = 0
  #high = 0
  /** Cache of `bytes.buffer`. It is read only when a view is needed, since that getter is slow for small arrays. */
  #memory: ArrayBufferLike | undefined = undefined
  #memoryStart = 0
  #mergeBytes = MERGE_BYTES
  readonly #takesAnyText: boolean

  /**
   * With `takesAnyText`, used for data that members wrote, invalid UTF-8 is decoded by `decodeLosslessText` instead of
   * rejected.
   * @throws RangeError when `[start, end)` is not within `bytes`: an error of the caller, not of the sender.
   */
  constructor(bytes: Uint8Array, start: number, end: number, depth: number, takesAnyText = false) {
    checkRange(bytes, start, end)
    this.#takesAnyText = takesAnyText
    this.bytes = bytes
    this.pos = start
    this.depth = depth
  }

  /**
   * Starts again with other bytes.
   * @throws RangeError like the constructor.
   */
  reset(bytes: Uint8Array, start: number, end: number, depth: number): void {
    checkRange(bytes, start, end)
    this.bytes = bytes
    this.pos = start
    this.depth = depth
    this.#memory = undefined
    this.#mergeBytes = MERGE_BYTES
  }

  /** Reads the next tag, 1..2^32-1. */
  tag(end: number): number {
    const tag = this.bytes[this.pos]!
    if (tag < 128 && tag > 7) {
      this.pos++
      return tag
    }
    return this.#longTag(end)
  }

  #longTag(end: number): number {
    this.#varint64(end)
    const tag = this.#low
    if (this.#high !== 0 || tag < 8) throw new MalformedMessage()
    return tag
  }

  /** Reads the low 32 bits of a varint, unsigned; higher bits are dropped, as everywhere in protobuf. */
  uint32(end: number): number {
    const pos = this.pos
    if (pos < end) {
      const byte = this.bytes[pos]!
      if (byte < 128) {
        this.pos = pos + 1
        return byte
      }
    }
    this.#varint64(end)
    return this.#low
  }

  /** Reads the low 32 bits of a varint, signed; also for enums, whose unknown values are kept. */
  int32(end: number): number {
    return this.uint32(end) | 0
  }

  bool(end: number): boolean {
    const pos = this.pos
    if (pos < end) {
      const byte = this.bytes[pos]!
      if (byte < 128) {
        this.pos = pos + 1
        return byte !== 0
      }
    }
    this.#varint64(end)
    return this.#low !== 0 || this.#high !== 0
  }

  /** Reads a u64 counter; refuses values beyond 2^53-1. */
  uint53(end: number): number {
    const short = this.#short(end)
    if (short >= 0) return short
    if (this.#high >= SAFE_HIGH) throw new MalformedMessage()
    return this.#high * TWO_32 + this.#low
  }

  /** Reads a u64 counter; values beyond 2^53-1 become 2^53-1. */
  uint53Saturated(end: number): number {
    const short = this.#short(end)
    if (short >= 0) return short
    if (this.#high >= SAFE_HIGH) return Number.MAX_SAFE_INTEGER
    return this.#high * TWO_32 + this.#low
  }

  /** Reads an i64 counter; refuses values beyond +-(2^53-1). */
  int53(end: number): number {
    const short = this.#short(end)
    if (short >= 0) return short
    const value = this.#signed()
    if (!Number.isSafeInteger(value)) throw new MalformedMessage()
    return value
  }

  /** Reads an i64 counter; values beyond +-(2^53-1) become +-(2^53-1). */
  int53Saturated(end: number): number {
    const short = this.#short(end)
    if (short >= 0) return short
    const value = this.#signed()
    if (value > Number.MAX_SAFE_INTEGER) return Number.MAX_SAFE_INTEGER
    return value < Number.MIN_SAFE_INTEGER ? Number.MIN_SAFE_INTEGER : value
  }

  #signed(): number {
    return (this.#high | 0) * TWO_32 + this.#low
  }

  uint64(end: number): bigint {
    const short = this.#short(end)
    return short >= 0 ? BigInt(short) : uint64Of(this.#low, this.#high)
  }

  int64(end: number): bigint {
    const short = this.#short(end)
    return short >= 0 ? BigInt(short) : int64Of(this.#low, this.#high)
  }

  /** Returns a varint of up to 4 bytes as its value; for a longer one -1, with its halves in `#low` and `#high`. */
  #short(end: number): number {
    const { bytes, pos } = this
    if (end - pos < 4) {
      if (pos < end && bytes[pos]! < 128) {
        this.pos = pos + 1
        return bytes[pos]!
      }
    } else {
      let byte = bytes[pos]!
      let value = byte & 127
      if (byte < 128) {
        this.pos = pos + 1
        return value
      }
      byte = bytes[pos + 1]!
      value |= (byte & 127) << 7
      if (byte < 128) {
        this.pos = pos + 2
        return value
      }
      byte = bytes[pos + 2]!
      value |= (byte & 127) << 14
      if (byte < 128) {
        this.pos = pos + 3
        return value
      }
      byte = bytes[pos + 3]!
      value |= (byte & 127) << 21
      if (byte < 128) {
        this.pos = pos + 4
        return value
      }
    }
    this.#varint64(end)
    return -1
  }

  #varint64(end: number): void {
    const bytes = this.bytes
    let pos = this.pos
    let low = 0
    let high = 0
    for (let shift = 0; shift < 70; shift += 7) {
      if (pos >= end) throw new MalformedMessage()
      const byte = bytes[pos++]!
      const bits = byte & 127
      if (shift < 28) low |= bits << shift
      else if (shift === 28) {
        low |= bits << 28
        high = bits >>> 4
      } else high |= bits << (shift - 32)
      if (byte < 128) {
        // The tenth byte may only hold bit 63.
        if (shift === 63 && byte > 1) throw new MalformedMessage()
        this.pos = pos
        this.#low = low >>> 0
        this.#high = high >>> 0
        return
      }
    }
    throw new MalformedMessage()
  }

  /** Reads a length and returns the end position of its content, at most `end`. */
  stop(end: number): number {
    const length = this.#short(end)
    if (length < 0 ? this.#high !== 0 || this.#low > end - this.pos : length > end - this.pos)
      throw new MalformedMessage()
    return this.pos + (length < 0 ? this.#low : length)
  }

  /** Like `stop`, for a nested message; `leave` must follow. */
  enter(end: number): number {
    if (this.depth-- <= 0) throw new MalformedMessage()
    return this.stop(end)
  }

  leave(): void {
    this.depth++
  }

  /** Returns a view, which shares memory with the decoded bytes. */
  view(end: number): Uint8Array {
    const stop = this.stop(end)
    const start = this.pos
    if (start === stop) return EMPTY_BYTES
    this.pos = stop
    if (this.#memory === undefined) {
      this.#memory = this.bytes.buffer
      this.#memoryStart = this.bytes.byteOffset
    }
    return new Uint8Array(this.#memory, this.#memoryStart + start, stop - start)
  }

  /**
   * Reads a nested message that stays encoded. If the field occurred before, the bytes are appended to `first`, which
   * in protobuf merges the two. Copying more than `MERGE_BYTES` counts as malformed: no real encoder causes that.
   */
  merged(first: Uint8Array | undefined, end: number): Uint8Array {
    const second = this.view(end)
    if (first === undefined || first.length === 0) return second
    if (second.length === 0) return first
    const merged = new Uint8Array(first.length + second.length)
    this.#mergeBytes -= merged.length
    if (this.#mergeBytes < 0) throw new MalformedMessage()
    merged.set(first)
    merged.set(second, first.length)
    return merged
  }

  /** `field` is the full name of the field, for the error. */
  string(end: number, field: string): string {
    const stop = this.stop(end)
    const { bytes, pos } = this
    this.pos = stop
    if (pos === stop) return ''
    if (stop - pos > constants.MAX_STRING_LENGTH) throw new MalformedMessage()
    for (let i = pos; i < stop; i++) {
      if (bytes[i]! < 128) continue
      if (!isUtf8(bytes.subarray(i, stop))) {
        if (this.#takesAnyText) return decodeLosslessText(bytes.subarray(pos, stop))
        throw new MalformedMessage(`proto: field ${field} contains invalid UTF-8`)
      }
      return utf8Slice.call(bytes, pos, stop)
    }
    return latin1Slice.call(bytes, pos, stop)
  }

  /** Skips the content of a field that is unknown to the message type, or has another wire type. */
  skip(tag: number, end: number): void {
    switch (tag & 7) {
      case 0:
        this.#short(end)
        return
      case 1:
        this.#advance(8, end)
        return
      case 2:
        this.pos = this.stop(end)
        return
      case 3:
        this.#skipGroup(tag >>> 3, end)
        return
      case 5:
        this.#advance(4, end)
        return
      default:
        throw new MalformedMessage()
    }
  }

  #advance(count: number, end: number): void {
    if (end - this.pos < count) throw new MalformedMessage()
    this.pos += count
  }

  /** Skips a group. Groups are deprecated in protobuf, but an unknown field may still be one. */
  #skipGroup(number: number, end: number): void {
    if (this.depth-- <= 0) throw new MalformedMessage()
    while (this.pos < end) {
      const tag = this.tag(end)
      if ((tag & 7) === 4) {
        if (tag >>> 3 !== number) throw new MalformedMessage()
        this.depth++
        return
      }
      this.skip(tag, end)
    }
    throw new MalformedMessage()
  }
}

const checkRange = (bytes: Uint8Array, start: number, end: number): void => {
  if (!(start >= 0 && start <= end && end <= bytes.length)) throw new RangeError(`no range: [${start}, ${end})`)
}
