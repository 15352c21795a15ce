// Rare events worth a log line, a metric or a check; there is none per message or entry.

import type { Index, MemberId, Term } from '../../base/index.ts'
import type { ConfState } from './pb.ts'
import type { ClaimCause } from './witness-types.ts'

export type Role = 'follower' | 'preCandidate' | 'candidate' | 'leader'

/** `gone`: the leader's process has ended. `silent`: it has had no contact with a quorum for an election timeout. */
export type SuspicionCause = 'gone' | 'silent'

export type RaftEvent =
  | { readonly kind: 'role'; readonly role: Role; readonly term: Term; readonly leader: MemberId }
  | { readonly kind: 'voteGranted'; readonly to: MemberId; readonly term: Term; readonly preVote: boolean }
  | { readonly kind: 'voteRejected'; readonly to: MemberId; readonly term: Term; readonly preVote: boolean }
  /** A vote request was ignored because a leader was heard from recently. */
  | { readonly kind: 'voteIgnoredInLease'; readonly from: MemberId; readonly term: Term }
  /** A quorum would vote for this follower, which now campaigns. */
  | { readonly kind: 'suspicionShared'; readonly leader: MemberId; readonly cause: SuspicionCause }
  | { readonly kind: 'quorumLost'; readonly term: Term }
  | { readonly kind: 'entriesReplaced'; readonly from: Index; readonly through: Index }
  | { readonly kind: 'snapshotSent'; readonly to: MemberId; readonly index: Index }
  | { readonly kind: 'snapshotRestored'; readonly index: Index }
  | { readonly kind: 'snapshotRefused'; readonly index: Index }
  | { readonly kind: 'windowFull'; readonly to: MemberId }
  | { readonly kind: 'readParked' }
  | { readonly kind: 'readDropped' }
  | { readonly kind: 'proposalDropped'; readonly reason: ProposalDropReason }
  | { readonly kind: 'confChangeRefused'; readonly reason: ConfChangeRefusal }
  | { readonly kind: 'membership'; readonly confState: ConfState }
  | { readonly kind: 'transfer'; readonly target: MemberId; readonly phase: 'started' | 'timeoutNow' | 'aborted' }
  | { readonly kind: 'malformedMessage'; readonly from: MemberId; readonly type: number }
  /**
   * `lost`: the record no longer names this member, which was alone. `resigned`: this leader's log has stalled.
   * `replaces`: this leader overwrites a record that somebody else has written.
   */
  | { readonly kind: 'witness'; readonly step: 'released' | 'lost' | 'resigned' }
  | { readonly kind: 'witness'; readonly step: 'claimed'; readonly cause: ClaimCause }

export type ConfChangeRefusal = 'pending' | 'joint' | 'not joint' | 'alone'

export type ProposalDropReason =
  | 'no leader'
  | 'not a member'
  | 'transfer'
  | 'another term'
  | 'uncommitted limit'
  | 'malformed'

export interface RaftTracer {
  trace(event: RaftEvent): void
}
