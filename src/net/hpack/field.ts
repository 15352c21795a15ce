// A header field and its classification for HTTP/2. Fields in the tables are shared by all blocks that refer to them,
// so each is classified once.

import { corruptBase64At } from './base64.ts'

/** Role of a request's field; `bad` fields must not appear in HTTP/2 at all. */
export const HeaderKind = {
  plain: 0,
  method: 1,
  scheme: 2,
  path: 3,
  authority: 4,
  /** Part of extended CONNECT (RFC 8441). */
  protocol: 5,
  contentType: 6,
  contentLength: 7,
  te: 8,
  grpcTimeout: 9,
  grpcEncoding: 10,
  host: 11,
  /** A `-bin` field whose value is not valid base64. */
  badBinary: 12,
  /** Belongs to an HTTP/1 connection (RFC 9113, 8.2.2). gRPC servers ignore it. */
  hopByHop: 13,
  /** `:status` and unknown pseudo-header fields. */
  foreignPseudo: 14,
  bad: 15,
} as const
export type HeaderKind = (typeof HeaderKind)[keyof typeof HeaderKind]

/** Overhead per field according to RFC 7541, 4.1. */
export const FIELD_OVERHEAD_BYTES = 32

const KINDS = new Map<string, HeaderKind>([
  [':method', HeaderKind.method],
  [':scheme', HeaderKind.scheme],
  [':path', HeaderKind.path],
  [':authority', HeaderKind.authority],
  [':protocol', HeaderKind.protocol],
  ['content-type', HeaderKind.contentType],
  ['content-length', HeaderKind.contentLength],
  ['te', HeaderKind.te],
  ['grpc-timeout', HeaderKind.grpcTimeout],
  ['grpc-encoding', HeaderKind.grpcEncoding],
  ['host', HeaderKind.host],
  // Unlike the other hop-by-hop fields below, `connection` is refused even by gRPC servers.
  ['connection', HeaderKind.bad],
  ['keep-alive', HeaderKind.hopByHop],
  ['proxy-connection', HeaderKind.hopByHop],
  ['transfer-encoding', HeaderKind.hopByHop],
  ['upgrade', HeaderKind.hopByHop],
])

/** An immutable header field. Name and value are raw strings, with one character per byte. */
export class HeaderField {
  readonly name: string
  readonly value: string
  /** Size according to RFC 7541, 4.1. */
  readonly sizeBytes: number
  readonly kind: HeaderKind

  constructor(name: string, value: string) {
    this.name = name
    this.value = value
    this.sizeBytes = name.length + value.length + FIELD_OVERHEAD_BYTES
    this.kind = kindOf(name, value)
  }
}

function kindOf(name: string, value: string): HeaderKind {
  if (!isValidValue(value)) return HeaderKind.bad
  const kind = KINDS.get(name)
  if (kind !== undefined) return kind
  if (name.charCodeAt(0) === COLON) return HeaderKind.foreignPseudo
  if (!isValidName(name)) return HeaderKind.bad
  return name.endsWith('-bin') && corruptBase64At(value) !== -1 ? HeaderKind.badBinary : HeaderKind.plain
}

const COLON = 0x3a
const DELETE = 0x7f
const TAB = 0x09

/** 1 for each character code allowed in names: tokens (RFC 9110, 5.6.2) without upper case. */
const NAME_UNITS = new Uint8Array(128)
for (const character of "!#$%&'*+-.^_`|~0123456789abcdefghijklmnopqrstuvwxyz") NAME_UNITS[character.charCodeAt(0)] = 1

function isValidName(name: string): boolean {
  if (name.length === 0) return false
  for (let i = 0; i < name.length; i++) if (NAME_UNITS[name.charCodeAt(i)] !== 1) return false
  return true
}

/**
 * Allows no control characters except tabs. Leading and trailing blanks violate RFC 9113, 8.2.1, but Go's servers
 * accept them, and some clients send them.
 */
function isValidValue(value: string): boolean {
  for (let i = 0; i < value.length; i++) {
    const unit = value.charCodeAt(i)
    if ((unit < 0x20 && unit !== TAB) || unit === DELETE) return false
  }
  return true
}
