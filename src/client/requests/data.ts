// Converts between the client's types and those of etcd.

import { isUtf8 } from 'node:buffer'
import { EMPTY_BYTES, type LeaseId, bufferOf, prefixEndBytes } from '../../base/index.ts'
import { mvccpb } from '../../proto/index.ts'
import type { Data, KeyValue, KeyValues, Keys } from '../api.ts'

const utf8 = new TextEncoder()
const ZERO = Uint8Array.of(0)

/** Returns the data as new bytes. Always copies, since a server in this process may keep the result. */
export const bytesOf = (data: Data): Uint8Array => {
  if (typeof data === 'string') return utf8.encode(data)
  if (data instanceof Uint8Array) return new Uint8Array(data)
  throw new TypeError('keys and values are strings or Uint8Arrays')
}

export const utf8Text = (bytes: Uint8Array): string => bufferOf(bytes).toString('utf8')

/** Returns text if the bytes are valid UTF-8, otherwise the bytes. */
export const textOrBytes = (bytes: Uint8Array): Data => (isUtf8(bytes) ? utf8Text(bytes) : bytes)

/** Key fields of a request or of a part of it. */
export interface KeyRange {
  key: Uint8Array
  rangeEnd: Uint8Array
}

/**
 * Returns the range of all keys with the prefix.
 * @throws TypeError for anything but text or bytes
 */
export const prefixToKeyRange = (prefix: Data): KeyRange => {
  const key = bytesOf(prefix)
  // A single zero byte means "all keys" as the key, and "up to the last one" as the end.
  return key.length === 0 ? { key: ZERO, rangeEnd: ZERO } : { key, rangeEnd: prefixEndBytes(key) }
}

/** Names that other clients have for `to`. Ignoring one would extend the range to the last key. */
const OTHER_ENDS = ['end', 'rangeEnd', 'range_end']

/** @throws TypeError */
export const toKeyRange = (keys: Keys): KeyRange => {
  if (typeof keys === 'string' || keys instanceof Uint8Array) return prefixToKeyRange(keys)
  if (typeof keys !== 'object' || keys === null) throw new TypeError('keys are a prefix, or a range { from, to }')
  const [from, to] = [bytesOf(keys.from), keys.to === undefined ? ZERO : bytesOf(keys.to)]
  const other = keys.to === undefined ? OTHER_ENDS.find((name) => Reflect.get(keys, name) !== undefined) : undefined
  if (other !== undefined) throw new TypeError(`a range is { from, to }, and has no "${other}"`)
  return { key: from.length === 0 ? ZERO : from, rangeEnd: to.length === 0 ? ZERO : to }
}

/** Returns the smallest key that sorts after `key`. */
export const keyAfter = (key: Uint8Array): Uint8Array => {
  const next = new Uint8Array(key.length + 1)
  next.set(key)
  return next
}

/** @throws SyntaxError that names the key */
export const parseJsonValue = ({ key, value }: KeyValue): unknown => {
  try {
    return JSON.parse(value)
  } catch (cause) {
    throw new SyntaxError(`the value of ${key} is no JSON: ${(cause as Error).message}`, { cause })
  }
}

/** @throws TypeError for values without a JSON form */
export const stringifyJsonValue = (value: unknown): string => {
  const text = JSON.stringify(value) as string | undefined
  if (text === undefined) throw new TypeError(`JSON has no ${typeof value}`)
  return text
}

/**
 * Makes `JSON.stringify` write bigints as decimal text and bytes as base64, like the JSON gateway. The property is not
 * enumerable, so that comparisons ignore it.
 */
export const withToJson = <T extends object>(value: T): T => Object.defineProperty(value, 'toJSON', TO_JSON)

const TO_JSON = {
  value(this: object): object {
    return Object.fromEntries(Object.entries(this).map(([name, part]) => [name, plainOf(part)]))
  },
}

const plainOf = (part: unknown): unknown => {
  if (typeof part === 'bigint') return String(part)
  return part instanceof Uint8Array ? Buffer.from(part).toString('base64') : part
}

export const singleKeyRange = (key: Data): KeyRange => ({ key: bytesOf(key), rangeEnd: EMPTY_BYTES })

export const keyValueOf = (encoded: Uint8Array): KeyValue => {
  const kv = mvccpb.KeyValueCodec.decode(encoded, 0, encoded.length)
  return withToJson({
    key: utf8Text(kv.key),
    value: utf8Text(kv.value),
    keyBytes: kv.key,
    valueBytes: kv.value,
    createRevision: kv.createRevision,
    modRevision: kv.modRevision,
    version: kv.version,
    lease: kv.lease,
  })
}

/** The additional properties are not enumerable, so that the result compares like any other array. */
export const keyValuesOf = (encoded: readonly Uint8Array[], revision: number, count: number): KeyValues => {
  const found = encoded.map(keyValueOf)
  return Object.defineProperties(found, { revision: { value: revision }, count: { value: count } }) as KeyValue[] & {
    readonly revision: number
    readonly count: number
  }
}

export const leaseOf = (lease: { readonly id: bigint } | bigint | undefined): LeaseId =>
  (typeof lease === 'object' ? lease.id : (lease ?? 0n)) as LeaseId
