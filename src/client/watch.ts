// Watch that resumes on the next server when a connection is lost.
//
//   disconnected -> creating -> streaming -> ended
//        ^_____________|____________|  the stream is lost or silent, or its token is refused
//
// Any state leads to `ended`: the watch is closed, the server would always refuse it, or its history is gone. Only the
// reader drives the transitions, so a slow loop holds back its own stream and no other.
//
// Invariant: a watch has at most one stream. `#enter` cancels that of the state which it leaves.
//
// The server sends all events of a revision in one response, so the watch resumes after the last delivered revision.
// Progress notifications without events advance it too. A quiet watch requests them, so that it survives a compaction,
// and notices a stream that is dead. Servers send none before the store has reached the watch's first revision, so on
// an idle store a watch replaces its stream from time to time.
//
// Proxies end long streams in many ways. Every end counts as a lost connection unless the same request would always be
// refused.

import { untilAborted } from '../base/index.js'
import { Code } from '../env/index.js'
import { etcdserverpb, mvccpb } from '../proto/index.js'
import { type ErrorCode, EtcdError, type Watch, type WatchEvent, type WatchOptions } from './api.js'
import { type KeyRange, keyValueOf, one, withJson } from './data.js'
import { NO_POSITION, type HistoryPosition, checkCluster, checkHistory, positionOf } from './history.js'
import { errorOf } from './link.js'
import type { Follower, Links } from './links.js'
import { readRange } from './requests.js'
import { backOff, isTransient } from './retry.js'
import { shared } from './signals.js'

/** Silence after which a watch requests a progress notification. */
const QUIET_MS = 5_000
/** Timeout of that notification. Servers send none while they still have events to send. */
const SILENT_MS = 15_000
const CATCH_UP_MS = 50
const CATCH_UP_ATTEMPTS = 6
const FINAL: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'ALREADY_EXISTS',
  'DATA_LOSS',
  'FAILED_PRECONDITION',
  'INVALID_ARGUMENT',
  'NOT_FOUND',
  'OUT_OF_RANGE',
  'PERMISSION_DENIED',
  'UNAUTHENTICATED',
  'UNIMPLEMENTED',
])
const COMPACTED = 'etcdserver: mvcc: required revision has been compacted'
/** Reasons that a new login may remove. etcd 3.4 reports every refused token as a denied permission. */
const NEEDS_LOGIN = /invalid auth token|revision of auth store is old|user name is empty|permission denied/
/** Reason with which a watch cancels its calls. Only the hook `onCall` sees it. */
const LEFT = new EtcdError('CANCELLED', 'the watch has left the stream')
const DONE: IteratorReturnResult<undefined> = { done: true, value: undefined }

/** Settings of the watches that the client makes for itself. */
export interface InternalOptions {
  /** Read after which the watch begins, in place of `from`. */
  readonly after?: HistoryPosition
  /** A background watch does not keep the process alive. */
  readonly isBackground?: boolean
}

interface OpenWatch {
  readonly responses: AsyncGenerator<etcdserverpb.WatchResponse, void, void>
  /** Cancels the call. `responses.return()` would first wait for a pending read. */
  readonly cancel: AbortController
  /** Sends another request; undefined until the stream is open. */
  send: ((request: etcdserverpb.WatchRequest) => void) | undefined
}

type State =
  | { readonly name: 'disconnected' | 'ended'; readonly stream?: undefined }
  | { readonly name: 'creating' | 'streaming'; readonly stream: OpenWatch }

const DISCONNECTED: State = { name: 'disconnected' }
const ENDED: State = { name: 'ended' }

export class ClientWatch implements Watch, Follower {
  readonly ready: Promise<number>
  readonly #links: Links
  readonly #keys: KeyRange
  readonly #options: WatchOptions
  readonly #isBackground: boolean
  /** Aborts in the state `ended`. */
  readonly #over = new AbortController()
  #state = DISCONNECTED
  /** First revision that was not delivered; 0 if not known yet. */
  #from: number
  /** Newest revision that the watch relies on. `#from` does not tell, since a caller may start in the future. */
  #known: HistoryPosition
  #onMoved: (() => void) | undefined
  #events: WatchEvent[] = []
  #at = 0
  /** Failures since the last response. */
  #failures = 0
  /** Serializes the reads in the order of the calls. */
  #last: Promise<unknown>

