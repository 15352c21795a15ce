// Follows a cluster through one member until the connection ends.

import { setMaxListeners } from 'node:events'
import { type ArchiverReport, REPORT_HEADER, reportText } from '../../../api/status/index.ts'
import { hexId, NO_LEASE } from '../../../base/index.ts'
import { type Endpoint, hasCode } from '../../../client/index.ts'
import { type Clock, pause } from '../../../env/index.ts'
import { etcdserverpb, leaseOf } from '../../../proto/index.ts'
import { encodeRecord, encodeSeenRevision, RecordKind } from '../records.ts'
import { type KeyChange, RevisionJoiner } from '../revisions.ts'
import type { ArchiveLag } from './lag.ts'
import type { LeasePoll } from './lease-poll.ts'
import type { LogWriter } from './log-writer.ts'
import type { ArchiverMetrics } from './metrics.ts'
import type { PlainCheck } from './plain-check.ts'

const { AuthService, ClusterService, KVService, WatchService } = etcdserverpb

const CALL_TIMEOUT_MS = 5_000
const HEAD_EVERY_MS = 1_000
const MEMBERS_EVERY_MS = 5_000
/** While there are no events, a `seen` record is written at this interval to show that the log is still current. */
const SEEN_EVERY_MS = 10_000
/** A watch that lags behind the cluster and delivers no byte for this long is abandoned. */
export const WATCH_SILENCE_MAX_MS = 15_000
/** Shortest pause between two rounds of requests for leases. */
const LEASES_PAUSE_MS = 200

/** Point in a history that the archive has reached. */
export interface ArchivePosition {
  readonly timeline: string
  readonly cluster: string
  readonly revisions: RevisionJoiner
}

/** State of authentication, which no watch reports. */
export interface AuthState {
  /** Revision of the users and roles, which `auth enable` does not raise; 0 if the member does not tell it. */
  readonly revision: number
  /** Whether authentication is enabled; undefined for etcd 3.4, which has no AuthStatus call. */
  readonly isEnabled: boolean | undefined
}

/** The archive cannot be continued from its position; the message says why. */
export class ArchiveGapError extends Error {
  override readonly name = 'ArchiveGapError'
}

export interface SessionOptions {
  readonly member: Endpoint
  readonly clock: Clock
  readonly metrics: ArchiverMetrics
  readonly log: LogWriter
  readonly leases: LeasePoll
  readonly lag: ArchiveLag
  readonly leaseIntervalMs: number
  readonly plainCheck?: PlainCheck | undefined
  /** Position to continue from; undefined starts a new timeline at the cluster's current revision. */
  readonly position: ArchivePosition | undefined
  readonly newTimeline: () => string
  readonly signal: AbortSignal
  /** Returns the state of the backup, which is sent to the member in a header of each MemberList call. */
  report(): ArchiverReport
  /** Called when the server has created the watch. */
  onPosition(position: ArchivePosition): void
  /** Called with the client URLs of the voting members. */
  onMembers(urls: readonly string[]): void
  /**
   * Called for each AuthStatus response, always with a new object: `takeFullSnapshots` tells reports apart by identity.
   */
  onAuth(auth: AuthState): void
}

/** Watch response with its raw bytes, which are stored as they came. */
interface RawWatchResponse {
  readonly bytes: Uint8Array
  readonly response: etcdserverpb.WatchResponse
}

const RAW_WATCH = {
  name: WatchService.methods.watch.name,
  kind: WatchService.methods.watch.kind,
  request: etcdserverpb.WatchRequestCodec,
  response: {
    decode: (bytes: Uint8Array): RawWatchResponse => ({
      bytes,
      response: etcdserverpb.WatchResponseCodec.decode(bytes),
    }),
    encode: ({ bytes }: RawWatchResponse) => bytes,
  },
}

export class ArchiverSession {
  readonly #options: SessionOptions
  /** Aborts all parts of the session. */
  readonly #ended = new AbortController()
  #failure: Error | undefined
  #revisions: RevisionJoiner
  /** Times at which the watch last received a complete response (`#lastMs`), and any bytes (`#heardMs`). */
  #lastMs: number
  #heardMs = -Infinity
  /** Time of the last events in the log. Progress notifications leave no record there. */
  #loggedMs = -Infinity
  #isWriting = false
  /** The last response was a fragment, which the next one continues. */
  #isInResponse = false
  /** Aborts the pause between two listings of leases. */
  #leasePause = new AbortController()
  /** Settles when the log has started or the session has ended. */
  readonly #begun: PromiseWithResolvers<void> = Promise.withResolvers()

