// One Watch stream to a member (a lane), which carries the feeds of all clients with the same headers.
//
// A feed waits, is being opened, then is open. Members respond to create requests in order, so both stages are queues,
// and a broken stream leaves their order as it was. Responses are handled one after the other, in slices; meanwhile
// flow control holds the member back. No client can: watchers that are behind leave their feeds.

import { RingQueue, TextMap } from '../../base/index.js'
import {
  type CallHeaders,
  type Clock,
  Code,
  type Codec,
  type Status,
  type Timer,
  pause,
  behindEdge,
} from '../../env/index.js'
import { etcdserverpb, messageOf } from '../../proto/index.js'
import { isLost, isRefusal } from './exchange.js'
import { PROXY_LIMITS } from './limits.js'
import { statusFor } from './relay.js'
import { type Upstream } from './upstream.js'
import { Feed, type FeedLane, NO_WATCH, type ProxyWatcher } from './watcher.js'

const { WatchRequest, WatchResponseCodec, WatchService } = etcdserverpb
type WatchResponse = etcdserverpb.WatchResponse

/** Work in steps. Each yields its cost: 1 for a watcher, and 1 for each KiB that it is sent. */
export type LaneSteps = Generator<number, void, void>

/** Handles the responses of all lanes. */
export interface WatchLaneOwner {
  readonly upstream: Pick<Upstream, 'stream'>
  readonly clock: Clock
  readonly receiveBytesMax: number
  onCreated(feed: Feed, response: WatchResponse): LaneSteps
  /** Receives events, notices and the cancellation of an open feed. */
  onResponse(feed: Feed, response: WatchResponse, sizeBytes: number): LaneSteps
  /** Starts the watchers of a feed again that has lost its stream. */
  onBroken(feed: Feed): LaneSteps
  /** Counts a step. Returns a promise to wait for when this turn's budget is spent. */
  spend(cost: number): Promise<void> | undefined
  onClosed(lane: WatchLane): void
}

const REOPEN_MS = 50
/**
 * Time for which an empty lane stays open. The member sees the end of the last watcher at once, as behind etcd's proxy,
 * but gets no more resets than its flood guard allows.
 */
const LINGER_MS = 1
/** Time after which a progress request is repeated: members ignore it while any watch of the stream is behind. */
const PROGRESS_MS = 200

export class WatchLane implements FeedLane {
  static {
    behindEdge(this)
  }

  readonly name: string
  readonly headers: CallHeaders
  readonly #owner: WatchLaneOwner
  readonly #closed = new AbortController()
  readonly #waiting = new RingQueue<Feed>()
  #lastWaiting: Feed | undefined
  /** Waiting feeds of watchers that start again, by their spec. */
  readonly #resuming = new TextMap<string, Feed>()
  readonly #opening = new RingQueue<Feed>()
  #openingBytes = 0
  /** Feeds whose request was lost with its stream, the first one last. They go before `#waiting`. */
  #unanswered: Feed[] = []
  readonly #open = new Map<bigint, Feed>()
  #send: ((request: etcdserverpb.WatchRequest) => void) | undefined
  #isSendDue = false
  #isRunning = false
  #linger: Timer | undefined
  /** Watchers whose progress request is under way, and those that wait for the next one. */
  readonly #awaitingProgress = new Set<ProxyWatcher>()
  readonly #wantingProgress = new Set<ProxyWatcher>()
  #progressTimer: Timer | undefined
  /** Progress requests sent, and a lower bound for the number of the last one with a response. */
  #progressSent = 0
  #progressReceived = 0
  /** Sizes of the decoded responses are noted here, since one that is too large must not end the stream. */
  #sizeBytes = 0

  constructor(owner: WatchLaneOwner, name: string, headers: CallHeaders) {
    this.#owner = owner
    this.name = name
    this.headers = headers
  }

  /** Returns a waiting feed for the watcher. Only the last one can take a new watcher without changing the order. */
  feedFor({ spec, next, isCreated }: ProxyWatcher): Feed {
    let feed = isCreated ? this.#resuming.get(spec) : this.#lastWaiting
    if (feed === undefined || (!isCreated && (feed.spec !== spec || feed.from !== next))) {
      this.#enqueue((feed = new Feed(this, spec, next)))
      if (isCreated) this.#resuming.set(spec, feed)
    }
    feed.from = Math.min(feed.from, next)
    return feed
  }

