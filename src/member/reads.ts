// Serves reads from the local store: ranges, read-only transactions, and the KeyValues (*pairs*) in the responses of
// writes. Nothing here involves Raft. For a linearizable read, the caller first waits for the read barrier.
//
// A read takes the first of these paths that applies:
//
//   single key   The value is small and needs no asynchronous read. The response is complete within the call, and
//                nothing is pinned. Read-only transactions skip this path.
//   small        A `ResponseReader` pins the revision against compaction, and reads all pairs in steps.
//   large        The reader computes only the size of the pairs, and waits for memory (read-budget.ts). The response
//                gets *lazy* pairs (proto/lazy-response.ts), which are read as the client consumes them.
//
// Lazy pairs hold their pin and their memory. So a waiter must either send its response or call `closeResponse`.
//
// The pairs of a write's response are read from the history after the write, so that applying need not wait for them.
// For example, with a large DeleteRange that asks for the previous values:
//
//   1. The entry is applied, and deletes the keys at revision 8.
//   2. `complete` pins revision 7, where the keys still exist.
//   3. The next entry compacts at 8. New reads at 7 are refused, but the removal waits until the pin is released
//      or expires (core/mvcc/read/read-pins.ts).
//   4. The client reads the last pair. The pin is released, and the compaction proceeds.

import {
  type AppliedResponse,
  type DeferredResponseRead,
  checkRevision,
  chooseTxnBranchesSteps,
  headerAt,
  rangeQuery,
} from '../core/apply/index.ts'
import type { Permissions } from '../core/auth/index.ts'
import type { Caller, Clock, LabelledMetrics, Status } from '../env/index.ts'
import type { RangeQuery, Steps, Store } from '../core/mvcc/index.ts'
import { closeResponse, errors, etcdserverpb } from '../proto/index.ts'
import type { ResultWaiter } from './api.ts'
import { RangeDurations } from './inflight/request-durations.ts'
import { type ReadAllowance, ReadBudget } from './read-budget.ts'
import {
  type ReaderParts,
  ResponseReader,
  SMALL_PAIR_BYTES,
  SMALL_READ_BYTES,
  setCount,
  setPairs,
} from './response-reader.ts'

const { RangeResponse, ResponseOp, TxnResponse } = etcdserverpb

export interface ReadsOptions {
  readonly store: Store
  readonly permissions: Pick<Permissions, 'checkRead'>
  readonly metrics: LabelledMetrics
  readonly clock: Clock
  /** Memory of all large reads together. Default 256 MiB. */
  readonly largeReadBytes?: number | undefined
  /** Lowers `largeReadBytes` while memory is short. */
  readonly largeReadAllowance?: ReadAllowance | undefined
}

/** Checks a read's permissions in the same turn in which it fixes its revision, so no entry is applied in between. */
export class Reads {
  readonly budget: ReadBudget
  readonly #store: Store
  readonly #parts: ReaderParts
  readonly #permissions: ReadsOptions['permissions']
  readonly #durations: RangeDurations

  constructor({ store, permissions, metrics, clock, largeReadBytes, largeReadAllowance }: ReadsOptions) {
    this.budget = new ReadBudget(clock, largeReadBytes, largeReadAllowance)
    this.#store = store
    this.#parts = { store, clock, budget: this.budget }
    this.#permissions = permissions
    this.#durations = new RangeDurations(metrics, clock)
  }

  /** Start time of the read whose result is being returned; monotonic. */
  get lastBeganMs(): number {
    return this.#durations.lastBeganMs
  }

  range(
    request: etcdserverpb.RangeRequest,
    caller: Caller,
    waiter: ResultWaiter<etcdserverpb.RangeResponse>,
    needsCount = true,
  ): void {
    const refusal = this.#permissions.checkRead(caller, request)
    if (refusal !== undefined) return waiter.onFailed(refusal)
    const store = this.#store
    const startedMs = this.#durations.begin()
    const query = rangeQuery(request)
    query.needsCount = needsCount
    store.noteRanges(1)
    const outOfReach = checkRevision(store, Math.max(0, query.revision))
    if (outOfReach !== undefined) {
      this.#durations.end(startedMs, false)
      return waiter.onFailed(outOfReach)
    }
    const response = new RangeResponse()
    response.header = headerAt(store.revision)
    const sizeBytes = this.#tryGet(query, response) ?? Infinity
    if (sizeBytes > SMALL_PAIR_BYTES || !this.budget.fitsWhole(sizeBytes)) {
      setPairs(response, [])
      return this.#rangeInSteps(query, response, startedMs, waiter)
    }
    this.#durations.end(startedMs, true)
    waiter.onResult(response)
  }

