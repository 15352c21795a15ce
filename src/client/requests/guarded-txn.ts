// Builds a transaction with more comparisons than a server allows in one.
//
// No single comparison detects that some key of a range was deleted, so validating a range takes one per key. Servers
// allow 128, but count nested transactions by their longest path only. The comparisons therefore go into a tree of
// nested transactions.
//
// A nested transaction cannot choose its parent's branch, but it can fail the whole request. So a leaf whose
// comparisons fail reads a future revision, which the server rejects with OUT_OF_RANGE before it writes anything.

import { etcdserverpb } from '../../proto/index.ts'
import { rangeRequest } from './requests.ts'

type Compare = etcdserverpb.Compare
type Op = etcdserverpb.RequestOp

/** Default of `--max-txn-ops`. */
const OPS_MAX = 128
const DEPTH_MAX = 8

/** A comparison that does not hold shows as `succeeded: false`, or as the error OUT_OF_RANGE. */
export const guardedTxn = (compares: Compare[], writes: Op[]): etcdserverpb.TxnRequest => {
  const width = compares.length <= OPS_MAX ? undefined : widthOf(compares.length, OPS_MAX - writes.length - 1)
  // If no tree fits beside the writes, only a server with a higher limit accepts the request.
  if (width === undefined) return txnOf({ compare: compares, success: writes })
  let level = groupsOf(compares, width).map(leafOf)
  while (level.length > 1) level = groupsOf(level, width).map((success) => nested({ success }))
  return txnOf({ success: [...level, ...writes] })
}

/** Width of the flattest tree for `count` comparisons whose paths have at most `opsMax` operations. */
const widthOf = (count: number, opsMax: number): number | undefined => {
  for (let depth = 2; depth <= DEPTH_MAX; depth++) {
    const width = Math.floor(opsMax / depth)
    if (width > 1 && width ** depth >= count) return width
  }
  return undefined
}

const groupsOf = <T>(items: readonly T[], size: number): T[][] =>
  Array.from({ length: Math.ceil(items.length / size) }, (_, i) => items.slice(i * size, (i + 1) * size))

const leafOf = (compare: Compare[]): Op => {
  // Reads a key that is compared anyway, so that the user needs no further permission. The first may be a lock's,
  // in another namespace.
  const { key, rangeEnd } = compare.at(-1)!
  const refused = new etcdserverpb.RequestOp()
  refused.requestRange = rangeRequest({ key, rangeEnd }, { revision: Number.MAX_SAFE_INTEGER })
  return nested({ compare, failure: [refused] })
}

const txnOf = (parts: Partial<etcdserverpb.TxnRequest>): etcdserverpb.TxnRequest =>
  Object.assign(new etcdserverpb.TxnRequest(), parts)

const nested = (parts: Partial<etcdserverpb.TxnRequest>): Op =>
  Object.assign(new etcdserverpb.RequestOp(), { requestTxn: txnOf(parts) })
