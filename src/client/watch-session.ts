// Carries all watches of a client on one stream, and opens another one when that is lost.
//
//   queued -> creating -> confirmed      a lost stream puts all its watchers back into the queue
//
// The session always reads its stream. A watcher that has no room leaves, and comes back with the revision it needs.
//
// Requests name the watcher's id, so that many can be unconfirmed at a time. etcd's proxy chooses its own ids and
// confirms in any order, so it gets one request at a time.
//
// The session requests progress, so that quiet watchers survive a compaction. An idle store does not respond to that,
// so a silent stream is tested with a watcher that is canceled at once. It is dead only if no byte of it arrives.

import type { Timer } from '../env/index.js'
import { etcdserverpb } from '../proto/index.js'
import { EtcdError } from './api.js'
import type { MethodOf, ServiceName } from './link.js'
import { type Pausing, backOffMs } from './retry.js'
import type { StreamOptions } from './servers.js'

type Request = etcdserverpb.WatchRequest
type Response = etcdserverpb.WatchResponse

const { WatchService, WatchRequest, WatchCancelRequest, WatchProgressRequest } = etcdserverpb
const TICK_MS = 1_000
const PROGRESS_TICKS = 5
/** Silence after which the stream is tested, and after which it is replaced. */
const QUIET_TICKS = 10
const SILENT_TICKS = 20
const CREATING_MAX = 256
/** Progress requests that may still get a response. Servers drop those that they cannot serve at once. */
const UNANSWERED_MAX = 8
const CATCH_UP_MS = 50
const CATCH_UP_ATTEMPTS = 6
/** Above the ids that a server would choose. */
const FIRST_ID = 2n ** 32n
const ALL_WATCHERS = -1n
/** Reason with which the session cancels its calls. Only the hook `onCall` sees it. */
const LEFT = new EtcdError('CANCELLED', 'the watch has left the stream')

/** The part of `Channel` that the session needs. */
interface SessionChannel extends Pausing {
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
  request(): etcdserverpb.WatchCreateRequest
  /** After a response that cancels it, the watcher must leave. `stream` is for `reopen`. */
  onResponse(response: Response, stream: object): void
  /** The stream has failed. The watcher is created on the next one unless it leaves. */
  onLost(error: unknown): void
}

/** A watcher as one stream knows it. */
interface Slot {
  /** Undefined once it has left. */
  watcher: Watcher | undefined
  id: bigint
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
  send: (request: Request) => void = () => undefined
  /** Set once the server has used an id of the client. */
  keepsIds = false
  nextId = FIRST_ID
  unanswered = 0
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
  /** Aborted by the next progress. */
  readonly #onProgress = new Set<AbortController>()

  constructor(channel: SessionChannel) {
    this.#channel = channel
  }

