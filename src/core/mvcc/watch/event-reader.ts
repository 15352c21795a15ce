// Reads events from history one by one, and never waits for the disk: cold rows and previous values are fetched.

import { SharedEvent } from './event.js'
import type { RetainedHistory } from './retained-history.js'
import type { Change, HistoryReader, KeyFilter } from './source.js'

/** Changes read from the history at once. */
const SLICE_CHANGES = 256

/** Reads on when a snapshot replaces the store. The caller stops once the floor has passed its position. */
export class EventReader {
  readonly #history: RetainedHistory
  readonly #to: number
  readonly #needsPrevious: (change: Change) => boolean
  readonly #isWanted: KeyFilter | undefined
  /** Position of the first change that is not in `#slice`. */
  #main: number
  #sub: number
  #reader: HistoryReader | undefined
  #epoch = -1
  /** Events that were read and not returned yet, last one first. */
  #slice: SharedEvent[] = []

  /** Reads from change `sub` of revision `from` to the end of revision `to`. `isWanted` as in `WatchSource.history`. */
  constructor(
    history: RetainedHistory,
    from: number,
    sub: number,
    to: number,
    needsPrevious: (change: Change) => boolean,
    isWanted?: KeyFilter,
  ) {
    this.#history = history
    this.#main = from
    this.#sub = sub
    this.#to = to
    this.#needsPrevious = needsPrevious
    this.#isWanted = isWanted
  }

  /**
   * Returns the next event, with its previous value if that is needed; undefined after the last. A promise: call again
   * when it has resolved.
   */
  next(): SharedEvent | Promise<void> | undefined {
    while (this.#slice.length === 0) {
      if (this.#epoch !== this.#history.epoch) this.#open()
      const changes = this.#reader!.next(SLICE_CHANGES)
      if (changes === undefined || changes instanceof Promise) return changes
      const last = changes.at(-1)
      if (last === undefined) continue
      this.#main = last.main
      this.#sub = last.sub + 1
      this.#slice = changes.map((change) => new SharedEvent(change)).reverse()
    }
    const event = this.#slice.at(-1)!
    if (this.#needsPrevious(event.change) && !event.loadPrevious(this.#history)) return this.#fetch()
    return this.#slice.pop()
  }

  #open(): void {
    this.#epoch = this.#history.epoch
    this.#reader = this.#history.source.history(this.#main, this.#to, this.#sub, this.#isWanted)
  }

  async #fetch(): Promise<void> {
    const events = this.#slice.filter((event) => event.lacksPrevious && this.#needsPrevious(event.change)).reverse()
    const kvs = await this.#history.source.fetchPrevious(events.map(({ change }) => change))
    kvs.forEach((kv, i) => events[i]!.setPrevious(kv))
  }
}
