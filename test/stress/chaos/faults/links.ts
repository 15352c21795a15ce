// Faults of the network between members.
import type { ClusterMember } from '../../../support/cluster.ts'
import { delay } from '../../../support/wait.ts'
import { violation } from '../check/violation.ts'
import { ELECTION_TIMEOUT_MS, type ChaosCluster } from '../cluster/cluster.ts'
import type { Condition } from '../cluster/pipe.ts'
import { between, type Fault, type FaultContext, type Marks } from './fault.ts'
import { mustLead } from './processes.ts'

/** The two kinds of dead links: packets are resent when it heals, or connections are lost. */
export const dead = ({ random }: FaultContext): Condition => ({ kind: random.pick(['hold', 'drop']) })

/** Disturbs links for a while and heals them. */
const disturb = async (
  context: FaultContext,
  text: string,
  set: (network: ChaosCluster['network']) => void,
  [minMs, maxMs]: readonly [number, number],
): Promise<Marks> => {
  const { cluster, random, note } = context
  const quorumFromMs = performance.now()
  note(text)
  set(cluster.network)
  await delay(between(random, minMs, maxMs))
  heal(context)
  return { quorumFromMs }
}

/** Cuts all links between `side` and the other members. */
const cutOff = (
  context: FaultContext,
  side: readonly ClusterMember[],
  rangeMs: readonly [number, number],
): Promise<Marks> => {
  const condition = dead(context)
  const names = side.map(({ name }) => name)
  const set = (network: ChaosCluster['network']): void =>
    network.setBetween(names, context.cluster.others(...side), condition)
  return disturb(context, `${condition.kind} links of ${names.join(' and ')}`, set, rangeMs)
}

const isolateLeader = (minMs: number, maxMs: number): Fault['run'] => {
  return async (context) => {
    const { member, term } = await mustLead(context.cluster)
    context.note(`${member.name} leads term ${term}`)
    return cutOff(context, [member], [minMs, maxMs])
  }
}

export const partitionLeader: Fault = {
  name: 'partition-leader',
  summary: 'the leader alone for 1-8 s',
  run: isolateLeader(1000, 8000),
}

/** Long enough for a new leader, so that the old one's state is certainly stale. */
export const partitionLeaderLong: Fault = {
  name: 'partition-leader-long',
  summary: 'the leader alone for 5-6 s',
  run: isolateLeader(5000, 6000),
}

/** The replicas still hear from a leader that the others have replaced. */
export const partitionReplicas: Fault = {
  name: 'partition-replicas',
  summary: 'the leader and the read replicas apart from the other voters for 3-5 s',
  async run(context) {
    const { member } = await mustLead(context.cluster)
    return cutOff(context, [member, ...context.cluster.replicas], [3000, 5000])
  },
}

export const partitionMinority: Fault = {
  name: 'partition-minority',
  summary: 'the smaller half, without the leader, for 1-8 s; the leader must stay',
  membersMin: 3,
  async run(context) {
    const { cluster, report } = context
    const { member: leader, term } = await mustLead(cluster)
    const size = Math.floor((cluster.members.length - 1) / 2)
    const marks = await cutOff(context, pickSome(context, size, leader), [1000, 8000])
    await cluster.waitHealthy()
    const after = await mustLead(cluster)
    // PreVote: a member that cannot win an election does not disturb the leader.
    if (after.member !== leader || after.term !== term)
      report(
        violation(
          'leader kept',
          `${leader.name} led term ${term} with a quorum, then ${after.member.name} led ${after.term}`,
        ),
      )
    return marks
  },
}

export const partitionHalves: Fault = {
  name: 'partition-majority',
  summary: 'the leader with less than a quorum for 1-8 s',
  membersMin: 5,
  async run(context) {
    const { cluster } = context
    const { member: leader } = await mustLead(cluster)
    const size = Math.floor((cluster.members.length - 1) / 2)
    return cutOff(context, [leader, ...pickSome(context, size - 1, leader)], [1000, 8000])
  },
}

