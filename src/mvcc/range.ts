// Range reads: walk the index at a fixed revision, filter and sort the matches, then fetch the values.

import { compareBytes, EMPTY_BYTES, type Key, NO_LEASE } from '../base/index.js'
import { encodeKeyValue, PairBlocks, valueOf, withoutValue } from '../proto/index.js'
import { FoundValue } from './found-value.js'
import { type KeyIndex, OPEN_END } from './key-index.js'
import { type KeyRecord, KeyState } from './key-record.js'
import { AHEAD_BYTES_MAX, PageList, SHARING_PAIR_BYTES_MAX } from './page-list.js'
import type { RevisionLog } from './revision-log.js'
import { finish, sortSteps, type Steps } from './slices.js'

/** Values of RangeRequest.SortOrder. */
export const SortOrder = { none: 0, ascend: 1, descend: 2 } as const
export type SortOrder = (typeof SortOrder)[keyof typeof SortOrder]

/** Values of RangeRequest.SortTarget. */
export const SortTarget = { key: 0, version: 1, create: 2, mod: 3, value: 4 } as const
export type SortTarget = (typeof SortTarget)[keyof typeof SortTarget]

/** One range read, with the defaults of RangeRequest. Frozen once the caller has set its fields. */
export class RangeQuery {
  readonly key: Key
  /** Undefined: the single key. OPEN_END: every key from `key` on. Otherwise exclusive. */
  readonly end: Key | undefined
  /** Zero or negative: the newest. */
  revision = 0
  /** Of the changes of `revision` itself, the read sees only those with a sub revision below this. */
  subLimit = Infinity
  /** Zero or negative: none. */
  limit = 0
  countOnly = false
  keysOnly = false
  /** False when the count is not needed: a read with a limit may then stop one key after it. */
  needsCount = true
  /** Inclusive bounds; 0 is off. */
  minMod = 0
  maxMod = 0
  minCreate = 0
  maxCreate = 0
  order: SortOrder = SortOrder.none
  target: SortTarget = SortTarget.key

  constructor(key: Key, end: Key | undefined) {
    this.key = key
    this.end = end
  }

  get filters(): boolean {
    return this.minMod !== 0 || this.maxMod !== 0 || this.minCreate !== 0 || this.maxCreate !== 0
  }

  /**
   * True for complete pairs of the first `limit` keys in key order, as clients request them to read a list page by
   * page.
   */
  get isPage(): boolean {
    const isWhole = !this.countOnly && !this.keysOnly && !this.filters
    return isWhole && this.limit > 0 && this.target === SortTarget.key && this.order !== SortOrder.descend
  }
}

/** Outcome of a range read whose pairs are encoded as the response's field `kvs`. */
export type EncodedRangeOutcome =
  | {
      readonly kind: 'ok'
      /** As in `RangeOutcome`. */
      readonly revision: number
      readonly count: number
      readonly more: boolean
      readonly pairs: PairBlocks
    }
  | { readonly kind: 'compacted' }
  | { readonly kind: 'future' }

export type RangeOutcome =
  | {
      readonly kind: 'ok'
      /** Newest revision of the store when the read began, independent of the requested one. */
      readonly revision: number
      /** Keys in the range, before filters and limit. */
      readonly count: number
      readonly more: boolean
      /** KeyValue bytes, frozen. */
      readonly kvs: readonly Uint8Array[]
    }
  | { readonly kind: 'compacted' }
  | { readonly kind: 'future' }

/** Index entries visited, or values fetched, between two chances to pause: well below a millisecond. */
const WALK_STEP = 512
const FETCH_STEP = 64
/** Up to this many values are fetched in key order; more are fetched in log order. */
const SMALL_FETCH = 8
/** Up to this many positions are sorted; more are counted. */
const SORTED_FETCH = 8192
/** Long lists whose pairs have at least this average size are encoded directly from their rows. */
const DIRECT_PAIR_BYTES = 1024
/** Estimated row bytes per byte of large pairs. */
const ROW_SHARE = 1.1
/** Reads of more values than this do not fill the cache, unless they or all rows are known to fit. */
const CACHED_FETCH_MAX = 4096
/** Reading ahead pays off when the pages of a list read at least one row per this many keys from the backend. */
const KEYS_PER_ROW_READ = 8

