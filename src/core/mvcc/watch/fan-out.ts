// Sends new revisions to the synced watchers, those that are not catching up from the history.
//
// A small revision with few watchers is sent within `WatchHub.publish`. If the scheduler's time runs out, sending lags
// behind the store and continues in *rounds*. A round reads some revisions, collects their events once for each watched
// range, and then sends each watcher one response. Watchers that would delay the others leave the synced group:
//
//   stream full, previous value on disk, response too large    to the catch-up (catch-up.ts)
//   very many events in one revision                           to large-revisions.ts
//
// Invariant: a synced watcher has received all its events up to `registry.sentRevision` and below its `nextRevision`
// (hub-property.test.ts).
//
// Rejected: moving all synced watchers to the catch-up for a huge revision. It would be read once per 512 watchers.

import type { Steps, Scheduler, TaskQueue } from '../../../env/index.ts'
import { kvBytesOf } from '../change.ts'
import { UNITS_PER_BYTE, UNITS_PER_EVENT } from './cost.ts'
import type { SharedEvent } from './event.ts'
import { HistoryScan } from './history-scan.ts'
import { LiveEvent, liveEventMemory } from './live-event.ts'
import type { RegistryOptions, WatcherRegistry } from './registry.ts'
import type { HistoryHold } from './retained-history.ts'
import { SharedResponses } from './shared-responses.ts'
import type { Change } from './source.ts'
import { wantsChange, type Watcher, WatcherState } from './watcher.ts'

/** Estimated memory of a collected event besides its bytes, and of its entry in a list. */
const EVENT_BYTES = 256
const ENTRY_BYTES = 8
/** A round takes no further revision when it has collected this much. */
const ROUND_BYTES = 256 * 1024

/** Collects the events of the revisions `from` to `to` for each watched range. Ends earlier if they are too many. */
class Round {
  readonly encodesLater = true
  readonly from: number
  readonly scan: HistoryScan<Watcher>
  /** The collected events of each watched range, keyed by its set of watchers; null if one revision has too many. */
  readonly events = new Map<Set<Watcher>, SharedEvent[] | null>()
  /** Estimated memory of the collected events. It counts in `WatchOutputBacklog.bytes` until the round ends. */
  sizeBytes = 0
  readonly #registry: WatcherRegistry
  /** Number of lists in `events` to which the current change was added. */
  #entries = 0

  constructor(registry: WatcherRegistry, from: number, to: number) {
    this.#registry = registry
    this.from = from
    this.scan = new HistoryScan(registry, registry.synced, from, to)
  }

  /**
   * Reports whether a compaction has passed the round's first revision. Revisions that were already scanned count too,
   * because their previous values are looked up only after the scan.
   */
  isOvertaken(): boolean {
    return this.#registry.history.floor > this.from
  }

  takeRange(watchers: Set<Watcher>, event: SharedEvent): number {
    const { backlog, limits } = this.#registry
    const events = this.events.get(watchers)
    if (events === null) return UNITS_PER_EVENT
    if (events === undefined) this.events.set(watchers, [event])
    else if (events.length < limits.revisionEvents && (this.sizeBytes < ROUND_BYTES || !backlog.isFull))
      events.push(event)
    else {
      // Too many events: end the round before this revision. If it is the round's first, large-revisions.ts sends it.
      this.scan.to = Math.max(this.from, event.change.main - 1)
      if (event.change.main === this.from) this.events.set(watchers, null)
      return UNITS_PER_EVENT
    }
    this.#entries++
    return UNITS_PER_EVENT
  }

  onOffered(change: Change): void {
    const sizeBytes = this.#entries === 0 ? 0 : EVENT_BYTES + kvBytesOf(change) + this.#entries * ENTRY_BYTES
    this.#entries = 0
    this.sizeBytes += sizeBytes
    this.#registry.backlog.bytes += sizeBytes
    if (this.sizeBytes >= ROUND_BYTES) this.scan.to = Math.min(this.scan.to, change.main)
  }
}

/** The events of a round for the watchers of one range with equal options. */
interface Selection {
  readonly firstRevision: number
  readonly sizeBytes: number
  /** The encoded events; undefined if a previous value must be fetched from disk, or the response is too large. */
  readonly events: Uint8Array[] | undefined
}