export const oneWay: Fault = {
  name: 'partition-one-way',
  summary: 'the leader cannot hear, or cannot be heard, or one link is dead in one direction, for 1-6 s',
  async run(context) {
    const { cluster, random } = context
    const { member: leader } = await mustLead(cluster)
    const others = cluster.others(leader)
    const condition = dead(context)
    const kind = random.pick(['deaf leader', 'mute leader', 'one link'] as const)
    const [from, to] = random.chance(50) ? [leader.name, random.pick(others)] : [random.pick(others), leader.name]
    const text = `${kind}: ${condition.kind}${kind === 'one link' ? ` ${from} to ${to}` : ` of ${leader.name}`}`
    const set = (network: ChaosCluster['network']): void => {
      if (kind === 'one link') network.set(from, to, condition)
      for (const other of others) {
        if (kind === 'deaf leader') network.set(other, leader.name, condition)
        if (kind === 'mute leader') network.set(leader.name, other, condition)
      }
    }
    return disturb(context, text, set, [1000, 6000])
  },
}

/** No member has a quorum. */
export const partitionAll: Fault = {
  name: 'partition-all',
  summary: 'every member alone for 1-5 s',
  async run(context) {
    const { hosts } = context.cluster
    const condition = dead(context)
    const set = (network: ChaosCluster['network']): void => network.setBetween(hosts, hosts, condition)
    await disturb(context, `${condition.kind} all links`, set, [1000, 5000])
    return { quorumFromMs: performance.now() }
  },
}

export const slowLinks: Fault = {
  name: 'delay',
  summary: 'all links 75 ± 50 ms slower for 4-8 s; the leader must stay',
  async run(context) {
    const { cluster, random, note, report } = context
    const { member: leader, term } = await mustLead(cluster)
    const quorumFromMs = performance.now()
    note('delay all links by 75 ± 50 ms')
    cluster.network.setBetween(cluster.hosts, cluster.hosts, { kind: 'delay', ms: 75, jitterMs: 50 })
    await delay(between(random, 4000, 8000))
    const after = await mustLead(cluster)
    heal(context)
    // Far below the election timeout.
    if (after.term > term + 1)
      report(violation('leader kept', `${leader.name} led term ${term}, with slow links ${after.term} was reached`))
    return { quorumFromMs }
  },
}

export const lossyLinks: Fault = {
  name: 'loss',
  summary: 'connections of all links are reset at random for 3-6 s',
  slowsWrites: true,
  async run(context) {
    const { hosts } = context.cluster
    const percent = context.random.pick([1, 5, 20])
    const set = (network: ChaosCluster['network']): void => network.setBetween(hosts, hosts, { kind: 'lossy', percent })
    return disturb(context, `${percent} % of all chunks reset their connection`, set, [3000, 6000])
  },
}

export const flakyLinks: Fault = {
  name: 'flaky',
  summary: 'links change at random between open, dead, closed and slow for 4-8 s',
  slowsWrites: true,
  async run(context) {
    const { cluster, random, note } = context
    const quorumFromMs = performance.now()
    note('links change at random')
    const endMs = quorumFromMs + between(random, 4000, 8000)
    while (performance.now() < endMs) {
      const [from, to] = [random.pick(cluster.hosts), random.pick(cluster.hosts)]
      const condition = random.weighted<Condition>([
        [6, { kind: 'open' }],
        [2, { kind: 'hold' }],
        [2, { kind: 'drop' }],
        [1, { kind: 'closed' }],
        [1, { kind: 'delay', ms: 75, jitterMs: 50 }],
      ])
      cluster.network.set(from, to, condition)
      await delay(random.below(ELECTION_TIMEOUT_MS / 4))
    }
    heal(context)
    return { quorumFromMs: performance.now() }
  },
}

const heal = ({ cluster, note }: FaultContext): void => {
  note('heal')
  cluster.network.heal()
}

const pickSome = ({ cluster, random }: FaultContext, count: number, without: ClusterMember): ClusterMember[] => {
  const left = cluster.members.filter((member) => member !== without)
  return Array.from({ length: count }, () => left.splice(random.below(left.length), 1)[0]!)
}

/** Returns a random member other than the leader. */
export const anyFollower = async ({ cluster, random }: FaultContext): Promise<ClusterMember> => {
  const { member: leader } = await mustLead(cluster)
  return random.pick(cluster.members.filter((member) => member !== leader))
}