  add(watcher: Watcher): void {
    this.#queued.add(watcher)
    this.#create()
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

  /** Replaces a stream whose token is no longer accepted, unless that has happened. */
  reopen(stream: object): void {
    if (stream === this.#stream) this.#onLost(new EtcdError('UNAVAILABLE', 'the token of the stream was refused'))
  }

  /** Requests progress, so that a compaction up to `revision` ends no watch. Gives up after 300 ms. */
  async catchUp(revision: number): Promise<void> {
    const isBehind = (): boolean => [...(this.#stream?.slots.keys() ?? [])].some(({ from }) => from <= revision)
    for (let attempt = 0; attempt < CATCH_UP_ATTEMPTS && isBehind(); attempt++) {
      const moved = new AbortController()
      this.#onProgress.add(moved)
      requestProgress(this.#stream!)
      await this.#channel.pause(CATCH_UP_MS, moved.signal)
      this.#onProgress.delete(moved)
    }
  }

  /** Sends the requests of queued watchers, as far as the stream takes them. */
  #create(): void {
    for (const watcher of this.#queued) {
      const open = this.#stream
      const isBusy = open ? open.creating.size >= (open.keepsIds ? CREATING_MAX : 1) : this.#timer !== undefined
      if (isBusy) return
      const stream = (this.#stream ??= new WatchStream())
      this.#queued.delete(watcher)
      const request = creation(stream, watcher.request(), watcher)
      if (open === undefined) void this.#read(stream, request)
      else stream.send(request)
    }
  }

  /** The link may send `first` again after a new login. No other request is sent before the first response. */
  async #read(stream: WatchStream, first: Request): Promise<void> {
    const { signal } = stream.over
    this.#tickLater(stream)
    try {
      const responses = this.#channel.stream(WatchService, WatchService.methods.watch, first, {
        signal,
        isBackground: true,
        onOpen: (send) => (stream.send = send),
        onBytes: () => (stream.silentTicks = 0),
      })
      for await (const response of responses) {
        if (signal.aborted) return
        stream.silentTicks = 0
        this.#onResponse(stream, response)
      }
      throw new EtcdError('UNAVAILABLE', 'the server ended the watch')
    } catch (error) {
      if (!signal.aborted) this.#onLost(error)
    }
  }

  #onResponse(stream: WatchStream, response: Response): void {
    const { watchId, created, canceled } = response
    const revision = response.header?.revision ?? 0
    if (created || (canceled && watchId === ALL_WATCHERS)) return this.#onCreated(stream, response, revision)
    if (watchId !== ALL_WATCHERS) return stream.confirmed.get(watchId)?.watcher?.onResponse(response, stream)
    stream.unanswered = Math.max(0, stream.unanswered - 1)
    for (const slot of stream.confirmed.values()) {
      // etcd lets a confirmation overtake the progress from before it, which says nothing of the new watcher.
      if (slot.earlier-- <= 0 || revision > slot.createdAt) slot.watcher?.onResponse(response, stream)
    }
    for (const moved of this.#onProgress) moved.abort()
  }

  #onCreated(stream: WatchStream, response: Response, revision: number): void {
    const { watchId, canceled } = response
    const named = stream.creating.get(watchId)
    // A refusal has no id, and belongs to the oldest request.
    const slot = named ?? (canceled || !stream.keepsIds ? stream.creating.values().next().value : undefined)
    if (slot === undefined) throw new EtcdError('UNAVAILABLE', 'the server confirmed an unknown watcher')
    stream.creating.delete(slot.id)
    if (!canceled) {
      this.#failures = 0
      stream.keepsIds = named !== undefined
      slot.id = watchId
      slot.createdAt = revision
      stream.confirmed.set(watchId, slot)
      if (slot.watcher === undefined) cancel(stream, slot)
    }
    slot.watcher?.onResponse(response, stream)
    this.#create()
  }

  #tickLater(stream: WatchStream): void {
    this.#timer = this.#channel.clock.after(TICK_MS, () => {
      if (++stream.silentTicks >= SILENT_TICKS)
        return this.#onLost(new EtcdError('UNAVAILABLE', 'the server is silent'))
      this.#tickLater(stream)
      if (stream.confirmed.size === 0) return
      const watchers = [...stream.slots.keys()]
      if (++stream.ticks % PROGRESS_TICKS === 0 || watchers.some(({ isStale }) => isStale)) requestProgress(stream)
      if (stream.silentTicks !== QUIET_TICKS || stream.creating.size > 0) return
      stream.send(creation(stream, Object.assign(watchers[0]!.request(), { startRevision: 0 }), undefined))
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
    this.#timer = this.#stream = undefined
  }
}

const creation = (
  stream: WatchStream,
  createRequest: Request['createRequest'] & object,
  watcher?: Watcher,
): Request => {
  const slot = { watcher, id: stream.nextId++, createdAt: 0, earlier: stream.unanswered }
  stream.creating.set(slot.id, slot)
  if (watcher !== undefined) stream.slots.set(watcher, slot)
  createRequest.watchId = slot.id
  return Object.assign(new WatchRequest(), { createRequest })
}

/** Also needed after a compaction: etcd keeps that watcher, and it would block all progress. */
const cancel = (stream: WatchStream, { id }: Slot): void => {
  stream.confirmed.delete(id)
  const cancelRequest = Object.assign(new WatchCancelRequest(), { watchId: id })
  stream.send(Object.assign(new WatchRequest(), { cancelRequest }))
}

const requestProgress = (stream: WatchStream): void => {
  if (stream.confirmed.size === 0) return
  stream.unanswered = Math.min(UNANSWERED_MAX, stream.unanswered + 1)
  stream.send(Object.assign(new WatchRequest(), { progressRequest: new WatchProgressRequest() }))
}
