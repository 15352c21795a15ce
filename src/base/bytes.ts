// Byte strings and the in-memory form of keys.

import type { Brand } from './brand.ts'

export const EMPTY_BYTES = new Uint8Array(0)

/**
 * A key of the store as a JavaScript string of one code unit (0..255) per byte. Unlike byte arrays, such strings
 * compare with `<` in unsigned byte order (by memcmp) and work as Map keys, and V8 stores them with one byte per unit.
 * A key is converted once, where a request enters the store.
 */
export type Key = Brand<string, 'Key'>

/**
 * Buffer's Latin-1 decoder, which Node.js' types lack. It can be called on any Uint8Array. That saves wrapping the
 * bytes in a Buffer, which would cost as much as the decoding.
 */
const { latin1Slice } = Buffer.prototype as unknown as {
  latin1Slice: (this: Uint8Array, start: number, end: number) => string
}

export const keyOf = (bytes: Uint8Array): Key => latin1Slice.call(bytes, 0, bytes.length) as Key

export const keyFromByteRange = (bytes: Uint8Array, start: number, end: number): Key =>
  latin1Slice.call(bytes, start, end) as Key

export const bytesOfKey = (key: Key): Uint8Array => Buffer.from(key, 'latin1')

/** Compares in unsigned byte order; negative, zero or positive. */
export const compareBytes = (a: Uint8Array, b: Uint8Array): number => Buffer.compare(a, b)

export const equalBytes = (a: Uint8Array, b: Uint8Array): boolean => a.length === b.length && Buffer.compare(a, b) === 0

/** Returns the same memory as a Buffer; nothing is copied. */
export const bufferOf = (bytes: Uint8Array): Buffer =>
  bytes instanceof Buffer ? (bytes as Buffer) : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)

/** Copies bytes into memory of their own: long-lived data must not keep its socket chunk or file block alive. */
export const copyBytes = (bytes: Uint8Array): Uint8Array => {
  const copy = new Uint8Array(bytes.length)
  copy.set(bytes)
  return copy
}

export const concatBytes = (parts: readonly Uint8Array[]): Uint8Array => Buffer.concat(parts)
