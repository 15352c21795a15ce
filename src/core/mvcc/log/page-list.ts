// Read-ahead for lists that clients read page by page. Adjacent keys were written at different times, so the values of
// one page are spread over many rows, and the next page needs most of those rows again. Once a client continues a list,
// one pass over the rows fetches the values of several pages. Only a store that cannot read a value without its row,
// such as an encrypted one, does this.
//
// The read-ahead cannot become stale: it stores values by revision, and the index decides which revisions a page has.

import { EMPTY_BYTES, type Key } from '../../../base/index.ts'
import { CHUNK_BYTES } from './chunk.ts'
import type { FoundValue } from './found-value.ts'
import { nextKey } from '../keys/key-index.ts'

/** Default limit of the values fetched for later pages. */
const AHEAD_BYTES_MAX = 16 * 1024 * 1024
/**
 * Largest average pair size for which reading ahead pays off. A row holds only a few larger pairs, so later pages
 * seldom need the same row again.
 */
export const READ_AHEAD_PAIR_BYTES_MAX = CHUNK_BYTES / 8
/** Most values that `find` looks through for a match. It must skip those of keys that have changed since. */
const SKIPPED_MAX = 16
/** The values read ahead are dropped after more than this many consecutive misses. */
const MISSED_MAX = 64

/** Revisions and offsets of pairs, as in `PairBatch`. */
type Pairs = Readonly<Record<'mains' | 'subs' | 'offsets', readonly number[]>>

const NO_BATCH: Pairs = { mains: [], subs: [], offsets: [] }
const NO_STARTS: Uint32Array = new Uint32Array(0)

/** One list, with fetched values after its last page, in key order. */
export class PagedListReadAhead {
  /** First key of the next page of this list. */
  next: Key | undefined
  /** Set when a page is read. It protects the list once from being replaced or aged out. */
  used = true
  /** Size of the pages so far. */
  sizeBytes = 0
  #pairBytes = 1
  /** Number of keys fetched last beyond the requested page. */
  #aheadKeys = 0
  /** The pairs that were read ahead. Pair i is `values[starts[i], batch.offsets[i + 1])`. */
  #batch = NO_BATCH
  #starts = NO_STARTS
  #values: Uint8Array = EMPTY_BYTES
  #pos = 0
  #missed = 0

  /** Number of unused values. */
  get left(): number {
    return this.#starts.length - this.#pos
  }

  get heldBytes(): number {
    return this.#values.length
  }

  /** Returns how many keys after the page's `limit` to fetch as well. Called before each page is read. */
  aheadOf(limit: number, bytesMax: number): number {
    if (this.left >= limit || this.#pairBytes > READ_AHEAD_PAIR_BYTES_MAX) return 0
    const most = Math.max(0, Math.floor(bytesMax / this.#pairBytes) - limit)
    this.#aheadKeys = Math.min(Math.max(limit, 2 * this.#aheadKeys), most)
    return this.#aheadKeys - (this.#aheadKeys % limit)
  }

  /** Sets the pairs, in key order. The arguments are frozen. */
  fill(batch: Pairs, starts: Uint32Array, values: Uint8Array): void {
    this.#batch = batch
    this.#starts = starts
    this.#values = values
    this.#pos = 0
    this.#missed = 0
  }

  clear(): void {
    this.fill(NO_BATCH, NO_STARTS, EMPTY_BYTES)
  }

  /** Finds the KeyValue of a revision and fills `found`; false when it is not here. Called in key order. */
  find(main: number, sub: number, found: FoundValue): boolean {
    const { mains, subs, offsets } = this.#batch
    const end = Math.min(this.#pos + SKIPPED_MAX, mains.length)
    for (let i = this.#pos; i < end; i++) {
      if (mains[i] !== main || subs[i] !== sub) continue
      this.#pos = i + 1
      this.#missed = 0
      found.bytes = this.#values
      found.start = this.#starts[i]!
      found.end = offsets[i + 1]!
      if (this.left === 0) this.clear()
      return true
    }
    if (++this.#missed > MISSED_MAX) this.clear()
    return false
  }

  /** Reports that a page of `keys` keys and `bytes` bytes was read, which ends with `last`. */
  pageRead(last: Key, keys: number, bytes: number): void {
    this.next = nextKey(last)
    this.sizeBytes += bytes
    this.#pairBytes = Math.max(1, bytes / keys)
  }
}

/** Remembers one list, so that memory is bounded for any number of clients: the others read page by page. */
export class PagedListCache {
  #bytesMax: number
  #list: PagedListReadAhead | undefined

  constructor(bytesMax = AHEAD_BYTES_MAX) {
    this.#bytesMax = bytesMax
  }

  /** Limit of `heldBytes`. */
  get bytesMax(): number {
    return this.#bytesMax
  }

  /** Changes the limit, and drops a larger list. A read that has taken the list finishes its page. */
  resize(bytesMax: number): void {
    this.#bytesMax = bytesMax
    if (this.heldBytes > bytesMax) this.#list = undefined
  }

  /** Size of the values that were read ahead. */
  get heldBytes(): number {
    return this.#list?.heldBytes ?? 0
  }

  /** Drops a list that its client has not continued since the last call. */
  age(): void {
    if (this.#list?.used === true) this.#list.used = false
    else this.#list = undefined
  }

  /** Reports whether `list` is still cached. Once another has replaced it, it must not hold values. */
  has(list: PagedListReadAhead): boolean {
    return list === this.#list
  }

  /** Returns the list that continues at `key`; the caller owns it until it calls `keep` or `end`. */
  take(key: Key): PagedListReadAhead | undefined {
    const list = this.#list
    if (list?.next !== key) return undefined
    list.next = undefined
    list.used = true
    return list
  }

  /** Remembers a list for its next page. It replaces another list only if that one has been idle since the last try. */
  keep(list: PagedListReadAhead): void {
    if (list === this.#list) return
    if (this.#list?.used === true) this.#list.used = false
    else {
      this.#list?.clear()
      // `resize` may have lowered the limit while this page was being read.
      if (list.heldBytes > this.#bytesMax) list.clear()
      this.#list = list
    }
  }

  /** Drops a list after its last page. */
  end(list: PagedListReadAhead): void {
    if (list === this.#list) this.#list = undefined
  }
}
