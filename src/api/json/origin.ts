// Converts the headers of an HTTP request to the caller, metadata and deadline of a call.

import type { IncomingHttpHeaders } from 'node:http'
import { type ServerCall, type CallMetadata, type Clock, Code, type Status } from '../../env/index.ts'

const METADATA_PREFIX = 'grpc-metadata-'
/** Marks a call that came through the gateway: its caller is not identified by a certificate. */
const GATEWAY_MARK = 'grpcgateway-accept'

/** Metadata from `authorization`, `user-agent` and `Grpc-Metadata-...` headers. */
class HeaderMetadata implements CallMetadata {
  readonly #headers: IncomingHttpHeaders

  constructor(headers: IncomingHttpHeaders) {
    this.#headers = headers
  }

  get(name: string): string | undefined {
    if (name === GATEWAY_MARK) return this.#headers.accept ?? ''
    const own = name === 'authorization' || name === 'user-agent' ? this.#headers[name] : undefined
    const value = own ?? this.#headers[METADATA_PREFIX + name]
    // Header values arrive with one code unit per byte.
    return typeof value === 'string' ? Buffer.from(value, 'latin1').toString('utf8') : undefined
  }
}

/** The client of an HTTP request. */
export class HttpCallContext implements ServerCall {
  readonly via = 'gateway'
  readonly deadlineMs = undefined
  readonly metadata: CallMetadata
  readonly peer: string
  readonly #readName: () => string | undefined

  constructor(headers: IncomingHttpHeaders, peer: string, readName: () => string | undefined) {
    this.metadata = new HeaderMetadata(headers)
    this.peer = peer
    this.#readName = readName
  }

  /** Certificate name, for logs only. As in etcd, only tokens identify callers of the gateway: see `GATEWAY_MARK`. */
  get commonName(): string | undefined {
    return this.#readName()
  }
}

const UNIT_MS: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1000, m: 1, u: 1e-3, n: 1e-6 }

/**
 * Returns the deadline of a `Grpc-Timeout` header on the clock's monotonic scale; undefined without one, or the reason
 * for refusing it.
 */
export function parseDeadline(header: string | undefined, clock: Clock): number | Status | undefined {
  if (header === undefined || header === '') return undefined
  const match = /^([+-]?\d+)([HMSmun])$/.exec(header)
  if (match === null) return { code: Code.invalidArgument, message: `invalid grpc-timeout: ${header}` }
  const ms = Number(match[1]) * UNIT_MS[match[2]!]!
  // Zero means no limit.
  return ms === 0 ? undefined : clock.monotonicMs() + ms
}