export class FanOut {
  readonly #scheduler: Scheduler
  /** Runs the rounds. The queue is urgent, so that live events get more of a turn than large reads do. */
  readonly #tasks: TaskQueue
  readonly #registry: WatcherRegistry
  readonly #found: Set<Watcher>[] = []
  /** Memory for the next `LiveEvent`; undefined before the first, and while one uses it. */
  #eventMemory: Uint8Array | undefined
  #isInRounds = false
  /** Keeps a compaction from removing the revisions that are not sent yet. */
  #hold: HistoryHold | undefined

  constructor(registry: WatcherRegistry, { scheduler }: RegistryOptions) {
    this.#registry = registry
    this.#scheduler = scheduler
    this.#tasks = scheduler.queue('large', { isUrgent: () => true })
  }

  /**
   * Sends everything up to the registry's revision. If exactly one revision is new, the caller may pass its `changes`,
   * which saves reading them from the history.
   */
  advance(changes: readonly Change[] | undefined): void {
    if (this.#isInRounds) return
    const registry = this.#registry
    if (registry.synced.size === 0 || (changes?.length === 1 && this.#sendOne(changes[0]!))) {
      registry.sentRevision = registry.revision
      return
    }
    this.#isInRounds = true
    this.#tasks.run(this.#rounds(registry.revision, changes))
    if (registry.sentRevision < registry.revision) this.#moveHold()
  }

  /** Sends the revisions that a snapshot has added. The snapshot ended `#hold`, so running rounds need a new one. */
  restored(): void {
    if (this.#isInRounds) this.#moveHold()
    else this.advance(undefined)
  }

  /**
   * Sends a revision with a single change, without a round. Returns false if the scheduler's deadline came before the
   * last watcher; a round then serves the others.
   */
  #sendOne(change: Change): boolean {
    const found = this.#registry.synced.matching(change.key, this.#found)
    if (found.length === 0) return true
    const memory = this.#eventMemory ?? liveEventMemory()
    this.#eventMemory = undefined
    const event = new LiveEvent(change, this.#registry.headerAt(change.main), memory)
    const isSent = this.#sendLive(change, event, found)
    event.end()
    this.#eventMemory = memory
    return isSent
  }

  #sendLive(change: Change, event: LiveEvent, found: readonly Set<Watcher>[]): boolean {
    const registry = this.#registry
    const revision = change.main
    const { header } = event
    const responses = new SharedResponses(header)
    const { stepUnits } = registry.limits
    let deadlineMs: number | undefined
    let cost = 0
    for (const watchers of found) {
      for (const watcher of watchers) {
        if (cost >= stepUnits) {
          if (!this.#scheduler.hasTime((deadlineMs ??= this.#scheduler.deadline()))) return false
          cost = 0
        }
        cost++
        if (!wantsChange(watcher, change)) continue
        if (watcher.stream.full) registry.fallBehind(watcher, revision)
        else if (watcher.prevKv && !event.loadPrevious(registry.history)) registry.delay(watcher, revision)
        else if (!watcher.stream.claim(watcher, event.sizeBytes(watcher.prevKv))) registry.delay(watcher, revision)
        else {
          const { stream, prevKv } = watcher
          cost += event.sizeBytes(prevKv) * UNITS_PER_BYTE
          watcher.nextRevision = revision + 1
          if (watcher.fragment) stream.sendEvents(watcher, header, event.list(prevKv))
          else if (!stream.trySendLive(watcher, event))
            stream.sendShared(watcher, responses.get(watcher, event.list(prevKv)))
        }
      }
    }
    return true
  }

  *#rounds(revision: number, changes: readonly Change[] | undefined): Steps<void> {
    const registry = this.#registry
    while (registry.sentRevision < registry.revision) {
      const from = registry.sentRevision + 1
      const given = from === revision ? changes : undefined
      const to = given === undefined ? Math.min(registry.revision, from + registry.limits.batchRevisions - 1) : from
      const round = new Round(registry, from, to)
      if (yield* round.scan.run(round, given)) yield* this.#send(round)
      else yield* this.#abandon(round)
      registry.backlog.bytes -= round.sizeBytes
      registry.sentRevision = round.scan.to
      if (this.#hold !== undefined) this.#moveHold()
      registry.large.resume()
      for (const stream of registry.awaitingProgress) yield* stream.answerProgress()
    }
    registry.history.release(this.#hold)
    this.#hold = undefined
    this.#isInRounds = false
    registry.callWaiting()
  }

  #moveHold(): void {
    const { history, sentRevision } = this.#registry
    const before = this.#hold
    this.#hold = history.hold(sentRevision)
    history.release(before)
  }

  *#send(round: Round): Steps<void> {
    if (round.events.size === 0) return
    const registry = this.#registry
    const header = registry.headerAt(round.scan.to)
    const responses = new SharedResponses(header)
    const selections = new Map<number, Selection | undefined>()
    for (const [watchers, collected] of round.events) {
      selections.clear()
      for (const watcher of watchers) {
        if (watcher.nextRevision > round.scan.to) {
          if (this.#registry.cost.add(UNITS_PER_EVENT)) yield
          continue
        }
        if (collected === null) {
          registry.sendLarge(watcher, round.from)
          if (this.#registry.cost.add(1)) yield
          continue
        }
        const kind = Math.max(0, watcher.nextRevision - round.from) * 8 + watcher.eventOptions
        if (!selections.has(kind)) selections.set(kind, yield* this.#select(round, collected, watcher))
        const selection = selections.get(kind)
        if (selection === undefined || watcher.state !== WatcherState.synced) {
          if (this.#registry.cost.add(UNITS_PER_EVENT)) yield
          continue
        }
        const { events, firstRevision, sizeBytes } = selection
        if (
          events === undefined ||
          watcher.stream.full ||
          !this.#fits(events, sizeBytes) ||
          !watcher.stream.claim(watcher, sizeBytes)
        ) {
          registry.delay(watcher, firstRevision)
          if (this.#registry.cost.add(1)) yield
          continue
        }
        watcher.nextRevision = round.scan.to + 1
        const shared = watcher.fragment ? undefined : responses.get(watcher, events)
        const encodes = shared?.encoded === undefined ? events.length : 0
        if (shared === undefined) watcher.stream.sendEvents(watcher, header, events)
        else watcher.stream.sendShared(watcher, shared)
        if (this.#registry.cost.add(1 + encodes * UNITS_PER_EVENT + sizeBytes * UNITS_PER_BYTE)) yield
      }
    }
  }

  /** Encodes the events that `watcher` wants; undefined when there are none. */
  *#select(round: Round, collected: readonly SharedEvent[], watcher: Watcher): Steps<Selection | undefined> {
    const events: Uint8Array[] = []
    let firstRevision = 0
    let sizeBytes = 0
    for (const event of collected) {
      const { main } = event.change
      if (this.#registry.cost.add(UNITS_PER_EVENT)) yield
      if (main > round.scan.to || !wantsChange(watcher, event.change)) continue
      firstRevision ||= main
      if (watcher.prevKv && !event.loadPrevious(this.#registry.history))
        return { firstRevision, sizeBytes, events: undefined }
      const encoded = event.bytes(watcher.prevKv)
      events.push(encoded)
      sizeBytes += encoded.length
      if (watcher.prevKv && this.#registry.cost.add(1 + encoded.length * UNITS_PER_BYTE)) yield
      if (!this.#fits(events, sizeBytes)) return { firstRevision, sizeBytes, events: undefined }
    }
    return events.length === 0 ? undefined : { firstRevision, sizeBytes, events }
  }

  #fits(events: readonly Uint8Array[], sizeBytes: number): boolean {
    const { backlog, limits } = this.#registry
    return events.length === 1 || sizeBytes <= backlog.allow(limits.revisionBytes)
  }

  /** Gives up a round whose revisions were compacted. Synced watchers that lack revisions move to the catch-up. */
  *#abandon(round: Round): Steps<void> {
    const registry = this.#registry
    round.scan.to = registry.revision
    for (const stream of registry.streams) {
      for (const watcher of stream.watchers) {
        if (watcher.state === WatcherState.synced && watcher.nextRevision <= round.scan.to)
          registry.delay(watcher, round.from)
        if (this.#registry.cost.add(1)) yield
      }
      if (this.#registry.cost.add(UNITS_PER_EVENT)) yield
    }
  }
}
