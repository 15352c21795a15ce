// Keeps a lease alive by renewing it after a third of its TTL. It is lost when the server no longer knows it, or when
// no server was reached before it expired.

import { type LeaseId, untilAborted } from '../../base/index.js'
import type { Timer } from '../../env/index.js'
import { etcdserverpb } from '../../proto/index.js'
import {
  type CallOptions,
  EtcdError,
  type Lease,
  type LeaseOptions,
  type LeaseStatus,
  type LeaseStatusOptions,
} from '../api.js'
import { textOrBytes, withToJson } from '../requests/data.js'
import type { Channel } from '../channel/channel.js'
import type { RenewalResult } from '../channel/renewals.js'
import { hasCode } from '../link/retry.js'
import { onAbort } from '../link/signals.js'

const RETRY_MS = 500
const NOT_FOUND = 'etcdserver: requested lease not found'
const { LeaseService } = etcdserverpb

export class ClientLease implements Lease {
  readonly id: bigint
  readonly ttl: number
  readonly #channel: Channel
  /** Lease sets of the client and its parents. The lease is in them while it may exist on the server. */
  readonly #holders: readonly Set<ClientLease>[]
  readonly #keepAlive: boolean
  readonly #over = new AbortController()
  /** Time at which the lease expires unless it is renewed. */
  #untilMs = 0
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
    if (!Number.isInteger(ttl)) throw new TypeError('a lease lasts a whole number of seconds')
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

  toJSON(): object {
    return { id: String(this.id), ttl: this.ttl }
  }

  async renew({ signal, timeoutMs = this.#channel.timeoutMs }: CallOptions = {}): Promise<void> {
    this.signal.throwIfAborted()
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

  async revoke(options?: CallOptions): Promise<void> {
    this.#end(new EtcdError('CANCELLED', 'the lease was revoked'))
    await revokeLease(this.#channel, this.id as LeaseId, options)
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
    if (ttl <= 0) return this.#end(new EtcdError('NOT_FOUND', NOT_FOUND))
    const { clock, closed, renewals } = this.#channel
    this.#untilMs = Math.max(this.#untilMs, sentMs + ttl * 1000)
    this.#problem = undefined
    if (closed.aborted) return this.#end(closed.reason)
    if (this.#timer === undefined) {
      for (const holder of this.#holders) holder.add(this)
      renewals.hold(this)
      this.#unlisten = onAbort([closed], (reason) => this.#end(reason))
    }
    if (this.#keepAlive) this.#after(this.#untilMs - (ttl * 2000) / 3 - clock.monotonicMs(), this.#check)
    else this.#after(ttl * 1000, this.#forget)
  }

  #after(ms: number, callback: () => void): void {
    this.#timer?.cancel()
    this.#timer = this.#channel.clock.after(Math.max(0, ms), callback)
  }

  readonly #check = (): void => void this.check()

  readonly #expire = (): void =>
    this.#end(
      this.#problem ??
        this.#channel.renewals.problem ??
        new EtcdError('DEADLINE_EXCEEDED', 'the lease was renewed too late'),
    )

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
