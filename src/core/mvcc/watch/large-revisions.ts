// Sends a revision whose events are too many, or too large, to be collected and encoded in one turn.
//
// They must arrive in one response, or in consecutive fragments, and gRPC needs the size of a message first. So the
// revision is read once for all watchers that wait for it, to measure each response. Watchers with equal range and
// options form a *cohort* and share the result. While the backlog has room, the cohort keeps the encoded events;
// otherwise each response reads them again as fast as its client takes them (large-response.ts).

import { TextMap } from '../../../base/index.ts'
import type { Steps } from '../../../env/index.ts'
import type { etcdserverpb } from '../../../proto/index.ts'
import { UNITS_PER_BYTE, UNITS_PER_EVENT } from './cost.ts'
import { emptyWatchResponseSize } from './fragments.ts'
import { HistoryScan } from './history-scan.ts'
import { LargeEvents, largeResponse } from './large-response.ts'
import type { WatchRegistryView } from './watch-registry-view.ts'
import type { Change } from './source.ts'
import { type WatchEventFilter, type Watcher, WatcherGroup, WatcherState } from './watcher.ts'

/** Maximum number of large responses that are queued on a full stream. Further watchers wait until it drains. */
const QUEUED_RESPONSES_MAX = 4096

interface Cohort extends WatchEventFilter {
  readonly watchers: Watcher[]
  readonly events: LargeEvents
}

function measure({ events, prevKv }: Cohort, event: Uint8Array, { sub }: Change): number {
  events.add(sub, event)
  return prevKv ? 1 : 2 * UNITS_PER_EVENT
}

export class LargeRevisions {
  readonly #host: WatchRegistryView
  /** Watchers by their next revision, in the order of arrival. */
  readonly #waiting = new Map<number, Set<Watcher>>()
  #isRunning = false
  #size = 0

  constructor(host: WatchRegistryView) {
    this.#host = host
  }

  /** Number of watchers in state `large`. */
  get size(): number {
    return this.#size
  }

  /** Takes over a watcher whose next revision is large. It returns to the registry once that revision is handled. */
  add(watcher: Watcher): void {
    watcher.state = WatcherState.large
    this.#size++
    const watchers = this.#waiting.get(watcher.nextRevision)
    if (watchers === undefined) this.#waiting.set(watcher.nextRevision, new Set([watcher]))
    else watchers.add(watcher)
    this.resume()
  }

  /** Starts sending, if watchers wait for a revision that the fan-out has passed. Called whenever it advances. */
  resume(): void {
    if (this.#isRunning || this.#nextDue() === undefined) return
    this.#isRunning = true
    // Start later, so that further watchers of this revision that arrive in this turn share the scan.
    this.#host.tasks.add(this.#run())
  }

  /**
   * Removes a watcher. The caller must also change its state, so that `#send` skips it if it is already in a cohort.
   */
  delete(watcher: Watcher): void {
    this.#size--
    this.#waiting.get(watcher.nextRevision)?.delete(watcher)
  }

  *#run(): Steps<void> {
    const { history } = this.#host
    for (let revision = this.#nextDue(); revision !== undefined; revision = this.#nextDue()) {
      const hold = history.hold(revision - 1)
      // The header names this revision, not the store's: a client that resumed after a newer one would skip events. All
      // fragments share the header, because etcd's Go client keeps that of the first.
      const header = this.#host.headerAt(revision)
      const group = new WatcherGroup<Cohort>()
      const cohorts = yield* this.#group(revision, header, group)
      const isWhole = yield* new HistoryScan(this.#host, group, revision, revision).run({ take: measure })
      for (const cohort of cohorts) yield* this.#send(cohort, isWhole ? header : undefined)
      history.release(hold)
    }
    this.#isRunning = false
  }

  /** Returns a waiting revision that the fan-out has finished, so that no more synced watchers will arrive for it. */
  #nextDue(): number | undefined {
    for (const revision of this.#waiting.keys()) if (revision <= this.#host.sentRevision) return revision
    return undefined
  }

  /** Groups the watchers that wait for `revision` by range and options. Adds these cohorts to `group`. */
  *#group(revision: number, header: etcdserverpb.ResponseHeader, group: WatcherGroup<Cohort>): Steps<Cohort[]> {
    const cohorts: Cohort[] = []
    const byName = new TextMap<string, Cohort>()
    for (const watcher of this.#waiting.get(revision)!) {
      const { range, prevKv, noPut, noDelete } = watcher
      const { lo, hi, single } = range
      const partBytes = watcher.fragment
        ? this.#host.fragmentBytes - emptyWatchResponseSize(header, watcher.id)
        : Infinity
      const name = `${watcher.eventOptions} ${partBytes} ${single} ${lo.length} ${lo}${hi ?? ''}`
      let cohort = byName.get(name)
      if (cohort === undefined) {
        // `model` is a copy, because the watcher's `nextRevision` advances while responses still read this revision.
        const model = { range, prevKv, noPut, noDelete, nextRevision: revision }
        cohort = { watchers: [], events: new LargeEvents(this.#host, model, partBytes), ...model }
        byName.set(name, cohort)
        cohorts.push(cohort)
        group.add(cohort)
      }
      cohort.watchers.push(watcher)
      if (this.#host.cost.add((cohort.watchers.length === 1 ? 2 : 1) + name.length * UNITS_PER_BYTE)) yield
    }
    this.#waiting.delete(revision)
    return cohorts
  }

  /**
   * Sends a cohort's responses, and returns its watchers to the registry. `header` is undefined if the revision was
   * compacted during the scan; nothing is sent then.
   */
  *#send({ watchers, events }: Cohort, header: etcdserverpb.ResponseHeader | undefined): Steps<void> {
    if (this.#host.cost.add(events.end() * UNITS_PER_BYTE)) yield
    const { parts } = events
    for (const watcher of watchers) {
      if (this.#host.cost.add(1 + parts.length)) yield
      if (watcher.state !== WatcherState.large || !watcher.stream.confirm(watcher)) continue
      const { stream } = watcher
      // A large response holds no memory of its own, so it may queue behind another one even on a full stream. If the
      // watcher waited instead, the revision would have to be measured again.
      const mayFollow = stream.largeCount > 0 && stream.largeCount < QUEUED_RESPONSES_MAX
      if (header !== undefined && (parts.length === 0 || !stream.full || mayFollow)) {
        watcher.nextRevision++
        for (const fragment of parts) {
          if (!stream.closed)
            stream.sendLarge(watcher, largeResponse(header, watcher, events, fragment), fragment.count)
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
