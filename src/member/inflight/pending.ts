// The record of a proposal without a result, and its stages. pending-proposals.ts explains them.

import { NO_TERM, type RingQueue, type Term } from '../../base/index.ts'
import type { ProposalWaiter } from '../api.ts'
import type { KindDurations } from './request-durations.ts'

/**
 * First stage of a proposal. `unsent`: it goes to Raft with the next batch. `held`: it adds data, and waits for the
 * in-flight limit or for space. `following`: it adds none, and waits only because earlier writes of its connection do.
 */
export type FirstProposalStage = 'held' | 'following' | 'unsent'
export type ProposalStage = FirstProposalStage | 'sent' | 'lost' | 'applied' | 'none'

/**
 * Allowed transitions. `applied` can follow any pending stage, since the log decides it: an entry from before a restart
 * may have the same id.
 */
export const NEXT_PROPOSAL_STAGES: Readonly<Record<ProposalStage, readonly ProposalStage[]>> = {
  none: ['unsent', 'held', 'following'],
  held: ['unsent', 'none', 'applied'],
  following: ['unsent', 'none', 'applied'],
  unsent: ['sent', 'none', 'applied'],
  sent: ['none', 'applied', 'lost', 'unsent'],
  lost: ['none', 'applied', 'unsent'],
  applied: ['none', 'applied'],
}

export class PendingProposal {
  readonly id: bigint
  readonly startedMs: number
  readonly sizeBytes: number
  readonly durations: KindDurations | undefined
  /** Receiver of the result; undefined once it has been called. */
  waiter: ProposalWaiter | undefined
  /** Encoded request, kept until the waiter is called because it may have to be proposed again. */
  data: Uint8Array | undefined
  /** Whether Raft has ever accepted this proposal. */
  taken = false
  /** Term in which consensus accepted it. NO_TERM: it must not be proposed again. */
  boundTo: Term = NO_TERM
  /** `none` before it is added, and once it is completed. */
  stage: ProposalStage = 'none'
  /** Address of the client's connection. Set only if the proposal had to wait. */
  peer: string | undefined = undefined

  constructor(
    id: bigint,
    data: Uint8Array,
    waiter: ProposalWaiter,
    startedMs: number,
    durations: KindDurations | undefined,
  ) {
    this.id = id
    this.startedMs = startedMs
    this.sizeBytes = data.length
    this.durations = durations
    this.waiter = waiter
    this.data = data
  }
}

/** Drops the completed proposals at the head of a queue. Others reach the head within one request timeout. */
export function dropCompleted(queue: RingQueue<PendingProposal>): void {
  while (queue.length > 0 && queue.peek()!.waiter === undefined) queue.shift()
}
