// One watcher of a stream, and the index that finds the watchers of a key.

import { type Key, TextMap } from '../../../base/index.js'
import { type SharedWatchResponse, etcdserverpb } from '../../../proto/index.js'
import { IntervalSets, type RangeEnd } from './interval-sets.js'
import type { Hold } from './retained-history.js'
import { placeOf } from './shared-responses.js'
import type { Change } from './source.js'

/** Source of a watcher's next event. Each state names the one collection that holds the watcher. */
export const WatcherState = {
  /** Receives events from the fan-out. Held by the hub's group of synced watchers. */
  synced: 0,
  /** Reads history; waits in the queue of the catch-up, among its arrivals, or for a tick (registry.ts). */
  queued: 1,
  /** Reads history; the running pass of the catch-up collects its events. */
  passing: 2,
  /** Reads history once its stream drains, or has memory. Held by the stream. */
  parked: 3,
  /** Cancelled: a compaction removed events that it still needed. Only its id remains in use. */
  compacted: 4,
  closed: 5,
  /** Waits for the response with its next revision. Held by large-revisions.ts. */
  large: 6,
} as const
export type WatcherState = (typeof WatcherState)[keyof typeof WatcherState]

/** The stream, as its watchers see it. */
export interface EventStream {
  /** Whether the client does not keep up, or is gone: no events are sent then, so none pile up. */
  readonly full: boolean
  readonly closed: boolean
  /** Watchers of this stream in state `parked`. */
  readonly parked: Set<Watcher>
  /** Number of its watchers in state `synced`. */
  syncedCount: number
  /** Part of the sink's buffered bytes that large responses have not produced yet. */
  unpulledBytes: number
  /** Number of its large responses that are not sent completely. */
  largeCount: number
  /** Reports whether there is memory for an event. Otherwise the stream's parked watchers continue when there is. */
  claim(watcher: Watcher, sizeBytes: number): boolean
  /** Cancels a watcher whose permission is gone, and returns false for it. */
  confirm(watcher: Watcher): boolean
  sendEvents(watcher: Watcher, header: etcdserverpb.ResponseHeader, events: Uint8Array[]): void
  sendShared(watcher: Watcher, response: SharedWatchResponse): void
  sendLarge(watcher: Watcher, response: etcdserverpb.WatchResponse, count: number): void
  sendCompacted(watcher: Watcher, compactRevision: number): void
}

/** Events collected for one response. */
export class EventBatch {
  readonly firstRevision: number
  lastRevision: number
  /** Position in `events` of the first event of `lastRevision`. */
  lastRevisionAt = 0
  /** Size of the events before that position. */
  earlierBytes = 0
  revisions = 1
  sizeBytes = 0
  readonly events: Uint8Array[] = []

  constructor(revision: number) {
    this.firstRevision = revision
    this.lastRevision = revision
  }
}

/** Keys of a watch: one key, or `[lo, hi)` with `hi` undefined for everything from `lo`. */
export interface WatchRange {
  readonly lo: Key
  readonly hi: RangeEnd
  readonly single: boolean
}

export class Watcher {
  readonly stream: EventStream
  readonly id: bigint
  /** Cache slot of responses to this id (shared-responses.ts). */
  readonly place: number
  readonly range: WatchRange
  /** Revision that the client asked for; 0 means from now on. */
  readonly startRevision: number
  readonly prevKv: boolean
  readonly noPut: boolean
  readonly noDelete: boolean
  readonly fragment: boolean
  readonly progressNotify: boolean
  state: WatcherState = WatcherState.closed
  /**
   * No event below this revision will be sent any more. Everything below it was sent; a synced watcher may have
   * received more (fan-out.ts).
   */
  nextRevision: number
  /** Set by events, cleared by a tick of the progress timer, which then skips one progress notice. */
  gotEvents = false
  /** Set for a watcher that begins in the past, until its first pass (resuming.ts). */
  isNew = false
  /** Keeps the history of a watcher that was delayed or parked, until it is synced again. */
  hold: Hold | undefined = undefined
  /** Events collected by the running pass; only set while `passing`. */
  batch: EventBatch | undefined = undefined
  /** The user who created the watcher; undefined while authentication was off. */
  user: string | undefined = undefined
  /** The hub's `permissionEpoch` in which the permission was checked last. */
  permissionEpoch = 0

