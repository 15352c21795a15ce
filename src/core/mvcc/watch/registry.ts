// Holds all watchers of a hub, and moves them between their states (`WatcherState`). A watcher is in at most one
// collection, which depends on its state.
//
//   from                     to          when
//   closed (new)             synced      it starts after the newest revision
//   closed (new)             queued      it starts in the past
//   synced                   queued      the fan-out cannot send it an event at once
//   queued                   passing     a scan of the history takes it (catch-up.ts)
//   synced, passing          large       its next revision is very large (large-revisions.ts)
//   passing, large           synced      it has received everything
//   passing, large           queued      it still lacks revisions
//   queued, passing          parked      its stream is full, or there is no memory for its next event
//   parked                   queued      its stream has drained, or memory is free
//   queued                   compacted   a compaction has removed revisions that it needs
//
// A watcher that would be queued while its stream is full is parked directly.
//
// A watcher that starts in compacted history is cancelled only after the next tick, as in etcd. Some clients answer the
// cancellation with the same request, and would otherwise spin in a tight loop.

import { invariant } from '../../../base/index.ts'
import type { Steps, Scheduler, TaskQueue } from '../../../env/index.ts'
import { WatchOutputBacklog, type WatchMemory } from './backlog.ts'
import { CatchUp, type CatchUpHost, type CatchUpLimits } from './catch-up.ts'
import { StepCost, UNITS_PER_EVENT } from './cost.ts'
import type { WatchRecheck } from './create.ts'
import { LargeRevisions } from './large-revisions.ts'
import { type HoldCause, RetainedHistory } from './retained-history.ts'
import type { etcdserverpb } from '../../../proto/index.ts'
import type { WatchSource } from './source.ts'
import type { HubStream, StreamHost } from './stream.ts'
import { type Watcher, WatcherGroup, WatcherState } from './watcher.ts'

export interface RegistryOptions {
  /** Returns this member's response header with the given revision. The hub never modifies it. */
  readonly header: (revision: number) => etcdserverpb.ResponseHeader
  readonly scheduler: Scheduler
  /** Checks a watcher's permission again after `WatchHub.permissionsChanged`. */
  readonly recheck?: WatchRecheck
  /** Responses above this encoded size are split for watchers that ask for it: max-request-bytes + 524288. */
  readonly fragmentBytes: number
  readonly memory?: WatchMemory | undefined
}

export interface WatchHubLimits extends CatchUpLimits {
  /** Maximum of watchers in all streams; further creates are refused. */
  readonly watchersMax: number
  /** Maximum of queued answers to requests on a stream whose client reads nothing; beyond it the stream is ended. */
  readonly controlWhileFullMax: number
  /** Bytes that may wait for all watch clients together, before responses are made smaller (backlog.ts). */
  readonly backlogBytes: number
  /** Work after which the hub yields to the scheduler, in the units of cost.ts. */
  readonly stepUnits: number
}

/** Estimated memory of a watcher with its entries in the indexes, without its keys. */
const WATCHER_BYTES = 480
const bytesOf = ({ range }: Watcher): number => WATCHER_BYTES + range.lo.length + (range.hi?.length ?? 0)

export class WatcherRegistry implements StreamHost, CatchUpHost {
  readonly synced = new WatcherGroup()
  readonly streams = new Set<HubStream>()
  readonly awaitingProgress = new Set<HubStream>()
  readonly limits: WatchHubLimits
  readonly fragmentBytes: number
  readonly headerAt: (revision: number) => etcdserverpb.ResponseHeader
  readonly recheck: WatchRecheck | undefined
  readonly memory: WatchMemory | undefined
  readonly history: RetainedHistory
  readonly backlog: WatchOutputBacklog
  readonly tasks: TaskQueue
  readonly cost: StepCost
  readonly catchUp: CatchUp
  readonly large: LargeRevisions
  revision: number
  sentRevision: number
  watcherCount = 0
  watcherBytes = 0
  eventsSent = 0
  permissionEpoch = 0
  /** The catch-up has a queue of its own, so that a long history delays no other work of the hub. */
  readonly #catchUpTasks: TaskQueue
  #isCatchingUp = false
  /**
   * New watchers that begin in compacted history, in state `queued`, each with the value of `#ticks` at its creation.
   */
  readonly tooOld = new Map<Watcher, number>()
  #ticks = 0

  constructor(
    source: WatchSource,
    { fragmentBytes, header, scheduler, recheck, memory }: RegistryOptions,
    limits: WatchHubLimits,
  ) {
    this.limits = limits
    this.fragmentBytes = fragmentBytes
    this.headerAt = header
    this.recheck = recheck
    this.memory = memory
    this.revision = this.sentRevision = source.revision
    this.history = new RetainedHistory(source)
    this.backlog = new WatchOutputBacklog(limits.backlogBytes, memory)
    this.tasks = scheduler.queue('large')
    this.#catchUpTasks = scheduler.queue('large')
    this.cost = new StepCost(limits.stepUnits)
    this.catchUp = new CatchUp(this)
    this.large = new LargeRevisions(this)
  }

