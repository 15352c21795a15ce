// Reads changes in revision order, for watchers that catch up.

import { copyBytes } from '../base/index.js'
import { encodeDeletion, KeyValueView } from '../proto/index.js'
import { Change } from './change.js'
import type { RevisionLog } from './revision-log.js'
import type { HistoryReader } from './watch/index.js'

/** Size of changes at which a slice ends. */
const SLICE_BYTES = 1024 * 1024

/**
 * Reads changes with from <= main <= to. Changes that a compaction removes first are skipped silently: the caller
 * checks the compact revision between slices.
 */
export class LogReader implements HistoryReader {
  readonly #log: RevisionLog
  readonly #to: number
  readonly #kv = new KeyValueView()
  #main: number
  #sub = 0
  #done = false

  constructor(log: RevisionLog, from: number, to: number) {
    this.#log = log
    this.#main = from
    this.#to = to
  }

  next(limit: number): readonly Change[] | undefined {
    const changes: Change[] = []
    let bytes = 0
    this.#log.pack()
    while (!this.#done && changes.length < limit && bytes < SLICE_BYTES) {
      const place = this.#log.seek(this.#main, this.#sub)
      if (place === undefined || place.view.main(place.i) > this.#to) {
        this.#done = true
        break
      }
      const { view } = place
      // Changes outlive the turn and rows do not, so the changes of one row share a copy.
      const first = view.start(place.i)
      const copy = copyBytes(view.bytes.subarray(first, view.end(view.count - 1)))
      for (let { i } = place; i < view.count && changes.length < limit; i++) {
        const main = view.main(i)
        if (main > this.#to) break
        const sub = view.sub(i)
        changes.push(this.#change(copy, view.valueStart(i) - first, view.end(i) - first, view.tombstone(i), main, sub))
        bytes += view.end(i) - view.start(i)
        this.#main = main
        this.#sub = sub + 1
      }
    }
    return this.#done && changes.length === 0 ? undefined : changes
  }

  all(): Change[] {
    const changes: Change[] = []
    for (let slice = this.next(1024); slice !== undefined; slice = this.next(1024)) changes.push(...slice)
    return changes
  }

  #change(bytes: Uint8Array, start: number, end: number, tombstone: boolean, main: number, sub: number): Change {
    const kv = this.#kv.load(bytes, start, end)
    const key = kv.key()
    if (tombstone) return new Change(key, 'delete', main, sub, encodeDeletion(key, main), 0)
    return new Change(key, 'put', main, sub, bytes.subarray(start, end), kv.createRevision)
  }
}
