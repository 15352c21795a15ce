// Checks a request's headers before its method is looked up. The order is grpc-go's, so that the errors are the same.

import { type Parsed, failed, parsed } from '../../base/index.js'
import type { Status } from '../../env/index.js'
import { grpcText } from './grpc-text.js'
import { quoted } from './header-text.js'
import { corruptBase64At } from '../hpack/index.js'
import type { Http2Request } from '../http2/index.js'

export interface RequestRefusal {
  readonly httpStatus: number
  readonly status: Status
}

/** A call with a timeout below this is refused at once, as already expired. */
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
    if (!timeout.ok) return refusal(400, grpcText.badTimeout(timeout.error))
    timeoutMs = timeout.value
  }
  if (method !== 'POST') return refusal(405, grpcText.notPost(method))
  return timeoutMs < TIMEOUT_MIN_MS ? refusal(200, grpcText.deadline) : timeoutMs
}

const refusal = (httpStatus: number, status: Status): RequestRefusal => ({ httpStatus, status })

const UNIT_MS: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1000, m: 1, u: 1e-3, n: 1e-6 }
const DIGITS_MAX = 8

/**
 * Parses the `grpc-timeout` header, one to eight digits and a unit, to milliseconds. An error is the text of grpc-go
 * after `malformed grpc-timeout: `.
 */
function parseTimeout(header: string): Parsed<number> {
  if (header.length < 2) return failed(`transport: timeout string is too short: ${quoted(header)}`)
  if (header.length > DIGITS_MAX + 1) return failed(`transport: timeout string is too long: ${quoted(header)}`)
  const unitMs = UNIT_MS[header.at(-1) ?? '']
  if (unitMs === undefined) return failed(`transport: timeout unit is not recognized: ${quoted(header)}`)
  const digits = header.slice(0, -1)
  if (!/^\d+$/.test(digits)) return failed(`strconv.ParseUint: parsing ${quoted(digits)}: invalid syntax`)
  return parsed(Number(digits) * unitMs)
}
