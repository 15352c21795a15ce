// The watch hub: takes every committed transaction from apply and sends each watcher its events, live or from history.
//
// It never blocks and owns no timer. Its owner calls `publish` for each new revision, and `tick` for
// all that depends on time.
// No call does work that grows with the number of watchers or the size of a revision: the scheduler runs the rest.

import { type Key, invariant } from '../../../base/index.js'
import type { Random, Steps } from '../../../env/index.js'
import { DEFAULT_CATCH_UP_LIMITS } from './catch-up.js'
import { UNITS_PER_EVENT } from './cost.js'
import { FanOut } from './fan-out.js'
import { type RegistryOptions, type WatchHubLimits, WatcherRegistry } from './registry.js'
import type { Change, WatchSource } from './source.js'
import { HubStream, type WatchSink } from './stream.js'
import { WatcherState } from './watcher.js'

export const DEFAULT_WATCH_LIMITS: WatchHubLimits = {
  ...DEFAULT_CATCH_UP_LIMITS,
  watchersMax: 1_000_000,
  controlWhileFullMax: 65_536,
  backlogBytes: 256 << 20,
  stepUnits: 64,
}

export interface WatchHubOptions extends RegistryOptions {
  readonly random: Random
  /** Period of progress notices; at least 100 ms. Each stream adds less than a tenth at random. */
  readonly progressIntervalMs: number
  /** Overrides of `DEFAULT_WATCH_LIMITS`. */
  readonly limits?: Partial<WatchHubLimits>
}

/** The watchers of one stream. */
export interface StreamLag {
  readonly sink: WatchSink
  readonly watchers: number
  /** Start of the range of the watcher that lags most, and the revisions that it has not been sent. */
  readonly key: Key
  readonly lag: number
}

const LAG_STEP = 512
const MIN_PROGRESS_INTERVAL_MS = 100
const JITTER_STEPS = 1 << 20
/** Cost of the first check of a user, which unites the permissions of the user's roles. */
const UNITS_PER_USER = 20

export class WatchHub {
  readonly #registry: WatcherRegistry
  readonly #random: Random
  readonly #progressIntervalMs: number
  readonly #fanOut: FanOut
  #isTicking = false
  #isConfirming = false

  constructor(source: WatchSource, options: WatchHubOptions) {
    this.#random = options.random
    this.#progressIntervalMs = Math.max(MIN_PROGRESS_INTERVAL_MS, options.progressIntervalMs)
    this.#registry = new WatcherRegistry(source, options, { ...DEFAULT_WATCH_LIMITS, ...options.limits })
    this.#fanOut = new FanOut(this.#registry, options)
  }

  /** Newest published revision, which created, cancel and progress responses carry. */
  get revision(): number {
    return this.#registry.revision
  }

  get streamCount(): number {
    return this.#registry.streams.size
  }

  /** Number of watchers of all streams (`etcd_debugging_mvcc_watcher_total`). */
  get watcherCount(): number {
    return this.#registry.watcherCount
  }

  /** Estimated memory of the watchers themselves. */
  get watcherBytes(): number {
    return this.#registry.watcherBytes
  }

