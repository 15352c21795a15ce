// Watches on the cluster (feeds), each shared by all watchers that want the same events.
//
// Every watcher starts with a feed of its own, opened with its own token, so that a member decides on its permission
// and its first revision. It then moves to an equal feed of the same member as soon as that has not passed an event
// which it needs, and its own feed is closed. When a feed breaks, its watchers start again, each at its next revision.
//
// Invariant: a watcher gets events only after a member has accepted its own request for exactly this range.
// Invariant: a watcher has got all its events below `next`, and its feed will bring all from `next` on.
//
// Rejected: checking a joining watcher with a read, as etcd does. That costs a call too, counts all keys of the range,
// and judges another request than the one that was made.

import { keyOf } from '../base/index.js'
import type { Clock, Counter, Metrics, Status, Timer } from '../env/index.js'
import { SharedWatchResponse, etcdserverpb, modRevisionOf, mvccpb } from '../proto/index.js'
import { statusFor } from './relay.js'
import { type Headers, type Upstream, isLost, message, rest } from './upstream.js'

const { WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchService } = etcdserverpb
type WatchResponse = etcdserverpb.WatchResponse

/** Id in refusals, and in progress responses for a whole stream. */
export const NO_WATCH = -1n
const REOPEN_MS = 50
/** Time after which a progress request counts as ignored: members do not answer for watches that are behind. */
const PROGRESS_MS = 500

export interface Watcher {
  readonly stream: WatcherStream
  readonly request: etcdserverpb.WatchCreateRequest
  /** Undefined until the client is told that it exists. */
  id: bigint | undefined
  /** Lowest revision that it has not got; 0 until a member has said which one "now" is. */
  next: number
  feed: Feed | undefined
}

/** A client's stream, as feeds see it. Each callback may remove watchers. */
export interface WatcherStream {
  readonly headers: Headers
  /** Called when a member has accepted or refused the watcher, also after it has started again. */
  onCreated(watcher: Watcher, response: WatchResponse): void
  /** Called with whole revisions, in one response or in fragments. Returns whether they were taken. */
  onEvents(watcher: Watcher, pieces: readonly WatchResponse[], lastRevision: number): boolean
  onProgress(watcher: Watcher, response: WatchResponse): void
  onCompacted(watcher: Watcher, response: WatchResponse): void
  fail(status: Status): void
}

class Feed {
  readonly watchers = new Set<Watcher>()
  readonly closed = new AbortController()
  send: ((request: etcdserverpb.WatchRequest) => void) | undefined
  /** Equal for feeds that bring the same events; undefined until a member has accepted it. */
  kind: string | undefined
  /** Name under which others find it. */
  name = ''
  /** It has passed no event from this revision on. */
  from = 0
  /** Revision of the member when it was accepted. */
  createdAt = 0
  /** It is not busy with history, so that it holds up nobody who joins. */
  isLive = false
  fragments: WatchResponse[] = []
  /** Watchers whose progress request is under way, and those that wait for the next one. */
  readonly asked = new Set<Watcher>()
  readonly toAsk = new Set<Watcher>()
  asking: Timer | undefined
}

export class WatchFeeds {
  readonly #upstream: Pick<Upstream, 'stream'>
  readonly #clock: Clock
  readonly #feeds = new Set<Feed>()
  readonly #joinable = new Map<string, Feed>()
  readonly #savedEvents: Counter
  /** Watchers of all streams, with or without a feed; kept by the streams. */
  watcherCount = 0

  constructor(upstream: Pick<Upstream, 'stream'>, clock: Clock, metrics: Metrics) {
    this.#upstream = upstream
    this.#clock = clock
    this.#savedEvents = metrics.counter(
      'etcd_grpc_proxy_events_coalescing_total',
      'Watch responses that members did not have to send.',
    )
    metrics.gaugeFrom('etcd_grpc_proxy_watchers_coalescing_total', 'Watchers that share the watch of another.', () =>
      [...this.#feeds].reduce((sum, feed) => sum + feed.watchers.size - 1, 0),
    )
  }

  /** Starts a watcher at its next revision. */
  add(watcher: Watcher): void {
    this.remove(watcher)
    const feed = new Feed()
    this.#feeds.add(feed)
    feed.watchers.add(watcher)
    watcher.feed = feed
    void this.#run(feed, watcher)
  }

  /** Idempotent. */
  remove(watcher: Watcher): void {
    const { feed } = watcher
    if (feed === undefined) return
    watcher.feed = undefined
    for (const set of [feed.watchers, feed.asked, feed.toAsk]) set.delete(watcher)
    if (feed.watchers.size > 0) return
    this.#feeds.delete(feed)
    this.#hide(feed)
    feed.asking?.cancel()
    feed.closed.abort()
  }

  /** Leads to `onProgress`, unless the watcher is behind. */
  askProgress(watcher: Watcher): void {
    const { feed } = watcher
    if (feed?.kind === undefined) return
    feed.toAsk.add(watcher)
    if (feed.asking === undefined) this.#ask(feed)
  }

