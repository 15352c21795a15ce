// Lease calls that do not go through the log: renewals, remaining TTLs and lists. Only the leader has deadlines; other
// members forward the calls to it.

import { type LeaseId, leaseId } from '../../base/index.js'
import { type KeyVerdict, type Permissions, isPending } from '../../core/auth/index.js'
import { type Caller, type Clock, MEMBER, type Status, type TaskQueue, schedulerOf } from '../../env/index.js'
import type { Lessor } from '../../core/lease/index.js'
import type { Steps } from '../../core/mvcc/index.js'
import { errors, etcdserverpb, quoratepeer } from '../../proto/index.js'
import type { LeaseApi, LeaseTimeToLive, MemberApi, ReadWaiter, ResultWaiter } from '../api.js'
import { type LeaderResult, type LeaderCalls, answered, refusedWith, readResult } from '../cluster/leader-calls.js'
import type { LeaderTracker } from '../consensus/leadership.js'
import type { RaftDriver } from '../consensus/raft-driver.js'
import type { AppliedWaits } from '../inflight/applied-waits.js'
import type { ReadBarrier } from '../inflight/read-barrier.js'
import type { RequestIds } from '../inflight/request-ids.js'
import { leaseCheckpointRequest } from '../requests.js'
import type { LeaseClock } from './lease-clock.js'

export interface LeaseHost {
  readonly permissions: Pick<Permissions, 'beginCheck' | 'beginKeyCheck'>
  readonly lessor: Lessor
  readonly clock: Clock
  readonly leaseClock: Pick<LeaseClock, 'nowMs'>
  readonly onFatal: (error: Error) => void
  readonly requestTimeoutMs: number
  readonly member: Pick<MemberApi, 'propose'> & { readonly isClosing: boolean }
  readonly leadership: Pick<LeaderTracker, 'isLeader'>
  readonly driver: Pick<RaftDriver, 'tenure'>
  readonly leaderCalls: Pick<LeaderCalls, 'ask'>
  readonly ids: Pick<RequestIds, 'next'>
  readonly appliedWaits: Pick<AppliedWaits, 'wait'>
  readonly barrier: Pick<ReadBarrier, 'wait'>
  /** A barrier that does not wait for applying. */
  readonly termCheck: Pick<ReadBarrier, 'wait'>
}

/** Maximum of renewals that wait for the revocation of an expired lease; more are refused. */
const WAITING_MAX = 100_000

/** Maximum of lists of leases or their keys that are being made; more are refused. */
const LISTS_MAX = 64

const NO_SUCH_LEASE: LeaseTimeToLive = { ttl: -1, grantedTtl: 0, keys: [] }

export class LeaseRequests implements LeaseApi {
  readonly #host: LeaseHost
  readonly #runner: TaskQueue
  #waiting = 0
  #lists = 0

