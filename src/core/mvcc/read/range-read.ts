// One range at a pinned revision, read in stages whose memory does not depend on the size of its values:
//
//   count     walks the index: count, more, and in key order the size of the pairs, from the sizes in the index
//   select    only in other orders: ranks the matches (ranking.ts), where the size depends on which ones are chosen
//   batches   walks the index again, or the ranking, and reads the values of a few pairs at a time
//
// Rejected: one walk that lists all matches. It is a little faster, but the list of a million keys takes 40 MB for
// every client.

import { invariant, type Key } from '../../../base/index.js'
import { CHUNK_BYTES } from '../log/chunk.js'
import { KeyBatch, keyOnlyBytes } from './key-batch.js'
import type { KeyIndex } from '../keys/key-index.js'
import { KeyRecord, KeyState } from '../keys/key-record.js'
import { MatchWalk, WALK_STEP } from './match-walk.js'
import { PageList } from '../log/page-list.js'
import { fieldBytes, type OnPair, PairBatch, type PlaceOf, type ReadStyle, ROW_VALUES_MIN } from './pair-batch.js'
import { type RangeQuery, tryPair } from './range.js'
import { rankingBytes, rankSteps } from './ranking.js'
import type { RevisionLog } from '../log/revision-log.js'
import type { Steps } from '../slices.js'

/** A batch has at most one pair for this many of its bytes, so that its lists take half as much memory as its pairs. */
const BYTES_PER_PAIR = 80
/** Values that sorting reads as one batch. */
const SORTED_BATCH = 4096
/** Estimated row bytes per byte of large pairs. Smaller pairs than `SMALL_PAIR_BYTES` may each bring a whole row. */
const ROW_SHARE = 1.1
const SMALL_PAIR_BYTES = 1024
/** Reading ahead pays off when the pages of a list read at least one row per this many keys from the backend. */
const KEYS_PER_ROW_READ = 8

type Named = Pick<KeyRecord, 'key'>

export class RangeRead {
  // Set by `countSteps`.
  /** Keys in the range, before filters and limit. */
  count = 0
  more = false
  /** Number of pairs in the response. */
  length = 0
  /**
   * Size of the pairs with their tags and lengths, and of the largest one. Upper bounds until `selectSteps` has ended.
   */
  sizeBytes = 0
  largestBytes = 0
  /** Key of the last pair, if the range is in key order and has more. */
  lastKey: Key | undefined = undefined

  readonly #index: KeyIndex
  readonly #log: RevisionLog
  readonly #query: RangeQuery
  readonly #at: number
  #matches = 0
  /** The pair of a single key, which so needs no second search. */
  #one: KeyState | undefined
  /** The pairs in their order, unless that is key order. */
  #ids: Uint32Array | undefined
  /** Position of the next batch: the number of pairs before it, and in key order its first key. */
  #done = 0
  #from: Key
  /** The list that this read continues. */
  #list: PageList | undefined
  #rowsRead = 0

  /** Reads at revision `at`, which must stay readable. */
  constructor(index: KeyIndex, log: RevisionLog, query: RangeQuery, at: number) {
    this.#index = index
    this.#log = log
    this.#query = query
    this.#at = at
    this.#from = query.key
  }

  /** Memory that `selectSteps` and the batches need for the order. Known after `countSteps`. */
  get rankingBytes(): number {
    return this.#query.isInKeyOrder ? 0 : rankingBytes(this.#query, this.#matches, this.length)
  }