/** Matches so far, as parallel lists: a range may match millions of keys. */
class Matches {
  readonly keys: Key[] = []
  readonly mains: number[] = []
  readonly subs: number[] = []
  readonly creates: number[] = []
  readonly versions: number[] = []
  /** Key of the last match within the query's limit, if it was reached. */
  lastKey: Key | undefined = undefined

  get length(): number {
    return this.mains.length
  }
}

/** The selected matches: the first `length` of `matches`, in `order` if there is one. */
interface Selection {
  readonly count: number
  readonly more: boolean
  readonly matches: Matches
  readonly order: Uint32Array | undefined
  readonly length: number
  /** Values of all matches, if sorting needed them. */
  readonly values: Uint8Array[] | undefined
}

/** Runs `rangeSteps` without a pause. A single key, the most frequent read, needs no steps. */
export function rangeInOneGo(
  index: KeyIndex,
  log: RevisionLog,
  query: RangeQuery,
  at: number,
  revision: number,
): RangeOutcome {
  if (query.end !== undefined || query.keysOnly) return finish(rangeSteps(index, log, query, at, revision))
  const state = new KeyState()
  const exists = index.lookup(query.key, at, state, query.subLimit)
  const isShown = exists && !query.countOnly && (!query.filters || passes(query, state))
  const kvs = isShown ? [log.read(state.mod, state.sub, true)] : []
  return { kind: 'ok', revision, count: exists ? 1 : 0, more: false, kvs }
}

/** Reads at revision `at`, which must stay readable until the steps end. `revision` is the store's newest. */
export function* rangeSteps(
  index: KeyIndex,
  log: RevisionLog,
  query: RangeQuery,
  at: number,
  revision: number,
): Steps<RangeOutcome> {
  const selection = yield* selectSteps(index, log, query, at)
  const { count, more } = selection
  const kvs = query.countOnly ? [] : yield* pairSteps(log, query, selection)
  return { kind: 'ok', revision, count, more, kvs }
}

/** Like `rangeSteps`, with the pairs encoded for the response. */
export function* encodedRangeSteps(
  index: KeyIndex,
  log: RevisionLog,
  query: RangeQuery,
  at: number,
  revision: number,
): Steps<EncodedRangeOutcome> {
  const list = query.isPage ? log.pageLists.take(query.key) : undefined
  const ahead = list?.aheadOf(query.limit) ?? 0
  const selection = yield* selectSteps(index, log, query, at, ahead)
  const { count, more, matches, order, length, values } = selection
  const rowsBefore = log.rowsRead
  if (list !== undefined && ahead > 0) {
    list.fill(matches.mains, matches.subs, yield* fetchSteps(log, matches, undefined, 0, matches.length, length))
  }
  const pairs = new PairBlocks(query.countOnly ? 0 : length, more, log.answerBlocks)
  if (!query.countOnly) {
    let done = 0
    if (!query.keysOnly && values === undefined) done = yield* encodeSteps(log, matches, order, length, pairs, list)
    if (done < length) yield* addSteps(yield* pairSteps(log, query, selection, done), pairs)
  }
  if (!more) {
    if (list !== undefined) log.pageLists.end(list)
  } else if (list !== undefined || (query.isPage && (log.rowsRead - rowsBefore) * KEYS_PER_ROW_READ > length)) {
    const next = list ?? new PageList()
    next.pageRead(matches.lastKey!, length, pairs.sizeBytes)
    log.pageLists.keep(next)
  }
  return { kind: 'ok', revision, count, more, pairs }
}

/** Selects the matches of `query`; `ahead` is the number of matches after the limit to collect for later pages. */
function* selectSteps(index: KeyIndex, log: RevisionLog, query: RangeQuery, at: number, ahead = 0): Steps<Selection> {
  const matches = new Matches()
  const count = yield* collectSteps(index, query, at, matches, ahead)
  const more = !query.countOnly && query.limit > 0 && matches.length > query.limit
  const length = more ? query.limit : matches.length
  let values: Uint8Array[] | undefined
  let order: Uint32Array | undefined
  if (query.countOnly) return { count, more, matches, order, length, values }
  if (query.target !== SortTarget.key) {
    if (query.target === SortTarget.value) values = yield* fetchSteps(log, matches, undefined, 0, matches.length)
    const compare = comparison(query, matches, values)
    order = yield* sortSteps(Uint32Array.from(matches.mains.keys()), compare)
  } else if (query.order === SortOrder.descend) {
    order = Uint32Array.from(matches.mains.keys()).reverse()
  }
  return { count, more, matches, order, length, values }
}

