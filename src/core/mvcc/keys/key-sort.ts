// Sorts many keys by a few bytes at a time, most significant first. Each round packs those bytes and the key's position
// into one number, and sorts the numbers natively. A sort by comparisons would fetch each string from memory some
// twenty times, and step over its long prefix each time.

import type { Key } from '../../../base/index.ts'
import type { Steps } from '../slices.ts'

/** A packed number has the key's position in its low 28 bits, and three digits of the key in the 25 bits above. */
const POSITIONS = 2 ** 28
const DIGITS = 3
/** A digit is a byte plus one, or 0 behind the end of the key. */
const BASE = 257

/** Returns the positions of distinct `keys` in ascending order of the keys. */
export function* sortKeySteps(keys: readonly Key[]): Steps<number[]> {
  const order = keys.map((_, pos) => pos)
  const packed = new Float64Array(keys.length)
  /** Unsorted parts `[lo, hi)` of the order, whose keys are equal in their first `depth` bytes. */
  const groups = keys.length > 1 ? [{ lo: 0, hi: keys.length, depth: 0 }] : []
  for (let group = groups.pop(); group !== undefined; group = groups.pop()) {
    const { lo, hi } = group
    const at = firstDifference(keys, order, lo, hi, group.depth)
    for (let i = lo; i < hi; i++) packed[i] = digitsOf(keys[order[i]!]!, at) * POSITIONS + order[i]!
    packed.subarray(lo, hi).sort()
    for (let start = lo, end = lo; start < hi; start = end) {
      const floor = Math.floor(packed[start]! / POSITIONS) * POSITIONS
      for (; end < hi && packed[end]! < floor + POSITIONS; end++) order[end] = (packed[end]! - floor) | 0
      if (end - start > 1) groups.push({ lo: start, hi: end, depth: at + DIGITS })
    }
    yield
  }
  return order
}

function firstDifference(
  keys: readonly Key[],
  order: readonly number[],
  lo: number,
  hi: number,
  depth: number,
): number {
  const first = keys[order[lo]!]!
  let shared = first.length
  for (let i = lo + 1; i < hi && shared > depth; i++) {
    const key = keys[order[i]!]!
    const end = Math.min(shared, key.length)
    for (shared = depth; shared < end && key.charCodeAt(shared) === first.charCodeAt(shared);) shared++
  }
  return shared
}

function digitsOf(key: Key, at: number): number {
  let digits = 0
  for (let i = at; i < at + DIGITS; i++) digits = digits * BASE + (i < key.length ? key.charCodeAt(i) + 1 : 0)
  return digits
}
