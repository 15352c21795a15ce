// The directory of all chunks in revision order, and the cache of chunk rows in memory.

import type { ChunkView } from './chunk.js'
import type { RowMemory } from './row-memory.js'

/** Memory that holds the tables of some chunks (value-tables.ts). */
export interface TablePage {
  /** Undefined once the page is dropped. */
  view: DataView | undefined
  usedBytes: number
  liveBytes: number
}

const USED = 1
const AGED = 2
const DROPPED = 4
const FLAG_BITS = 3

/** One chunk row. Owned by the directory; others may read it within one turn. */
export class Chunk {
  /** Main revision of the chunk's first revision; part of the row key. */
  readonly main: number
  readonly sub: number
  /** Bytes of the row value. */
  rowBytes = 0
  /** Revisions that compaction has removed but the row still holds. */
  deadCount = 0
  /** Bytes that the dead revisions take in the row. */
  deadBytes = 0
  /** Size of the row that lists the removed revisions, key and value; 0 without such a row. */
  deadRowBytes = 0
  /** The row value, while it is in memory. */
  view: ChunkView | undefined = undefined
  /** Page and offset of the chunk's value table (value-tables.ts). */
  tablePage: TablePage | undefined = undefined
  tableAt = 0
  /** Number of the batch that writes the row; 0 once the backend has it. Rows being written stay in memory. */
  batch = 0
  /** CRC-32C of its digest (digest.ts). Signed, so that V8 needs no object for it. */
  digestCrc = 0
  /** The flags in the low bits, and `digestCount` in the rest. Each separate field would cost 8 bytes per chunk. */
  #bits = 0

  constructor(main: number, sub: number) {
    this.main = main
    this.sub = sub
  }

  /** Number of revisions that the digest covers: all that are not dead. 0 if the chunk has no digest. */
  get digestCount(): number {
    return this.#bits >> FLAG_BITS
  }

  setDigest({ crc, count }: { readonly crc: number; readonly count: number }): void {
    this.digestCrc = crc | 0
    this.#bits = (count << FLAG_BITS) | (this.#bits & (USED | AGED | DROPPED))
  }

