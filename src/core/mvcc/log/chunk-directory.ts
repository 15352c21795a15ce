// The directory of all chunks in revision order. A store has a chunk for every few values of Kubernetes, so a chunk is
// not an object that the collector must visit, but a record of 32 bytes in a page of numbers. `Chunk` is a handle of
// such a record, made for each lookup.

import { invariant } from '../../../base/index.ts'
import type { ChunkView } from './chunk.ts'
import { PageTable, SlotAllocator } from '../keys/slot-pages.ts'

/** Offsets in a record, in words of 32 bits. In a free record the allocator uses the first two. */
const SUB = 0
const ROW_BYTES = 1
const GENERATION = 2
const DIGEST_CRC = 3
const DEAD_BYTES = 4
const TABLE_PAGE = 5
const RECORD_WORDS = 8
/** Offsets of the last two words' halves. 16 bits suffice for a chunk's fewer than 1000 revisions. */
const TABLE_AT = 12
const DEAD_ROW_BYTES = 13
const DEAD_COUNT = 14
const DIGEST_COUNT = 15
/**
 * The generation of a record in use counts the directory's chunks, and starts again at 1 after this many. A handle
 * that waits for a read will not find the same generation in the same record again: that takes 64 GiB of writes.
 */
const GENERATIONS = 2 ** 22
const FREE = 0

const PAGE_BITS = 10
const PAGE_RECORDS = 1 << PAGE_BITS
/** Ids have 31 bits. */
const PAGES_MAX = 2 ** (31 - PAGE_BITS)
/** The lists of the directory are resized to this multiple of their length, plus `SPARE_SLOTS`. */
const GROWTH = 1.25
const SPARE_SLOTS = 16

class Page {
  readonly numbers: Float64Array
  readonly words: Int32Array
  readonly halves: Uint16Array
  /** The resident rows of all pages, by record. */
  readonly rows: Map<number, ResidentRow>

  constructor(records: number, rows: Map<number, ResidentRow>) {
    this.words = new Int32Array(records * RECORD_WORDS)
    this.numbers = new Float64Array(this.words.buffer)
    this.halves = new Uint16Array(this.words.buffer)
    this.rows = rows
  }
}

/** The row of a chunk while it is in memory. It outlasts a dropped chunk until its batch is written. */
export interface ResidentRow {
  readonly chunk: Chunk
  view: ChunkView
  /** Number of the batch that writes the row; 0 once the backend has it. Rows being written stay in memory. */
  batch: number
  /** Set by each read that is likely to be repeated, cleared by the cache. */
  used: boolean
  /** Set by `ChunkCache.age`, whose next call evicts the row unless it was used in between. */
  isAged: boolean
}

/**
 * A handle of one chunk. A chunk has many, so compare their `serial`. A compaction may drop the chunk between two
 * turns; its handles then have only their revision and `serial`, and no row.
 */
class Chunk {
  /** Main revision of the chunk's first revision; part of the row key. */
  readonly main: number
  readonly sub: number
  /** Number of its record. */
  readonly id: number
  readonly #generation: number
  readonly #page: Page

  constructor(main: number, id: number, page: Page) {
    this.main = main
    this.sub = page.words[placeOf(id) + SUB]!
    this.id = id
    this.#generation = page.words[placeOf(id) + GENERATION]!
    this.#page = page
  }

  /** Tells the chunk from all others, also from a later one with the same first revision or the same record. */
  get serial(): number {
    return this.id * GENERATIONS + this.#generation - 1
  }

  /** Whether the chunk has left the directory. */
  get dropped(): boolean {
    return this.#page.words[placeOf(this.id) + GENERATION] !== this.#generation
  }

  get row(): ResidentRow | undefined {
    return this.dropped ? undefined : this.#page.rows.get(this.id)
  }

  /** The row value, while it is in memory. */
  get view(): ChunkView | undefined {
    return this.row?.view
  }

  /** Keeps `view` in memory as the chunk's row, until `evict`. */
  hold(view: ChunkView): ResidentRow {
    this.#checkedAt()
    const row = this.row ?? { chunk: this, view, batch: 0, used: false, isAged: false }
    row.view = view
    this.#page.rows.set(this.id, row)
    return row
  }

