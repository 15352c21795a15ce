// Ordinals: six bytes of a key as a number, which nodes of the key tree keep beside the key.

import type { Key } from '../../../base/index.ts'

/** Bytes in an ordinal: as many as a double holds exactly. */
const ORDINAL_BYTES = 6

/** Returns the bytes of `key` from `at` on as a number, padded with zeros. */
export const keyBytesAsOrdinal = (key: Key, at: number): number => {
  const { length } = key
  if (at + ORDINAL_BYTES <= length) return threeBytes(key, at) * 0x1000000 + threeBytes(key, at + 3)
  let ordinal = 0
  for (let i = at; i < at + ORDINAL_BYTES; i++) ordinal = ordinal * 256 + (i < length ? key.charCodeAt(i) : 0)
  return ordinal
}

const threeBytes = (key: Key, at: number): number =>
  (key.charCodeAt(at) << 16) | (key.charCodeAt(at + 1) << 8) | key.charCodeAt(at + 2)

/** Returns the length of the prefix that all keys in [low, high) have in common; undefined means no bound. */
export const boundsPrefixLength = (low: Key | undefined, high: Key | undefined): number => {
  if (low === undefined || high === undefined) return 0
  const end = Math.min(low.length, high.length)
  let shared = 0
  while (shared < end && low.charCodeAt(shared) === high.charCodeAt(shared)) shared++
  return shared
}

/**
 * Returns the position of the first ordinal in `ordinals[from, to)` at or above `ordinal`, `to` when there is none. The
 * ordinals never descend.
 */
export const firstAtLeast = (ordinals: Float64Array, from: number, to: number, ordinal: number): number => {
  let lo = from
  let hi = to
  while (lo < hi) {
    const mid = (lo + hi) >>> 1
    if (ordinals[mid]! < ordinal) lo = mid + 1
    else hi = mid
  }
  return lo
}