  /** Set by each read that is likely to be repeated, cleared by the cache. */
  get used(): boolean {
    return (this.#bits & USED) !== 0
  }

  set used(isSet: boolean) {
    this.#bits = withFlag(this.#bits, USED, isSet)
  }

  /** Set by `ChunkCache.age`, whose next call evicts the row unless it was used in between. */
  get isAged(): boolean {
    return (this.#bits & AGED) !== 0
  }

  set isAged(isSet: boolean) {
    this.#bits = withFlag(this.#bits, AGED, isSet)
  }

  /** Whether the chunk has left the directory. */
  get dropped(): boolean {
    return (this.#bits & DROPPED) !== 0
  }

  set dropped(isSet: boolean) {
    this.#bits = withFlag(this.#bits, DROPPED, isSet)
  }
}

const withFlag = (bits: number, flag: number, isSet: boolean): number => (isSet ? bits | flag : bits & ~flag)

/**
 * A gap buffer: a compaction replaces chunks from front to back, and the unused slots travel with it. Closing them up
 * at each replacement would move the whole rest of a large directory each time.
 */
export class ChunkDirectory {
  readonly #chunks: Chunk[] = []
  /** First main revision of each chunk, copied here so that a binary search need not load the chunk objects. */
  readonly #mains: number[] = []
  #gapStart = 0
  #gapLength = 0

  get length(): number {
    return this.#chunks.length - this.#gapLength
  }

  at(pos: number): Chunk | undefined {
    return this.#chunks[this.#slotOf(pos)]
  }

  get last(): Chunk | undefined {
    return this.at(this.length - 1)
  }

  /** Adds a chunk after all others. */
  append(chunk: Chunk): void {
    this.#chunks.push(chunk)
    this.#mains.push(chunk.main)
  }

  /** Replaces `count` chunks from `pos` on; the new ones are in order and fit between their neighbours. */
  replace(pos: number, count: number, chunks: readonly Chunk[]): void {
    for (let i = pos; i < pos + count; i++) this.at(i)!.dropped = true
    if (pos < this.#gapStart) this.closeGap()
    if (this.#gapLength === 0) this.#gapStart = pos
    while (this.#gapStart < pos) this.#putBeforeGap(this.at(this.#gapStart)!)
    this.#gapLength += count
    for (const chunk of chunks) {
      if (this.#gapLength > 0) this.#gapLength--
      else {
        this.#chunks.splice(this.#gapStart, 0, chunk)
        this.#mains.splice(this.#gapStart, 0, chunk.main)
      }
      this.#putBeforeGap(chunk)
    }
  }

  /** Frees the slots of replaced chunks. */
  closeGap(): void {
    this.#chunks.splice(this.#gapStart, this.#gapLength)
    this.#mains.splice(this.#gapStart, this.#gapLength)
    this.#gapStart = this.#gapLength = 0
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
      if (first < main || (first === main && this.#chunks[slot]!.sub <= sub)) lo = mid + 1
      else hi = mid
    }
    return lo - 1
  }

  #slotOf(pos: number): number {
    return pos < this.#gapStart ? pos : pos + this.#gapLength
  }

  #putBeforeGap(chunk: Chunk): void {
    this.#chunks[this.#gapStart] = chunk
    this.#mains[this.#gapStart++] = chunk.main
  }
}

/**
 * A full cache shrinks to this fraction of its limit. Evicting one row at a time would be slow, because each iteration
 * of a `Set` first skips all slots that were deleted before.
 */
const SHRUNK_SHARE = 0.99

/** Part of the cache for rows that were written and not read. */
const WRITTEN_SHARE = 1 / 4

/**
 * Cache of rows that are in memory only because they were read or written, within a byte budget. Eviction is by second
 * chance (clock algorithm). Written rows start in a smaller queue, and move on only if they are read meanwhile: most
 * never are, and would fill the budget with copies of the page cache.
 */
export class ChunkCache {
  #bytesMax: number
  /** The part of `#bytesMax` that is not borrowed from the value tables. `WRITTEN_SHARE` is a fraction of it. */
  #baseBytes: number
  readonly #memory: RowMemory
  readonly #read = new Set<Chunk>()
  readonly #written = new Set<Chunk>()
  /** Size of all rows, and of those in `#written`. */
  #bytes = 0
  #writtenBytes = 0

  /** Evicted rows go back to `memory`. */
  constructor(bytesMax: number, memory: RowMemory) {
    this.#bytesMax = this.#baseBytes = bytesMax
    this.#memory = memory
  }

  get bytes(): number {
    return this.#bytes
  }

  get bytesMax(): number {
    return this.#bytesMax
  }

  /**
   * Reports whether a row that was read fits without an eviction, leaving the space for written rows free. A row from
   * the thread pool (`isFetched`) may use the whole limit, any other only `#baseBytes`.
   */
  hasRoomFor(chunk: Chunk, isFetched: boolean): boolean {
    const roomBytes = (isFetched ? this.#bytesMax : this.#baseBytes) - this.#baseBytes * WRITTEN_SHARE
    return this.#bytes - this.#writtenBytes + chunk.rowBytes <= roomBytes
  }

  /** Changes the limits, and evicts what is beyond them. */
  resize(bytesMax: number, baseBytes: number): void {
    this.#bytesMax = bytesMax
    this.#baseBytes = baseBytes
    if (this.#writtenBytes > baseBytes * WRITTEN_SHARE) this.#shrinkWritten()
    if (this.#bytes > bytesMax) this.#shrink()
  }

  /** Caches `chunk.view`, which must be set, until it is evicted. */
  add(chunk: Chunk, cause: 'read' | 'written'): void {
    if (this.#read.has(chunk) || this.#written.has(chunk)) return
    this.#bytes += chunk.rowBytes
    chunk.isAged = false
    if (cause === 'read') {
      chunk.used = false
      this.#read.add(chunk)
    } else {
      this.#written.add(chunk)
      this.#writtenBytes += chunk.rowBytes
      if (this.#writtenBytes > this.#baseBytes * WRITTEN_SHARE) this.#shrinkWritten()
    }
    if (this.#bytes > this.bytesMax) this.#shrink()
  }

  /** Removes `chunk` from the cache without touching its view: the row is changed, pinned or deleted. */
  remove(chunk: Chunk): void {
    if (this.#written.delete(chunk)) this.#writtenBytes -= chunk.rowBytes
    else if (!this.#read.delete(chunk)) return
    this.#bytes -= chunk.rowBytes
  }

  /** Evicts the rows that were not used since the last call. Their memory is freed, not pooled for reuse. */
  age(): void {
    for (const queue of [this.#read, this.#written]) {
      for (const chunk of queue) {
        const isOld = chunk.isAged && !chunk.used
        // Promote a written row that was read now, because its `used` flag is cleared below.
        if (chunk.used && this.#written.delete(chunk)) {
          this.#writtenBytes -= chunk.rowBytes
          this.#read.add(chunk)
        }
        chunk.isAged = true
        chunk.used = false
        if (!isOld) continue
        this.remove(chunk)
        chunk.view = undefined
      }
    }
  }

  #shrinkWritten(): void {
    for (const chunk of this.#written) {
      if (this.#writtenBytes <= this.#baseBytes * WRITTEN_SHARE * SHRUNK_SHARE) return
      this.#written.delete(chunk)
      this.#writtenBytes -= chunk.rowBytes
      this.#keepIfUsed(chunk)
    }
  }

  #shrink(): void {
    // A used chunk goes to the end of the queue once; the loop ends because its flag is cleared.
    for (const chunk of this.#read) {
      if (this.#bytes <= this.bytesMax * SHRUNK_SHARE) return
      this.#read.delete(chunk)
      this.#keepIfUsed(chunk)
    }
  }

  #keepIfUsed(chunk: Chunk): void {
    if (chunk.used) {
      chunk.used = chunk.isAged = false
      this.#read.add(chunk)
      return
    }
    this.#bytes -= chunk.rowBytes
    this.#memory.letGo(chunk.view!)
    chunk.view = undefined
  }
}
