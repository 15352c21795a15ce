// The single entry point to all services. The gRPC transport and every other source of calls is an adapter around an
// `Invoker`, so that gate, caller, metrics and request log are the same for all of them.
//
// An adapter decodes a request, creates the object that the service answers (`InvokedUnary`, `InvokedStream`), and
// calls `invoke` or `open`. It then reports the progress to the invoker: `received` and `sent` for messages, `answered`
// when the service has answered a unary call, and `ended` or `closed` once for every call. It reports a call
// that it refuses before it has such an object with `refused`.

import {
  ANONYMOUS,
  type AnswerWatcher,
  type ServerCall,
  type CallGate,
  type CallLimiter,
  type CallObserver,
  type Caller,
  type Clock,
  Code,
  type GatedStream,
  type LoadRecorder,
  type MeasuredCall,
  type MethodInfo,
  type RequestWatcher,
  type Service,
  type Status,
  type StreamCall,
  type StreamHandler,
  type UnaryCall,
  type WatchedCall,
  type TaskQueue,
  schedulerOf,
  type Edge,
  NO_EDGE,
  asFatal,
} from '../../env/index.js'
import { type Endpoint, type StreamEndpoint, type UnaryEndpoint, endpointsOf } from './endpoint.js'
import { IdentifiedStream } from './identified-stream.js'

/** `startedMs` of a call that has not reached a service. */
export const NOT_STARTED = -1

/** State of the invoker within the adapter's call object, which saves an object per call. */
interface Invoked extends MeasuredCall {
  /**
   * Time at which the service was called, on the clock's monotonic scale; `NOT_STARTED` at first. Set by the invoker.
   */
  startedMs: number
  /** The caller if the adapter knows it; otherwise the invoker identifies it. */
  readonly caller?: Caller | undefined
  /** Set by the invoker; `ANONYMOUS` at first. */
  identity: Caller
  /** Size of the messages so far that are not recorded yet. Set by the invoker; 0 at first. */
  sizeBytes: number
  /** State of an invoker that audits the call. */
  trail?: unknown
  /** Ends the call because its deadline has passed. */
  onDeadline(): void
}

export interface InvokedUnary extends UnaryCall<unknown>, WatchedCall, Invoked {
  startedMs: number
  /** Set and cleared by the invoker; undefined at first. */
  watcher: AnswerWatcher | undefined
}

export interface InvokedStream extends StreamCall<unknown>, GatedStream, Invoked {
  /** Request of a stream that is not endless, which `decodeRequest` returns. Set by the invoker; undefined at first. */
  onlyRequest: unknown
  /** Like `holdRequests`, and independent of it, while the caller is being identified. */
  holdForCaller?(isHeld: boolean): void
}

/** Sends clients elsewhere. It sees the calls that the gate has admitted, before their callers are identified. */
export interface CallRedirector {
  /** True if it ends the call itself, which then must not reach its service. */
  refuses(method: MethodInfo, request: unknown, call: InvokedUnary): boolean
  onEnded(call: InvokedUnary): void
  /** It may abort the stream until `onClosed`. */
  onOpened(method: MethodInfo, call: InvokedStream, handler: StreamHandler<unknown>): void
  onClosed(call: InvokedStream): void
}

export interface InvokerOptions {
  readonly services: readonly Service[]
  readonly clock: Clock
  readonly edge?: Edge | undefined
  readonly gate?: CallGate | undefined
  readonly redirector?: CallRedirector | undefined
  readonly observer?: CallObserver | undefined
  readonly requests?: RequestWatcher | undefined
  readonly limiter?: CallLimiter | undefined
  /** Gets unary calls only together with `requests`, for which a call keeps its request. */
  readonly load?: LoadRecorder | undefined
  /**
   * Identifies the caller; without it every caller is anonymous. Returns undefined if that takes time; `identifyLater`
   * then does it.
   */
  readonly identify?: ((call: ServerCall) => Caller | undefined) | undefined
  /** Never rejects. Its result is ignored after `gaveUp` has aborted. */
  readonly identifyLater?: ((call: ServerCall, gaveUp: AbortSignal) => Promise<Caller>) | undefined
}