  constructor(
    links: Links,
    keys: KeyRange,
    options: WatchOptions = {},
    { after, isBackground = false }: InternalOptions = {},
  ) {
    this.#links = links
    this.#keys = keys
    this.#options = options
    this.#isBackground = isBackground
    this.#from = after === undefined ? (options.from ?? 0) : after.revision + 1
    this.#known = after ?? NO_POSITION
    links.followers.add(this)
    links.closed.addEventListener('abort', this.#end)
    shared(options.signal)?.addEventListener('abort', this.#end)
    if (links.closed.aborted || options.signal?.aborted === true) this.#end()
    const opened = this.#open()
    this.#last = opened
    this.ready = opened.then((isOpen) => {
      if (isOpen) return this.#from
      throw new EtcdError('CANCELLED', 'the watch is closed')
    })
    // The loop reports the failure to callers that do not await `ready`.
    this.ready.catch(() => undefined)
  }

  get revision(): number {
    // All events of a revision arrive together.
    const next = this.#events[this.#at]
    return (next?.modRevision ?? Math.max(1, this.#from)) - 1
  }

  next(): Promise<IteratorResult<WatchEvent, undefined>> {
    const event = this.#events[this.#at]
    if (event !== undefined) {
      this.#at++
      return Promise.resolve({ done: false, value: event })
    }
    const read = this.#last.then(() => this.#read())
    this.#last = read
    return read
  }

  async return(): Promise<IteratorResult<WatchEvent, undefined>> {
    this.close()
    return DONE
  }

  close(): void {
    this.#end()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close()
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  /**
   * Requests progress, so that a compaction up to `revision` does not end the watch. Gives up after 300 ms, for example
   * if nobody reads the watch.
   */
  async catchUp(revision: number): Promise<void> {
    const over = new AbortController()
    this.#onMoved = () => {
      if (this.#from > revision) over.abort()
    }
    // A server that still has events to send does not respond.
    for (
      let attempt = 0;
      attempt < CATCH_UP_ATTEMPTS && this.#from <= revision && !this.#over.signal.aborted;
      attempt++
    ) {
      this.#requestProgress()
      await this.#links.pause(CATCH_UP_MS, over.signal)
    }
    this.#onMoved = undefined
  }

  /** Returns false if the watch was closed before the server created it. */
  async #open(): Promise<boolean> {
    while (this.#state.name !== 'streaming') if (!(await this.#step())) return false
    return true
  }

  async #read(): Promise<IteratorResult<WatchEvent, undefined>> {
    for (;;) {
      const event = this.#events[this.#at]
      if (event !== undefined) {
        this.#at++
        return { done: false, value: event }
      }
      if (!(await this.#step())) return DONE
    }
  }

  #enter(state: State): void {
    const { name, stream } = this.#state
    if (name === 'ended') return
    this.#state = state
    if (stream === undefined || stream === state.stream) return
    stream.cancel.abort(LEFT)
    stream.responses.return().catch(() => undefined)
  }

  /**
   * Handles the next response, from a new stream if necessary. Returns false if the watch was closed.
   * @throws the error that ends the watch, or the reason of the caller's signal
   */
  async #step(): Promise<boolean> {
    const { signal } = this.#over
    let failure: { readonly error: unknown; readonly isFinal: boolean } | undefined
    try {
      if (this.#state.name === 'disconnected') this.#enter({ name: 'creating', stream: this.#connect() })
      const { stream } = this.#state
      if (stream !== undefined) {
        const response = await this.#receive(stream)
        if (response.canceled) failure = await this.#onRefused(response)
        else await this.#onResponse(stream, response)
      }
    } catch (error) {
      failure = { error, isFinal: !isTransient(error) && (!(error instanceof EtcdError) || FINAL.has(error.code)) }
    }
    if (signal.aborted) {
      this.#options.signal?.throwIfAborted()
      return false
    }
    if (failure === undefined) {
      this.#failures = 0
      return true
    }
    if (failure.isFinal) {
      this.#end()
      throw failure.error
    }
    this.#enter(DISCONNECTED)
    await backOff(this.#links, this.#failures++, { signal, isBackground: this.#isBackground })
    return true
  }

  #connect(): OpenWatch {
    const { WatchService, WatchRequest, WatchCreateRequest } = etcdserverpb
    const create = Object.assign(new WatchCreateRequest(), this.#keys)
    create.startRevision = this.#from
    create.prevKv = this.#options.previous ?? false
    create.progressNotify = true
    if (this.#options.only !== undefined) create.filters = [filterOf(this.#options.only)]
    const request = new WatchRequest()
    request.createRequest = create
    const cancel = new AbortController()
    const onOpen = (send: OpenWatch['send']): void => void (stream.send = send)
    const method = WatchService.methods.watch
    const responses = this.#links.stream(WatchService, method, request, cancel.signal, onOpen, this.#isBackground)
    const stream: OpenWatch = { responses, cancel, send: undefined }
    return stream
  }

  /** @throws EtcdError when the stream ends or stays silent */
  async #receive({ responses, cancel }: OpenWatch): Promise<etcdserverpb.WatchResponse> {
    const { clock } = this.#links
    let timer = clock.after(QUIET_MS, () => {
      this.#requestProgress()
      timer = clock.after(SILENT_MS, () => cancel.abort(new EtcdError('UNAVAILABLE', 'the server is silent')))
    })
    try {
      const next = await untilAborted(cancel.signal, responses.next())
      if (next.done === true) throw new EtcdError('UNAVAILABLE', 'the server ended the watch')
      return next.value
    } finally {
      timer.cancel()
    }
  }

  #requestProgress(): void {
    const { WatchRequest, WatchProgressRequest } = etcdserverpb
    this.#state.stream?.send?.(Object.assign(new WatchRequest(), { progressRequest: new WatchProgressRequest() }))
  }

  /** @throws EtcdError DATA_LOSS after a restore */
  async #onResponse(stream: OpenWatch, response: etcdserverpb.WatchResponse): Promise<void> {
    const position = positionOf(response)
    checkCluster(this.#known, position)
    // The member may only lag behind the previous one.
    if (response.events.length === 0 && position.revision < this.#known.revision) {
      checkHistory(this.#known, await this.#readPosition(one(this.#keys.key)))
    }
    if (this.#state.stream !== stream) return
    let reached: number
    if (response.created) {
      this.#enter({ name: 'streaming', stream })
      if (this.#from === 0) this.#from = position.revision + 1
      // A proxy that confirms a watch itself may name a revision that does not exist yet.
      reached = position.clusterId === 0n ? 0 : Math.min(position.revision, this.#from - 1)
    } else {
      this.#events = response.events.map(eventOf)
      this.#at = 0
      // A progress notification means that all events up to its revision were sent.
      reached = this.#events.at(-1)?.modRevision ?? position.revision
      this.#from = Math.max(this.#from, reached + 1)
    }
    const { clusterId, revision } = this.#known
    this.#known = { clusterId: clusterId || position.clusterId, revision: Math.max(revision, reached) }
    this.#onMoved?.()
  }

  /** @throws EtcdError after a compaction or a restore, and if the keys may not be read */
  async #onRefused(response: etcdserverpb.WatchResponse): Promise<{ error: EtcdError; isFinal: boolean }> {
    const { compactRevision, cancelReason } = response
    checkCluster(this.#known, positionOf(response))
    if (compactRevision > 0 || cancelReason === COMPACTED) {
      throw new EtcdError('OUT_OF_RANGE', COMPACTED, compactRevision)
    }
    // This read logs in again if the token was refused, or fails with the usual form of the refusal.
    await this.#readPosition(this.#keys)
    const text = /code = \w+ desc = (.*)$/s.exec(cancelReason)?.[1] ?? cancelReason
    const isFinal = !NEEDS_LOGIN.test(text) && !cancelReason.includes('code = Unauthenticated')
    return { error: errorOf(Code.unknown, text || 'the server canceled the watch'), isFinal }
  }

  async #readPosition(keys: KeyRange): Promise<HistoryPosition> {
    return positionOf(await readRange(this.#links, keys, { signal: this.#over.signal, limit: 1, keysOnly: true }))
  }

  readonly #end = (): void => {
    this.#links.followers.delete(this)
    this.#links.closed.removeEventListener('abort', this.#end)
    this.#options.signal?.removeEventListener('abort', this.#end)
    this.#over.abort(LEFT)
    this.#enter(ENDED)
    this.#from = this.revision + 1
    this.#events = []
  }
}

/** The filter names the events to leave out. */
const filterOf = (only: WatchEvent['type']): number => {
  const { FilterType } = etcdserverpb
  if (only === 'put') return FilterType.NODELETE
  if (only === 'delete') return FilterType.NOPUT
  throw new TypeError(`a watch can be told only put or delete, not ${String(only)}`)
}

const eventOf = (encoded: Uint8Array): WatchEvent => {
  const { type, kv, prevKv } = mvccpb.EventCodec.decode(encoded, 0, encoded.length)
  return withJson({
    type: type === mvccpb.EventType.DELETE ? 'delete' : 'put',
    ...keyValueOf(kv ?? new Uint8Array()),
    previous: prevKv === undefined ? undefined : keyValueOf(prevKv),
  })
}
