// Some pairs of a response, by revision and size, and the reading of their values. Adjacent keys were written at
// different times, so values that are not in memory are read in log order: each alone, or as their whole row if it has
// many of them. Since the sizes are known, each value can go straight to its place in the response, in whatever order
// it arrives.

import { varintSize } from '../../../base/index.ts'
import { CorruptStore } from '../corrupt-store.ts'
import type { ChunkView } from '../log/chunk.ts'
import { FoundValue } from '../log/found-value.ts'
import type { PagedListReadAhead } from '../log/page-list.ts'
import type { RevisionLog } from '../log/revision-log.ts'
import type { Steps } from '../slices.ts'

/** Takes the KeyValue `bytes[start, end)`, borrowed, of pair `i`. */
export type OnPair = (i: number, bytes: Uint8Array, start: number, end: number) => void

/**
 * Returns the memory of pair `i` in the response, if that is contiguous. `OnPair` is not called for a pair that is read
 * directly into it.
 */
export type PairDestination = (i: number, sizeBytes: number) => Uint8Array | undefined

/** From this many values on, reading their whole row is cheaper than reading each. */
export const ROW_VALUES_MIN = 6
/**
 * Each pair counts as at least this many bytes towards a batch's limit. With tiny pairs, this keeps the batch's
 * bookkeeping arrays within half of that limit.
 */
export const BYTES_PER_PAIR = 80

/**
 * Work between two chances to pause, in bytes copied. A lookup counts as `PAIR_COST`, a read from the backend as
 * `VALUE_COST` or `ROW_COST`.
 */
const STEP_BYTES = 256 * 1024
const PAIR_COST = 1024
const VALUE_COST = 4 * 1024
const ROW_COST = 16 * 1024
/** Limits of the rows that are fetched together. */
const FETCH_ROWS = 32
export const FETCH_BYTES = 1024 * 1024

/** Returns the size of a KeyValue as a field of a response, with tag and length. */
export const fieldBytes = (sizeBytes: number): number => 1 + varintSize(sizeBytes) + sizeBytes

export interface PairReadOptions {
  /** Whether rows that are read from the backend may enter the cache. */
  readonly cached: boolean
  /** The pairs belong to a large read. Such reads queue to fetch, so that they never fill the disk's queue. */
  readonly isLong: boolean
  /** Values that were read ahead for a paginated list. They are searched first. */
  readonly list?: PagedListReadAhead | undefined
}

export class PairBatch {
  readonly mains: number[] = []
  readonly subs: number[] = []
  /** Offset of each pair's field in the encoded batch, and the end of the last one. */
  readonly offsets: number[] = [0]
  /** Rows and single values that `readSteps` has read from the backend, and whether it had to wait for any. */
  rowsRead = 0
  valuesRead = 0
  hasFetched = false
  #work = 0

  get length(): number {
    return this.mains.length
  }

  get sizeBytes(): number {
    return this.offsets[this.mains.length]!
  }

  /** Minimum size that the batch counts towards its limit, however small its pairs are. */
  get listedBytes(): number {
    return this.mains.length * BYTES_PER_PAIR
  }

  /** Adds the pair of a revision; `sizeBytes` is its stored size, without tag and length. */
  add(main: number, sub: number, sizeBytes: number): void {
    this.offsets.push(this.sizeBytes + fieldBytes(sizeBytes))
    this.mains.push(main)
    this.subs.push(sub)
  }

  /**
   * Returns the offset of pair `i` in the encoded batch, behind its tag and length.
   * @throws CorruptStore when `sizeBytes` is not the size that was added.
   */
  startOf(i: number, sizeBytes: number): number {
    const end = this.offsets[i + 1]!
    if (this.offsets[i]! + fieldBytes(sizeBytes) === end) return end - sizeBytes
    throw new CorruptStore(`revision ${this.mains[i]}.${this.subs[i]} does not have the size that the index has`)
  }

