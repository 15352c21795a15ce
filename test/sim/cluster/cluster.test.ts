// A cluster in one process: membership changes and queries between members.
//
// Runs: quick, computing
import { ANONYMOUS, MEMBER } from '#src/env/index.ts'
import t from 'tap'
import type { LeaseId, MemberId } from '#src/base/index.ts'
import { errors, etcdserverpb, raftpb } from '#src/proto/index.ts'
import type { MembersOutcome } from '#src/member/api.ts'
import { matches, rejects } from '#support/match.ts'
import { Told, proposeAsMember } from '#support/member.ts'
import { type ClusterNode, type ClusterSettings, SimCluster } from './cluster.ts'
import { bootstrapFlags } from './server.ts'

const booted = async (names: readonly string[], settings: ClusterSettings = {}) => {
  const cluster = new SimCluster(settings)
  const nodes = await cluster.boot(...names)
  // Connections count after five seconds, and the version is checked every four.
  await cluster.clock.advance(9000)
  return { cluster, clock: cluster.clock, nodes, leader: cluster.leader!, followers: cluster.followers }
}

const idsOf = (node: ClusterNode): MemberId[] => node.state.membership.members().map(({ id }) => id)
const refusal = (outcome: MembersOutcome): string | undefined =>
  outcome.kind === 'refused' ? outcome.status.message : undefined
const put = (node: ClusterNode, value = 'v'): Told => {
  const request = new etcdserverpb.InternalRaftRequest()
  request.put = new etcdserverpb.PutRequest()
  request.put.key = Buffer.from('k')
  request.put.value = Buffer.from(value)
  const told = new Told()
  node.member.propose(request, MEMBER, told)
  return told
}

t.test('three members agree on a version; it starts at 3.0.0 while one of them is missing', async (t) => {
  const { nodes } = await booted(['a', 'b', 'c'])
  for (const { state } of nodes) t.equal(state.membership.clusterVersion, '3.7.0')
  const late = new SimCluster()
  const flags = bootstrapFlags(['a', 'b', 'c'], 't')
  const two: ClusterNode[] = []
  for (const name of ['a', 'b']) two.push(await late.create(name, flags))
  t.same(
    [two[0]!.member.clusterVersion, two[0]!.member.isCapable],
    [undefined, true],
    'calls do not wait for a version',
  )
  await late.drive(Promise.all(two.map((node) => node.open())))
  await late.clock.advance(100)
  t.equal(two[0]!.state.membership.clusterVersion, '3.0.0')
  const third = await late.create('c', flags)
  await late.drive(third.open())
  await late.clock.advance(5000)
  for (const { state, member } of late.nodes.values()) {
    t.same([state.membership.clusterVersion, member.isCapable], ['3.7.0', true])
    state.membership.setClusterVersion('3.8.0')
    t.equal(member.isCapable, false, 'nobody knows what such a version demands')
  }
})

t.test('a member can be added through any member, joins, and can be removed again', async (t) => {
  const { cluster, clock, followers, leader } = await booted(['a', 'b', 'c'])
  const asked = followers[0]!
  const seconds = Math.floor(clock.wallMs() / 1000)
  const added = await cluster.drive(asked.member.cluster.add(['http://d:1'], false))
  if (added.kind !== 'ok') throw new Error(added.status.message)
  matches(t, added.member, { peerUrls: ['http://d:1'], name: '', isLearner: false })
  t.equal(added.members.length, 4)
  t.ok(clock.wallMs() / 1000 - seconds < 2)
  for (const { network } of [leader, ...followers]) t.ok(network.peers.some(({ id }) => id === added.member.id))

  const fourth = await cluster.join('d')
  await cluster.drive(fourth.open())
  t.same(idsOf(fourth), idsOf(leader))
  t.equal(leader.state.membership.get(added.member.id)?.name, 'd')
  t.equal(fourth.state.membership.clusterVersion, '3.7.0')
  t.equal(fourth.network.peers.length, 3)

  await clock.advance(6000)
  const removed = await cluster.drive(asked.member.cluster.remove(added.member.id))
  t.equal(removed.kind === 'ok' && removed.members.length, 3)
  await clock.advance(900)
  t.equal(fourth.removals, 0, 'it goes on for a second')
  t.same(
    asked.network.removed.map((id) => id),
    [added.member.id],
  )
  await clock.advance(300)
  t.equal(fourth.removals, 1)
  t.equal(fourth.member.isClosing, true)
  t.same(put(fourth).answers, [errors.stopped.message])
  matches(
    t,
    fourth.logger.lines.filter((line) => line.startsWith('warn')),
    [
      'warn simple token is not cryptographically signed',
      'warn server error',
      'warn data-dir used by this member must be removed',
    ],
  )
  await cluster.stop(fourth)
  t.same(put(leader).answers, [])
  await clock.advance(100)
  t.equal(leader.state.store.revision, 2)
})

