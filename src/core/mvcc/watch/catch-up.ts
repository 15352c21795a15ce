// Sends events from history to watchers that are behind; many of them share one reading.
//
// A *pass* takes up to 512 queued watchers that are near each other, reads the history from the lowest revision any of
// them needs, and offers every change to all of them. A watcher leaves the pass at its end, or earlier when its batch
// is full, always between two revisions. Its batch then goes to its stream. If it has everything up to the newest
// revision it becomes synced; otherwise it queues again. The work runs in slices, and the state may change between
// them:
//
//   new revisions    the pass continues with them, so that it ends in step with the store
//   stream full      its watchers leave the pass and keep only their next revision, and a hold on it
//   no memory        a watcher is parked before its large event (backlog.ts)
//   compaction       beyond the pass's position: complete revisions are delivered, then watchers
//                    that still need more are cancelled
//   cold rows        the pass waits for them
//   large revision   the watcher leaves before it, and receives it from large-revisions.ts
//   cancel, close    the watcher leaves
//
// New watchers reach the queue through resuming.ts.

import { EventBatch, type Watcher, WatcherGroup, WatcherState } from './watcher.js'
import { ResumingWatchers } from './resuming.js'
import { UNITS_PER_BYTE, UNITS_PER_EVENT } from './cost.js'
import { EventReader } from './event-reader.js'
import type { SharedEvent } from './event.js'
import type { Host } from './host.js'
import type { RetainedHistory } from './retained-history.js'
import type { Change } from './source.js'

export interface CatchUpLimits {
  /** Maximum of watchers in one pass. */
  readonly passWatchers: number
  /**
   * Maximum of revisions in one pass before its watchers queue again, so that a long history does not starve others.
   */
  readonly passRevisions: number
  /** Work (cost.ts) of passes for new watchers between two ticks, after which further ones are gathered. */
  readonly arrivalUnits: number
  /** Distinct revisions in one response. */
  readonly batchRevisions: number
  /**
   * Revisions are joined into one response up to this size, when its pass has few watchers. gRPC clients accept 4 MiB
   * by default. Differs: etcd joins a thousand revisions of any size.
   */
  readonly batchBytes: number
  /** Maximum of bytes in all batches of one pass; each gets an equal share, but at least `batchBytesMin`. */
  readonly passBytes: number
  readonly batchBytesMin: number
  /** A revision with more events for a watcher, or with several events of a larger size, is a large one. */
  readonly revisionEvents: number
  readonly revisionBytes: number
}

export const DEFAULT_CATCH_UP_LIMITS: CatchUpLimits = {
  passWatchers: 512,
  passRevisions: 50_000,
  arrivalUnits: 2048,
  batchRevisions: 1000,
  batchBytes: 2 << 20,
  passBytes: 64 << 20,
  batchBytesMin: 256 << 10,
  revisionEvents: 2048,
  revisionBytes: 2 << 20,
}

export interface CatchUpHost extends Host {
  readonly limits: CatchUpLimits
  /** Takes watchers whose next revision is a large one. */
  readonly large: { add(watcher: Watcher): void }
  /** Leaves a watcher that is in no collection to its stream. */
  park(watcher: Watcher): void
  cancelCompacted(watcher: Watcher): void
  /** Calls `resume` when `fetch` has ended, and then continues the catch-up. */
  after(fetch: Promise<void>, resume: () => void): void
}

/** A pass starts up to this many revisions before its first watcher, to include others. */
const PASS_SLACK_REVISIONS = 1000
/** Queued watchers that are looked at for one pass. */
const PASS_CANDIDATES = 2048
/** A response is cut at the first revision boundary at or past this number of events. */
const BATCH_EVENTS = 4096

class Pass {
  readonly members = new Set<Watcher>()
  readonly group = new WatcherGroup()
  /** All revisions below it were offered completely. */
  position: number
  /** Last revision that the pass may include. */
  readonly end: number
  /** Last revision that `reader` yields. */
  to: number
  reader: EventReader | undefined = undefined
  /** Whether the reader fetches rows. */
  isWaiting = false
  /** Whether it is the first pass of one of its watchers. */
  hasArrivals = false
  batchBytes = 0

