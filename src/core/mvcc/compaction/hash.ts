// Hashes over revisions, equal to etcd's for the same history.

import { crc32c } from '@node-rs/crc32'
import type { Backend } from '../../../env/index.js'
import type { ChunkView } from '../log/chunk.js'
import type { KeyIndex } from '../keys/key-index.js'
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

/**
 * CRC-32C over stored revisions of chunk rows; adjacent ones take one call. Rows are borrowed for a turn, which
 * `settle` ends.
 */
export class RevisionHasher {
  #crc = crc32c(KEY_BUCKET)
  #bytes: Uint8Array | undefined
  #start = 0
  #end = 0

  /** Adds revision key and KeyValue of revision `i` of `view`. */
  add(view: ChunkView, i: number): void {
    const start = view.start(i)
    if (this.#bytes !== view.bytes || this.#end !== start) {
      this.settle()
      this.#bytes = view.bytes
      this.#start = start
    }
    this.#end = view.end(i)
  }

  /** Returns the hash so far; more may follow. */
  digest(): number {
    this.settle()
    return this.#crc
  }

  /** Hashes all borrowed rows, so that none is read after the turn. */
  settle(): void {
    if (this.#bytes !== undefined) this.#crc = crc32c(this.#bytes.subarray(this.#start, this.#end), this.#crc)
    this.#bytes = undefined
  }
}

/** `whole` also counts lost puts; undefined without any. */
export function digestsOf(hasher: RevisionHasher, whole?: RevisionHasher): Pick<HashKvResult, 'hash' | 'wholeHash'> {
  const hash = hasher.digest()
  const wholeHash = whole?.digest()
  return { hash, wholeHash: wholeHash === hash ? undefined : wholeHash }
}

export interface HashedState {
  readonly index: KeyIndex
  readonly log: RevisionLog
  readonly backend: Backend
}

/** HashKV at `at`, with `compactRevision` in force. The caller keeps later compactions from starting. */
export function* hashKvSteps(state: HashedState, at: number, compactRevision: number): Steps<HashKvResult> {
  const hash = yield* beginSteps(state.index, at, compactRevision, false)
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
  const hash = yield* beginSteps(state.index, at, previous, true)
  yield* fillSteps(state, at, hash, isStopped)
  return isStopped() ? undefined : hash.result()
}

/**
 * Of the compacted revisions, those count that survive `at`. When none does, etcd filters nothing: all count that the
 * last compaction leaves, whether or not its pass has run here. `tombstones` as in `survivorSteps`.
 */
function* beginSteps(index: KeyIndex, at: number, compactRevision: number, tombstones: boolean): Steps<KvHash> {
  if (compactRevision <= 0) return new KvHash(index, at, compactRevision, undefined)
  const isFiltered = yield* survivorSteps(index, at, tombstones)
  return new KvHash(index, at, compactRevision, yield* Survivors.collectSteps(index, isFiltered ? at : compactRevision))
}

function* fillSteps({ log, backend }: HashedState, at: number, hash: KvHash, isStopped: () => boolean): Steps<void> {
  const rows = new ReadAhead(log, backend, at)
  log.pack()
  try {
    while (!isStopped()) {
      const fetching = rows.prepare(hash.positionIn(log))
      if (fetching === undefined && hash.step(log, rows)) return
      yield fetching
    }
  } finally {
    yield* rows.closeSteps()
  }
}

class KvHash {
  readonly #index: KeyIndex
  readonly #at: number
  readonly #compactRevision: number
  /** The compacted revisions that count; undefined when there are none. */
  readonly #survivors: Survivors | undefined
  readonly #hasher = new RevisionHasher()
  readonly #whole: RevisionHasher | undefined
  /** The revision to continue from. A compaction may move the chunks between two steps. */
  #main = 0
  #sub = 0

  constructor(index: KeyIndex, at: number, compactRevision: number, survivors: Survivors | undefined) {
    this.#index = index
    this.#at = at
    this.#compactRevision = compactRevision
    this.#survivors = survivors
    this.#whole = index.lost.isEmpty ? undefined : new RevisionHasher()
  }

  result(): HashKvResult {
    return { ...digestsOf(this.#hasher, this.#whole), compactRevision: this.#compactRevision, hashRevision: this.#at }
  }

  positionIn(log: RevisionLog): number {
    return Math.max(0, log.placeOf(this.#main, this.#sub) - 1)
  }

  /** Hashes further chunks, as far as `rows` has them; true after the last one. */
  step(log: RevisionLog, rows: ReadAhead): boolean {
    let pos = this.positionIn(log)
    let chunk = log.chunkAt(pos)
    for (let revisions = 0, bytes = 0; revisions < STEP_REVISIONS && bytes < STEP_BYTES;) {
      const view = chunk !== undefined && chunk.main <= this.#at ? rows.view(chunk) : undefined
      if (view === undefined) break
      for (let i = view.seek(this.#main, this.#sub); i < view.count && view.main(i) <= this.#at; i++) this.#add(view, i)
      revisions += view.count
      bytes += view.bytes.length
      chunk = log.chunkAt(++pos)
      if (chunk !== undefined) [this.#main, this.#sub] = [chunk.main, chunk.sub]
    }
    this.#hasher.settle()
    this.#whole?.settle()
    return chunk === undefined || chunk.main > this.#at
  }

  #add(view: ChunkView, i: number): void {
    const main = view.main(i)
    const sub = view.sub(i)
    const isCompacted = main <= this.#compactRevision
    if (isCompacted && this.#survivors?.has(view, i, main, sub) !== true) return
    if (!isCompacted || !this.#index.lost.has(main, sub)) this.#hasher.add(view, i)
    this.#whole?.add(view, i)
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