t.test('a change rejected by apply is refused to the caller, on every member', async (t) => {
  const { cluster, followers, leader } = await booted(['a', 'b', 'c'])
  const { cluster: calls } = followers[0]!.member
  const id = followers[1]!.member.id
  t.equal(refusal(await cluster.drive(calls.remove(99n as MemberId))), errors.memberNotFound.message)
  t.equal(refusal(await cluster.drive(calls.update(99n as MemberId, ['http://x:1']))), errors.memberNotFound.message)
  t.equal(refusal(await cluster.drive(calls.update(id, ['http://a:1']))), refusalUnlessOwn(id, 'a'))
  t.equal(refusal(await cluster.drive(calls.promote(id))), errors.memberNotLearner.message)
  t.equal(refusal(await cluster.drive(calls.promote(99n as MemberId))), errors.memberNotFound.message)
  const moved = await cluster.drive(calls.update(id, ['http://moved:1', 'not checked']))
  t.equal(moved.kind, 'ok')
  await cluster.clock.advance(200)
  matches(
    t,
    leader.network.peers.find((peer) => peer.id === id),
    { urls: ['http://moved:1', 'not checked'] },
  )

  function refusalUnlessOwn(member: MemberId, name: string): string | undefined {
    return leader.state.membership.get(member)?.name === name ? undefined : errors.peerUrlsExist.message
  }
})

t.test('consecutive changes are never refused as too early', async (t) => {
  const { cluster, followers } = await booted(['a', 'b', 'c'])
  const { cluster: calls } = followers[0]!.member
  const id = followers[1]!.member.id
  const all = (async () => {
    const outcomes: (string | undefined)[] = []
    for (let i = 0; i < 20; i++) outcomes.push(refusal(await calls.update(id, [`http://u${i}:1`])))
    return outcomes
  })()
  t.same(
    await cluster.drive(all, 3000),
    Array.from({ length: 20 }, () => undefined),
  )
})

t.test('of two simultaneous changes one may be replaced by an empty entry, and its caller times out', async (t) => {
  const { cluster, leader } = await booted(['a', 'b', 'c'])
  const [one, two] = cluster.followers.map(({ member }) => member.id)
  const changes = [
    leader.member.cluster.update(one!, ['http://x:1']),
    leader.member.cluster.update(two!, ['http://y:1']),
  ]
  const outcomes = await cluster.drive(Promise.all(changes))
  t.same(outcomes.map(refusal), [undefined, errors.timeout.message])
})

t.test('strict checks: a voter that was added and never started blocks the next addition', async (t) => {
  const { cluster, clock, leader } = await booted(['a'])
  t.equal((await cluster.drive(leader.member.cluster.add(['http://b:1'], false))).kind, 'ok')
  const refused = await leader.member.cluster.add(['http://c:1'], false)
  t.equal(refused.kind === 'refused' && refused.status, errors.notEnoughStarted)
  // One of two voters is not a quorum, so no later write succeeds.
  const told = put(leader)
  await clock.advance(8000)
  t.same(told.answers, [errors.timeout.message], 'it leads no more, and knows nobody who does')
})

