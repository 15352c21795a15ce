// One Watch call of a client: its requests in order, its watch ids, and its pace.
//
// Events are never queued for a client that is behind. Its watchers leave their feeds, and continue from the cluster's
// history when it reads again.

import { RingQueue, copyBytes } from '../base/index.js'
import { Code, type Status, type StreamCall, type StreamHandler } from '../env/index.js'
import { errors, etcdserverpb } from '../proto/index.js'
import { PROXY_LIMITS } from './limits.js'
import { headersOf } from './relay.js'
import { type Headers, message } from './upstream.js'
import { NO_WATCH, type WatchFeeds, type Watcher, type WatcherStream } from './watch-feeds.js'

type WatchResponse = etcdserverpb.WatchResponse

const DUPLICATE_ID = 'mvcc: duplicate watch ID provided on the WatchStream'
/** The key that an empty key stands for. */
const FIRST_KEY = new Uint8Array([0])

export class WatchCall implements StreamHandler<etcdserverpb.WatchRequest>, WatcherStream {
  readonly headers: Headers
  readonly #call: StreamCall<WatchResponse>
  readonly #feeds: WatchFeeds
  readonly #watchers = new Map<bigint, Watcher>()
  /** Requests behind the watcher that is being created: clients match responses by their order. */
  readonly #requests = new RingQueue<etcdserverpb.WatchRequest>()
  #requestBytes = 0
  #creating: Watcher | undefined
  #nextId = 0n
  /** Watchers that have missed events, longest waiting first, and those that are fetching them. */
  readonly #paused = new Set<Watcher>()
  readonly #catchingUp = new Set<Watcher>()
  /** Watchers that the answer to a progress request waits for. */
  readonly #unreported = new Set<Watcher>()
  /** Newest header of a member. */
  #header = new etcdserverpb.ResponseHeader()
  #lastEventRevision = 0

  constructor(call: StreamCall<WatchResponse>, feeds: WatchFeeds) {
    this.#call = call
    this.#feeds = feeds
    this.headers = headersOf(call)
  }

  onMessage(request: etcdserverpb.WatchRequest): void {
    const { createRequest: create } = request
    if (create !== undefined) {
      create.key = create.key.length === 0 ? FIRST_KEY : copyBytes(create.key)
      create.rangeEnd = copyBytes(create.rangeEnd)
      create.filters = Object.values(etcdserverpb.FilterType).filter((filter) => create.filters.includes(filter))
    }
    this.#requests.push(request)
    this.#requestBytes += sizeOf(request)
    if (this.#requests.length > PROXY_LIMITS.streamRequests || this.#requestBytes > PROXY_LIMITS.streamRequestBytes) {
      return this.fail(errors.tooManyRequests)
    }
    this.#work()
  }

  onHalfClose(): void {
    // The existing watchers go on.
  }