  register(watcher: Watcher): void {
    this.watcherCount++
    this.watcherBytes += bytesOf(watcher)
    const { compactRevision } = this.history.source
    if (watcher.nextRevision > this.revision) return this.place(watcher)
    if (watcher.nextRevision < compactRevision) {
      watcher.state = WatcherState.queued
      return void this.tooOld.set(watcher, this.#ticks)
    }
    this.catchUp.addNew(watcher)
    if (watcher.state !== WatcherState.queued) return
    // The watcher may have to wait for others (resuming.ts), so protect its history from compaction meanwhile. Using
    // the compact revision lets all such watchers share one `HistoryHold`, wherever they start.
    if (this.catchUp.isGathering) watcher.hold = this.history.hold(Math.max(1, compactRevision))
    if (this.catchUp.hasWork) this.#continueCatchUp()
  }

  /** Continues the new watchers that wait for a tick: those in `tooOld`, and those that resuming.ts has delayed. */
  tick(): void {
    if (this.tooOld.size > 0) this.tasks.run(this.#placeTooOld(++this.#ticks))
    this.catchUp.tick()
    if (this.catchUp.hasWork) this.#continueCatchUp()
  }

  /** Removes a watcher, whatever its state. Does nothing if it is not registered. */
  unregister(watcher: Watcher): void {
    if (watcher.state === WatcherState.closed) return
    this.watcherCount--
    this.watcherBytes -= bytesOf(watcher)
    switch (watcher.state) {
      case WatcherState.synced:
        this.#leaveSynced(watcher, 0)
        break
      case WatcherState.queued:
      case WatcherState.passing:
        this.tooOld.delete(watcher)
        this.catchUp.delete(watcher)
        break
      case WatcherState.parked:
        watcher.stream.parked.delete(watcher)
        break
      case WatcherState.large:
        this.large.delete(watcher)
        break
      case WatcherState.compacted:
        break
    }
    this.#setHold(watcher, undefined)
    watcher.state = WatcherState.closed
  }

  /** Makes a synced watcher that may have missed a transaction continue from history at `revision`. */
  fallBehind(watcher: Watcher, revision: number): void {
    this.#leaveSynced(watcher, revision)
    this.place(watcher)
  }

  /** Like `fallBehind`, for a delay that may not be the client's fault. Compactions then wait for the watcher. */
  delay(watcher: Watcher, revision: number): void {
    this.#leaveSynced(watcher, revision)
    this.#setHold(watcher, 'hub')
    this.place(watcher)
  }

  /** Makes a synced watcher wait for the large revision `revision`. */
  sendLarge(watcher: Watcher, revision: number): void {
    this.#leaveSynced(watcher, revision)
    this.#setHold(watcher, 'hub')
    this.large.add(watcher)
  }

  place(watcher: Watcher): void {
    const isSynced = watcher.nextRevision > this.revision
    const { hold } = watcher
    if (hold !== undefined) this.#setHold(watcher, !isSynced && hold.count > 0 ? hold.cause : undefined)
    if (isSynced) {
      watcher.state = WatcherState.synced
      watcher.stream.syncedCount++
      this.synced.add(watcher)
      return
    }
    this.catchUp.add(watcher)
    if (watcher.state === WatcherState.queued) this.#continueCatchUp()
  }

  /**
   * Makes a watcher wait until its stream can take events again. Its history is protected with the cause `client` until
   * it is synced, so a compaction spares those revisions for a while, but responds without waiting.
   */
  park(watcher: Watcher): void {
    watcher.state = WatcherState.parked
    watcher.stream.parked.add(watcher)
    this.#setHold(watcher, this.history.has(watcher.nextRevision, watcher.hold) ? 'client' : undefined)
  }

  /** Cancels a watcher whose next revision was compacted. The caller has removed it from the queue. */
  cancelCompacted(watcher: Watcher): void {
    watcher.state = WatcherState.compacted
    this.#setHold(watcher, undefined)
    watcher.stream.sendCompacted(watcher, this.history.source.compactRevision)
  }

  /** Lets the parked watchers of a stream catch up again. */
  onDrained(stream: HubStream): void {
    if (stream.parked.size > 0) this.tasks.run(this.#unpark(stream))
  }

  after(fetch: Promise<unknown>, resume: () => void): void {
    const goOn = (): void => {
      resume()
      this.#continueCatchUp()
    }
    fetch.then(goOn, (error: unknown) =>
      this.#catchUpTasks.soon(() => {
        throw error
      }),
    )
  }

  /**
   * Wakes the streams that wait for memory, once the catch-up is idle. By then, those woken earlier have taken their
   * memory, so the same free bytes are not offered twice.
   */
  callWaiting(): void {
    if (this.backlog.hasWaiting) this.#continueCatchUp()
  }

  #continueCatchUp(): void {
    if (!this.#isCatchingUp) this.#catchUpTasks.add(this.#catchUpSteps())
    this.#isCatchingUp = true
  }

  *#catchUpSteps(): Steps<void> {
    while (this.catchUp.hasWork) {
      this.catchUp.step()
      yield
    }
    this.#isCatchingUp = false
    this.backlog.callWaiting()
  }

  *#placeTooOld(tick: number): Steps<void> {
    for (const [watcher, ticksBefore] of this.tooOld) {
      if (ticksBefore >= tick) return
      this.tooOld.delete(watcher)
      this.place(watcher)
      if (this.cost.add(2 * UNITS_PER_EVENT)) yield
    }
  }

  *#unpark(stream: HubStream): Steps<void> {
    for (const watcher of stream.parked) {
      if (stream.full) return
      stream.parked.delete(watcher)
      this.place(watcher)
      if (this.cost.add(2 * UNITS_PER_EVENT)) yield
    }
  }

  #leaveSynced(watcher: Watcher, nextRevision: number): void {
    invariant(watcher.state === WatcherState.synced, 'only a synced watcher falls behind')
    this.synced.delete(watcher)
    watcher.stream.syncedCount--
    watcher.nextRevision = Math.max(watcher.nextRevision, nextRevision)
  }

  /** Replaces the watcher's hold by one on the history that it still needs. Without a `cause`, only releases it. */
  #setHold(watcher: Watcher, cause: HoldCause | undefined): void {
    const before = watcher.hold
    watcher.hold = cause && this.history.hold(watcher.nextRevision - 1, cause)
    this.history.release(before)
  }
}