t.test('the last voter cannot be removed, even without strict checks', async (t) => {
  const { cluster, leader } = await booted(['a'], { flags: ['--strict-reconfig-check=false'] })
  const outcome = await cluster.drive(leader.member.cluster.remove(leader.member.id))
  t.equal(refusal(outcome), errors.notEnoughStarted.message)
  t.same(leader.fatal, [])
  t.same(put(leader).answers, [])
  await cluster.clock.advance(100)
  t.equal(leader.state.store.revision, 2)
})

t.test('a learner can be promoted through any member once it has caught up', async (t) => {
  const { cluster, clock, followers, leader } = await booted(['a', 'b', 'c'])
  for (let i = 0; i < 50; i++) put(leader)
  await clock.advance(100)
  const asked = followers[0]!
  const added = await cluster.drive(asked.member.cluster.add(['http://d:1'], true))
  if (added.kind !== 'ok') throw new Error(added.status.message)
  const { id } = added.member
  t.equal(refusal(await cluster.drive(asked.member.cluster.promote(id))), errors.learnerNotReady.message)
  t.equal(refusal(await cluster.drive(asked.member.cluster.promoteHere(id))), errors.notLeader.message)
  const second = await cluster.drive(asked.member.cluster.add(['http://e:1'], true))
  t.equal(second.kind === 'refused' && second.status, errors.tooManyLearners)

  const learner = await cluster.join('d')
  await cluster.drive(learner.open())
  t.equal(learner.member.isLearner, true)
  t.equal(await leader.member.cluster.moveLeader(id, new AbortController().signal), errors.badLeaderTransferee)
  const promoted = await cluster.drive(asked.member.cluster.promote(id))
  t.equal(promoted.kind, 'ok')
  await clock.advance(200)
  t.equal(learner.member.isLearner, false)
  t.equal(leader.state.membership.get(id)?.name, 'd', 'what it published stays')
  t.equal(refusal(await cluster.drive(asked.member.cluster.promote(id))), errors.memberNotLearner.message)
})

t.test('an update of a learner repeats in the log that it is one', async (t) => {
  const { cluster, followers, leader } = await booted(['a', 'b', 'c'])
  const added = await cluster.drive(leader.member.cluster.add(['http://d:1'], true))
  if (added.kind !== 'ok') throw new Error(added.status.message)
  const contexts = new Set<string>()
  cluster.delayMs = ({ entries }) => {
    const changes = entries.filter(({ type }) => type === raftpb.EntryType.EntryConfChange)
    for (const { data } of changes) contexts.add(Buffer.from(raftpb.ConfChangeCodec.decode(data).context).toString())
    return 0
  }
  const { id } = added.member
  for (const [member, name] of [[id, 'd'] as const, [followers[0]!.member.id, 'moved'] as const]) {
    t.equal((await cluster.drive(leader.member.cluster.update(member, [`http://${name}:2`]))).kind, 'ok')
  }
  await cluster.clock.advance(100)
  t.same(
    [...contexts],
    [
      `{"id":${id},"peerURLs":["http://d:2"],"isLearner":true}`,
      `{"id":${followers[0]!.member.id},"peerURLs":["http://moved:2"]}`,
    ],
  )
})

t.test('a leader can be removed, and the others elect a new one', async (t) => {
  const { cluster, clock, followers, leader } = await booted(['a', 'b', 'c'])
  const removed = await cluster.drive(followers[0]!.member.cluster.remove(leader.member.id))
  t.equal(removed.kind, 'ok')
  await clock.advance(1200)
  t.equal(leader.removals, 1)
  await cluster.stop(leader)
  await clock.until(() => cluster.leader !== undefined)
  const told = put(cluster.leader!)
  await clock.advance(200)
  t.same(told.answers, ['ok'])
})

