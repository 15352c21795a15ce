// Requests for the queue of a lock or an election (lock-queue.ts).

import { type LeaseId, concatBytes } from '../../base/index.ts'
import { etcdserverpb, messageOf } from '../../proto/index.ts'

const { Compare, CompareResult, CompareTarget, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp } = etcdserverpb
const { SortOrder, SortTarget, TxnRequest, WatchCreateRequest } = etcdserverpb

const SLASH = 0x2f

/** Range of all keys in a queue: `[prefix, end)`. */
export interface LockQueueRange {
  readonly prefix: Uint8Array
  readonly end: Uint8Array
}

export const lockQueueRange = (name: Uint8Array): LockQueueRange => ({
  prefix: concatBytes([name, Uint8Array.of(SLASH)]),
  end: concatBytes([name, Uint8Array.of(SLASH + 1)]),
})

/** Returns the queue's key for `lease`: the prefix and the ID in unpadded hex. A client-chosen ID may be negative. */
export const lockKeyForLease = ({ prefix }: LockQueueRange, lease: LeaseId): Uint8Array =>
  concatBytes([prefix, Buffer.from(lease.toString(16), 'latin1')])

/** Creates the key if it is missing, otherwise reads it; reads the oldest key of the queue in both cases. */
export const enterQueueTxn = (
  queue: LockQueueRange,
  key: Uint8Array,
  value: Uint8Array,
  lease: LeaseId,
): etcdserverpb.TxnRequest =>
  messageOf(TxnRequest, {
    compare: [createRevisionEquals(key, 0)],
    success: [put(key, value, lease), requestOpWith({ requestRange: oldestKeyRequest(queue) })],
    failure: [
      requestOpWith({ requestRange: singleKeyRequest(key) }),
      requestOpWith({ requestRange: oldestKeyRequest(queue) }),
    ],
  })

export const conditionalTxn = (compare: etcdserverpb.Compare, op: etcdserverpb.RequestOp): etcdserverpb.TxnRequest =>
  messageOf(TxnRequest, { compare: [compare], success: [op] })

/** Returns a compare that holds when `key` was created at `revision`; with 0, when it does not exist. */
export const createRevisionEquals = (key: Uint8Array, revision: number): etcdserverpb.Compare =>
  messageOf(Compare, { target: CompareTarget.CREATE, result: CompareResult.EQUAL, key, createRevision: revision })

export const modRevisionEquals = (key: Uint8Array, revision: number): etcdserverpb.Compare =>
  messageOf(Compare, { target: CompareTarget.MOD, result: CompareResult.EQUAL, key, modRevision: revision })

/** Reads the key whose owner holds the lock or leads. */
export function oldestPairRequest({ prefix, end }: LockQueueRange): etcdserverpb.RangeRequest {
  const request = singleKeyRequest(prefix)
  request.rangeEnd = end
  request.limit = 1
  request.sortTarget = SortTarget.CREATE
  request.sortOrder = SortOrder.ASCEND
  return request
}

/**
 * Like `oldestPairRequest`, but without the value, of which every waiting call would otherwise keep a copy in memory.
 */
export const oldestKeyRequest = (queue: LockQueueRange): etcdserverpb.RangeRequest =>
  Object.assign(oldestPairRequest(queue), { keysOnly: true })

export function predecessorRequest(queue: LockQueueRange, createRevision: number): etcdserverpb.RangeRequest {
  const request = oldestKeyRequest(queue)
  request.sortOrder = SortOrder.DESCEND
  request.maxCreateRevision = createRevision - 1
  return request
}

export const singleKeyRequest = (key: Uint8Array): etcdserverpb.RangeRequest => messageOf(RangeRequest, { key })

export const put = (key: Uint8Array, value: Uint8Array, lease: LeaseId): etcdserverpb.RequestOp =>
  requestOpWith({ requestPut: messageOf(PutRequest, { key, value, lease }) })

export const deleteKeyOp = (key: Uint8Array): etcdserverpb.RequestOp =>
  requestOpWith({ requestDeleteRange: messageOf(DeleteRangeRequest, { key }) })

export const requestOpWith = (fields: Partial<etcdserverpb.RequestOp>): etcdserverpb.RequestOp =>
  messageOf(RequestOp, fields)

/** Returns a request to watch `key` for changes after the revision in `header`. */
export const watchAfter = (
  header: etcdserverpb.ResponseHeader | undefined,
  key: Uint8Array,
): etcdserverpb.WatchCreateRequest => messageOf(WatchCreateRequest, { key, startRevision: (header?.revision ?? 0) + 1 })
