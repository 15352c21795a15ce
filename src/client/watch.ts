// One watch in the client's session (`watch-session.ts`): its position, its unread events, and what ends it.
//
// The server sends all events of a revision in one response, so the watch resumes after the last revision it received.
// Progress notifications without events advance it too. It leaves the session while its reader is too far behind, and
// while it finds out why it was refused.

import { Code } from '../env/index.js'
import { etcdserverpb, mvccpb } from '../proto/index.js'
import { EtcdError, type Watch, type WatchEvent, type WatchOptions } from './api.js'
import { type KeyRange, keyValueOf, withJson } from './data.js'
import { NO_POSITION, type HistoryPosition, checkCluster, checkHistory, positionOf } from './history.js'
import { errorOf } from './link.js'
import type { Channel } from './channel.js'
import { rangeIn, within } from './namespace.js'
import { readRange } from './requests.js'
import { backOff, hasCode, isInterruption, isRecoverable } from './retry.js'
import { onAbort } from './signals.js'
import type { Watcher } from './watch-session.js'

/** Unread events above which the watch takes no further response. */
const UNREAD_BYTES_MAX = 4 * 1024 * 1024
/** Memory of a decoded event besides its key and value. */
const EVENT_BYTES = 256
const COMPACTED = 'etcdserver: mvcc: required revision has been compacted'
/** Reasons that a new login may remove. etcd 3.4 reports every refused token as a denied permission. */
const NEEDS_LOGIN =
  /invalid auth token|revision of auth store is old|user name is empty|permission denied|code = Unauth/
const DONE: IteratorReturnResult<undefined> = { done: true, value: undefined }

/** Settings of the watches that the client makes for itself. */
export interface InternalOptions {
  /** Read after which the watch begins, in place of `from`. */
  readonly after?: HistoryPosition
  /** A background watch does not keep the process alive. */
  readonly isBackground?: boolean | undefined
  /** Outlasts a lost permission too. */
  readonly isPatient?: boolean | undefined
}

export class ClientWatch implements Watch, Watcher {
  readonly ready: Promise<number>
  readonly #channel: Channel
  readonly #keys: KeyRange
  readonly #options: WatchOptions
  readonly #internal: InternalOptions
  /** `away`: not in the session. `full`: the same, until the reader has taken all events. */
  #state: 'away' | 'full' | 'joined' | 'ended' = 'away'
  #from: number
  /** Newest revision that the watch relies on. `#from` does not tell, since a caller may start in the future. */
  #known: HistoryPosition
  /** Revision to request once in place of `#from`. */
  #earlyStart: number | undefined
  /** Stream whose member was found only to lag. */
  #lagging: object | undefined
  /** Revision that the watch must receive to be current again. */
  #staleUntil = 0
  #isCreated = false
  /** First revision to report, once the watch is created. */
  #first = 0
  /** Refusals since the last confirmation. */
  #failures = 0
  /** Unread events: those of `#events` from `#at` on, and then `#later`. */
  #events: WatchEvent[] = []
  #at = 0
  #later: WatchEvent[] = []
  #laterBytes = 0
  /** Error for the reader, after the unread events. */
  #failure: { readonly error: unknown } | undefined
  /** Resumes `ready` and the reads that wait, in the order of their calls. */
  #waiting: (() => void)[] = []
  #sleep: (() => void) | undefined
  /** Cancels the check of a refusal. */
  #checking: AbortController | undefined
  readonly #unlisten: (() => void) | undefined

  constructor(channel: Channel, keys: KeyRange, options: WatchOptions = {}, internal: InternalOptions = {}) {
    const { after } = internal
    this.#channel = channel
    this.#keys = keys
    this.#options = options
    this.#internal = internal
    this.#from = after === undefined ? (options.from ?? 0) : after.revision + 1
    this.#known = after ?? NO_POSITION
    this.#unlisten = onAbort([channel.closed, options.signal], () => this.close())
    this.ready = this.#open()
    // The loop reports the failure to callers that do not await `ready`.
    this.ready.catch(() => undefined)
  }

