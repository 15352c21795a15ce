// Decides which revisions a compaction at some revision keeps.

import { type Key, TextMap } from '../../../base/index.js'
import { FIRST_KEY, type KeyIndex, OPEN_END } from '../keys/key-index.js'
import { type KeyRecord, KeyState } from '../keys/key-record.js'
import type { Steps } from '../slices.js'

/** Keys visited between two chances to pause. */
export const WALK_STEP = 1024
const REMEMBERED_KEYS_MAX = 16_384

/**
 * The revisions that survive a compaction at `at`. Searching the history of a key takes the longer the more often it
 * has changed since, and a pass asks once for each of its revisions. So the result is remembered for keys that have
 * changed: the state at `at` is fixed.
 */
export class Survivors {
  readonly #at: number
  readonly #state = new KeyState()
  /** State at `at` by key; its `mod` is 0 when the key did not exist. */
  readonly #remembered = new TextMap<Key, KeyState>()

  constructor(at: number) {
    this.#at = at
  }

  /** Reports whether the revision is the put that is visible at `at`. Tombstones exactly at `at` survive as well. */
  has(record: KeyRecord, main: number, sub: number): boolean {
    const state = this.#stateOf(record)
    return state?.mod === main && state.sub === sub
  }

  #stateOf(record: KeyRecord): KeyState | undefined {
    const at = this.#at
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

/**
 * Reports whether a compaction at `at` keeps any revision (with `tombstones`) or any put (without) of any key. Usually
 * done at once.
 */
export function* survivorSteps(index: KeyIndex, at: number, tombstones: boolean): Steps<boolean> {
  let any = false
  let from: Key | undefined = FIRST_KEY
  while (from !== undefined && !any) {
    from = index.walk(from, OPEN_END, WALK_STEP, (record) => {
      any ||= record.survivesAny(at, tombstones)
    })
    if (from !== undefined) yield
  }
  return any
}