  constructor(position: number, end: number, to: number) {
    this.position = position
    this.end = end
    this.to = to
  }

  /** No watcher joins a pass that has begun, so a value that none wants now is never needed. */
  open(history: RetainedHistory): EventReader {
    const { group } = this
    const needsPrevious = (change: Change): boolean => group.needsPrevious(change)
    return new EventReader(history, this.position, 0, this.to, needsPrevious, (key) => group.watches(key))
  }

  delete(watcher: Watcher): void {
    if (this.members.delete(watcher)) this.group.delete(watcher)
  }
}

export class CatchUp {
  readonly #host: CatchUpHost
  readonly #limits: CatchUpLimits
  /** Waiting watchers, oldest first. */
  readonly #queue = new Set<Watcher>()
  /**
   * Watchers that left the pass with a complete batch, which is not delivered yet; the next pass waits for them. Their
   * `nextRevision` is the one after the batch.
   */
  readonly #outbox = new Set<Watcher>()
  readonly #resuming: ResumingWatchers
  readonly #scratch: Set<Watcher>[] = []
  #pass: Pass | undefined = undefined

  constructor(host: CatchUpHost) {
    this.#host = host
    this.#limits = host.limits
    this.#resuming = new ResumingWatchers(host.limits.passWatchers, host.limits.arrivalUnits)
  }

  /** Number of watchers queued or passing. */
  get size(): number {
    return this.#resuming.waiting.size + this.#queue.size + this.#outbox.size + (this.#pass?.members.size ?? 0)
  }

