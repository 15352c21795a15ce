// Hooks around each call: the gate decides whether it may reach a service; observers and watchers follow it.

import type { Caller } from './caller.ts'
import type { CallMetadata, Method, ServerCall } from './method-table.ts'
import type { Code, Status } from './status.ts'

export interface MethodInfo {
  /** Full name, for example `etcdserverpb.KV`. */
  readonly service: string
  readonly method: string
  readonly kind: Method['kind']
}

/** An open stream, as seen by the gate. */
export interface GatedStream {
  /** Ends the stream; its handler gets `onCancel('canceled')`. */
  abort(status: Status): void
}

/** Admits or rejects each call before it reaches a service. Methods return undefined to admit, a status to reject. */
export interface CallGate {
  unary(method: MethodInfo, request: unknown, metadata: CallMetadata): Status | undefined
  /**
   * Called for a new stream. The gate may end an admitted stream later through `stream`, until `closeStream` is called
   * with it.
   */
  openStream(method: MethodInfo, metadata: CallMetadata, stream: GatedStream): Status | undefined
  /** Called once for each stream that was passed to `openStream`, however it ended. */
  closeStream(stream: GatedStream): void
}

/** Counts calls and messages. Calls that the gate refused or that no service knows are not reported (as in etcd). */
export interface CallObserver {
  started(method: MethodInfo): void
  /** `sizeBytes` is the size of the message without framing. */
  received(method: MethodInfo, sizeBytes: number): void
  sent(method: MethodInfo, sizeBytes: number): void
  handled(method: MethodInfo, code: Code, seconds: number): void
}

/** Applies limits once the caller is known, and returns a status to reject. `request` is undefined for a stream. */
export type CallLimiter = (method: MethodInfo, request: unknown, call: ServerCall, caller: Caller) => Status | undefined

/** A call with its caller and request, as passed to a `LoadRecorder`. */
export interface MeasuredCall extends ServerCall {
  /** The caller; anonymous until the call reaches its service. */
  readonly identity: Caller
  /** Returns the request; undefined for a long-lived stream such as Watch. */
  decodeRequest(): unknown
}

/** Accounts for the load that each client causes. Runs for every call, so it must be cheap. */
export interface LoadRecorder {
  /**
   * Records one call or stream message. `calls` is 1 for a call or a request on a stream, and 0 for a response on a
   * long-lived stream. `tookMs` excludes time spent waiting for other clients.
   */
  record(method: MethodInfo, call: MeasuredCall, calls: number, bytes: number, tookMs: number, failed: boolean): void
}

/** Follows unary calls from the service's start to its response. */
export interface RequestWatcher {
  /**
   * Called once for each method. The returned function is called for each request, and returns the `ResponseWatcher` to
   * notify of its response. It may return the same one for many requests.
   */
  watch(method: MethodInfo): (request: unknown) => ResponseWatcher
}

export interface ResponseWatcher {
  /** Called once for each call, even when the client is gone. Without a `response` the call failed with `status`. */
  answered(call: WatchedCall, response: unknown, status: Status | undefined): void
}

export interface WatchedCall {
  readonly peer: string
  /** Time at which the service was called, on the clock's monotonic scale. */
  readonly startedMs: number
  /** Decodes the request again: keeping it for all pending calls would waste memory for the few that are inspected. */
  decodeRequest(): unknown
}