  get revision(): number {
    // All events of a revision arrive together.
    const next = this.#events[this.#at] ?? this.#later[0]
    return (next?.modRevision ?? Math.max(1, this.#from)) - 1
  }

  get from(): number {
    return this.#from
  }

  get isStale(): boolean {
    return this.#staleUntil > 0 && this.#from <= this.#staleUntil
  }

  async next(): Promise<IteratorResult<WatchEvent, undefined>> {
    for (;;) {
      if (this.#at === this.#events.length) {
        this.#events = this.#later
        this.#later = []
        this.#at = this.#laterBytes = 0
        if (this.#state === 'full') this.#join()
      }
      const event = this.#events[this.#at]
      if (event !== undefined) {
        this.#at++
        return { done: false, value: event }
      }
      if (this.#state === 'ended') break
      await this.#change()
    }
    const failure = this.#failure
    // Like a generator, the watch fails once and is then done.
    if (this.#options.signal?.aborted !== true) this.#failure = undefined
    if (failure !== undefined) throw failure.error
    return DONE
  }

  async return(): Promise<IteratorResult<WatchEvent, undefined>> {
    this.close()
    return DONE
  }

  close(): void {
    const { signal } = this.#options
    this.#end(signal?.aborted === true ? { error: signal.reason } : undefined)
    this.#from = this.revision + 1
    this.#events = []
    this.#later = []
    this.#at = 0
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close()
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  request(): etcdserverpb.WatchCreateRequest {
    const { prefix } = this.#channel
    const keys = prefix.length === 0 ? this.#keys : rangeIn(this.#keys, prefix)
    const create = Object.assign(new etcdserverpb.WatchCreateRequest(), keys)
    create.startRevision = this.#earlyStart ?? this.#from
    create.prevKv = this.#options.previous ?? false
    create.progressNotify = true
    if (this.#options.only !== undefined) create.filters = [filterOf(this.#options.only)]
    return create
  }

  onResponse(response: etcdserverpb.WatchResponse, stream: object): void {
    const position = positionOf(response)
    try {
      checkCluster(this.#known, position)
    } catch (error) {
      return this.#end({ error })
    }
    if (response.canceled) return this.#onRefused(response, stream)
    if (response.events.length === 0 && position.revision < this.#known.revision && stream !== this.#lagging) {
      // The cluster was restored, or this member lags behind the previous one.
      return void this.#rejoinAfter(() => void (this.#lagging = stream))
    }
    const reached = response.created ? this.#onConfirmed(position) : this.#onEvents(response, position)
    const { clusterId, revision } = this.#known
    this.#known = { clusterId: clusterId || position.clusterId, revision: Math.max(revision, reached) }
    if (response.created || this.#later.length > 0) this.#wake()
  }

  onLost(error: unknown): void {
    this.#staleUntil = Infinity
    this.#earlyStart = undefined
    if (!this.#outlasts(error)) this.#end({ error })
    else if (this.#waiting.length === 0) this.#keepAwake(false)
  }

  async #open(): Promise<number> {
    try {
      // The session could not tell whose request is invalid.
      this.request()
      this.#join()
    } catch (error) {
      this.#end({ error })
    }
    while (!this.#isCreated && this.#state !== 'ended') await this.#change()
    if (this.#isCreated) return this.#first
    if (this.#failure !== undefined) throw this.#failure.error
    throw new EtcdError('CANCELLED', 'the watch is closed')
  }

  /** Returns the revision that the watch has reached. */
  #onConfirmed({ clusterId, revision }: HistoryPosition): number {
    if (this.#from === 0) this.#from = revision + 1
    if (!this.#isCreated) this.#first = this.#from
    this.#isCreated = true
    this.#failures = 0
    this.#keepAwake(true)
    // A proxy that confirms a watch itself may name a revision that does not exist yet.
    const current = clusterId === 0n ? 0 : revision
    if (this.#staleUntil > 0) this.#staleUntil = current
    if (current > 0 && this.#earlyStart === undefined && this.#from > Math.max(current, this.#known.revision) + 1) {
      // A watcher in the future would block the progress of all others. So it starts now, and drops events.
      this.#leave('away')
      this.#earlyStart = current + 1
      this.#join()
    }
    return Math.min(current, this.#from - 1)
  }

  /** Returns the revision that the watch has reached. A progress notification follows all events up to its revision. */
  #onEvents(response: etcdserverpb.WatchResponse, { revision: reached }: HistoryPosition): number {
    const { prefix } = this.#channel
    const { from = 0 } = this.#options
    for (const encoded of (prefix.length === 0 ? response : within(response, prefix)).events) {
      const event = eventOf(encoded)
      reached = event.modRevision
      if (reached < from) continue
      this.#later.push(event)
      this.#laterBytes += encoded.length + EVENT_BYTES
    }
    this.#from = Math.max(this.#from, reached + 1)
    if (this.#laterBytes > UNREAD_BYTES_MAX && this.#waiting.length === 0) this.#leave('full')
    return reached
  }

  #onRefused({ compactRevision, cancelReason }: etcdserverpb.WatchResponse, stream: object): void {
    if (this.#earlyStart !== undefined && compactRevision > 0 && compactRevision <= this.#from) {
      return void this.#rejoinAfter(() => undefined)
    }
    if (compactRevision > 0 || cancelReason === COMPACTED) {
      return this.#end({ error: new EtcdError('OUT_OF_RANGE', COMPACTED, compactRevision) })
    }
    void this.#rejoinAfter(() => {
      if (NEEDS_LOGIN.test(cancelReason)) return this.#channel.watches.reopen(stream)
      const text = /code = \w+ desc = (.*)$/s.exec(cancelReason)?.[1] ?? cancelReason
      if (this.#isEstablished && text.includes('too many requests')) return
      this.#end({ error: errorOf(Code.unknown, text || 'the server canceled the watch') })
    })
  }

  /**
   * Leaves the session to read the keys, and then runs `onRead`. The read detects a restore, logs in again if the token
   * was refused, or fails with the usual form of a refusal.
   */
  async #rejoinAfter(onRead: () => void): Promise<void> {
    const { signal } = (this.#checking = new AbortController())
    this.#staleUntil = Infinity
    this.#leave('away')
    try {
      checkHistory(
        this.#known,
        positionOf(await readRange(this.#channel, this.#keys, { signal, limit: 1, keysOnly: true })),
      )
      onRead()
    } catch (error) {
      if (!this.#outlasts(error)) this.#end({ error })
    }
    await backOff(this.#channel, this.#failures++, { signal, isBackground: true })
    this.#join()
  }

  /** Set once the user was allowed to read the keys. */
  get #isEstablished(): boolean {
    return this.#isCreated || this.#internal.after !== undefined
  }

  #outlasts(error: unknown): boolean {
    if (hasCode(error, 'PERMISSION_DENIED')) return this.#internal.isPatient === true
    return this.#isEstablished ? isRecoverable(error) : isInterruption(error)
  }

  #join(): void {
    if (this.#state === 'ended') return
    this.#state = 'joined'
    this.#channel.watches.add(this)
  }

  #leave(state: 'away' | 'full' | 'ended'): void {
    this.#state = state
    this.#earlyStart = undefined
    this.#channel.watches.remove(this)
  }

  #change(): Promise<void> {
    this.#keepAwake(true)
    return new Promise((resolve) => this.#waiting.push(resolve))
  }

  #wake(): void {
    for (const resume of this.#waiting.splice(0)) resume()
  }

  /** A watch keeps the process alive while it is connected or awaited. */
  #keepAwake(isAwake: boolean): void {
    if (isAwake && this.#internal.isBackground !== true) return void (this.#sleep ??= this.#channel.stayAwake())
    this.#sleep?.()
    this.#sleep = undefined
  }

  #end(failure: { readonly error: unknown } | undefined): void {
    if (this.#state === 'ended') return
    this.#failure = failure
    this.#unlisten?.()
    this.#leave('ended')
    this.#checking?.abort()
    this.#keepAwake(false)
    this.#wake()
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
