// Wraps a stream to audit it. Each request is logged at its first response, or else when the stream ends.

import { RingQueue, type LentBytes } from '../../base/index.ts'
import type { ServerCall, Caller, Status, StreamCall, StreamHandler, StreamMethod } from '../../env/index.ts'
import { etcdserverpb } from '../../proto/index.ts'
import { OK, type AuditOutcome, deniedOutcomeOf, auditOutcomeOf, refusedWatchOutcome } from './outcome.ts'
import type { AuditedRequest } from './recorder.ts'

const { RangeStreamResponse, WatchRequest, WatchResponse } = etcdserverpb

export interface StreamAuditRecorder {
  ask(request: unknown, caller: Caller): AuditedRequest
  record(asked: AuditedRequest, outcome: AuditOutcome, response: unknown): void
}

export class AuditedStream implements StreamCall<unknown> {
  readonly metadata: ServerCall['metadata']
  readonly peer: string
  readonly commonName: string | undefined
  readonly deadlineMs: number | undefined
  readonly #call: StreamCall<unknown>
  readonly #opener: Caller
  readonly #recorder: StreamAuditRecorder
  /** Requests without a response. Services answer in order, and end a stream on which too many wait. */
  readonly #waiting = new RingQueue<AuditedRequest>(4)
  #hasAsked = false

  constructor(call: StreamCall<unknown>, opener: Caller, recorder: StreamAuditRecorder) {
    this.metadata = call.metadata
    this.peer = call.peer
    this.commonName = call.commonName
    this.deadlineMs = call.deadlineMs
    this.#call = call
    this.#opener = opener
    this.#recorder = recorder
  }

  get bufferedBytes(): number {
    return this.#call.bufferedBytes
  }

  holdRequests(isHeld: boolean): void {
    this.#call.holdRequests?.(isHeld)
  }

  open(method: StreamMethod<unknown, unknown>): StreamHandler<unknown> {
    const handler = method.open(this, this.#opener)
    return {
      onMessage: (message, caller) => {
        // On a watch stream only create requests are logged. Cancel and progress requests access no key.
        const request = message instanceof WatchRequest ? message.createRequest : message
        if (request !== undefined) this.#ask(request, caller)
        handler.onMessage(message, caller)
      },
      onHalfClose: () => handler.onHalfClose(),
      onCancel: (cause) => handler.onCancel(cause),
      onDrain: () => handler.onDrain(),
      hasMoreToSend: () => handler.hasMoreToSend?.() === true,
    }
  }

  send(message: unknown): boolean {
    if (this.#waiting.length > 0) this.#onResponse(message)
    return this.#call.send(message)
  }

  /** Refuses while a request waits, since the log needs its response in decoded form. */
  trySendLent(bytes: LentBytes, start: number, end: number): boolean {
    return this.#waiting.length === 0 && this.#call.trySendLent?.(bytes, start, end) === true
  }

  end(hidden?: Status): void {
    const denial = hidden && deniedOutcomeOf(hidden.message)
    if (denial !== undefined && this.#waiting.length > 0) this.#answer(denial, undefined)
    this.#call.end()
  }

  fail(status: Status): void {
    this.#call.fail(status)
  }

  /** Logs the requests that got no response. A stream without any request still gets one line. */
  onClosed(status: Status): void {
    if (!this.#hasAsked) this.#ask(undefined)
    const outcome = auditOutcomeOf(status)
    while (this.#waiting.length > 0) this.#answer(outcome, undefined)
  }

  #ask(request: unknown, caller = this.#opener): void {
    this.#hasAsked = true
    this.#waiting.push(this.#recorder.ask(request, caller))
  }

  #onResponse(message: unknown): void {
    if (message instanceof WatchResponse) {
      if (message.created) this.#answer(message.canceled ? refusedWatchOutcome(message.cancelReason) : OK, message)
    } else this.#answer(OK, message instanceof RangeStreamResponse ? message.rangeResponse : message)
  }

  #answer(outcome: AuditOutcome, response: unknown): void {
    this.#recorder.record(this.#waiting.shift()!, outcome, response)
  }
}