  /** Replaces the watch of an open feed. */
  reopen(feed: Feed): void {
    this.cancel(feed)
    this.#enqueue(feed)
    this.#lastWaiting = undefined
  }

  /** Ends the watch of an open feed. Other feeds are dropped when they are next, and have no watchers. */
  cancel(feed: Feed): void {
    const { id } = feed
    feed.id = undefined
    if (id !== undefined && this.#open.delete(id)) {
      const request = new WatchRequest()
      request.cancelRequest = { watchId: id }
      this.#send?.(request)
    }
    this.#closeIfEmpty()
  }

  requestProgress(watcher: ProxyWatcher): void {
    this.#wantingProgress.add(watcher)
    // Later, so that one request serves all watchers of the client.
    this.#progressTimer ??= this.#owner.clock.after(0, () => this.#sendProgressRequest())
  }

  /** Withdraws the watcher's progress request. Returns whether it had one. */
  forget(watcher: ProxyWatcher): boolean {
    if (this.#progressTimer === undefined) return false
    const wasAsked = this.#awaitingProgress.delete(watcher)
    return this.#wantingProgress.delete(watcher) || wasAsked
  }

  #enqueue(feed: Feed): void {
    this.#waiting.push((this.#lastWaiting = feed))
    if (!this.#isRunning) void this.#run()
    this.#sendSoon()
  }

  #sendSoon(): void {
    if (this.#isSendDue) return
    this.#isSendDue = true
    this.#owner.clock.soon(() => {
      this.#isSendDue = false
      this.#sendWaiting()
    })
  }

  #sendWaiting(): void {
    let left = PROXY_LIMITS.watchersPerTurn
    while (this.#send !== undefined && this.#openingBytes < PROXY_LIMITS.openingBytes) {
      if (left-- === 0) return this.#sendSoon()
      const feed = this.#unanswered.pop() ?? this.#waiting.shift()
      if (feed === undefined) return this.#closeIfEmpty()
      if (feed === this.#lastWaiting) this.#lastWaiting = undefined
      if (this.#resuming.get(feed.spec) === feed) this.#resuming.delete(feed.spec)
      if (feed.watchers.size > 0) this.#create(feed, this.#send)
    }
  }

  #create(feed: Feed, send: (request: etcdserverpb.WatchRequest) => void): void {
    const request = new WatchRequest()
    request.createRequest = feed.createRequest()
    feed.progressBefore = this.#progressSent
    try {
      send(request)
      this.#opening.push(feed)
      this.#openingBytes += requestBytesOf(feed)
    } catch (error) {
      for (const { stream } of feed.watchers) stream.fail(statusFor(error))
    }
  }

  #closeIfEmpty(): void {
    if (this.#open.size > 0 || this.#linger !== undefined || this.#closed.signal.aborted) return
    this.#linger = this.#owner.clock.after(LINGER_MS, () => {
      this.#linger = undefined
      if (this.#open.size > 0 || this.#hasWatchers(this.#opening) || this.#hasWatchers(this.#waiting)) return
      if (this.#unanswered.some(({ watchers }) => watchers.size > 0)) return
      this.#progressTimer?.cancel()
      this.#closed.abort()
      this.#owner.onClosed(this)
    })
  }

  #hasWatchers(feeds: RingQueue<Feed>): boolean {
    for (let i = 0; i < feeds.length; i++) if (feeds.at(i).watchers.size > 0) return true
    return false
  }

  /** Keeps a stream open until the lane is closed. */
  async #run(): Promise<void> {
    this.#isRunning = true
    const { upstream, clock } = this.#owner
    const origin = { headers: this.headers, signal: this.#closed.signal }
    const response: Codec<WatchResponse> = {
      ...WatchResponseCodec,
      decode: (bytes, start, end) => {
        this.#sizeBytes = end - start
        return WatchResponseCodec.decode(bytes, start, end)
      },
    }
    const method = { ...WatchService.methods.watch, response }
    while (!origin.signal.aborted) {
      let hasResponded = false
      let status: Status | undefined
      try {
        for await (const next of upstream.stream(WatchService, method, undefined, origin, (send) =>
          this.#onOpen(send),
        )) {
          hasResponded = true
          for (const cost of this.#stepsFor(next)) {
            const turn = this.#owner.spend(cost)
            if (turn !== undefined) await turn
          }
        }
      } catch (error) {
        status = statusFor(error)
      }
      this.#send = undefined
      if (origin.signal.aborted) return
      for (const cost of this.#onEnd(status, hasResponded)) {
        const turn = this.#owner.spend(cost)
        if (turn !== undefined) await turn
      }
      this.#closeIfEmpty()
      await pause(clock, REOPEN_MS, origin.signal)
    }
  }

  #onOpen(send: (request: etcdserverpb.WatchRequest) => void): void {
    this.#send = send
    this.#unanswered = [...this.#unanswered, ...this.#opening.drain().reverse()]
    this.#openingBytes = 0
    for (const feed of this.#unanswered) feed.isReopening = false
    this.#progressSent = this.#progressReceived = 0
    this.#sendSoon()
  }

  #stepsFor(response: WatchResponse): Iterable<number> {
    if (response.created) {
      const feed = this.#opening.shift()
      if (feed === undefined) return []
      this.#openingBytes -= requestBytesOf(feed)
      if (this.#waiting.length + this.#unanswered.length > 0) this.#sendSoon()
      if (!response.canceled) this.#open.set((feed.id = response.watchId), feed)
      return this.#owner.onCreated(feed, response)
    }
    if (response.watchId === NO_WATCH) return this.#onProgress(response)
    const feed = this.#open.get(response.watchId)
    if (feed === undefined) return []
    if (this.#sizeBytes <= this.#owner.receiveBytesMax) return this.#owner.onResponse(feed, response, this.#sizeBytes)
    const text = `grpc: received message larger than max (${this.#sizeBytes} vs. ${this.#owner.receiveBytesMax})`
    return failing([feed], { code: Code.resourceExhausted, message: text })
  }

  *#onEnd(status: Status | undefined, hasResponded: boolean): LaneSteps {
    if (
      status?.code === Code.resourceExhausted &&
      status.message.includes('larger than max') &&
      this.#opening.length > 0
    ) {
      // The member's limit is below the proxy's. Only the longest request is certain to be above it.
      const feeds = Array.from({ length: this.#opening.length }, (_, i) => this.#opening.at(i))
      yield* failing([feeds.reduce((a, b) => (b.spec.length > a.spec.length ? b : a))], status)
    } else if (status !== undefined && !hasResponded && (!isLost(status) || isRefusal(status, this.headers))) {
      // The stream itself is refused, and all that wait for it have its headers.
      this.#resuming.clear()
      this.#lastWaiting = undefined
      yield* failing([...this.#opening.drain(), ...this.#unanswered.splice(0), ...this.#waiting.drain()], status)
    }
    for (const feed of this.#open.values()) yield* this.#owner.onBroken(feed)
  }

  #sendProgressRequest(): void {
    this.#progressTimer?.cancel()
    this.#progressTimer = undefined
    for (const watcher of this.#wantingProgress) this.#awaitingProgress.add(watcher)
    this.#wantingProgress.clear()
    if (this.#awaitingProgress.size === 0) return
    this.#progressTimer = this.#owner.clock.after(PROGRESS_MS, () => this.#sendProgressRequest())
    if (this.#open.size === 0) return
    this.#progressSent++
    this.#send?.(messageOf(WatchRequest, { progressRequest: {} }))
  }

  /**
   * Handles the response to a progress request. It covers the watches that the member had when it was made, but etcd
   * may deliver it after the confirmation of a later one, whose history is still to come.
   */
  *#onProgress(response: WatchResponse): LaneSteps {
    const revision = response.header?.revision ?? 0
    this.#progressReceived++
    let isIncomplete = false
    for (const watcher of [...this.#awaitingProgress]) {
      const { feed } = watcher
      if (feed?.id === undefined || !this.#awaitingProgress.has(watcher)) continue
      if (revision > feed.createdAt) this.#progressReceived = Math.max(this.#progressReceived, feed.progressBefore + 1)
      if (!feed.isLive && this.#progressReceived <= feed.progressBefore) {
        isIncomplete = true
        continue
      }
      this.#awaitingProgress.delete(watcher)
      if (watcher.next > revision + 1) continue
      watcher.next = revision + 1
      watcher.stream.onProgress(watcher, response)
      yield 1
    }
    if (isIncomplete || this.#wantingProgress.size > 0 || this.#awaitingProgress.size === 0) this.#sendProgressRequest()
  }
}

/** Returns the size of a create request with its framing, roughly. */
const requestBytesOf = ({ spec }: Feed): number => spec.length + 24

function* failing(feeds: readonly Feed[], status: Status): LaneSteps {
  for (const { watchers } of feeds) {
    for (const { stream } of watchers) {
      stream.fail(status)
      yield 1
    }
  }
}
