// Decides whether to resend spans that a collector refused (OTLP specification, "OTLP/gRPC Response", "Failures").

import type { CallFailure } from '../../client/index.ts'
import { Code } from '../../env/index.ts'
import { DEPTH_MAX, MalformedMessage, Reader } from '../../proto/index.ts'

/** What to do with a rejected batch: retry it (`afterMs` is the collector's requested delay), split it, or drop it. */
export type ExportFailure =
  | { readonly kind: 'later'; readonly afterMs: number }
  | { readonly kind: 'too large' | 'final' }

const PASSING: ReadonlySet<number> = new Set([
  Code.canceled,
  Code.deadlineExceeded,
  Code.aborted,
  Code.outOfRange,
  Code.unavailable,
  Code.dataLoss,
])
/** Matches the texts of gRPC for Go, Node.js, C++ and Java. */
const TOO_LARGE = /larger than max|exceeds maximum size/i

export const classifyExportFailure = ({ code, details, metadata }: CallFailure): ExportFailure => {
  const isExhausted = code === Code.resourceExhausted
  if (!isExhausted && !PASSING.has(code)) return { kind: 'final' }
  const afterMs = retryDelayMs(metadata.get('grpc-status-details-bin')[0])
  if (!isExhausted || afterMs !== undefined) return { kind: 'later', afterMs: afterMs ?? 0 }
  return { kind: TOO_LARGE.test(details) ? 'too large' : 'final' }
}

/**
 * Delay in the RetryInfo of an encoded status; undefined without one.
 *
 *   google.rpc.Status  3 details: Any{1 type  2 value}
 *   RetryInfo          1 delay: Duration{1 seconds  2 nanoseconds}
 */
export const retryDelayMs = (status: string | Buffer | undefined): number | undefined => {
  if (!(status instanceof Uint8Array)) return undefined
  try {
    const info = partsOf(status, 3).find((detail) =>
      partsOf(detail, 1).some((type) => Buffer.from(type).toString().endsWith('/google.rpc.RetryInfo')),
    )
    if (info === undefined) return undefined
    const [delay] = partsOf(info, 2).flatMap((value) => partsOf(value, 1))
    return delay === undefined ? 0 : Math.max(0, numberIn(delay, 1) * 1000 + numberIn(delay, 2) / 1e6)
  } catch (error) {
    if (!(error instanceof MalformedMessage)) throw error
    return undefined
  }
}

const partsOf = (message: Uint8Array, field: number): Uint8Array[] => {
  const parts: Uint8Array[] = []
  read(message, (field << 3) | 2, (reader) => parts.push(reader.view(message.length)))
  return parts
}

const numberIn = (message: Uint8Array, field: number): number => {
  let value = 0
  read(message, field << 3, (reader) => (value = reader.int53Saturated(message.length)))
  return value
}

const read = (message: Uint8Array, wanted: number, take: (reader: Reader) => void): void => {
  const end = message.length
  const reader = new Reader(message, 0, end, DEPTH_MAX)
  while (reader.pos < end) {
    const tag = reader.tag(end)
    if (tag === wanted) take(reader)
    else reader.skip(tag, end)
  }
}