  constructor(options: SessionOptions) {
    this.#options = options
    this.#revisions = options.position?.revisions ?? new RevisionJoiner(0)
    this.#lastMs = options.clock.monotonicMs()
    // Each call in flight adds a listener to the signal, so turn off Node.js's warning about too many listeners.
    setMaxListeners(0, this.#ended.signal)
  }

  /**
   * Resolves when `signal` aborts.
   * @throws ArchiveGapError, or the error that ended the connection
   */
  async run(): Promise<void> {
    const { signal } = this.#options
    const end = (): void => this.#end(undefined)
    signal.addEventListener('abort', end)
    try {
      await this.#checkPlain()
      const position = await this.#enter()
      const parts = [this.#watch(position), this.#askHead(), this.#askMembers(), this.#listLeases()]
      await Promise.all(parts.map((part) => part.catch((error: unknown) => this.#end(error))))
      if (this.#failure !== undefined) throw this.#failure
    } finally {
      signal.removeEventListener('abort', end)
    }
  }

  #end(error: unknown): void {
    if (this.#ended.signal.aborted) return
    if (error !== undefined) {
      this.#failure = error instanceof Error ? error : new Error('the session failed', { cause: error })
    }
    this.#ended.abort()
    this.#leasePause.abort()
    this.#begun.resolve()
  }

  /**
   * Returns the position to watch from.
   * @throws ArchiveGapError if the cluster has another ID, or is behind the archive
   */
  async #enter(): Promise<ArchivePosition> {
    const { position, newTimeline, lag, leases } = this.#options
    const { cluster, revision } = await this.#readHead()
    if (position === undefined) {
      lag.restart(revision)
      leases.restart()
      this.#revisions = new RevisionJoiner(revision)
      return { timeline: newTimeline(), cluster, revisions: this.#revisions }
    }
    const { complete } = position.revisions
    if (position.cluster !== cluster) {
      throw new ArchiveGapError(
        `the endpoints belong to cluster ${cluster}, the archive to cluster ${position.cluster}`,
      )
    }
    if (revision < complete) {
      throw new ArchiveGapError(
        `the cluster is at revision ${revision}, behind the archive's ${complete}: it was restored`,
      )
    }
    position.revisions.restart()
    return position
  }

  /** Repeats a call that timed out while the watch received bytes: on a slow link its response waits behind them. */
  async #behindEvents<T>(call: () => Promise<T>): Promise<T> {
    for (;;) {
      const startMs = this.#options.clock.monotonicMs()
      try {
        return await call()
      } catch (error) {
        if (!hasCode(error, 'DEADLINE_EXCEEDED') || this.#heardMs <= startMs) throw error
      }
    }
  }

  async #readHead(): Promise<{ cluster: string; revision: number }> {
    const { member, clock, lag } = this.#options
    const askedMs = clock.wallMs()
    const head = await this.#behindEvents(() => readClusterRevision(member, this.#ended.signal))
    lag.head(head.revision, askedMs)
    return head
  }

  async #watch(position: ArchivePosition): Promise<void> {
    const { member, log, onPosition } = this.#options
    const { revisions, cluster, timeline } = position
    const onBytes = (): void => void (this.#heardMs = this.#options.clock.monotonicMs())
    // Start at the newest archived revision, not after it. Comparing its events shows whether the history has changed.
    const responses = watchAll(member, revisions.complete, this.#ended.signal, onBytes)
    for await (const { bytes, response } of responses) {
      this.#lastMs = this.#options.clock.monotonicMs()
      if (response.canceled) throw refusal(response)
      if (response.created) {
        await log.begin({ timeline, cluster, after: revisions.complete })
        onPosition(position)
        this.#begun.resolve()
      } else if (response.events.length > 0) await this.#take(bytes, response)
    }
    throw new Error('the server ended the watch')
  }

  async #take(bytes: Uint8Array, { events, fragment }: etcdserverpb.WatchResponse): Promise<void> {
    const { log, metrics, clock } = this.#options
    const before = this.#revisions.complete
    const joined = this.#revisions.take(events, fragment, (changes) => this.#look(changes))
    if (joined === 'gap') throw new ArchiveGapError(`events after revision ${this.#revisions.complete} are missing`)
    if (joined === 'other-history')
      throw new ArchiveGapError(`revision ${before} of the cluster is not that of the archive`)
    const { complete } = this.#revisions
    // A response that only repeats archived events is left out, unless the log has its earlier fragments.
    if (complete === before && !fragment && !this.#isInResponse) return
    this.#isInResponse = fragment
    this.#loggedMs = this.#lastMs
    this.#isWriting = true
    await log.events(bytes, clock.wallMs(), complete, !fragment)
    this.#isWriting = false
    metrics.events.inc(events.length)
  }

  /** Looks for new leases in the changes, and has their TTLs requested at once, before a short lease can expire. */
  #look(changes: readonly KeyChange[]): void {
    for (const { keyValue } of changes) {
      const lease = leaseOf(keyValue)
      if (lease !== NO_LEASE && this.#options.leases.want(lease)) this.#leasePause.abort()
    }
  }

  async #askHead(): Promise<void> {
    const { clock, log } = this.#options
    await this.#begun.promise
    // Write the first record early. Its wait would add to the last session's, and make a quick restart look like a pause.
    let seenMs = -Infinity
    for (;;) {
      await pause(clock, HEAD_EVERY_MS, this.#ended.signal)
      if (this.#ended.signal.aborted) return
      const wallMs = clock.wallMs()
      const { revision } = await this.#readHead()
      const nowMs = clock.monotonicMs()
      const { complete } = this.#revisions
      if (
        revision > complete &&
        !this.#isWriting &&
        nowMs - Math.max(this.#lastMs, this.#heardMs) > WATCH_SILENCE_MAX_MS
      ) {
        throw new Error(`the watch is silent at revision ${complete}, the cluster is at ${revision}`)
      }
      if (revision > complete || nowMs - Math.max(seenMs, this.#loggedMs) < SEEN_EVERY_MS) continue
      seenMs = nowMs
      await log.note(encodeRecord(RecordKind.seen, wallMs, encodeSeenRevision(complete)))
    }
  }

  async #askMembers(): Promise<void> {
    const { member, clock, report, onMembers } = this.#options
    const request = new etcdserverpb.MemberListRequest()
    const call = { timeoutMs: CALL_TIMEOUT_MS, signal: this.#ended.signal }
    while (!this.#ended.signal.aborted) {
      const { members } = await this.#behindEvents(() =>
        member.unary(ClusterService, ClusterService.methods.memberList, request, {
          ...call,
          headers: { [REPORT_HEADER]: reportText(report()) },
        }),
      )
      // Learners do not serve the requests that are needed here.
      const urls = members.filter(({ isLearner }) => !isLearner).flatMap(({ clientUrls }) => clientUrls)
      onMembers(urls.sort())
      await this.askAuth()
      // Behind a proxy, the session outlasts the restart in which a member becomes encrypted.
      await this.#checkPlain()
      await pause(clock, MEMBERS_EVERY_MS, this.#ended.signal)
    }
  }

  async #checkPlain(): Promise<void> {
    const { plainCheck, member } = this.#options
    if (plainCheck !== undefined) await this.#behindEvents(() => plainCheck.check(member, this.#ended.signal))
  }

  /** Asks for the state of authentication, and passes it to `onAuth`. Fails at once if the session has ended. */
  async askAuth(): Promise<void> {
    const { member, onAuth } = this.#options
    const call = { timeoutMs: CALL_TIMEOUT_MS, signal: this.#ended.signal }
    const request = new etcdserverpb.AuthStatusRequest()
    call.signal.throwIfAborted()
    try {
      const ask = () => member.unary(AuthService, AuthService.methods.authStatus, request, call)
      const { authRevision, enabled } = await this.#behindEvents(ask)
      onAuth({ revision: authRevision, isEnabled: enabled })
    } catch (error) {
      // etcd 3.4 does not implement the call.
      if (!hasCode(error, 'UNIMPLEMENTED')) throw error
      onAuth({ revision: 0, isEnabled: undefined })
    }
  }

  async #listLeases(): Promise<void> {
    const { member, clock, leases, leaseIntervalMs } = this.#options
    await this.#begun.promise
    const call = { timeoutMs: CALL_TIMEOUT_MS, signal: this.#ended.signal }
    let dueMs = -Infinity
    while (!this.#ended.signal.aborted) {
      const isEarly = this.#leasePause.signal.aborted && clock.monotonicMs() < dueMs
      this.#leasePause = new AbortController()
      await this.#behindEvents(() => (isEarly ? leases.askNew(member, call) : leases.list(member, call)))
      if (!isEarly) dueMs = clock.monotonicMs() + leaseIntervalMs
      await pause(clock, LEASES_PAUSE_MS, this.#ended.signal)
      await pause(clock, Math.max(0, dueMs - clock.monotonicMs()), this.#leasePause.signal)
    }
  }
}

/** Watches all keys from `startRevision` on. */
export function watchAll(
  member: Endpoint,
  startRevision: number,
  signal: AbortSignal,
  onBytes: () => void,
): AsyncIterable<RawWatchResponse> {
  const create = new etcdserverpb.WatchCreateRequest()
  create.key = Buffer.from([0])
  create.rangeEnd = Buffer.from([0])
  create.startRevision = startRevision
  create.progressNotify = true
  create.fragment = true
  const request = new etcdserverpb.WatchRequest()
  request.createRequest = create
  // Without `needsLeader`, a member that has lost the leader would stay silent.
  return member.stream(WatchService, RAW_WATCH, request, { signal, needsLeader: true, onBytes })
}

/** Asks for the id and the revision of the cluster, with a linearizable read. */
export async function readClusterRevision(
  member: Endpoint,
  signal: AbortSignal,
): Promise<{ cluster: string; revision: number }> {
  // Only the header is needed. Ask for a single key, since for a range the server would count all keys in it.
  const request = new etcdserverpb.RangeRequest()
  request.key = Buffer.from([0])
  request.keysOnly = true
  const { header } = await member.unary(KVService, KVService.methods.range, request, {
    timeoutMs: CALL_TIMEOUT_MS,
    signal,
  })
  return { cluster: hexId(header?.clusterId ?? 0n), revision: header?.revision ?? 0 }
}

const refusal = ({ compactRevision, cancelReason }: etcdserverpb.WatchResponse): Error =>
  compactRevision > 0
    ? new ArchiveGapError(`the cluster has compacted its history up to revision ${compactRevision}`)
    : new Error(`the server refused the watch: ${cancelReason}`)
