// Proposes write transactions that contain ranges, in clusters of etcd before 3.7.
//
// Members of those versions diverge when such a range cannot be read: the member whose client waits refuses the
// transaction, while all others apply its writes. So this member checks the ranges first, and proposes a form that all
// members apply alike:
//
//   range of the newest state       stays; nothing but permissions can refuse it, and those are checked here
//   range of a readable revision    is pinned now, left out, and put back into the response
//   range of any other revision     its branch is logged empty; when that one is chosen, the client is refused

import {
  type AlarmSet,
  type ApplyOutcome,
  type DeferredResponseRead,
  checkRevision,
  headerAt,
  rangeQuery,
  refusedOutcome,
} from '../../core/apply/index.ts'
import { type AuthStore, type Permissions, isKeyCheckPending } from '../../core/auth/index.ts'
import type { Caller, Status, TaskQueue } from '../../env/index.ts'
import type { Store } from '../../core/mvcc/index.ts'
import { closeResponse, quotaCostOf, errors, etcdserverpb } from '../../proto/index.ts'
import type { ProposalWaiter, ReadWaiter } from '../api.ts'
import type { Reads } from '../reads.ts'
import { readWaiterFor } from './read-barrier.ts'

const { RangeResponse, ResponseOp, TxnRequest, TxnResponse } = etcdserverpb

export interface TxnRangesOptions {
  readonly store: Pick<Store, 'revision' | 'compactRevision'>
  readonly reads: Pick<Reads, 'prepare'>
  readonly alarms: Pick<AlarmSet, 'has'>
  readonly authStore: Pick<AuthStore, 'revision'>
  readonly permissions: Pick<Permissions, 'beginKeyCheck'>
  readonly runner: Pick<TaskQueue, 'run'>
  readonly barrier: { wait(waiter: ReadWaiter): void }
  readonly submit: (request: etcdserverpb.InternalRaftRequest, caller: Caller, waiter: ProposalWaiter) => void
  /** Handles a write that this member's permissions refuse. They may be stale. */
  readonly refuse: (refusal: Status, ...write: Parameters<TxnRangesOptions['submit']>) => void
}

export class TxnRanges {
  readonly #options: TxnRangesOptions

  constructor(options: TxnRangesOptions) {
    this.#options = options
  }

  /** Proposes `request`, which has a transaction. */
  propose(request: etcdserverpb.InternalRaftRequest, caller: Caller, waiter: ProposalWaiter): void {
    const { store, authStore, alarms, barrier } = this.#options
    // Refuse before proposing: members of different versions disagree on whether NOSPACE refuses a nested put.
    if (alarms.has(etcdserverpb.AlarmType.NOSPACE) && quotaCostOf(request) > 0) return waiter.onFailed(errors.noSpace)
    const { success, failure } = request.txn!
    const ranges = [...success, ...failure].flatMap(({ requestRange }) => requestRange ?? [])
    const proceed = (): void => this.#check(request, caller, waiter)
    // The client may have seen a revision, or a change of permissions, that this member has not applied yet.
    const isBehind =
      (caller.kind === 'user' && caller.authRevision > authStore.revision) ||
      ranges.some(({ revision }) => revision > store.revision)
    if (!isBehind) return proceed()
    barrier.wait(readWaiterFor(waiter, proceed, (status) => waiter.onFailed(status)))
  }

