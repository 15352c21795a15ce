/** A set of page or row numbers, with one bit each. For the 4 KiB pages of a 1 GiB database it takes 32 KiB. */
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
