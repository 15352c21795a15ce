// Bytes in memory that its owner uses again as soon as the call returns (docs/internals/runtime.md, "Lent memory").

import { bufferOf } from './bytes.ts'

/**
 * Bytes that are valid only during the call that receives them. Every Uint8Array can be lent, but not the other way
 * round: this type gives no view and no buffer, so code that would keep the bytes without a copy does not compile.
 *
 * Declare a receiver in an interface as a property, not as a method. For a method, the compiler also accepts an
 * implementation that asks for a Uint8Array.
 */
export interface LentBytes extends ArrayLike<number> {
  readonly byteLength: number
}

/** Returns a copy of `bytes[start, end)`, which the caller owns. */
export type KeepLent = (bytes: LentBytes, start: number, end: number) => Buffer

/** Copies `bytes[start, end)` to `target` at `pos`. */
export function copyLent(bytes: LentBytes, start: number, end: number, target: Uint8Array, pos: number): void {
  ;(Buffer.prototype as Buffer).copy.call(bytes, target, pos, start, end)
}

/** A small result keeps a slab of Node.js' pool alive. */
export const keepLent: KeepLent = (bytes, start, end) => {
  const copy = Buffer.allocUnsafe(end - start)
  copyLent(bytes, start, end, copy, 0)
  return copy
}

export const latin1OfLent = (bytes: LentBytes, start: number, end: number): string =>
  bufferOf(bytes as Uint8Array).toString('latin1', start, end)
