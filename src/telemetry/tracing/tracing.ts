// Distributed tracing of a server: creates the tracer and exporter and wraps the traced parts of the server.

import { type MemberId, hexId } from '../../base/index.ts'
import type { CallGate, Clock, Logger, Random, Service } from '../../env/index.ts'
import type { MemberObserver } from '../../member/index.ts'
import type { SpanAttribute, quoratepeer } from '../../proto/index.ts'
import { SpanExporter } from './exporter.ts'
import { type AnnounceTracedRequest, RequestTraces } from './request-traces.ts'
import { tracedGate, tracedServices } from './traced-services.ts'
import { Tracer } from './tracer.ts'

const SCOPE = 'quorate'
const TRACE_ID_BYTES = 16
const SPAN_ID_BYTES = 8

export interface TracingOptions {
  /** Address of the collector. */
  readonly address: string
  readonly serviceName: string
  /** Value of `service.instance.id`; empty for none. */
  readonly instanceId: string
  readonly samplesPerMillion: number
  readonly serverVersion: string
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
}

export class Tracing {
  readonly #tracer: Tracer
  readonly #exporter: SpanExporter
  #requests: RequestTraces | undefined

  constructor(options: TracingOptions) {
    const { address, serviceName, instanceId, samplesPerMillion, serverVersion, clock, random, logger } = options
    const resource: SpanAttribute[] = [['service.name', serviceName]]
    if (instanceId !== '') resource.push(['service.instance.id', instanceId])
    const scope = { name: SCOPE, version: serverVersion }
    this.#exporter = new SpanExporter({ address, clock, logger, resource, scope })
    this.#tracer = new Tracer({ clock, random, samplesPerMillion, onEnded: (span) => this.#exporter.add(span) })
  }

  services(services: readonly Service[]): readonly Service[] {
    return tracedServices(services, this.#tracer)
  }

  gate(gate: CallGate): CallGate {
    return tracedGate(gate, this.#tracer)
  }

  /** Returns the observer that traces the requests of a member. Call it once. */
  observe(memberId: MemberId, announce: AnnounceTracedRequest): MemberObserver {
    this.#requests = new RequestTraces(this.#tracer, hexId(memberId), announce)
    return this.#requests
  }

  /** Called when another member proposes a request of a traced call. The argument is borrowed. */
  onTraced({ requestId, traceId, spanId }: quoratepeer.TracedRequest): void {
    if (traceId.length !== TRACE_ID_BYTES || spanId.length !== SPAN_ID_BYTES) return
    this.#requests?.expect(requestId, { traceId: traceId.slice(), spanId: spanId.slice() })
  }

  /** Sends the last spans, for a short time at most. Idempotent. */
  close(): Promise<void> {
    return this.#exporter.close()
  }
}
