// The table of this member's proposals that have no result yet: their waiters, deadlines and stages. Those in the
// stages `held` and `following` are not offered to Raft until waiting-writes.ts releases them.
//
// The order of a member's proposals:
// 1. A proposal is applied at most once.
// 2. A proposal that is added after another one was reported as applied comes after it in the log.
// 3. A proposal whose requester has canceled is not handed to consensus, neither for the first time nor again.
//
// Nothing else holds. Of two pending proposals either may be applied first: one may be held, or be lost with its leader
// and proposed again, or be delayed on its way to the leader. One that timed out may be applied at any later time. So a
// write that the server makes on its own must be harmless whenever it is applied (docs/internals/consensus.md).
//
//   held -------+
//               +--> unsent --> sent --> applied
//   following --+      ^         |          ^
//                      |         v          |
//                      +------- lost -------+
//
// A proposal can vanish without notice: a connection is reset, a leader drops it, or its result is hidden in a
// snapshot. But proposals travel in order, so one counts as `lost` once a later one is applied. It then no longer
// counts against the in-flight limit. This is only a guess, so it is not proposed again until `onTermStart` has proof.
//
// Rejected: to stop counting a proposal when its caller leaves, or after some time. Under overload both happen to every
// proposal, so the limit would have no effect.

import type { KindDurations } from './request-durations.ts'
import { type ApplyOutcome, refusedOutcome } from '../../core/apply/index.ts'
import { NO_TERM, RingQueue, type Term, invariant } from '../../base/index.ts'
import type { Status, Requester } from '../../env/index.ts'
import { errors } from '../../proto/index.ts'
import type { ProposalWaiter } from '../api.ts'
import {
  type FirstProposalStage,
  NEXT_PROPOSAL_STAGES,
  PendingProposal,
  type ProposalStage,
  dropCompleted,
} from './pending.ts'
import { type CountAndBytes, WaitingWrites } from './waiting-writes.ts'

/** Proposals up to `SMALL_BYTES` count as small. Larger ones must leave `SMALL_PART` of `bytesMax` free for them. */
const SMALL_BYTES = 64 * 1024
const SMALL_PART = 1 / 8
/** Proposals and bytes at which a batch ends, so that a long queue is proposed in several turns. */
const BATCH_PROPOSALS = 2048
const BATCH_BYTES = 4 * 1024 * 1024

const anySize = (): boolean => true

/** Returns a waiter that passes both results and failures to `done`. `requester`, if given, can cancel the proposal. */
export const waiterFor = (requester: Requester | undefined, done: (outcome: ApplyOutcome) => void): ProposalWaiter => ({
  reason: requester?.reason,
  get canceled() {
    return requester?.canceled === true
  },
  onApplied: done,
  onFailed: (status) => done(refusedOutcome(status)),
})

/**
 * Ids ascend and all proposals have the same timeout, so order of arrival, order of ids and order of expiry are the
 * same. One queue therefore serves as the table of ids, and one periodic check of its head replaces a timer per
 * proposal. Results mostly arrive in order too, so a lookup tries the head first. (A Map would be rebuilt every
 * thousand proposals, see net/http2/stream-table.ts.)
 *
 * A proposal that was lost with its leader is proposed again, but never one that may be in the log: see `onTermStart`.
 *
 * Bounds: `countMax` proposals and `bytesMax` encoded bytes. `add` does not enforce them: if `full` or `takesReserve`
 * is true, the caller must refuse the proposal, or account for its memory elsewhere.
 */
export class PendingProposals {
  readonly waiting: WaitingWrites = new WaitingWrites({
    hasRoom: () => this.#unsent.length < BATCH_PROPOSALS,
    release: (pending) => this.#enqueue(pending),
    fail: ({ id }, status) => this.fail(id, status),
  })
  /** All proposals, in order of arrival. Completed ones are removed when they reach the head. */
  readonly #byAge = new RingQueue<PendingProposal>()
  readonly #unsent = new RingQueue<PendingProposal>()
  /** The proposals in flight, in the order in which Raft accepted them. */
  readonly #sent = new RingQueue<PendingProposal>()
  readonly #lost = new RingQueue<PendingProposal>()
  readonly #timeoutMs: number
  readonly #countMax: number
  readonly #bytesMax: number
  readonly #nowMs: () => number
  /** Number of proposals that are not completed. */
  #count = 0
  #bytes = 0
  #smallBytes = 0
  #lostCount = 0
  /** Number of proposals that have joined `#unsent` since the last `takeNewlyUnsent`. */
  #enqueued = 0

  /** `nowMs` returns the current time for measuring durations. */
  constructor(options: { timeoutMs: number; countMax: number; bytesMax: number; nowMs: () => number }) {
    this.#timeoutMs = options.timeoutMs
    this.#countMax = options.countMax
    this.#bytesMax = options.bytesMax
    this.#nowMs = options.nowMs
  }

  get count(): number {
    return this.#count
  }

  get bytes(): number {
    return this.#bytes
  }

