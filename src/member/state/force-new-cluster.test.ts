import t from 'tap'
import { matches, rejects } from '#support/match.ts'
import { Membership, RowBuffer } from '../../core/apply/index.ts'
import { type ClusterId, EMPTY_BYTES, type MemberId, index, term } from '../../base/index.ts'
import { type LogEntry, silentLogger } from '../../env/index.ts'
import { encodeMemberJson, raftpb } from '../../proto/index.ts'
import { MemoryLog } from '#support/member.ts'
import type { OpenedMemberLog } from './bootstrap.ts'
import { forceNewCluster, withoutInterruptedForce } from './force-new-cluster.ts'

const OWN = 2n as MemberId
const member = (id: number, isLearner = false) => ({
  id: BigInt(id) as MemberId,
  peerUrls: [`http://${id}`],
  isLearner,
  name: `m${id}`,
  clientUrls: [],
})

const addition = (at: number, id: number): LogEntry => {
  const change = new raftpb.ConfChange()
  change.id = 77n
  change.nodeId = BigInt(id) as MemberId
  change.context = Buffer.from(encodeMemberJson(member(id)))
  return { type: 1, term: term(3), index: index(at), data: raftpb.ConfChangeCodec.encode(change) }
}
const removal = (at: number, id: number): LogEntry => {
  const change = Object.assign(new raftpb.ConfChange(), { id: 78n, type: 1, nodeId: BigInt(id) })
  return { type: 1, term: term(4), index: index(at), data: raftpb.ConfChangeCodec.encode(change) }
}
const normal = (at: number): LogEntry => ({ type: 0, term: term(3), index: index(at), data: EMPTY_BYTES })

/** Forces a new cluster from an applied index of 5, with these members at that index. */
const force = async (members: ReturnType<typeof member>[], entries: readonly LogEntry[], commit: number) => {
  const log = new MemoryLog()
  const membership = new Membership(new RowBuffer(), 1)
  for (const each of members) membership.add(each)
  const hardState = { term: term(4), vote: OWN, commit: index(commit) }
  const recovered = { memberId: OWN, clusterId: 9n as ClusterId, hardState, snapshot: undefined, entries }
  const openedLog: OpenedMemberLog = {
    memberId: OWN,
    clusterId: 9n as ClusterId,
    log,
    recovered,
    isNew: false,
    remotes: [],
  }
  const applied = { index: index(5), term: term(3) }
  const forced = await forceNewCluster(openedLog, { applied, membership }, silentLogger)
  const changes = forced.recovered.entries.slice(entries.length === 0 ? 0 : -log.entries.length).map((entry) => {
    if (entry.type === 0) return `${entry.index} empty`
    const { type, nodeId, context } = raftpb.ConfChangeCodec.decode(entry.data)
    const isPromotion = Buffer.from(context).includes('"isPromote":true')
    return `${entry.index} ${['add', 'remove'][type]} ${nodeId}${isPromotion ? ' promoted' : ''}`
  })
  return { log, forced, changes, same: forced === openedLog }
}

const six = [1, 2, 3, 4, 5, 6].map(normal)

t.test('removes all other members after the existing entries, including those that the log still adds', async (t) => {
  const entries = [...six, addition(7, 4), normal(8), addition(9, 5)]
  const { forced, changes } = await force([member(1), member(2), member(3)], entries, 8)
  t.same(changes, ['10 remove 1', '11 remove 3', '12 remove 4', '13 remove 5'])
  matches(t, forced.recovered.hardState, { term: 5, vote: OWN, commit: 13 })
  t.same(forced.recovered.entries.at(-1)?.term, 5, 'of a term that had no leader yet')
  t.same(
    forced.recovered.entries.map((entry) => entry.index),
    [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13],
  )
  t.same(forced.recovered.entries.slice(0, 9), entries, 'nothing is dropped')
})

t.test('starts a term above that of any entry, also after a torn write', async (t) => {
  const torn = [...six, { ...normal(7), term: term(8) }]
  const { forced } = await force([member(1), member(2)], torn, 6)
  matches(t, forced.recovered.hardState, { term: 9, commit: 8 })
  t.same(
    forced.recovered.entries.slice(-2).map((entry) => entry.term),
    [8, 9],
  )
})

t.test('drops an uncommitted removal of this member, and keeps all other entries', async (t) => {
  const entries = [...six, removal(7, 2), normal(8), addition(9, 5)]
  const { forced, changes } = await force([member(1), member(2)], entries, 6)
  t.same(changes, ['7 empty', '8 empty', '9 add 5', '10 remove 1', '11 remove 5'])
  matches(t, forced.recovered.hardState, { term: 5, commit: 11 })
  t.same(
    forced.recovered.entries.slice(5).map((entry) => entry.term),
    [3, 5, 5, 5, 5, 5],
  )
  await rejects(t, force([member(1), member(2)], entries, 7), { name: 'CannotStandAlone' }, 'a committed one counts')
})

t.test('discards changes without a hard state, which an interrupted start left', async (t) => {
  const { forced } = await force([member(1), member(2), member(3)], [...six, normal(7)], 6)
  const { recovered } = forced
  const before = { term: term(4), vote: OWN, commit: index(6) }
  const torn = { ...forced, recovered: { ...recovered, hardState: before, entries: recovered.entries.slice(0, -1) } }
  t.same(withoutInterruptedForce(torn, index(5)).recovered.entries, [...six, normal(7)])
  t.equal(withoutInterruptedForce(forced, index(5)), forced, 'with the state they count')
  const asked = {
    ...forced,
    recovered: { ...recovered, hardState: before, entries: [...six, { ...addition(7, 4), term: term(5) }] },
  }
  t.equal(withoutInterruptedForce(asked, index(5)), asked, 'so do changes that somebody asked for')
})

t.test('promotes a learner first', async (t) => {
  const { changes } = await force([member(1), member(2, true)], six, 6)
  t.same(changes, ['7 add 2 promoted', '8 remove 1'])
})

t.test('changes nothing in a cluster of one, even with uncommitted entries', async (t) => {
  t.equal((await force([member(2)], six, 6)).same, true)
  t.equal((await force([member(2)], six, 5)).same, true)
})

t.test('refuses a member without a cluster', async (t) => {
  await rejects(t, force([member(1)], six, 6), { name: 'CannotStandAlone', message: /member 2 is in no cluster/ })
})
