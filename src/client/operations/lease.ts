// Keeps a lease alive by renewing it after a third of its TTL. It is lost when the server no longer knows it, or when
// no server was reached before it expired.
//
// A lease with a margin counts as lost that much earlier, and is renewed that much earlier too. So it outlasts the same
// outages: two thirds of its TTL.

import { type LeaseId, untilAborted } from '../../base/index.ts'
import type { Timer } from '../../env/index.ts'
import { etcdserverpb } from '../../proto/index.ts'
import {
  type CallOptions,
  EtcdError,
  type Lease,
  type LeaseOptions,
  type LeaseStatus,
  type LeaseStatusOptions,
} from '../api.ts'
import { textOrBytes, withToJson } from '../requests/data.ts'
import { OPTIONS_BY_CALL, checkedOptions } from '../requests/options.ts'
import type { Channel } from '../channel/channel.ts'
import type { RenewalResult } from '../channel/renewals.ts'
import { withCause } from '../link/causes.ts'
import { hasCode } from '../link/retry.ts'
import { onAbort } from '../link/signals.ts'

const RETRY_MS = 500
const NOT_FOUND = 'etcdserver: requested lease not found'
/** Share of the TTL by which a timer must be late, so that a loss is blamed on this process. */
const STALL_SHARE = 1 / 5
const { LeaseService } = etcdserverpb

export class ClientLease implements Lease {
  readonly id: bigint
  readonly ttl: number
  readonly #channel: Channel
  /** Lease sets of the client and its parents. The lease is in them while it may exist on the server. */
  readonly #holders: readonly Set<ClientLease>[]
  readonly #keepAlive: boolean
  readonly #over = new AbortController()
  /** Locks and leaderships whose keys the lease holds. */
  readonly turns = new Set<object>()
  /** Time at which the lease counts as lost unless it is renewed. It expires `#marginMs` later. */
  #untilMs = 0
  #marginMs = 0
  #isRenewedByHand = false
  /** Set when the server has confirmed the end of the lease. */
  #isGone = false
  /** Time at which `#timer` should fire. */
  #dueMs = 0
  /** Timer of the next renewal or the expiry; undefined while the client does not track the lease. */
  #timer: Timer | undefined
  /** Error of the last renewal, which is reported if the lease then expires. */
  #problem: unknown
  #unlisten: (() => void) | undefined

  private constructor(
    channel: Channel,
    { id, ttl }: { readonly id: bigint; readonly ttl: number },
    holders: readonly Set<ClientLease>[],
    keepAlive: boolean,
  ) {
    this.#channel = channel
    this.id = id
    this.ttl = ttl
    this.#holders = holders
    this.#keepAlive = keepAlive
  }

  /** Grants a lease, and keeps it in the sets `holders` while it may exist on the server. */
  static async grant(
    channel: Channel,
    ttl: number,
    { signal, timeoutMs = channel.timeoutMs, keepAlive = true }: LeaseOptions,
    holders: readonly Set<ClientLease>[],
  ): Promise<ClientLease> {
    if (!Number.isSafeInteger(ttl)) throw new TypeError('a lease lasts a whole number of seconds')
    const request = new etcdserverpb.LeaseGrantRequest()
    request.ttl = ttl
    const { clock } = channel
    const untilMs = clock.monotonicMs() + timeoutMs
    for (let leftMs = timeoutMs; ;) {
      const sentMs = clock.monotonicMs()
      const granted = await channel.unary(LeaseService, LeaseService.methods.leaseGrant, request, {
        signal,
        timeoutMs: leftMs,
        // A retry may grant a second lease, which nobody uses and which expires.
        repeatable: true,
      })
      const nowMs = clock.monotonicMs()
      // The TTL counts from the first attempt. If two thirds of it have already passed, too little is left for a
      // renewal, so a new lease is granted.
      if (nowMs - sentMs < (granted.ttl * 2000) / 3) {
        const lease = new ClientLease(channel, granted, holders, keepAlive)
        lease.#renewed({ ttl: granted.ttl, sentMs })
        return lease
      }
      leftMs = untilMs - nowMs
      if (leftMs <= 0) throw new EtcdError('DEADLINE_EXCEEDED', 'the lease was granted too late')
    }
  }