t.test('a follower that only hears of its removal from others reports success for that call alone', async (t) => {
  const { cluster, clock, followers, leader } = await booted(['a', 'b', 'c'])
  const { member } = followers[0]!
  cluster.delayMs = ({ to }) => (to === member.id ? 5000 : 0)
  const removal = member.cluster.remove(member.id)
  await clock.until(() => idsOf(leader).length === 2)
  cluster.delayMs = () => 5000
  const others = [member.cluster.remove(followers[1]!.member.id), member.cluster.update(member.id, ['http://x:2'])]
  await clock.advance(1)
  member.onRemoved()
  matches(t, await removal, { kind: 'ok', members: idsOf(leader).map((id) => ({ id })) })
  t.same((await Promise.all(others)).map(refusal), [errors.stopped.message, errors.stopped.message])
})

t.test('a member that was removed while it was disconnected is told, and stops', async (t) => {
  const { cluster, clock, followers, leader } = await booted(['a', 'b', 'c'])
  const away = followers[0]!
  cluster.kill(away)
  t.equal((await cluster.drive(leader.member.cluster.remove(away.member.id))).kind, 'ok')
  const again = await cluster.restart(away)
  const opening = again.open()
  await clock.advance(100)
  again.member.onRemoved()
  await cluster.drive(opening)
  again.member.onRemoved()
  t.equal(again.removals, 1)
  t.match(again.logger.lines, /the member|server error/)
  const reading = new Told()
  again.member.readBarrier(reading)
  t.same(reading.answers, [errors.stopped.message])
  await cluster.stop(again)
  await cluster.drive(away.server.close())
})

t.test('a transfer moves the leadership to the requested voter only', async (t) => {
  const { cluster, clock, followers, leader } = await booted(['a', 'b', 'c'])
  const [target, other] = followers
  const signal = new AbortController().signal
  t.equal(await target!.member.cluster.moveLeader(other!.member.id, signal), errors.notLeader)
  t.equal(await leader.member.cluster.moveLeader(99n as MemberId, signal), errors.badLeaderTransferee)
  t.equal(await leader.member.cluster.moveLeader(leader.member.id, signal), undefined)
  const startedMs = clock.monotonicMs()
  t.equal(await cluster.drive(leader.member.cluster.moveLeader(target!.member.id, signal)), undefined)
  t.equal(cluster.leader, target)
  t.ok(clock.monotonicMs() - startedMs <= 200)

  cluster.cut(target!, leader, other!)
  const stuck = cluster.drive(target!.member.cluster.moveLeader(other!.member.id, signal))
  t.equal(await stuck, errors.timeoutLeaderTransfer)
})

t.test('an aborted transfer ends at once', async (t) => {
  const { cluster, clock, followers, leader } = await booted(['a', 'b', 'c'])
  cluster.cut(followers[0]!, leader)
  const gone = new AbortController()
  const moving = leader.member.cluster.moveLeader(followers[0]!.member.id, gone.signal)
  await clock.advance(300)
  gone.abort()
  t.equal(await cluster.drive(moving, 200), errors.timeoutLeaderTransfer)
})

t.test('a stopping leader transfers the leadership to the member connected longest', async (t) => {
  const { cluster, clock, followers, leader } = await booted(['a', 'b', 'c'])
  const [fresh, old] = followers
  cluster.cut(leader, fresh!)
  cluster.heal()
  await clock.advance(200)
  const startedMs = clock.monotonicMs()
  await cluster.stop(leader)
  t.ok(clock.monotonicMs() - startedMs <= 500, 'no election timeout')
  t.equal(cluster.leader, old)
  t.ok(leader.logger.lines.includes('info leadership transfer finished'))
  await cluster.stop(fresh!)
  t.ok(fresh!.logger.lines.includes('info skipped leadership transfer; local server is not leader'))
  await cluster.stop(old!)
  t.ok(old!.logger.lines.includes('warn leadership transfer failed'), 'nobody is left')
  t.equal(clock.timers, 0)
})

t.test('a leader without other members stops without a transfer', async (t) => {
  const { cluster, clock, followers, leader } = await booted(['a', 'b', 'c'])
  for (const follower of followers) cluster.kill(follower)
  const startedMs = clock.monotonicMs()
  await cluster.stop(leader)
  t.ok(clock.monotonicMs() - startedMs < 500)
  t.ok(leader.logger.lines.includes('warn leadership transfer failed'))
  for (const follower of followers) await cluster.drive(follower.server.close())
})

