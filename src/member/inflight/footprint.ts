// The keys and leases of a write, as ranges of strings (spans), in which leases sort after all keys. A footprint may
// cover more than the write names, which keeps it small and only makes more writes keep their order.

import { type Key, type LeaseId, NO_LEASE, OPEN_END, keyOf, keyOfRange } from '../../base/index.js'
import { bodyOf, type etcdserverpb, operationsOf, requestKindOf } from '../../proto/index.js'
import type { Span } from './span-tree.js'

/** Spans of keys, and of leases, beyond which one span covers them all. */
const SPANS_MAX = 8
/** A longer key stands for all keys that begin with the same bytes. */
const KEY_BYTES_MAX = 256
const ALL_LEASES: Span = { lo: OPEN_END, hi: OPEN_END + OPEN_END }
/** Prefixes of the spans that a delete reads, and of those that it removes. They sort after all leases. */
const READ = `${ALL_LEASES.hi}r`
const GONE = `${ALL_LEASES.hi}g`

/** A delete follows the earlier writes of its connection that use something which it removes. */
export interface Footprint {
  /** Keys that it reads, compares or writes in any branch, their leases, and the leases that it names. */
  readonly uses: readonly Span[]
  /** For a revocation, its lease. For any other write, all keys that it names. */
  readonly removes: readonly Span[]
}

/** `leaseOf` returns the lease that a key has now. `only` leaves out the other kind of access. */
export function footprintOf(
  request: etcdserverpb.InternalRaftRequest,
  leaseOf?: (key: Key) => LeaseId,
  only?: 'read' | 'write',
): Footprint {
  const keys: Span[] = []
  const leases: Span[] = []
  const addLease = (id = NO_LEASE): true => {
    if (id !== NO_LEASE) cover(leases, single(`${OPEN_END}${id}`))
    return true
  }
  const body = bodyOf(request) ?? request
  requestKindOf(body).visitKeys?.(body, {
    range: (right, key, rangeEnd) => {
      if (right !== (only ?? right)) return true
      cover(keys, spanOf(key, rangeEnd))
      return addLease(leaseOf?.(keyOf(key)))
    },
    lease: (right, id) => right !== (only ?? right) || addLease(id),
    leases: () => true,
  })
  addLease(request.leaseGrant?.id)
  // A put with `ignoreLease` or `ignoreValue` fails if its key is gone. A write that is not yet applied may attach that
  // key to any lease, so every revocation must follow the put.
  if (needsKey(request.put) || operationsOf(request.txn).some((op) => needsKey(op.requestPut)))
    cover(leases, ALL_LEASES)
  return { uses: keys.concat(leases), removes: request.leaseRevoke === undefined ? keys : leases }
}

/**
 * Like `footprintOf`, for a write that only deletes. Two such writes keep their order only if one removes what the
 * other reads. So plain deletes of one key, or deletes under one lock, do not wait for each other.
 */
export function deleteFootprintOf(
  request: etcdserverpb.InternalRaftRequest,
  leaseOf?: (key: Key) => LeaseId,
): Footprint {
  const read = footprintOf(request, leaseOf, 'read').uses
  const gone = footprintOf(request, undefined, 'write').removes
  return {
    uses: [...under(READ, read), ...under(GONE, gone)],
    removes: [...footprintOf(request).removes, ...under(READ, gone), ...under(GONE, read)],
  }
}

const under = (prefix: string, spans: readonly Span[]): Span[] =>
  spans.map(({ lo, hi }) => ({ lo: prefix + lo, hi: prefix + hi }))

const needsKey = (put: etcdserverpb.PutRequest | undefined): boolean =>
  put !== undefined && (put.ignoreLease || put.ignoreValue)

const single = (lo: string): Span => ({ lo, hi: `${lo}\0` })

function spanOf(key: Uint8Array, rangeEnd: Uint8Array): Span {
  const lo = keyOfRange(key, 0, Math.min(key.length, KEY_BYTES_MAX))
  if (rangeEnd.length === 0) return single(lo)
  if (rangeEnd.length === 1 && rangeEnd[0] === 0) return { lo, hi: OPEN_END }
  // One more byte puts the end after the shortened keys that the range may contain.
  return { lo, hi: keyOfRange(rangeEnd, 0, Math.min(rangeEnd.length, KEY_BYTES_MAX + 1)) }
}

const hull = (a: Span, b: Span): Span => ({ lo: a.lo < b.lo ? a.lo : b.lo, hi: a.hi > b.hi ? a.hi : b.hi })

/** Extends `spans` to cover `span`. No two of them start at the same string. */
function cover(spans: Span[], span: Span): void {
  const pos = spans.findIndex(({ lo }) => lo === span.lo)
  if (pos >= 0) spans[pos] = hull(spans[pos]!, span)
  else spans.push(spans.length < SPANS_MAX ? span : spans.splice(0).reduce(hull, span))
}