  constructor(host: LeaseHost) {
    this.#host = host
    this.#runner = schedulerOf(host.clock).queue('large', {
      onFailure: (cause) => host.onFatal(new Error('a lease call failed', { cause })),
    })
  }

  /** Returns a positive 63-bit id, made like a request id. */
  newId(): LeaseId {
    for (;;) {
      const id = leaseId(BigInt.asUintN(63, this.#host.ids.next()))
      if (!this.#host.lessor.has(id)) return id
    }
  }

  renew(id: LeaseId, caller: Caller, waiter: ResultWaiter<number>): void {
    const request = new etcdserverpb.LeaseKeepAliveRequest()
    request.id = id
    const verdict = this.#host.permissions.beginCheck(caller, request)
    if (verdict === undefined) this.#renewAnywhere(id, waiter)
    else this.#whenAllowed(verdict, waiter, () => this.#renewAnywhere(id, waiter))
  }

  #renewAnywhere(id: LeaseId, waiter: ResultWaiter<number>): void {
    if (this.#host.member.isClosing) return waiter.onFailed(errors.stopped)
    if (this.#host.leadership.isLeader) this.#renew(id, waiter, true, false)
    else this.#forwardRenewal(id, waiter)
  }

  renewHere(id: LeaseId, waiter: ResultWaiter<number>): void {
    if (this.#host.member.isClosing) return waiter.onFailed(errors.stopped)
    this.#renew(id, waiter, false, false)
  }

  /**
   * `mayForward`: forward the call to the leader when this member's lessor is not primary. `isCurrent`: everything
   * committed when the renewal arrived has been applied.
   */
  #renew(id: LeaseId, waiter: ResultWaiter<number>, mayForward: boolean, isCurrent: boolean): void {
    const { lessor, leaseClock } = this.#host
    const outcome = lessor.renew(id, leaseClock.nowMs())
    switch (outcome.kind) {
      case 'ok':
        return this.#confirmRenewal(id, outcome.ttlSeconds, waiter, mayForward)
      case 'not-found':
        if (isCurrent) return waiter.onResult(0)
        return this.#whenCertain({
          onReady: () => this.#renew(id, waiter, mayForward, true),
          onFailed: (status) =>
            mayForward && status === errors.leaderChanged ? this.#forwardRenewal(id, waiter) : waiter.onFailed(status),
        })
      case 'not-primary':
        return mayForward ? this.#forwardRenewal(id, waiter) : waiter.onFailed(errors.notPrimaryLessor)
      case 'expired-pending':
        return this.#renewSettled(id, waiter, mayForward)
      case 'checkpoint-first':
        return this.#host.member.propose(leaseCheckpointRequest([{ id, remainingTtlSeconds: 0 }]), MEMBER, {
          onApplied: ({ status }) =>
            status === undefined ? this.#again(id, waiter, mayForward) : waiter.onFailed(status),
          onFailed: (status) => waiter.onFailed(status),
        })
    }
  }

  /**
   * The lease was extended on arrival, so the wait costs it no time. A quorum that follows this term after that moment
   * proves that every later leader restarts the lease after it. No timeout enters into that promise.
   */
  #confirmRenewal(id: LeaseId, ttlSeconds: number, waiter: ResultWaiter<number>, mayForward: boolean): void {
    const { driver, termCheck } = this.#host
    const tenure = driver.tenure()
    const onDeposed = (): void =>
      mayForward ? this.#forwardRenewal(id, waiter) : waiter.onFailed(errors.notPrimaryLessor)
    termCheck.wait({
      onReady: () => (tenure.canceled ? onDeposed() : waiter.onResult(ttlSeconds)),
      onFailed: (status) => (status === errors.leaderChanged ? onDeposed() : waiter.onFailed(status)),
    })
  }

  /**
   * Runs before reporting that a lease does not exist, because clients then give up its keys. The grant may be
   * committed but not applied yet, or come from a newer leader that this member has not heard of.
   */
  #whenCertain(waiter: ReadWaiter): void {
    const { appliedWaits, barrier } = this.#host
    appliedWaits.wait({ onReady: () => barrier.wait(waiter), onFailed: (status) => waiter.onFailed(status) })
  }

  /**
   * An expired lease cannot be renewed: waits until it is revoked and reports it as missing. The listener runs inside
   * apply, hence `soon`. A revocation that fails, for example during a CORRUPT alarm, ends the wait with a timeout.
   */
  #renewSettled(id: LeaseId, waiter: ResultWaiter<number>, mayForward: boolean): void {
    const { lessor, clock, requestTimeoutMs } = this.#host
    if (this.#waiting >= WAITING_MAX) return waiter.onFailed(errors.tooManyRequests)
    this.#waiting++
    const late = clock.after(requestTimeoutMs, () => {
      this.#waiting--
      stop?.()
      waiter.onFailed(errors.timeout)
    })
    const stop = lessor.onSettled(id, () => {
      this.#waiting--
      late.cancel()
      clock.soon(() => this.#again(id, waiter, mayForward))
    })
  }

  #again(id: LeaseId, waiter: ResultWaiter<number>, mayForward: boolean): void {
    if (mayForward) this.#renewAnywhere(id, waiter)
    else this.renewHere(id, waiter)
  }

  #forwardRenewal(id: LeaseId, waiter: ResultWaiter<number>): void {
    const request = new quoratepeer.LeaseRenewRequest()
    request.id = id
    const asked = this.#host.leaderCalls.ask({
      method: quoratepeer.QueryService.methods.leaseRenew,
      request,
      isRepeatable: true,
      local: () => askLocally((here: ResultWaiter<number>) => this.renewHere(id, here)),
      read: (response) => readResult(response.status, errors.leaseNotFound, response.ttl),
    })
    void asked.then((result) => deliver(result, waiter))
  }

  timeToLive(id: LeaseId, withKeys: boolean, caller: Caller, waiter: ResultWaiter<LeaseTimeToLive>): void {
    const request = new etcdserverpb.LeaseTimeToLiveRequest()
    request.id = id
    request.keys = withKeys
    const { permissions } = this.#host
    const onResult = (result: LeaseTimeToLive): void => {
      // Keys may have been attached since the first check.
      const verdict = permissions.beginKeyCheck(caller, request, { keysOf: () => result.keys, ids: () => [id] })
      this.#whenAllowed(verdict, waiter, () => waiter.onResult(result))
    }
    this.#whenAllowed(permissions.beginCheck(caller, request), waiter, () =>
      this.#timeToLiveAnywhere(id, withKeys, { onResult, onFailed: (status) => waiter.onFailed(status) }),
    )
  }

  /** Asks the leader only for the time: every member knows the keys, and they may be too many for one message. */
  #timeToLiveAnywhere(id: LeaseId, withKeys: boolean, waiter: ResultWaiter<LeaseTimeToLive>): void {
    const { member, leadership, leaderCalls, barrier } = this.#host
    if (member.isClosing) return waiter.onFailed(errors.stopped)
    if (leadership.isLeader) return this.timeToLiveHere(id, withKeys, waiter)
    const request = new quoratepeer.LeaseTimeToLiveRequest()
    request.id = id
    const asked = leaderCalls.ask({
      method: quoratepeer.QueryService.methods.leaseTimeToLive,
      request,
      isRepeatable: true,
      local: () => askLocally((here: ResultWaiter<LeaseTimeToLive>) => this.timeToLiveHere(id, false, here)),
      read: ({ status, ttl, grantedTtl }) =>
        readResult<LeaseTimeToLive>(status, errors.leaseNotFound, { ttl, grantedTtl, keys: [] }),
    })
    void asked.then((result) => {
      if (!withKeys || result.kind !== 'ok' || result.value.grantedTtl === 0) return deliver(result, waiter)
      const onReady = (): void => this.#addKeys(id, result.value, waiter)
      barrier.wait({ onReady, onFailed: (status) => waiter.onFailed(status) })
    })
  }

  timeToLiveHere(id: LeaseId, withKeys: boolean, waiter: ResultWaiter<LeaseTimeToLive>): void {
    this.#host.appliedWaits.wait({
      onReady: () => this.#timeToLive(id, withKeys, waiter, false),
      onFailed: (status) => waiter.onFailed(status),
    })
  }

  #timeToLive(id: LeaseId, withKeys: boolean, waiter: ResultWaiter<LeaseTimeToLive>, isCurrent: boolean): void {
    const outcome = this.#host.lessor.timeToLive(id, this.#host.leaseClock.nowMs())
    switch (outcome.kind) {
      case 'ok': {
        const result = { ttl: outcome.ttlSeconds, grantedTtl: outcome.grantedTtlSeconds, keys: [] }
        return withKeys ? this.#addKeys(id, result, waiter) : waiter.onResult(result)
      }
      case 'not-found':
        if (isCurrent) return waiter.onResult(NO_SUCH_LEASE)
        return this.#whenCertain({
          onReady: () => this.#timeToLive(id, withKeys, waiter, true),
          onFailed: (status) => waiter.onFailed(status),
        })
      case 'not-primary':
        return waiter.onFailed(errors.leaderChanged)
    }
  }

  /** Takes the keys between two entries: a partly applied one has detached only some. */
  #addKeys(id: LeaseId, result: LeaseTimeToLive, waiter: ResultWaiter<LeaseTimeToLive>): void {
    const { appliedWaits, lessor } = this.#host
    appliedWaits.wait({
      onReady: () => {
        if (!lessor.has(id)) return waiter.onResult(NO_SUCH_LEASE)
        this.#list(lessor.keySteps(id), waiter, (keys) => waiter.onResult({ ...result, keys }))
      },
      onFailed: (status) => waiter.onFailed(status),
    })
  }

  list(caller: Caller, waiter: ResultWaiter<readonly LeaseId[]>): void {
    const { permissions, lessor } = this.#host
    this.#whenAllowed(permissions.beginCheck(caller, new etcdserverpb.LeaseLeasesRequest()), waiter, () =>
      this.#list(lessor.listSteps(), waiter, (ids) => waiter.onResult(ids)),
    )
  }

  #list<T>(steps: Steps<T>, waiter: Failable, done: (list: T) => void): void {
    if (this.#lists >= LISTS_MAX) return waiter.onFailed(errors.tooManyRequests)
    this.#lists++
    this.#runner.run(steps, (list) => {
      this.#lists--
      done(list)
    })
  }

  #whenAllowed(verdict: KeyVerdict, waiter: Failable, proceed: () => void): void {
    if (isPending(verdict)) this.#runner.run(verdict, (refusal) => this.#whenAllowed(refusal, waiter, proceed))
    else if (verdict === undefined) proceed()
    else waiter.onFailed(verdict)
  }
}

type Failable = Pick<ReadWaiter, 'onFailed'>

/** Errors after which the call is forwarded again, because this member does not lead, or not yet. */
const NOT_NOW: ReadonlySet<Status> = new Set([errors.notPrimaryLessor, errors.leaderChanged])

const askLocally = <T>(ask: (waiter: ResultWaiter<T>) => void): Promise<LeaderResult<T> | undefined> =>
  new Promise((resolve) =>
    ask({
      onResult: (result) => resolve(answered(result)),
      onFailed: (status) => resolve(NOT_NOW.has(status) ? undefined : refusedWith(status)),
    }),
  )

function deliver<T>(result: LeaderResult<T>, waiter: ResultWaiter<T>): void {
  if (result.kind === 'ok') waiter.onResult(result.value)
  else waiter.onFailed(result.status)
}
