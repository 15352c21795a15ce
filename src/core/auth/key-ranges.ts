// Ranges of keys in requests and permissions, and unions of them.

import { type Key, OPEN_END, keyOf } from '../../base/index.ts'
import { type PermissionRange, RangeTree } from './range-tree.ts'

/**
 * Converts the key and range end of a request or permission to a half-open range. An empty end means a single key, and
 * one zero byte means no upper bound. An empty key, which old versions of etcd stored, sorts after all others.
 */
export function toPermissionRange(keyBytes: Uint8Array, end: Uint8Array): PermissionRange {
  const key = keyOf(keyBytes)
  const lo = key === '' ? OPEN_END : key
  if (end.length === 0) return { lo, hi: `${key}\0` as Key }
  return { lo, hi: end.length === 1 && end[0] === 0 ? OPEN_END : keyOf(end) }
}

export const singleKeyPermissionRange = (key: Key): PermissionRange => ({ lo: key, hi: `${key}\0` as Key })

export const isInverted = ({ lo, hi }: PermissionRange): boolean => hi <= lo

/**
 * The union of ranges. Adjacent ones are merged: permissions to `[a, b)` and `[b, c)` give a permission for `[a, c)`.
 */
export class KeyRangeUnion {
  readonly granted: readonly PermissionRange[]
  readonly #ordersEnds: boolean
  /** The merged ranges, ascending; undefined if any is inverted. Invariant: they neither overlap nor touch. */
  readonly #merged: readonly PermissionRange[] | undefined
  /** Tree of the ranges, built for the first query that `#merged` cannot answer. */
  #tree: RangeTree | undefined

  /** `granted` must not change later. Its order and `ordersEnds` matter only for inverted ranges: see `RangeTree`. */
  constructor(granted: readonly PermissionRange[], ordersEnds = true) {
    this.granted = granted
    this.#ordersEnds = ordersEnds
    this.#merged = granted.some(isInverted) ? undefined : merged(granted)
  }

  /** Reports whether the union contains all of `range`. For an inverted range, gives the same answer as etcd. */
  covers(range: PermissionRange): boolean {
    const ranges = this.#merged
    if (ranges === undefined || isInverted(range))
      return (this.#tree ??= new RangeTree(this.granted, this.#ordersEnds)).covers(range)
    const candidate = ranges[firstEndingAfter(ranges, range.lo)]
    return candidate !== undefined && candidate.lo <= range.lo && range.hi <= candidate.hi
  }

  get hasInverted(): boolean {
    return this.#merged === undefined
  }

  /** Reports whether the union contains any key of `range`. Neither may have an inverted range. */
  overlaps({ lo, hi }: PermissionRange): boolean {
    const candidate = this.#merged![firstEndingAfter(this.#merged!, lo)]
    return candidate !== undefined && candidate.lo < hi
  }

  /** Returns the parts of `range` that the union covers, ascending. */
  partsOf(range: PermissionRange): PermissionRange[] {
    return (this.#merged ?? merged(this.granted.filter((granted) => !isInverted(granted))))
      .map(({ lo, hi }) => ({ lo: lo < range.lo ? range.lo : lo, hi: hi < range.hi ? hi : range.hi }))
      .filter((part) => !isInverted(part) && this.covers(part))
  }
}

/** Returns the position of the first of the ascending, disjoint `ranges` that ends after `key`, or their number. */
function firstEndingAfter(ranges: readonly PermissionRange[], key: Key): number {
  let from = 0
  let to = ranges.length
  while (from < to) {
    const middle = (from + to) >> 1
    if (ranges[middle]!.hi <= key) from = middle + 1
    else to = middle
  }
  return from
}

function merged(ranges: readonly PermissionRange[]): PermissionRange[] {
  const joined: { lo: Key; hi: Key }[] = []
  for (const { lo, hi } of [...ranges].sort((a, b) => (a.lo < b.lo ? -1 : a.lo > b.lo ? 1 : 0))) {
    const last = joined.at(-1)
    if (last === undefined || last.hi < lo) joined.push({ lo, hi })
    else if (last.hi < hi) last.hi = hi
  }
  return joined
}