  get full(): boolean {
    return this.#count >= this.#countMax || this.#bytes >= this.#bytesMax
  }

  /** Like `full`, but without counting the waiting writes in the given tally. */
  isFullWithout({ count, bytes }: Readonly<CountAndBytes>): boolean {
    return this.#count - count >= this.#countMax || this.#bytes - bytes >= this.#bytesMax
  }

  /** Reports whether a proposal is large, and would take the memory that is reserved for small ones. */
  takesReserve(sizeBytes: number): boolean {
    const largeBytes = this.#bytes - this.#smallBytes
    return sizeBytes > SMALL_BYTES && largeBytes > 0 && largeBytes + sizeBytes > this.#bytesMax * (1 - SMALL_PART)
  }

  /** Number of proposals that count against the in-flight limit: all but the waiting and the lost ones. */
  get inFlightCount(): number {
    return this.#count - this.waiting.all.count - this.#lostCount
  }

  /** Whether consensus has accepted proposals that are neither applied nor lost. */
  get hasSent(): boolean {
    return this.#sent.length > 0
  }

  /** Bytes of the pending proposals, without those in `waiting`. */
  get releasedBytes(): number {
    return this.#bytes - this.waiting.all.bytes
  }

  /** Whether there are proposals for `handOver` to give to Raft. */
  get hasUnsent(): boolean {
    return this.#unsent.length > 0
  }

  /**
   * Adds a proposal. `id` must be higher than all earlier ones, and `data` must not change afterwards. `durations`
   * records the time until the result, and whether Raft accepted the proposal.
   */
  add(
    id: bigint,
    data: Uint8Array,
    waiter: ProposalWaiter,
    nowMs: number,
    durations?: KindDurations,
    stage: FirstProposalStage = 'unsent',
  ): void {
    const pending = new PendingProposal(id, data, waiter, nowMs, durations)
    this.#byAge.push(pending)
    this.#count++
    this.#bytes += pending.sizeBytes
    if (pending.sizeBytes <= SMALL_BYTES) this.#smallBytes += pending.sizeBytes
    if (stage === 'unsent') return this.#enqueue(pending)
    this.#move(pending, stage)
    this.waiting.add(pending)
  }

