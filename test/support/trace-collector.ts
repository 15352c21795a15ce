// A collector of OpenTelemetry spans, built by @grpc/proto-loader, independent of the product's own encoder.
import { join } from 'node:path'
import {
  Server,
  ServerCredentials,
  type ServerErrorResponse,
  type ServiceDefinition,
  type sendUnaryData,
} from '@grpc/grpc-js'
import { loadSync } from '@grpc/proto-loader'
import { repositoryRoot } from './repository.ts'
import { waitFor } from './wait.ts'

type Value = string | boolean

interface Attribute {
  readonly key: string
  readonly value: Readonly<Record<string, Value>> & { readonly value: string }
}

interface WireSpan {
  readonly trace_id: Buffer
  readonly span_id: Buffer
  readonly parent_span_id: Buffer
  readonly name: string
  readonly kind: number
  readonly start_time_unix_nano: string
  readonly end_time_unix_nano: string
  readonly attributes: readonly Attribute[]
  readonly status: { readonly code: number; readonly message: string } | null
}

interface ExportRequest {
  readonly resource_spans: readonly {
    readonly resource: { readonly attributes: readonly Attribute[] }
    readonly scope_spans: readonly { readonly spans: readonly WireSpan[] }[]
  }[]
}

export interface CollectedSpan {
  /** Ids in hex; the parent's is empty for a root span. */
  readonly traceId: string
  readonly spanId: string
  readonly parentId: string
  readonly name: string
  readonly kind: number
  readonly startMs: number
  readonly endMs: number
  /** Integers as text. */
  readonly attributes: Readonly<Record<string, Value>>
  readonly resource: Readonly<Record<string, Value>>
  /** Message of the span's error status; undefined when it did not fail. */
  readonly failure: string | undefined
}

export class TraceCollector {
  readonly spans: CollectedSpan[] = []
  /** Called for each request, with the number of its spans; undefined accepts them. */
  refuse: (spans: number) => Partial<ServerErrorResponse> | undefined = () => undefined
  readonly #server = new Server()
  #port = 0

  /** Port 0 chooses a free one. */
  static async start(port = 0): Promise<TraceCollector> {
    const collector = new TraceCollector()
    await collector.#open(port)
    return collector
  }

  get address(): string {
    return `127.0.0.1:${this.#port}`
  }

  /** Returns the spans of one trace, once `isComplete` accepts them. */
  trace(traceId: string, isComplete: (spans: readonly CollectedSpan[]) => boolean): Promise<readonly CollectedSpan[]> {
    const found = (): CollectedSpan[] => this.spans.filter((span) => span.traceId === traceId)
    return waitFor(`trace ${traceId}`, () => (isComplete(found()) ? found() : undefined), {
      detail: () => JSON.stringify(this.spans, null, 1),
    })
  }

  close(): void {
    this.#server.forceShutdown()
  }

  #open(wanted: number): Promise<void> {
    const definition = loadSync('otlp-trace.proto', {
      includeDirs: [join(repositoryRoot, 'test/support')],
      keepCase: true,
      longs: String,
      defaults: true,
      arrays: true,
      oneofs: true,
    })
    const service = definition['opentelemetry.proto.collector.trace.v1.TraceService'] as ServiceDefinition
    this.#server.addService(service, {
      export: (call: { readonly request: ExportRequest }, answer: sendUnaryData<object>) => {
        const spans = call.request.resource_spans.flatMap((group) => group.scope_spans.flatMap(({ spans }) => spans))
        const refusal = this.refuse(spans.length)
        if (refusal !== undefined) return answer(refusal)
        this.#take(call.request)
        answer(null, {})
      },
    })
    return new Promise((resolve, reject) => {
      this.#server.bindAsync(`127.0.0.1:${wanted}`, ServerCredentials.createInsecure(), (error, port) => {
        this.#port = port
        if (error === null) resolve()
        else reject(error)
      })
    })
  }

  #take({ resource_spans: groups }: ExportRequest): void {
    for (const { resource, scope_spans: scopes } of groups) {
      for (const span of scopes.flatMap(({ spans }) => spans)) {
        this.spans.push({
          traceId: span.trace_id.toString('hex'),
          spanId: span.span_id.toString('hex'),
          parentId: span.parent_span_id.toString('hex'),
          name: span.name,
          kind: span.kind,
          startMs: Number(span.start_time_unix_nano) / 1e6,
          endMs: Number(span.end_time_unix_nano) / 1e6,
          attributes: recordOf(span.attributes),
          resource: recordOf(resource.attributes),
          failure: span.status?.code === 2 ? span.status.message : undefined,
        })
      }
    }
  }
}

const recordOf = (attributes: readonly Attribute[]): Record<string, Value> =>
  Object.fromEntries(attributes.map(({ key, value }) => [key, value[value.value]!]))
