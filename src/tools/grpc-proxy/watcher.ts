// A watcher of a client, and the watch on a member (feed) that brings its events.

import { type Key, bytesOfKey, keyOf } from '../../base/index.ts'
import type { CallHeaders, Status } from '../../env/index.ts'
import { etcdserverpb } from '../../proto/index.ts'

type CreateRequest = etcdserverpb.WatchCreateRequest
type WatchResponse = etcdserverpb.WatchResponse
const { NOPUT, NODELETE } = etcdserverpb.FilterType

/** Watch ID in the response to a refused create request, and in a progress response for a whole stream. */
export const NO_WATCH = -1n

/** Callbacks through which a client's Watch stream receives its responses. Each may remove watchers. */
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
   * The key range and options as one string, which is equal for watchers that want the same events. Format: one hex
   * digit of options, the key's length, a colon, the key, and the range end.
   */
  spec: string
  readonly progressNotify: boolean
  /** The watch ID that the client asked for; once `isCreated`, the ID that was assigned. */
  id: bigint
  /** Set once a member has accepted the watcher. */
  isCreated = false
  /** Next revision that the watcher needs. Without a start revision it is 0, until a member reports the current one. */
  next: number
  feed: SharedWatchFeed | undefined = undefined

  /** Keeps no reference to `request` or its bytes. */
  constructor(stream: WatcherStream, request: CreateRequest) {
    const { prevKv, fragment, filters } = request
    const options =
      Number(prevKv) |
      (Number(fragment) << 1) |
      (Number(filters.includes(NOPUT)) << 2) |
      (Number(filters.includes(NODELETE)) << 3)
    // An empty key stands for the smallest key, "\0".
    const key = keyOf(request.key) || '\0'
    this.stream = stream
    this.spec = [options.toString(16), key.length, ':', key, keyOf(request.rangeEnd)].join('')
    this.progressNotify = request.progressNotify
    this.id = request.watchId
    this.next = request.startRevision
  }
}

/** The part of `WatchLane`, a Watch stream to a member, that feeds use. */
export interface FeedLane {
  readonly headers: CallHeaders
  reopen(feed: SharedWatchFeed): void
  cancel(feed: SharedWatchFeed): void
  requestProgress(watcher: ProxyWatcher): void
  forget(watcher: ProxyWatcher): boolean
}

/** One watch on a member, whose events go to all of its `watchers`. */
export class SharedWatchFeed {
  readonly lane: FeedLane
  readonly spec: string
  readonly watchers = new Set<ProxyWatcher>()
  /** Watch ID at the member; undefined until the member has accepted the watch. */
  id: bigint | undefined = undefined
  /** Lowest revision whose events this feed has yet to deliver; 0 for "now". */
  from: number
  /** Set while a watch with a future start revision is being replaced by one that starts now. */
  isReopening = false
  /** The member's revision when it accepted the watch. */
  createdAt = 0
  /** Number of progress requests sent on the stream before this watch was created. Their responses do not cover it. */
  progressBefore = 0
  /** Set once the watch has caught up with past events, so that a watcher which joins it is not delayed. */
  isLive = false
  /** Cluster, member, user, key range and options as one string. Only feeds of the same kind may be merged. */
  kind = ''
  /** Key of this feed among those that other watchers may join; empty while it cannot be joined. */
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
    // Progress notifications advance the resume revision of an idle watcher, so that it is not compacted.
    request.progressNotify = true
    return request
  }
}
