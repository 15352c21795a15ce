// An `Invoker` that reports each call to the audit log. It is a subclass, so that a server without an audit log runs
// none of this code.

import { type CallAuditSink, Code, type ServerCall, type Status } from '../../env/index.ts'
import type { Endpoint, StreamEndpoint, UnaryEndpoint } from './endpoint.ts'
import { type AdapterStreamCall, type AdapterUnaryCall, Invoker, type InvokerOptions } from './invoker.ts'

export class AuditedInvoker extends Invoker {
  readonly #sink: CallAuditSink
  readonly #identify: InvokerOptions['identify']

  constructor(options: InvokerOptions, sink: CallAuditSink) {
    super({ ...options, services: options.services.map((service) => sink.wrap(service)) })
    this.#sink = sink
    this.#identify = options.identify
  }

  override invoke(endpoint: UnaryEndpoint, request: unknown, sizeBytes: number, call: AdapterUnaryCall): void {
    // An adapter keeps the encoded request only if the call has a watcher.
    this.#sink.onInvoked(endpoint.info, request, call, endpoint.watch !== undefined)
    super.invoke(endpoint, request, sizeBytes, call)
  }

  override answered(
    endpoint: UnaryEndpoint,
    call: AdapterUnaryCall,
    response: unknown,
    status: Status | undefined,
  ): void {
    super.answered(endpoint, call, response, status)
    this.#sink.onAnswered(call, response, status)
  }

  override ended(endpoint: UnaryEndpoint, call: AdapterUnaryCall, status: Status): void {
    super.ended(endpoint, call, status)
    if (status.code !== Code.ok && !this.#sink.onFailed(call, status))
      this.refused(endpoint, call, status, this.#sink.takeRequest(call))
  }

  override closed(endpoint: StreamEndpoint, call: AdapterStreamCall, status: Status): void {
    super.closed(endpoint, call, status)
    if (!this.#sink.onClosed(call, status)) this.refused(endpoint, call, status)
  }

  override refused({ info, isPublic }: Endpoint, call: ServerCall, status: Status, request?: unknown): void {
    this.#sink.onRefused(info, request, call, isPublic ? undefined : this.#identify?.(call), status)
  }
}
