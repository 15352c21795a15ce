// All known differences from etcd 3.7.5 that a history can meet.
//
//   keys-only reads    etcd returns lease 0 unless it sorts by value; quorate returns the lease. The rule below.
//   a sort target and  etcd sorts only the first keys, quorate all. The generator names the order, which to quorate is
//   limit, no order    the same request (src/core/mvcc/store-property.test.ts).
//   HashKV after       Both keep the hash that a compaction computed, and after Compact(0) return it for revision 0,
//   Compact(0)         which means the newest. quorate's is correct. Not generated.
//   HashKV below       Both return a negative revision as `hash_revision`; quorate's counters end at -(2^53 - 1). Not
//   -(2^53 - 1)        generated.
//   delete, then put   A transaction can delete a key by an open-ended range and put it again. etcd accepts it, and
//   in one revision    does harm later (src/api/grpc/txn-conflicts.ts); quorate refuses it. Not generated.
import { subjectKind } from '../../support/server.ts'
import type { Translate } from './history.ts'
import { SORT_BY_VALUE, rangesOf } from './sort-ties.ts'

/** Removes the leases from quorate's keys-only reads, where etcd has none. Changes messages in place. */
export const withoutKeysOnlyLeases: Translate = (operation, outcome) => {
  if (subjectKind === 'reference' || !outcome.ok) return outcome
  for (const [request, { kvs }] of rangesOf(operation, outcome.value)) {
    if (request.keys_only === true && request.sort_target !== SORT_BY_VALUE) for (const pair of kvs) pair.lease = '0'
  }
  return outcome
}
