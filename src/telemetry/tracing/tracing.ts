// Distributed tracing of a server: creates the tracer and exporter and wraps the traced parts of the server.

import { hexId } from '../../base/index.js'
import type { CallGate, Clock, Logger, Random, Service } from '../../env/index.js'
import type { ApplyObserver, MemberParts } from '../../member/index.js'
import { type Attribute, quoratepeer } from '../../proto/index.js'
import { SpanExporter } from './exporter.js'
import { RequestTraces } from './request-traces.js'
import { TracedGate } from './traced-gate.js'
import { TracedLog } from './traced-log.js'
import { tracedServices } from './traced-services.js'
import { Tracer } from './tracer.js'

const SCOPE = 'quorate'
const TRACE_ID_BYTES = 16
const SPAN_ID_BYTES = 8

export interface TracingOptions {
  /** Address of the collector. */
  readonly address: string
  readonly serviceName: string
  /** Empty for none. */
  readonly instanceId: string
  readonly samplesPerMillion: number
  readonly serverVersion: string
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
}

/** Parts of a member, including the observer to wrap. */
export type FollowedParts = MemberParts & { readonly applyObserver: ApplyObserver }

export class Tracing {
  readonly #tracer: Tracer
  readonly #exporter: SpanExporter
  #requests: RequestTraces | undefined

  constructor({ serviceName, instanceId, serverVersion, ...options }: TracingOptions) {
    const resource: Attribute[] = [['service.name', serviceName]]
    if (instanceId !== '') resource.push(['service.instance.id', instanceId])
    this.#exporter = new SpanExporter({ ...options, resource, scope: { name: SCOPE, version: serverVersion } })
    this.#tracer = new Tracer({ ...options, onEnded: (span) => this.#exporter.add(span) })
  }

  services(services: readonly Service[]): readonly Service[] {
    return tracedServices(services, this.#tracer)
  }

  gate(gate: CallGate): CallGate {
    return new TracedGate(gate, this.#tracer)
  }

  /**
   * Wraps the parts of a member to trace its requests. `tell` has to reach all other members before anything that is
   * sent to them later. Call it once.
   */
  follow(parts: FollowedParts, tell: (request: quoratepeer.TracedRequest) => void): MemberParts {
    const { started, applyObserver } = parts
    const requests = new RequestTraces(this.#tracer, hexId(started.memberId), applyObserver)
    this.#requests = requests
    return {
      ...parts,
      started: { ...started, log: new TracedLog(started.log, requests) },
      applyObserver: requests,
      onProposed: (requestId) => {
        const context = this.#tracer.current
        if (context === undefined) return
        requests.expect(requestId, context, this.#tracer.now())
        const request = new quoratepeer.TracedRequest()
        request.requestId = requestId
        request.traceId = context.traceId
        request.spanId = context.spanId
        tell(request)
      },
    }
  }

  /** Called when another member proposes a request of a traced call. `request` is borrowed. */
  onTraced({ requestId, traceId, spanId }: quoratepeer.TracedRequest): void {
    if (traceId.length !== TRACE_ID_BYTES || spanId.length !== SPAN_ID_BYTES) return
    this.#requests?.expect(requestId, { traceId: traceId.slice(), spanId: spanId.slice() })
  }

  /** Sends the last spans, for a short time at most. Idempotent. */
  close(): Promise<void> {
    return this.#exporter.close()
  }
}
