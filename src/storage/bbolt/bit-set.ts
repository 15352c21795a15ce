/** A set of pages or rows with one bit each: for pages of 4 KiB, a 32,768th of the size of their database. */
export class BitSet {
  readonly #bits: Uint8Array

  /** Holds ids in `[0, size)`. */
  constructor(size: number) {
    this.#bits = new Uint8Array(Math.ceil(size / 8))
  }

  has(id: number): boolean {
    return ((this.#bits[id >>> 3] ?? 0) & (1 << (id & 7))) !== 0
  }

  /** Adds an id; false when it was already in the set. */
  add(id: number): boolean {
    if (this.has(id)) return false
    this.#bits[id >>> 3]! |= 1 << (id & 7)
    return true
  }
}
