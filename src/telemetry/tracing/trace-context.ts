// Parses the header `traceparent` (W3C Trace Context, level 1) as etcd does: `version-traceId-parentId-flags` in
// lower-case hex.

import { bufferOf } from '../../base/index.ts'
import type { SpanContext } from './span.ts'

export const TRACEPARENT = 'traceparent'

export interface RemoteContext extends SpanContext {
  /** Whether the client records the trace. */
  readonly isSampled: boolean
}

const FORM = /^([0-9a-f]{2})-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})(-.*)?$/s
const SAMPLED = 1
/** Flags "sampled" and "random trace id". */
const FLAGS_MAX = 3

/** Returns undefined for an invalid context; the call then starts a new trace. */
export function parseTraceparent(text: string | undefined): RemoteContext | undefined {
  if (text === undefined) return undefined
  const [, version, traceId = '', spanId = '', flagsText = '', more] = FORM.exec(text) ?? []
  if (version === undefined || version === 'ff') return undefined
  const flags = parseInt(flagsText, 16)
  if (version === '00' && (more !== undefined || flags > FLAGS_MAX)) return undefined
  if (/^0+$/.test(traceId) || /^0+$/.test(spanId)) return undefined
  return {
    traceId: Buffer.from(traceId, 'hex'),
    spanId: Buffer.from(spanId, 'hex'),
    isSampled: (flags & SAMPLED) !== 0,
  }
}

export const traceparentOf = ({ traceId, spanId }: SpanContext): string => `00-${hex(traceId)}-${hex(spanId)}-01`

const hex = (bytes: Uint8Array): string => bufferOf(bytes).toString('hex')
