import t from 'tap'
import { HandClock } from '#support/env.ts'
import { type MemberId, NO_MEMBER, memberId, term } from '../../base/index.ts'
import { type LinkProbe, noEventHistory, noMetrics, silentLogger } from '../../env/index.ts'
import { LeaderPlacement, type PlacementParts } from './placement.ts'

const [A, PREFERRED, C] = [memberId(1n), memberId(2n), memberId(3n)]

/** Three idle voters with perfect links. A transfer succeeds at once. */
function setUp() {
  const clock = new HandClock()
  const records = [A, PREFERRED, C].map((id) => ({ id, name: `m${id}`, isLearner: false }))
  const rankOf = (id: MemberId) => ({ priority: Number(id === PREFERRED), electionMs: 1000 })
  const probes: { from: MemberId; to: MemberId; probe: LinkProbe }[] = []
  const members = records.map(({ id }) => {
    const node = {
      id,
      role: 'follower',
      leader: NO_MEMBER,
      term: 0,
      transferee: NO_MEMBER,
      lastIndex: 0,
      stable: 0,
      committed: 0,
      applied: 0,
      failOverFast: () => undefined,
      silenceOf: () => 0,
      status: () => ({ progress: [] }),
    }
    const sendProbe = (to: MemberId, probe: LinkProbe) => probes.push({ from: id, to, probe })
    const parts = {
      clock,
      logger: silentLogger,
      eventHistory: noEventHistory,
      metrics: noMetrics,
      driver: { node, transferLeader: elect },
      pace: { tick: () => undefined },
      membership: { members: () => records, get: (of: MemberId) => records.find((record) => record.id === of) },
      network: { activeSinceMs: () => 0, failsOverFast: () => true, rankOf, sendProbe },
    } as unknown as PlacementParts
    const options = { heartbeatMs: 100, electionTicks: 10, failsOverFast: true, removeAfterMs: 0 }
    return { node, placement: new LeaderPlacement({ ...options, leaderPriority: rankOf(id).priority }, parts) }
  })
  function elect(leader: MemberId): void {
    for (const { node, placement } of members) {
      node.role = node.id === leader ? 'leader' : 'follower'
      node.leader = leader
      placement.onLeadership(leader, term(++node.term))
    }
  }
  clock.every(100, () => {
    for (const { placement } of members) placement.tick(false)
    for (const { from, to, probe } of probes.splice(0))
      members.find(({ node }) => node.id === to)!.placement.onProbe(from, probe)
  })
  const leaderAfter = (ms: number): MemberId => {
    clock.tick(ms)
    return members.find(({ node }) => node.role === 'leader')!.node.id
  }
  return { elect, leaderAfter, members }
}

t.test('a preferred member gets the leadership, and waits twice as long whenever it has lost it', async (t) => {
  const { elect, leaderAfter } = setUp()
  for (const waitMs of [10_000, 20_000, 40_000]) {
    elect(A)
    t.same([leaderAfter(waitMs), leaderAfter(5000)], [A, PREFERRED], `${waitMs} ms`)
  }
})

t.test('a follower names the preferred member, since a leader of etcd takes its choice', async (t) => {
  const { elect, leaderAfter, members } = setUp()
  elect(A)
  leaderAfter(1000)
  t.same(members[2]!.placement.successors(), [PREFERRED, C])
})
