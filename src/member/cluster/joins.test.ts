import t from 'tap'
import type { MemberId } from '../../base/index.ts'
import type { Status } from '../../env/index.ts'
import { type MemberRecord, errors } from '../../proto/index.ts'
import type { JoinRequest } from '../api.ts'
import { JoinRequestHandler, joinWaitCode } from './joins.ts'
import { queryStatus, readQueryStatus } from './query-status.ts'
import { OneLeader, STRANGER, TRUSTED, record, urlOf } from '#support/member/cluster.ts'

/** Asks as the member `id` with the name and URL of member `slot`. */
const requestOf = (id: bigint, slot: bigint, more: Partial<JoinRequest> = {}): JoinRequest => ({
  id: id as MemberId,
  name: `m${slot}`,
  peerUrls: [urlOf(slot)],
  isRunning: false,
  replicaLearnersMax: 0,
  token: 'prod',
  ...more,
})

interface Setup {
  readonly silent?: readonly bigint[]
  /** Time for which silent members have been away. */
  readonly awayMs?: number
  readonly submits?: number
  readonly learnersMax?: number
}

const setup = (
  members: readonly MemberRecord[],
  { silent = [], awayMs = 60_000, submits, learnersMax }: Setup = {},
) => {
  const leader = new OneLeader(members, silent, submits, learnersMax)
  const { membership } = leader
  const joins = new JoinRequestHandler({
    ...leader.parts,
    clusterFacts: { whyNotToken: async (token) => (token === 'prod' ? undefined : 'another token') },
    absences: { lengthMs: (id) => (leader.silent.has(id) ? awayMs : 0) },
    changes: {
      promoteHere: async (id) => {
        membership.promote(id)
        return { kind: 'ok', members: [] }
      },
    },
  })
  const ask = async (request: JoinRequest, credentials = TRUSTED): Promise<string> => {
    const outcome = await joins.joinHere(request, credentials)
    if (outcome.kind === 'ok') return 'ok'
    // The joiner reads the status from the wire.
    const code = joinWaitCode(readQueryStatus(queryStatus(outcome.status), errors.memberNotFound) as Status)
    return outcome.status.message + (code === undefined ? '' : ` (${code})`)
  }
  return { leader, membership, ask, ids: () => membership.members().map(({ id }) => Number(id)) }
}

const THREE = [record(1n), record(2n), record(3n)]

t.test('a member with a new name and URL is added once, as a learner with its name', async (t) => {
  const { ask, membership, leader } = setup(THREE)
  for (const _ of [1, 2]) t.equal(await ask(requestOf(40n, 4n)), 'ok')
  t.same(membership.get(40n as MemberId), { ...record(4n, true), id: 40n })
  t.equal(leader.state.changes, 1)
})

t.test('an empty member replaces its old id, however often its disk is lost', async (t) => {
  const { ask, ids, leader } = setup(THREE, { silent: [3n] })
  t.equal(await ask(requestOf(30n, 3n)), 'ok')
  t.same(ids(), [1, 2, 30])
  t.match(await ask(requestOf(31n, 3n)), /m3 \(1e, .*\) is running with the same peer URL/, 'it has just begun')
  leader.silent.add(30n)
  await leader.clock.advance(10_000)
  t.equal(await ask(requestOf(31n, 3n)), 'ok')
  t.same(ids(), [1, 2, 31])
  t.equal(await ask(requestOf(30n, 3n)), errors.memberNotFound.message, 'a removed id never comes back')
})

t.test('a leader that fails after the removal leaves the addition to the next request', async (t) => {
  const { ask, ids, leader } = setup(THREE, { silent: [3n], submits: 1 })
  t.equal(await ask(requestOf(30n, 3n)), errors.leaderChanged.message)
  t.same(ids(), [1, 2])
  leader.state.submits = Infinity
  t.equal(await ask(requestOf(30n, 3n)), 'ok')
  t.same(ids(), [1, 2, 30])
})

t.test('a moved member replaces its old id with new URLs, after an absence longer than a restart', async (t) => {
  const moved = requestOf(30n, 3n, { peerUrls: [urlOf(9n)] })
  const early = setup(THREE, { silent: [3n], awayMs: 5_000 })
  t.match(await early.ask(moved), /m3 .* has the same name, and has not been away for 30 s/)
  t.same(early.ids(), [1, 2, 3])
  const { ask, ids, membership } = setup(THREE, { silent: [3n] })
  t.equal(await ask(moved), 'ok')
  t.same(ids(), [1, 2, 30])
  t.same(membership.get(30n as MemberId)!.peerUrls, [urlOf(9n)])
})

t.test('running members are not replaced', async (t) => {
  for (const slot of [1n, 2n]) {
    const { ask, leader } = setup(THREE, { silent: [3n] })
    t.match(await ask(requestOf(30n, slot)), new RegExp(`m${slot} .* is running with the same peer URL`))
    const sameName = requestOf(30n, slot, { peerUrls: [urlOf(9n)] })
    t.match(await ask(sameName), new RegExp(`m${slot} .* is running with the same name`))
    t.equal(leader.state.changes, 0)
  }
})