  /** Number of watchers that still read history (`etcd_debugging_mvcc_slow_watcher_total`). */
  get behindCount(): number {
    let count = this.#registry.catchUp.size + this.#registry.large.size + this.#registry.tooOld.size
    for (const stream of this.#registry.streams) count += stream.parked.size
    return count
  }

  /** Number of events passed to streams since the start, once per watcher (`etcd_debugging_mvcc_events_total`). */
  get eventsSent(): number {
    return this.#registry.eventsSent
  }

  /** Bytes that wait for clients, in all streams and in the hub. */
  get backlogBytes(): number {
    return this.#registry.backlog.bytes
  }

  /** Visits the streams that have a watcher, with pauses. */
  *lagSteps(visit: (stream: StreamLag) => void): Generator<undefined, void, undefined> {
    let visited = 0
    for (const stream of this.#registry.streams) {
      const found = { sink: stream.sink, watchers: 0, key: '' as Key, lag: -1 }
      for (const { state, range, nextRevision } of stream.watchers) {
        if (++visited % LAG_STEP === 0) yield
        if (state === WatcherState.compacted || state === WatcherState.closed) continue
        const lag = state === WatcherState.synced ? 0 : Math.max(0, this.revision + 1 - nextRevision)
        found.watchers++
        if (lag > found.lag) [found.key, found.lag] = [range.lo, lag]
      }
      if (found.watchers > 0) visit(found)
      if (++visited % LAG_STEP === 0) yield
    }
  }

  /** Opens a stream for one Watch call. `nowMs` is monotonic and starts the timer of its progress notices. */
  openStream(sink: WatchSink, nowMs: number): HubStream {
    const jitterMs = (this.#progressIntervalMs / 10) * (this.#random.below(JITTER_STEPS) / JITTER_STEPS)
    const stream = new HubStream(this.#registry, sink, nowMs, this.#progressIntervalMs + jitterMs)
    this.#registry.streams.add(stream)
    return stream
  }

  /**
   * Sends the changes of one committed transaction to their watchers, now or in later turns: all of revision
   * `revision`, ordered by sub revision, at least one. They become frozen; undefined has them read from history. Call
   * it in the turn that ended the transaction, for every revision in order, when the source already shows it.
   */
  publish(revision: number, changes: readonly Change[] | undefined): void {
    const registry = this.#registry
    invariant(revision === registry.revision + 1, 'revisions are published one by one')
    invariant(revision <= registry.history.source.revision, 'a published revision can be read')
    registry.revision = revision
    this.#fanOut.advance(changes)
  }

  /** Sends the progress notices that are due, recounts the backlog and releases gathered watchers. Call it every 100 ms. */
  tick(nowMs: number): void {
    this.#registry.tick()
    if (this.#isTicking) return
    this.#isTicking = true
    this.#registry.tasks.run(this.#tickStreams(nowMs))
  }

  /**
   * Continues on `source`, after a snapshot with a later state of the same history replaced the store. Streams stay
   * open, and every watcher continues from history; watchers whose history the snapshot no longer holds are cancelled
   * like after a compaction. The old source is not used any more.
   */
  restored(source: WatchSource): void {
    const registry = this.#registry
    invariant(source.revision >= registry.revision, 'a snapshot never goes back')
    registry.revision = source.revision
    registry.history.replace(source)
    this.#fanOut.restored()
  }

  /**
   * Cancels the watchers whose permission is gone: in later turns, or in place of their next event if that comes first.
   */
  permissionsChanged(): void {
    this.#registry.permissionEpoch++
    if (this.#isConfirming) return
    this.#isConfirming = true
    this.#registry.tasks.add(this.#confirmWatchers())
  }

  /** Frees everything; the owner ends the calls. */
  close(): void {
    this.#registry.history.close()
    for (const stream of this.#registry.streams) stream.close()
  }

  *#confirmWatchers(): Steps<void> {
    const registry = this.#registry
    let user: string | undefined
    for (let epoch = -1; epoch !== registry.permissionEpoch;) {
      epoch = registry.permissionEpoch
      for (const stream of registry.streams) {
        for (const watcher of stream.watchers) {
          const cost = watcher.user === user ? 1 : UNITS_PER_USER
          user = watcher.user
          if (this.#registry.cost.add(stream.confirm(watcher) ? cost : cost + 2)) yield
        }
        if (this.#registry.cost.add(UNITS_PER_EVENT)) yield
      }
    }
    this.#isConfirming = false
  }

  *#tickStreams(nowMs: number): Steps<void> {
    const { backlog } = this.#registry
    let offeredBytes = 0
    for (const stream of this.#registry.streams) {
      stream.refresh()
      offeredBytes += stream.offerReserve(backlog.reserveBytes - offeredBytes)
      stream.endIfStalled(nowMs)
      if (stream.takeDue(nowMs)) yield* stream.sendNotices()
      if (this.#registry.cost.add(UNITS_PER_EVENT)) yield
    }
    backlog.callWaiting()
    this.#isTicking = false
  }
}
