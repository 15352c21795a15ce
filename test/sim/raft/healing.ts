// Phase two: faults end, and the whole cluster, or only a quorum, must make progress.

import { index as toIndex } from '#src/base/index.ts'
import type { Index, MemberId } from '#src/base/index.ts'
import { EntryType, MessageType } from '#src/core/raft/pb.ts'
import type { Entry, Message } from '#src/core/raft/pb.ts'
import { allOf } from './member.ts'
import type { SimMember } from './member.ts'
import { direction } from './network.ts'
import { Violation } from './oracle.ts'
import { shuffled } from './partitions.ts'
import { holdsQuorum } from './quorums.ts'
import type { World } from './world.ts'

/**
 * Number of election timeouts within which the healthy part must have a leader that has committed an entry. Without
 * pre-vote, and when only the longest log of an exact quorum can win, each round may fail with a probability of two
 * thirds: with a smaller number seeds would fail by chance.
 */
const LEADER_WITHIN = 100
/**
 * Number of further election timeouts within which every healthy member must hold a new entry; the leader may still
 * remove itself first.
 */
const CONVERGED_WITHIN = 20

export const heal = (world: World): void => {
  world.healed = true
  // Run paused members too: state in their memory, such as a membership change, will be sent later.
  for (const member of world.members.values()) if (member.up) world.act(member, () => undefined)
  const healthy = (world.options.healQuorumOnly ? chooseQuorum(world) : undefined) ?? everyone(world)
  const isPartial = healthy.length < everyone(world).length
  if (isPartial) world.count('only a quorum was healed')
  isolate(world, healthy, isPartial)
  for (const member of healthy) {
    member.pausedUntil = 0
    if (member.up && (member.isStopping || member.store !== 0)) world.crash(member)
    if (!member.up) world.restart(member)
  }
  reportLostSnapshots(world)

  const { electionTicks } = world.options
  let tick = 0
  while (!leaderHasCommitted(world, healthy)) {
    if (tick++ > LEADER_WITHIN * electionTicks) throw new Violation('liveness: no leader commits in its term')
    passTick(world, tick)
  }
  world.count('healed')
  const goal = toIndex(world.oracle.maxApplied + 1)
  let hasRead = false
  let led = 0
  let leaderless = 0
  for (; led < CONVERGED_WITHIN * electionTicks && leaderless < LEADER_WITHIN * electionTicks; tick++) {
    const leader = newestLeader(healthy)
    if (leader === undefined) leaderless++
    else {
      led++
      if (isDone(leader, healthy, goal) && hasRead) return isPartial ? undefined : surviveWithWitness(world, leader)
      if (!hasRead) world.read(leader)
      hasRead = true
      world.propose(leader)
      settle(world)
    }
    passTick(world, tick)
  }
  throw new Violation(`liveness: no progress within ${CONVERGED_WITHIN} healthy election timeouts`)
}

/** Two voters with a witness must become protected. Then either is lost, and the other must commit alone. */
const surviveWithWitness = (world: World, leader: SimMember): void => {
  const { hasWitness, electionTicks } = world.options
  const { voters } = leader.node.confState()
  const isPair = (): boolean => leader.node.confState().voters.join() === voters.join() && voters.length === 2
  if (!hasWitness || !isPair()) return
  const pair = shuffled(world.random, voters).map((id) => world.members.get(id)!)
  const passUntil = (what: string, isReached: () => boolean): void => {
    for (let tick = 0; isPair() && !isReached(); tick++) {
      const states = pair.map(({ node }) => node.witnessStatus?.state).join()
      if (tick > LEADER_WITHIN * electionTicks) throw new Violation(`liveness: ${what} (${states})`)
      passTick(world, tick)
    }
  }
  // Removed members would disturb the pair with their campaigns. A server stops them.
  for (const member of everyone(world)) if (member.up && !pair.includes(member)) world.crash(member)
  passUntil('the pair is not protected', () => pair.every(({ node }) => node.witnessStatus?.state === 'protected'))
  const [lost, left] = pair as [SimMember, SimMember]
  world.crash(lost)
  const goal = world.oracle.maxApplied
  passUntil('the other member does not serve alone', () => {
    world.propose(left)
    return left.node.isAlone && left.image.applied > goal
  })
  world.count('survived the loss of either voter')
}

const everyone = (world: World): SimMember[] => [...world.members.values()].filter(({ retired }) => !retired)

/**
 * Chooses a random minimal set that is a quorum of every membership known to a member. Undefined while a change is in
 * progress, on a disk or on its way: it could make another set the quorum.
 */
