// Encodes spans for OTLP, `opentelemetry.proto.collector.trace.v1.ExportTraceServiceRequest`:
//
//   request 1 ResourceSpans     1 Resource{1 attributes}  2 ScopeSpans
//   ScopeSpans                  1 InstrumentationScope{1 name 2 version}  2 spans
//   Span                        1 trace id  2 span id  4 parent's id  5 name  6 kind
//                               7 start  8 end (fixed64, ns)  9 attributes  15 Status
//   Status                      2 message  3 code
//   attribute                   1 key  2 value{1 string  2 bool  3 int}
//
// Written by hand: the generated codecs know no fixed64, and would be loaded by servers that trace nothing.

import { type SpanAttribute, Writer } from '../../proto/index.ts'
import type { Span } from './span.ts'

export const TRACE_SERVICE = 'opentelemetry.proto.collector.trace.v1.TraceService'

const STATUS_ERROR = 2
const VARINT = 0
const FIXED64 = 1
const LENGTH = 2
const NANOSECONDS = 1_000_000n
/** Microseconds per millisecond. Span times combine two clocks, so finer digits would be noise. */
const MICROSECONDS = 1000

/** Used by one call of `encodeSpans` at a time. */
const writer = new Writer(4096)

const tag = (field: number, type: number): void => writer.varint32((field << 3) | type)

/** Encodes spans as one export request. The caller owns the result. */
export function encodeSpans(
  spans: readonly Span[],
  resource: readonly SpanAttribute[],
  scope: { readonly name: string; readonly version: string },
): Uint8Array {
  writer.clear()
  nested(1, () => {
    nested(2, () => {
      for (let i = spans.length - 1; i >= 0; i--) nested(2, () => writeSpan(spans[i]!))
      nested(1, () => {
        text(2, scope.version)
        text(1, scope.name)
      })
    })
    nested(1, () => writeAttributes(1, resource))
  })
  return writer.take()
}

/** Writes a nested message. `Writer` works backwards, so the order is content (last field first), length, tag. */
function nested(field: number, write: () => void): void {
  const size = writer.size()
  write()
  writer.length(size)
  tag(field, LENGTH)
}

function writeSpan({ traceId, spanId, parentId, name, kind, startMs, endMs, attributes, failure }: Span): void {
  if (failure !== undefined) {
    nested(15, () => {
      writer.varint32(STATUS_ERROR)
      tag(3, VARINT)
      text(2, failure.message)
    })
  }
  writeAttributes(9, attributes)
  time(8, Math.max(startMs, endMs))
  time(7, startMs)
  writer.varint32(kind)
  tag(6, VARINT)
  text(5, name)
  if (parentId !== undefined) bytes(4, parentId)
  bytes(2, spanId)
  bytes(1, traceId)
}

function writeAttributes(field: number, attributes: readonly SpanAttribute[]): void {
  for (let i = attributes.length - 1; i >= 0; i--) {
    const [name, value] = attributes[i]!
    nested(field, () => {
      nested(2, () => writeValue(value))
      text(1, name)
    })
  }
}

function writeValue(value: SpanAttribute[1]): void {
  if (typeof value === 'string') return text(1, value)
  if (typeof value === 'boolean') {
    writer.bool(value)
    return tag(2, VARINT)
  }
  if (typeof value === 'bigint') writer.int64(value)
  else writer.int53(value)
  tag(3, VARINT)
}

function text(field: number, value: string): void {
  writer.string(value)
  tag(field, LENGTH)
}

function bytes(field: number, value: Uint8Array): void {
  writer.bytes(value)
  tag(field, LENGTH)
}

function time(field: number, epochMs: number): void {
  const value = new Uint8Array(8)
  const wholeMs = Math.floor(epochMs)
  const microseconds = BigInt(Math.floor((epochMs - wholeMs) * MICROSECONDS))
  new DataView(value.buffer).setBigUint64(0, BigInt(wholeMs) * NANOSECONDS + microseconds * 1000n, true)
  writer.raw(value)
  tag(field, FIXED64)
}
