// Read-ahead for lists that clients read page by page. Adjacent keys were written at different times, so the values of
// one page are spread over many rows, and the next page needs most of those rows again. Once a client continues a list,
// one pass over the rows fetches the values of several pages.
//
// Only values by revision are kept, which never change. The index alone decides which of them a page shows.

import type { Key } from '../base/index.js'
import { CHUNK_BYTES } from './chunk.js'
import type { FoundValue } from './found-value.js'
import { nextKey } from './key-index.js'

/** Maximum of values fetched for later pages, in bytes. */
export const AHEAD_BYTES_MAX = 16 * 1024 * 1024
/** Larger pairs have a row each, so that no later page needs it again. */
export const SHARING_PAIR_BYTES_MAX = CHUNK_BYTES / 2
/** Read-ahead is dropped after this many deleted keys in a row, ... */
const SKIPPED_MAX = 16
/** ... and after this many keys written since their values were fetched. */
const MISSED_MAX = 64

/** One list, with fetched values after its last page, in key order. */
export class PageList {
  /** First key of the next page of this list. */
  next: Key | undefined
  /** True when a page was read since another list last wanted this place. */
  used = true
  /** Size of the pages so far. */
  sizeBytes = 0
  #pairBytes = 1
  /** Number of keys fetched last beyond the requested page. */
  #aheadKeys = 0
  #mains: readonly number[] = []
  #subs: readonly number[] = []
  #kvs: (Uint8Array | undefined)[] = []
  #pos = 0
  #missed = 0

  /** Number of unused values. */
  get left(): number {
    return this.#kvs.length - this.#pos
  }

  /** Returns how many keys after the page's `limit` to fetch as well. Called before each page is read. */
  aheadOf(limit: number): number {
    if (this.left >= limit || this.#pairBytes > SHARING_PAIR_BYTES_MAX) return 0
    const most = Math.floor(AHEAD_BYTES_MAX / this.#pairBytes)
    this.#aheadKeys = Math.min(Math.max(limit, 2 * this.#aheadKeys), most)
    return this.#aheadKeys - (this.#aheadKeys % limit)
  }

  /** Sets the revisions in key order, frozen, and their KeyValues as far as they were fetched, owned. */
  fill(mains: readonly number[], subs: readonly number[], kvs: (Uint8Array | undefined)[]): void {
    this.#mains = mains
    this.#subs = subs
    this.#kvs = kvs
    this.#pos = 0
    this.#missed = 0
  }

  /** Finds the KeyValue of a revision and fills `found`; false when it is not here. Called in key order. */
  find(main: number, sub: number, found: FoundValue): boolean {
    const end = Math.min(this.#pos + SKIPPED_MAX, this.#kvs.length)
    for (let i = this.#pos; i < end; i++) {
      if (this.#mains[i] !== main || this.#subs[i] !== sub) continue
      const kv = this.#kvs[i]
      this.#kvs.fill(undefined, this.#pos, i + 1)
      this.#pos = i + 1
      this.#missed = 0
      if (kv === undefined) return false
      found.view = undefined
      found.bytes = kv
      found.start = 0
      found.end = kv.length
      return true
    }
    if (++this.#missed > MISSED_MAX) this.fill([], [], [])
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
export class PageLists {
  #list: PageList | undefined

  /** Returns the list that continues at `key`; the caller owns it until it calls `keep` or `end`. */
  take(key: Key): PageList | undefined {
    const list = this.#list
    if (list?.next !== key) return undefined
    list.next = undefined
    list.used = true
    return list
  }

  /**
   * Keeps a list for its next page. A new list replaces another one of which no page was read since the last attempt.
   */
  keep(list: PageList): void {
    if (list === this.#list) return
    if (this.#list?.used === true) this.#list.used = false
    else this.#list = list
  }

  /** Drops a list after its last page. */
  end(list: PageList): void {
    if (list === this.#list) this.#list = undefined
  }
}