  #enqueue(pending: PendingProposal): void {
    this.#move(pending, 'unsent')
    this.#unsent.push(pending)
    this.#enqueued++
  }

  /** Returns the number of unsent proposals that no earlier call has counted. They leave at the head of their queue. */
  takeNewlyUnsent(): number {
    const count = Math.min(this.#enqueued, this.#unsent.length)
    this.#enqueued = 0
    return count
  }

  #move(pending: PendingProposal, to: ProposalStage): void {
    const from = pending.stage
    invariant(NEXT_PROPOSAL_STAGES[from].includes(to), 'a proposal goes from % to %', from, to)
    pending.stage = to
    if (from === 'lost') this.#lostCount--
    else if (from === 'held' || from === 'following') this.waiting.remove(pending, from)
    if (to === 'lost') this.#lostCount++
  }

  /**
   * Passes the next batch of unsent proposals to `propose`, in order of arrival. `propose` returns the only term in
   * which the batch can enter the log, or NO_TERM if that is unknown. If it returns undefined, Raft has refused the
   * batch: the proposals stay queued, and the result is false. A proposal whose size `carries` rejects fails as too
   * large.
   */
  handOver(
    propose: (batch: readonly Uint8Array[]) => Term | undefined,
    carries: (sizeBytes: number) => boolean = anySize,
  ): boolean {
    const batch: PendingProposal[] = []
    for (let left = BATCH_PROPOSALS, bytes = 0; left > 0 && bytes < BATCH_BYTES && this.hasUnsent; left--) {
      const pending = this.#unsent.shift()!
      const { waiter } = pending
      if (waiter === undefined) continue
      bytes += pending.sizeBytes
      if (waiter.canceled === true) this.fail(pending.id, waiter.reason ?? errors.contextCanceled)
      else if (!carries(pending.sizeBytes)) this.fail(pending.id, errors.requestTooLarge)
      else batch.push(pending)
    }
    if (batch.length === 0) return true
    const boundTo = propose(batch.map(({ data }) => data!))
    if (boundTo === undefined) {
      this.#putBack(batch)
      return false
    }
    for (const pending of batch) {
      pending.taken = true
      if (pending.stage !== 'unsent') continue
      pending.boundTo = boundTo
      this.#move(pending, 'sent')
      this.#sent.push(pending)
    }
    return true
  }

  /**
   * Called when the first entry of `term` and all before it are applied. A proposal that could enter the log only in an
   * earlier term, and has no result by now, is certainly lost. It is proposed again.
   */
  onTermStart(term: Term): void {
    const lost: PendingProposal[] = []
    for (let i = 0; i < this.#byAge.length; i++) {
      const pending = this.#byAge.at(i)
      if (pending.waiter === undefined || pending.boundTo === NO_TERM || pending.boundTo >= term) continue
      pending.boundTo = NO_TERM
      this.#move(pending, 'unsent')
      lost.push(pending)
    }
    if (lost.length === 0) return
    this.#putBack(lost)
    for (const pending of this.#sent.drain()) if (pending.stage === 'sent') this.#sent.push(pending)
  }

  /** Notes that proposal `id` is applied, so that it is not proposed again while its result is delayed. */
  onApplied(id: bigint): void {
    const pending = this.#find(id)
    if (pending?.waiter === undefined) return
    pending.boundTo = NO_TERM
    this.#loseBefore(pending)
    this.#move(pending, 'applied')
  }

  /**
   * Marks the proposals that were sent before `applied`, and are still in flight, as lost.
   *
   * Invariant: a proposal in the stage `sent` is in `#sent` exactly once (proposer.test.ts).
   */
  #loseBefore(applied: PendingProposal): void {
    if (applied.stage !== 'sent') return
    for (let next = this.#sent.shift()!; next !== applied; next = this.#sent.shift()!) {
      if (next.stage !== 'sent') continue
      this.#move(next, 'lost')
      this.#lost.push(next)
    }
  }

  /** Called when a snapshot has replaced the state. It may contain any accepted proposal, so none may be repeated. */
  onInstalled(): void {
    for (let i = 0; i < this.#byAge.length; i++) this.#byAge.at(i).boundTo = NO_TERM
  }

  #putBack(batch: readonly PendingProposal[]): void {
    for (let i = batch.length - 1; i >= 0; i--) this.#unsent.unshift(batch[i]!)
  }

  /** Passes the result to the waiter of proposal `id`. Returns false if nobody on this member waits for it. */
  resolve(id: bigint, outcome: ApplyOutcome): boolean {
    const waiter = this.#take(id, true)
    waiter?.onApplied(outcome)
    return waiter !== undefined
  }

  fail(id: bigint, status: Status): void {
    this.#take(id)?.onFailed(status)
  }

  /**
   * Fails proposals that have timed out, and returns their number. `statusOf` chooses the error from the start time and
   * from whether consensus accepted the proposal. A lost proposal times out once its caller has gone, to free its
   * memory.
   */
  expire(nowMs: number, statusOf: (startedMs: number, taken: boolean) => Status): number {
    let expired = 0
    for (let head = this.#byAge.peek(); head !== undefined; head = this.#byAge.peek()) {
      if (nowMs - head.startedMs < this.#timeoutMs) break
      this.fail(head.id, statusOf(head.startedMs, head.taken))
      expired++
    }
    for (let left = Math.min(BATCH_PROPOSALS, this.#lost.length); left > 0; left--) {
      const next = this.#lost.shift()
      if (next?.stage !== 'lost') continue
      if (next.waiter?.canceled === true) {
        this.fail(next.id, statusOf(next.startedMs, true))
        expired++
      } else this.#lost.push(next)
    }
    return expired
  }

  failAll(status: Status): void {
    this.waiting.clear()
    for (const queue of [this.#unsent, this.#sent, this.#lost]) queue.clear()
    for (const pending of this.#byAge.drain()) this.#complete(pending, false)?.onFailed(status)
  }

  #take(id: bigint, isApplied = false): ProposalWaiter | undefined {
    const pending = this.#find(id)
    if (pending === undefined) return undefined
    if (isApplied) this.#loseBefore(pending)
    const waiter = this.#complete(pending, isApplied)
    dropCompleted(this.#byAge)
    dropCompleted(this.#sent)
    if (isApplied) return waiter
    // While there is no leader, nothing else removes failed proposals from these queues.
    dropCompleted(this.#unsent)
    this.waiting.dropCompleted()
    dropCompleted(this.#lost)
    return waiter
  }

  #find(id: bigint): PendingProposal | undefined {
    const queue = this.#byAge
    if (queue.peek()?.id === id) return queue.peek()
    let low = 0
    let high = queue.length
    while (low < high) {
      const middle = (low + high) >> 1
      if (queue.at(middle).id < id) low = middle + 1
      else high = middle
    }
    const found = low < queue.length ? queue.at(low) : undefined
    return found?.id === id ? found : undefined
  }

  /**
   * Completes a proposal and returns its waiter; undefined if it was completed before. Frees waiter and data at once,
   * since the record may stay in the queue for longer.
   */
  #complete(pending: PendingProposal, isApplied: boolean): ProposalWaiter | undefined {
    const { waiter, durations, taken, startedMs } = pending
    if (waiter === undefined) return undefined
    durations?.observe(isApplied || taken, (this.#nowMs() - startedMs) / 1000)
    const isWasted =
      this.waiting.all.count > 0 && taken && (isApplied ? waiter.canceled === true : pending.stage !== 'lost')
    if (isWasted) this.waiting.onWasted()
    this.#move(pending, 'none')
    this.#count--
    this.#bytes -= pending.sizeBytes
    if (pending.sizeBytes <= SMALL_BYTES) this.#smallBytes -= pending.sizeBytes
    pending.waiter = undefined
    pending.data = undefined
    return waiter
  }
}
