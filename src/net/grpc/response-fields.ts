// Header blocks of responses. Repeated fields are prepared once.

import { Code, type Status } from '../../env/index.ts'
import { PreparedField } from '../hpack/index.ts'
import { GRPC_LIMITS } from './limits.ts'

const STATUS_200 = new PreparedField(':status', '200')
const CONTENT_TYPE = new PreparedField('content-type', 'application/grpc', true)

/** Headers before the first message. */
export const RESPONSE_FIELDS: readonly PreparedField[] = [STATUS_200, CONTENT_TYPE]
const OK_TRAILERS: readonly PreparedField[] = [new PreparedField('grpc-status', '0', true)]

/** Cache of encoded trailers by status object. It is weak, so entries of one-off statuses are garbage-collected. */
const prepared = new WeakMap<Status, readonly PreparedField[]>()

/** Returns the trailers after the last message. */
export function trailersOf(status: Status): readonly PreparedField[] {
  if (status.code === Code.ok) return OK_TRAILERS
  let fields = prepared.get(status)
  if (fields === undefined) {
    fields = [
      new PreparedField('grpc-status', String(status.code)),
      new PreparedField('grpc-message', percentEncodeStatus(status.message)),
    ]
    prepared.set(status, fields)
  }
  return fields
}

/** Returns the whole response of a call that failed before its first message. */
export const failureFields = (status: Status, httpStatus = 200): readonly PreparedField[] => [
  httpStatus === 200 ? STATUS_200 : new PreparedField(':status', String(httpStatus)),
  CONTENT_TYPE,
  ...trailersOf(status),
]

const PERCENT = 0x25

/** Percent-encodes a grpc-message: printable ASCII except `%` stays. */
export function percentEncodeStatus(text: string): string {
  let plain = text.length <= GRPC_LIMITS.statusTextBytes
  for (let i = 0; i < text.length && plain; i++) plain = isPlain(text.charCodeAt(i))
  if (plain) return encodeOuterBlanks(text)
  const bytes = Buffer.from(text, 'utf8')
  let encoded = ''
  for (let i = 0; i < bytes.length && encoded.length < GRPC_LIMITS.statusTextBytes; i++) {
    const byte = bytes[i]!
    encoded += isPlain(byte) ? String.fromCharCode(byte) : `%${byte.toString(16).toUpperCase().padStart(2, '0')}`
  }
  return encodeOuterBlanks(encoded)
}

/** A field value must not begin or end with a blank (RFC 9113, section 8.2.1). Node.js drops such a field. */
const encodeOuterBlanks = (text: string): string => text.replace(/^ | $/g, '%20')

const isPlain = (unit: number): boolean => unit >= 0x20 && unit <= 0x7e && unit !== PERCENT