export class Invoker {
  /** Shared by the calls from inside the process, for their large responses. */
  readonly slices: TaskQueue
  /** Contains the exceptions of services. The adapters use it for their own. */
  readonly edge: Edge
  readonly #endpoints: ReadonlyMap<string, Endpoint>
  readonly #services: ReadonlySet<string>
  readonly #clock: Clock
  readonly #gate: CallGate | undefined
  readonly #redirector: CallRedirector | undefined
  readonly #observer: CallObserver | undefined
  readonly #limiter: CallLimiter | undefined
  readonly #load: LoadRecorder | undefined
  readonly #identify: (call: ServerCall) => Caller | undefined
  readonly #identifyLater: ((call: ServerCall, gaveUp: AbortSignal) => Promise<Caller>) | undefined

  constructor(options: InvokerOptions) {
    this.#endpoints = endpointsOf(options.services, options.requests)
    this.#services = new Set(options.services.map(({ name }) => name))
    this.#clock = options.clock
    this.slices = schedulerOf(options.clock).queue('large')
    this.edge = options.edge ?? NO_EDGE
    this.#gate = options.gate
    this.#redirector = options.redirector
    this.#observer = options.observer
    this.#limiter = options.limiter
    this.#load = options.load
    this.#identify = options.identify ?? (() => ANONYMOUS)
    this.#identifyLater = options.identifyLater
  }

  /** `path`: `/service/method`. */
  find(path: string): Endpoint | undefined {
    return this.#endpoints.get(path)
  }

  hasService(name: string): boolean {
    return this.#services.has(name)
  }

  /**
   * Passes the request to the service, or fails the call with the reason for the refusal. `sizeBytes`: size of the
   * encoded request.
   */
  invoke(endpoint: UnaryEndpoint, request: unknown, sizeBytes: number, call: InvokedUnary): void {
    try {
      this.#admit(endpoint, request, sizeBytes, call)
    } catch (error) {
      call.fail(this.edge.contain(error, call.peer))
    }
  }

  #admit(endpoint: UnaryEndpoint, request: unknown, sizeBytes: number, call: InvokedUnary): void {
    const refusal = this.#gate?.unary(endpoint.info, request, call.metadata)
    if (refusal !== undefined) {
      call.fail(refusal)
      return
    }
    if (this.#redirector?.refuses(endpoint.info, request, call) === true) return
    const caller = this.#callerNow(endpoint, call)
    if (caller !== undefined) return this.#handle(endpoint, request, sizeBytes, call, caller)
    // The caller is not known yet, so the call has to keep its request for the watcher.
    call.watcher = endpoint.watch?.(request)
    const gaveUp = new AbortController()
    call.onCancel(() => gaveUp.abort())
    this.#callerLater(call, gaveUp.signal)
      .then((found) => {
        if (!call.canceled) this.#handle(endpoint, request, sizeBytes, call, found)
      })
      .catch((error: unknown) => call.fail(this.edge.contain(error, call.peer)))
  }

  #handle(endpoint: UnaryEndpoint, request: unknown, sizeBytes: number, call: InvokedUnary, caller: Caller): void {
    if (!this.#start(endpoint, call, caller)) return
    this.#observer?.received(endpoint.info, sizeBytes)
    call.sizeBytes = sizeBytes
    call.watcher ??= endpoint.watch?.(request)
    const refusal = this.#limiter?.(endpoint.info, request, call, caller)
    if (refusal === undefined) endpoint.method.handle(request, call, caller)
    else call.fail(refusal)
  }

  /** Returns undefined if identifying takes a while; `#callerLater` then does it. */
  #callerNow({ isPublic }: Endpoint, call: Invoked): Caller | undefined {
    return call.caller ?? (isPublic ? ANONYMOUS : this.#identify(call))
  }