  #ask(feed: Feed): void {
    feed.asking?.cancel()
    feed.asking = undefined
    if (feed.toAsk.size === 0) return
    for (const watcher of feed.toAsk) feed.asked.add(watcher)
    feed.toAsk.clear()
    feed.asking = this.#clock.after(PROGRESS_MS, () => this.#ask(feed))
    feed.send?.(message(WatchRequest, { progressRequest: new WatchProgressRequest() }))
  }

  async #run(feed: Feed, first: Watcher): Promise<void> {
    // Periodic notices keep the revision of an idle watcher ahead of compactions.
    const own = { watchId: 0n, startRevision: first.next, progressNotify: true }
    const request = message(WatchRequest, { createRequest: message(WatchCreateRequest, { ...first.request, ...own }) })
    const origin = { headers: first.stream.headers, signal: feed.closed.signal }
    try {
      const responses = this.#upstream.stream(
        WatchService,
        WatchService.methods.watch,
        request,
        origin,
        (send) => (feed.send = send),
      )
      for await (const response of responses) {
        if (feed.kind === undefined) this.#onCreated(feed, first, response)
        else if (response.canceled) this.#onCanceled(feed, response)
        else if (response.events.length > 0) this.#onEvents(feed, response)
        else this.#onProgress(feed, response)
        if (feed.watchers.size === 0) return
      }
    } catch (error) {
      if (feed.kind === undefined || !isLost(error)) {
        for (const { stream } of feed.watchers) stream.fail(statusFor(error))
      }
    }
    this.#hide(feed)
    await rest(this.#clock, REOPEN_MS, origin.signal)
    for (const watcher of feed.watchers) this.add(watcher)
  }

  #onCreated(feed: Feed, watcher: Watcher, response: WatchResponse): void {
    const { key, rangeEnd, prevKv, fragment, filters } = watcher.request
    const { revision = 0, memberId } = response.header ?? {}
    const { hasleader } = watcher.stream.headers
    feed.kind = JSON.stringify([String(memberId), hasleader, keyOf(key), keyOf(rangeEnd), prevKv, fragment, filters])
    feed.isLive = watcher.next === 0
    feed.createdAt = revision
    feed.from = watcher.next ||= revision + 1
    if (response.canceled) this.remove(watcher)
    watcher.stream.onCreated(watcher, response)
    this.#merge(feed)
  }

  #onCanceled(feed: Feed, response: WatchResponse): void {
    for (const watcher of feed.watchers) {
      this.remove(watcher)
      if (watcher.next < response.compactRevision) watcher.stream.onCompacted(watcher, response)
      else this.add(watcher)
    }
  }

  #onEvents(feed: Feed, response: WatchResponse): void {
    // Fragments are passed on together: a watcher cannot start again within a revision.
    feed.fragments.push(message(SharedWatchResponse, response))
    if (response.fragment) return
    const pieces = feed.fragments.splice(0)
    const [first, last] = [revisionOf(pieces[0]!.events[0]!), revisionOf(response.events.at(-1)!)]
    feed.from = last + 1
    feed.isLive ||= last >= feed.createdAt
    this.#savedEvents.inc(Math.max(0, feed.watchers.size - 1))
    for (const watcher of feed.watchers) {
      if (watcher.next > last) continue
      const own = watcher.next <= first ? pieces : piecesFrom(pieces, watcher.next)
      if (watcher.stream.onEvents(watcher, own, last)) watcher.next = last + 1
    }
    this.#merge(feed)
  }

  #onProgress(feed: Feed, response: WatchResponse): void {
    const next = (response.header?.revision ?? 0) + 1
    const isAsked = response.watchId === NO_WATCH
    for (const watcher of isAsked ? feed.asked : feed.watchers) {
      if (watcher.next > next) continue
      watcher.next = next
      watcher.stream.onProgress(watcher, response)
    }
    if (isAsked) {
      feed.asked.clear()
      this.#ask(feed)
    } else if (feed.from <= next) {
      feed.from = next
      feed.isLive = true
      this.#merge(feed)
    }
  }

  /** Moves the watchers to a live feed, or to one at the same revision. Without either, offers this one to others. */
  #merge(feed: Feed): void {
    const { kind = '' } = feed
    if (feed.watchers.size === 0 || feed.name === kind) return
    this.#hide(feed)
    const live = this.#joinable.get(kind)
    const name = feed.isLive && live === undefined ? kind : `${kind}${feed.isLive}${feed.from}`
    const other = live !== undefined && live.from <= feed.from ? live : this.#joinable.get(name)
    if (other === undefined) return void this.#joinable.set((feed.name = name), feed)
    for (const watcher of feed.watchers) {
      const isAsking = feed.asked.has(watcher) || feed.toAsk.has(watcher)
      this.remove(watcher)
      other.watchers.add(watcher)
      watcher.feed = other
      if (isAsking) this.askProgress(watcher)
    }
  }

  #hide(feed: Feed): void {
    this.#joinable.delete(feed.name)
    feed.name = ''
  }
}

const revisionOf = (event: Uint8Array): number => modRevisionOf(mvccpb.EventCodec.decode(event, 0, event.length).kv!)

const piecesFrom = (pieces: readonly WatchResponse[], revision: number): WatchResponse[] =>
  pieces
    .map((piece) => ({ ...piece, events: piece.events.filter((event) => revisionOf(event) >= revision) }))
    .filter(({ events }) => events.length > 0)
