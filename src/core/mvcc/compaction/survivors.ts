// Decides which revisions a compaction at some revision keeps.

import { type Key, TextMap } from '../../../base/index.ts'
import { KeyValueView } from '../../../proto/index.ts'
import { SurvivorCounts } from './survivor-counts.ts'
import type { RevisionLog } from '../log/revision-log.ts'
import type { ChunkView } from '../log/chunk.ts'
import { FIRST_KEY, type KeyIndex, OPEN_END } from '../keys/key-index.ts'
import { type KeyRecord, KeyState } from '../keys/key-record.ts'
import type { Steps } from '../slices.ts'

/** Keys visited between two chances to pause. */
export const KEYS_PER_WALK_STEP = 1024
const REMEMBERED_KEYS_MAX = 16_384
/**
 * Bits in one block of the survivor bitmap. A block covers this many consecutive main revisions for one sub revision.
 * Sub revisions from this number on are not in the bitmap.
 */
const BLOCK_BITS = 1024
const BLOCK_BYTES = BLOCK_BITS / 8
/** Size limits of the bitmap: about 3 bytes per key, so that a compaction can run when the index is at its limit. */
const BLOCKS_MIN = 1024
const BLOCKS_MAX = 128 * 1024
const KEYS_PER_BLOCK = 64

/**
 * The puts that are visible at `at`, and so survive a compaction there. A pass over the chunks asks for each revision,
 * in an order unlike that of the keys. So one walk of the index sets a bit for each survivor, in blocks that exist only
 * where there is one. If the survivors are too scattered for the blocks, the others are searched by their keys.
 */
export class CompactionSurvivors {
  readonly at: number
  /** Number of survivors in each chunk. */
  readonly survivorCounts: SurvivorCounts
  readonly #index: KeyIndex
  readonly #blocksMax: number
  /** Offset of each block in `#bits`, keyed by `blockOf`. A block that exists has the bits of all its survivors. */
  readonly #blocks = new Map<number, number>()
  readonly #bits: Uint8Array
  #isComplete = true
  readonly #kv = new KeyValueView()
  readonly #state = new KeyState()
  /**
   * Caches the state at `at` of keys that have changed since; `mod` is 0 if the key did not exist. Otherwise a pass
   * would search a key's long history again for each revision in it.
   */
  readonly #remembered = new TextMap<Key, KeyState>()

  private constructor(index: KeyIndex, survivorCounts: SurvivorCounts, at: number, blocksMax: number) {
    this.survivorCounts = survivorCounts
    this.at = at
    this.#index = index
    this.#blocksMax = blocksMax
    this.#bits = new Uint8Array(blocksMax * BLOCK_BYTES)
  }

  /** Finds the survivors in one walk of the index. Revision `at` must stay readable while the result is used. */
  static *collectSteps(
    index: KeyIndex,
    log: RevisionLog,
    at: number,
    blocksMax = Math.min(BLOCKS_MIN + Math.floor(index.size / KEYS_PER_BLOCK), BLOCKS_MAX),
  ): Steps<CompactionSurvivors> {
    const survivors = new CompactionSurvivors(index, yield* SurvivorCounts.beginSteps(log), at, blocksMax)
    const state = new KeyState()
    const visit = (record: KeyRecord): void => {
      if (record.lookup(at, state)) survivors.#add(state.mod, state.sub)
    }
    for (let from: Key | undefined = FIRST_KEY; from !== undefined;) {
      from = index.walk(from, OPEN_END, KEYS_PER_WALK_STEP, visit)
      if (from !== undefined) yield
    }
    return survivors
  }

  /** Reports whether entry `i` of `view`, with revision (main, sub), is a put that survives. */
  has(view: ChunkView, i: number, main: number, sub: number): boolean {
    const offset = sub < BLOCK_BITS ? this.#blocks.get(blockOf(main, sub)) : undefined
    const bit = main % BLOCK_BITS
    if (offset !== undefined) return (this.#bits[offset + (bit >> 3)]! & (1 << (bit & 7))) !== 0
    if (view.tombstone(i) || (this.#isComplete && sub < BLOCK_BITS)) return false
    const record = this.#index.get(this.#kv.load(view.bytes, view.valueStart(i), view.end(i)).key())
    const state = record && this.#stateOf(record)
    return state?.mod === main && state.sub === sub
  }

  #add(main: number, sub: number): void {
    this.survivorCounts.add(main, sub)
    if (sub >= BLOCK_BITS) return
    const blocks = this.#blocks
    let offset = blocks.get(blockOf(main, sub))
    if (offset === undefined) {
      if (blocks.size === this.#blocksMax) return void (this.#isComplete = false)
      blocks.set(blockOf(main, sub), (offset = blocks.size * BLOCK_BYTES))
    }
    const bit = main % BLOCK_BITS
    this.#bits[offset + (bit >> 3)]! |= 1 << (bit & 7)
  }

  #stateOf(record: KeyRecord): KeyState | undefined {
    const { at } = this
    const changedAt = record.live ? record.main : record.deletedAt
    if (changedAt <= at) return record.lookup(at, this.#state) ? this.#state : undefined
    let state = this.#remembered.get(record.key)
    if (state === undefined) {
      if (this.#remembered.size >= REMEMBERED_KEYS_MAX) this.#remembered.clear()
      state = new KeyState()
      record.lookup(at, state)
      this.#remembered.set(record.key, state)
    }
    return state
  }
}

const blockOf = (main: number, sub: number): number => main - (main % BLOCK_BITS) + sub

/**
 * Reports whether a compaction at `at` keeps any revision (with `tombstones`) or any put (without) of any key. Usually
 * done at once.
 */
export function* hasSurvivorSteps(index: KeyIndex, at: number, tombstones: boolean): Steps<boolean> {
  let any = false
  let from: Key | undefined = FIRST_KEY
  while (from !== undefined && !any) {
    from = index.walk(from, OPEN_END, KEYS_PER_WALK_STEP, (record) => {
      any ||= record.survivesAny(at, tombstones)
    })
    if (from !== undefined) yield
  }
  return any
}
