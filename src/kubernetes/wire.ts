// The storage format of Kubernetes: "k8s\0", then the protobuf message runtime.Unknown.
//
//   1  typeMeta   1 apiVersion, 2 kind
//   2  raw        the object, whose field 1 is its ObjectMeta

import { EMPTY_BYTES, bufferOf } from '../base/index.ts'
import { MalformedMessage, Reader } from '../proto/index.ts'

/** One occurrence of a field: a number, or borrowed bytes. */
export type WireValue = bigint | Uint8Array

const MAGIC = Buffer.from('k8s\0')
const ENCRYPTED = Buffer.from('k8s:enc:')
const FIXED_BYTES: Readonly<Record<number, number>> = { 1: 8, 5: 4 }
/** Maximum number of fields of one message. The largest objects, such as an Endpoints, have a few thousand. */
const FIELDS_MAX = 100_000

export const startsWith = (value: Uint8Array, start: Uint8Array): boolean => start.every((byte, i) => value[i] === byte)

export const isProtobuf = (value: Uint8Array): boolean => startsWith(value, MAGIC)

/** Whether the API server encrypted the value. */
export const isEncrypted = (value: Uint8Array): boolean => startsWith(value, ENCRYPTED)

/** The fields of a protobuf message, read without a schema. Where a field has another type, it counts as missing. */
export class WireMessage {
  readonly fields = new Map<number, WireValue[]>()

  /** @throws MalformedMessage */
  constructor(bytes: Uint8Array) {
    const end = bytes.length
    const reader = new Reader(bytes, 0, end, 0)
    for (let count = 0; reader.pos < end; count++) {
      if (count === FIELDS_MAX) throw new MalformedMessage()
      const tag = reader.tag(end)
      const type = tag & 7
      let value: WireValue
      if (type === 0) value = reader.int64(end)
      else {
        const length = type === 2 ? reader.uint53(end) : FIXED_BYTES[type]
        if (length === undefined || length > end - reader.pos) throw new MalformedMessage()
        value = bytes.subarray(reader.pos, (reader.pos += length))
      }
      const earlier = this.fields.get(tag >>> 3)
      if (earlier === undefined) this.fields.set(tag >>> 3, [value])
      else earlier.push(value)
    }
  }

  integer(field: number): bigint {
    const value = this.fields.get(field)?.at(-1)
    return typeof value === 'bigint' ? value : 0n
  }

  bytes(field: number): Uint8Array {
    const value = this.fields.get(field)?.at(-1)
    return value instanceof Uint8Array ? value : EMPTY_BYTES
  }

  text(field: number): string {
    return bufferOf(this.bytes(field)).toString()
  }

  /** @throws MalformedMessage */
  message(field: number): WireMessage {
    return new WireMessage(this.bytes(field))
  }

  repeated(field: number): Uint8Array[] {
    return (this.fields.get(field) ?? []).filter((value) => value instanceof Uint8Array)
  }
}

export interface Envelope {
  readonly apiVersion: string
  readonly kind: string
  /** The encoded object; borrowed. */
  readonly raw: Uint8Array
}

/**
 * Returns undefined for a value in another format.
 * @throws MalformedMessage
 */
export function readEnvelope(value: Uint8Array): Envelope | undefined {
  if (!isProtobuf(value)) return undefined
  const unknown = new WireMessage(value.subarray(MAGIC.length))
  const type = unknown.message(1)
  const kind = type.text(2)
  return kind === '' ? undefined : { apiVersion: type.text(1), kind, raw: unknown.bytes(2) }
}
