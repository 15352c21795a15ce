// Records the status of a call in its span, following OpenTelemetry's conventions for gRPC.

import { Code, type Status } from '../../env/index.ts'
import type { Span } from './span.ts'

/** Status codes that count as errors of the server. */
const SERVER_FAILURES: ReadonlySet<number> = new Set([
  Code.unknown,
  Code.deadlineExceeded,
  Code.unimplemented,
  Code.internal,
  Code.unavailable,
  Code.dataLoss,
])

const NAMES: ReadonlyMap<number, string> = new Map(
  Object.entries(Code).map(([name, code]) => [code, name.replace(/[A-Z]/g, (letter) => `_${letter}`).toUpperCase()]),
)

/** `status` is undefined for a successful call. */
export function recordSpanStatus(span: Span, status: Status | undefined): void {
  const code = status?.code ?? Code.ok
  // The only name that gRPC spells differently.
  const name = code === Code.canceled ? 'CANCELLED' : (NAMES.get(code) ?? `CODE(${code})`)
  span.attributes.push(['rpc.response.status_code', name])
  if (SERVER_FAILURES.has(code)) span.failure = status
}
