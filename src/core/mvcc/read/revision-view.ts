// The store at one revision, for evaluating a transaction's compares over ranges of any size.

import type { Key } from '../../../base/index.ts'
import { type KeyIndex, OPEN_END } from '../keys/key-index.ts'
import { type KeyRecord, KeyState } from '../keys/key-record.ts'
import { CHUNK_BYTES } from '../log/chunk.ts'
import type { LongReadQueue } from '../log/long-read-queue.ts'
import { FoundValue } from '../log/found-value.ts'
import type { RevisionLog } from '../log/revision-log.ts'
import type { Steps } from '../slices.ts'

/** Index records visited per step. */
const WALK_STEP = 512
/** A step reads at most this many values, and ends at this size. */
const VALUES_STEP = 32
const VALUES_STEP_BYTES = 256 * 1024
/** A step that reads more bytes than this, not all in memory, first waits in the `LongReadQueue`. */
const UNQUEUED_BYTES = 2 * CHUNK_BYTES

/** The revision must stay readable while the view is used: it is the newest one, or the caller has pinned it. */
export class RevisionView {
  readonly revision: number
  readonly #index: KeyIndex
  readonly #log: RevisionLog
  readonly #counts: { ranges: number }
  readonly #queue: LongReadQueue | undefined

  /** Each lookup or compare adds one to `counts.ranges`. Concurrent views take turns at large disk reads in `queue`. */
  constructor(index: KeyIndex, log: RevisionLog, revision: number, counts: { ranges: number }, queue?: LongReadQueue) {
    this.#queue = queue
    this.#counts = counts
    this.#index = index
    this.#log = log
    this.revision = revision
  }

  /** Returns the state of a key that exists. Owned. */
  lookup(key: Key): KeyState | undefined {
    this.#counts.ranges++
    const state = new KeyState()
    return this.#index.lookup(key, this.revision, state) ? state : undefined
  }

  /** Reports whether the state, borrowed, of every key of [key, end) passes `test`; undefined when there is no key. */
  *everyStateSteps(key: Key, end: Key, test: (state: KeyState) => boolean): Steps<boolean | undefined> {
    this.#counts.ranges++
    const state = new KeyState()
    let verdict: boolean | undefined
    const visit = (record: KeyRecord): void => {
      if (verdict !== false && record.lookup(this.revision, state)) verdict = test(state)
    }
    for (let from: Key | undefined = key; isBefore(from, end) && verdict !== false;) {
      from = this.#index.walk(from, end, WALK_STEP, visit)
      yield
    }
    return verdict
  }

  /** Like `everyStateSteps`, for the KeyValues. */
  *everyValueSteps(key: Key, end: Key, test: (kv: Uint8Array) => boolean): Steps<boolean | undefined> {
    this.#counts.ranges++
    const state = new KeyState()
    const mains: number[] = []
    const subs: number[] = []
    let bytes = 0
    let skipped: Key | undefined
    const visit = (record: KeyRecord): void => {
      if (!record.lookup(this.revision, state)) return
      if (bytes >= VALUES_STEP_BYTES) return void (skipped ??= record.key)
      bytes += state.sizeBytes
      mains.push(state.mod)
      subs.push(state.sub)
    }
    let verdict: boolean | undefined
    for (let from: Key | undefined = key; isBefore(from, end) && verdict !== false;) {
      mains.length = subs.length = bytes = 0
      skipped = undefined
      const next = this.#index.walk(from, end, VALUES_STEP, visit)
      from = skipped ?? next
      if (mains.length > 0) verdict = yield* this.#testSteps(mains, subs, bytes, test)
      yield
    }
    return verdict
  }

  *#testSteps(mains: number[], subs: number[], sizeBytes: number, test: (kv: Uint8Array) => boolean): Steps<boolean> {
    const log = this.#log
    const isCold = (main: number, i: number): boolean => !log.isResident(main, subs[i]!, new FoundValue(), false)
    const place = sizeBytes > UNQUEUED_BYTES && mains.some(isCold) ? this.#queue?.enter() : undefined
    try {
      if (place?.ready !== undefined) yield place.ready
      return (yield* log.readSteps(mains, subs)).every(test)
    } finally {
      place?.leave()
    }
  }
}

const isBefore = (key: Key | undefined, end: Key): key is Key => key !== undefined && (end === OPEN_END || key < end)