  #callerLater(call: ServerCall, gaveUp: AbortSignal): Promise<Caller> {
    const found = this.#identifyLater?.(call, gaveUp) ?? Promise.resolve(ANONYMOUS)
    // It reads the member's users and tokens, and `behindEdge` sees no rejection.
    return found.catch((error: unknown) => Promise.reject(asFatal(error)))
  }

  /** Opens the service's handler of a stream. Returns undefined if the call was refused and has ended. */
  open(endpoint: StreamEndpoint, call: InvokedStream): StreamHandler<unknown> | undefined {
    try {
      return this.#admitStream(endpoint, call)
    } catch (error) {
      call.fail(this.edge.contain(error, call.peer))
      return undefined
    }
  }

  #admitStream(endpoint: StreamEndpoint, call: InvokedStream): StreamHandler<unknown> | undefined {
    const refusal = this.#gate?.openStream(endpoint.info, call.metadata, call)
    if (refusal !== undefined) {
      call.fail(refusal)
      return undefined
    }
    const handler = this.#openAdmitted(endpoint, call)
    if (handler !== undefined) this.#redirector?.onOpened(endpoint.info, call, handler)
    return handler
  }

  #openAdmitted(endpoint: StreamEndpoint, call: InvokedStream): StreamHandler<unknown> | undefined {
    const open = (caller: Caller): StreamHandler<unknown> | undefined => {
      if (!this.#start(endpoint, call, caller)) return undefined
      const limited = this.#limiter?.(endpoint.info, undefined, call, caller)
      if (limited === undefined) return endpoint.method.open(call, caller)
      call.fail(limited)
      return undefined
    }
    if (this.#identifyLater === undefined || endpoint.isPublic)
      return open(this.#callerNow(endpoint, call) ?? ANONYMOUS)
    const stream = new IdentifiedStream({
      callerNow: () => this.#callerNow(endpoint, call),
      callerLater: (gaveUp) => this.#callerLater(call, gaveUp),
      open,
      fail: (status) => call.fail(status),
      onException: (error) => call.abort(this.edge.contain(error, call.peer)),
      hold: (isHeld) => call.holdForCaller?.(isHeld),
    })
    return stream.isOver ? undefined : stream
  }

  /** Reports a message received on an open stream. */
  received({ info, method }: StreamEndpoint, call: InvokedStream, message: unknown, sizeBytes: number): void {
    this.#observer?.received(info, sizeBytes)
    if (method.endless === true) return this.#load?.record(info, call, 1, sizeBytes, 0, false)
    call.onlyRequest = message
    call.sizeBytes += sizeBytes
  }

  sent({ info, method }: Endpoint, call: Invoked, sizeBytes: number): void {
    this.#observer?.sent(info, sizeBytes)
    if (method.endless === true && method.kind !== 'unary') this.#load?.record(info, call, 0, sizeBytes, 0, false)
    else call.sizeBytes += sizeBytes
  }

  /**
   * Reports the answer of the service, whether or not the client is still connected. `response` is undefined if the
   * call failed with `status`.
   */
  answered(endpoint: UnaryEndpoint, call: InvokedUnary, response: unknown, status: Status | undefined): void {
    const { watcher } = call
    if (watcher === undefined) return
    call.watcher = undefined
    if (call.startedMs === NOT_STARTED) return
    watcher.answered(call, response, status)
    this.#record(endpoint, call, status !== undefined)
  }

  /** Reports the end of a unary call, whatever the reason; refused calls too. */
  ended({ info }: UnaryEndpoint, call: InvokedUnary, { code }: Status): void {
    this.#redirector?.onEnded(call)
    this.#handled(info, call.startedMs, code)
  }

  /** Like `ended`, for a stream. */
  closed(endpoint: StreamEndpoint, call: InvokedStream, { code }: Status): void {
    this.#gate?.closeStream(call)
    this.#redirector?.onClosed(call)
    this.#handled(endpoint.info, call.startedMs, code)
    // Clients end endless streams by canceling them.
    if (endpoint.method.endless !== true || code === Code.resourceExhausted)
      this.#record(endpoint, call, code !== Code.ok)
  }

  /** Reports a call that its adapter refused for its headers or its encoding. */
  refused(_endpoint: Endpoint, _call: ServerCall, _status: Status): void {
    // Metrics leave these calls out, as etcd's do. The audit log overrides this.
  }

  #record({ info, method }: Endpoint, call: Invoked, failed: boolean): void {
    if (this.#load === undefined || call.startedMs === NOT_STARTED) return
    const tookMs = method.endless === true ? 0 : this.#clock.monotonicMs() - call.startedMs
    this.#load.record(info, call, 1, call.sizeBytes, tookMs, failed)
  }

  #handled(info: MethodInfo, startedMs: number, code: Code): void {
    if (startedMs === NOT_STARTED) return
    this.#observer?.handled(info, code, (this.#clock.monotonicMs() - startedMs) / 1000)
  }

  /** Counts the call from here on. Returns false if its deadline has passed, which ends it. */
  #start({ info }: Endpoint, call: Invoked, caller: Caller): boolean {
    call.identity = caller
    call.startedMs = this.#clock.monotonicMs()
    this.#observer?.started(info)
    if (call.deadlineMs === undefined || call.startedMs < call.deadlineMs) return true
    call.onDeadline()
    return false
  }
}
