// Membership changes proposed by the simulator.

import { index as toIndex, memberId } from '#src/base/index.ts'
import type { MemberId, Term } from '#src/base/index.ts'
import type { SeededRandom } from '#support/base.ts'
import { encodeConfChange } from '#src/core/raft/index.ts'
import { ConfChangeSingle, ConfChangeTransition, ConfChangeType, ConfChangeV2, Entry } from '#src/core/raft/pb.ts'
import type { ConfState } from '#src/core/raft/pb.ts'

/** The first entries of a cluster, which add its members, committed in term 1 before any member runs. */
export const bootstrapEntries = (voters: readonly MemberId[], learners: readonly MemberId[]): Entry[] =>
  [...voters, ...learners].map((id, i) => {
    const single = new ConfChangeSingle()
    single.nodeId = id
    single.type = i < voters.length ? ConfChangeType.ConfChangeAddNode : ConfChangeType.ConfChangeAddLearnerNode
    const change = new ConfChangeV2()
    change.changes = [single]
    const entry = new Entry()
    entry.term = 1 as Term
    entry.index = toIndex(i + 1)
    entry.type = encodeConfChange(change).type
    entry.data = encodeConfChange(change).data
    return entry
  })

/** Draws a change of one to three operations, valid or not; `addMember` starts a new member while the limit allows. */
export const drawChange = (
  random: SeededRandom,
  confState: ConfState,
  addMember: () => MemberId | undefined,
): ConfChangeV2 => {
  const change = new ConfChangeV2()
  if (confState.votersOutgoing.length > 0 && random.chance(70)) return change // leaves the joint configuration
  const replaced = random.chance(10) && confState.voters.length > 1 ? addMember() : undefined
  if (replaced !== undefined) {
    // Replaces a member that lost its disk by one with a new id, in one step.
    change.changes = [
      operation(ConfChangeType.ConfChangeRemoveNode, random.pick(confState.voters)),
      operation(ConfChangeType.ConfChangeAddNode, replaced),
    ]
    return change
  }
  const count = random.pick([1, 1, 1, 2, 3])
  for (let n = 0; n < count; n++) change.changes.push(drawOperation(random, confState, addMember))
  change.transition = random.pick([
    ConfChangeTransition.ConfChangeTransitionAuto,
    ConfChangeTransition.ConfChangeTransitionAuto,
    ConfChangeTransition.ConfChangeTransitionJointImplicit,
    ConfChangeTransition.ConfChangeTransitionJointExplicit,
  ])
  return change
}

/** Draws a change that keeps the number of voters near two. Like a server, it never makes a learner of a voter. */
export const drawChangeOfPair: typeof drawChange = (random, { voters, learners }, addMember) => {
  const { ConfChangeAddNode, ConfChangeAddLearnerNode, ConfChangeRemoveNode, ConfChangeUpdateNode } = ConfChangeType
  const draw = (): ConfChangeSingle => {
    if (voters.length > 2 || (voters.length === 2 && random.chance(25)))
      return operation(ConfChangeRemoveNode, random.pick(voters))
    if (learners.length > 0) return operation(random.pick([ConfChangeAddNode, ConfChangeRemoveNode]), learners[0]!)
    const added = random.chance(90) ? addMember() : undefined
    if (added === undefined) return operation(ConfChangeUpdateNode, voters[0] ?? memberId(1n))
    return operation(random.chance(70) ? ConfChangeAddNode : ConfChangeAddLearnerNode, added)
  }
  return Object.assign(new ConfChangeV2(), { changes: [draw()] })
}

const drawOperation = (
  random: SeededRandom,
  { voters, learners }: ConfState,
  addMember: () => MemberId | undefined,
): ConfChangeSingle => {
  const kind = random.below(4)
  const added = kind === 0 ? addMember() : undefined
  if (added !== undefined) {
    const asVoter = random.chance(50)
    return operation(asVoter ? ConfChangeType.ConfChangeAddNode : ConfChangeType.ConfChangeAddLearnerNode, added)
  }
  if (kind === 1 && learners.length > 0) return operation(ConfChangeType.ConfChangeAddNode, random.pick(learners))
  if (kind === 2 && voters.length > 1) return operation(ConfChangeType.ConfChangeAddLearnerNode, random.pick(voters))
  if (voters.length > 1) return operation(ConfChangeType.ConfChangeRemoveNode, random.pick([...voters, ...learners]))
  return operation(ConfChangeType.ConfChangeUpdateNode, voters[0] ?? memberId(1n))
}

const operation = (type: number, id: MemberId): ConfChangeSingle => {
  const single = new ConfChangeSingle()
  single.type = type
  single.nodeId = id
  return single
}