  evict(): void {
    this.#checkedAt()
    this.#page.rows.delete(this.id)
  }

  /** Bytes of the row value. */
  get rowBytes(): number {
    return this.#page.words[this.#checkedAt() + ROW_BYTES]!
  }

  set rowBytes(value: number) {
    this.#page.words[this.#checkedAt() + ROW_BYTES] = value
  }

  /** Revisions that compaction has removed but the row still holds. */
  get deadCount(): number {
    return this.#page.halves[2 * this.#checkedAt() + DEAD_COUNT]!
  }

  set deadCount(value: number) {
    this.#page.halves[2 * this.#checkedAt() + DEAD_COUNT] = value
  }

  /** Bytes that the dead revisions take in the row. */
  get deadBytes(): number {
    return this.#page.words[this.#checkedAt() + DEAD_BYTES]!
  }

  set deadBytes(value: number) {
    this.#page.words[this.#checkedAt() + DEAD_BYTES] = value
  }

  /** Size of the row that lists the removed revisions, key and value; 0 without such a row. */
  get deadRowBytes(): number {
    return this.#page.halves[2 * this.#checkedAt() + DEAD_ROW_BYTES]!
  }

  set deadRowBytes(value: number) {
    this.#page.halves[2 * this.#checkedAt() + DEAD_ROW_BYTES] = value
  }

  /** Number of the page with the chunk's value table (value-tables.ts); 0 without a table. */
  get tablePage(): number {
    return this.#page.words[this.#checkedAt() + TABLE_PAGE]!
  }

  set tablePage(value: number) {
    this.#page.words[this.#checkedAt() + TABLE_PAGE] = value
  }

  /** Offset of the value table in its page. */
  get tableAt(): number {
    return this.#page.halves[2 * this.#checkedAt() + TABLE_AT]!
  }

  set tableAt(value: number) {
    this.#page.halves[2 * this.#checkedAt() + TABLE_AT] = value
  }

  /** CRC-32C of its digest (digest.ts), signed. */
  get digestCrc(): number {
    return this.#page.words[this.#checkedAt() + DIGEST_CRC]!
  }

  /** Number of revisions that the digest covers: all that are not dead. 0 if the chunk has no digest. */
  get digestCount(): number {
    return this.#page.halves[2 * this.#checkedAt() + DIGEST_COUNT]!
  }

  setDigest({ crc, count }: { readonly crc: number; readonly count: number }): void {
    const at = this.#checkedAt()
    this.#page.words[at + DIGEST_CRC] = crc
    this.#page.halves[2 * at + DIGEST_COUNT] = count
  }

  /** Invariant: no handle uses the record of a dropped chunk, which may belong to another one by now. */
  #checkedAt(): number {
    invariant(!this.dropped, 'a dropped chunk is used')
    return placeOf(this.id)
  }
}

export type { Chunk }

/** Offset of a record in its page, in words. */
const placeOf = (id: number): number => (id & (PAGE_RECORDS - 1)) * RECORD_WORDS

/**
 * A gap buffer: a compaction replaces chunks from front to back, and the unused slots travel with it. Closing them up
 * at each replacement would move the whole rest of a large directory each time.
 */
