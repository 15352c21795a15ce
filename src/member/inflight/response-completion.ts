// A waiter that completes the response of an applied write: it reads the ranges and previous values that the client
// asked for. It exists only on the member where the client waits, so other members and replays skip those reads.

import { type AppliedResponse, type ApplyOutcome, successOutcome } from '../../core/apply/index.ts'
import type { Status } from '../../env/index.ts'
import type { etcdserverpb } from '../../proto/index.ts'
import type { ProposalWaiter, ResultWaiter } from '../api.ts'
import type { Reads } from '../reads.ts'

/** Reports whether the response to `request` may need values from the store: ranges, or previous values. */
export const responseMayNeedReads = ({ txn, put, deleteRange }: etcdserverpb.InternalRaftRequest): boolean =>
  txn !== undefined || put?.prevKv === true || deleteRange?.prevKv === true

export class ResponseCompletion implements ProposalWaiter, ResultWaiter<AppliedResponse> {
  readonly #reads: Pick<Reads, 'complete'>
  readonly #waiter: ProposalWaiter

  constructor(reads: Pick<Reads, 'complete'>, waiter: ProposalWaiter) {
    this.#reads = reads
    this.#waiter = waiter
  }

  get canceled(): boolean {
    return this.#waiter.canceled === true
  }

  get peer(): string | undefined {
    return this.#waiter.peer
  }

  onApplied(outcome: ApplyOutcome): void {
    const { response, reads } = outcome
    if (response === undefined || reads === undefined) this.#waiter.onApplied(outcome)
    else this.#reads.complete(response, reads, this)
  }

  onResult(response: AppliedResponse): void {
    this.#waiter.onApplied(successOutcome(response))
  }

  onFailed(status: Status): void {
    this.#waiter.onFailed(status)
  }
}
