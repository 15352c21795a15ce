// Sends new revisions to the synced watchers.
//
// A small revision with few watchers is sent within `publish`. At the scheduler's deadline, the fan-out lags
// behind the store and continues in *rounds*. A round reads some revisions, collects their events once for each watched
// range, and then sends each watcher one response. Watchers that would delay the others leave the synced group:
//
//   stream full, previous value cold, response too large    to the catch-up (catch-up.ts)
//   very many events in one revision                        to large-revisions.ts
//
// Invariant: a synced watcher has received all its events up to `registry.sentRevision` and below its `nextRevision`
// (hub-property.test.ts).
//
// Rejected: moving all synced watchers to the catch-up for a huge revision. Every 512 of them would read it again.

import type { Steps, Scheduler, TaskQueue } from '../../../env/index.js'
import { UNITS_PER_BYTE, UNITS_PER_EVENT } from './cost.js'
import { EventReader } from './event-reader.js'
import { SharedEvent } from './event.js'
import type { RegistryOptions, WatcherRegistry } from './registry.js'
import type { Hold } from './retained-history.js'
import { SharedResponses } from './shared-responses.js'
import type { Change } from './source.js'
import { type Watcher, WatcherState } from './watcher.js'

/** Estimated memory of a collected event besides its bytes, and of its entry in a list. */
const EVENT_BYTES = 256
const ENTRY_BYTES = 8
/** A round takes no further revision when it has collected this much. */
const ROUND_BYTES = 256 * 1024

class Round {
  readonly from: number
  to: number
  /** Events by the watchers of one range; null when they are too many. */
  readonly events = new Map<Set<Watcher>, SharedEvent[] | null>()
  /** Counted in the backlog. */
  sizeBytes = 0

  constructor(from: number, to: number) {
    this.from = from
    this.to = to
  }
}

/** The events of a round for the watchers of one range with equal options. */
interface Selection {
  readonly firstRevision: number
  readonly sizeBytes: number
  /** Encoded events; undefined when a previous value is cold, or the response too large. */
  readonly events: Uint8Array[] | undefined
}

const needsNoPrevious = (): boolean => false

export class FanOut {
  readonly #scheduler: Scheduler
  /** Urgent, so that watchers get more time than any list, and in all as much as the writers take. */
  readonly #tasks: TaskQueue
  readonly #registry: WatcherRegistry
  readonly #found: Set<Watcher>[] = []
  #isInRounds = false
  /** Keeps the revisions that are not sent yet. */
  #hold: Hold | undefined

  constructor(registry: WatcherRegistry, { scheduler }: RegistryOptions) {
    this.#registry = registry
    this.#scheduler = scheduler
    this.#tasks = scheduler.queue('large', { isUrgent: () => true })
  }

  /** Sends everything up to the registry's revision. `changes` are those of the only new revision. */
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

