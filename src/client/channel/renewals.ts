// Renews all leases of a client over one stream.
//
// When the stream is silent for too long, a second one is opened at the next member, and both get every renewal that
// waits: the first response wins, and closes the older streams. The wait is at most a third of the time that the most
// urgent lease has left. Closing the silent stream at once would lose the response of a member that is merely slow.
//
// Invariant: a response is credited to the oldest unanswered request for its lease on its stream, so a lease never
// seems to last longer than it does (renewals.test.ts).

import type { LeaseId } from '../../base/index.ts'
import type { Clock, Timer } from '../../env/index.ts'
import { etcdserverpb } from '../../proto/index.ts'
import { EtcdError } from '../api.ts'
import { isTransient } from '../link/error-kinds.ts'
import type { Link } from '../link/link.ts'
import { AdaptiveTimeout } from '../failover/probes.ts'
import { type Servers, failoverBackoffMs } from '../failover/servers.ts'

type Request = etcdserverpb.LeaseKeepAliveRequest
type Response = etcdserverpb.LeaseKeepAliveResponse

const CHECK_MS = 100
const WAIT_MS_MIN = 200
/** Maximum number of open streams. Opening another one closes the oldest. */
const STREAMS_MAX = 3
const { LeaseService } = etcdserverpb

export interface RenewalsOptions {
  readonly clock: Pick<Clock, 'monotonicMs' | 'after'>
  readonly servers: Servers
  /** Opens a stream at `link` that does not keep the process alive. */
  readonly open: (
    link: Link,
    request: Request,
    signal: AbortSignal,
    onOpen: (send: (request: Request) => void) => void,
  ) => AsyncIterable<Response>
}

export interface RenewalResult {
  /** Remaining TTL in seconds, counted from `sentMs`; 0 if the lease has expired or was revoked. */
  readonly ttl: number
  readonly sentMs: number
}

interface Renewal {
  readonly id: LeaseId
  readonly untilMs: number
  readonly signal: AbortSignal
  readonly resolve: (renewed: RenewalResult) => void
  readonly reject: (error: unknown) => void
}

interface SentRenewal {
  readonly renewal: Renewal
  readonly sentMs: number
}

class RenewalStream {
  readonly link: Link
  readonly over = new AbortController()
  /** Unanswered requests, oldest first. */
  readonly unanswered = new Set<SentRenewal>()
  readonly #byLease = new Map<LeaseId, SentRenewal[]>()
  /** Sends another request; undefined until the stream is open. */
  send: ((request: Request) => void) | undefined
  /** Start of the current wait for a response. */
  silentSinceMs = 0
  hasResponded = false

  constructor(link: Link) {
    this.link = link
  }

  expect(renewal: Renewal, sentMs: number): void {
    const sent = { renewal, sentMs }
    if (this.unanswered.size === 0) this.silentSinceMs = sentMs
    this.unanswered.add(sent)
    const others = this.#byLease.get(renewal.id)
    if (others === undefined) this.#byLease.set(renewal.id, [sent])
    else others.push(sent)
  }

  take(id: LeaseId): SentRenewal | undefined {
    const all = this.#byLease.get(id)
    const sent = all?.shift()
    if (all?.length === 0) this.#byLease.delete(id)
    if (sent !== undefined) this.unanswered.delete(sent)
    return sent
  }

  /** Forgets all requests but the oldest. */
  keepFirst(): void {
    const [first] = this.unanswered
    this.unanswered.clear()
    this.#byLease.clear()
    if (first !== undefined) this.expect(first.renewal, first.sentMs)
  }
}

export class Renewals {
  readonly #options: RenewalsOptions
  readonly #patience = new AdaptiveTimeout()
  readonly #leases = new Set<object>()
  readonly #waiting = new Set<Renewal>()
  /** Open streams, oldest first. */
  #streams: RenewalStream[] = []
  /** Streams that have failed since the last response. */
  #failures = 0
  /** Time at which to open the next stream; set during the backoff after a failure. */
  #reopenMs: number | undefined
  #timer: Timer | undefined
  #problem: EtcdError | undefined

  constructor(options: RenewalsOptions) {
    this.#options = options
  }

  /** Failure of the last stream, unless a response has arrived since. */
  get problem(): EtcdError | undefined {
    return this.#problem
  }

  /** Keeps the stream open between renewals, until `release`. */
  hold(lease: object): void {
    this.#leases.add(lease)
  }

