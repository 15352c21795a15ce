// The history as the hub may read it. A watcher that is behind must not lose events to a compaction, so holds keep the
// compaction from removing anything. Holds with the same cause share one pin, and end when it expires.

import type { ExpiryCause, PinHolder } from '../read/read-pins.js'
import type { WatchSource } from './source.js'

/**
 * Cause of a watcher's delay. For `hub`, a compaction waits. For `client`, it responds at once, and removes the
 * revisions later (../compaction/postponement.ts).
 */
export type HoldCause = 'hub' | 'client'

/** Distinct revisions that are held for one cause. Beyond it, holders share a hold on an earlier revision. */
export const HOLDS_MAX = 1024

/** Keeps the state at `revision` and all later changes readable while `count` is positive. */
export class Hold {
  readonly cause: HoldCause
  revision: number
  /** Number of holders; 0 once the hold has expired. */
  count = 0

  constructor(cause: HoldCause, revision: number) {
    this.cause = cause
    this.revision = revision
  }
}

export class RetainedHistory {
  source: WatchSource
  /** Changes when `source` shows another store. */
  epoch = 0
  readonly #holds = { hub: new Holds(this, 'hub'), client: new Holds(this, 'client') }
  #closed = false

  constructor(source: WatchSource) {
    this.source = source
  }

  /**
   * Oldest revision that can be read: the compact revision, or the lowest held one if that is lower. Never decreases.
   */
  get floor(): number {
    const { hub, client } = this.#holds
    return this.#closed ? Infinity : Math.min(this.source.compactRevision, hub.lowest, client.lowest)
  }

  /** Reports whether a reader with `hold` may go on at `revision`. The holds of others do not count. */
  has(revision: number, hold: Hold | undefined): boolean {
    return revision >= (hold !== undefined && hold.count > 0 ? this.floor : this.source.compactRevision)
  }

  /** Holds `revision`, or the floor if that is higher. */
  hold(revision: number, cause: HoldCause = 'hub'): Hold {
    const at = Math.max(revision, this.floor)
    return this.#closed ? new Hold(cause, at) : this.#holds[cause].add(at)
  }

  release(hold: Hold | undefined): void {
    if (hold !== undefined && hold.count > 0 && --hold.count === 0) this.#holds[hold.cause].delete(hold)
  }

  /** Continues on a store from a snapshot, in which nothing is held. */
  replace(source: WatchSource): void {
    this.#expireAll()
    this.source = source
    this.epoch++
  }

  /** Ends all holds and all reading. */
  close(): void {
    this.#closed = true
    this.#expireAll()
  }

  #expireAll(): void {
    for (const holds of Object.values(this.#holds)) holds.onExpired('close', Infinity)
  }
}

/** The holds with one cause. */
class Holds implements PinHolder {
  readonly postpones: boolean
  /** Revision of the lowest hold, which is pinned in the store. */
  lowest = Infinity
  readonly #history: { readonly source: WatchSource }
  readonly #cause: HoldCause
  /** Ascending by revision. */
  readonly #sorted: Hold[] = []
  #unpin: (() => void) | undefined

  constructor(history: { readonly source: WatchSource }, cause: HoldCause) {
    this.#history = history
    this.#cause = cause
    this.postpones = cause === 'client'
  }

  add(revision: number): Hold {
    const sorted = this.#sorted
    const pos = this.#countBelow(revision + 1)
    let hold = sorted[Math.max(0, pos - 1)]
    if (hold === undefined || (hold.revision !== revision && sorted.length < HOLDS_MAX))
      sorted.splice(pos, 0, (hold = new Hold(this.#cause, revision)))
    hold.revision = Math.min(hold.revision, revision)
    hold.count++
    this.#pinLowest()
    return hold
  }

  delete(hold: Hold): void {
    this.#sorted.splice(this.#countBelow(hold.revision), 1)
    this.#pinLowest()
  }

  onExpired(_cause: ExpiryCause, revision: number): void {
    for (const hold of this.#sorted.splice(0, this.#countBelow(revision))) hold.count = 0
    this.#pinLowest()
  }

  #countBelow(revision: number): number {
    let [lo, hi] = [0, this.#sorted.length]
    while (lo < hi) {
      const middle = (lo + hi) >> 1
      if (this.#sorted[middle]!.revision < revision) lo = middle + 1
      else hi = middle
    }
    return lo
  }

  #pinLowest(): void {
    const revision = this.#sorted[0]?.revision ?? Infinity
    if (revision === this.lowest) return
    const unpin = this.#unpin
    this.lowest = revision
    // The new pin comes first: without any, a waiting compaction would start.
    this.#unpin = revision === Infinity ? undefined : this.#history.source.pinHistory(revision, this)
    unpin?.()
  }
}
