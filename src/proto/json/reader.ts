// Extracts consecutive JSON values from a body while it arrives.

import { poison } from '../../base/index.ts'
import { JsonScanner } from './scanner.ts'
import { JsonRefused, JsonValue } from './types.ts'

export interface JsonLimits {
  /** Maximum size of one value, as sent. */
  readonly maxBytes: number
  /** Maximum nesting depth of lists and objects. */
  readonly maxDepth: number
}

const FIRST_BYTES = 1024
/** A buffer above this size is freed once all its values are read, since a stream may then stay idle for months. */
const KEPT_BYTES_MAX = 4096

/** Holds received bytes until their values are read: callers must read all values before they push the next chunk. */
export class JsonReader {
  readonly #limits: JsonLimits
  readonly #scanner: JsonScanner
  /** Unread bytes are [#start, #end); the scanner has seen them up to #pos. */
  #buffer = Buffer.alloc(0)
  #start = 0
  #pos = 0
  #end = 0
  #isEnded = false
  #failure: JsonRefused | undefined

  constructor(limits: JsonLimits) {
    this.#limits = limits
    this.#scanner = new JsonScanner(limits.maxDepth)
  }

  get unreadBytes(): number {
    return this.#end - this.#start
  }

  /** Adds a chunk, which is borrowed. */
  push(chunk: Uint8Array): void {
    this.#reserve(chunk.length)
    this.#buffer.set(chunk, this.#end)
    this.#end += chunk.length
  }

  /** Called after the last chunk. */
  end(): void {
    this.#isEnded = true
  }

  /**
   * Returns the next value; undefined when it is incomplete or, after `end`, when there is none.
   * @throws JsonRefused for invalid JSON, beyond a limit, or for a value cut at the end; every later call throws it
   * too.
   */
  next(): JsonValue | undefined {
    if (this.#failure !== undefined) throw this.#failure
    try {
      return this.#next()
    } catch (failure) {
      if (failure instanceof JsonRefused) this.#failure = failure
      throw failure
    }
  }

  #next(): JsonValue | undefined {
    if (this.#pos === this.#start) this.#skipBlanks()
    if (this.#start === this.#end) return undefined
    let found = this.#scanner.scan(this.#buffer, this.#pos, this.#end)
    this.#pos = this.#end
    if (found < 0 && this.#isEnded) {
      if (!this.#scanner.isNumber) throw new JsonRefused('unexpected EOF')
      this.#scanner.reset()
      found = this.#end
    }
    const sizeBytes = (found < 0 ? this.#end : found) - this.#start
    if (sizeBytes > this.#limits.maxBytes) {
      throw new JsonRefused(`JSON value larger than ${this.#limits.maxBytes} bytes`, true)
    }
    if (found < 0) return undefined
    const value = new JsonValue(Buffer.from(this.#buffer.subarray(this.#start, found)))
    poison?.(this.#buffer, this.#start, found)
    this.#start = found
    this.#skipBlanks()
    return value
  }

  #skipBlanks(): void {
    while (this.#start < this.#end && isBlank(this.#buffer[this.#start]!)) this.#start++
    if (this.#start === this.#end && this.#buffer.length > KEPT_BYTES_MAX) {
      this.#buffer = Buffer.alloc(0)
      this.#start = this.#end = 0
    }
    this.#pos = this.#start
  }

  /** Makes room after the end: moves the rest to the front, or to a buffer of twice the size. */
  #reserve(count: number): void {
    if (this.#buffer.length - this.#end >= count) return
    const size = this.#end - this.#start
    const needed = size + count
    const isRoomy = needed * 2 <= this.#buffer.length
    const target = isRoomy ? this.#buffer : Buffer.allocUnsafeSlow(Math.max(FIRST_BYTES, needed * 2))
    this.#buffer.copy(target, 0, this.#start, this.#end)
    this.#buffer = target
    this.#pos -= this.#start
    this.#start = 0
    this.#end = size
  }
}

const isBlank = (byte: number): boolean => byte === 0x20 || byte === 0x09 || byte === 0x0a || byte === 0x0d
