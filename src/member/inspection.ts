// Reads the key index for the Inspect service. A call runs in slices, sees one revision, and covers only the keys that
// the caller may read.

import { type Key, NO_LEASE, keyOf, prefixEnd } from '../base/index.ts'
import type { Permissions } from '../core/auth/index.ts'
import type { Lessor } from '../core/lease/index.ts'
import { type KeyInterval, type PinnedView, type Steps, type Store, UsageReport } from '../core/mvcc/index.ts'
import { headerAt } from '../core/apply/index.ts'
import { type Caller, type Status, markExceptionsFatal } from '../env/index.ts'
import { errors, type quoratepb } from '../proto/index.ts'
import type { ResponseWithHeader, InspectionApi, ReportActivity, ResultWaiter } from './api.ts'
import { READ_FAILURES } from './response-reader.ts'

/** Limit on long-running Inspect calls at a time; further ones get "too many requests". */
const RUNNING_MAX = 16
/** Scans start here to skip the empty key. No client can write that key, but a restore does, to raise the revision. */
const FIRST_KEY = '\0' as Key

export interface KeyInspectionParts {
  readonly store: Store
  readonly lessor: Pick<Lessor, 'leaseOf'>
  readonly permissions: Pick<Permissions, 'checkRead' | 'readableParts'>
}

/** A scan of those keys under a prefix that the caller may read. */
interface Walk {
  readonly view: PinnedView
  readonly prefix: Key
  readonly intervals: readonly KeyInterval[]
  readonly isPartial: boolean
}

export class Inspection implements InspectionApi {
  static {
    markExceptionsFatal(this)
  }

  readonly #parts: KeyInspectionParts
  #running = 0

  constructor(parts: KeyInspectionParts) {
    this.#parts = parts
  }

  usage(request: quoratepb.UsageRequest, caller: Caller, waiter: ResultWaiter<quoratepb.UsageResponse>): void {
    this.#walk(request, caller, waiter, function* ({ view, prefix, intervals, isPartial }) {
      const report = new UsageReport(prefix, request.depth, request.limit)
      yield* view.index().usageSteps(intervals, report)
      return Object.assign(report.end(), { partial: isPartial })
    })
  }

  keys(request: quoratepb.KeysRequest, caller: Caller, waiter: ResultWaiter<quoratepb.KeysResponse>): void {
    const { lessor, store } = this.#parts
    const { limit, folded, deleted, deletedOnly, recreated } = request
    const from = keyOf(request.from)
    this.#walk(request, caller, waiter, function* ({ view, prefix, intervals }) {
      const rest = intervals.map(({ lo, hi }) => ({ lo: lo < from ? from : lo, hi }))
      const page = yield* view.index().keysSteps(rest, { prefix, limit, folded, deleted, deletedOnly, recreated })
      for (const entry of page.entries)
        entry.lease = entry.isPrefix || entry.deleted ? NO_LEASE : lessor.leaseOf(keyOf(entry.key))
      // Read this after the scan, because a compaction may have removed deleted keys during it, despite the view.
      page.compactRevision = store.compactRevision
      return page
    })
  }

  history(request: quoratepb.HistoryRequest, caller: Caller, waiter: ResultWaiter<quoratepb.HistoryResponse>): void {
    const { store } = this.#parts
    const refusal = this.#check(request, caller)
    if (refusal !== undefined) return waiter.onFailed(refusal)
    const { revision, compactRevision } = store
    const newest = request.revision > 0 ? request.revision : revision
    const response = store.index().history(keyOf(request.key), newest, request.limit, compactRevision)
    waiter.onResult(Object.assign(response, { header: headerAt(revision), compactRevision }))
  }

  activity(
    request: quoratepb.ActivityRequest,
    caller: Caller,
    waiter: ResultWaiter<quoratepb.ActivityResponse>,
    report: ReportActivity,
  ): void {
    const refusal = this.#check(request, caller)
    if (refusal === undefined) this.#run(waiter, () => report(request))
    else waiter.onFailed(refusal)
  }

  #check(request: object, caller: Caller): Status | undefined {
    const { store, permissions } = this.#parts
    return store.isClosed ? errors.stopped : permissions.checkRead(caller, request)
  }

  #walk<Response extends ResponseWithHeader>(
    request: { readonly prefix: Uint8Array },
    caller: Caller,
    waiter: ResultWaiter<Response>,
    steps: (walk: Walk) => Steps<Response>,
  ): void {
    const refusal = this.#check(request, caller)
    if (refusal !== undefined) return waiter.onFailed(refusal)
    const prefix = keyOf(request.prefix)
    const whole = { lo: prefix || FIRST_KEY, hi: prefixEnd(prefix) }
    const intervals = this.#parts.permissions.readableParts(caller, whole)
    const [first] = intervals
    if (first === undefined) return waiter.onFailed(errors.permissionDenied)
    const isPartial = first.lo !== whole.lo || first.hi !== whole.hi
    this.#run(waiter, (view) => steps({ view, prefix, intervals, isPartial }))
  }

  #run<Response extends ResponseWithHeader>(
    waiter: ResultWaiter<Response>,
    steps: (view: PinnedView) => Steps<Response>,
  ): void {
    const { store } = this.#parts
    if (this.#running >= RUNNING_MAX) return waiter.onFailed(errors.tooManyRequests)
    this.#running++
    const view = store.pin(store.revision, {
      get canceled() {
        return waiter.call?.canceled === true
      },
      onRevoked: (cause) => {
        this.#running--
        waiter.onFailed(READ_FAILURES[cause])
      },
    })
    view.run(steps(view), (response) => {
      this.#running--
      view.release()
      response.header = headerAt(view.revision)
      waiter.onResult(response)
    })
  }
}
