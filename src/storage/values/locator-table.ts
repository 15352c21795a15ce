// A sorted map from short keys to numbers, with one buffer for up to 256 entries. A tree of strings would take two and
// a half times the memory, and an object for each key. An entry:
//
//   size  content
//   8     the number
//   2     bytes of the key
//         the key, padded to the longest key that its page has had
//
// Copies share their pages, and the list of them, until one of the copies changes.

import type { Key } from '../../base/index.ts'

const KEY_SIZE_AT = 8
const KEY_AT = 10
const PAGE_ENTRIES = 256
/** Spare entries of a page that has been resized. It shrinks once it has four times as many. */
const SPARE_ENTRIES = 16

class Page {
  /** The only table that may change this page. */
  readonly owner: object
  readonly bytes: Buffer
  readonly entryBytes: number
  count = 0

  constructor(owner: object, capacity: number, entryBytes: number) {
    this.owner = owner
    this.bytes = Buffer.allocUnsafeSlow(Math.min(capacity, PAGE_ENTRIES) * entryBytes)
    this.entryBytes = entryBytes
  }

  get capacity(): number {
    return this.bytes.length / this.entryBytes
  }

  numberAt(pos: number): number {
    return this.bytes.readDoubleLE(pos * this.entryBytes)
  }

  /** Returns a negative number, zero or a positive one when the key at `pos` is before, at or after `key`. */
  compare(pos: number, key: Key): number {
    const { bytes } = this
    const at = pos * this.entryBytes
    const length = bytes.readUInt16LE(at + KEY_SIZE_AT)
    for (let i = 0, end = Math.min(length, key.length); i < end; i++) {
      const order = bytes[at + KEY_AT + i]! - key.charCodeAt(i)
      if (order !== 0) return order
    }
    return length - key.length
  }

  /** Returns the position of the first key at or after `key`; `count` when there is none. */
  seek(key: Key): number {
    let lo = 0
    let hi = this.count
    while (lo < hi) {
      const mid = (lo + hi) >>> 1
      if (this.compare(mid, key) < 0) lo = mid + 1
      else hi = mid
    }
    return lo
  }

  has(pos: number, key: Key): boolean {
    return pos < this.count && this.compare(pos, key) === 0
  }

  /** Appends the entries `[from, end)` of a page whose entries are no larger. */
  append(source: Page, from = 0, end = source.count): this {
    const { bytes, entryBytes } = source
    const run = entryBytes === this.entryBytes ? end - from : 1
    for (let pos = from; pos < end; pos += run, this.count += run)
      bytes.copy(this.bytes, this.count * this.entryBytes, pos * entryBytes, (pos + run) * entryBytes)
    return this
  }

  /** Adds an entry for `key` at `pos`, without its number. */
  insert(pos: number, key: Key): void {
    const { bytes, entryBytes } = this
    const at = pos * entryBytes
    bytes.copyWithin(at + entryBytes, at, this.count++ * entryBytes)
    bytes.writeUInt16LE(key.length, at + KEY_SIZE_AT)
    for (let i = 0; i < key.length; i++) bytes[at + KEY_AT + i] = key.charCodeAt(i)
  }

  remove(pos: number): void {
    const { bytes, entryBytes } = this
    bytes.copyWithin(pos * entryBytes, (pos + 1) * entryBytes, this.count-- * entryBytes)
  }
}

export class LocatorTable {
  /** In key order. None is empty. */
  #pages: Page[] = []
  /** Marks the pages that no copy shares. Undefined while even their list is shared. */
  #owner: object | undefined

  get(key: Key): number | undefined {
    const page = this.#pages[this.#pageOf(key)]
    if (page === undefined) return undefined
    const pos = page.seek(key)
    return page.has(pos, key) ? page.numberAt(pos) : undefined
  }

  set(key: Key, number: number): void {
    const owner = this.#own()
    const pages = this.#pages
    let i = this.#pageOf(key)
    let page = pages[i]
    let pos = page?.seek(key) ?? 0
    const isNew = page?.has(pos, key) !== true
    if (page === undefined || (pos === PAGE_ENTRIES && i === pages.length - 1)) {
      // Most keys ascend. A split would leave all of their pages half empty.
      i = pages.push(new Page(owner, PAGE_ENTRIES, KEY_AT + key.length)) - 1
      pos = 0
    } else if (isNew && page.count === PAGE_ENTRIES) {
      const half = PAGE_ENTRIES / 2
      const { entryBytes } = page
      const halves = [0, half].map((at) =>
        new Page(owner, half + SPARE_ENTRIES, entryBytes).append(page!, at, at + half),
      )
      pages.splice(i, 1, ...halves)
      if (pos > half) [i, pos] = [i + 1, pos - half]
    }
    page = pages[i]!
    const entryBytes = Math.max(page.entryBytes, KEY_AT + key.length)
    if (page.owner !== owner || entryBytes > page.entryBytes || (isNew && page.count === page.capacity))
      page = pages[i] = new Page(owner, page.count + SPARE_ENTRIES, entryBytes).append(page)
    if (isNew) page.insert(pos, key)
    page.bytes.writeDoubleLE(number, pos * entryBytes)
  }

  delete(key: Key): void {
    const i = this.#pageOf(key)
    const pos = this.#pages[i]?.seek(key) ?? 0
    if (this.#pages[i]?.has(pos, key) !== true) return
    const owner = this.#own()
    const pages = this.#pages
    let page = pages[i]!
    if (page.owner !== owner || page.capacity - page.count >= 4 * SPARE_ENTRIES)
      page = pages[i] = new Page(owner, page.count + SPARE_ENTRIES, page.entryBytes).append(page)
    page.remove(pos)
    if (page.count === 0) pages.splice(i, 1)
    else if (!this.#maybeJoin(i - 1)) this.#maybeJoin(i)
  }

  clone(): LocatorTable {
    const copy = new LocatorTable()
    copy.#pages = this.#pages
    this.#owner = undefined
    return copy
  }

  /** Yields the numbers of `[lo, hi)` in key order. The table must not change meanwhile. */
  *between(lo: Key, hi: Key): Generator<number, void> {
    for (let i = this.#pageOf(lo); i < this.#pages.length; i++) {
      const page = this.#pages[i]!
      const end = page.seek(hi)
      for (let pos = page.seek(lo); pos < end; pos++) yield page.numberAt(pos)
      if (end < page.count) return
    }
  }

  /** Returns the position of the last page that starts at or before `key`, or 0. */
  #pageOf(key: Key): number {
    let lo = 1
    let hi = this.#pages.length
    while (lo < hi) {
      const mid = (lo + hi) >>> 1
      if (this.#pages[mid]!.compare(0, key) <= 0) lo = mid + 1
      else hi = mid
    }
    return lo - 1
  }

  /** Joins the page at `i` with the next if both fill half a page at most, since each page has a fixed cost. */
  #maybeJoin(i: number): boolean {
    const [first, second] = [this.#pages[i], this.#pages[i + 1]]
    if (first === undefined || second === undefined || first.count + second.count > PAGE_ENTRIES / 2) return false
    const entryBytes = Math.max(first.entryBytes, second.entryBytes)
    const joined = new Page(this.#own(), first.count + second.count + SPARE_ENTRIES, entryBytes)
    this.#pages.splice(i, 2, joined.append(first).append(second))
    return true
  }

  /** Makes the list of pages this table's own, and returns the mark of its own pages. */
  #own(): object {
    if (this.#owner === undefined) this.#pages = [...this.#pages]
    return (this.#owner ??= {})
  }
}
