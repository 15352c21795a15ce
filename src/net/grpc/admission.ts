// Checks of a request before its method is looked up. Of several errors it reports the same one as grpc-go.

import type { Status } from '../../env/index.js'
import { grpcText } from './grpc-text.js'
import { quoted } from './header-text.js'
import { corruptBase64At } from '../hpack/index.js'
import type { Http2Request } from '../http2/index.js'

export interface RequestRefusal {
  readonly httpStatus: number
  readonly status: Status
}

/** A shorter timeout has expired before it can be checked. */
const TIMEOUT_MIN_MS = 1e-3

/** Returns the timeout of the call in milliseconds (Infinity without a limit), or a refusal. */
export function admit(request: Http2Request): number | RequestRefusal {
  const { badBinary, grpcTimeout, hosts, method } = request
  if (hosts > 1) return refusal(400, grpcText.manyHosts(request.hasAuthority ? 1 : 0, hosts))
  if (!request.isGrpc) return refusal(415, grpcText.badContentType(request.contentType))
  if (badBinary !== undefined) {
    const { name, value } = badBinary
    return refusal(400, grpcText.badBinary(name, value, corruptBase64At(value)))
  }
  let timeoutMs = Number.POSITIVE_INFINITY
  if (grpcTimeout !== undefined) {
    const timeout = parseTimeout(grpcTimeout)
    if (timeout.kind === 'malformed') return refusal(400, grpcText.badTimeout(timeout.reason))
    timeoutMs = timeout.ms
  }
  if (method !== 'POST') return refusal(405, grpcText.notPost(method))
  return timeoutMs < TIMEOUT_MIN_MS ? refusal(200, grpcText.deadline) : timeoutMs
}

const refusal = (httpStatus: number, status: Status): RequestRefusal => ({ httpStatus, status })

/**
 * The `grpc-timeout` header: one to eight digits and a unit. `reason` is the text of grpc-go after `malformed
 * grpc-timeout: `.
 */
type TimeoutHeader =
  { readonly kind: 'ok'; readonly ms: number } | { readonly kind: 'malformed'; readonly reason: string }

const UNIT_MS: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1000, m: 1, u: 1e-3, n: 1e-6 }
const DIGITS_MAX = 8

function parseTimeout(header: string): TimeoutHeader {
  if (header.length < 2) return malformed(`transport: timeout string is too short: ${quoted(header)}`)
  if (header.length > DIGITS_MAX + 1) return malformed(`transport: timeout string is too long: ${quoted(header)}`)
  const unitMs = UNIT_MS[header.at(-1) ?? '']
  if (unitMs === undefined) return malformed(`transport: timeout unit is not recognized: ${quoted(header)}`)
  const digits = header.slice(0, -1)
  if (!/^\d+$/.test(digits)) return malformed(`strconv.ParseUint: parsing ${quoted(digits)}: invalid syntax`)
  return { kind: 'ok', ms: Number(digits) * unitMs }
}

const malformed = (reason: string): TimeoutHeader => ({ kind: 'malformed', reason })
