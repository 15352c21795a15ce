// Prints responses as etcdctl does. Differs: in a terminal, control characters of keys and values are escaped.

import { mvccpb } from '../../../proto/index.js'
import { valueText } from './text.js'

const LINE_END = Buffer.from('\n')

/** Returns a line for each of `parts`. Programs get the bytes as they are. */
export const linesOf = (parts: readonly (Uint8Array | string)[]): Uint8Array =>
  Buffer.concat(
    parts.flatMap((part) => [
      typeof part === 'string' ? Buffer.from(part) : process.stdout.isTTY ? Buffer.from(valueText(part)) : part,
      LINE_END,
    ]),
  )

export const decodeKeyValue = (bytes: Uint8Array): mvccpb.KeyValue => mvccpb.KeyValueCodec.decode(bytes)

/** Returns the key and the value of an encoded KeyValue; nothing without one. */
export function pairOf(encoded: Uint8Array | undefined): Uint8Array[] {
  const kv = encoded && decodeKeyValue(encoded)
  return kv === undefined ? [] : [kv.key, kv.value]
}

/** Fields that hold encoded KeyValues. */
const ENCODED = new Set(['kv', 'kvs', 'prevKv', 'prevKvs'])

/** Returns Go's JSON of a message: the names of its .proto file, bytes in base64, and no fields that are zero. */
export function goJson(value: unknown, field = ''): string {
  if (Array.isArray(value)) return `[${value.map((item) => goJson(item, field)).join(',')}]`
  if (value instanceof Uint8Array)
    return ENCODED.has(field) ? goJson(decodeKeyValue(value)) : `"${Buffer.from(value).toString('base64')}"`
  if (typeof value !== 'object' || value === null) return String(value)
  const fields = Object.entries(value)
    .filter(([, item]) => Boolean(item) && (item as { length?: number }).length !== 0)
    .map(([name, item]) => `"${name.replace(/[A-Z]/g, '_$&').toLowerCase()}":${goJson(item, name)}`)
  return `{${fields.join(',')}}`
}
