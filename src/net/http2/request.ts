// Validates and parses the header fields of a request.
//
// gRPC requests are validated like in grpc-go, which ignores many violations of RFC 9113, 8.2 and 8.3 that clients and
// proxies in use commit. All others go to HTTP/1 handlers, where a wrong length or a connection field would do harm, so
// the rules apply to them in full.

import { FieldKind, type HeaderField } from '../hpack/index.js'

/** Frozen: requests with equal header blocks share one instance. Values hold one code unit per byte. */
export class Http2Request {
  readonly fields: readonly HeaderField[]
  readonly method: string
  readonly scheme: string
  readonly path: string
  /** The first `host` field when `:authority` is missing. */
  readonly authority: string
  /** The first gRPC content type, else the last one of any kind; empty when absent. */
  readonly contentType: string
  readonly isGrpc: boolean
  readonly grpcTimeout: string | undefined
  readonly grpcEncoding: string | undefined
  /** Length of the body; -1 when absent or irrelevant. */
  readonly contentLength: number
  /** Number of `host` fields. */
  readonly hosts: number
  readonly hasAuthority: boolean
  /** A field that must be base64 and is not. */
  readonly badBinary: HeaderField | undefined

  private constructor(fields: readonly HeaderField[], found: RequestFields, isGrpc: boolean) {
    const { parts } = found
    this.fields = fields
    this.method = parts[FieldKind.method] ?? ''
    this.scheme = parts[FieldKind.scheme] ?? ''
    this.path = parts[FieldKind.path] ?? ''
    this.authority = parts[FieldKind.authority] ?? parts[FieldKind.host] ?? ''
    this.contentType = parts[FieldKind.contentType] ?? ''
    this.isGrpc = isGrpc
    this.grpcTimeout = parts[FieldKind.grpcTimeout]
    this.grpcEncoding = parts[FieldKind.grpcEncoding]
    this.contentLength = isGrpc ? -1 : found.contentLength
    this.hosts = found.hosts
    this.hasAuthority = parts[FieldKind.authority] !== undefined
    this.badBinary = found.badBinary
  }

  /** Parses `fields`, which the request then owns. A text describes an error in them. */
  static parse(fields: readonly HeaderField[]): Http2Request | string {
    const found = new RequestFields()
    const problem = found.read(fields)
    if (problem !== undefined) return problem
    const isGrpc = isGrpcContent(found.parts[FieldKind.contentType])
    const flaw = isGrpc ? undefined : (found.flaw ?? missingPart(found.parts))
    return flaw ?? new Http2Request(fields, found, isGrpc)
  }
}

/** Values found in the fields of one request. */
class RequestFields {
  /** Values by field kind. */
  readonly parts = new Array<string | undefined>(PARTS).fill(undefined)
  contentLength = -1
  hosts = 0
  badBinary: HeaderField | undefined = undefined
  /** The last violation that is tolerated in gRPC requests only. */
  flaw: string | undefined = undefined

  /** Returns a violation that is never tolerated. */
  read(fields: readonly HeaderField[]): string | undefined {
    let regular = false
    for (let i = 0; i < fields.length; i++) {
      const field = fields[i]!
      const { kind, name } = field
      if (kind === FieldKind.plain) {
        regular = true
        continue
      }
      if (kind >= FieldKind.foreignPseudo) return `field ${name} is not allowed`
      if (kind > FieldKind.protocol) {
        regular = true
        this.#addRegular(field)
        continue
      }
      if (regular) return `${name} after a regular field`
      if (this.parts[kind] !== undefined) return `${name} twice`
      this.parts[kind] = field.value
      if (kind === FieldKind.protocol) this.flaw = ':protocol without extended CONNECT'
    }
    return undefined
  }

  #addRegular(field: HeaderField): void {
    const { kind, name, value } = field
    const { parts } = this
    switch (kind) {
      case FieldKind.contentType:
        if (!isGrpcContent(parts[kind])) parts[kind] = value
        break
      case FieldKind.contentLength: {
        const length = lengthOf(value)
        if (length === undefined || (this.contentLength !== -1 && this.contentLength !== length)) {
          this.flaw = 'bad content-length'
        } else this.contentLength = length
        break
      }
      case FieldKind.te:
        if (value !== 'trailers') this.flaw = 'te with another value than trailers'
        break
      case FieldKind.host:
        this.hosts++
        parts[kind] ??= value
        break
      case FieldKind.badBinary:
        this.badBinary = field
        break
      case FieldKind.hopByHop:
        this.flaw = `field ${name} is not allowed`
        break
      default:
        parts[kind] = value
    }
  }
}

const PARTS = FieldKind.host + 1

/** Finds a missing pseudo-header field (RFC 9113, 8.3.1 and 8.5). */
function missingPart(parts: readonly (string | undefined)[]): string | undefined {
  if (parts[FieldKind.method] === undefined) return 'no :method'
  if (parts[FieldKind.method] === 'CONNECT') {
    if (parts[FieldKind.authority] === undefined) return 'CONNECT without :authority'
    return parts[FieldKind.scheme] === undefined && parts[FieldKind.path] === undefined
      ? undefined
      : 'CONNECT with :path'
  }
  if (parts[FieldKind.scheme] === undefined) return 'no :scheme'
  return parts[FieldKind.path] === undefined || parts[FieldKind.path] === '' ? 'no :path' : undefined
}

const GRPC_CONTENT = 'application/grpc'

/** `application/grpc`, alone or followed by a codec name or parameters. */
function isGrpcContent(contentType: string | undefined): boolean {
  if (contentType?.startsWith(GRPC_CONTENT) !== true) return false
  const next = contentType[GRPC_CONTENT.length]
  return next === undefined || next === '+' || next === ';'
}

/** Trailers may only have regular fields. */
export const areTrailersValid = (fields: readonly HeaderField[]): boolean =>
  fields.every(({ kind }) => kind === FieldKind.plain || (kind > FieldKind.protocol && kind < FieldKind.hopByHop))

function lengthOf(value: string): number | undefined {
  return /^\d{1,15}$/.test(value) ? Number(value) : undefined
}