  /** Passes each stored KeyValue on once, in any order. The revisions must stay readable. */
  *readSteps(
    log: RevisionLog,
    readOptions: PairReadOptions,
    onPair: OnPair,
    destination?: PairDestination,
  ): Steps<void> {
    const { mains, subs } = this
    const found = new FoundValue()
    const missing: number[] = []
    const places: number[] = []
    for (let i = 0; i < mains.length; i++) {
      if (
        readOptions.list?.find(mains[i]!, subs[i]!, found) === true ||
        log.isResident(mains[i]!, subs[i]!, found, readOptions.cached)
      ) {
        onPair(i, found.bytes, found.start, found.end)
        this.#work += found.end - found.start
      } else {
        missing.push(i)
        places.push(found.place)
      }
      if (this.#isStepOver(PAIR_COST)) yield
    }
    if (missing.length > 0)
      yield* this.#missingSteps(log, yield* byPlaceSteps(missing, places), readOptions, onPair, destination)
  }

  /**
   * Reads the values that were not in memory, in log order. If a compaction moves revisions meanwhile, that order
   * becomes less efficient, but the result stays right.
   */
  *#missingSteps(
    log: RevisionLog,
    missing: Missing,
    readOptions: PairReadOptions,
    onPair: OnPair,
    destination?: PairDestination,
  ): Steps<void> {
    const { pairs, places } = missing
    const { rows } = log
    let n = 0
    let place: Uint8Array | undefined
    const take = (sizeBytes: number): Uint8Array =>
      (place = destination?.(pairs[n]!, sizeBytes)) ?? rows.allocateScratch(sizeBytes)
    for (let pausedAt = -1; n < pairs.length;) {
      const i = pairs[n]!
      const isAlone = n + ROW_VALUES_MIN > pairs.length || places[n + ROW_VALUES_MIN - 1] !== places[n]
      const main = this.mains[i]!
      const sub = this.subs[i]!
      const chunk = log.chunkOf(main, sub)
      const kv = isAlone ? rows.tryValue(chunk, main, sub, readOptions.cached, take) : undefined
      if (kv !== undefined) {
        if (kv !== place) onPair(i, kv, 0, kv.length)
        n++
        this.valuesRead++
        if (this.#isStepOver(VALUE_COST + kv.length)) yield
        continue
      }
      const view = rows.tryPeek(chunk, readOptions.cached)
      // The blocking read was refused because the time slice is over. Retry once after a pause, which is faster than
      // the thread pool.
      if (view === undefined && pausedAt < n && rows.blocking?.isOverrun === true) {
        pausedAt = n
        yield
        continue
      }
      for (const row of view === undefined
        ? yield* this.#fetchSteps(log, missing, n, readOptions)
        : [log.checked(view, main, sub)]) {
        n = this.#readRow(row, pairs, n, onPair)
        this.rowsRead++
        if (this.#isStepOver(ROW_COST + row.bytes.length)) yield
      }
    }
  }

  /** Passes on the pairs from `pairs[n]` on that `row` has, and returns the position after them. */
  #readRow(row: ChunkView, pairs: readonly number[], n: number, onPair: OnPair): number {
    for (; n < pairs.length; n++) {
      const i = pairs[n]!
      const pos = row.find(this.mains[i]!, this.subs[i]!)
      if (pos < 0) break
      onPair(i, row.bytes, row.valueStart(pos), row.end(pos))
      this.#work += PAIR_COST
    }
    return n
  }

  /** Fetches the next rows from `pairs[from]` on; none when the first one has come into memory meanwhile. */
  *#fetchSteps(
    log: RevisionLog,
    { pairs, places }: Missing,
    from: number,
    readOptions: PairReadOptions,
  ): Steps<ChunkView[]> {
    const place = readOptions.isLong || pairs.length > FETCH_ROWS ? log.rows.longFetches.enter() : undefined
    try {
      if (place?.ready !== undefined) yield place.ready
      const rows: ChunkView[] = []
      const fetches: Promise<unknown>[] = []
      for (let n = from, bytes = 0; n < pairs.length && fetches.length < FETCH_ROWS && bytes < FETCH_BYTES; n++) {
        if (n > from && places[n] === places[n - 1]) continue
        const [main, sub, pos] = [this.mains[pairs[n]!]!, this.subs[pairs[n]!]!, fetches.length]
        const chunk = log.chunkOf(main, sub)
        if (chunk.view !== undefined) break
        bytes += chunk.rowBytes
        fetches.push(
          log.rows.fetch(chunk, readOptions.cached, true).then((row) => (rows[pos] = log.checked(row, main, sub))),
        )
      }
      const fetched = Promise.all(fetches)
      this.hasFetched = true
      yield place === undefined ? fetched : fetched.finally(place.leave)
      return rows
    } finally {
      place?.leave()
    }
  }

  #isStepOver(work: number): boolean {
    this.#work += work
    if (this.#work < STEP_BYTES) return false
    this.#work = 0
    return true
  }
}

/** Positions of pairs in their batch, and the positions of their rows in the log. */
interface Missing {
  readonly pairs: readonly number[]
  readonly places: readonly number[]
}

const DIGIT_BITS = 8
const DIGITS = 1 << DIGIT_BITS
const SORT_STEP = 8192

/** Sorts by position in the log with a radix sort, which is several times faster here than comparisons. */
function* byPlaceSteps(pairs: number[], places: number[]): Steps<Missing> {
  const { length } = pairs
  let bits = 0
  for (let n = 1; n < length; n++) {
    bits |= places[n]! ^ places[0]!
    if (n % SORT_STEP === 0) yield
  }
  for (let shift = 0; shift < 32 && bits >>> shift > 0; shift += DIGIT_BITS) {
    const starts = new Uint32Array(DIGITS + 1)
    for (let n = 0; n < length; n++) {
      starts[((places[n]! >>> shift) % DIGITS) + 1]!++
      if (n % SORT_STEP === SORT_STEP - 1) yield
    }
    for (let digit = 1; digit < DIGITS; digit++) starts[digit]! += starts[digit - 1]!
    const sorted = { pairs: new Array<number>(length), places: new Array<number>(length) }
    for (let n = 0; n < length; n++) {
      const to = starts[(places[n]! >>> shift) % DIGITS]!++
      sorted.pairs[to] = pairs[n]!
      sorted.places[to] = places[n]!
      if (n % SORT_STEP === SORT_STEP - 1) yield
    }
    ;({ pairs, places } = sorted)
  }
  return { pairs, places }
}
