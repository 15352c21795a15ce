// Carries watches on one stream, and opens another one when that is lost.
//
//   queued -> creating -> confirmed      a lost stream puts all its watchers back into the queue
//
// The client chooses each watcher's id, so that many create requests can be in flight at a time. etcd's gRPC proxy
// ignores these ids and confirms in any order. Once the session sees that, it sends one create request at a time.
//
// The session requests progress notifications, so that a watcher without events does not have to resume from a
// compacted revision. Servers report progress for the whole stream, and drop the request while any watcher is in one of
// two states:
//
//   it starts at a revision that does not exist yet    it is replaced by one that starts "now", which blocks nothing
//   it reads the history                               this passes, but new watchers may keep coming. So an overdue
//                                                      request is repeated ahead of them
//
// etcd's proxy never reports progress, so a silent stream is tested by creating a watcher and canceling it at once. The
// stream counts as dead only if no bytes at all arrive on it.

import type { Timer } from '../../env/index.ts'
import { etcdserverpb } from '../../proto/index.ts'
import { EtcdError } from '../api.ts'
import type { TypedMethod, ServiceName } from '../link/link.ts'
import { type BackoffChannel, backOffMs } from '../link/retry.ts'
import type { StreamOptions } from '../failover/servers.ts'

type Request = etcdserverpb.WatchRequest
type Response = etcdserverpb.WatchResponse

const { WatchService, WatchRequest, WatchCancelRequest, WatchProgressRequest } = etcdserverpb
const TICK_MS = 1_000
const PROGRESS_TICKS = 5
/** A stream that is silent for `QUIET_TICKS` is tested with a dummy watcher. After `SILENT_TICKS` it is replaced. */
const QUIET_TICKS = 10
const SILENT_TICKS = 20
/** Maximum number of create requests in flight. Further watchers stay queued. */
const CREATING_MAX = 4096
/**
 * Maximum number of progress responses that can be outstanding: etcd queues 128 responses per stream while it sends one
 * more.
 */
const UNANSWERED_MAX = 129
/** An overdue progress request is repeated before a new watcher is created, but at most once in this time. */
const AHEAD_MS = 5
const CATCH_UP_MS = 50
const CATCH_UP_ATTEMPTS = 6
/** First watch id that the client assigns. It is above the ids that a server would choose. */
const FIRST_ID = 2n ** 32n
const ALL_WATCHERS = -1n
/** Reason with which the session cancels its calls. Only the hook `onCall` sees it. */
const LEFT = new EtcdError('CANCELLED', 'the watch has left the stream')

/** The part of `Channel` that the session needs. */
export interface SessionChannel extends BackoffChannel {
  stream(
    service: ServiceName,
    method: TypedMethod<Request, Response, 'bidi_stream'>,
    request: Request,
    options: StreamOptions<Request>,
  ): AsyncIterable<Response>
}

export interface Watcher {
  /** First revision that the watcher has not received; 0 if not known yet. */
  readonly from: number
  /** True from a failure until the watcher has caught up. */
  readonly isStale: boolean
  /**
   * Back-pressure: if true after a response to this watcher, the stream is not read until `WatchSession.resume`. Only a
   * watcher with a dedicated stream may pause.
   */
  readonly isPaused: boolean
  request(): etcdserverpb.WatchCreateRequest
  /**
   * Delivers a response. If it cancels the watcher, the watcher must remove itself from the session. Events may be
   * repeated, or older than the watcher's start. `stream` is the handle to pass to `WatchSession.reopen`.
   */
  onResponse(response: Response, stream: object): void
  /** Reports that the stream has failed. The watcher is created again on the next stream, unless it removes itself. */
  onLost(error: unknown): void
}

/** The state of one server-side watcher on one stream. */
interface Slot {
  /** Undefined if the watcher was removed, or if the slot is a replacement or a test that has no watcher. */
  watcher: Watcher | undefined
  id: bigint
  readonly request: Request
  /** The slot that this one replaces. Its watcher moves here once the server has confirmed this slot. */
  replaces: Slot | undefined
  /** Store revision at which the server confirmed the creation. */
  createdAt: number
  /** Number of responses that may still arrive for progress requests that were sent before this watcher's creation. */
  earlier: number
}