/** Returns the KeyValues of a selection from position `from` on. */
function* pairSteps(log: RevisionLog, query: RangeQuery, selection: Selection, from = 0): Steps<Uint8Array[]> {
  const { matches, order, length, values } = selection
  if (query.keysOnly && values === undefined) return yield* keysOnlySteps(matches, order, length)
  const kvs: Uint8Array[] =
    values === undefined ? yield* fetchSteps(log, matches, order, from, length) : pick(values, order, length)
  return query.keysOnly ? kvs.map(stripped) : kvs
}

/**
 * Fills `matches` with the keys that pass the filters, as many as the answer can need; returns the count without
 * filters.
 */
function* collectSteps(index: KeyIndex, query: RangeQuery, at: number, matches: Matches, ahead: number): Steps<number> {
  const state = new KeyState()
  const { filters, countOnly, keysOnly } = query
  // Without filters, and unless the whole range must be sorted, keys beyond the limit are only counted. That holds for
  // order NONE with any target too: a quirk of etcd that changes which keys are returned.
  const inOrder =
    query.order === SortOrder.none || (query.order === SortOrder.ascend && query.target === SortTarget.key)
  const matchesMax = countOnly ? 0 : query.limit > 0 && inOrder && !filters ? query.limit + 1 + ahead : Infinity
  let count = 0
  const visit = (record: KeyRecord): void => {
    if (!record.lookup(at, state, query.subLimit)) return
    count++
    if (matches.length >= matchesMax || (filters && !passes(query, state))) return
    matches.mains.push(state.mod)
    matches.subs.push(state.sub)
    matches.creates.push(state.create)
    matches.versions.push(state.version)
    if (keysOnly) matches.keys.push(record.key)
    if (matches.length === query.limit) matches.lastKey = record.key
  }
  if (query.end === undefined) {
    const record = index.get(query.key)
    if (record !== undefined) visit(record)
    return count
  }
  let from: Key | undefined = query.key
  while (from !== undefined && (query.end === OPEN_END || from < query.end)) {
    // The counts of the index's leaves know whole revisions only.
    const wanted = query.subLimit === Infinity ? matchesMax - matches.length : WALK_STEP
    if (wanted <= 0) return query.needsCount ? count + (yield* index.countSteps(from, query.end, at)) : count
    from = index.walk(from, query.end, Math.min(WALK_STEP, wanted), visit)
    if (from !== undefined) yield
  }
  return count
}

const passes = (query: RangeQuery, { mod, create }: KeyState): boolean =>
  (query.minMod === 0 || mod >= query.minMod) &&
  (query.maxMod === 0 || mod <= query.maxMod) &&
  (query.minCreate === 0 || create >= query.minCreate) &&
  (query.maxCreate === 0 || create <= query.maxCreate)

/** Compares matches by the sort target; keys with equal values stay in ascending key order in both directions. */
const comparison = (
  { target, order }: RangeQuery,
  matches: Matches,
  values: readonly Uint8Array[] | undefined,
): ((a: number, b: number) => number) => {
  const sign = order === SortOrder.descend ? -1 : 1
  if (values !== undefined) {
    const plain = values.map((kv) => valueOf(kv))
    return (a, b) => sign * compareBytes(plain[a]!, plain[b]!) || a - b
  }
  const numbers =
    target === SortTarget.version ? matches.versions : target === SortTarget.create ? matches.creates : matches.mains
  return (a, b) => sign * (numbers[a]! - numbers[b]!) || a - b
}

/** Only a keys-only read sorted by value gets here, and for that one etcd keeps the lease. */
const stripped = (kv: Uint8Array): Uint8Array => withoutValue(kv, 0, kv.length, true)

const pick = (values: readonly Uint8Array[], order: Uint32Array | undefined, length: number): Uint8Array[] =>
  Array.from({ length }, (_, n) => values[order?.[n] ?? n]!)