  onCancel(): void {
    this.#requests.clear()
    for (const set of [this.#paused, this.#catchingUp, this.#unreported]) set.clear()
    if (this.#creating !== undefined) this.#drop(this.#creating)
    this.#creating = undefined
    for (const watcher of this.#watchers.values()) this.#drop(watcher)
  }

  onDrain(): void {
    for (const watcher of this.#paused) {
      if (this.#isFull || this.#catchingUp.size >= PROXY_LIMITS.catchingUp) return
      this.#paused.delete(watcher)
      this.#catchingUp.add(watcher)
      this.#feeds.add(watcher)
    }
  }

  fail(status: Status): void {
    this.onCancel()
    this.#call.fail(status)
  }

  onCreated(watcher: Watcher, response: WatchResponse): void {
    if (watcher.id !== undefined) {
      // Only the client can renew its token. After UNAVAILABLE it does, and watches again from its last revision.
      if (response.canceled)
        this.fail({ code: Code.unavailable, message: `grpc-proxy: cannot resume a watch: ${response.cancelReason}` })
      return
    }
    this.#creating = undefined
    const { watchId } = watcher.request
    if (response.canceled || (watchId !== 0n && this.#watchers.has(watchId))) {
      this.#drop(watcher)
      this.#send(NO_WATCH, response.canceled ? response : { ...response, canceled: true, cancelReason: DUPLICATE_ID })
    } else {
      watcher.id = watchId === 0n ? this.#mintId() : watchId
      this.#watchers.set(watcher.id, watcher)
      this.#send(watcher.id, response)
      if (this.#unreported.size > 0) this.#askProgress(watcher)
    }
    this.#work()
  }

  onEvents(watcher: Watcher, pieces: readonly WatchResponse[], lastRevision: number): boolean {
    const isTaken = !this.#isFull
    if (isTaken) {
      this.#lastEventRevision = Math.max(this.#lastEventRevision, lastRevision)
      for (const piece of pieces) this.#send(watcher.id!, piece)
    } else {
      this.#feeds.remove(watcher)
      this.#paused.add(watcher)
    }
    this.#endTurn(watcher)
    return isTaken
  }

  onProgress(watcher: Watcher, response: WatchResponse): void {
    this.#endTurn(watcher)
    if (response.watchId === NO_WATCH) {
      this.#header = response.header ?? this.#header
      this.#onReported(watcher)
    } else if (watcher.request.progressNotify && !this.#isFull) this.#send(watcher.id!, response)
  }

  /** The id stays in use until the client cancels it, as on a member. */
  onCompacted(watcher: Watcher, response: WatchResponse): void {
    this.#send(watcher.id!, response)
    this.#endTurn(watcher)
  }

  get #isFull(): boolean {
    return this.#call.bufferedBytes > PROXY_LIMITS.unreadBytes
  }

  #work(): void {
    while (this.#creating === undefined) {
      const request = this.#requests.shift()
      if (request === undefined) return
      this.#requestBytes -= sizeOf(request)
      if (request.createRequest !== undefined) this.#create(request.createRequest)
      else if (request.cancelRequest !== undefined) this.#cancel(request.cancelRequest.watchId)
      else if (request.progressRequest !== undefined) {
        for (const watcher of this.#watchers.values()) this.#askProgress(watcher)
      }
    }
  }

  #create(request: etcdserverpb.WatchCreateRequest): void {
    if (this.#feeds.watcherCount >= PROXY_LIMITS.watchers) return this.fail(errors.tooManyRequests)
    this.#feeds.watcherCount++
    this.#creating = { stream: this, request, id: undefined, next: request.startRevision, feed: undefined }
    this.#feeds.add(this.#creating)
  }

  #cancel(id: bigint): void {
    const watcher = this.#watchers.get(id)
    if (watcher === undefined) return
    this.#drop(watcher)
    this.#send(id, message(etcdserverpb.WatchResponse, { header: this.#header, canceled: true }))
    this.#endTurn(watcher)
    this.#onReported(watcher)
  }

  #drop(watcher: Watcher): void {
    this.#feeds.watcherCount--
    this.#feeds.remove(watcher)
    this.#paused.delete(watcher)
    if (watcher.id !== undefined) this.#watchers.delete(watcher.id)
  }

  /** Lets the next paused watcher catch up, if this one was doing so. */
  #endTurn(watcher: Watcher): void {
    if (this.#catchingUp.delete(watcher)) this.onDrain()
  }

  #askProgress(watcher: Watcher): void {
    this.#unreported.add(watcher)
    this.#feeds.askProgress(watcher)
  }

  /**
   * Answers a progress request after its last report. Feeds do not move in step, and clients resume behind the revision
   * that they are told: if an event has passed the common one, each watcher is told its own.
   */
  #onReported(watcher: Watcher): void {
    if (!this.#unreported.delete(watcher) || this.#unreported.size > 0 || this.#watchers.size === 0) return
    const tell = (id: bigint, revision: number): void =>
      this.#send(id, message(etcdserverpb.WatchResponse, { header: { ...this.#header, revision } }))
    const common = [...this.#watchers.values()].reduce((lowest, { next }) => Math.min(lowest, next - 1), Infinity)
    if (common >= this.#lastEventRevision) tell(NO_WATCH, common)
    else for (const [id, { next }] of this.#watchers) tell(id, next - 1)
  }

  #send(watchId: bigint, response: WatchResponse): void {
    if (response.header !== undefined && response.header.revision > this.#header.revision)
      this.#header = response.header
    this.#call.send(response.watchId === watchId ? response : { ...response, watchId })
  }

  #mintId(): bigint {
    while (this.#watchers.has(this.#nextId)) this.#nextId++
    return this.#nextId++
  }
}

const sizeOf = ({ createRequest }: etcdserverpb.WatchRequest): number =>
  createRequest === undefined ? 0 : createRequest.key.length + createRequest.rangeEnd.length
