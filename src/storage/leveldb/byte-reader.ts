// Reads the variable-length numbers of LevelDB's files.

import { readVarint } from '../../base/index.ts'

/** Thrown when bytes do not have the expected format. */
export class MalformedFile extends Error {
  override readonly name = 'MalformedFile'
}

export class ByteReader {
  readonly #bytes: Uint8Array
  #at: number

  constructor(bytes: Uint8Array, at = 0) {
    this.#bytes = bytes
    this.#at = at
  }

  get isAtEnd(): boolean {
    return this.#at >= this.#bytes.length
  }

  /** @throws MalformedFile also for numbers beyond a safe integer. */
  varint(): number {
    const found = readVarint(this.#bytes, this.#at, this.#bytes.length, 8)
    if (typeof found !== 'object' || !Number.isSafeInteger(found.value)) throw new MalformedFile('malformed number')
    this.#at += found.bytes
    return found.value
  }

  /**
   * Returns the next `length` bytes without copying them.
   * @throws MalformedFile
   */
  take(length: number): Uint8Array {
    if (length > this.#bytes.length - this.#at) throw new MalformedFile('cut short')
    this.#at += length
    return this.#bytes.subarray(this.#at - length, this.#at)
  }
}
