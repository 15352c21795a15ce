// Hashes over revisions, equal to etcd's for the same history.

import { crc32c } from '@node-rs/crc32'
import { combineCrc } from '../../../base/index.ts'
import type { Backend } from '../../../env/index.ts'
import type { ChunkView } from '../log/chunk.ts'
import type { KeyIndex } from '../keys/key-index.ts'
import type { Chunk } from '../log/chunk-directory.ts'
import { type Digest, digestOfChunk, digestOfRow, EMPTY_DIGEST } from '../log/digest.ts'
import type { LostPuts } from '../keys/lost-puts.ts'
import { compareRevisions } from '../revision-key.ts'
import { ReadAhead } from '../log/read-ahead.ts'
import type { RevisionLog } from '../log/revision-log.ts'
import type { Steps } from '../slices.ts'
import { CompactionSurvivors, hasSurvivorSteps } from './survivors.ts'

/** Seed of HashKV: CRC-32C of the bucket's name. */
const KEY_BUCKET = new Uint8Array([0x6b, 0x65, 0x79])

/** A step of a pass over the chunks ends after this many revisions or row bytes: about a millisecond. */
export const STEP_REVISIONS = 1000
export const STEP_BYTES = 1024 * 1024

export interface HashKvResult {
  /** CRC-32C, u32. */
  readonly hash: number
  /**
   * The hash including the puts that etcd loses (keys/lost-puts.ts); undefined when there are none. Members compare
   * this hash, because members of earlier releases include such puts.
   */
  readonly wholeHash?: number | undefined
  /** -1 when the store was never compacted. */
  readonly compactRevision: number
  readonly hashRevision: number
}

/** Selects the revisions up to the compact revision that a hash includes. Later revisions are always included. */
export interface HashRevisionFilter {
  /** The compact revision; for the hash of a compaction, the one before it. */
  readonly previous: number
  /** The revisions up to `previous` that are hashed (see `beginSteps`); undefined if the store was never compacted. */
  readonly counted: CompactionSurvivors | undefined
}

/** Computes the hash of the revisions up to `at`. Add the chunks in order, by their digests or by their rows. */
export class RevisionHasher {
  readonly #lost: LostPuts
  readonly #at: number
  readonly #filter: HashRevisionFilter
  #hash = crc32c(KEY_BUCKET)
  /** Like `#hash`, but including the puts that etcd loses (keys/lost-puts.ts). */
  #wholeHash = this.#hash

  constructor(lost: LostPuts, at: number, filter: HashRevisionFilter) {
    this.#lost = lost
    this.#at = at
    this.#filter = filter
  }

