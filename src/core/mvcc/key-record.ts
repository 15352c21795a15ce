// The index's record of one key. A *generation* lasts from a key's creation to its deletion; every generation but the
// current one ends in a tombstone. Worked trace (main revisions, `t` marks a tombstone):
//
//   put 1, put 2, delete 3, put 4, delete 5   {1 2 3t} {4 5t} {}
//   compact 2                                 {2 3t} {4 5t} {}
//   compact 4                                 {4 5t} {}
//   compact 5                                 {5t} {}
//   compact 6                                 the key is gone
//
// Most keys are in their first generation. Its newest revision with its size, create revision and version are stored in
// pages (32 bytes a key): the collector does not look into those, as it would into a million objects. Its earlier
// revisions form a chain (revision-chains.ts). Ended generations are objects. Keys are stored in pages of their own in
// the order of their creation, so that new ones are written side by side.

import type { Key } from '../../base/index.js'
import type { KeyNames } from './key-leaves.js'
import {
  isBefore,
  LEASE_BYTES_END,
  NO_CHAIN,
  RevisionChains,
  type RevisionVisitor,
  setSubAndSizes,
  sizesAt,
  subAt,
} from './revision-chains.js'

/** Revisions as triples main, sub, sizes (see `sizesAt`); ascending. */
type Revisions = number[]
const TRIPLE = 3

class EndedGeneration {
  /** Main revision of the first put; 0 when compaction left only the tombstone before a restart. */
  readonly create: number
  /** Number of puts since the creation, plus one for the tombstone. */
  readonly version: number
  /** Revisions of the generation, at least one; the last is the tombstone. */
  revisions: Revisions

  constructor(create: number, version: number, revisions: Revisions) {
    this.create = create
    this.version = version
    this.revisions = revisions
  }

  get tombstoneMain(): number {
    return this.revisions[this.revisions.length - TRIPLE]!
  }
}

/** State of a key at some revision; filled by lookups. */
export class KeyState {
  create = 0
  /** Main revision of the visible put. */
  mod = 0
  sub = 0
  version = 0
  /** See `sizesAt`. */
  sizes = 0

  /** Size of the stored KeyValue. */
  get sizeBytes(): number {
    return Math.floor(this.sizes / LEASE_BYTES_END)
  }

  /** Size of its lease's field; 0 without a lease. */
  get leaseBytes(): number {
    return this.sizes % LEASE_BYTES_END
  }
}

/** Offsets of a record's numbers from its start in the page. */
const CREATE = 0
const VERSION = 1
const MAIN = 2
const NUMBERS = 4
/** The last number is two words of 32 bits. */
const SUB_WORD = 6

const PAGE_BITS = 14
const PAGE_RECORDS = 1 << PAGE_BITS
const NO_RECORD = -1
const NONE: readonly EndedGeneration[] = []

class Page {
  readonly numbers: Float64Array
  /** The same memory: number i is the words 2i and 2i + 1. */
  readonly words: Uint32Array
  /** Keys by slot, with holes for unused records. */
  readonly keys: Key[]
  /**
   * For each slot the chain of revisions of the current generation before the newest one. Allocated with the first such
   * chain.
   */
  chains: Uint32Array | undefined
  /** For each slot the earlier generations, oldest first. Allocated with the first one. */
  ended: (EndedGeneration[] | undefined)[] | undefined

  constructor(records: number) {
    this.numbers = new Float64Array(records * NUMBERS)
    this.words = new Uint32Array(this.numbers.buffer)
    this.keys = new Array<Key>(records)
    this.chains = undefined
    this.ended = undefined
  }
}

const NO_PAGE = new Page(0)

/** The records of an index, by ids from 0 on. Ids and memory of removed records are reused. */
export class KeyRecords implements KeyNames {
  readonly chains = new RevisionChains()
  /** Length of all keys. */
  keyBytes = 0
  /** Length of the live keys. */
  liveKeyBytes = 0
  /** Number of ended generations, and of their revisions. Only `KeyRecord` changes them. */
  endedGenerations = 0
  endedRevisions = 0
  readonly #pages: Page[] = []
  #size = 0
  #count = 0
  #liveCount = 0
  /** First removed record; each stores the next one in place of its create revision. */
  #firstFree = NO_RECORD
  readonly #cursor = new KeyRecord(this)
  readonly #state = new KeyState()

  /** Adds a record whose first known revision is a put. */
  add(key: Key, create: number, version: number, main: number, sub: number): number {
    const id = this.#take()
    this.#size++
    this.keyBytes += key.length
    this.page(id).keys[id % PAGE_RECORDS] = key
    this.#cursor.moveTo(id).set(create, version, main, sub)
    return id
  }

