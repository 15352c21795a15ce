// Chooses the error for a request that timed out (etcd server/etcdserver/v3_server.go and server.go).

import { type MemberId, NO_MEMBER } from '../../base/index.ts'
import type { Status } from '../../env/index.ts'
import type { Membership } from '../../core/apply/index.ts'
import { errors } from '../../proto/index.ts'
import type { LeaderTracker } from '../consensus/leadership.ts'
import { type LinkActivity, countConnectedSince, isConnectedSince, quorumOf } from '../consensus/connectivity.ts'

export interface TimeoutContext {
  readonly self: MemberId
  /** Id of the leader; NO_MEMBER while none is known. */
  readonly leader: MemberId
  /** Time of this member's last election; -Infinity if there was none. */
  readonly electedMs: number
  readonly electionMs: number
  /** All members, including learners. */
  readonly members: readonly MemberId[]
  readonly links: LinkActivity
  /** Whether this member leads with the claim of a witness, and needs no other member. */
  readonly isAlone?: boolean
}

/** Returns the error for a request that began at `startedMs`. `taken`: consensus had accepted it. */
export function timeoutCause(startedMs: number, taken: boolean, context: TimeoutContext): Status {
  if (!taken) return errors.deadlineExceeded
  const { self, leader, electedMs, electionMs, members, links } = context
  // The request began within two election timeouts before this member's election, so the previous leader may have
  // accepted and lost it.
  if (startedMs > electedMs - 2 * electionMs && startedMs < electedMs) return errors.timeoutLeaderFailure
  return isConnected() ? errors.timeout : errors.timeoutConnectionLost

  function isConnected(): boolean {
    if (leader === NO_MEMBER || context.isAlone === true) return true
    if (leader !== self) return isConnectedSince(links, startedMs, leader)
    return countConnectedSince(links, startedMs, self, members) >= quorumOf(members.length)
  }
}

/** Calls `timeoutCause` with the member's current leader, membership and connections. */
export class TimeoutCauses {
  readonly #options: TimeoutCausesOptions

  constructor(options: TimeoutCausesOptions) {
    this.#options = options
  }

  of(startedMs: number, taken: boolean): Status {
    const { electionTicks, heartbeatMs, leadership, links, membership, self, node } = this.#options
    return timeoutCause(startedMs, taken, {
      self,
      links,
      isAlone: node.isAlone,
      leader: leadership.leader,
      electedMs: leadership.electedMs,
      electionMs: electionTicks * heartbeatMs,
      members: membership.members().map(({ id }) => id),
    })
  }
}

export interface TimeoutCausesOptions {
  readonly self: MemberId
  readonly electionTicks: number
  readonly heartbeatMs: number
  readonly leadership: LeaderTracker
  readonly membership: Membership
  readonly node: { readonly isAlone: boolean }
  readonly links: LinkActivity
}
