// Calls that only the leader can answer, forwarded by any member until a leader answers or the request times out (etcd
// server/etcdserver/v3_server.go).

import { type MemberId, NO_MEMBER } from '../../base/index.ts'
import {
  type Clock,
  Code,
  type PeerNetwork,
  PeerUnavailable,
  type QueryMethod,
  type Status,
  type Timer,
} from '../../env/index.ts'
import { errors, type quoratepeer } from '../../proto/index.ts'
import type { LeaderTracker } from '../consensus/leadership.ts'
import { readQueryStatus } from './query-status.ts'

/** Pause between two attempts, and between two checks for a leader. */
const PAUSE_MS = 50

export interface RefusedClusterCall {
  readonly kind: 'refused'
  readonly status: Status
}

export type LeaderResult<T> = { readonly kind: 'ok'; readonly value: T } | RefusedClusterCall

export const okLeaderResult = <T>(value: T): LeaderResult<T> => ({ kind: 'ok', value })
export const refusedWith = (status: Status): RefusedClusterCall => ({ kind: 'refused', status })

/**
 * Helper for `LeaderQuery.read`. Returns `value` on success, a refusal on an error, and undefined if the query must be
 * repeated. `notFound` is the error that NOT_FOUND stands for in this query.
 */
export function decodeLeaderResult<T>(
  message: quoratepeer.QueryStatus | undefined,
  notFound: Status,
  value: T,
): LeaderResult<T> | undefined {
  const status = readQueryStatus(message, notFound)
  if (status === 'ok') return okLeaderResult(value)
  return status === 'again' ? undefined : refusedWith(status)
}

export interface LeaderQuery<Req, Res, T> {
  readonly method: QueryMethod<Req, Res>
  readonly request: Req
  /** Whether a new leader may be asked while the old one has not answered. */
  readonly isRepeatable?: boolean
  /** Response to assume if the leader does not implement the method. By default, the query is repeated. */
  readonly ifUnknown?: Res
  /** Answers locally when this member leads. Returns undefined when it does not lead, or not yet. */
  local(): Promise<LeaderResult<T> | undefined>
  /** Reads the response of another member. Returns undefined when that one does not lead, or not yet. */
  read(response: Res): LeaderResult<T> | undefined
}

export interface LeaderCallsOptions {
  readonly self: MemberId
  readonly leadership: Pick<LeaderTracker, 'leader'>
  readonly network: Pick<PeerNetwork<never>, 'query'>
  readonly clock: Clock
  readonly timeoutMs: number
}

/** Forwards calls to the leader, with retries. It does not limit their number; the callers must. */
export class LeaderCalls {
  readonly #options: LeaderCallsOptions
  /** Functions that `onLeader` calls. Each ends a pause between attempts, or the wait for a repeatable attempt. */
  readonly #wakers = new Set<() => void>()
  #closed = false

  constructor(options: LeaderCallsOptions) {
    this.#options = options
  }

  /** Makes all running calls fail with `errors.stopped` instead of trying again. Idempotent. */
  close(): void {
    this.#closed = true
    this.onLeader()
  }

  /** Called when a leader was elected. Wakes the waiting calls, so that they ask it at once. */
  onLeader(): void {
    for (const wake of [...this.#wakers]) wake()
  }

  /** Forwards `query` to the leader. Rejects only when `local` or `read` does. */
  async ask<Req, Res, T>(query: LeaderQuery<Req, Res, T>): Promise<LeaderResult<T>> {
    const { clock, leadership, timeoutMs } = this.#options
    const deadlineMs = clock.monotonicMs() + timeoutMs
    for (;;) {
      if (this.#closed) return refusedWith(errors.stopped)
      const leftMs = deadlineMs - clock.monotonicMs()
      if (leftMs <= 0) return refusedWith(this.#lateStatus())
      const asked = leadership.leader
      const attempt = this.#try(query, leftMs)
      const answer = await (query.isRepeatable === true ? this.#untilNewLeader(attempt) : attempt)
      if (answer !== undefined) return answer
      const pauseMs = Math.min(PAUSE_MS, Math.max(0, deadlineMs - clock.monotonicMs()))
      if (leadership.leader === asked && !this.#closed) await this.#pause(pauseMs)
    }
  }

  async #try<Req, Res, T>(
    { method, request, ifUnknown, local, read }: LeaderQuery<Req, Res, T>,
    leftMs: number,
  ): Promise<LeaderResult<T> | undefined> {
    const { self, leadership, network } = this.#options
    const asked = leadership.leader
    if (asked === NO_MEMBER) return undefined
    if (asked === self) return local()
    try {
      return read(await network.query(asked, method, request, leftMs))
    } catch (error) {
      if (!(error instanceof PeerUnavailable)) throw error
      return ifUnknown !== undefined && error.code === Code.unimplemented ? read(ifUnknown) : undefined
    }
  }

  #lateStatus(): Status {
    return this.#options.leadership.leader === NO_MEMBER ? errors.noLeader : errors.timeout
  }

  async #pause(ms: number): Promise<void> {
    let timer: Timer | undefined
    await this.#untilNewLeader(new Promise<void>((resolve) => (timer = this.#options.clock.after(ms, resolve))))
    timer?.cancel()
  }

  /** Settles like `wait`, or resolves with undefined when a leader is elected before. */
  #untilNewLeader<T>(wait: Promise<T>): Promise<T | undefined> {
    return new Promise((resolve, reject) => {
      const wake = (): void => {
        this.#wakers.delete(wake)
        resolve(undefined)
      }
      this.#wakers.add(wake)
      wait.finally(() => this.#wakers.delete(wake)).then(resolve, reject)
    })
  }
}