export class ChunkDirectory {
  readonly #rows = new Map<number, ResidentRow>()
  readonly #table = new PageTable(new Page(0, this.#rows), PAGES_MAX)
  readonly #allocator = new SlotAllocator(this.#table, {
    slotsPerPage: PAGE_RECORDS,
    numbersPerSlot: RECORD_WORDS / 2,
    newPage: () => new Page(PAGE_RECORDS, this.#rows),
  })
  #generation = 0
  /** For each slot, the record of its chunk and its first main revision. A binary search rarely needs the record. */
  #ids = new Int32Array(0)
  #mains = new Float64Array(0)
  /** Slots in use, with the gap. */
  #slots = 0
  #gapStart = 0
  #gapLength = 0

  get length(): number {
    return this.#slots - this.#gapLength
  }

  at(pos: number): Chunk | undefined {
    if (pos < 0 || pos >= this.length) return undefined
    const slot = this.#slotOf(pos)
    const id = this.#ids[slot]!
    return new Chunk(this.#mains[slot]!, id, this.#pageOf(id))
  }

  /** Returns `at(pos)?.row`, without making a handle. */
  rowAt(pos: number): ResidentRow | undefined {
    return pos < 0 || pos >= this.length ? undefined : this.#rows.get(this.#ids[this.#slotOf(pos)]!)
  }

  /** Returns a chunk without a row. Pass it to `replace`, or its record is never freed. */
  create(main: number, sub: number): Chunk {
    const id = this.#allocator.take() + this.#allocator.pageNumber * PAGE_RECORDS
    const page = this.#pageOf(id)
    const at = placeOf(id)
    page.words.fill(0, at, at + RECORD_WORDS)
    page.words[at + SUB] = sub
    page.words[at + GENERATION] = this.#generation = (this.#generation % GENERATIONS) + 1
    return new Chunk(main, id, page)
  }

  /** Adds a chunk without a row after all others. */
  append(main: number, sub: number): Chunk {
    const chunk = this.create(main, sub)
    this.#insert(this.#slots)
    this.#put(this.#slots - 1, chunk.id, main)
    return chunk
  }

  /** Replaces `count` chunks from `pos` on; the new ones are in order and fit between their neighbours. */
  replace(pos: number, count: number, chunks: readonly Chunk[]): void {
    for (let i = pos; i < pos + count; i++) this.#drop(this.at(i)!)
    if (pos < this.#gapStart) this.closeGap()
    if (this.#gapLength > 0) this.#move(this.#gapStart, this.#gapStart + this.#gapLength, pos + this.#gapLength)
    this.#gapStart = pos
    this.#gapLength += count
    for (const { id, main } of chunks) {
      if (this.#gapLength > 0) this.#gapLength--
      else this.#insert(this.#gapStart)
      this.#put(this.#gapStart++, id, main)
    }
  }

  /** Frees the slots of replaced chunks. */
  closeGap(): void {
    if (this.#gapLength > 0) this.#move(this.#gapStart, this.#gapStart + this.#gapLength, this.#slots)
    this.#slots -= this.#gapLength
    this.#gapStart = this.#gapLength = 0
    if (this.#ids.length > 2 * (this.#slots + SPARE_SLOTS)) this.#resize()
  }

  /** Returns the position of the last chunk that starts at or before (main, sub), or -1. */
  locate(main: number, sub: number): number {
    const mains = this.#mains
    let lo = 0
    let hi = this.length
    while (lo < hi) {
      const mid = (lo + hi) >>> 1
      const slot = this.#slotOf(mid)
      const first = mains[slot]!
      if (first < main || (first === main && this.#subAt(slot) <= sub)) lo = mid + 1
      else hi = mid
    }
    return lo - 1
  }

  #slotOf(pos: number): number {
    return pos < this.#gapStart ? pos : pos + this.#gapLength
  }

  #pageOf(id: number): Page {
    return this.#table.pages[id >> PAGE_BITS]!
  }

  #subAt(slot: number): number {
    const id = this.#ids[slot]!
    return this.#pageOf(id).words[placeOf(id) + SUB]!
  }

  #drop(chunk: Chunk): void {
    const { id } = chunk
    chunk.evict()
    this.#pageOf(id).words[placeOf(id) + GENERATION] = FREE
    this.#allocator.giveBack(id >> PAGE_BITS, id & (PAGE_RECORDS - 1))
  }

  #put(slot: number, id: number, main: number): void {
    this.#ids[slot] = id
    this.#mains[slot] = main
  }

  /** Makes `slot` free by moving the slots from it on. */
  #insert(slot: number): void {
    if (this.#slots === this.#ids.length) this.#resize()
    this.#move(slot + 1, slot, this.#slots++)
  }

  #move(to: number, from: number, end: number): void {
    if (from === end) return
    this.#ids.copyWithin(to, from, end)
    this.#mains.copyWithin(to, from, end)
  }

  #resize(): void {
    const [ids, mains] = [this.#ids.subarray(0, this.#slots), this.#mains.subarray(0, this.#slots)]
    const capacity = Math.ceil(this.#slots * GROWTH) + SPARE_SLOTS
    this.#ids = new Int32Array(capacity)
    this.#mains = new Float64Array(capacity)
    this.#ids.set(ids)
    this.#mains.set(mains)
  }
}
