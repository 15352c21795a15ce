// Hashes over revisions, equal to etcd's for the same history.

import { crc32c } from '@node-rs/crc32'
import { combineCrc } from '../../../base/index.js'
import type { Backend } from '../../../env/index.js'
import type { ChunkView } from '../log/chunk.js'
import type { KeyIndex } from '../keys/key-index.js'
import type { Chunk } from '../log/chunk-directory.js'
import { type Digest, digestOfChunk, digestOfRow, EMPTY_DIGEST } from '../log/digest.js'
import type { LostPuts } from '../keys/lost-puts.js'
import { compareRevisions } from '../revision-key.js'
import { ReadAhead } from '../log/read-ahead.js'
import type { RevisionLog } from '../log/revision-log.js'
import type { Steps } from '../slices.js'
import { Survivors, survivorSteps } from './survivors.js'

/** Seed of HashKV: CRC-32C of the bucket's name. */
const KEY_BUCKET = new Uint8Array([0x6b, 0x65, 0x79])

/** A step of a pass over the chunks ends after this many revisions or row bytes: about a millisecond. */
export const STEP_REVISIONS = 1000
export const STEP_BYTES = 1024 * 1024

export interface HashKvResult {
  /** CRC-32C, u32. */
  readonly hash: number
  /**
   * The same with lost puts (lost-puts.ts); undefined when there are none. Members compare this one, because those of
   * earlier releases count such puts.
   */
  readonly wholeHash?: number | undefined
  /** -1 when the store was never compacted. */
  readonly compactRevision: number
  readonly hashRevision: number
}

/** Decides which compacted revisions count in a hash. All later ones do. */
export interface HashRule {
  /** The compact revision; for the hash of a compaction, the one before it. */
  readonly previous: number
  /** The revisions up to `previous` that count (see `beginSteps`); undefined when the store was never compacted. */
  readonly counted: Survivors | undefined
}

/** The hash of the revisions up to `at`. It takes the chunks in order, each by its digest or by its row. */
export class RevisionHasher {
  readonly #lost: LostPuts
  readonly #at: number
  readonly #rule: HashRule
  #hash = crc32c(KEY_BUCKET)
  /** The same with lost puts. */
  #wholeHash = this.#hash

  constructor(lost: LostPuts, at: number, rule: HashRule) {
    this.#lost = lost
    this.#at = at
    this.#rule = rule
  }

  /**
   * Returns the part of `chunk` in the hash, if that is its whole digest or nothing. Undefined when its row is needed.
   * `next` follows it in the directory, and so bounds its revisions.
   */
  partOf(chunk: Chunk, next: Chunk | undefined): Digest | undefined {
    const { previous, counted } = this.#rule
    if (chunk.digestCount === 0 || next === undefined || next.main > this.#at) return undefined
    if (chunk.main > previous) return chunk.deadCount === 0 ? digestOfChunk(chunk) : undefined
    if (next.main > previous || this.#lost.hasBetween(chunk.main, next.main)) return undefined
    // No survivor is dead, so equal numbers mean the same revisions.
    const count = counted?.census.countOf(chunk, next)
    if (count === chunk.digestCount) return digestOfChunk(chunk)
    return count === 0 ? EMPTY_DIGEST : undefined
  }

  /** `whole` also has the lost puts. */
  add(part: Digest, whole = part): void {
    const isSame = whole === part && this.#wholeHash === this.#hash
    this.#hash = combineCrc(this.#hash, part.crc, part.bytes)
    this.#wholeHash = isSame ? this.#hash : combineCrc(this.#wholeHash, whole.crc, whole.bytes)
  }

  /** Adds the revisions of a row that count, from position `from` on. Returns their digest, with lost puts. */
  addRow(view: ChunkView, from = 0): Digest {
    const { previous, counted } = this.#rule
    const counts = (i: number): boolean => {
      const main = view.main(i)
      return i >= from && main <= this.#at && (main > previous || counted?.has(view, i, main, view.sub(i)) === true)
    }
    // The compaction that loses a put still hashes it.
    const isLost = (i: number): boolean => view.main(i) <= previous && this.#lost.has(view.main(i), view.sub(i))
    const whole = digestOfRow(view, counts)
    this.add(this.#lost.isEmpty ? whole : digestOfRow(view, (i) => counts(i) && !isLost(i)), whole)
    return whole
  }

  result(): HashKvResult {
    const wholeHash = this.#wholeHash === this.#hash ? undefined : this.#wholeHash
    return { hash: this.#hash, wholeHash, compactRevision: this.#rule.previous, hashRevision: this.#at }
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

/** Returns the hash that the pass of a compaction at `at` makes, without that pass; undefined once `isStopped`. */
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
 * Of the compacted revisions, those count that survive `at`. When none does, etcd filters nothing: all count that the
 * last compaction leaves, whether or not its pass has run here. `tombstones` as in `survivorSteps`.
 */
function* beginSteps(
  { index, log }: HashedState,
  at: number,
  previous: number,
  tombstones: boolean,
): Steps<RevisionHasher> {
  let counted: Survivors | undefined
  if (previous > 0) {
    const isFiltered = yield* survivorSteps(index, at, tombstones)
    counted = yield* Survivors.collectSteps(index, log, isFiltered ? at : previous)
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
        // No dead revision counts, so these are all the others.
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
    // A compaction may have merged hashed revisions with later ones.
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