function* keysOnlySteps(matches: Matches, order: Uint32Array | undefined, length: number): Steps<Uint8Array[]> {
  const kvs: Uint8Array[] = []
  for (let n = 0; n < length; n++) {
    const i = order?.[n] ?? n
    const { keys, creates, mains, versions } = matches
    kvs.push(encodeKeyValue(keys[i]!, creates[i]!, mains[i]!, versions[i]!, EMPTY_BYTES, NO_LEASE))
    if (n % WALK_STEP === WALK_STEP - 1) yield
  }
  return kvs
}

/**
 * Encodes the first `length` matches in `order` directly from memory, and from rows read one by one. Returns how many
 * it encoded: for a long list of small values, in rows that hold many each, it leaves the rest to `fetchSteps`, which
 * reads each row once however the keys are spread. Takes values from `list` where it has them.
 */
function* encodeSteps(
  log: RevisionLog,
  matches: Matches,
  order: Uint32Array | undefined,
  length: number,
  pairs: PairBlocks,
  list: PageList | undefined,
): Steps<number> {
  const ready = list !== undefined && list.left > 0 ? list : undefined
  // A list that has outgrown the cache would only push its own rows out.
  const fits = list === undefined || list.sizeBytes < log.cacheBytesMax
  let cached = fits && length <= CACHED_FETCH_MAX
  const found = Array.from({ length: Math.min(length, FETCH_STEP) }, () => new FoundValue())
  const { mains, subs } = matches
  let hasRowEach = false
  for (let from = 0; from < length; from += FETCH_STEP) {
    const to = Math.min(from + FETCH_STEP, length)
    const bytesBefore = pairs.sizeBytes
    if (hasRowEach && !cached && ready === undefined) copyEach(log, matches, order, from, to, pairs)
    else {
      let missing: number[] | undefined
      for (let n = from; n < to; n++) {
        const i = order?.[n] ?? n
        if (ready?.find(mains[i]!, subs[i]!, found[n - from]!) === true) continue
        if (!log.isResident(mains[i]!, subs[i]!, found[n - from]!)) (missing ??= []).push(n)
      }
      if (missing !== undefined) readMissing(log, matches, order, missing, found, from, cached)
      for (let n = from; n < to; n++) {
        const value = found[n - from]!
        if (pairs.add(value.bytes, value.start, value.end)) value.hold()
      }
    }
    hasRowEach = pairs.sizeBytes - bytesBefore > FETCH_STEP * SHARING_PAIR_BYTES_MAX
    if (from === 0 && !cached && ready === undefined) {
      if (pairs.sizeBytes < to * DIRECT_PAIR_BYTES) return to
      // A list that fits is likely to be requested again: clients list everything when they start.
      cached = fits && (pairs.sizeBytes / to) * length * ROW_SHARE < log.cacheBytesMax
    }
    yield
  }
  return length
}

/** Encodes the matches [from, to) one by one. A row is read for each value, but no buffer is allocated for it. */
function copyEach(
  log: RevisionLog,
  { mains, subs }: Matches,
  order: Uint32Array | undefined,
  from: number,
  to: number,
  pairs: PairBlocks,
): void {
  const found = new FoundValue()
  for (let n = from; n < to; n++) {
    const i = order?.[n] ?? n
    const isBorrowed = log.peek(mains[i]!, subs[i]!, found)
    if (pairs.add(found.bytes, found.start, found.end, isBorrowed)) found.hold()
  }
}

/** Reads the values that are not in memory, in log order. `found[n - from]` belongs to match n of the answer. */
function readMissing(
  log: RevisionLog,
  { mains, subs }: Matches,
  order: Uint32Array | undefined,
  missing: number[],
  found: readonly FoundValue[],
  from: number,
  cached: boolean,
): void {
  if (missing.length > 1) {
    const places = new Map(missing.map((n) => [n, log.placeOf(mains[order?.[n] ?? n]!, subs[order?.[n] ?? n]!)]))
    missing.sort((a, b) => places.get(a)! - places.get(b)!)
  }
  for (const n of missing) {
    const i = order?.[n] ?? n
    log.find(mains[i]!, subs[i]!, cached, found[n - from]!)
  }
}

function* addSteps(kvs: (Uint8Array | undefined)[], pairs: PairBlocks): Steps<void> {
  for (let n = 0; n < kvs.length; n++) {
    const kv = kvs[n]!
    pairs.add(kv, 0, kv.length)
    // Free copied values early, so that the list is not in memory twice.
    kvs[n] = undefined
    if (n % WALK_STEP === WALK_STEP - 1) yield
  }
}

