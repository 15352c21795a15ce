// Span of a trace, as OpenTelemetry defines it.

import type { Status } from '../../env/index.ts'
import type { SpanAttribute } from '../../proto/index.ts'

/** Identifies a trace and a span in it, to be the parent of further spans. Its bytes must not be modified. */
export interface SpanContext {
  /** Id of the trace: 16 bytes, not all 0. */
  readonly traceId: Uint8Array
  /** Id of the span: 8 bytes, not all 0. */
  readonly spanId: Uint8Array
}

/** Values defined by OpenTelemetry. */
export const SpanKind = { internal: 1, server: 2 } as const
export type SpanKind = (typeof SpanKind)[keyof typeof SpanKind]

export class Span implements SpanContext {
  readonly traceId: Uint8Array
  readonly spanId: Uint8Array
  /** Id of the parent span; undefined for the first span of a trace. */
  readonly parentId: Uint8Array | undefined
  readonly name: string
  readonly kind: SpanKind
  /** Wall-clock time in milliseconds, with fractions. */
  readonly startMs: number
  endMs = 0
  readonly attributes: SpanAttribute[]
  /** Status of work that failed because of the server. */
  failure: Status | undefined = undefined

  constructor(
    traceId: Uint8Array,
    spanId: Uint8Array,
    parentId: Uint8Array | undefined,
    name: string,
    kind: SpanKind,
    startMs: number,
    attributes: SpanAttribute[],
  ) {
    this.traceId = traceId
    this.spanId = spanId
    this.parentId = parentId
    this.name = name
    this.kind = kind
    this.startMs = startMs
    this.attributes = attributes
  }
}