  #rangeInSteps(
    query: RangeQuery,
    into: etcdserverpb.RangeResponse,
    startedMs: number,
    waiter: ResultWaiter<etcdserverpb.RangeResponse>,
  ): void {
    const reader = new ResponseReader(this.#parts, this.#oldestOf(query), waiter, true)
    reader.run(reader.fillSteps([{ query, into }], SMALL_PAIR_BYTES), () => {
      this.#durations.end(startedMs, true)
      waiter.onResult(into)
    })
  }

  /**
   * Runs a read-only transaction: first the compares, then the ranges of the chosen branch. All use one pinned view, so
   * they see no write or compaction that is applied meanwhile.
   */
  txn(request: etcdserverpb.TxnRequest, caller: Caller, waiter: ResultWaiter<etcdserverpb.TxnResponse>): void {
    const refusal = this.#permissions.checkRead(caller, request)
    if (refusal !== undefined) return waiter.onFailed(refusal)
    const store = this.#store
    if (request.compare.length + request.success.length + request.failure.length > 1) store.noteReadTxn()
    const startedMs = this.#durations.begin()
    let oldest = store.revision
    for (const { requestRange } of [...request.success, ...request.failure]) {
      const { revision } = requestRange!
      if (revision > 0 && revision >= store.compactRevision) oldest = Math.min(oldest, revision)
    }
    const response = new TxnResponse()
    const reader = new ResponseReader(this.#parts, oldest, waiter, true)
    reader.run(this.#txnSteps(request, response, reader), () => {
      this.#durations.noteBegan(startedMs)
      waiter.onResult(response)
    })
  }

  *#txnSteps(
    request: etcdserverpb.TxnRequest,
    response: etcdserverpb.TxnResponse,
    reader: ResponseReader,
  ): Steps<Status | undefined> {
    const { view } = reader
    const { succeeded } = yield* chooseTxnBranchesSteps(view.newest(), request)
    response.header = headerAt(view.revision)
    response.succeeded = succeeded
    const reads: DeferredResponseRead[] = []
    for (const { requestRange } of succeeded ? request.success : request.failure) {
      const outOfReach = checkRevision(view, requestRange!.revision)
      if (outOfReach !== undefined) return outOfReach
      const op = new ResponseOp()
      op.responseRange = new RangeResponse()
      op.responseRange.header = headerAt(view.revision)
      response.responses.push(op)
      reads.push({ query: rangeQuery(requestRange!), into: op.responseRange })
    }
    this.#store.noteRanges(reads.length)
    return yield* reader.fillSteps(reads)
  }

  /**
   * Fills the response of a write with the results of `reads`, and passes it to `waiter`; synchronously if they are
   * small and in memory. Call it before the next entry is applied, which could compact the revisions to read. It may
   * wait for memory, but is not refused for lack of it, since the write has happened.
   */
  complete<Response extends AppliedResponse>(
    response: Response,
    reads: readonly DeferredResponseRead[],
    waiter: ResultWaiter<Response>,
  ): void {
    this.#fill(response, reads, waiter, false)
  }

  /** Like `complete`, but before the write is proposed, so it may be refused. The revisions must be readable. */
  prepare<Result extends object>(
    result: Result,
    reads: readonly DeferredResponseRead[],
    waiter: ResultWaiter<Result>,
  ): void {
    this.#fill(result, reads, waiter, true)
  }

  #fill<Result extends object>(
    result: Result,
    reads: readonly DeferredResponseRead[],
    waiter: ResultWaiter<Result>,
    isRefusable: boolean,
  ): void {
    if (this.#store.isClosed) return waiter.onFailed(errors.stopped)
    this.#store.noteRanges(reads.length)
    if (this.#tryGetAll(reads)) return waiter.onResult(result)
    const oldest = reads.reduce((least, { query }) => Math.min(least, this.#oldestOf(query)), Infinity)
    const onFailed = (status: Status): void => {
      // The result may already have lazy pairs from `prepare`, which must be closed.
      closeResponse(result)
      waiter.onFailed(status)
    }
    const reader = new ResponseReader(this.#parts, oldest, { onFailed }, isRefusable)
    reader.run(reader.fillSteps(reads), () => waiter.onResult(result))
  }

  /** Fast path: fills all `reads` if `#tryGet` can answer each and the result is small. Otherwise it fills none. */
  #tryGetAll(reads: readonly DeferredResponseRead[]): boolean {
    let sizeBytes = 0
    for (let i = 0; i < reads.length; i++) {
      sizeBytes += this.#tryGet(reads[i]!.query, reads[i]!.into) ?? Infinity
      const isSmall = sizeBytes <= SMALL_READ_BYTES || (reads.length === 1 && sizeBytes < Infinity)
      if (isSmall && this.budget.fitsWhole(sizeBytes)) continue
      for (const { into } of reads.slice(0, i + 1)) setPairs(into, [])
      return false
    }
    return true
  }

  /**
   * Reads a single key synchronously, and returns the size of its pair. Undefined if the query needs a
   * `ResponseReader`.
   */
  #tryGet(query: RangeQuery, into: DeferredResponseRead['into']): number | undefined {
    const found = this.#store.tryGet(query)
    if (found === undefined) return undefined
    setCount(into, found)
    setPairs(into, found.kvs)
    return found.kvs[0]?.length ?? 0
  }

  /**
   * Returns the revision that must stay readable for `query`. A query with a `subLimit` sees only the first changes of
   * its revision, so it needs the revision before too.
   */
  #oldestOf({ revision, subLimit }: RangeQuery): number {
    return (revision > 0 ? revision : this.#store.revision) - (subLimit === Infinity ? 0 : 1)
  }
}
