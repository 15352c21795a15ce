// The cache of chunk rows in memory.

import type { ResidentRow } from './chunk-directory.ts'
import type { RowMemory } from './row-memory.ts'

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
  /** The part of `#bytesMax` that is not taken from the value tables. `WRITTEN_SHARE` is a fraction of it. */
  #baseBytes: number
  readonly #memory: RowMemory
  readonly #read = new Set<ResidentRow>()
  readonly #written = new Set<ResidentRow>()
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
  hasRoomFor(rowBytes: number, isFetched: boolean): boolean {
    const roomBytes = (isFetched ? this.#bytesMax : this.#baseBytes) - this.#baseBytes * WRITTEN_SHARE
    return this.#bytes - this.#writtenBytes + rowBytes <= roomBytes
  }

  /** Changes the limits, and evicts what is beyond them. */
  resize(bytesMax: number, baseBytes: number): void {
    this.#bytesMax = bytesMax
    this.#baseBytes = baseBytes
    if (this.#writtenBytes > baseBytes * WRITTEN_SHARE) this.#shrinkWritten()
    if (this.#bytes > bytesMax) this.#shrink()
  }

  /** Caches a row until it is evicted. */
  add(row: ResidentRow, cause: 'read' | 'written'): void {
    if (this.#read.has(row) || this.#written.has(row)) return
    this.#bytes += row.view.bytes.length
    row.isAged = false
    if (cause === 'read') {
      row.used = false
      this.#read.add(row)
    } else {
      this.#written.add(row)
      this.#writtenBytes += row.view.bytes.length
      if (this.#writtenBytes > this.#baseBytes * WRITTEN_SHARE) this.#shrinkWritten()
    }
    if (this.#bytes > this.bytesMax) this.#shrink()
  }

  /** Removes a row from the cache without evicting it: it is changed, pinned or deleted. */
  remove(row: ResidentRow): void {
    if (this.#written.delete(row)) this.#writtenBytes -= row.view.bytes.length
    else if (!this.#read.delete(row)) return
    this.#bytes -= row.view.bytes.length
  }

  /** Evicts the rows that were not used since the last call. Their memory is freed, not pooled for reuse. */
  age(): void {
    for (const queue of [this.#read, this.#written]) {
      for (const row of queue) {
        const isOld = row.isAged && !row.used
        // Promote a written row that was read now, because its `used` flag is cleared below.
        if (row.used && this.#written.delete(row)) {
          this.#writtenBytes -= row.view.bytes.length
          this.#read.add(row)
        }
        row.isAged = true
        row.used = false
        if (!isOld) continue
        this.remove(row)
        row.chunk.evict()
      }
    }
  }

  #shrinkWritten(): void {
    for (const row of this.#written) {
      if (this.#writtenBytes <= this.#baseBytes * WRITTEN_SHARE * SHRUNK_SHARE) return
      this.#written.delete(row)
      this.#writtenBytes -= row.view.bytes.length
      this.#keepIfUsed(row)
    }
  }

  #shrink(): void {
    // A used row goes to the end of the queue once; the loop ends because its flag is cleared.
    for (const row of this.#read) {
      if (this.#bytes <= this.bytesMax * SHRUNK_SHARE) return
      this.#read.delete(row)
      this.#keepIfUsed(row)
    }
  }

  #keepIfUsed(row: ResidentRow): void {
    if (row.used) {
      row.used = row.isAged = false
      this.#read.add(row)
      return
    }
    this.#bytes -= row.view.bytes.length
    this.#memory.letGo(row.view)
    row.chunk.evict()
  }
}
