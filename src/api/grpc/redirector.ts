// Sends the Go clients of an isolated member to their other endpoints (`--quorate-redirect-clients`, design note 28).
//
// etcd's Go client takes its endpoints in turn, and repeats any call that fails with `REDIRECT`, even a write. So:
// - A new call that needs a quorum gets that status, before anything could propose it.
// - A read or login that already waits gets it too. A write that waits never does, since it may be in the log.
// - Streams of watchers and of renewals end with it, once they have sent the history that this member has.
//
// The client repeats a call 100 times at most, and reopens streams without a pause. Each refusal therefore waits first,
// which keeps a client that finds no better member from spinning or giving up at once.

import type { CallRedirector, InvokedStream, InvokedUnary } from '../invoker/index.js'
import {
  type Clock,
  Code,
  type Counter,
  type Logger,
  type MethodInfo,
  type ServerCall,
  type Status,
  type Steps,
  type StreamHandler,
  type TaskQueue,
  type Timer,
  schedulerOf,
} from '../../env/index.js'
import type { MemberApi } from '../../member/index.js'
import { etcdserverpb, methodKindOf } from '../../proto/index.js'
import { API_VERSION, REQUIRE_LEADER } from './request-gate.js'

/** The only error after which the Go client repeats a write (etcd client/v3/retry.go). */
export const REDIRECT: Status = { code: Code.unavailable, message: 'there is no connection available' }

/** Wait before a refusal. With it, the client's attempts outlast the request timeout. */
const PAUSE_MS = 60
/** Each new stream costs a login and all its watchers, so streams stay for this share of the isolation, up to a limit. */
const STREAM_PAUSE_SHARE = 0.1
const STREAM_PAUSE_MS_MAX = 1000

const { LeaseService, WatchService } = etcdserverpb

export interface RedirectorOptions {
  readonly member: Pick<MemberApi, 'isIsolated'>
  readonly clock: Clock
  readonly logger: Logger
  /** Interval at which the member is checked. */
  readonly heartbeatMs: number
  readonly redirected: Counter
}

interface OpenStream {
  readonly handler: StreamHandler<unknown>
  readonly openedMs: number
}

/** Bound: the open calls of the transport. */
export class Redirector implements CallRedirector {
  readonly #options: RedirectorOptions
  readonly #tasks: TaskQueue
  /** Calls that wait for a quorum, and may be executed twice. */
  readonly #reads = new Set<InvokedUnary>()
  readonly #streams = new Map<InvokedStream, OpenStream>()
  #timer: Timer | undefined
  #isolatedSinceMs: number | undefined
  #isSweeping = false

  constructor(options: RedirectorOptions) {
    this.#options = options
    this.#tasks = schedulerOf(options.clock).queue('request')
  }

  open(): this {
    this.#timer = this.#options.clock.every(this.#options.heartbeatMs, () => this.#check())
    return this
  }

  close(): void {
    this.#timer?.cancel()
  }

  refuses({ service, method }: MethodInfo, request: unknown, call: InvokedUnary): boolean {
    const { isLocal = false, isRead = false } = methodKindOf(service, method, request)
    if (isLocal) return false
    if (this.#isIsolated && isGoClient(call)) {
      this.#options.clock.after(PAUSE_MS, () => this.#refuse(call))
      return true
    }
    if (isRead || request instanceof etcdserverpb.AuthenticateRequest) this.#reads.add(call)
    return false
  }

  onEnded(call: InvokedUnary): void {
    this.#reads.delete(call)
  }

  onOpened({ service }: MethodInfo, call: InvokedStream, handler: StreamHandler<unknown>): void {
    // Kubernetes relies on the error "no leader", with which the gate ends a watch that requires one.
    const isWatch = service === WatchService.name && call.metadata.get(REQUIRE_LEADER) !== 'true'
    if ((isWatch || service === LeaseService.name) && isGoClient(call))
      this.#streams.set(call, { handler, openedMs: this.#options.clock.monotonicMs() })
  }

  onClosed(call: InvokedStream): void {
    this.#streams.delete(call)
  }

  /** An isolation begins with the next check, and ends at once. */
  get #isIsolated(): boolean {
    return this.#isolatedSinceMs !== undefined && this.#options.member.isIsolated
  }

  #check(): void {
    const { member, clock, logger } = this.#options
    const wasIsolated = this.#isolatedSinceMs !== undefined
    if (!member.isIsolated) {
      this.#isolatedSinceMs = undefined
      if (wasIsolated) logger.info('reached a quorum again; no longer redirecting clients')
      return
    }
    if (!wasIsolated) logger.warn('cannot reach a quorum; redirecting clients to their other endpoints')
    this.#isolatedSinceMs ??= clock.monotonicMs()
    if (this.#isSweeping) return
    this.#isSweeping = true
    this.#tasks.run(this.#sweep(this.#isolatedSinceMs), () => (this.#isSweeping = false))
  }

  *#sweep(sinceMs: number): Steps<void> {
    const nowMs = this.#options.clock.monotonicMs()
    const pauseMs = Math.min(Math.max(PAUSE_MS, STREAM_PAUSE_SHARE * (nowMs - sinceMs)), STREAM_PAUSE_MS_MAX)
    for (const [call, { handler, openedMs }] of this.#streams) {
      if (!this.#isIsolated || nowMs - openedMs < pauseMs) break
      if (handler.isCatchingUp?.() !== true && call.bufferedBytes === 0) {
        this.#options.redirected.inc()
        call.abort(REDIRECT)
      }
      yield
    }
    for (const call of this.#reads) {
      if (!this.#isIsolated) return
      this.#reads.delete(call)
      if (isGoClient(call)) this.#refuse(call)
      yield
    }
  }

  #refuse(call: InvokedUnary): void {
    if (call.canceled) return
    this.#options.redirected.inc()
    call.fail(REDIRECT)
  }
}

/** Other clients repeat no write after this error, and some drop their watchers when a stream ends. */
const isGoClient = ({ metadata, via }: ServerCall): boolean =>
  via === undefined &&
  metadata.get(API_VERSION) !== undefined &&
  metadata.get('user-agent')?.includes('grpc-go/') === true
