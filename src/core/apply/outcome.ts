import type { TokenGrant } from '../auth/index.ts'
import type { Status } from '../../env/index.ts'
import type { RangeQuery } from '../mvcc/index.ts'
import type { etcdserverpb } from '../../proto/index.ts'

/** The response to an applied request. Applying sets the header's revision; the gRPC service fills in the rest. */
export interface AppliedResponse {
  header: etcdserverpb.ResponseHeader | undefined
}

/**
 * A part of a response that is read from the store after its entry is applied: `kvs`, `count` and `more` of a range,
 * `prevKvs` of a deletion, or `prevKv` of a put. `query` names its revision.
 */
export interface DeferredResponseRead {
  readonly query: RangeQuery
  readonly into: etcdserverpb.RangeResponse | etcdserverpb.DeleteRangeResponse | etcdserverpb.PutResponse
}

/** Result of applying one entry, for its proposer on this member. */
export interface ApplyOutcome {
  /** Response for the client. Absent when `status` is set, and for member attributes and versions. */
  readonly response: AppliedResponse | undefined
  readonly status: Status | undefined
  /** Settles when a compaction has removed the old revisions. Other requests have none. */
  readonly swept: Promise<void> | undefined
  /** Data for the token of an Authenticate request, whose response does not have the token yet. */
  readonly grant?: TokenGrant
  /**
   * Parts of `response` that must still be read from the store. Start these reads in the same turn: starting a read
   * pins its revision, so that a later compaction cannot remove it first.
   */
  readonly reads?: readonly DeferredResponseRead[]
}

export const successOutcome = (response: AppliedResponse | undefined, swept?: Promise<void>): ApplyOutcome => ({
  response,
  status: undefined,
  swept,
})

export const refusedOutcome = (status: Status, swept?: Promise<void>): ApplyOutcome => ({
  response: undefined,
  status,
  swept,
})