  #check(request: etcdserverpb.InternalRaftRequest, caller: Caller, waiter: ProposalWaiter): void {
    const { permissions, runner, refuse } = this.#options
    const proceed = (refusal: Status | undefined): void =>
      refusal === undefined ? this.#propose(request, caller, waiter) : refuse(refusal, request, caller, waiter)
    const verdict = permissions.beginKeyCheck(caller, request.txn!)
    if (isKeyCheckPending(verdict)) runner.run(verdict, proceed)
    else proceed(verdict)
  }

  #propose(request: etcdserverpb.InternalRaftRequest, caller: Caller, waiter: ProposalWaiter): void {
    const { reads, submit } = this.#options
    const { compare, success, failure } = request.txn!
    const branches = [this.#branch(success), this.#branch(failure)] as const
    if (branches.every(({ read, refusal }) => read.size === 0 && refusal === undefined))
      return submit(request, caller, waiter)
    request.txn = new TxnRequest()
    request.txn.compare = compare
    request.txn.success = branches[0].logged
    request.txn.failure = branches[1].logged
    const taken = branches.flatMap(({ read }) => [...read.values()])
    reads.prepare(new Rejoined(branches, waiter), taken, {
      onResult: (rejoined) => submit(request, caller, rejoined),
      onFailed: (status) => waiter.onFailed(status),
    })
  }

  #branch(ops: readonly etcdserverpb.RequestOp[]): Branch {
    const { store } = this.#options
    const read = new Map<number, TakenRange>()
    for (const [i, { requestRange }] of ops.entries()) {
      if (requestRange === undefined || requestRange.revision === 0) continue
      const refusal = checkRevision(store, requestRange.revision)
      if (refusal !== undefined) return { logged: [], read: new Map(), refusal }
      // Until the first compaction, -1 means the newest state too. It is logged as 0, which no compaction can refuse.
      if (requestRange.revision < 0) requestRange.revision = 0
      else read.set(i, { query: rangeQuery(requestRange), into: new RangeResponse() })
    }
    return { logged: ops.filter((_, i) => !read.has(i)), read, refusal: undefined }
  }
}

interface TakenRange extends DeferredResponseRead {
  readonly into: etcdserverpb.RangeResponse
}

interface Branch {
  /** The operations that remain in the proposed transaction. */
  readonly logged: etcdserverpb.RequestOp[]
  /** The ranges that are read here instead of being logged, by their positions in the branch. */
  readonly read: ReadonlyMap<number, TakenRange>
  /** Error for the client if this branch is chosen. Set when one of its ranges has an unreadable revision. */
  readonly refusal: Status | undefined
}

/** Completes the response of a transaction that was logged without some of its ranges. */
class Rejoined implements ProposalWaiter {
  readonly #branches: readonly [success: Branch, failure: Branch]
  readonly #waiter: ProposalWaiter

  constructor(branches: readonly [Branch, Branch], waiter: ProposalWaiter) {
    this.#branches = branches
    this.#waiter = waiter
  }

  get canceled(): boolean {
    return this.#waiter.canceled === true
  }

  get peer(): string | undefined {
    return this.#waiter.peer
  }

  onApplied(outcome: ApplyOutcome): void {
    const { response } = outcome
    const chosen = response instanceof TxnResponse ? this.#branches[response.succeeded ? 0 : 1] : undefined
    this.#closeAllBut(chosen)
    if (!(response instanceof TxnResponse)) return this.#waiter.onApplied(outcome)
    const { read, refusal } = chosen!
    if (refusal !== undefined) return this.#waiter.onApplied(refusedOutcome(refusal))
    const logged = response.responses
    const { revision } = response.header!
    let writes = false
    const before = logged.some(hasWritten) ? revision - 1 : revision
    response.responses = []
    for (let next = 0; next < logged.length || read.has(response.responses.length);) {
      const range = read.get(response.responses.length)?.into
      if (range === undefined) {
        writes ||= hasWritten(logged[next]!)
        response.responses.push(logged[next++]!)
        continue
      }
      const op = new ResponseOp()
      op.responseRange = range
      range.header = headerAt(writes ? revision : before)
      response.responses.push(op)
    }
    this.#waiter.onApplied(outcome)
  }

  onFailed(status: Status): void {
    this.#closeAllBut(undefined)
    this.#waiter.onFailed(status)
  }

  #closeAllBut(chosen: Branch | undefined): void {
    for (const branch of this.#branches) if (branch !== chosen) branch.read.forEach(({ into }) => closeResponse(into))
  }
}

/** Reports whether an operation has changed the store. */
const hasWritten = ({ responsePut, responseDeleteRange, responseTxn }: etcdserverpb.ResponseOp): boolean =>
  responsePut !== undefined ||
  (responseDeleteRange !== undefined && responseDeleteRange.deleted > 0) ||
  responseTxn?.responses.some(hasWritten) === true
