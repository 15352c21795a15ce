// Checks of --strict-reconfig-check, made before a membership change is proposed, so that no single change costs the
// cluster its quorum (etcd server/etcdserver/server.go). Connections are those of the member that received the call.

import type { Membership } from '../../core/apply/index.ts'
import { type MemberId, hexId } from '../../base/index.ts'
import type { Logger, Status } from '../../env/index.ts'
import { type MemberRecord, errors } from '../../proto/index.ts'
import { type LinkActivity, countConnectedSince, quorumOf } from '../consensus/connectivity.ts'

/** Minimum age of a healthy connection. */
const HEALTH_INTERVAL_MS = 5000

export interface ReconfigCheckInput {
  readonly self: MemberId
  readonly membership: Membership
  readonly links: LinkActivity
  readonly nowMs: number
  readonly logger: Logger
  /** Whether this member leads with the claim of a witness, and so is a quorum by itself. */
  readonly isAlone?: boolean
}

export const votersOf = (membership: Pick<Membership, 'members'>): MemberRecord[] =>
  membership.members().filter(({ isLearner }) => !isLearner)

/** Counts started members: a member publishes its name when it starts. */
const startedOf = (members: readonly MemberRecord[]): number => members.filter(({ name }) => name !== '').length

const connectedOf = ({ links, nowMs, self }: ReconfigCheckInput, members: readonly MemberRecord[]): number =>
  countConnectedSince(
    links,
    nowMs - HEALTH_INTERVAL_MS,
    self,
    members.map(({ id }) => id),
  )

/** Formats members as `name (ID, peer URLs)`, for messages to operators. */
export const describeMembers = (members: readonly MemberRecord[]): string =>
  members.map(({ id, name, peerUrls }) => `${name} (${hexId(id)}, ${peerUrls.join()})`.trimStart()).join(' and ')

/** Returns those of `members` that this member has not been connected to for long enough. */
export const membersWithoutStableLink = (members: readonly MemberRecord[], input: ReconfigCheckInput): MemberRecord[] =>
  members.filter((member) => connectedOf(input, [member]) === 0)

/** Logs why a change of member `id` is refused, and returns `status`. */
function refuse(
  { self, logger }: ReconfigCheckInput,
  change: 'add' | 'remove' | 'promote',
  id: MemberId,
  status: Status,
  message: string,
): Status {
  logger.warn(message, {
    'local-member-id': hexId(self),
    [`requested-member-${change}`]: hexId(id),
    error: status.message,
  })
  return status
}

/** Returns undefined if the member may be added. The new quorum must exist without it, since it has not started. */
export function mayAdd(member: MemberRecord, input: ReconfigCheckInput): Status | undefined {
  const voters = votersOf(input.membership)
  if (member.isLearner && input.isAlone === true) return undefined
  const started = startedOf(voters)
  // A single member may always add a second one. Restored clusters grow that way.
  const isSecond = started === 1 && voters.length === 1
  if (!member.isLearner && !isSecond && started < quorumOf(voters.length + 1)) {
    const message = 'rejecting member add request; not enough healthy members'
    return refuse(input, 'add', member.id, errors.notEnoughStarted, message)
  }
  if (voters.length !== 1 && connectedOf(input, voters) < quorumOf(voters.length + 1)) {
    const message =
      'rejecting member add request; local member has not been connected to majority peers, reconfigure breaks active quorum'
    return refuse(input, 'add', member.id, errors.unhealthy, message)
  }
  return undefined
}

export function mayRemove(id: MemberId, input: ReconfigCheckInput): Status | undefined {
  const { membership, links, self } = input
  // Learners do not count for a quorum.
  if (membership.get(id)?.isLearner === true) return undefined
  const voters = votersOf(membership)
  const left = voters.filter((voter) => voter.id !== id)
  if (startedOf(left) < quorumOf(left.length)) {
    const message = 'rejecting member remove request; not enough healthy members'
    return refuse(input, 'remove', id, errors.notEnoughStarted, message)
  }
  // Removing an unreachable member is safe: it contributes nothing to the current quorum.
  if (id !== self && links.activeSinceMs(id) === undefined) return undefined
  if (connectedOf(input, voters) - 1 < 1 + Math.floor((voters.length - 1) / 2)) {
    const message =
      'rejecting member remove request; local member has not been connected to all peers, reconfigure breaks active quorum'
    return refuse(input, 'remove', id, errors.unhealthy, message)
  }
  return undefined
}

/** Returns undefined when the learner may be promoted. It counts as a started voter. */
export function mayPromote(id: MemberId, input: ReconfigCheckInput): Status | undefined {
  const voters = votersOf(input.membership)
  if (startedOf(voters) + 1 >= quorumOf(voters.length + 1)) return undefined
  const message = 'rejecting member promote request; not enough healthy members'
  return refuse(input, 'promote', id, errors.notEnoughStarted, message)
}

/**
 * Checks that a member that lost its data may be replaced: it is unreachable, and the others have a quorum without it.
 * Applies even without `--strict-reconfig-check`, since no operator decides this change.
 */
export function mayReplace(id: MemberId, input: ReconfigCheckInput): Status | undefined {
  const { links, self, logger } = input
  const isActive = id === self || links.activeSinceMs(id) !== undefined
  if (!isActive && whyNotReplace(id, input) === undefined) return undefined
  logger.warn('rejecting member replace request; the member is active, or the others have no quorum without it', {
    'local-member-id': hexId(self),
    'requested-member-replace': hexId(id),
    'is-active': isActive,
  })
  return errors.unhealthy
}

/** Returns undefined when the voters have a quorum without the member. With `isTooFew`, no connection would help. */
export function whyNotReplace(id: MemberId, input: ReconfigCheckInput): { why: string; isTooFew: boolean } | undefined {
  const voters = votersOf(input.membership)
  const others = voters.filter((voter) => voter.id !== id)
  const missing = quorumOf(voters.length) - connectedOf(input, others)
  if (missing <= 0 || input.isAlone === true) return undefined
  if (others.length < quorumOf(voters.length))
    return { why: 'the other voters are too few for a quorum', isTooFew: true }
  const why = `for a quorum, ${missing} of ${describeMembers(membersWithoutStableLink(others, input))} must be connected for 5 s`
  return { why, isTooFew: false }
}

/** Returns how many of the voters must be connected for a promotion. See `whyNotVoter`. */
export const votersNeededForPromotion = (voters: number): number => (voters === 1 ? 1 : quorumOf(voters + 1))

/**
 * Returns why promoting a learner would weaken the quorum, or undefined. With an odd number of voters, one more
 * enlarges the quorum. The existing voters must then reach it alone, because the new one could fail at once. A cluster
 * with one voter is exempt, or it could never grow.
 */
export function whyNotVoter(id: MemberId, input: ReconfigCheckInput): string | undefined {
  const voters = votersOf(input.membership)
  const needed = votersNeededForPromotion(voters.length)
  const isLarger = needed > quorumOf(voters.length)
  const unsteady = [
    ...membersWithoutStableLink([input.membership.get(id)!], input),
    ...(isLarger && connectedOf(input, voters) < needed ? membersWithoutStableLink(voters, input) : []),
  ]
  return unsteady.length === 0 ? undefined : `${describeMembers(unsteady)} must be connected for 5 s first`
}
