// Sends a revision whose events are too many, or too large, to be collected and encoded in one turn.
//
// They must arrive in one response, or in consecutive fragments, and gRPC needs the size of a message first. So the
// revision is read once for all watchers that wait for it, to measure each response. Watchers with equal range and
// options form a *cohort* and share the result. While the backlog has room, the cohort keeps the encoded events;
// otherwise each response reads them again as fast as its client takes them (large-response.ts).

import { TextMap } from '../../../base/index.js'
import type { Steps } from '../../../env/index.js'
import type { etcdserverpb } from '../../../proto/index.js'
import { UNITS_PER_BYTE, UNITS_PER_EVENT } from './cost.js'
import { EventReader } from './event-reader.js'
import { frameSize } from './fragments.js'
import { LargeEvents, largeResponse } from './large-response.js'
import type { Host } from './host.js'
import { type Watcher, WatcherGroup, WatcherState } from './watcher.js'

/** Large responses of a full stream beyond which its other watchers wait. */
const QUEUED_RESPONSES_MAX = 4096

interface Cohort {
  readonly watchers: Watcher[]
  readonly events: LargeEvents
}

export class LargeRevisions {
  readonly #host: Host
  /** Watchers by their next revision, in the order of arrival. */
  readonly #waiting = new Map<number, Set<Watcher>>()
  #isRunning = false
  #size = 0

  constructor(host: Host) {
    this.#host = host
  }

  /** Number of watchers in state `large`. */
  get size(): number {
    return this.#size
  }

  /** Takes a watcher until it has received its next revision. */
  add(watcher: Watcher): void {
    watcher.state = WatcherState.large
    this.#size++
    const watchers = this.#waiting.get(watcher.nextRevision)
    if (watchers === undefined) this.#waiting.set(watcher.nextRevision, new Set([watcher]))
    else watchers.add(watcher)
    this.resume()
  }

  /** Called when the fan-out has advanced. */
  resume(): void {
    if (this.#isRunning || this.#nextDue() === undefined) return
    this.#isRunning = true
    // Not at once: more watchers of this revision may follow in this turn.
    this.#host.tasks.add(this.#run())
  }

  /** The caller changes the watcher's state, by which a running measurement skips it. */
  delete(watcher: Watcher): void {
    this.#size--
    this.#waiting.get(watcher.nextRevision)?.delete(watcher)
  }

  *#run(): Steps<void> {
    const { history } = this.#host
    for (let revision = this.#nextDue(); revision !== undefined; revision = this.#nextDue()) {
      const watchers = this.#waiting.get(revision)!
      const hold = history.hold(revision - 1)
      const header = this.#host.headerAt(this.#host.revision)
      const cohorts = yield* this.#group(revision, watchers, header)
      const isWhole = yield* this.#measure(revision, cohorts)
      for (const cohort of cohorts.values()) yield* this.#send(cohort, isWhole ? header : undefined)
      history.release(hold)
    }
    this.#isRunning = false
  }

  /** Returns a revision for which the fan-out brings no more watchers. */
  #nextDue(): number | undefined {
    for (const revision of this.#waiting.keys()) if (revision <= this.#host.sentRevision) return revision
    return undefined
  }

  /** Returns the cohorts by their first watcher. */
  *#group(revision: number, watchers: Set<Watcher>, header: etcdserverpb.ResponseHeader): Steps<Map<Watcher, Cohort>> {
    const cohorts = new Map<Watcher, Cohort>()
    const byName = new TextMap<string, Cohort>()
    for (const watcher of watchers) {
      const { lo, hi, single } = watcher.range
      const partBytes = watcher.fragment ? this.#host.fragmentBytes - frameSize(header, watcher.id) : Infinity
      const name = `${watcher.eventOptions} ${partBytes} ${single} ${lo.length} ${lo}${hi ?? ''}`
      let cohort = byName.get(name)
      if (cohort === undefined) {
        cohort = { watchers: [], events: new LargeEvents(this.#host, watcher, revision, partBytes) }
        byName.set(name, cohort)
        cohorts.set(watcher, cohort)
      }
      cohort.watchers.push(watcher)
      if (this.#host.cost.add(1 + name.length * UNITS_PER_BYTE)) yield
    }
    this.#waiting.delete(revision)
    return cohorts
  }

  /** Offers every change of the revision to the cohorts. False when it is compacted. */
  *#measure(revision: number, cohorts: ReadonlyMap<Watcher, Cohort>): Steps<boolean> {
    const { history } = this.#host
    const group = new WatcherGroup()
    for (const watcher of cohorts.keys()) {
      group.add(watcher)
      if (this.#host.cost.add(1)) yield
    }
    const reader = new EventReader(history, revision, 0, revision, (change) => group.needsPrevious(change))
    const found: Set<Watcher>[] = []
    while (group.size > 0) {
      if (history.floor > revision) return false
      const event = reader.next()
      if (event === undefined) break
      if (event instanceof Promise) {
        yield event
        continue
      }
      const { key, kind, sub, kv } = event.change
      found.length = 0
      group.matching(key, found)
      for (const watchers of found) {
        for (const watcher of watchers) {
          if (!watcher.wants(kind)) continue
          const encoded = event.bytes(watcher.prevKv)
          cohorts.get(watcher)!.events.add(sub, encoded)
          if (this.#host.cost.add((watcher.prevKv ? 1 : 2 * UNITS_PER_EVENT) + encoded.length * UNITS_PER_BYTE)) yield
        }
      }
      if (this.#host.cost.add(1 + found.length * UNITS_PER_EVENT + kv.length * UNITS_PER_BYTE)) yield
    }
    return true
  }

  /** Sends the responses of a cohort, unless `header` is undefined, and gives its watchers back. */
  *#send({ watchers, events }: Cohort, header: etcdserverpb.ResponseHeader | undefined): Steps<void> {
    if (this.#host.cost.add(events.end() * UNITS_PER_BYTE)) yield
    const { parts } = events
    for (const watcher of watchers) {
      if (this.#host.cost.add(1 + parts.length)) yield
      if (watcher.state !== WatcherState.large || !watcher.stream.confirm(watcher)) continue
      const { stream } = watcher
      // A large response holds no memory of its own, so it may follow another one. Waiting would mean measuring again.
      const mayFollow = stream.largeCount > 0 && stream.largeCount < QUEUED_RESPONSES_MAX
      if (header !== undefined && (parts.length === 0 || !stream.full || mayFollow)) {
        watcher.nextRevision++
        for (const part of parts) {
          if (!stream.closed) stream.sendLarge(watcher, largeResponse(header, watcher, events, part), part.count)
        }
      }
      // Sending may have closed the watcher.
      if (watcher.state !== WatcherState.large) continue
      this.#size--
      this.#host.place(watcher)
    }
    events.release()
  }
}
