// Reads of the local store: ranges and read-only transactions.

import { invariant } from '../base/index.js'
import type { Permissions } from '../auth/index.js'
import type { Caller, Clock, LabelledMetrics, Status } from '../env/index.js'
import {
  type AppliedResponse,
  type ResponseRead,
  type TxnPath,
  checkRevision,
  choosePath,
  headerAt,
  rangeAnswer,
  rangeQuery,
  rangeResponse,
} from '../apply/index.js'
import type { RangeOutcome, Store } from '../mvcc/index.js'
import { type RangeAnswer, errors, etcdserverpb } from '../proto/index.js'
import type { ResultWaiter } from './api.js'
import { RangeDurations } from './inflight/request-durations.js'

export interface ReadsOptions {
  readonly store: Store
  readonly permissions: Pick<Permissions, 'checkRead'>
  readonly metrics: LabelledMetrics
  readonly clock: Clock
}

/** Permissions are checked in the same turn in which the state to read is fixed. */
export class Reads {
  readonly #store: Store
  readonly #permissions: ReadsOptions['permissions']
  readonly #durations: RangeDurations

  constructor({ store, permissions, metrics, clock }: ReadsOptions) {
    this.#store = store
    this.#permissions = permissions
    this.#durations = new RangeDurations(metrics, clock)
  }

  /** Start time of the read whose result is being returned; monotonic. */
  get lastBeganMs(): number {
    return this.#durations.lastBeganMs
  }

  range(request: etcdserverpb.RangeRequest, caller: Caller, waiter: ResultWaiter<etcdserverpb.RangeResponse>): void {
    const refusal = this.#permissions.checkRead(caller, request)
    if (refusal !== undefined) return waiter.onFailed(refusal)
    const startedMs = this.#durations.begin()
    this.#store.range(rangeQuery(request), (outcome) => {
      this.#durations.end(startedMs, outcome.kind === 'ok')
      if (outcome.kind !== 'ok') return waiter.onFailed(refusalOf(outcome))
      const response = rangeResponse(outcome)
      response.header = headerAt(outcome.revision)
      waiter.onResult(response)
    })
  }

  rangeEncoded(
    request: etcdserverpb.RangeRequest,
    caller: Caller,
    waiter: ResultWaiter<RangeAnswer>,
    needsCount: boolean,
  ): void {
    const refusal = this.#permissions.checkRead(caller, request)
    if (refusal !== undefined) return waiter.onFailed(refusal)
    const startedMs = this.#durations.begin()
    const query = rangeQuery(request)
    query.needsCount = needsCount
    this.#store.rangeEncoded(query, (outcome) => {
      this.#durations.end(startedMs, outcome.kind === 'ok')
      if (outcome.kind !== 'ok') return waiter.onFailed(refusalOf(outcome))
      const answer = rangeAnswer(outcome)
      answer.header = headerAt(outcome.revision)
      waiter.onResult(answer)
    })
  }

  /**
   * Runs a transaction of ranges at the current revision: first the compares, then all ranges. All ranges start in this
   * turn, which pins their revision: no write or compaction comes between them, however long they take.
   */
  txn(request: etcdserverpb.TxnRequest, caller: Caller, waiter: ResultWaiter<etcdserverpb.TxnResponse>): void {
    const refusal = this.#permissions.checkRead(caller, request)
    if (refusal !== undefined) return waiter.onFailed(refusal)
    const store = this.#store
    if (request.compare.length + request.success.length + request.failure.length > 1) store.noteReadTxn()
    const startedMs = this.#durations.begin()
    const path: TxnPath = choosePath(store, request)
    const ranges = (path.succeeded ? request.success : request.failure).map(({ requestRange }) => requestRange!)
    const at = store.revision
    for (const { revision } of ranges) {
      const outOfReach = checkRevision(store, revision)
      if (outOfReach !== undefined) return waiter.onFailed(outOfReach)
    }
    const response = new etcdserverpb.TxnResponse()
    response.header = headerAt(at)
    response.succeeded = path.succeeded
    response.responses = ranges.map(() => new etcdserverpb.ResponseOp())
    let left = ranges.length
    const answer = (): void => {
      this.#durations.noteBegan(startedMs)
      waiter.onResult(response)
    }
    if (left === 0) return answer()
    for (const [i, range] of ranges.entries()) {
      store.range(rangeQuery(range), (outcome) => {
        invariant(outcome.kind === 'ok', 'the revision of a range was checked in the same turn')
        const found = rangeResponse(outcome)
        found.header = headerAt(at)
        response.responses[i]!.responseRange = found
        if (--left === 0) answer()
      })
    }
  }

  /**
   * Completes the response of a write with `reads`, and passes it to `waiter`: before it returns when they are small
   * and in memory. Must be called before the next entry is applied. Never refuses, since the write has happened.
   */
  complete<Response extends AppliedResponse>(
    response: Response,
    reads: readonly ResponseRead[],
    waiter: ResultWaiter<Response>,
  ): void {
    let left = reads.length
    if (left === 0) return waiter.onResult(response)
    for (const { query, into } of reads) {
      this.#store.range(query, (outcome) => {
        invariant(outcome.kind === 'ok', 'the revision of a range was checked when its entry was applied')
        const kvs = outcome.kvs as Uint8Array[]
        if (into instanceof etcdserverpb.PutResponse) into.prevKv = kvs[0]
        else if (into instanceof etcdserverpb.DeleteRangeResponse) into.prevKvs = kvs
        else Object.assign(into, { kvs, count: outcome.count, more: outcome.more })
        if (--left === 0) waiter.onResult(response)
      })
    }
  }
}

const refusalOf = (outcome: Exclude<RangeOutcome, { kind: 'ok' }>): Status =>
  outcome.kind === 'compacted' ? errors.compacted : errors.futureRevision
