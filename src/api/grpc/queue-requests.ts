// Requests for the queue of a lock or an election (lock-queue.ts).

import { type LeaseId, concatBytes } from '../../base/index.js'
import { etcdserverpb } from '../../proto/index.js'

const { CompareResult, CompareTarget, SortOrder, SortTarget } = etcdserverpb

const SLASH = 0x2f

/** Range of all keys in a queue: `[prefix, end)`. */
export interface Queue {
  readonly prefix: Uint8Array
  readonly end: Uint8Array
}

export const queueOf = (name: Uint8Array): Queue => ({
  prefix: concatBytes([name, Uint8Array.of(SLASH)]),
  end: concatBytes([name, Uint8Array.of(SLASH + 1)]),
})

/** Formats the lease as lower-case hex without padding; ids chosen by clients may be negative. */
export const keyIn = ({ prefix }: Queue, lease: LeaseId): Uint8Array =>
  concatBytes([prefix, Buffer.from(lease.toString(16), 'latin1')])

/** Creates the key if it is missing, otherwise reads it; reads the oldest key of the queue in both cases. */
export function entry(queue: Queue, key: Uint8Array, value: Uint8Array, lease: LeaseId): etcdserverpb.TxnRequest {
  const request = new etcdserverpb.TxnRequest()
  request.compare = [createdAt(key, 0)]
  request.success = [put(key, value, lease), operation({ requestRange: oldestIn(queue) })]
  request.failure = [operation({ requestRange: exactly(key) }), operation({ requestRange: oldestIn(queue) })]
  return request
}

export function onlyIf(compare: etcdserverpb.Compare, op: etcdserverpb.RequestOp): etcdserverpb.TxnRequest {
  const request = new etcdserverpb.TxnRequest()
  request.compare = [compare]
  request.success = [op]
  return request
}

/** Returns a compare that holds when `key` was created at `revision`; with 0, when it does not exist. */
export function createdAt(key: Uint8Array, revision: number): etcdserverpb.Compare {
  const compare = new etcdserverpb.Compare()
  compare.target = CompareTarget.CREATE
  compare.result = CompareResult.EQUAL
  compare.key = key
  compare.createRevision = revision
  return compare
}

/** Reads the key whose owner holds the lock or leads. */
export function oldestIn({ prefix, end }: Queue): etcdserverpb.RangeRequest {
  const request = exactly(prefix)
  request.rangeEnd = end
  request.limit = 1
  request.sortTarget = SortTarget.CREATE
  request.sortOrder = SortOrder.ASCEND
  return request
}

export function newestBefore(queue: Queue, createRevision: number): etcdserverpb.RangeRequest {
  const request = oldestIn(queue)
  request.sortOrder = SortOrder.DESCEND
  request.maxCreateRevision = createRevision - 1
  return request
}

export function exactly(key: Uint8Array): etcdserverpb.RangeRequest {
  const request = new etcdserverpb.RangeRequest()
  request.key = key
  return request
}

export function put(key: Uint8Array, value: Uint8Array, lease: LeaseId): etcdserverpb.RequestOp {
  const request = new etcdserverpb.PutRequest()
  request.key = key
  request.value = value
  request.lease = lease
  return operation({ requestPut: request })
}

export function deletion(key: Uint8Array): etcdserverpb.RequestOp {
  const request = new etcdserverpb.DeleteRangeRequest()
  request.key = key
  return operation({ requestDeleteRange: request })
}

export const operation = (fields: Partial<etcdserverpb.RequestOp>): etcdserverpb.RequestOp =>
  Object.assign(new etcdserverpb.RequestOp(), fields)