  /** Reports whether a batch of this size has so many pairs that it is cheaper to read them by rows. */
  sharesRows(batchBytes: number): boolean {
    const pairs = batchBytes / Math.max(BYTES_PER_PAIR, this.sizeBytes / this.length)
    return Math.min(pairs, this.length - this.#done) >= 2 * ROW_VALUES_MIN * this.#log.chunkCount
  }

  *countSteps(): Steps<void> {
    const query = this.#query
    const { countOnly, isInKeyOrder } = query
    if (query.end === undefined) return this.#countOne()
    const limit = query.limit > 0 ? query.limit : Infinity
    // Differs: with a target but no order, etcd sorts only the first `limit + 1` keys.
    const walk = this.#walk(countOnly ? 0 : isInKeyOrder ? limit + 1 : Infinity)
    const onMatch = (record: KeyRecord, state: KeyState): boolean => {
      if (walk.matches < limit || !isInKeyOrder) this.#addSize(this.#sizeOf(record, state))
      if (walk.matches === limit - 1) this.lastKey = record.key
      return true
    }
    for (let isFirst = true; !walk.isDone; isFirst = false) {
      if (!isFirst) yield
      walk.step(onMatch)
    }
    this.#matches = walk.matches
    this.more = walk.matches > limit
    this.length = Math.min(walk.matches, limit)
    this.count = walk.keys
    if (walk.from !== undefined && query.needsCount)
      this.count += yield* this.#index.countSteps(walk.from, walk.end, this.#at, query.subLimit)
  }

  /** A single key needs no walk; transactions read up to 128 of them. */
  #countOne(): void {
    const query = this.#query
    const record = this.#index.get(query.key)
    const state = new KeyState()
    if (record?.lookup(this.#at, state, query.subLimit) !== true) return
    this.count = 1
    if (query.countOnly || !query.admits(state)) return
    this.#matches = this.length = 1
    this.#one = state
    this.#addSize(this.#sizeOf(record, state))
  }

  /** Makes `sizeBytes` exact. Unless it `keepsRanking`, the first batch ranks the matches again. */
  *selectSteps(keepsRanking: boolean): Steps<void> {
    if (this.#query.isInKeyOrder || !this.more) return
    const ids = yield* this.#rankSteps()
    const record = new KeyRecord(this.#index.records)
    const state = new KeyState()
    this.sizeBytes = this.largestBytes = 0
    for (let n = 0; n < ids.length; n++) {
      this.#load(ids[n]!, record, state)
      this.#addSize(this.#sizeOf(record, state))
      if (n % WALK_STEP === WALK_STEP - 1) yield
    }
    if (!keepsRanking) this.#ids = undefined
  }

  /** Returns all KeyValues, frozen, instead of batches. Only for few bytes. */
  *pairSteps(): Steps<Uint8Array[]> {
    if (this.length === 0) return []
    const kv = this.#one === undefined || this.#query.keysOnly ? undefined : tryPair(this.#log, this.#one)
    if (kv !== undefined) return [kv]
    const batch = yield* this.batchSteps(Infinity)
    const kvs = new Array<Uint8Array>(this.length)
    const all = Buffer.allocUnsafe(batch.sizeBytes)
    const placeOf = (i: number, sizeBytes: number): Buffer =>
      (kvs[i] = all.subarray(batch.startOf(i, sizeBytes), batch.offsets[i + 1]))
    const onPair: OnPair = (i, bytes, start, end) => placeOf(i, end - start).set(bytes.subarray(start, end))
    yield* this.readSteps(batch, false, onPair, placeOf)
    return kvs
  }

  /** Returns the next pairs: at least one, else up to `bytesMax`. Pass them to `readSteps` before the next call. */
  *batchSteps(bytesMax: number): Steps<PairBatch> {
    invariant(this.#done < this.length, 'a pair is left')
    if (this.#done === 0 && this.#readsAhead()) yield* this.#continueListSteps()
    const batch: PairBatch = this.#query.keysOnly ? new KeyBatch() : new PairBatch()
    const add = (record: Named, state: KeyState): boolean => {
      const sizeBytes = this.#sizeOf(record, state)
      if (!hasRoom(batch, sizeBytes, bytesMax)) return false
      if (batch instanceof KeyBatch) batch.addKey(record.key, state, sizeBytes)
      else batch.add(state.mod, state.sub, sizeBytes)
      this.#done++
      return true
    }
    if (this.#one !== undefined) {
      add(this.#query, this.#one)
      return batch
    }
    if (this.#query.isInKeyOrder) {
      const walk = this.#walk(this.length - this.#done, this.#from)
      while (walk.step(add) && !walk.isDone) yield
      this.#from = walk.from ?? walk.end
      return batch
    }
    const ids = this.#ids ?? (yield* this.#rankSteps())
    const record = new KeyRecord(this.#index.records)
    const state = new KeyState()
    while (this.#done < ids.length && add(this.#load(ids[this.#done]!, record, state), state))
      if (this.#done % WALK_STEP === 0) yield
    return batch
  }

  /** Passes each pair of `batch` on once, in any order. `isLong` as in `ReadStyle`. */
  *readSteps(batch: PairBatch, isLong: boolean, onPair: OnPair, placeOf: PlaceOf): Steps<void> {
    yield* batch.readSteps(this.#log, this.#style(isLong), onPair, placeOf)
    this.#rowsRead += batch.rowsRead
    if (this.#done === this.length && this.#readsAhead()) this.#notePage()
  }

  #walk(matchesMax: number, from?: Key): MatchWalk {
    return new MatchWalk(this.#index, this.#query, this.#at, matchesMax, from)
  }

  #sizeOf(record: Named, state: KeyState): number {
    return this.#query.keysOnly ? keyOnlyBytes(record.key, state) : state.sizeBytes
  }

  #addSize(sizeBytes: number): void {
    this.sizeBytes += fieldBytes(sizeBytes)
    if (sizeBytes > this.largestBytes) this.largestBytes = sizeBytes
  }

  #load(id: number, record: KeyRecord, state: KeyState): KeyRecord {
    invariant(record.moveTo(id).lookup(this.#at, state, this.#query.subLimit), 'a pinned key stays in the index')
    return record
  }

  /**
   * A list that fits into the cache is likely to be requested again; a larger one would only push its own rows out. A
   * list in pages counts as a whole and may take half: its rows also hold revisions that writers have replaced.
   */
  #style(isLong: boolean): ReadStyle {
    const { rowBytes, rows } = this.#log
    const list = this.#list
    const isSpread = this.#query.keysOnly || this.sizeBytes < this.length * SMALL_PAIR_BYTES
    const pageBytes = isSpread ? this.length * CHUNK_BYTES : this.sizeBytes * ROW_SHARE
    const isPaged = this.#query.isPage && this.length > 1 && (this.more || list !== undefined)
    const touchedBytes = isPaged ? 2 * ((pageBytes * this.count) / this.length + (list?.sizeBytes ?? 0)) : pageBytes
    const cached = Math.min(rowBytes, touchedBytes) <= rows.cacheBytesMax
    return { cached, isLong, list: list !== undefined && list.left > 0 ? list : undefined }
  }

  // Other orders than by key

  *#rankSteps(): Steps<Uint32Array> {
    const readPairs = (ids: Uint32Array, onPair: OnPair): Steps<void> => this.#storedSteps(ids, onPair)
    const ids = yield* rankSteps(this.#query, this.#walk(this.#matches), this.#matches, this.length, readPairs)
    return (this.#ids = ids)
  }

  *#storedSteps(ids: Uint32Array, onPair: OnPair): Steps<void> {
    const record = new KeyRecord(this.#index.records)
    const state = new KeyState()
    const style = this.#style(this.#matches > WALK_STEP)
    for (let from = 0; from < ids.length; from += SORTED_BATCH) {
      const batch = new PairBatch()
      for (const id of ids.subarray(from, from + SORTED_BATCH)) {
        this.#load(id, record, state)
        batch.add(state.mod, state.sub, state.sizeBytes)
        if (batch.length % WALK_STEP === 0) yield
      }
      yield* batch.readSteps(this.#log, style, (i, bytes, start, end) => onPair(from + i, bytes, start, end))
    }
  }

  // Lists that are read page by page

  #readsAhead(): boolean {
    return this.#query.isPage && !this.#log.rows.readsValues
  }

  /** Takes over the list that ended before this page, and reads ahead for it when its values are used up. */
  *#continueListSteps(): Steps<void> {
    const { pageLists } = this.#log
    const list = (this.#list = pageLists.take(this.#query.key))
    if (list === undefined || !this.more) return
    const ahead = list.aheadOf(this.length, pageLists.bytesMax)
    if (ahead === 0) return
    list.clear()
    const batch = new PairBatch()
    const walk = this.#walk(this.length + ahead)
    const add = (_: KeyRecord, { mod, sub, sizeBytes }: KeyState): boolean => {
      if (!hasRoom(batch, sizeBytes, pageLists.bytesMax)) return false
      batch.add(mod, sub, sizeBytes)
      return true
    }
    while (walk.step(add) && !walk.isDone) yield
    const { offsets } = batch
    const values = Buffer.allocUnsafeSlow(batch.sizeBytes)
    const starts = new Uint32Array(batch.length)
    const cached = this.#log.rowBytes <= this.#log.rows.cacheBytesMax
    yield* batch.readSteps(this.#log, { cached, isLong: true }, (i, bytes, start, end) =>
      values.set(bytes.subarray(start, end), (starts[i] = offsets[i + 1]! - (end - start))),
    )
    if (pageLists.has(list)) list.fill(batch, starts, values)
  }

  #notePage(): void {
    const { pageLists } = this.#log
    if (!this.more) {
      if (this.#list !== undefined) pageLists.end(this.#list)
    } else if (this.#list !== undefined || this.#rowsRead * KEYS_PER_ROW_READ > this.length) {
      const list = this.#list ?? new PageList()
      list.pageRead(this.lastKey!, this.length, this.sizeBytes)
      pageLists.keep(list)
    }
  }
}

function hasRoom(batch: PairBatch, sizeBytes: number, bytesMax: number): boolean {
  // A batch of keys has about twice as many lists.
  const listedBytes = batch.length * BYTES_PER_PAIR * (batch instanceof KeyBatch ? 2 : 1)
  return batch.length === 0 || Math.max(batch.sizeBytes + fieldBytes(sizeBytes), listedBytes) <= bytesMax
}