  get hasWork(): boolean {
    if (this.#outbox.size > 0) return true
    return this.#pass === undefined ? this.#queue.size > 0 || this.#resuming.isDue : !this.#pass.isWaiting
  }

  /** Whether a watcher that arrives now may have to wait for a tick. */
  get isGathering(): boolean {
    return this.#resuming.isSpent || this.#pass?.hasArrivals === true
  }

  /** Like `add`, for a watcher that was just created. */
  addNew(watcher: Watcher): void {
    if (watcher.stream.full) return this.#host.park(watcher)
    watcher.state = WatcherState.queued
    watcher.isNew = true
    this.#resuming.add(watcher)
  }

  /** A pass that outlasts a tick does not renew the allowance, or such passes would follow each other without a gap. */
  tick(): void {
    if (this.#pass?.hasArrivals !== true) this.#resuming.renew()
  }

  /** Queues a watcher that needs `nextRevision` and later; parks it when its stream is full. */
  add(watcher: Watcher): void {
    if (watcher.stream.full) return this.#host.park(watcher)
    watcher.state = WatcherState.queued
    this.#queue.add(watcher)
  }

  /** Removes a queued or passing watcher and drops its collected events. */
  delete(watcher: Watcher): void {
    this.#resuming.waiting.delete(watcher)
    this.#queue.delete(watcher)
    this.#outbox.delete(watcher)
    this.#pass?.delete(watcher)
    this.#takeBatch(watcher)
  }

  /** Works for about `budget` units (cost.ts). Any positive budget makes progress. */
  step(budget: number): void {
    let left = budget
    while (left > 0 && this.hasWork) {
      for (const watcher of this.#outbox) {
        left -= this.#deliver(watcher)
        if (left <= 0) return
      }
      const pass = this.#pass
      if (pass === undefined) left -= this.#begin()
      else if (pass.members.size === 0) this.#pass = undefined
      else if (!pass.isWaiting) {
        const cost = this.#read(pass)
        if (pass.hasArrivals) this.#resuming.spend(cost)
        left -= cost
      }
    }
  }

  /**
   * Starts a pass with the next watcher in the queue and others near it. Watchers overtaken by a compaction are
   * cancelled on the way. Returns the cost.
   */
  #begin(): number {
    const { history } = this.#host
    const { passWatchers, passRevisions, batchBytes, batchBytesMin, passBytes } = this.#limits
    const arrived = this.#resuming.moveTo(this.#queue)
    const candidates: Watcher[] = []
    let seen = 0
    for (const watcher of this.#queue) {
      if (watcher.stream.full) {
        this.#queue.delete(watcher)
        this.add(watcher)
      } else if (!history.has(watcher.nextRevision, watcher.hold)) {
        this.#queue.delete(watcher)
        this.#host.cancelCompacted(watcher)
      } else candidates.push(watcher)
      if (++seen === PASS_CANDIDATES) break
    }
    const cost = seen - candidates.length * (1 - UNITS_PER_EVENT) + arrived * UNITS_PER_EVENT
    // Sending a cancellation may have closed watchers.
    const queued = candidates.filter(({ state }) => state === WatcherState.queued)
    const first = queued[0]
    if (first === undefined) return cost

    const lowest = first.nextRevision - PASS_SLACK_REVISIONS
    const chosen: Watcher[] = []
    let from = first.nextRevision
    for (const watcher of queued) {
      if (watcher.nextRevision < lowest || watcher.nextRevision >= first.nextRevision + passRevisions) continue
      chosen.push(watcher)
      from = Math.min(from, watcher.nextRevision)
      if (chosen.length === passWatchers) break
    }
    const end = first.nextRevision + passRevisions - 1
    const to = Math.min(end, this.#host.revision)
    const pass = (this.#pass = new Pass(from, end, to))
    for (const watcher of chosen) {
      this.#queue.delete(watcher)
      watcher.state = WatcherState.passing
      pass.hasArrivals ||= watcher.isNew
      watcher.isNew = false
      pass.members.add(watcher)
      pass.group.add(watcher)
    }
    pass.batchBytes = Math.min(batchBytes, Math.max(batchBytesMin, Math.floor(passBytes / chosen.length)))
    return cost + chosen.length * UNITS_PER_EVENT
  }

  /** Continues a pass by one change; returns the cost. */
  #read(pass: Pass): number {
    const { history } = this.#host
    if (history.floor > pass.position) return this.#endByCompaction(pass)
    pass.reader ??= pass.open(history)
    const event = pass.reader.next()
    if (event === undefined) return this.#readOn(pass)
    if (!(event instanceof Promise)) return this.#offer(pass, event)
    pass.isWaiting = true
    this.#host.after(event, () => (pass.isWaiting = false))
    return 1
  }

  /** Offers one change to the watchers of the pass; returns the cost. */
  #offer(pass: Pass, event: SharedEvent): number {
    const { change } = event
    if (change.main > pass.position) pass.position = change.main
    const found = this.#scratch
    found.length = 0
    pass.group.matching(change.key, found)
    const { backlog } = this.#host
    const { revisionEvents, revisionBytes } = this.#limits
    let cost = 1 + change.kv.length * UNITS_PER_BYTE
    for (const watchers of found) {
      for (const watcher of watchers) {
        cost += UNITS_PER_EVENT
        if (change.main < watcher.nextRevision || !watcher.wants(change.kind)) continue
        const batch = this.#batchFor(pass, watcher, event)
        if (batch === undefined) continue
        const encoded = event.bytes(watcher.prevKv)
        batch.events.push(encoded)
        batch.sizeBytes += encoded.length
        backlog.bytes += encoded.length
        cost += encoded.length * UNITS_PER_BYTE
        const count = batch.events.length - batch.lastRevisionAt
        if (
          count > revisionEvents ||
          (count > 1 && batch.sizeBytes - batch.earlierBytes > backlog.allow(revisionBytes))
        )
          this.#leaveBeforeLarge(pass, watcher)
        // The first event of this revision had room, but a later one has none.
        else if (batch.lastRevisionAt > 0 && batch.sizeBytes > pass.batchBytes) this.#leaveBeforeLarge(pass, watcher)
      }
    }
    return cost
  }

  /** Returns the batch for an event; undefined when the watcher had to leave the pass. */
  #batchFor(pass: Pass, watcher: Watcher, event: SharedEvent): EventBatch | undefined {
    const revision = event.change.main
    if (watcher.stream.full) {
      this.#leave(pass, watcher)
      return undefined
    }
    const batch = watcher.batch
    if (batch === undefined) {
      if (watcher.stream.claim(event.bytes(watcher.prevKv).length)) return (watcher.batch = new EventBatch(revision))
      pass.delete(watcher)
      watcher.nextRevision = revision
      this.#host.park(watcher)
      return undefined
    }
    if (batch.lastRevision === revision) return batch
    const { length } = event.bytes(watcher.prevKv)
    const hasRoom =
      batch.events.length < BATCH_EVENTS && batch.sizeBytes + length <= this.#host.backlog.allow(pass.batchBytes)
    if (hasRoom && batch.revisions < this.#limits.batchRevisions && watcher.stream.claim(length)) {
      batch.revisions++
      batch.lastRevision = revision
      batch.lastRevisionAt = batch.events.length
      batch.earlierBytes = batch.sizeBytes
      return batch
    }
    this.#complete(pass, watcher, revision)
    return undefined
  }