  release(lease: object): void {
    this.#leases.delete(lease)
    if (this.#leases.size === 0) this.#check()
  }

  /**
   * Tries one member after the other until one responds. `untilMs` is the time at which the lease expires.
   * @throws EtcdError for a refusal, or the reason of the signal within 100 ms
   */
  renew(id: LeaseId, untilMs: number, signal: AbortSignal): Promise<RenewalResult> {
    return new Promise((resolve, reject) => {
      const renewal = { id, untilMs, signal, resolve, reject }
      this.#waiting.add(renewal)
      for (const stream of this.#streams) this.#send(stream, renewal)
      if (this.#reopenMs === undefined && this.#streams.at(-1)?.link !== this.#options.servers.inUse) this.#open()
      this.#checkLater()
    })
  }

  close(reason: unknown): void {
    for (const renewal of this.#waiting) this.#refuse(renewal, reason)
    this.#leases.clear()
    this.#check()
  }

  #send(stream: RenewalStream, renewal: Renewal): void {
    if (stream.send === undefined) return
    stream.expect(renewal, this.#options.clock.monotonicMs())
    stream.send(requestOf(renewal))
  }

  #open(): void {
    this.#reopenMs = undefined
    const [first] = this.#waiting
    if (first === undefined) return
    const stream = new RenewalStream(this.#options.servers.inUse)
    stream.expect(first, this.#options.clock.monotonicMs())
    if (this.#streams.push(stream) > STREAMS_MAX) this.#drop(this.#streams[0]!)
    void this.#read(stream, first)
  }

  async #read(stream: RenewalStream, first: Renewal): Promise<void> {
    const { signal } = stream.over
    // This runs again if the link reopens the stream after a new login. The link resends only the first request, so the
    // others are sent here.
    const onOpen = (send: (request: Request) => void): void => {
      stream.keepFirst()
      stream.send = send
      for (const renewal of this.#waiting) if (renewal !== first) this.#send(stream, renewal)
    }
    try {
      for await (const response of this.#options.open(stream.link, requestOf(first), signal, onOpen)) {
        if (signal.aborted) return
        this.#onResponse(stream, response)
      }
      throw new EtcdError('UNAVAILABLE', 'the server ended the renewal')
    } catch (error) {
      if (signal.aborted) return
      // Some outages come with another code, such as that of a member that has just lost the leadership. A token
      // that expires on a working stream is no reason to leave its member.
      const isDisguised =
        isTransient(error) && (error.code === 'UNKNOWN' || (error.code !== 'UNAVAILABLE' && !stream.hasResponded))
      if (isDisguised) this.#options.servers.avoid(stream.link)
      this.#onFailure(stream, isDisguised ? new EtcdError('UNAVAILABLE', error.message) : error)
    }
  }

  #onResponse(stream: RenewalStream, { id, ttl }: Response): void {
    const sent = stream.take(id)
    if (sent === undefined) return
    const nowMs = this.#options.clock.monotonicMs()
    this.#patience.responded(nowMs - sent.sentMs)
    stream.silentSinceMs = nowMs
    stream.hasResponded = true
    this.#failures = 0
    this.#problem = undefined
    while (this.#streams[0] !== stream) this.#drop(this.#streams[0]!)
    if (this.#waiting.delete(sent.renewal)) sent.renewal.resolve({ ttl, sentMs: sent.sentMs })
  }

  #onFailure(stream: RenewalStream, error: unknown): void {
    const wasNewest = stream === this.#streams.at(-1)
    this.#drop(stream)
    const code = error instanceof EtcdError ? error.code : undefined
    const [oldest] = stream.unanswered
    if (code === 'PERMISSION_DENIED' && oldest !== undefined) {
      // The server ends the stream at the first lease whose keys the user may not write. The others are not to blame.
      this.#refuse(oldest.renewal, error)
    } else if (code === 'UNAVAILABLE') {
      this.#problem = error as EtcdError
    } else if (!stream.hasResponded) {
      // Only a stream that never responded fails the renewals. One that has worked is reopened, since its token may
      // have expired, or a proxy may have ended it.
      for (const renewal of this.#waiting) this.#refuse(renewal, error)
      this.#options.servers.avoid(stream.link)
    }
    if (!wasNewest) return
    const { clock, servers } = this.#options
    const isRepeated = code === 'UNAVAILABLE' && !stream.hasResponded
    const pauseMs = isRepeated ? failoverBackoffMs(this.#failures++, servers.links.length) : 0
    if (pauseMs === 0) return this.#open()
    this.#reopenMs = clock.monotonicMs() + pauseMs
  }

  #checkLater(): void {
    this.#timer ??= this.#options.clock.after(CHECK_MS, () => this.#check())
  }

  /** Drops the renewals that nobody waits for, and opens another stream when it is time. */
  #check(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    const nowMs = this.#options.clock.monotonicMs()
    let waitMs = this.#patience.ms
    for (const renewal of this.#waiting) {
      if (renewal.signal.aborted) this.#refuse(renewal, renewal.signal.reason)
      else if (renewal.untilMs > nowMs) waitMs = Math.min(waitMs, Math.max(WAIT_MS_MIN, (renewal.untilMs - nowMs) / 3))
    }
    if (this.#waiting.size === 0) {
      this.#reopenMs = undefined
      if (this.#leases.size === 0) for (const stream of this.#streams) this.#drop(stream)
    }
    const newest = this.#streams.at(-1)
    if (this.#reopenMs !== undefined) {
      if (nowMs >= this.#reopenMs) this.#open()
    } else if (newest !== undefined && newest.unanswered.size > 0 && nowMs - newest.silentSinceMs >= waitMs) {
      this.#patience.missed(waitMs)
      this.#options.servers.onLate(newest.link, LeaseService, LeaseService.methods.leaseKeepAlive)
      if (this.#waiting.size === 0) this.#drop(newest)
      else this.#open()
    }
    if (this.#waiting.size > 0 || this.#streams.some(({ unanswered }) => unanswered.size > 0)) this.#checkLater()
  }

  #refuse(renewal: Renewal, reason: unknown): void {
    if (this.#waiting.delete(renewal)) renewal.reject(reason)
  }

  #drop(stream: RenewalStream): void {
    this.#streams = this.#streams.filter((other) => other !== stream)
    stream.over.abort()
  }
}

const requestOf = ({ id }: Renewal): Request => {
  const request = new etcdserverpb.LeaseKeepAliveRequest()
  request.id = id
  return request
}
