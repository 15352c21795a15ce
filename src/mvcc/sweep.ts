// One compaction's pass over the chunks: hashes their revisions, drops dead chunks, rewrites half-dead and small ones.

import { KeyValueView } from '../proto/index.js'
import { Chunk } from './chunk-directory.js'
import {
  CHUNK_BYTES,
  CHUNK_ENTRY_BYTES,
  ChunkBuilder,
  type ChunkView,
  isDead,
  markDead,
  SMALL_CHUNK_BYTES,
} from './chunk.js'
import { type HashKvResult, RevisionHasher, digestsOf } from './hash.js'
import type { KeyIndex } from './key-index.js'
import type { RevisionLog } from './revision-log.js'

/** Row bytes after which a step ends, however few revisions they hold: about a millisecond. */
const STEP_BYTES = 1024 * 1024

/** Result of the pass for one chunk. */
interface Verdict {
  readonly dead: Uint8Array
  readonly deadCount: number
  readonly deadBytes: number
}

/**
 * Processes the rows at or below `at`. The index is pruned only after the pass, since it tells which revisions the
 * compaction keeps. The pass goes upwards, so that after a crash no put is visible whose tombstone was removed.
 */
export class Sweep {
  readonly #index: KeyIndex
  readonly #log: RevisionLog
  readonly #at: number
  readonly #previous: number
  /** Whether the hash is filtered: some revision at or below `at` stays. */
  readonly #filtered: boolean
  readonly #hasher = new RevisionHasher()
  /** Also counts lost puts; undefined without any. */
  readonly #whole: RevisionHasher | undefined
  /** Sub revisions of lost puts that stay, by main revision. */
  readonly #lost = new Map<number, number[]>()
  readonly #kv = new KeyValueView()
  /** Position of the next chunk. Only passes move chunks, and passes run one after the other. */
  #pos = 0
  #removed = 0
  /** Number of revisions that the pass has looked at. */
  visited = 0

  constructor(index: KeyIndex, log: RevisionLog, at: number, previous: number, filtered: boolean) {
    this.#index = index
    this.#log = log
    this.#at = at
    this.#previous = previous
    this.#filtered = filtered
    if (index.lost.size > 0) this.#whole = new RevisionHasher()
  }

  /** Number of revisions removed by the pass so far. */
  get removed(): number {
    return this.#removed
  }

  /** Returns etcd's hash of this compaction; valid when the pass is over. */
  hash(): HashKvResult {
    return { ...digestsOf(this.#hasher, this.#whole), compactRevision: this.#previous, hashRevision: this.#at }
  }

  /** Tells whether the pass has kept a lost put. */
  readonly keepsLost = (main: number, sub: number): boolean => this.#lost.get(main)?.includes(sub) === true

  /** Processes up to about `revisionsMax` further revisions; true when the pass is over. */
  step(revisionsMax: number): boolean {
    this.#log.pack()
    const rewrite = new Rewrite(this.#log)
    const visitedMax = this.visited + revisionsMax
    let bytes = 0
    let chunk = this.#log.chunkAt(this.#pos)
    while (chunk !== undefined && chunk.main <= this.#at && this.visited < visitedMax && bytes < STEP_BYTES) {
      const view = this.#log.view(chunk, false)
      const verdict = this.#judge(view)
      this.#removed += verdict.deadCount - chunk.deadCount
      if (this.#isWorthRewriting(chunk, view, verdict)) {
        rewrite.take(chunk, view, verdict)
        this.#pos++
      } else {
        this.#pos = rewrite.finish(this.#pos) + 1
        if (verdict.deadCount > chunk.deadCount) this.#log.setDead(chunk, verdict.deadCount, verdict.dead)
      }
      this.visited += view.count
      bytes += view.bytes.length
      chunk = this.#log.chunkAt(this.#pos)
    }
    // Finish the rewrite before each pause: the newest chunk may be extended meanwhile, and rows are borrowed only for
    // the turn.
    this.#pos = rewrite.finish(this.#pos)
    this.#hasher.settle()
    this.#whole?.settle()
    const isOver = chunk === undefined || chunk.main > this.#at
    if (isOver) this.#log.endReplacing()
    return isOver
  }

  #judge(view: ChunkView): Verdict {
    const dead = new Uint8Array((view.count + 7) >> 3)
    let deadCount = 0
    let deadBytes = 0
    for (let i = 0; i < view.count; i++) {
      const main = view.main(i)
      if (main > this.#at) break
      const sub = view.sub(i)
      const record = this.#index.get(this.#kv.load(view.bytes, view.valueStart(i), view.end(i)).key())
      const available = record?.isAvailable(this.#at, main, sub) ?? false
      const existed = main > this.#previous || (this.#filtered ? available : (record?.contains(main, sub) ?? false))
      const isLost = this.#index.lost.has(main, sub)
      if (existed && !(main === this.#previous && view.tombstone(i))) {
        // The compaction that loses a put still hashes it.
        if (!isLost || main > this.#previous) this.#hasher.add(view, i)
        this.#whole?.add(view, i)
      }
      if (isLost && available) this.#lost.set(main, [...(this.#lost.get(main) ?? []), sub])
      if (available) continue
      markDead(dead, i)
      deadCount++
      deadBytes += view.end(i) - view.start(i)
    }
    return { dead, deadCount, deadBytes }
  }

  #isWorthRewriting(chunk: Chunk, view: ChunkView, { deadBytes }: Verdict): boolean {
    if (deadBytes * 2 >= view.end(view.count - 1) - view.start(0)) return true
    // The newest chunk is still being extended.
    return chunk.rowBytes < SMALL_CHUNK_BYTES && this.#log.chunkAt(this.#pos + 1) !== undefined
  }
}

/** Merges a run of adjacent chunks into fewer, fuller ones. */
class Rewrite {
  readonly #log: RevisionLog
  readonly #builder = new ChunkBuilder()
  #sources: Chunk[] = []
  #results: Chunk[] = []
  #open: Chunk | undefined
  #gone = 0

  constructor(log: RevisionLog) {
    this.#log = log
  }

  /** Adds the chunk right after the previous one. */
  take(chunk: Chunk, view: ChunkView, { dead, deadCount }: Verdict): void {
    this.#sources.push(chunk)
    this.#gone += deadCount
    for (let i = 0; i < view.count; i++) {
      if (isDead(dead, i)) continue
      const bytes = view.end(i) - view.start(i) + CHUNK_ENTRY_BYTES
      if (this.#open !== undefined && this.#builder.rowBytes + bytes > CHUNK_BYTES) this.#close(this.#open)
      this.#open ??= new Chunk(view.main(i), view.sub(i))
      this.#builder.add(view.bytes, view.start(i), view.end(i), view.tombstone(i))
    }
  }

  /** Ends the run before `pos`, inserts the new chunks and returns the position after them. */
  finish(pos: number): number {
    const sources = this.#sources
    if (sources.length === 0) return pos
    const changed = sources.length > 1 || this.#gone > 0
    if (changed) {
      if (this.#open !== undefined) this.#close(this.#open)
      this.#log.replace(pos - sources.length, sources.length, this.#results)
      pos += this.#results.length - sources.length
    }
    this.#builder.clear()
    this.#open = undefined
    this.#sources = []
    this.#results = []
    this.#gone = 0
    return pos
  }

  #close(chunk: Chunk): void {
    this.#log.setRow(chunk, this.#builder.build(this.#log.takeRow))
    this.#results.push(chunk)
    this.#open = undefined
  }
}
