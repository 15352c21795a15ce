// Carries watches on one stream, and opens another one when that is lost.
//
//   queued -> creating -> confirmed      a lost stream puts all its watchers back into the queue
//
// Requests name the watcher's id, so that many can be unconfirmed at a time. etcd's proxy chooses its own ids and
// confirms in any order, so it gets one request at a time once it has shown that.
//
// The session requests progress, so that quiet watchers survive a compaction. Servers report it for the whole stream,
// and drop the request while any watcher is in one of two states:
//
//   it starts at a revision that does not exist yet    it is replaced by one that starts "now", which blocks nothing
//   it reads the history                               this passes, but new watchers may keep coming. So an overdue
//                                                      request is repeated ahead of them
//
// etcd's proxy never reports progress, so a silent stream is tested with a watcher that is canceled at once. It is dead
// only if no byte of it arrives.

import type { Timer } from '../../env/index.js'
import { etcdserverpb } from '../../proto/index.js'
import { EtcdError } from '../api.js'
import type { MethodOf, ServiceName } from '../link/link.js'
import { type Pausing, backOffMs } from '../link/retry.js'
import type { StreamOptions } from '../failover/servers.js'

type Request = etcdserverpb.WatchRequest
type Response = etcdserverpb.WatchResponse

const { WatchService, WatchRequest, WatchCancelRequest, WatchProgressRequest } = etcdserverpb
const TICK_MS = 1_000
const PROGRESS_TICKS = 5
/** Silence after which the stream is tested, and after which it is replaced. */
const QUIET_TICKS = 10
const SILENT_TICKS = 20
/** Unconfirmed requests above which watchers stay queued. */
const CREATING_MAX = 4096
/** Progress requests that may still get a response. etcd queues 128 responses for a stream, and sends one more. */
const UNANSWERED_MAX = 129
/** Shortest interval of the progress requests that go ahead of new watchers. */
const AHEAD_MS = 5
const CATCH_UP_MS = 50
const CATCH_UP_ATTEMPTS = 6
/** Above the ids that a server would choose. */
const FIRST_ID = 2n ** 32n
const ALL_WATCHERS = -1n
/** Reason with which the session cancels its calls. Only the hook `onCall` sees it. */
const LEFT = new EtcdError('CANCELLED', 'the watch has left the stream')

/** The part of `Channel` that the session needs. */
export interface SessionChannel extends Pausing {
  stream(
    service: ServiceName,
    method: MethodOf<Request, Response, 'bidi_stream'>,
    request: Request,
    options: StreamOptions<Request>,
  ): AsyncIterable<Response>
}

export interface Watcher {
  /** First revision that it has not received; 0 if not known yet. */
  readonly from: number
  /** Set from a failure until it has caught up. */
  readonly isStale: boolean
  /** Stops the reading of the stream after a response to this watcher, until `resume`. Only for a stream of its own. */
  readonly isPaused: boolean
  request(): etcdserverpb.WatchCreateRequest
  /**
   * After a response that cancels it, the watcher must leave. Events may repeat, or precede its start. `stream` is for
   * `reopen`.
   */
  onResponse(response: Response, stream: object): void
  /** The stream has failed. The watcher is created on the next one unless it leaves. */
  onLost(error: unknown): void
}

/** A watcher as one stream knows it. */
interface Slot {
  /** Undefined once it has left. */
  watcher: Watcher | undefined
  id: bigint
  readonly request: Request
  /** Slot whose watcher this one takes over when it is confirmed. */
  replaces: Slot | undefined
  /** Revision of the confirmation. */
  createdAt: number
  /** Responses that may still come to progress requests from before this watcher. */
  earlier: number
}

class WatchStream {
  readonly over = new AbortController()
  /** Slots by id, oldest first. */
  readonly creating = new Map<bigint, Slot>()
  readonly confirmed = new Map<bigint, Slot>()
  readonly slots = new Map<Watcher, Slot>()
  /** Confirmed slots whose first revision did not exist at the confirmation. */
  readonly early = new Set<Slot>()
  send: (request: Request) => void = () => undefined
  /** Set while the stream is not read. */
  resume: (() => void) | undefined
  nextId = FIRST_ID
  /** Newest revision that the server has named. */
  revision = 0
  unanswered = 0
  /** Set from a progress request until the next progress. */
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
  /** Next tick of the stream, or the end of the pause before the next stream. */
  #timer: Timer | undefined
  /** Streams that have failed since a watcher was confirmed. */
  #failures = 0
  /** Whether the last confirmation had an id of the client. */
  #keepsIds = true
  /** Aborted by the next progress. */
  readonly #onProgress = new Set<AbortController>()

  constructor(channel: SessionChannel) {
    this.#channel = channel
  }

  add(watcher: Watcher): void {
    this.#queued.add(watcher)
    // The pause after a failure is for the watchers that had it.
    if (this.#stream === undefined) this.#drop()
    this.#create()
  }

  /** Gives the place of a confirmed watcher to another one, which gets the later responses. */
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
   * Replaces a stream whose token is no longer accepted, unless that has happened. Its other watchers first advance to
   * `revision`, since their history may be compacted.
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

  /** Sends the requests of queued watchers, as far as the stream takes them. */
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

  /** The link sends `first` itself. It opens the stream once more if the first response demands a new login. */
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
      // etcd lets a confirmation overtake the progress from before it, which says nothing of the new watcher.
      if (slot.earlier-- <= 0 || revision > slot.createdAt) slot.watcher?.onResponse(response, stream)
      else isLeftOut ||= slot.watcher!.from <= revision
    }
    if (isLeftOut) requestProgress(stream)
    for (const moved of this.#onProgress) moved.abort()
  }

  #onCreated(stream: WatchStream, response: Response, revision: number): void {
    const { watchId, canceled } = response
    const named = stream.creating.get(watchId)
    // A refusal has no id, and belongs to the oldest request.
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

  /** Handles a confirmed slot without a watcher. A replacement is too late if the store has moved on. */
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

  /** Requests progress, and starts to replace the watchers that block it. The old one stays until the new one exists. */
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
      // A server that has responded and then sent nothing has dropped the other requests.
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

/** Requests the keys of `watcher` from the next revision on, for a slot without a watcher. */
const copyFromNow = (stream: WatchStream, watcher: Watcher): Slot => {
  const slot = creation(stream, Object.assign(watcher.request(), { startRevision: 0 }))
  stream.send(slot.request)
  return slot
}

/** Also needed after a compaction: etcd keeps that watcher, and it would block all progress. */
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
