// Evaluates the compares of a transaction. All of them, nested ones included, use the state before the transaction.

import { EMPTY_BYTES, NO_LEASE, compareBytes, keyOf } from '../../base/index.ts'
import { type KeyState, type RevisionView, type Steps, nextKey } from '../mvcc/index.ts'
import { etcdserverpb, leaseOf, valueOf } from '../../proto/index.ts'
import { requestRange } from './read-view.ts'

const { CompareResult: Result, CompareTarget: Target } = etcdserverpb

/** The chosen branch of the transaction, and the paths of the nested ones in it, in order. */
export interface TxnPath {
  readonly succeeded: boolean
  readonly nested: readonly TxnPath[]
}

/**
 * Evaluates the compares at the revision of `view`, and returns the chosen branches. The usual compares, on the
 * revisions or the version of a single key, need only the key index and never yield.
 */
export function* chooseTxnBranchesSteps(view: RevisionView, txn: etcdserverpb.TxnRequest): Steps<TxnPath> {
  let succeeded = true
  for (const compare of txn.compare) {
    succeeded = holdsNow(view, compare) ?? (yield* evaluateCompareSteps(view, compare))
    if (!succeeded) break
  }
  const nested: TxnPath[] = []
  for (const op of succeeded ? txn.success : txn.failure) {
    if (op.requestTxn === undefined) continue
    nested.push(yield* chooseTxnBranchesSteps(view, op.requestTxn))
    yield
  }
  return { succeeded, nested }
}

/** Evaluates one compare. With a range, every key must satisfy it; an empty range counts as one missing key. */
export function* evaluateCompareSteps(view: RevisionView, compare: etcdserverpb.Compare): Steps<boolean> {
  const { key, end = nextKey(key) } = requestRange(compare.key, compare.rangeEnd)
  const verdict = needsValue(compare)
    ? yield* view.everyValueSteps(key, end, (kv) => holdsForValue(compare, kv))
    : yield* view.everyStateSteps(key, end, (state) => holdsForState(compare, state))
  return verdict ?? holdsWithoutKey(compare)
}

/** Evaluates a compare from the key index alone. Returns undefined if it needs a range or a stored value. */
function holdsNow(view: RevisionView, compare: etcdserverpb.Compare): boolean | undefined {
  return isIndexOnlyCompare(compare) ? compareHoldsForKey(compare, view.lookup(keyOf(compare.key))) : undefined
}

/** Reports whether the index entry of one key decides the compare. */
export const isIndexOnlyCompare = (compare: etcdserverpb.Compare): boolean =>
  compare.rangeEnd.length === 0 && !needsValue(compare)

/** Evaluates a compare for which `isIndexOnlyCompare` holds; `state` is undefined for a missing key. */
export const compareHoldsForKey = (compare: etcdserverpb.Compare, state: KeyState | undefined): boolean =>
  state === undefined ? holdsWithoutKey(compare) : holdsForState(compare, state)

/** Reports whether a compare needs the stored key-value pair, because the key index has no values or leases. */
const needsValue = ({ target }: etcdserverpb.Compare): boolean => target === Target.VALUE || target === Target.LEASE

function holdsForState(compare: etcdserverpb.Compare, state: KeyState): boolean {
  const given = numberOf(compare)
  return judge(compare, sign(numberIn(state, compare.target) ?? given, given))
}

function holdsForValue(compare: etcdserverpb.Compare, kv: Uint8Array): boolean {
  if (compare.target === Target.LEASE) return judge(compare, sign(leaseOf(kv), numberOf(compare)))
  return judge(compare, compareBytes(valueOf(kv), compare.value ?? EMPTY_BYTES))
}

/** The value of a missing key satisfies no operator, not even "not equal". */
const holdsWithoutKey = (compare: etcdserverpb.Compare): boolean =>
  compare.target !== Target.VALUE && judge(compare, sign(0, numberOf(compare)))

/** Returns undefined for an unknown target, which compares as equal. */
const numberIn = (state: KeyState, target: number): number | undefined => {
  switch (target) {
    case Target.VERSION:
      return state.version
    case Target.CREATE:
      return state.create
    case Target.MOD:
      return state.mod
    default:
      return undefined
  }
}

/** Returns the number that the request compares with; 0 if the field that belongs to its target is not set. */
function numberOf(compare: etcdserverpb.Compare): number | bigint {
  switch (compare.target) {
    case Target.VERSION:
      return compare.version ?? 0
    case Target.CREATE:
      return compare.createRevision ?? 0
    case Target.MOD:
      return compare.modRevision ?? 0
    case Target.LEASE:
      return compare.lease ?? NO_LEASE
    default:
      return 0
  }
}

/** Applies the compare's operator to `difference`, the sign of stored minus given. An unknown operator gives true. */
function judge(compare: etcdserverpb.Compare, difference: number): boolean {
  switch (compare.result) {
    case Result.EQUAL:
      return difference === 0
    case Result.NOT_EQUAL:
      return difference !== 0
    case Result.GREATER:
      return difference > 0
    case Result.LESS:
      return difference < 0
    default:
      return true
  }
}

const sign = (stored: number | bigint, given: number | bigint): number => (stored < given ? -1 : stored > given ? 1 : 0)