  /** Continues after a snapshot, which has ended all holds. */
  restored(): void {
    if (this.#isInRounds) this.#moveHold()
    else this.advance(undefined)
  }

  /** The fast path. False when the deadline came before the last watcher. */
  #sendOne(change: Change): boolean {
    const found = this.#find(change)
    if (found.length === 0) return true
    const registry = this.#registry
    const revision = change.main
    const event = new SharedEvent(change)
    const header = registry.headerAt(revision)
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
        if (revision < watcher.nextRevision || !watcher.wants(change.kind)) continue
        if (watcher.stream.full) registry.fallBehind(watcher, revision)
        else if (watcher.prevKv && !event.loadPrevious(registry.history)) registry.delay(watcher, revision)
        else if (!watcher.stream.claim(event.bytes(watcher.prevKv).length)) registry.delay(watcher, revision)
        else {
          const events = event.list(watcher.prevKv)
          cost += events[0]!.length * UNITS_PER_BYTE
          watcher.nextRevision = revision + 1
          if (watcher.fragment) watcher.stream.sendEvents(watcher, header, events)
          else watcher.stream.sendShared(watcher, responses.get(watcher, events))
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
      const round = new Round(from, to)
      if (yield* this.#collect(round, given)) yield* this.#send(round)
      else yield* this.#abandon(round)
      registry.backlog.bytes -= round.sizeBytes
      registry.sentRevision = round.to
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

  /** Collects the events of a round, and may shorten it. False when they are compacted. */
  *#collect(round: Round, changes: readonly Change[] | undefined): Steps<boolean> {
    if (changes !== undefined) {
      for (const change of changes) yield* this.#add(round, new SharedEvent(change))
      return true
    }
    const { history, synced } = this.#registry
    const reader = new EventReader(history, round.from, 0, round.to, needsNoPrevious)
    for (let revision = round.from; synced.size > 0;) {
      if (history.floor > round.from) return false
      const event = reader.next()
      if (event === undefined) break
      if (event instanceof Promise) {
        yield event
        continue
      }
      const { main } = event.change
      if (main > revision && round.sizeBytes >= ROUND_BYTES) round.to = Math.min(round.to, main - 1)
      if (main > round.to) break
      revision = main
      yield* this.#add(round, event)
    }
    return true
  }

  /** Adds an event to the ranges that contain it. */
  *#add(round: Round, event: SharedEvent): Steps<void> {
    const { backlog, limits } = this.#registry
    const { main, kv } = event.change
    let entries = 0
    for (const watchers of this.#find(event.change)) {
      if (this.#registry.cost.add(UNITS_PER_EVENT)) yield
      const events = round.events.get(watchers)
      if (events === null) continue
      if (events === undefined) round.events.set(watchers, [event])
      else if (events.length < limits.revisionEvents && (round.sizeBytes < ROUND_BYTES || !backlog.isFull))
        events.push(event)
      else {
        // A large revision gets a round of its own.
        round.to = Math.max(round.from, main - 1)
        if (main === round.from) round.events.set(watchers, null)
        continue
      }
      entries++
    }
    const sizeBytes = entries === 0 ? 0 : EVENT_BYTES + kv.length + entries * ENTRY_BYTES
    round.sizeBytes += sizeBytes
    backlog.bytes += sizeBytes
    if (this.#registry.cost.add(1 + kv.length * UNITS_PER_BYTE)) yield
  }

  *#send(round: Round): Steps<void> {
    if (round.events.size === 0) return
    const registry = this.#registry
    const header = registry.headerAt(round.to)
    const responses = new SharedResponses(header)
    const selections = new Map<number, Selection | undefined>()
    for (const [watchers, collected] of round.events) {
      selections.clear()
      for (const watcher of watchers) {
        if (watcher.nextRevision > round.to) {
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
          !watcher.stream.claim(sizeBytes)
        ) {
          registry.delay(watcher, firstRevision)
          if (this.#registry.cost.add(1)) yield
          continue
        }
        watcher.nextRevision = round.to + 1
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
      const { main, kind } = event.change
      if (this.#registry.cost.add(UNITS_PER_EVENT)) yield
      if (main < watcher.nextRevision || main > round.to || !watcher.wants(kind)) continue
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

  /** Leaves a round whose revisions are compacted, and all later ones, to the catch-up. */
  *#abandon(round: Round): Steps<void> {
    const registry = this.#registry
    round.to = registry.revision
    for (const stream of registry.streams) {
      for (const watcher of stream.watchers) {
        if (watcher.state === WatcherState.synced && watcher.nextRevision <= round.to)
          registry.delay(watcher, round.from)
        if (this.#registry.cost.add(1)) yield
      }
      if (this.#registry.cost.add(UNITS_PER_EVENT)) yield
    }
  }

  #find(change: Change): Set<Watcher>[] {
    this.#found.length = 0
    this.#registry.synced.matching(change.key, this.#found)
    return this.#found
  }
}