t.test('refuses a join that matches two members', async (t) => {
  const { ask, leader } = setup([...THREE, record(4n), record(5n)], { silent: [4n, 5n] })
  t.match(await ask(requestOf(30n, 4n, { name: 'm5' })), /m4 .* and m5 .* have the same name or peer URL/)
  t.equal(leader.state.changes, 0)
})

t.test('nobody is removed while the others have no quorum without it', async (t) => {
  const five = [...THREE, record(4n), record(5n)]
  const { ask, leader } = setup(five, { silent: [3n, 4n, 5n] })
  t.match(
    await ask(requestOf(30n, 3n)),
    /for a quorum, 1 of m4 .* and m5 .* must be connected for 5 s \(absent-members\)$/,
  )
  const two = setup([record(1n), record(2n)], { silent: [2n] })
  t.equal(await two.ask(requestOf(20n, 2n)), 'the other voters are too few for a quorum')
  t.equal(leader.state.changes + two.leader.state.changes, 0)
})

t.test('joins queue up, and a lost disk cannot block them', async (t) => {
  const { ask, ids, leader } = setup(THREE, { silent: [3n] })
  t.equal(await ask(requestOf(40n, 4n)), 'ok')
  t.match(await ask(requestOf(50n, 5n)), /m4 .* must be promoted first$/)
  const promote = requestOf(40n, 4n, { isRunning: true })
  t.match(
    await ask(promote),
    /m3 .* must be connected for 5 s first \(absent-members\)$/,
    'four voters, of which three run, are more fragile',
  )
  // Removing the old id makes room for the learner, whose promotion makes room for the new id.
  t.match(await ask(requestOf(30n, 3n)), /m4 .* must be promoted first/)
  t.same(ids(), [1, 2, 40])
  leader.silent.delete(3n)
  for (const _ of [1, 2]) t.equal(await ask(promote), 'ok')
  t.equal(await ask(requestOf(30n, 3n)), 'ok')
  t.same(ids(), [1, 2, 30, 40])
})

t.test('only one of two requests at the same time is served', async (t) => {
  const { ask, ids } = setup(THREE)
  const answers = await Promise.all([ask(requestOf(40n, 4n)), ask(requestOf(50n, 5n))])
  t.same(answers, ['ok', errors.tooManyRequests.message])
  t.same(ids(), [1, 2, 3, 40])
})

t.test('refuses incomplete requests, and those that it must not serve', async (t) => {
  const { ask, leader } = setup(THREE)
  for (const bad of [{ id: 0n as MemberId }, { peerUrls: [] }, { peerUrls: [urlOf(9n), 'nowhere'] }]) {
    t.equal(await ask(requestOf(40n, 4n, bad)), errors.memberBadUrls.message)
  }
  t.equal(await ask(requestOf(40n, 4n, { isRunning: true })), errors.memberNotFound.message)
  leader.state.etcd = true
  t.match(await ask(requestOf(40n, 4n)), /etcd members take part/)
  leader.state.leads = false
  t.equal(await ask(requestOf(40n, 4n)), errors.notLeader.message)
  t.equal(leader.state.changes, 0)
})

t.test(
  'read replicas leave a learner slot for voters, replace none of them, and agree on --max-learners',
  async (t) => {
    const { ask } = setup([record(1n), record(2n), record(3n), record(4n, true)], { silent: [3n, 4n], learnersMax: 3 })
    const replica = { replicaLearnersMax: 3 }
    t.match(await ask(requestOf(15n, 5n, { replicaLearnersMax: 2 })), /is 2 on the read replica and 3 on the leader/)
    t.match(await ask(requestOf(13n, 3n, replica)), /is a voter/)
    t.equal(await ask(requestOf(15n, 5n, replica)), 'ok')
    t.match(await ask(requestOf(16n, 6n, replica)), /the last slot is reserved/)
    t.equal(await ask(requestOf(14n, 4n, replica)), 'ok', 'one that lost its disk joins again')
    t.equal(await ask(requestOf(17n, 7n)), 'ok', 'a voter still joins')
  },
)

t.test('a member with another token neither joins nor replaces a member', async (t) => {
  const { ask } = setup([record(1n), record(2n), record(3n)], { silent: [3n] })
  for (const token of ['staging', '']) t.equal(await ask(requestOf(7n, 3n, { token })), 'another token')
  t.equal(await ask(requestOf(3n, 3n, { isRunning: true, token: '' })), 'ok', 'the old member is still there')
  t.equal(await ask(requestOf(7n, 3n)), 'ok')
})

t.test('without credentials, every peer URL must be listed, or left to this id by a removal', async (t) => {
  const { ask, ids, leader } = setup(THREE, { silent: [3n], submits: 1 })
  const denied = errors.permissionDenied.message
  for (const peerUrls of [[urlOf(9n)], [urlOf(3n), urlOf(9n)]])
    t.equal(await ask(requestOf(30n, 3n, { peerUrls }), STRANGER), denied)
  t.equal(leader.state.changes, 0)
  t.equal(await ask(requestOf(30n, 3n), STRANGER), errors.leaderChanged.message)
  leader.state.submits = Infinity
  t.equal(await ask(requestOf(31n, 3n), STRANGER), denied)
  t.equal(await ask(requestOf(30n, 9n), STRANGER), denied)
  t.equal(await ask(requestOf(30n, 3n), STRANGER), 'ok')
  t.same(ids(), [1, 2, 30])
})
