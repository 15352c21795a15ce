// The dynamic table of a connection (RFC 7541, 2.3.2): newest entry first; the oldest are evicted when the size is
// exceeded.

import type { HeaderField } from './field.ts'

export class DynamicTable {
  /** Ring; the newest entry is at `#newest`. Its length is a power of two. */
  #slots: (HeaderField | undefined)[] = new Array<HeaderField | undefined>(32).fill(undefined)
  #newest = 0
  #count = 0
  #sizeBytes = 0
  #maxBytes: number

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes
  }

  /** Returns the entry at `age`, where 0 is the newest; undefined if there is none. */
  at(age: number): HeaderField | undefined {
    return age < this.#count ? this.#slots[(this.#newest - age) & (this.#slots.length - 1)] : undefined
  }

  /** Adds a field. One larger than the whole table empties it and is not kept. */
  add(field: HeaderField): void {
    this.#evict(this.#maxBytes - field.sizeBytes)
    if (field.sizeBytes > this.#maxBytes) return
    if (this.#count === this.#slots.length) this.#grow()
    this.#newest = (this.#newest + 1) & (this.#slots.length - 1)
    this.#slots[this.#newest] = field
    this.#count++
    this.#sizeBytes += field.sizeBytes
  }

  resize(maxBytes: number): void {
    this.#maxBytes = maxBytes
    this.#evict(maxBytes)
  }

  #evict(allowedBytes: number): void {
    while (this.#sizeBytes > allowedBytes && this.#count > 0) {
      const oldest = (this.#newest - this.#count + 1) & (this.#slots.length - 1)
      this.#sizeBytes -= this.#slots[oldest]!.sizeBytes
      this.#slots[oldest] = undefined
      this.#count--
    }
  }

  #grow(): void {
    const slots = new Array<HeaderField | undefined>(this.#slots.length * 2).fill(undefined)
    for (let age = 0; age < this.#count; age++) slots[this.#count - 1 - age] = this.at(age)
    this.#slots = slots
    this.#newest = this.#count - 1
  }
}
