// One Watch stream to a member (a lane), which carries the shared watches (feeds) of all clients with the same headers.
//
// A feed first waits, then its create request is in flight, and then it is open. Members answer create requests in
// order, so the first two stages are queues, whose order survives a broken stream. Responses are handled one at a time,
// over several event-loop turns if needed, while flow control pauses the member. A slow client never pauses the lane:
// its watchers are detached from their feeds instead.

import { RingQueue, TextMap } from '../../base/index.ts'
import {
  type CallHeaders,
  type Clock,
  Code,
  type Codec,
  type Status,
  type Timer,
  pause,
  markExceptionsFatal,
} from '../../env/index.ts'
import { etcdserverpb, messageOf } from '../../proto/index.ts'
import { isMemberUnavailable, isRetryableRefusal } from './exchange.ts'
import { PROXY_LIMITS } from './limits.ts'
import { statusFor } from './relay.ts'
import { type Upstream } from './upstream.ts'
import { SharedWatchFeed, type FeedLane, NO_WATCH, type ProxyWatcher } from './watcher.ts'

const { WatchRequest, WatchResponseCodec, WatchService } = etcdserverpb
type WatchResponse = etcdserverpb.WatchResponse

/** Work that can pause between event-loop turns. Each step yields its cost: 1 per watcher, and 1 per KiB sent to it. */
export type WatchWorkSteps = Generator<number, void, void>

/** Handles the responses of all lanes. */
export interface WatchLaneOwner {
  readonly upstream: Pick<Upstream, 'stream'>
  readonly clock: Clock
  readonly receiveBytesMax: number
  onCreated(feed: SharedWatchFeed, response: WatchResponse): WatchWorkSteps
  /** Receives the events, progress notifications and cancellation of an open feed. */
  onResponse(feed: SharedWatchFeed, response: WatchResponse, sizeBytes: number): WatchWorkSteps
  /** Resumes the watchers of a feed whose stream to the member has ended. */
  onBroken(feed: SharedWatchFeed): WatchWorkSteps
  /** Counts a step. Returns a promise to wait for when this turn's budget is spent. */
  spend(cost: number): Promise<void> | undefined
  onClosed(lane: WatchLane): void
}

const REOPEN_MS = 50
/**
 * Delay before a stream without watches is closed. It is short, so the member sees the end at once, as with etcd's
 * proxy. It is not zero, or the stream resets could come fast enough to trip the member's flood protection.
 */
const LINGER_MS = 1
/** Time after which a progress request is repeated: members ignore it while any watch of the stream is behind. */
const PROGRESS_MS = 200

export class WatchLane implements FeedLane {
  static {
    markExceptionsFatal(this)
  }

  readonly name: string
  readonly headers: CallHeaders
  readonly #owner: WatchLaneOwner
  readonly #closed = new AbortController()
  readonly #waiting = new RingQueue<SharedWatchFeed>()
  #lastWaiting: SharedWatchFeed | undefined
  /** Queued feeds of resuming watchers, by key range and options, so that equal watchers resume on one feed. */
  readonly #resuming = new TextMap<string, SharedWatchFeed>()
  readonly #opening = new RingQueue<SharedWatchFeed>()
  #openingBytes = 0
  /** Feeds whose create request was lost with the stream, in reverse order. They are sent again before `#waiting`. */
  #unanswered: SharedWatchFeed[] = []
  readonly #open = new Map<bigint, SharedWatchFeed>()
  #send: ((request: etcdserverpb.WatchRequest) => void) | undefined
  #isSendDue = false
  #isRunning = false
  #linger: Timer | undefined
  /** Watchers whose progress request is under way, and those that wait for the next one. */
  readonly #awaitingProgress = new Set<ProxyWatcher>()
  readonly #wantingProgress = new Set<ProxyWatcher>()
  #progressTimer: Timer | undefined
  /** Count of progress requests sent on this stream, and a lower bound for the sequence number of the last answered. */
  #progressSent = 0
  #progressReceived = 0
  /** Size of the last response. The lane checks it, so that an oversized one fails only its feed, not the stream. */
  #sizeBytes = 0

  constructor(owner: WatchLaneOwner, name: string, headers: CallHeaders) {
    this.#owner = owner
    this.name = name
    this.headers = headers
  }

  /**
   * Returns a queued feed for the watcher, creating one if needed. A new watcher may share only the last feed in the
   * queue, or its client would get the create responses out of order.
   */
  feedFor({ spec, next, isCreated }: ProxyWatcher): SharedWatchFeed {
    let feed = isCreated ? this.#resuming.get(spec) : this.#lastWaiting
    if (feed === undefined || (!isCreated && (feed.spec !== spec || feed.from !== next))) {
      this.#enqueue((feed = new SharedWatchFeed(this, spec, next)))
      if (isCreated) this.#resuming.set(spec, feed)
    }
    feed.from = Math.min(feed.from, next)
    return feed
  }

  /** Cancels a feed's watch at the member, and queues a new create request for it. */
  reopen(feed: SharedWatchFeed): void {
    this.cancel(feed)
    this.#enqueue(feed)
    this.#lastWaiting = undefined
  }

  /** Cancels an open feed at the member. A queued feed without watchers is just skipped when its turn comes. */
  cancel(feed: SharedWatchFeed): void {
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
    // Send after a timer, so that one progress request covers all watchers of the client.
    this.#progressTimer ??= this.#owner.clock.after(0, () => this.#sendProgressRequest())
  }

  /** Withdraws the watcher's progress request. Returns whether it had one. */
  forget(watcher: ProxyWatcher): boolean {
    if (this.#progressTimer === undefined) return false
    const wasAsked = this.#awaitingProgress.delete(watcher)
    return this.#wantingProgress.delete(watcher) || wasAsked
  }

  #enqueue(feed: SharedWatchFeed): void {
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

  #create(feed: SharedWatchFeed, send: (request: etcdserverpb.WatchRequest) => void): void {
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

  #hasWatchers(feeds: RingQueue<SharedWatchFeed>): boolean {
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

  *#onEnd(status: Status | undefined, hasResponded: boolean): WatchWorkSteps {
    if (
      status?.code === Code.resourceExhausted &&
      status.message.includes('larger than max') &&
      this.#opening.length > 0
    ) {
      // The member's request size limit is below the proxy's. Fail only the longest request, which surely exceeds it.
      const feeds = Array.from({ length: this.#opening.length }, (_, i) => this.#opening.at(i))
      yield* failing([feeds.reduce((a, b) => (b.spec.length > a.spec.length ? b : a))], status)
    } else if (
      status !== undefined &&
      !hasResponded &&
      (!isMemberUnavailable(status) || isRetryableRefusal(status, this.headers))
    ) {
      // The member refused the stream itself. All queued feeds have the same headers, so fail them all.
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
   * Handles the response to a progress request. It is valid only for the watches that the member had when it handled
   * the request. etcd may deliver it after confirming a newer watch, whose past events are still to come. Advancing
   * that watcher would skip those events, so it waits for another progress response.
   */
  *#onProgress(response: WatchResponse): WatchWorkSteps {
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
const requestBytesOf = ({ spec }: SharedWatchFeed): number => spec.length + 24

function* failing(feeds: readonly SharedWatchFeed[], status: Status): WatchWorkSteps {
  for (const { watchers } of feeds) {
    for (const { stream } of watchers) {
      stream.fail(status)
      yield 1
    }
  }
}