  /**
   * Returns what `chunk` adds to the hash, if that is known without its row: its whole digest, or an empty one.
   * Otherwise returns undefined. `next` is the following chunk, whose start bounds the revisions of `chunk`.
   */
  partOf(chunk: Chunk, next: Chunk | undefined): Digest | undefined {
    const { previous, counted } = this.#filter
    if (chunk.digestCount === 0 || next === undefined || next.main > this.#at) return undefined
    if (chunk.main > previous) return chunk.deadCount === 0 ? digestOfChunk(chunk) : undefined
    if (next.main > previous || this.#lost.hasBetween(chunk.main, next.main)) return undefined
    // The digest covers all revisions that are not dead, and the survivors are a subset of those. So if the counts are
    // equal, the digest covers exactly the survivors.
    const count = counted?.survivorCounts.countOf(chunk, next)
    if (count === chunk.digestCount) return digestOfChunk(chunk)
    return count === 0 ? EMPTY_DIGEST : undefined
  }

  /** Appends a digest to the hash. `whole` is the same digest including lost puts. */
  add(part: Digest, whole = part): void {
    const isSame = whole === part && this.#wholeHash === this.#hash
    this.#hash = combineCrc(this.#hash, part.crc, part.bytes)
    this.#wholeHash = isSame ? this.#hash : combineCrc(this.#wholeHash, whole.crc, whole.bytes)
  }

  /**
   * Hashes the revisions of a row that the rule selects, from position `from` on. Returns their digest, including lost
   * puts.
   */
  addRow(view: ChunkView, from = 0): Digest {
    const { previous, counted } = this.#filter
    const counts = (i: number): boolean => {
      const main = view.main(i)
      return i >= from && main <= this.#at && (main > previous || counted?.has(view, i, main, view.sub(i)) === true)
    }
    // A lost put is still part of the hash of the compaction that loses it. Only later hashes omit it.
    const isLost = (i: number): boolean => view.main(i) <= previous && this.#lost.has(view.main(i), view.sub(i))
    const whole = digestOfRow(view, counts)
    this.add(this.#lost.isEmpty ? whole : digestOfRow(view, (i) => counts(i) && !isLost(i)), whole)
    return whole
  }

  result(): HashKvResult {
    const wholeHash = this.#wholeHash === this.#hash ? undefined : this.#wholeHash
    return { hash: this.#hash, wholeHash, compactRevision: this.#filter.previous, hashRevision: this.#at }
  }
}

export interface HashedState {
  readonly index: KeyIndex
  readonly log: RevisionLog
  readonly backend: Backend
}

/** HashKV at `at`, with `compactRevision` in force. The caller keeps later compactions from starting. */
export function* hashKvSteps(state: HashedState, at: number, compactRevision: number): Steps<HashKvResult> {
  const hash = yield* beginSteps(state, at, compactRevision, false)
  yield* fillSteps(state, at, hash, () => false)
  return hash.result()
}

/** Computes the hash of a compaction at `at` without removing anything. Returns undefined if it was stopped. */
export function* compactionHashSteps(
  state: HashedState,
  at: number,
  previous: number,
  isStopped: () => boolean,
): Steps<HashKvResult | undefined> {
  const hash = yield* beginSteps(state, at, previous, true)
  yield* fillSteps(state, at, hash, isStopped)
  return isStopped() ? undefined : hash.result()
}

/**
 * Creates a hasher with etcd's rule: a revision up to `previous` is hashed only if a compaction at `at` would keep it.
 * If that compaction would keep nothing, etcd applies no filter. The hash then includes all that the compaction at
 * `previous` keeps, even if it has not finished here. For `tombstones`, see `hasSurvivorSteps`.
 */
function* beginSteps(
  { index, log }: HashedState,
  at: number,
  previous: number,
  tombstones: boolean,
): Steps<RevisionHasher> {
  let counted: CompactionSurvivors | undefined
  if (previous > 0) {
    const isFiltered = yield* hasSurvivorSteps(index, at, tombstones)
    counted = yield* CompactionSurvivors.collectSteps(index, log, isFiltered ? at : previous)
  }
  return new RevisionHasher(index.lost, at, { previous, counted })
}

function* fillSteps(
  { log, backend }: HashedState,
  at: number,
  hash: RevisionHasher,
  isStopped: () => boolean,
): Steps<void> {
  const rows = new ReadAhead(log, backend, at)
  const pass = new HashPass(log, rows, at, hash)
  log.pack()
  try {
    while (!isStopped()) {
      const fetching = pass.prepare()
      if (fetching === undefined && pass.step()) return
      yield fetching
    }
  } finally {
    yield* rows.closeSteps()
  }
}

/** A pass over the chunks that only hashes. */
class HashPass {
  readonly #log: RevisionLog
  readonly #rows: ReadAhead
  readonly #at: number
  readonly #hasher: RevisionHasher
  /** The revision to continue from. A compaction may move the chunks between two steps. */
  #main = 0
  #sub = 0

  constructor(log: RevisionLog, rows: ReadAhead, at: number, hasher: RevisionHasher) {
    this.#log = log
    this.#rows = rows
    this.#at = at
    this.#hasher = hasher
  }

  /** Returns a promise while the next row is being fetched. Call it again afterwards. */
  prepare(): Promise<void> | undefined {
    return this.#rows.prepare(this.#position(), (pos) => this.#partAt(pos) === undefined)
  }

  /** Hashes further chunks, as far as their digests or rows are there; true after the last one. */
  step(): boolean {
    let pos = this.#position()
    let chunk = this.#log.chunkAt(pos)
    for (let revisions = 0, bytes = 0; chunk !== undefined && chunk.main <= this.#at;) {
      if (revisions >= STEP_REVISIONS || bytes >= STEP_BYTES) return false
      const part = this.#partAt(pos)
      if (part === undefined) {
        const view = this.#rows.view(chunk)
        if (view === undefined) return false
        const digest = this.#hasher.addRow(view, view.seek(this.#main, this.#sub))
        // Dead revisions are never hashed. If all others were, save the digest, so that later passes can skip the row.
        if (digest.count === view.count - chunk.deadCount) chunk.setDigest(digest)
        revisions += view.count
      } else {
        this.#hasher.add(part)
        revisions++
      }
      bytes += chunk.rowBytes
      chunk = this.#log.chunkAt(++pos)
      if (chunk !== undefined) [this.#main, this.#sub] = [chunk.main, chunk.sub]
    }
    return true
  }

  #position(): number {
    return Math.max(0, this.#log.placeOf(this.#main, this.#sub) - 1)
  }

  #partAt(pos: number): Digest | undefined {
    const chunk = this.#log.chunkAt(pos)!
    // A compaction may have merged already hashed revisions into this chunk. Its digest would hash them twice.
    if (compareRevisions(chunk.main, chunk.sub, this.#main, this.#sub) < 0) return undefined
    return this.#hasher.partOf(chunk, this.#log.chunkAt(pos + 1))
  }
}

/** Hashes of finished compactions, the newest ones. */
export class CompactionHashes {
  static readonly #MAX = 10
  readonly #hashes: HashKvResult[] = []

  find(revision: number): HashKvResult | undefined {
    return this.#hashes.find(({ hashRevision }) => hashRevision === revision)
  }

  /** Returns the hashes, newest first. */
  list(): readonly HashKvResult[] {
    return this.#hashes
  }

  store(hash: HashKvResult): void {
    this.#hashes.push(hash)
    this.#hashes.sort((a, b) => b.hashRevision - a.hashRevision)
    this.#hashes.length = Math.min(this.#hashes.length, CompactionHashes.#MAX)
  }
}
