// Writes exactly one audit line for each call that an invoker reports.
//
// A unary call is logged when its service responds, even if the client has left, because a write still takes effect. A
// call that never reached its service, or that only reads, may get no response, so it is logged when it ends.

import { EMPTY_BYTES, NO_LEASE } from '../../base/index.ts'
import {
  type AuditedCall,
  type CallAuditSink,
  type ServerCall,
  type Caller,
  type Method,
  type MethodInfo,
  type Service,
  type Status,
} from '../../env/index.ts'
import { etcdserverpb, healthpb } from '../../proto/index.ts'
import { AuditedStream } from './audited-stream.ts'
import type { ChangeAttributor, ProposingCall } from './change-attributor.ts'
import { CallerFieldsCache } from './caller-fields-cache.ts'
import { LargeChanges } from './large-changes.ts'
import { OK, type AuditOutcome, auditOutcomeOf } from './outcome.ts'
import type { AuditedRequest, AuditRecorder } from './recorder.ts'
import { type AuditKind, auditKindOf } from './audited-arguments.ts'

/** Source of the calls. `services` are Lock and Election, whose inner calls get a line only if they change a key. */
export type CallSource = 'clients' | 'services'

/** Audit state of a unary call, from its arrival until its line is written. */
interface PendingAuditCall extends AuditedRequest, ProposingCall {
  /** Encoded JSON fields for the method and the caller; empty until the call reaches its service. */
  head: Uint8Array
  isUnauthenticated: boolean
  caller: Caller | undefined
  request: unknown
}

const HEALTH = healthpb.HealthService.name

const newTrail = (kind: AuditKind, request: unknown, isPlainPut: boolean): PendingAuditCall => ({
  kind,
  head: EMPTY_BYTES,
  isUnauthenticated: false,
  caller: undefined,
  request,
  isPlainPut,
  id: undefined,
  changes: undefined,
})

const trailOf = (call: AuditedCall): PendingAuditCall | undefined => call.trail as PendingAuditCall | undefined

/** Wraps the services to capture each call's caller, and passes finished calls to the recorder. */
export class CallLines implements CallAuditSink {
  readonly #callers: CallSource
  readonly #recorder: AuditRecorder
  readonly #attributor: ChangeAttributor
  readonly #callerFields: CallerFieldsCache

  constructor(callers: CallSource, recorder: AuditRecorder, attributor: ChangeAttributor) {
    this.#callers = callers
    this.#recorder = recorder
    this.#attributor = attributor
    this.#callerFields = new CallerFieldsCache(callers === 'services' ? 'service' : undefined)
  }

  wrap({ name, methods }: Service): Service {
    return { name, methods: name === HEALTH ? methods : methods.map((method) => this.#wrap(name, method)) }
  }

  onInvoked(info: MethodInfo, request: unknown, call: AuditedCall, canDecodeAgain: boolean): void {
    if (request instanceof etcdserverpb.PutRequest && request.lease === NO_LEASE && canDecodeAgain) {
      // The request of a plain put is not retained, since pending requests lengthen garbage collections. If the call
      // fails, the request is decoded again.
      call.trail = newTrail('write', undefined, true)
    } else if (info.service !== HEALTH) {
      call.trail = newTrail(auditKindOf(info, request), request, false)
    }
  }

  onAnswered(call: AuditedCall, response: unknown, status: Status | undefined): void {
    const trail = trailOf(call)
    if (trail === undefined) return
    call.trail = undefined
    if (status !== undefined && trail.isPlainPut === true) trail.request = call.decodeRequest()
    this.#record(trail, auditOutcomeOf(status), response)
  }

  onFailed(call: AuditedCall, status: Status): boolean {
    const trail = trailOf(call)
    if (trail === undefined || trail.head === EMPTY_BYTES) return false
    if (trail.kind === 'read' || trail.kind === 'status') this.onAnswered(call, undefined, status)
    return true
  }

  onClosed({ trail }: AuditedCall, status: Status): boolean {
    if (!(trail instanceof AuditedStream)) return false
    trail.onClosed(status)
    return true
  }

  takeRequest(call: AuditedCall): unknown {
    const trail = trailOf(call)
    call.trail = undefined
    return trail?.isPlainPut === true ? call.decodeRequest() : trail?.request
  }

  onRefused(info: MethodInfo, request: unknown, call: ServerCall, caller: Caller | undefined, status: Status): void {
    if (info.service !== HEALTH) this.#record(this.#ask(info, request, call, caller), auditOutcomeOf(status), undefined)
  }

  #ask(info: MethodInfo, request: unknown, call: ServerCall, caller: Caller | undefined): AuditedRequest {
    const kind = auditKindOf(info, request)
    return {
      kind,
      head: this.#callerFields.of(info.method, kind, call, caller),
      isUnauthenticated: this.#attributor.isUnauthenticated(caller),
      caller,
      request,
    }
  }

  readonly #record = (
    asked: AuditedRequest & Partial<ProposingCall>,
    outcome: AuditOutcome,
    response: unknown,
  ): void => {
    if (outcome.withoutAccount !== undefined && this.#attributor.lacksAccount(asked.caller))
      outcome = outcome.withoutAccount
    const changes = this.#attributor.claim(response, asked)
    if (!(changes instanceof LargeChanges)) {
      if (changes.length === 0 && this.#callers === 'services') return
      if (changes.length > 0 && asked.isPlainPut === true && outcome === OK)
        return this.#recorder.recordPut(asked.head, changes[0]!)
    }
    this.#recorder.record(asked, outcome, response, responseRevision(response) || this.#attributor.revision, changes)
  }

  // The casts are safe because an invoker passes to its services only the calls that it reports to its sink.
  #wrap(service: string, method: Method): Method {
    if (method.kind === 'unary') {
      return {
        ...method,
        handle: (request, call, caller) => {
          const trail = trailOf(call as typeof call & AuditedCall)!
          trail.head = this.#callerFields.of(method.name, trail.kind, call, caller)
          trail.isUnauthenticated = this.#attributor.isUnauthenticated(caller)
          trail.caller = caller
          const outer = this.#attributor.call
          this.#attributor.call = trail
          method.handle(request, call, caller)
          this.#attributor.call = outer
        },
      }
    }
    const info = { service, method: method.name, kind: method.kind }
    return {
      ...method,
      open: (call, opener) => {
        const ask = (request: unknown, caller: Caller): AuditedRequest => this.#ask(info, request, call, caller)
        const stream = new AuditedStream(call, opener, { ask, record: this.#record })
        const invoked = call as typeof call & AuditedCall
        invoked.trail = stream
        return stream.open(method)
      },
    }
  }
}

const responseRevision = (response: unknown): number =>
  (response as { readonly header?: etcdserverpb.ResponseHeader } | undefined)?.header?.revision ?? 0