t.test('the leader keeps the deadlines of leases, and every member answers for it', async (t) => {
  const { cluster, clock, followers, leader } = await booted(['a', 'b', 'c'])
  const grant = new etcdserverpb.InternalRaftRequest()
  grant.leaseGrant = new etcdserverpb.LeaseGrantRequest()
  grant.leaseGrant.id = 7n as LeaseId
  grant.leaseGrant.ttl = 10
  await cluster.drive(proposeAsMember(followers[0]!.member, grant))
  const [a, b] = [new Told(), new Told()]
  for (let i = 0; i < 5; i++) {
    await clock.advance(5000)
    followers[0]!.member.leases.renew(7n as LeaseId, ANONYMOUS, a)
    followers[1]!.member.leases.renew(8n as LeaseId, ANONYMOUS, b)
  }
  await clock.advance(100)
  t.same([a.answers, b.answers], [Array(5).fill('ok 10'), Array(5).fill('ok 0')])
  const left: number[] = []
  followers[1]!.member.leases.timeToLive(7n as LeaseId, false, ANONYMOUS, {
    onResult: ({ ttl }) => left.push(ttl),
    onFailed: () => left.push(NaN),
  })
  await clock.settle()
  t.same(left, [9])
  t.same([...followers[1]!.member.state.lessor.ids()], [7n])

  // The new leader restarts every lease with its full TTL.
  await cluster.stop(leader)
  followers[0]!.member.leases.renew(7n as LeaseId, ANONYMOUS, a)
  await clock.advance(500)
  t.equal(a.last, 'ok 10')
  await clock.advance(12_000)
  for (const { state } of followers) t.equal(state.lessor.size, 0, 'revoked by the one that leads')
})

t.test('a request to a member without its leader fails with "possibly due to connection lost"', async (t) => {
  const { cluster, clock, followers, leader } = await booted(['a', 'b', 'c'])
  const [alone, other] = followers
  const told = put(alone!)
  cluster.cut(alone!, leader, other!)
  const leaderTold = put(leader)
  await clock.advance(500)
  t.equal(leaderTold.last, 'ok')
  const renewal = new Told()
  alone!.member.leases.renew(7n as LeaseId, ANONYMOUS, renewal)
  await clock.advance(8000)
  t.equal(renewal.last, errors.noLeader.message)
  // Its leader is unknown by now, so the cause is too.
  t.equal(told.last, errors.timeout.message)
})

t.test('the cluster version is that of the lowest member', async (t) => {
  const cluster = new SimCluster({ options: { serverVersion: '3.6.4' } })
  const nodes = await cluster.boot('a', 'b', 'c')
  await cluster.clock.advance(5000)
  t.equal(nodes[0]!.state.membership.clusterVersion, '3.6.0')
})

t.test("corrupt data is found by the leader's periodic check and by the initial check", async (t) => {
  const flags = ['--feature-gates=InitialCorruptCheck=true,CompactHashCheck=false', '--corrupt-check-time=20s']
  const { cluster, clock, followers, leader } = await booted(['a', 'b', 'c'], { flags })
  await clock.advance(30_000)
  t.same(leader.state.alarms.list(), [])
  const bad = followers[0]!
  // The value of one member differs in a bit, at the same revision.
  const own = put(leader)
  const write = bad.state.store.beginWrite.bind(bad.state.store)
  bad.state.store.beginWrite = () => {
    const txn = write()
    const change = txn.put.bind(txn)
    txn.put = (key, _value, lease) => change(key, Buffer.from('w'), lease)
    return txn
  }
  await clock.advance(100)
  t.equal(own.last, 'ok')
  await clock.advance(20_000)
  matches(t, leader.state.alarms.list(), [{ memberId: bad.member.id, alarm: etcdserverpb.AlarmType.CORRUPT }])
  t.equal(put(leader).last, undefined)
  await cluster.stop(bad)
  const again = await cluster.restart(bad)
  await rejects(t, cluster.drive(again.open()), { name: 'DataInconsistent' })
  await cluster.stop(again)
})
