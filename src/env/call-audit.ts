// The contract between an invoker and the audit log, which writes exactly one line for each call.

import type { MethodInfo } from './call-gate.ts'
import type { Caller } from './caller.ts'
import type { ServerCall, Service } from './method-table.ts'
import type { Status } from './status.ts'

export interface AuditedCall {
  /** The audit log's state for this call, if auditing is on. It is kept in the call, to save a lookup. */
  trail?: unknown
  decodeRequest(): unknown
}

export interface CallAuditSink {
  /** Returns the service that the invoker calls instead. It tells the sink who the caller is. */
  wrap(service: Service): Service
  /** Called when a unary call arrives. `canDecodeAgain` is true if `call.decodeRequest` will work later. */
  onInvoked(method: MethodInfo, request: unknown, call: AuditedCall, canDecodeAgain: boolean): void
  /** Called when the service has answered a unary call. `response` is undefined if it failed with `status`. */
  onAnswered(call: AuditedCall, response: unknown, status: Status | undefined): void
  /** Called when a unary call has ended with an error. Returns false if it has not reached its service. */
  onFailed(call: AuditedCall, status: Status): boolean
  /** Called when a stream has ended. Returns false if it has not reached its service. */
  onClosed(call: AuditedCall, status: Status): boolean
  /** Returns the request of a unary call that has not reached its service, and forgets the call. */
  takeRequest(call: AuditedCall): unknown
  /** Called for a call that has not reached its service. `request` and `caller` are undefined if they are unknown. */
  onRefused(method: MethodInfo, request: unknown, call: ServerCall, caller: Caller | undefined, status: Status): void
}