  /** Adds a record whose first known revision is a tombstone, as a compaction at that revision leaves it. */
  addTombstone(key: Key, main: number, sub: number): number {
    const id = this.add(key, 0, 0, 0, 0)
    this.#cursor.moveTo(id).beginWithTombstone(main, sub)
    return id
  }

  /** Number of records. */
  get size(): number {
    return this.#size
  }

  /** Number of live keys. */
  get liveCount(): number {
    return this.#liveCount
  }

  /** Counts a created (1) or deleted (-1) key. Only for `KeyRecord`. */
  noteLive(change: 1 | -1, key: Key): void {
    this.liveKeyBytes += change * key.length
    this.#liveCount += change
  }

  remove(id: number): void {
    this.#size--
    this.keyBytes -= this.keyOf(id).length
    this.#cursor.moveTo(id).clear(this.#firstFree)
    this.#firstFree = id
  }

  keyOf(id: number): Key {
    return this.page(id).keys[id % PAGE_RECORDS]!
  }

  isLive(id: number): boolean {
    return this.#cursor.moveTo(id).live
  }

  sinceOf(id: number): number {
    return this.#cursor.moveTo(id).since
  }

  existedAt(id: number, revision: number): boolean {
    return this.#cursor.moveTo(id).lookup(revision, this.#state)
  }

  page(id: number): Page {
    return this.#pages[id >>> PAGE_BITS]!
  }

  #take(): number {
    const id = this.#firstFree
    if (id !== NO_RECORD) {
      this.#firstFree = this.#cursor.moveTo(id).create
      return id
    }
    if (this.#count % PAGE_RECORDS === 0) this.#pages.push(new Page(PAGE_RECORDS))
    return this.#count++
  }
}

/** Cursor that reads and changes one record at a time, chosen by `moveTo`. */
export class KeyRecord {
  readonly #records: KeyRecords
  #id = NO_RECORD
  #page = NO_PAGE
  /** Slot of the record in its page, and offset of its numbers. */
  #slot = 0
  #at = 0

  constructor(records: KeyRecords) {
    this.#records = records
  }

  moveTo(id: number): this {
    this.#id = id
    this.#page = this.#records.page(id)
    this.#slot = id % PAGE_RECORDS
    this.#at = this.#slot * NUMBERS
    return this
  }

  /** Id of the record. It stays the same while any revision of the key is readable. */
  get id(): number {
    return this.#id
  }

  get key(): Key {
    return this.#page.keys[this.#slot]!
  }

  /** Main revision that created the current generation; 0 while the key is deleted. */
  get create(): number {
    return this.#page.numbers[this.#at + CREATE]!
  }

  get version(): number {
    return this.#page.numbers[this.#at + VERSION]!
  }

  /** Newest revision of the current generation; 0 while the key is deleted. */
  get main(): number {
    return this.#page.numbers[this.#at + MAIN]!
  }