  constructor(
    stream: EventStream,
    id: bigint,
    range: WatchRange,
    nextRevision: number,
    request: etcdserverpb.WatchCreateRequest,
  ) {
    this.stream = stream
    this.id = id
    this.place = placeOf(id)
    this.range = range
    this.startRevision = request.startRevision
    this.prevKv = request.prevKv
    this.noPut = request.filters.includes(etcdserverpb.FilterType.NOPUT)
    this.noDelete = request.filters.includes(etcdserverpb.FilterType.NODELETE)
    this.fragment = request.fragment
    this.progressNotify = request.progressNotify
    this.nextRevision = nextRevision
  }

  /** A number below 8 that is equal for watchers that receive the same events from the same changes. */
  get eventOptions(): number {
    return (this.prevKv ? 1 : 0) + (this.noPut ? 2 : 0) + (this.noDelete ? 4 : 0)
  }
}

/** A watcher, or several with equal events. */
export type Receiver = Pick<Watcher, 'range' | 'prevKv' | 'noPut' | 'noDelete' | 'nextRevision'>

/** Reports whether a change within the range of `receiver` is an event for it. */
export const receives = (receiver: Receiver, { main, kind }: Change): boolean =>
  main >= receiver.nextRevision && !(kind === 'put' ? receiver.noPut : receiver.noDelete)

/**
 * Watchers by key and range: finding those of a key costs a map lookup, and O(log ranges) per range that contains it.
 */
export class WatcherGroup<R extends Receiver = Watcher> {
  readonly #keys = new TextMap<Key, Set<R>>()
  readonly #ranges = new IntervalSets<R>()
  #size = 0
  #prevKvCount = 0

  get size(): number {
    return this.#size
  }

  /** Adds a watcher, which must not be in the group. */
  add(watcher: R): void {
    const { lo, hi, single } = watcher.range
    this.#size++
    if (watcher.prevKv) this.#prevKvCount++
    if (!single) {
      this.#ranges.add(lo, hi, watcher)
      return
    }
    const watchers = this.#keys.get(lo)
    if (watchers === undefined) this.#keys.set(lo, new Set([watcher]))
    else watchers.add(watcher)
  }

  delete(watcher: R): boolean {
    const { lo, hi, single } = watcher.range
    const deleted = single ? this.#deleteSingle(lo, watcher) : this.#ranges.delete(lo, hi, watcher)
    if (deleted) this.#size--
    if (deleted && watcher.prevKv) this.#prevKvCount--
    return deleted
  }

  /** Returns the sets of watchers of `key`, in `into`. They are live: watchers may be deleted during the iteration. */
  matching(key: Key, into: Set<R>[] = []): Set<R>[] {
    while (into.length > 0) into.pop()
    const watchers = this.#keys.get(key)
    if (watchers !== undefined) into.push(watchers)
    if (this.#ranges.ranges > 0) this.#ranges.stab(key, into)
    return into
  }

  /** Reports whether a watcher wants the previous value of `change`. */
  needsPrevious(change: Change): boolean {
    if (this.#prevKvCount === 0) return false
    for (const watchers of this.matching(change.key))
      for (const watcher of watchers) if (watcher.prevKv && receives(watcher, change)) return true
    return false
  }

  #deleteSingle(key: Key, watcher: R): boolean {
    const watchers = this.#keys.get(key)
    if (watchers?.delete(watcher) !== true) return false
    if (watchers.size === 0) this.#keys.delete(key)
    return true
  }
}
