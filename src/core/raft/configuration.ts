// Raft's configuration (who votes and who learns) as an immutable value, and its conversion to and from ConfState.

import { invariant, NO_MEMBER } from '../../base/index.ts'
import type { MemberId } from '../../base/index.ts'
import { ConfState } from './pb.ts'

/** Read-only view of etcd's ConfState. */
export interface ConfStateView {
  readonly voters: readonly MemberId[]
  readonly learners: readonly MemberId[]
  readonly votersOutgoing: readonly MemberId[]
  readonly learnersNext: readonly MemberId[]
  readonly autoLeave: boolean
}

/**
 * The voters and learners of a cluster. All lists are sorted by ID. Invariants:
 * - No member of `voters` or `outgoing` is in `learners`.
 * - `learnersNext` are outgoing voters that become learners when the joint configuration is left.
 * - Outside a joint configuration, `outgoing` and `learnersNext` are empty and `autoLeave` is false.
 */
export interface Configuration {
  readonly voters: readonly MemberId[]
  /** The voters of the configuration being left; empty outside a joint configuration. */
  readonly outgoing: readonly MemberId[]
  readonly learners: readonly MemberId[]
  readonly learnersNext: readonly MemberId[]
  /** The leader leaves the joint configuration on its own once it is applied. */
  readonly autoLeave: boolean
}

export const EMPTY_CONFIGURATION: Configuration = {
  voters: [],
  outgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
}

export const isJoint = (members: Configuration): boolean => members.outgoing.length > 0

export const isVoter = (members: Configuration, id: MemberId): boolean =>
  members.voters.includes(id) || members.outgoing.includes(id)

/** Returns all members, each once, ascending. */
export const allMembers = (members: Configuration): MemberId[] =>
  sortedMemberIds(new Set([...members.voters, ...members.outgoing, ...members.learners]))

/** Returns the voters of both halves, each once, ascending. */
export const allVoters = (members: Configuration): MemberId[] =>
  sortedMemberIds(new Set([...members.voters, ...members.outgoing]))

/** @throws InvariantViolation when the state contradicts itself. */
export const configurationOf = (state: ConfStateView): Configuration => checkedConfiguration(draftOf(state))

export const confStateOf = (members: Configuration): ConfState => {
  const state = new ConfState()
  state.voters = [...members.voters]
  state.learners = [...members.learners]
  state.votersOutgoing = [...members.outgoing]
  state.learnersNext = [...members.learnersNext]
  state.autoLeave = members.autoLeave
  return state
}

/**
 * Returns `members` after checking the invariants above.
 * @throws InvariantViolation
 */
export const checkedConfiguration = (members: Configuration): Configuration => {
  const error = contradiction(members)
  invariant(error === undefined, 'membership: %', error)
  return members
}

/**
 * Validates an untrusted configuration, such as that of a snapshot. Returns the problem, or undefined if it is valid.
 */
export const configurationError = (state: ConfStateView): string | undefined =>
  state.voters.length === 0 ? 'no voters' : contradiction(draftOf(state))

const draftOf = (state: ConfStateView): Configuration => ({
  voters: sortedMemberIds(state.voters),
  outgoing: sortedMemberIds(state.votersOutgoing),
  learners: sortedMemberIds(state.learners),
  learnersNext: sortedMemberIds(state.learnersNext),
  autoLeave: state.autoLeave,
})

const contradiction = (members: Configuration): string | undefined => {
  const { voters, outgoing, learners, learnersNext } = members
  for (const ids of [voters, outgoing, learners, learnersNext]) {
    if (new Set(ids).size !== ids.length) return 'a member is named twice'
    if (ids.includes(NO_MEMBER)) return 'member 0 is named'
  }
  if (learners.some((id) => isVoter(members, id))) return 'a learner is a voter'
  if (learnersNext.some((id) => !outgoing.includes(id) || voters.includes(id)))
    return 'a future learner is no leaving voter'
  if (!isJoint(members) && (learnersNext.length > 0 || members.autoLeave))
    return 'joint state outside a joint configuration'
  return undefined
}

/** Returns a sorted copy; ids compare as unsigned integers and duplicates stay. */
export const sortedMemberIds = (ids: Iterable<MemberId>): MemberId[] =>
  [...ids].sort((a, b) => (a < b ? -1 : a > b ? 1 : 0))
