// Rows for a pass over all chunks in order. Cold rows are fetched ahead of the pass and never with a blocking call.
// They come from range scans, which read neighbouring rows with one call: a fetch for each row would need a turn of the
// event loop for a few rows, or fill the thread pool that the raft log needs too. The fetches of clients would
// also wait behind them.
//
// The scans of a pass reuse their memory. New memory for each would cost a page fault for every 4 KiB, and a full
// collection for every 64 MiB.

import { EMPTY_BYTES, keyOf, poison } from '../../../base/index.ts'
import type { Backend } from '../../../env/index.ts'
import { ChunkView } from './chunk.ts'
import type { Chunk } from './chunk-directory.ts'
import { missingChunkError } from './chunk-rows.ts'
import { revisionKey } from '../revision-key.ts'
import type { RevisionLog } from './revision-log.ts'
import type { Steps } from '../slices.ts'

/** Limits of how far ahead of the pass rows are fetched. The next scan starts when half of this window is used up. */
const WINDOW_BYTES = 2 * 1024 * 1024
const WINDOW_CHUNKS = 1024
/** Unit of the memory that scans read into. */
const SLAB_BYTES = 1024 * 1024

export class ReadAhead {
  readonly #log: RevisionLog
  readonly #backend: Backend
  readonly #lastMain: number
  /**
   * Fetched rows by `Chunk.serial`. A stale row is never used: a replaced chunk has another serial number, and an
   * extended one another size.
   */
  #rows = new Map<number, ChunkView>()
  /** Buffers that scans have read into, and buffers that are free for reuse. */
  #usedSlabs: Uint8Array[] = []
  readonly #freeSlabs: Uint8Array[] = []
  /** Rest of the slab that the scan in progress has taken last. */
  #slabRest: Uint8Array = EMPTY_BYTES
  /** The scan in progress. Never rejects. */
  #scan: Promise<void> | undefined
  #failure: { readonly error: unknown } | undefined

  /** `lastMain`: the pass needs no chunk that starts after this revision. */
  constructor(log: RevisionLog, backend: Backend, lastMain: number) {
    this.#log = log
    this.#backend = backend
    this.#lastMain = lastMain
  }

  /**
   * Returns the row of a chunk in the directory, valid until the next `prepare` or turn; undefined when it has not been
   * fetched.
   */
  view(chunk: Chunk): ChunkView | undefined {
    return this.#isCold(chunk) ? this.#fetched(chunk) : this.#log.rows.view(chunk)
  }

  /**
   * Fetches the rows from the chunk at `pos` on. Returns a promise while that chunk's row is missing; after it the
   * caller finds its position again and repeats the call. `isNeeded` tells by a chunk's position whether the pass reads
   * it.
   * @throws CorruptStore, StoreFileCorrupt
   */
  prepare(pos: number, isNeeded: (pos: number) => boolean): Promise<void> | undefined {
    if (this.#failure !== undefined) throw this.#failure.error
    if (this.#scan === undefined && this.#backend.fetch !== undefined) this.#maybeScan(pos, isNeeded)
    const chunk = this.#log.chunkAt(pos)
    const isMissing = chunk !== undefined && this.#isCold(chunk) && this.#fetched(chunk) === undefined
    return isMissing && isNeeded(pos) ? this.#scan : undefined
  }

  /** Waits until the backend is no longer in use. */
  *closeSteps(): Steps<void> {
    if (this.#scan !== undefined) yield this.#scan
  }

  #isCold(chunk: Chunk): boolean {
    return chunk.view === undefined && this.#backend.fetch !== undefined
  }

  #fetched(chunk: Chunk): ChunkView | undefined {
    const view = this.#rows.get(chunk.serial)
    return view?.bytes.length === chunk.rowBytes ? view : undefined
  }

  #maybeScan(pos: number, isNeeded: (pos: number) => boolean): void {
    const kept = new Map<number, ChunkView>()
    const wanted: Chunk[] = []
    for (let i = 0, bytes = 0; i < WINDOW_CHUNKS && bytes < WINDOW_BYTES; i++) {
      if (wanted.length === 0 && (2 * i >= WINDOW_CHUNKS || 2 * bytes >= WINDOW_BYTES)) return
      const chunk = this.#log.chunkAt(pos + i)
      if (chunk === undefined || chunk.main > this.#lastMain) break
      bytes += chunk.rowBytes
      const view = this.#fetched(chunk)
      if (view !== undefined) kept.set(chunk.serial, view)
      else if (this.#isCold(chunk) && isNeeded(pos + i)) wanted.push(chunk)
    }
    if (wanted.length === 0) return
    this.#rows = kept
    this.#freeUnneededSlabs()
    this.#scan = this.#read(wanted)
      .catch((error: unknown) => void (this.#failure = { error }))
      .finally(() => (this.#scan = undefined))
  }

  #freeUnneededSlabs(): void {
    const needed = new Set([...this.#rows.values()].map(({ bytes }) => bytes.buffer))
    for (const slab of this.#usedSlabs) {
      if (needed.has(slab.buffer)) continue
      poison?.(slab)
      this.#freeSlabs.push(slab)
    }
    this.#usedSlabs = this.#usedSlabs.filter(({ buffer }) => needed.has(buffer))
    this.#slabRest = EMPTY_BYTES
  }

  readonly #take = (sizeBytes: number): Uint8Array => {
    if (sizeBytes > SLAB_BYTES) return Buffer.allocUnsafeSlow(sizeBytes)
    if (sizeBytes > this.#slabRest.length)
      this.#usedSlabs.push((this.#slabRest = this.#freeSlabs.pop() ?? Buffer.allocUnsafeSlow(SLAB_BYTES)))
    const bytes = this.#slabRest.subarray(0, sizeBytes)
    this.#slabRest = this.#slabRest.subarray(sizeBytes)
    return bytes
  }

  /** Reads the rows of ascending chunks, at least the first one. The backend has them: unwritten rows are not cold. */
  async #read(chunks: readonly Chunk[]): Promise<void> {
    const wanted = chunks.map((chunk) => ({ chunk, key: revisionKey(chunk.main, chunk.sub), bytes: chunk.rowBytes }))
    const last = chunks.at(-1)!
    let next = 0
    let scannedBytes = 0
    const end = revisionKey(last.main, last.sub + 1)
    const keys = wanted.map(({ key }) => key)
    for await (const slice of this.#backend.scan('key', keys[0]!, end, undefined, this.#take, keys)) {
      for (const { key, value } of slice) {
        scannedBytes += value.length
        const row = wanted[next]
        if (row === undefined || keyOf(key) !== keyOf(row.key) || value.length !== row.bytes) continue
        this.#rows.set(row.chunk.serial, new ChunkView(value))
        next++
      }
      // Bound the scan: between two wanted chunks may lie any number of rows whose deletion is not committed yet.
      if (next > 0 && scannedBytes > 2 * WINDOW_BYTES) return
    }
    const missing = chunks[next]
    if (missing !== undefined) throw missingChunkError(missing)
  }
}