  get sub(): number {
    return subAt(this.#page.words, 2 * this.#at + SUB_WORD)
  }

  get #sizes(): number {
    return sizesAt(this.#page.words, 2 * this.#at + SUB_WORD)
  }

  /** Size of the newest KeyValue; 0 while the key is deleted. */
  get liveBytes(): number {
    return this.live ? Math.floor(this.#sizes / LEASE_BYTES_END) : 0
  }

  /** Sets the sizes of the newest KeyValue and of its lease's field. The writer calls it after each put. */
  setSizes(sizeBytes: number, leaseBytes: number): void {
    setSubAndSizes(this.#page.words, 2 * this.#at + SUB_WORD, this.sub, sizeBytes * LEASE_BYTES_END + leaseBytes)
  }

  /** Sets all numbers but the sizes. */
  set(create: number, version: number, main: number, sub: number): void {
    const { numbers, words } = this.#page
    const at = this.#at
    const wasLive = numbers[at + MAIN] !== 0
    if (wasLive !== (main !== 0)) this.#records.noteLive(wasLive ? -1 : 1, this.key)
    numbers[at + CREATE] = create
    numbers[at + VERSION] = version
    numbers[at + MAIN] = main
    words[2 * at + SUB_WORD] = sub
  }

  /** Chain of revisions of the current generation before the newest one. */
  get #older(): number {
    const { chains } = this.#page
    return chains === undefined ? NO_CHAIN : chains[this.#slot]!
  }

  #setOlder(chain: number): void {
    const chains = (this.#page.chains ??= new Uint32Array(PAGE_RECORDS).fill(NO_CHAIN))
    chains[this.#slot] = chain
  }

  /** Earlier generations, oldest first. */
  get #ended(): readonly EndedGeneration[] {
    return this.#page.ended?.[this.#slot] ?? NONE
  }

  #addEnded(generation: EndedGeneration): void {
    const ended = (this.#page.ended ??= new Array<EndedGeneration[] | undefined>(PAGE_RECORDS).fill(undefined))
    const before = ended[this.#slot]
    if (before === undefined) ended[this.#slot] = [generation]
    else before.push(generation)
    this.#countEnded(generation, 1)
  }

  #countEnded({ revisions }: EndedGeneration, change: 1 | -1): void {
    this.#records.endedGenerations += change
    this.#records.endedRevisions += (change * revisions.length) / TRIPLE
  }

  #dropOlder(): void {
    const chain = this.#older
    if (chain === NO_CHAIN) return
    this.#records.chains.giveBack(chain)
    this.#setOlder(NO_CHAIN)
  }

  #dropEnded(): void {
    for (const generation of this.#ended) this.#countEnded(generation, -1)
    if (this.#page.ended !== undefined) this.#page.ended[this.#slot] = undefined
  }

  /** Starts the record with a tombstone. Only `KeyRecords` calls this and the next method. */
  beginWithTombstone(main: number, sub: number): void {
    this.#addEnded(new EndedGeneration(0, 1, [main, sub, 0]))
  }

  clear(next: number): void {
    this.#dropOlder()
    this.#dropEnded()
    this.set(next, 0, 0, 0)
    this.#page.keys[this.#slot] = undefined!
  }

  get live(): boolean {
    return this.main !== 0
  }

  /** Main revision of the last creation or deletion. */
  get since(): number {
    return this.live ? this.create : this.deletedAt
  }

  /** Main revision of the last deletion; 0 when none is known. */
  get deletedAt(): number {
    return this.#ended.at(-1)?.tombstoneMain ?? 0
  }

  put(main: number, sub: number): void {
    const isLive = this.live
    if (isLive) this.#setOlder(this.#records.chains.push(this.#older, this.main, this.sub, this.#sizes))
    this.set(isLive ? this.create : main, this.version + 1, main, sub)
  }

  /** Deletes the key, which must be live. */
  tombstone(main: number, sub: number): void {
    // No `push`: it would leave room for 19 more numbers in each deleted key.
    const last = [this.main, this.sub, this.#sizes, main, sub, 0]
    const revisions = this.#older === NO_CHAIN ? last : this.#records.chains.triples(this.#older).concat(last)
    this.#addEnded(new EndedGeneration(this.create, this.version + 1, revisions))
    this.#dropOlder()
    this.set(0, 0, 0, 0)
  }

  /**
   * Reports whether the key exists at revision `at`, and fills `found` if it does. Of the changes of `at` itself, only
   * those with a sub revision below `subLimit` count.
   */
  lookup(at: number, found: KeyState, subLimit = Infinity): boolean {
    const { main } = this
    if (main !== 0 && isBefore(main, this.sub, at, subLimit)) {
      found.create = this.create
      found.mod = main
      found.sub = this.sub
      found.sizes = this.#sizes
      found.version = this.version
      return true
    }
    return this.#lookupOlder(at, found, subLimit)
  }

  #lookupOlder(at: number, found: KeyState, subLimit: number): boolean {
    const { chains } = this.#records
    if (chains.newestAt(this.#older, at, subLimit)) {
      found.create = this.create
      found.mod = chains.main
      found.sub = chains.sub
      found.sizes = chains.sizes
      found.version = this.version - 1 - chains.newer
      return true
    }
    const ended = this.#ended
    for (let i = ended.length - 1; i >= 0; i--) {
      const generation = ended[i]!
      const pos = newestAt(generation.revisions, at, subLimit)
      if (pos < 0) continue
      if (pos === generation.revisions.length - TRIPLE) return false
      fill(found, generation, pos)
      return true
    }
    return false
  }

  /** Visits the revisions before (`at`, `subLimit`), newest first. Returns false if `visit` stopped it. */
  visitBefore(at: number, subLimit: number, visit: RevisionVisitor): boolean {
    const { main, sub } = this
    if (main !== 0 && isBefore(main, sub, at, subLimit) && !visit(main, sub, this.#sizes)) return false
    if (!this.#records.chains.visitBefore(this.#older, at, subLimit, visit)) return false
    const ended = this.#ended
    for (let i = newestBegunAt(ended, at, subLimit); i >= 0; i--) {
      const { revisions } = ended[i]!
      for (let pos = newestAt(revisions, at, subLimit); pos >= 0; pos -= TRIPLE)
        if (!visit(revisions[pos]!, revisions[pos + 1]!, revisions[pos + 2]!)) return false
    }
    return true
  }

  /** Reports whether the index still knows this revision. */
  contains(main: number, sub: number): boolean {
    if (this.main === main && this.sub === sub) return true
    if (this.#records.chains.has(this.#older, main, sub)) return true
    return this.#ended.some(({ revisions }) => holds(revisions, main, sub))
  }

  /**
   * Reports whether a compaction at `at` keeps the revision `main <= at`: the newest one of a key alive at `at`, or a
   * tombstone exactly at `at`. Differs: etcd loses a key that one transaction at `at` deleted and then put again; here
   * the put is kept as well.
   */
  isAvailable(at: number, main: number, sub: number): boolean {
    return this.#survives(at, main, sub, true)
  }

  /** Like `isAvailable`, but without tombstones: the set that etcd's HashKV calls keep. */
  isKept(at: number, main: number, sub: number): boolean {
    return this.#survives(at, main, sub, false)
  }

  #survives(at: number, main: number, sub: number, tombstones: boolean): boolean {
    for (const { revisions, tombstoneMain } of this.#ended) {
      if (tombstoneMain < at) continue
      const pos = newestAt(revisions, at)
      if (pos >= 0 && revisions[pos] === main && revisions[pos + 1] === sub)
        return tombstones || pos < revisions.length - TRIPLE
      // The next generation can start at `at` only if this one ends exactly there.
      if (tombstoneMain > at) return false
    }
    if (this.main <= at) return this.main === main && this.sub === sub
    const { chains } = this.#records
    return chains.newestAt(this.#older, at) && chains.main === main && chains.sub === sub
  }

  /**
   * Reports whether a compaction at `at` keeps any revision of this key (with `tombstones`) or any put of it (without).
   */
  survivesAny(at: number, tombstones: boolean): boolean {
    for (const { revisions, tombstoneMain } of this.#ended) {
      if (tombstoneMain < at) continue
      const pos = newestAt(revisions, at)
      if (pos >= 0 && (tombstones || pos < revisions.length - TRIPLE)) return true
      if (tombstoneMain > at) return false
    }
    return (this.live && this.main <= at) || this.#records.chains.newestAt(this.#older, at)
  }

  /** Removes the revisions that a compaction at `at` drops; false when none is left. */
  compact(at: number): boolean {
    this.#compactEnded(at)
    if (this.main <= at) this.#dropOlder()
    else this.#records.chains.dropBefore(this.#older, at)
    return this.live || this.#ended.length > 0
  }

  #compactEnded(at: number): void {
    const ended = this.#page.ended?.[this.#slot]
    if (ended === undefined) return
    let drop = 0
    while (drop < ended.length && ended[drop]!.tombstoneMain < at) this.#countEnded(ended[drop++]!, -1)
    ended.splice(0, drop)
    for (const generation of ended) {
      this.#countEnded(generation, -1)
      generation.revisions = from(generation.revisions, newestAt(generation.revisions, at))
      this.#countEnded(generation, 1)
      if (generation.tombstoneMain > at) break
    }
    if (ended.length === 0) this.#dropEnded()
  }
}

/** Fills `found` from the revision at `pos`. */
const fill = (found: KeyState, { create, version, revisions }: EndedGeneration, pos: number): void => {
  found.create = create
  found.mod = revisions[pos]!
  found.sub = revisions[pos + 1]!
  found.sizes = revisions[pos + 2]!
  found.version = version - (revisions.length - TRIPLE - pos) / TRIPLE
}

/** Returns the position of the newest revision before (`at`, `subLimit`); negative when there is none. */
const newestAt = (revisions: Revisions, at: number, subLimit = Infinity): number => {
  let lo = 0
  let hi = revisions.length / TRIPLE
  while (lo < hi) {
    const mid = (lo + hi) >>> 1
    if (isBefore(revisions[TRIPLE * mid]!, revisions[TRIPLE * mid + 1]!, at, subLimit)) lo = mid + 1
    else hi = mid
  }
  return TRIPLE * (lo - 1)
}

/** Returns the position of the newest generation with a revision before (`at`, `subLimit`); -1 when there is none. */
const newestBegunAt = (ended: readonly EndedGeneration[], at: number, subLimit: number): number => {
  let lo = 0
  let hi = ended.length
  while (lo < hi) {
    const mid = (lo + hi) >>> 1
    const { revisions } = ended[mid]!
    if (isBefore(revisions[0]!, revisions[1]!, at, subLimit)) lo = mid + 1
    else hi = mid
  }
  return lo - 1
}

const holds = (revisions: Revisions, main: number, sub: number): boolean => {
  for (let pos = newestAt(revisions, main); pos >= 0 && revisions[pos] === main; pos -= TRIPLE)
    if (revisions[pos + 1] === sub) return true
  return false
}

const from = (revisions: Revisions, pos: number): Revisions => (pos <= 0 ? revisions : revisions.slice(pos))
