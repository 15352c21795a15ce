// Reads the variable-length numbers of LevelDB's files.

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
    let value = 0
    for (let factor = 1; factor <= 2 ** 49; factor *= 128) {
      const byte = this.#bytes[this.#at++]
      if (byte === undefined) break
      value += (byte & 0x7f) * factor
      if (byte < 0x80 && Number.isSafeInteger(value)) return value
    }
    throw new MalformedFile('malformed number')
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