const chooseQuorum = (world: World): SimMember[] | undefined => {
  const all = everyone(world)
  const isChange = ({ type }: Entry): boolean => type !== EntryType.EntryNormal
  const travelling = world.network.drain()
  for (const message of travelling) world.network.send(message.from, message)
  if (travelling.some(({ entries }) => entries.some(isChange))) return undefined
  for (const { disk, jobs, saved } of all) {
    if (disk.entries.some((entry) => entry.index > saved.applied && isChange(entry))) return undefined
    if (jobs.some((job) => job.snapshot !== undefined || job.entries.some(isChange))) return undefined
  }
  const healthy: SimMember[] = []
  const has = (id: MemberId): boolean => healthy.some((member) => member.id === id)
  for (const member of shuffled(world.random, all)) {
    healthy.push(member)
    if (all.every(({ image, saved }) => [image, saved].every(({ confState }) => holdsQuorum(confState, has)))) {
      return healthy.sort((a, b) => Number(a.id - b.id))
    }
  }
  return undefined
}

/**
 * Connects the healthy members. Between them and the others at most one direction works: a leader needs both, so no
 * outside member can take part in a decision. Without both pre-vote and the quorum check the others are isolated
 * completely, since nothing protects a leader from campaigns that it cannot answer.
 */
const isolate = (world: World, healthy: readonly SimMember[], isPartial: boolean): void => {
  const cuts = new Set<number>()
  const { preVote, checkQuorum } = world.options
  for (const { id } of isPartial ? everyone(world) : []) {
    if (healthy.some((member) => member.id === id)) continue
    const open = preVote && checkQuorum ? world.random.below(3) : 0
    for (const inside of healthy) {
      if (open !== 1) cuts.add(direction(id, inside.id))
      if (open !== 2) cuts.add(direction(inside.id, id))
    }
  }
  world.network.heal(cuts)
}

/** The transport eventually reports every transfer, those of the faulty phase as failed. */
const reportLostSnapshots = (world: World): void => {
  for (const message of world.network.drain()) {
    if (message.type !== MessageType.MsgSnap && !world.network.isCut(message)) world.network.send(message.from, message)
  }
  for (const member of world.members.values()) {
    if (!world.isRunning(member)) continue
    world.act(member, () => {
      for (const id of world.members.keys()) member.node.reportSnapshot(id, false)
    })
  }
}

const passTick = (world: World, tick: number): void => {
  for (const member of world.members.values()) {
    if (world.isRunning(member)) world.tick(member)
  }
  settle(world)
  if (tick % 20 === 19) stopRemovedLeaders(world)
}

/** Stops leaders that applied their own removal, as a server does after a while. */
const stopRemovedLeaders = (world: World): void => {
  for (const member of world.members.values()) {
    if (!member.up || member.node.role !== 'leader' || !member.image.removed.includes(member.id)) continue
    world.crash(member)
  }
}

/** Delivers all messages, and completes all reads, writes and applies. */
const settle = (world: World): void => {
  for (let round = 0; round < 5000; round++) {
    let moved = world.witness.moveOne()
    for (const member of world.members.values()) {
      if (!world.isRunning(member)) continue
      for (; member.jobs.length > 0; moved = true) world.finishJob(member)
      for (; member.applyQueue.length > 0; moved = true) world.apply(member)
      for (; member.catchUp?.reads[0] !== undefined; moved = true) member.catchUp.finishRead()
    }
    const reachable = (to: MemberId): boolean => (world.members.get(to)?.pausedUntil ?? 0) <= world.steps
    for (const message of world.network.drain()) {
      const arrives = !world.network.isCut(message) && reachable(message.to)
      if (arrives) world.deliver(message)
      if (message.type === MessageType.MsgSnap) reportSnapshot(world, message, arrives)
      if (!arrives) continue
      moved = true
    }
    if (!moved) return
  }
  throw new Violation('liveness: the network never falls silent')
}

/** The transport reports the result of each transfer. */
const reportSnapshot = (world: World, { from, to }: Message, ok: boolean): void => {
  const sender = world.members.get(from)
  if (sender !== undefined && world.isRunning(sender)) world.act(sender, () => sender.node.reportSnapshot(to, ok))
}

/**
 * Ignores removed members, which may believe forever that they lead an earlier term, since no member responds to them.
 */
const newestLeader = (healthy: readonly SimMember[]): SimMember | undefined => {
  const leaders = healthy.filter(
    (member) => member.up && member.node.role === 'leader' && !member.image.removed.includes(member.id),
  )
  return leaders.sort((a, b) => b.node.term - a.node.term)[0]
}

/** The leader's first entry must have caused the commit: there were no proposals for a while. */
const leaderHasCommitted = (world: World, healthy: readonly SimMember[]): boolean => {
  const leader = newestLeader(healthy)
  if (leader === undefined) return false
  const { node, image } = leader
  const members = allOf(image.confState)
  if (healthy.some((member) => members.includes(member.id) && member.node.term > node.term)) return false
  return node.termAt(node.committed) === node.term && node.applied >= world.oracle.maxApplied
}

const isDone = (leader: SimMember, healthy: readonly SimMember[], goal: Index): boolean => {
  const members = allOf(leader.image.confState)
  const follow = healthy.filter((member) => member.up && members.includes(member.id))
  return follow.every((member) => member.image.applied >= goal) && leader.node.status().pendingReads === 0
}