class WatchStream {
  readonly over = new AbortController()
  /** Slots that await the server's confirmation, by id, oldest first. */
  readonly creating = new Map<bigint, Slot>()
  readonly confirmed = new Map<bigint, Slot>()
  readonly slots = new Map<Watcher, Slot>()
  /** Confirmed slots that start at a revision that was still in the future. They block progress notifications. */
  readonly early = new Set<Slot>()
  send: (request: Request) => void = () => undefined
  /** Resumes reading the stream. Set only while reading is paused. */
  resume: (() => void) | undefined
  nextId = FIRST_ID
  /** Highest revision in the response headers so far. */
  revision = 0
  unanswered = 0
  /** True from a progress request until the next progress notification. */
  isOverdue = false
  /** Time at which a progress request was last sent ahead of new watchers. */
  aheadMs = -Infinity
  ticks = 0
  silentTicks = 0
}

export class WatchSession {
  readonly #channel: SessionChannel
  readonly #queued = new Set<Watcher>()
  #stream: WatchStream | undefined
  /** Timer for the stream's next tick or, without a stream, for the end of the backoff. */
  #timer: Timer | undefined
  /** Streams that have failed since a watcher was confirmed. */
  #failures = 0
  /** Whether the server's last confirmation used the id that the client chose. etcd's proxy chooses its own. */
  #keepsIds = true
  /** Waits of `catchUp`, which the next progress notification ends. */
  readonly #onProgress = new Set<AbortController>()

  constructor(channel: SessionChannel) {
    this.#channel = channel
  }

