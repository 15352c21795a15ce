// Walks the keys that match a range query, in key order, a step at a time.

import type { Key } from '../../../base/index.ts'
import { type KeyIndex, nextKey, OPEN_END } from '../keys/key-index.ts'
import { type KeyRecord, KeyState } from '../keys/key-record.ts'
import type { RangeQuery } from './range.ts'

/** Most index records that one step visits: well below a millisecond. */
export const RECORDS_PER_WALK_STEP = 512

/** Takes a match, whose arguments are borrowed. Returns false to leave it for the next step. */
export type OnMatch = (record: KeyRecord, state: KeyState) => boolean

export class MatchWalk {
  /** Keys so far that exist at the revision, and those of them that pass the filters. */
  keys = 0
  matches = 0
  /** First key that was not visited; undefined at the end of the range. */
  from: Key | undefined
  readonly end: Key
  readonly #index: KeyIndex
  readonly #query: RangeQuery
  readonly #at: number
  readonly #matchesMax: number
  readonly #state = new KeyState()
  #visited = 0

  /** Ends after `matchesMax` matches. Revision `at` must stay readable. */
  constructor(index: KeyIndex, query: RangeQuery, at: number, matchesMax: number, from = query.key) {
    this.#index = index
    this.#query = query
    this.#at = at
    this.#matchesMax = matchesMax
    this.end = query.end ?? nextKey(query.key)
    this.#moveTo(from)
  }

  get isDone(): boolean {
    return this.from === undefined || this.matches >= this.#matchesMax
  }

  /**
   * Passes the next matches to `onMatch`, and returns false if it declined one. The index walk cannot stop within a
   * step, so a caller that will stop early limits the waste with `expects`: the matches it expects of the whole walk.
   */
  step(onMatch: OnMatch, expects = this.#matchesMax): boolean {
    const query = this.#query
    const state = this.#state
    const { filters, subLimit } = query
    let left: Key | undefined
    const visit = (record: KeyRecord): void => {
      if (left !== undefined || !record.lookup(this.#at, state, subLimit)) return
      if (!filters || query.admits(state)) {
        if (this.matches >= this.#matchesMax || !onMatch(record, state)) return void (left = record.key)
        this.matches++
      }
      this.keys++
    }
    // Begin with only as many records as matches are expected. If many do not match, the steps double in size.
    const records = Math.min(RECORDS_PER_WALK_STEP, Math.max(expects - this.matches, this.#visited))
    this.#visited += records
    // A read within a transaction must see the keys that its later operations delete.
    const liveAt = subLimit === Infinity ? this.#at : undefined
    const next = this.#index.walk(this.from!, this.end, records, visit, liveAt)
    this.#moveTo(left ?? next)
    return left === undefined
  }

  #moveTo(key: Key | undefined): void {
    this.from = key !== undefined && (this.end === OPEN_END || key < this.end) ? key : undefined
  }
}