  /** Aborts when the lease ends. Each read checks for expiry, since timers are late after a pause of the process. */
  get signal(): AbortSignal {
    if (this.#keepAlive && this.#timer !== undefined && this.#channel.clock.monotonicMs() >= this.#untilMs)
      this.#expire()
    return this.#over.signal
  }

  /** Tells whether the lease was revoked, or its whole TTL has passed. Unlike `signal`, this ignores the margin. */
  get isOver(): boolean {
    return this.#isGone || this.#channel.clock.monotonicMs() >= this.#untilMs + this.#marginMs
  }

  /** Tells whether the lease stands for this running program. Any other only gives its keys a time to expire. */
  get isSession(): boolean {
    return this.#keepAlive || this.#isRenewedByHand || this.turns.size > 0
  }

  /** Gives a new lease that is kept alive a margin, as a share of its TTL. */
  keepMargin(share: number): void {
    this.#marginMs = this.ttl * 1000 * share
    this.#untilMs -= this.#marginMs
    if (!this.signal.aborted) this.#renewLater(this.ttl)
  }

  toJSON(): object {
    return { id: String(this.id), ttl: this.ttl }
  }

  async renew(options: CallOptions = {}): Promise<void> {
    const { signal, timeoutMs = this.#channel.timeoutMs } = checkedOptions(options, OPTIONS_BY_CALL.call)
    this.signal.throwIfAborted()
    this.#isRenewedByHand = true
    const channel = this.#channel
    const renewed = await channel.life.run(() =>
      channel.within({ signal, timeoutMs }, (over) => {
        over!.throwIfAborted()
        const nowMs = channel.clock.monotonicMs()
        const untilMs = Math.min(nowMs + timeoutMs, this.#untilMs > nowMs ? this.#untilMs : Infinity)
        return untilAborted(over, channel.renewals.renew(this.id as LeaseId, untilMs, over!))
      }),
    )
    this.#renewed(renewed)
    this.signal.throwIfAborted()
  }

  async revoke(given?: CallOptions): Promise<void> {
    const options = checkedOptions(given, OPTIONS_BY_CALL.call)
    this.#end(new EtcdError('CANCELLED', 'the lease was revoked'))
    await revokeLease(this.#channel, this.id as LeaseId, options)
    this.#isGone = true
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.revoke()
  }

  /** Stops renewing the lease and lets it expire. `close({ revokeLeases: true })` no longer revokes it. */
  abandon(reason: EtcdError): void {
    this.#end(reason)
  }

  /** Renews the lease, which also shows whether it still exists. Does nothing without keep-alive. */
  async check(): Promise<void> {
    if (!this.#keepAlive || this.signal.aborted) return
    const { clock, renewals } = this.#channel
    const leftMs = this.#untilMs - clock.monotonicMs()
    if (leftMs <= 0) return this.#expire()
    this.#after(leftMs, this.#expire)
    try {
      this.#renewed(await renewals.renew(this.id as LeaseId, this.#untilMs, this.signal))
    } catch (error) {
      if (this.signal.aborted) return
      this.#problem = error
      this.#after(Math.min(RETRY_MS, this.#untilMs - clock.monotonicMs()), this.#check)
    }
  }

  #renewed({ ttl, sentMs }: RenewalResult): void {
    if (this.signal.aborted) return
    this.#isGone = ttl <= 0
    if (this.#isGone) return this.#end(new EtcdError('NOT_FOUND', NOT_FOUND))
    const { closed, renewals } = this.#channel
    this.#untilMs = Math.max(this.#untilMs, sentMs + ttl * 1000 - this.#marginMs)
    this.#problem = undefined
    if (closed.aborted) return this.#end(closed.reason)
    if (this.#timer === undefined) {
      for (const holder of this.#holders) holder.add(this)
      renewals.hold(this)
      this.#unlisten = onAbort([closed], (reason) => this.#end(reason))
    }
    if (this.#keepAlive) this.#renewLater(ttl)
    else this.#after(ttl * 1000, this.#forget)
  }

  #renewLater(ttl: number): void {
    this.#after(this.#untilMs - (ttl * 2000) / 3 - this.#channel.clock.monotonicMs(), this.#check)
  }

  #after(ms: number, callback: () => void): void {
    this.#dueMs = this.#channel.clock.monotonicMs() + Math.max(0, ms)
    this.#timer?.cancel()
    this.#timer = this.#channel.clock.after(Math.max(0, ms), callback)
  }

  readonly #check = (): void => void this.check()

  readonly #expire = (): void => {
    const lateMs = Math.round(this.#channel.clock.monotonicMs() - this.#dueMs)
    const isStalled = lateMs > this.ttl * 1000 * STALL_SHARE
    const cause = isStalled ? `, because this process was blocked or paused for at least ${lateMs} ms` : ''
    const problem = isStalled ? undefined : (this.#problem ?? this.#channel.renewals.problem)
    this.#end(
      problem ??
        withCause(new EtcdError('DEADLINE_EXCEEDED', `the lease was renewed too late${cause}`), 'renewed too late'),
    )
  }

  #end(reason: unknown): void {
    if (this.#over.signal.aborted) return
    // Aborts first, so that `Renewals` drops this lease's pending renewal, and can close the stream if it was the last.
    this.#over.abort(reason)
    this.#forget()
  }

  /** Drops the client's references to the lease. A later successful `renew` restores them. */
  readonly #forget = (): void => {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#channel.renewals.release(this)
    this.#unlisten?.()
    for (const holder of this.#holders) holder.delete(this)
  }
}

/** Revokes a lease. Also succeeds if the lease has already ended. */
export const revokeLease = async (channel: Channel, id: LeaseId, options?: CallOptions): Promise<void> => {
  const request = Object.assign(new etcdserverpb.LeaseRevokeRequest(), { id })
  try {
    await channel.unary(LeaseService, LeaseService.methods.leaseRevoke, request, { ...options, repeatable: true })
  } catch (error) {
    if (!hasCode(error, 'NOT_FOUND')) throw error
  }
}

/** Ids of the leases of all clients. */
export const leaseIds = async (channel: Channel, options?: CallOptions): Promise<LeaseId[]> => {
  const { methods } = LeaseService
  const request = new etcdserverpb.LeaseLeasesRequest()
  const { leases } = await channel.unary(LeaseService, methods.leaseLeases, request, { ...options, repeatable: true })
  return leases.map(({ id }) => id)
}

/** Returns undefined if the lease has ended. */
export const leaseStatus = async (
  channel: Channel,
  id: LeaseId,
  { keys = false, ...options }: LeaseStatusOptions = {},
): Promise<LeaseStatus | undefined> => {
  const { methods } = LeaseService
  const request = Object.assign(new etcdserverpb.LeaseTimeToLiveRequest(), { id, keys })
  const found = await channel.unary(LeaseService, methods.leaseTimeToLive, request, { ...options, repeatable: true })
  if (found.ttl < 0) return undefined
  return withToJson({ id, ttl: found.grantedTtl, remaining: found.ttl, keys: found.keys.map(textOrBytes) })
}
