// Cache of decoded header blocks. Clients repeat a block byte for byte once its fields are in the table, and its
// meaning stays the same until the table changes.

import { keepLent, type LentBytes } from '../../base/index.ts'

/** Maximum number and size of cached blocks: enough for the few methods that a client uses. */
const ENTRIES_MAX = 8
const BLOCK_BYTES_MAX = 64

export class HeaderBlockCache<T> {
  readonly #blocks: Buffer[] = []
  readonly #values: T[] = []
  #generation = -1
  #oldest = 0

  /** Returns the cached value of the block `bytes[start, end)`, unless HPACK's table has changed (`generation`). */
  get(generation: number, bytes: LentBytes, start: number, end: number): T | undefined {
    if (generation !== this.#generation) return undefined
    const blocks = this.#blocks
    for (let i = 0; i < blocks.length; i++) {
      if (equals(blocks[i]!, bytes, start, end)) return this.#values[i]
    }
    return undefined
  }

  /** Caches a copy of the block. Decoding it must not have changed HPACK's table, whose version is `generation`. */
  add(generation: number, bytes: LentBytes, start: number, end: number, value: T): void {
    if (generation !== this.#generation) {
      this.#generation = generation
      this.#blocks.length = 0
      this.#values.length = 0
      this.#oldest = 0
    }
    if (end - start > BLOCK_BYTES_MAX) return
    const block = keepLent(bytes, start, end)
    if (this.#blocks.length < ENTRIES_MAX) {
      this.#blocks.push(block)
      this.#values.push(value)
      return
    }
    this.#blocks[this.#oldest] = block
    this.#values[this.#oldest] = value
    this.#oldest = (this.#oldest + 1) % ENTRIES_MAX
  }
}

function equals(block: Buffer, bytes: LentBytes, start: number, end: number): boolean {
  const { length } = block
  if (length !== end - start) return false
  for (let i = 0; i < length; i++) if (block[i] !== bytes[start + i]) return false
  return true
}
