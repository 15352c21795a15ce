// The history as the hub may read it. A watcher that the hub itself delays must not lose events to a compaction that
// follows at once, so holds keep the compaction from removing anything. They share one pin, and end when it expires.

import type { ExpiryCause, PinHolder } from '../read/read-pins.js'
import type { WatchSource } from './source.js'

/** Keeps the state at `revision` and all later changes readable while `count` is positive. */
export class Hold {
  readonly revision: number
  /** Number of holders; 0 once the hold has expired. */
  count = 0

  constructor(revision: number) {
    this.revision = revision
  }
}

export class RetainedHistory implements PinHolder {
  source: WatchSource
  /** Changes when `source` shows another store. */
  epoch = 0
  readonly #holds = new Map<number, Hold>()
  /** Revision of the lowest hold, which is pinned in the store. */
  #lowest = Infinity
  #unpin: (() => void) | undefined
  #closed = false

  constructor(source: WatchSource) {
    this.source = source
  }

  /** Takes the part of the compact revision for reads. It never decreases. */
  get floor(): number {
    return this.#closed ? Infinity : Math.min(this.source.compactRevision, this.#lowest)
  }

  /** Holds `revision`, or the floor if that is higher. */
  hold(revision: number): Hold {
    const at = Math.max(revision, this.floor)
    const hold = this.#holds.get(at) ?? new Hold(at)
    if (this.#closed) return hold
    if (hold.count++ === 0) this.#holds.set(at, hold)
    if (at < this.#lowest) this.#pinLowest(at)
    return hold
  }

  release(hold: Hold | undefined): void {
    if (hold === undefined || hold.count === 0 || --hold.count > 0) return
    this.#holds.delete(hold.revision)
    if (hold.revision === this.#lowest) this.#expireBelow(-Infinity)
  }

  onExpired(_cause: ExpiryCause, revision: number): void {
    this.#expireBelow(revision)
  }

  /** Continues on a store from a snapshot, in which nothing is held. */
  replace(source: WatchSource): void {
    this.#expireBelow(Infinity)
    this.source = source
    this.epoch++
  }

  /** Ends all holds and all reading. */
  close(): void {
    this.#closed = true
    this.#expireBelow(Infinity)
  }

  #expireBelow(revision: number): void {
    let lowest = Infinity
    for (const hold of this.#holds.values()) {
      if (hold.revision >= revision) lowest = Math.min(lowest, hold.revision)
      else {
        hold.count = 0
        this.#holds.delete(hold.revision)
      }
    }
    this.#pinLowest(lowest)
  }

  #pinLowest(revision: number): void {
    const unpin = this.#unpin
    this.#lowest = revision
    // The new pin comes first: without any, a waiting compaction would start.
    this.#unpin = revision === Infinity ? undefined : this.source.pinHistory(revision, this)
    unpin?.()
  }
}
