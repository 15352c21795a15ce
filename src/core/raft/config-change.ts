// Applies a committed configuration change to a configuration (Raft thesis 4.1 and 4.3; etcd-io/raft
// confchange/confchange.go).

import { NO_MEMBER } from '../../base/index.ts'
import type { MemberId } from '../../base/index.ts'
import { sortedMemberIds, checkedConfiguration, isJoint } from './configuration.ts'
import type { Configuration } from './configuration.ts'
import { ConfChangeSingle, ConfChangeTransition, ConfChangeType, ConfChangeV2 } from './pb.ts'
import type { ConfChange } from './pb.ts'

/** A change that cannot be applied to the configuration. It is returned, not thrown: a proposal may hold anything. */
interface InvalidChange {
  readonly kind: 'invalid'
  readonly reason: string
}
export type ChangeOutcome = { readonly kind: 'changed'; readonly members: Configuration } | InvalidChange

const invalid = (reason: string): InvalidChange => ({ kind: 'invalid', reason })

/** Converts a ConfChange, which has one operation, to the equivalent ConfChangeV2. */
export const toConfChangeV2 = (change: ConfChange | ConfChangeV2): ConfChangeV2 => {
  if ('changes' in change) return change
  const single = new ConfChangeSingle()
  single.type = change.type
  single.nodeId = change.nodeId
  const v2 = new ConfChangeV2()
  v2.changes = [single]
  v2.context = change.context
  return v2
}

/** True for an empty list with the automatic transition, which leaves the joint configuration. */
export const leavesJointConfig = (change: ConfChangeV2): boolean =>
  change.changes.length === 0 && change.transition === ConfChangeTransition.ConfChangeTransitionAuto

/** True for a change that needs a joint configuration: more than one operation, or an explicit transition. */
export const entersJointConfig = (change: ConfChangeV2): boolean =>
  change.changes.length > 1 || change.transition !== ConfChangeTransition.ConfChangeTransitionAuto

/** Returns the other voter if `self` is one of exactly two, and otherwise NO_MEMBER. */
export const partnerOf = ({ voters, outgoing }: Configuration, self: MemberId): MemberId => {
  if (voters.length !== 2 || outgoing.length > 0) return NO_MEMBER
  return voters[0] === self ? voters[1]! : voters[1] === self ? voters[0]! : NO_MEMBER
}

/** Whether a change may alter the two voters in another way than by removing `partner`. A malformed one may. */
export const endsPair = (change: ConfChangeV2 | undefined, self: MemberId, partner: MemberId): boolean => {
  if (change === undefined || leavesJointConfig(change) || entersJointConfig(change)) return true
  const { type, nodeId } = change.changes[0]!
  if (type === ConfChangeType.ConfChangeUpdateNode) return false
  if (type === ConfChangeType.ConfChangeRemoveNode) return nodeId === self
  return type !== ConfChangeType.ConfChangeAddLearnerNode || nodeId === self || nodeId === partner
}

export const changeConfiguration = (members: Configuration, change: ConfChangeV2): ChangeOutcome => {
  if (leavesJointConfig(change)) return leaveJoint(members)
  if (entersJointConfig(change)) {
    const autoLeave = change.transition !== ConfChangeTransition.ConfChangeTransitionJointExplicit
    return enterJoint(members, change.changes, autoLeave)
  }
  return changeSimply(members, change.changes)
}

/**
 * Enters a joint configuration. The current voters become its outgoing half; the changes apply to the incoming half.
 */
const enterJoint = (
  members: Configuration,
  changes: readonly ConfChangeSingle[],
  autoLeave: boolean,
): ChangeOutcome => {
  if (isJoint(members)) return invalid('the configuration is already joint')
  if (members.voters.length === 0) return invalid('a configuration without voters cannot become joint')
  const draft = new Draft(members)
  draft.outgoing = new Set(members.voters)
  draft.autoLeave = autoLeave
  return draft.applyAll(changes)
}

/** Drops the outgoing half; voters that were demoted meanwhile become learners. */
const leaveJoint = (members: Configuration): ChangeOutcome => {
  if (!isJoint(members)) return invalid('the configuration is not joint')
  return {
    kind: 'changed',
    members: checkedConfiguration({
      voters: members.voters,
      outgoing: [],
      learners: sortedMemberIds([...members.learners, ...members.learnersNext]),
      learnersNext: [],
      autoLeave: false,
    }),
  }
}

/** Changes the voters by at most one, so that every old quorum meets every new one. */
const changeSimply = (members: Configuration, changes: readonly ConfChangeSingle[]): ChangeOutcome => {
  if (isJoint(members)) return invalid('a simple change cannot be applied to a joint configuration')
  const outcome = new Draft(members).applyAll(changes)
  if (outcome.kind === 'changed' && countDifferingMembers(members.voters, outcome.members.voters) > 1) {
    return invalid('more than one voter changes without a joint configuration')
  }
  return outcome
}

/** Counts members that are in exactly one of two lists. */
export const countDifferingMembers = (a: readonly MemberId[], b: readonly MemberId[]): number =>
  a.filter((id) => !b.includes(id)).length + b.filter((id) => !a.includes(id)).length

/** A configuration while changes are applied to it. */
class Draft {
  readonly voters: Set<MemberId>
  outgoing: ReadonlySet<MemberId>
  readonly learners: Set<MemberId>
  readonly learnersNext: Set<MemberId>
  autoLeave: boolean

  constructor(members: Configuration) {
    this.voters = new Set(members.voters)
    this.outgoing = new Set(members.outgoing)
    this.learners = new Set(members.learners)
    this.learnersNext = new Set(members.learnersNext)
    this.autoLeave = members.autoLeave
  }

  applyAll(changes: readonly ConfChangeSingle[]): ChangeOutcome {
    for (const { type, nodeId } of changes) {
      // Member 0 marks an operation that the application refused when it applied the entry.
      if (nodeId === NO_MEMBER) continue
      switch (type) {
        case ConfChangeType.ConfChangeAddNode:
          this.#forget(nodeId)
          this.voters.add(nodeId)
          break
        case ConfChangeType.ConfChangeAddLearnerNode:
          this.#forget(nodeId)
          if (this.outgoing.has(nodeId)) this.learnersNext.add(nodeId)
          else this.learners.add(nodeId)
          break
        case ConfChangeType.ConfChangeRemoveNode:
          this.#forget(nodeId)
          break
        case ConfChangeType.ConfChangeUpdateNode:
          break
        default:
          return invalid(`unknown kind of configuration change ${String(type)}`)
      }
    }
    if (this.voters.size === 0) return invalid('the change removes all voters')
    return {
      kind: 'changed',
      members: checkedConfiguration({
        voters: sortedMemberIds(this.voters),
        outgoing: sortedMemberIds(this.outgoing),
        learners: sortedMemberIds(this.learners),
        learnersNext: sortedMemberIds(this.learnersNext),
        autoLeave: this.autoLeave,
      }),
    }
  }

  #forget(id: MemberId): void {
    this.voters.delete(id)
    this.learners.delete(id)
    this.learnersNext.delete(id)
  }
}
