// A watcher of a client, and the watch on a member (feed) that brings its events.

import { type Key, bytesOfKey, keyOf } from '../../base/index.js'
import type { CallHeaders, Status } from '../../env/index.js'
import { etcdserverpb } from '../../proto/index.js'

type CreateRequest = etcdserverpb.WatchCreateRequest
type WatchResponse = etcdserverpb.WatchResponse
const { NOPUT, NODELETE } = etcdserverpb.FilterType

/** Id in refusals, and in progress responses for a whole stream. */
export const NO_WATCH = -1n

/** A client's stream, as feeds see it. Each callback may remove watchers. */
export interface WatcherStream {
  readonly headers: CallHeaders
  /**
   * Called when a member has accepted or refused the watcher, also after it has started again. New watchers get this
   * call in the order in which they were added.
   */
  onCreated(watcher: ProxyWatcher, response: WatchResponse): void
  /** Called with whole revisions, in one response or in fragments. Returns whether they were taken. */
  onEvents(watcher: ProxyWatcher, pieces: readonly WatchResponse[], lastRevision: number): boolean
  onProgress(watcher: ProxyWatcher, response: WatchResponse): void
  /** Called when a member has ended the watcher: its history is compacted, or its permission is gone. */
  onCanceled(watcher: ProxyWatcher, response: WatchResponse): void
  fail(status: Status): void
}

export class ProxyWatcher {
  readonly stream: WatcherStream
  /**
   * Equal for watchers that want the same events: one character of options, the key's length, a colon, key and range
   * end.
   */
  spec: string
  readonly progressNotify: boolean
  /** The id that the client has asked for, until `isCreated`. */
  id: bigint
  /** Set once a member has accepted it. */
  isCreated = false
  /** Lowest revision that it has not got; 0 until a member has said which one "now" is. */
  next: number
  feed: Feed | undefined = undefined

  /** `request` is borrowed. */
  constructor(stream: WatcherStream, request: CreateRequest) {
    const { prevKv, fragment, filters } = request
    const options =
      Number(prevKv) |
      (Number(fragment) << 1) |
      (Number(filters.includes(NOPUT)) << 2) |
      (Number(filters.includes(NODELETE)) << 3)
    // An empty key stands for the first one.
    const key = keyOf(request.key) || '\0'
    this.stream = stream
    this.spec = [options.toString(16), key.length, ':', key, keyOf(request.rangeEnd)].join('')
    this.progressNotify = request.progressNotify
    this.id = request.watchId
    this.next = request.startRevision
  }
}

/** A lane, as its feeds see it. */
export interface FeedLane {
  readonly headers: CallHeaders
  reopen(feed: Feed): void
  cancel(feed: Feed): void
  requestProgress(watcher: ProxyWatcher): void
  forget(watcher: ProxyWatcher): boolean
}

export class Feed {
  readonly lane: FeedLane
  readonly spec: string
  readonly watchers = new Set<ProxyWatcher>()
  /** The member's id for it; undefined until it is accepted. */
  id: bigint | undefined = undefined
  /** Revision from which the feed has passed no event; 0 for "now". */
  from: number
  /** Set while it is opened again without a start revision. */
  isReopening = false
  /** Revision of the member when it was accepted. */
  createdAt = 0
  /** Progress requests that the lane had sent before this feed's request. */
  progressBefore = 0
  /** Set when the feed is not busy with history, so that it delays no watcher that joins. */
  isLive = false
  /** Equal for feeds whose watchers may be merged. */
  kind = ''
  /** Name under which others find it; empty while it is hidden. */
  name = ''
  fragments: WatchResponse[] | undefined = undefined

  constructor(lane: FeedLane, spec: string, from: number) {
    this.lane = lane
    this.spec = spec
    this.from = from
  }

  createRequest(): CreateRequest {
    const { spec } = this
    const options = parseInt(spec[0]!, 16)
    const keyStart = spec.indexOf(':') + 1
    const keyEnd = keyStart + Number(spec.slice(1, keyStart - 1))
    const request = new etcdserverpb.WatchCreateRequest()
    request.key = bytesOfKey(spec.slice(keyStart, keyEnd) as Key)
    if (keyEnd < spec.length) request.rangeEnd = bytesOfKey(spec.slice(keyEnd) as Key)
    request.startRevision = this.isReopening ? 0 : this.from
    request.prevKv = (options & 1) !== 0
    request.fragment = (options & 2) !== 0
    if ((options & 4) !== 0) request.filters.push(NOPUT)
    if ((options & 8) !== 0) request.filters.push(NODELETE)
    // Periodic notices keep the revision of an idle watcher ahead of compactions.
    request.progressNotify = true
    return request
  }
}
