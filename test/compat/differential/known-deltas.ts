// All known differences between 3.7 and 3.5.30. Each rule converts the reference's response to that of 3.7, or treats
// two refusals as equal; histories avoid calls that no rule can convert. When the subject is the reference itself, no
// rule is used.
//
//   bad sort_order     3.5 accepts it. 3.7 refuses it with `invalid sort option`. (Generated in plain ranges only: in a
//                      transaction that writes, the two stores would diverge.)
//   bad sort_target    3.5.30 panics on a nil pointer. 3.7 refuses it as above. Only test/stress/fuzz/ sends it.
//   empty range_end    Sent as a field of length 0 (proto3 encoders leave it out, protobufjs does not when it is
//                      given), 3.5 reads it as an open end in Range and as none in DeleteRange; for 3.7 and quorate it
//                      is none. Not generated.
//   order of checks    3.5 checks all puts of a transaction, then all ranges, and of a put first the key that it must
//                      keep, then its lease; 3.7 goes in the order of the operations, lease first. So where two checks
//                      fail, the reasons differ.
//   HashKV after       Both keep the hash that a compaction computed, and after Compact(0) return it for revision 0,
//   Compact(0)         which means the newest. quorate's is correct. Not generated.
//   delete, then put   A transaction can delete a key by an open-ended range and put it again. etcd accepts it, and
//   in one revision    does harm later (src/api/grpc/txn-conflicts.ts); quorate refuses it. Not generated.
//   hash_revision      3.5 does not send it. 3.7 gives the revision that was hashed.
import { status } from '@grpc/grpc-js'
import { CallFailure, type Outcome } from '../../support/grpc-client.js'
import type { HashKVResponse } from '../../support/messages.js'
import type { Operation } from './operation.js'

interface RangeFields {
  readonly key: Buffer
  readonly sort_order?: number
}

const invalidSortOption = new CallFailure(status.INVALID_ARGUMENT, 'etcdserver: invalid sort option')

/** Converts the reference's response to that of 3.7. Changes messages in place. */
export const as37 = (operation: Operation, outcome: Outcome<object>): Outcome<object> => {
  if (operation.method === 'KV/Range') {
    const request = operation.request as RangeFields
    if (request.key.length > 0 && hasBadSort(request)) return { ok: false, failure: invalidSortOption }
  }
  if (operation.method === 'Maintenance/HashKV' && outcome.ok) {
    const response = outcome.value as HashKVResponse
    const { revision = '0' } = operation.request as { revision?: string }
    response.hash_revision = Number(revision) === 0 ? response.header.revision : revision
  }
  return outcome
}

const TXN_CHECKS = new Set([
  'etcdserver: requested lease not found',
  'etcdserver: key not found',
  'etcdserver: mvcc: required revision has been compacted',
  'etcdserver: mvcc: required revision is a future revision',
])

/** Returns whether two refusals of one transaction differ only because of the order of the checks. */
export const differOnlyInOrderOfChecks = (operation: Operation, a: CallFailure, b: CallFailure): boolean =>
  operation.method === 'KV/Txn' && TXN_CHECKS.has(a.details) && TXN_CHECKS.has(b.details)

const hasBadSort = ({ sort_order = 0 }: RangeFields): boolean => sort_order < 0 || sort_order > 2