  add(watcher: Watcher): void {
    this.#queued.add(watcher)
    // Cancels the backoff after a failure, so that a new watcher does not have to wait for it.
    if (this.#stream === undefined) this.#drop()
    this.#create()
  }

  /** Hands the slot of the confirmed watcher `old` to `watcher`, which gets all later responses. */
  substitute(old: Watcher, watcher: Watcher): void {
    const { slots } = this.#stream!
    const slot = slots.get(old)!
    slots.delete(old)
    slots.set((slot.watcher = watcher), slot)
  }

  /** Continues reading after `Watcher.isPaused`. */
  resume(): void {
    this.#stream?.resume?.()
  }

  remove(watcher: Watcher): void {
    const stream = this.#stream
    const slot = stream?.slots.get(watcher)
    this.#queued.delete(watcher)
    stream?.slots.delete(watcher)
    if (this.#queued.size + (stream?.slots.size ?? 0) === 0) return this.#drop()
    if (stream === undefined || slot === undefined) return
    slot.watcher = undefined
    if (stream.confirmed.get(slot.id) === slot) cancel(stream, slot)
  }

  /**
   * Replaces `stream`, whose token is no longer accepted, unless it is already replaced. Its other watchers first
   * advance to `revision`, so that they do not have to resume from a revision that may be compacted.
   */
  async reopen(stream: object, revision: number): Promise<void> {
    if (stream === this.#stream) await this.catchUp(revision)
    if (stream === this.#stream) this.#onLost(new EtcdError('UNAVAILABLE', 'the token of the stream was refused'))
  }

  /** Requests progress, so that a compaction up to `revision` ends no watch. Gives up after 300 ms. */
  async catchUp(revision: number): Promise<void> {
    const isBehind = (): boolean => [...(this.#stream?.slots.keys() ?? [])].some(({ from }) => from <= revision)
    for (let attempt = 0; attempt < CATCH_UP_ATTEMPTS && isBehind(); attempt++) {
      const moved = new AbortController()
      this.#onProgress.add(moved)
      this.#seekProgress(this.#stream!)
      await this.#channel.pause(CATCH_UP_MS, moved.signal)
      this.#onProgress.delete(moved)
    }
  }

  /** Sends the create requests of queued watchers, up to the limit of requests in flight. */
  #create(): void {
    for (const watcher of this.#queued) {
      const open = this.#stream
      const isBusy = open ? open.creating.size >= (this.#keepsIds ? CREATING_MAX : 1) : this.#timer !== undefined
      if (isBusy) return
      const stream = (this.#stream ??= new WatchStream())
      this.#queued.delete(watcher)
      const nowMs = this.#channel.clock.monotonicMs()
      if (stream.isOverdue && this.#keepsIds && nowMs >= stream.aheadMs + AHEAD_MS) {
        stream.aheadMs = nowMs
        requestProgress(stream)
      }
      const { request } = creation(stream, watcher.request(), watcher)
      if (open === undefined) void this.#read(stream, request)
      else stream.send(request)
    }
  }

  /**
   * Opens the stream and reads it until it ends. The link sends `first` itself, and reopens the stream once if the
   * first response demands a new login.
   */
  async #read(stream: WatchStream, first: Request): Promise<void> {
    const { signal } = stream.over
    this.#tickLater(stream)
    try {
      const responses = this.#channel.stream(WatchService, WatchService.methods.watch, first, {
        signal,
        isBackground: true,
        onOpen: (send) => {
          stream.send = send
          for (const { request } of stream.creating.values()) if (request !== first) send(request)
        },
        onBytes: () => (stream.silentTicks = 0),
      })
      for await (const response of responses) {
        if (signal.aborted) return
        stream.silentTicks = 0
        this.#onResponse(stream, response)
        while (!signal.aborted && stream.confirmed.get(response.watchId)?.watcher?.isPaused === true) {
          await new Promise<void>((resolve) => (stream.resume = resolve))
          stream.resume = undefined
        }
      }
      throw new EtcdError('UNAVAILABLE', 'the server ended the watch')
    } catch (error) {
      if (!signal.aborted) this.#onLost(error)
    }
  }

  #onResponse(stream: WatchStream, response: Response): void {
    const { watchId, created, canceled } = response
    const revision = response.header?.revision ?? 0
    stream.revision = Math.max(stream.revision, revision)
    if (created || (canceled && watchId === ALL_WATCHERS)) return this.#onCreated(stream, response, revision)
    if (watchId !== ALL_WATCHERS) return stream.confirmed.get(watchId)?.watcher?.onResponse(response, stream)
    stream.unanswered = Math.max(0, stream.unanswered - 1)
    stream.isOverdue = false
    let isLeftOut = false
    for (const slot of stream.confirmed.values()) {
      // etcd may deliver an earlier progress notification after a new watcher's confirmation. Such a notification does
      // not cover the new watcher, which must not advance because of it.
      if (slot.earlier-- <= 0 || revision > slot.createdAt) slot.watcher?.onResponse(response, stream)
      else isLeftOut ||= slot.watcher!.from <= revision
    }
    if (isLeftOut) requestProgress(stream)
    for (const moved of this.#onProgress) moved.abort()
  }

  #onCreated(stream: WatchStream, response: Response, revision: number): void {
    const { watchId, canceled } = response
    const named = stream.creating.get(watchId)
    // A response that rejects a create request has no watch id. It belongs to the oldest request.
    const isOnly = !this.#keepsIds || stream.nextId === FIRST_ID + 1n
    const slot = named ?? (canceled || isOnly ? stream.creating.values().next().value : undefined)
    if (!canceled) this.#keepsIds = named !== undefined
    if (slot === undefined) throw new EtcdError('UNAVAILABLE', 'the server confirmed an unknown watcher')
    stream.creating.delete(slot.id)
    if (!canceled) {
      this.#failures = 0
      slot.id = watchId
      slot.createdAt = revision
      stream.confirmed.set(watchId, slot)
      if (slot.request.createRequest!.startRevision > revision && this.#keepsIds) stream.early.add(slot)
      if (slot.watcher === undefined) return this.#takeOver(stream, slot)
    }
    slot.watcher?.onResponse(response, stream)
    this.#create()
  }

  /**
   * Handles a confirmed slot without a watcher. A replacement takes over the old slot's watcher, unless the store has
   * already reached that watcher's start, so that events would be missed. Any other such slot is canceled.
   */
  #takeOver(stream: WatchStream, slot: Slot): void {
    const old = slot.replaces
    slot.replaces = undefined
    if (old?.watcher !== undefined && old.watcher.from > slot.createdAt) {
      stream.slots.set((slot.watcher = old.watcher), slot)
      cancel(stream, old)
    } else cancel(stream, slot)
    if (old !== undefined && stream.creating.size === 0) this.#seekProgress(stream)
    this.#create()
  }

  /**
   * Requests progress. Watchers that start at a future revision block it, so they are recreated to start "now". Each
   * old slot stays until its replacement is confirmed.
   */
  #seekProgress(stream: WatchStream): void {
    requestProgress(stream)
    for (const slot of stream.early) {
      if (stream.creating.size >= CREATING_MAX) return
      stream.early.delete(slot)
      if (slot.request.createRequest!.startRevision > stream.revision)
        copyFromNow(stream, slot.watcher!).replaces = slot
    }
  }

  #tickLater(stream: WatchStream): void {
    this.#timer = this.#channel.clock.after(TICK_MS, () => {
      if (stream.resume !== undefined) return this.#tickLater(stream)
      if (++stream.silentTicks >= SILENT_TICKS)
        return this.#onLost(new EtcdError('UNAVAILABLE', 'the server is silent'))
      this.#tickLater(stream)
      // The server has reported progress and has been silent since, so it has dropped the other progress requests.
      if (stream.silentTicks > 1 && !stream.isOverdue) stream.unanswered = 0
      if (stream.confirmed.size === 0) return
      const watchers = [...stream.slots.keys()]
      const isUrgent = (stream.isOverdue && this.#keepsIds) || watchers.some(({ isStale }) => isStale)
      if (++stream.ticks % PROGRESS_TICKS === 0 || isUrgent) this.#seekProgress(stream)
      if (stream.silentTicks === QUIET_TICKS && stream.creating.size === 0) copyFromNow(stream, watchers[0]!)
    })
  }

