// Configuration changes on their way through the log. They are rare, so they are not batched. Like other proposals they
// wait for a leader, time out with a cause, and are answered with the result of applying them.

import type { ConfigDecision } from '../../core/apply/index.js'
import { NO_MEMBER, NO_TERM, type Term } from '../../base/index.js'
import type { Clock, Status } from '../../env/index.js'
import { type MemberRecord, errors, raftpb } from '../../proto/index.js'
import type { LeaderTracker } from '../consensus/leadership.js'
import type { RaftDriver } from '../consensus/raft-driver.js'
import type { RequestIds } from '../inflight/request-ids.js'
import type { TimeoutCauses } from '../inflight/timeout-cause.js'

/** Maximum of pending changes; more are refused. */
const CHANGES_MAX = 1000

export type ConfChangeOutcome =
  | { readonly kind: 'ok'; readonly members: readonly MemberRecord[] }
  | { readonly kind: 'refused'; readonly status: Status }

interface PendingChange {
  readonly change: raftpb.ConfChange
  readonly startedMs: number
  readonly settle: (outcome: ConfChangeOutcome) => void
  /** Whether consensus has accepted the change. */
  taken: boolean
  isUnsent: boolean
  /** Term in which consensus accepted it, as for other proposals. */
  boundTo: Term
}

/**
 * Consensus replaces a change by an empty entry while an earlier one is not applied yet. Such a change looks like a
 * lost one: it is proposed again in the next term, or times out.
 */
export class ConfigProposals {
  readonly #clock: Clock
  readonly #ids: Pick<RequestIds, 'next'>
  readonly #timeoutMs: number
  readonly #leadership: Pick<LeaderTracker, 'leader'>
  readonly #driver: Pick<RaftDriver, 'proposeConfChange'>
  readonly #causes: Pick<TimeoutCauses, 'of'>
  /** Pending changes by id, in order of arrival and thus of expiry. */
  readonly #pending = new Map<bigint, PendingChange>()
  /** Applied changes that are not answered yet. */
  #decided: { readonly pending: PendingChange; readonly outcome: ConfChangeOutcome }[] = []
  #closed = false

  constructor(options: {
    clock: Clock
    ids: Pick<RequestIds, 'next'>
    timeoutMs: number
    leadership: Pick<LeaderTracker, 'leader'>
    driver: Pick<RaftDriver, 'proposeConfChange'>
    causes: Pick<TimeoutCauses, 'of'>
  }) {
    this.#clock = options.clock
    this.#ids = options.ids
    this.#timeoutMs = options.timeoutMs
    this.#leadership = options.leadership
    this.#driver = options.driver
    this.#causes = options.causes
  }

  get count(): number {
    return this.#pending.size
  }

  /** `change` is owned; its id is set here. Returns the members right after the change. Never rejects. */
  submit(change: raftpb.ConfChange): Promise<ConfChangeOutcome> {
    if (this.#closed) return Promise.resolve(refusedBy(errors.stopped))
    if (this.#pending.size >= CHANGES_MAX) return Promise.resolve(refusedBy(errors.tooManyRequests))
    const id = this.#ids.next()
    change.id = id
    return new Promise((settle) => {
      this.#pending.set(id, {
        change,
        startedMs: this.#clock.monotonicMs(),
        settle,
        taken: false,
        isUnsent: true,
        boundTo: NO_TERM,
      })
      this.flush()
    })
  }

  /** Proposes again the changes that consensus has not accepted. */
  flush(): void {
    if (this.#closed) return
    for (const pending of [...this.#pending.values()]) {
      if (!pending.isUnsent) continue
      if (this.#leadership.leader === NO_MEMBER) return
      const boundTo = this.#driver.proposeConfChange(pending.change)
      if (boundTo === undefined) continue
      pending.taken = true
      pending.isUnsent = false
      pending.boundTo = boundTo
    }
  }

  /** See `PendingProposals.onTermStart`. */
  onTermStart(term: Term): void {
    for (const pending of this.#pending.values()) {
      if (pending.boundTo !== NO_TERM && pending.boundTo < term) {
        pending.boundTo = NO_TERM
        pending.isUnsent = true
      }
    }
  }

  /** The state was replaced by a snapshot, which may contain any accepted change. */
  onInstalled(): void {
    for (const pending of this.#pending.values()) pending.boundTo = NO_TERM
  }

  /** A change was applied or rejected; `members` are the current ones. */
  onDecided({ id }: raftpb.ConfChange, decision: ConfigDecision, members: readonly MemberRecord[]): void {
    const pending = this.#pending.get(id)
    if (pending === undefined) return
    this.#pending.delete(id)
    const outcome: ConfChangeOutcome =
      decision.kind === 'accepted' ? { kind: 'ok', members } : { kind: 'refused', status: decision.status }
    this.#decided.push({ pending, outcome })
  }

  /**
   * Answers applied changes once consensus knows the applied index. Answered earlier, a client could have its next
   * change refused.
   */
  onAdvanced(): void {
    if (this.#decided.length === 0) return
    const decided = this.#decided
    this.#decided = []
    for (const { pending, outcome } of decided) pending.settle(outcome)
  }

  /** Fails changes that have timed out and proposes the waiting ones again. Returns the number of failed ones. */
  tick(nowMs: number): number {
    let expired = 0
    for (const [id, { startedMs, taken, settle }] of this.#pending) {
      if (nowMs - startedMs < this.#timeoutMs) break
      this.#pending.delete(id)
      settle(refusedBy(this.#causes.of(startedMs, taken)))
      expired++
    }
    this.flush()
    return expired
  }

  close(): void {
    this.#closed = true
    this.onAdvanced()
    for (const { settle } of this.#pending.values()) settle(refusedBy(errors.stopped))
    this.#pending.clear()
  }
}

const refusedBy = (status: Status): ConfChangeOutcome => ({ kind: 'refused', status })
