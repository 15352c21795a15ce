// An `Invoker` that writes exactly one audit line for each call. It is a subclass, so that a server without an audit
// log runs none of this code.
//
// A unary call is logged when its service responds, even if the client has left, because a write still takes effect. A
// call that never reached its service, or that only reads, may get no response, so it is logged when it ends.

import { EMPTY_BYTES, NO_LEASE } from '../../base/index.ts'
import {
  type Endpoint,
  type AdapterStreamCall,
  type AdapterUnaryCall,
  Invoker,
  type InvokerOptions,
  type StreamEndpoint,
  type UnaryEndpoint,
} from '../../api/invoker/index.ts'
import {
  type ServerCall,
  type Caller,
  Code,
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

export class AuditedInvoker extends Invoker {
  readonly #lines: CallLines
  readonly #identify: InvokerOptions['identify']

  constructor(options: InvokerOptions, callers: CallSource, recorder: AuditRecorder, attributor: ChangeAttributor) {
    const lines = new CallLines(callers, recorder, attributor)
    super({ ...options, services: options.services.map((service) => lines.wrap(service)) })
    this.#lines = lines
    this.#identify = options.identify
  }

  override invoke(endpoint: UnaryEndpoint, request: unknown, sizeBytes: number, call: AdapterUnaryCall): void {
    const { info, watch } = endpoint
    if (request instanceof etcdserverpb.PutRequest && request.lease === NO_LEASE && watch !== undefined) {
      // The request of a plain put is not retained, since pending requests lengthen garbage collections. If the call
      // fails, the request is decoded again.
      call.trail = newTrail('write', undefined, true)
    } else if (info.service !== HEALTH) {
      call.trail = newTrail(auditKindOf(info, request), request, false)
    }
    super.invoke(endpoint, request, sizeBytes, call)
  }

  override answered(
    endpoint: UnaryEndpoint,
    call: AdapterUnaryCall,
    response: unknown,
    status: Status | undefined,
  ): void {
    super.answered(endpoint, call, response, status)
    this.#finish(call, response, status)
  }

  override ended(endpoint: UnaryEndpoint, call: AdapterUnaryCall, status: Status): void {
    super.ended(endpoint, call, status)
    if (status.code === Code.ok) return
    const trail = trailOf(call)
    if (trail === undefined || trail.head === EMPTY_BYTES) {
      call.trail = undefined
      this.refused(endpoint, call, status, trail?.isPlainPut === true ? call.decodeRequest() : trail?.request)
    } else if (trail.kind === 'read' || trail.kind === 'status') this.#finish(call, undefined, status)
  }

  override closed(endpoint: StreamEndpoint, call: AdapterStreamCall, status: Status): void {
    super.closed(endpoint, call, status)
    if (call.trail instanceof AuditedStream) call.trail.onClosed(status)
    else this.refused(endpoint, call, status)
  }

  override refused({ info, isPublic }: Endpoint, call: ServerCall, status: Status, request?: unknown): void {
    if (info.service === HEALTH) return
    const caller = isPublic ? undefined : this.#identify?.(call)
    this.#lines.record(this.#lines.ask(info, request, call, caller), auditOutcomeOf(status), undefined)
  }

  #finish(call: AdapterUnaryCall, response: unknown, status: Status | undefined): void {
    const trail = trailOf(call)
    if (trail === undefined) return
    call.trail = undefined
    if (status !== undefined && trail.isPlainPut === true) trail.request = call.decodeRequest()
    this.#lines.record(trail, auditOutcomeOf(status), response)
  }
}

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

const trailOf = (call: AdapterUnaryCall): PendingAuditCall | undefined => call.trail as PendingAuditCall | undefined

/** Wraps the services to capture each call's caller, and passes finished calls to the recorder. */
class CallLines {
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

  ask(info: MethodInfo, request: unknown, call: ServerCall, caller: Caller | undefined): AuditedRequest {
    const kind = auditKindOf(info, request)
    return {
      kind,
      head: this.#callerFields.of(info.method, kind, call, caller),
      isUnauthenticated: this.#attributor.isUnauthenticated(caller),
      caller,
      request,
    }
  }

  readonly record = (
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

  // The casts are safe because the invoker passes only `AdapterUnaryCall` and `AdapterStreamCall` to the services.
  #wrap(service: string, method: Method): Method {
    if (method.kind === 'unary') {
      return {
        ...method,
        handle: (request, call, caller) => {
          const trail = trailOf(call as AdapterUnaryCall)!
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
        const ask = (request: unknown, caller: Caller): AuditedRequest => this.ask(info, request, call, caller)
        const stream = new AuditedStream(call, opener, { ask, record: this.record })
        const invoked = call as AdapterStreamCall
        invoked.trail = stream
        return stream.open(method)
      },
    }
  }
}

const responseRevision = (response: unknown): number =>
  (response as { readonly header?: etcdserverpb.ResponseHeader } | undefined)?.header?.revision ?? 0
