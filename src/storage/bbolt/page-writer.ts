// Creates pages in file order and returns them in chunks.

import { ELEMENT_BYTES, encodePageHeader, PAGE_HEADER_BYTES, PageFlag, pagesFor } from './format.ts'
import type { LeafRow } from './page.ts'

export interface ChildPage {
  /** Smallest key of the child. */
  readonly key: Uint8Array
  readonly id: number
}

export interface NewPage {
  readonly id: number
  readonly overflow: number
  /** Zeroed bytes of the page and its overflow; fill them before the next page is created. */
  readonly bytes: Uint8Array
}

export class PageOutput {
  readonly #pageBytes: number
  readonly #chunkBytes: number
  #next = 0
  #chunk: Buffer = Buffer.alloc(0)
  #filled = 0
  #ready: Uint8Array[] = []

  constructor(pageBytes: number, chunkBytes: number) {
    this.#pageBytes = pageBytes
    this.#chunkBytes = Math.max(pageBytes, chunkBytes)
  }

  /** Id of the next page. */
  get next(): number {
    return this.#next
  }

  /** Creates the next page, with room for `sizeBytes`. */
  page(sizeBytes: number): NewPage {
    const pages = pagesFor(sizeBytes, this.#pageBytes)
    const length = pages * this.#pageBytes
    if (this.#filled + length > this.#chunk.length) {
      this.#endChunk()
      this.#chunk = Buffer.alloc(Math.max(length, this.#chunkBytes))
    }
    const id = this.#next
    const bytes = this.#chunk.subarray(this.#filled, this.#filled + length)
    this.#next += pages
    this.#filled += length
    return { id, overflow: pages - 1, bytes }
  }

  /** Returns the finished chunks; owned by the caller. */
  take(): Uint8Array[] {
    const ready = this.#ready
    this.#ready = []
    return ready
  }

  end(): Uint8Array[] {
    this.#endChunk()
    return this.take()
  }

  #endChunk(): void {
    if (this.#filled > 0) this.#ready.push(this.#chunk.subarray(0, this.#filled))
    this.#chunk = Buffer.alloc(0)
    this.#filled = 0
  }
}

/** Encodes a leaf into zeroed bytes. `holds` is `BUCKET_FLAG` if its elements are buckets, and otherwise 0. */
export const encodeLeaf = (
  page: Uint8Array,
  id: number,
  overflow: number,
  rows: readonly LeafRow[],
  holds: number,
): void => {
  const view = encodePageHeader(page, id, PageFlag.LEAF, rows.length, overflow)
  let element = PAGE_HEADER_BYTES
  let pos = element + rows.length * ELEMENT_BYTES
  for (const { key, value } of rows) {
    view.setUint32(element, holds, true)
    view.setUint32(element + 4, pos - element, true)
    view.setUint32(element + 8, key.length, true)
    view.setUint32(element + 12, value.length, true)
    page.set(key, pos)
    page.set(value, pos + key.length)
    pos += key.length + value.length
    element += ELEMENT_BYTES
  }
}

/** Encodes a branch into zeroed bytes. */
export const encodeBranch = (page: Uint8Array, id: number, overflow: number, children: readonly ChildPage[]): void => {
  const view = encodePageHeader(page, id, PageFlag.BRANCH, children.length, overflow)
  let element = PAGE_HEADER_BYTES
  let pos = element + children.length * ELEMENT_BYTES
  for (const child of children) {
    view.setUint32(element, pos - element, true)
    view.setUint32(element + 4, child.key.length, true)
    view.setBigUint64(element + 8, BigInt(child.id), true)
    page.set(child.key, pos)
    pos += child.key.length
    element += ELEMENT_BYTES
  }
}