  /** Earlier revisions are delivered first; the watcher's next pass then begins with the large one. */
  #leaveBeforeLarge(pass: Pass, watcher: Watcher): void {
    this.#dropLastRevision(watcher)
    if (watcher.batch !== undefined) return this.#complete(pass, watcher, pass.position)
    pass.delete(watcher)
    watcher.nextRevision = pass.position
    this.#host.large.add(watcher)
  }

  /** Continues with changes published meanwhile at the end of the reader, or finishes the pass. Returns the cost. */
  #readOn(pass: Pass): number {
    pass.position = pass.to + 1
    const to = Math.min(pass.end, this.#host.revision)
    if (to > pass.to) {
      pass.to = to
      pass.reader = undefined
      return 1
    }
    this.#pass = undefined
    const members = [...pass.members]
    for (const watcher of members) this.#complete(pass, watcher, Math.max(watcher.nextRevision, pass.position))
    return members.length * UNITS_PER_EVENT
  }

  /** Removes a watcher from the pass that has received, or has in its batch, everything below `nextRevision`. */
  #complete(pass: Pass, watcher: Watcher, nextRevision: number): void {
    if (watcher.batch === undefined || watcher.stream.full) this.#leave(pass, watcher)
    else {
      pass.delete(watcher)
      watcher.nextRevision = nextRevision
      this.#outbox.add(watcher)
    }
  }

  /** Removes a watcher from the pass. It will read undelivered events from history later, unless it misses none. */
  #leave(pass: Pass, watcher: Watcher): void {
    pass.delete(watcher)
    watcher.nextRevision = this.#takeBatch(watcher)?.firstRevision ?? Math.max(watcher.nextRevision, pass.position)
    this.#place(watcher)
  }

  /** Sends a batch to its stream, or drops it if the stream is full. Returns the cost. */
  #deliver(watcher: Watcher): number {
    const batch = this.#takeBatch(watcher)!
    this.#outbox.delete(watcher)
    if (watcher.stream.full) watcher.nextRevision = batch.firstRevision
    else watcher.stream.sendEvents(watcher, this.#host.headerAt(this.#host.revision), batch.events)
    this.#place(watcher)
    return 1 + batch.events.length * UNITS_PER_EVENT + batch.sizeBytes * UNITS_PER_BYTE
  }

  #place(watcher: Watcher): void {
    // Sending an event may have closed the watcher.
    if (watcher.state === WatcherState.passing) this.#host.place(watcher)
  }

  /** Ends the pass when a compaction removed history that it has not read yet. Returns the cost. */
  #endByCompaction(pass: Pass): number {
    this.#pass = undefined
    const members = [...pass.members]
    for (const watcher of members) {
      // The last revision may be incomplete, and its rest is compacted: drop its events.
      if (watcher.batch?.lastRevision === pass.position) this.#dropLastRevision(watcher)
      this.#complete(pass, watcher, Math.max(watcher.nextRevision, pass.position))
    }
    return members.length * UNITS_PER_EVENT
  }

  #dropLastRevision(watcher: Watcher): void {
    const batch = this.#takeBatch(watcher)!
    if (batch.lastRevisionAt === 0) return
    batch.events.length = batch.lastRevisionAt
    batch.sizeBytes = batch.earlierBytes
    watcher.batch = batch
    this.#host.backlog.bytes += batch.sizeBytes
  }

  #takeBatch(watcher: Watcher): EventBatch | undefined {
    const { batch } = watcher
    watcher.batch = undefined
    this.#host.backlog.bytes -= batch?.sizeBytes ?? 0
    return batch
  }
}