  #onLost(error: unknown): void {
    for (const watcher of this.#stream?.slots.keys() ?? []) this.#queued.add(watcher)
    this.#drop()
    this.#timer = this.#channel.clock.after(backOffMs(this.#failures++), () => {
      this.#timer = undefined
      this.#create()
    })
    for (const watcher of [...this.#queued]) watcher.onLost(error)
  }

  #drop(): void {
    this.#timer?.cancel()
    this.#stream?.over.abort(LEFT)
    this.resume()
    this.#timer = this.#stream = undefined
  }
}

const creation = (stream: WatchStream, createRequest: etcdserverpb.WatchCreateRequest, watcher?: Watcher): Slot => {
  const request = Object.assign(new WatchRequest(), { createRequest })
  const slot = { watcher, id: stream.nextId++, request, replaces: undefined, createdAt: 0, earlier: stream.unanswered }
  stream.creating.set(slot.id, slot)
  if (watcher !== undefined) stream.slots.set(watcher, slot)
  createRequest.watchId = slot.id
  return slot
}

/** Creates a slot that watches the same keys as `watcher` from the next revision on. The slot has no watcher yet. */
const copyFromNow = (stream: WatchStream, watcher: Watcher): Slot => {
  const slot = creation(stream, Object.assign(watcher.request(), { startRevision: 0 }))
  stream.send(slot.request)
  return slot
}

/**
 * Cancels a watcher on the server. This is needed even after a "compacted" response: etcd keeps that watcher, and it
 * would block all progress notifications on the stream.
 */
const cancel = (stream: WatchStream, slot: Slot): void => {
  stream.confirmed.delete(slot.id)
  stream.early.delete(slot)
  const cancelRequest = Object.assign(new WatchCancelRequest(), { watchId: slot.id })
  stream.send(Object.assign(new WatchRequest(), { cancelRequest }))
}

const requestProgress = (stream: WatchStream): void => {
  if (stream.confirmed.size === 0) return
  stream.isOverdue = true
  stream.unanswered = Math.min(UNANSWERED_MAX, stream.unanswered + 1)
  stream.send(Object.assign(new WatchRequest(), { progressRequest: new WatchProgressRequest() }))
}