/** Fetches the KeyValues of the matches [from, to) in `order`; those from `needed` on only within `AHEAD_BYTES_MAX`. */
function* fetchSteps(
  log: RevisionLog,
  matches: Matches,
  order: Uint32Array | undefined,
  from: number,
  to: number,
  needed = to,
): Steps<Uint8Array[]> {
  const length = to - from
  let spareBytes = AHEAD_BYTES_MAX
  const kvs = new Array<Uint8Array>(length)
  const cached = length <= CACHED_FETCH_MAX || log.rowBytes <= log.cacheBytesMax
  const places = length > SMALL_FETCH ? yield* placeSteps(log, matches, order, from, length) : undefined
  const group = new ValueGroup(kvs)
  const found = new FoundValue()
  for (let n = 0; n < length; n++) {
    const slot = places?.[n] ?? n
    const i = order?.[from + slot] ?? from + slot
    if (from + slot < needed || spareBytes > 0) {
      log.find(matches.mains[i]!, matches.subs[i]!, cached, found)
      group.add(slot, found)
      if (from + slot >= needed) spareBytes -= found.end - found.start
    }
    if (n % FETCH_STEP !== FETCH_STEP - 1) continue
    group.close()
    yield
  }
  group.close()
  return kvs
}

/**
 * Returns the result slots [0, length) of the matches from `from` on, in log order, so that each chunk is read once
 * however the keys are spread. Compaction may move revisions meanwhile: the order is then less efficient, never wrong.
 */
function* placeSteps(
  log: RevisionLog,
  matches: Matches,
  order: Uint32Array | undefined,
  from: number,
  length: number,
): Steps<Uint32Array> {
  const places = new Float64Array(length)
  let placeMax = 0
  for (let slot = 0; slot < length; slot++) {
    const i = order?.[from + slot] ?? from + slot
    const place = log.placeOf(matches.mains[i]!, matches.subs[i]!)
    places[slot] = place
    if (place > placeMax) placeMax = place
    if (slot % WALK_STEP === WALK_STEP - 1) yield
  }
  if (length <= SORTED_FETCH) {
    // Place and slot in one number: sorting without a callback is several times faster.
    for (let slot = 0; slot < length; slot++) places[slot] = places[slot]! * SORTED_FETCH + slot
    places.sort()
    return Uint32Array.from(places, (packed) => packed % SORTED_FETCH)
  }
  const starts = new Uint32Array(placeMax + 2)
  for (let slot = 0; slot < length; slot++) starts[places[slot]! + 1]!++
  yield
  for (let place = 1; place < starts.length; place++) starts[place]! += starts[place - 1]!
  yield
  const slots = new Uint32Array(length)
  for (let slot = 0; slot < length; slot++) {
    slots[starts[places[slot]!]!++] = slot
    if (slot % (16 * WALK_STEP) === 0) yield
  }
  return slots
}

/** Copies the values of one row together, because rows are borrowed only for the turn. `close` ends it. */
class ValueGroup {
  readonly #kvs: Uint8Array[]
  readonly #slots: number[] = []
  readonly #starts: number[] = []
  readonly #ends: number[] = []
  #source: Uint8Array = EMPTY_BYTES
  #bytes = 0

  constructor(kvs: Uint8Array[]) {
    this.#kvs = kvs
  }

  add(slot: number, found: FoundValue): void {
    const { bytes, start, end } = found
    if (found.isLarge) {
      this.#kvs[slot] = bytes.subarray(start, end)
      return
    }
    if (bytes !== this.#source) {
      this.close()
      this.#source = bytes
    }
    this.#slots.push(slot)
    this.#starts.push(start)
    this.#ends.push(end)
    this.#bytes += end - start
  }

  close(): void {
    if (this.#slots.length === 0) return
    const copy = Buffer.allocUnsafe(this.#bytes)
    let at = 0
    for (let n = 0; n < this.#slots.length; n++) {
      const value = this.#source.subarray(this.#starts[n], this.#ends[n])
      copy.set(value, at)
      this.#kvs[this.#slots[n]!] = copy.subarray(at, at + value.length)
      at += value.length
    }
    this.#slots.length = this.#starts.length = this.#ends.length = 0
    this.#source = EMPTY_BYTES
    this.#bytes = 0
  }
}
