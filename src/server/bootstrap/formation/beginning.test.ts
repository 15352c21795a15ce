import t from 'tap'
import {
  type Answer,
  type Decision,
  type Plan,
  type PlaceUrls,
  type Seen,
  UNREAD,
  clusterIdOf,
  decide,
} from './beginning.js'
import { type TokenReport, otherToken } from './tokens.js'

const PLACES = ['http://a', 'http://b', 'http://c']

const empty = (place: PlaceUrls, from: string): Answer => {
  const plan: Plan = { token: 't', founders: PLACES, expected: PLACES.length, from }
  return { name: place, place, stage: { kind: 'empty', plan, nonce: `nonce of ${place}` } }
}

/** Decision of the first founder, when the founders know these states of the archive. */
const decided = (own: string, ...others: (string | Seen)[]) => {
  const seen = others.map((from, i): [PlaceUrls, Seen] => {
    const place = PLACES[i + 1]!
    return [place, typeof from === 'string' ? empty(place, from) : from]
  })
  return decide(empty(PLACES[0]!, own), new Map(seen))
}

t.test('founders begin only with the same state of the archive', async (t) => {
  t.match(decided('5', '5', '5'), { kind: 'agree', beginning: { plan: { from: '5' } } })
  t.match(decided('5', '5', '6'), { kind: 'wait', why: /http:\/\/c has another plan: it begins with 6/ })
  t.match(decided('5', '5', ''), { kind: 'wait', why: /begins with nothing, this member with 5/ })
  t.match(decided('5', UNREAD, '5'), { kind: 'wait', why: /an archive that it has not read yet/ })
})

t.test('the archive is read once all other founders are there, and never for a cluster that runs', async (t) => {
  t.same(decided(UNREAD, UNREAD, UNREAD), { kind: 'read' })
  t.same(decided(UNREAD, '5', UNREAD), { kind: 'read' })
  t.match(decided(UNREAD, UNREAD, { absent: 'refused' }), { kind: 'wait' })
  t.match(decided(UNREAD, UNREAD, { silent: 'i/o timeout' }), { kind: 'wait' })
  const led: Answer = { name: 'c', place: PLACES[2]!, stage: { kind: 'led', clusterId: '1', hasLeader: true } }
  t.match(decided(UNREAD, UNREAD, led), { kind: 'remember' })
})

const ledAt = (place: PlaceUrls, token: TokenReport | undefined, more: object = {}): Answer => ({
  name: place,
  place,
  stage: { kind: 'led', clusterId: '1', hasLeader: true, token, ...more },
})

/** Decision of the first founder beside two empty ones, with these answers from other addresses. */
const beside = (own: Partial<Answer>, ...others: Answer[]) => {
  const answers = [...PLACES.slice(1).map((place) => empty(place, '')), ...others]
  return decide({ ...empty(PLACES[0]!, ''), ...own }, new Map(answers.map((answer) => [answer.place, answer])))
}

const OURS = { flag: 't', proven: 't' }
const FOREIGN = { flag: 'prod', proven: 'prod' }

t.test('a cluster is remembered before it is joined or waited for', async (t) => {
  for (const hasLeader of [true, false]) {
    const remembered = { kind: 'remember', clusterId: '1', proven: 't' }
    t.same(beside({}, ledAt('http://d', OURS, { hasLeader })), remembered)
  }
  t.match(beside({ remembers: '1' }, ledAt('http://d', OURS)), { kind: 'join' })
  t.match(beside({ remembers: '2' }, ledAt('http://d', OURS)), { kind: 'join' }, 'also a restored one')
  t.match(beside({}, ledAt('http://d', undefined)), { kind: 'remember' }, 'also one of an earlier release')
  t.match(beside({}, ledAt('http://d', OURS, { isUnused: true })), { kind: 'join' }, 'not one that never served')
})

t.test('nobody bootstraps beside a member that remembers a cluster, or an initial one in the state join', async (t) => {
  t.match(beside({}), { kind: 'agree' })
  t.match(beside({ remembers: '1' }), { why: /^this member has seen cluster 1.*another --initial-cluster-token$/ })
  t.match(beside({}, { ...empty('http://d', ''), remembers: '1' }), { why: /^http:..d has seen cluster 1/ })
  t.match(beside({ onlyJoins: true }), { why: /^this member has no data and --initial-cluster-state=join/ })
  t.match(beside({}, { ...empty('http://b', ''), onlyJoins: true }), { why: /^http:..b has no data and/ })
  t.match(beside({}, { ...empty('http://d', ''), onlyJoins: true }), { kind: 'agree' })
})

t.test('a bootstrap in progress stops when a cluster shows up', async (t) => {
  const { beginning } = beside({}) as Decision & { kind: 'agree' }
  const at = (place: PlaceUrls, kind: 'agreed' | 'begun'): Answer => ({
    name: place,
    place,
    stage: { kind, beginning },
  })
  const others = (kind: 'agreed' | 'begun'): Answer[] => PLACES.slice(1).map((place) => at(place, kind))
  t.match(beside({ ...at('http://a', 'agreed'), remembers: '1' }, ...others('agreed')), { kind: 'leave' })
  const begun = at('http://a', 'begun')
  t.match(beside({ ...begun, remembers: '1' }, ...others('begun')), { why: /has seen cluster 1/ })
  t.match(beside({ ...begun, remembers: clusterIdOf(beginning) }, ...others('begun')), { kind: 'begin' })
})

t.test('a cluster with another token is neither joined nor remembered', async (t) => {
  const why = /cluster 1 at http:..[bd] has the --initial-cluster-token "prod", not "t"/
  t.match(beside({}, ledAt('http://d', FOREIGN)), { kind: 'agree' })
  t.match(beside({}, ledAt('http://b', FOREIGN)), { why }, 'at the address of an initial member')
  t.match(beside({}, ledAt('http://d', { flag: 'prod' })), { why }, 'without proof it may be ours')
  const both = [ledAt('http://d', FOREIGN), ledAt('http://e', OURS, { clusterId: '2' })]
  t.same(beside({ remembers: '2' }, ...both), { kind: 'join', clusterId: '2', places: ['http://e'] })
  const changed = ledAt('http://d', { flag: 't', proven: 'prod' })
  t.same(beside({}, changed), { kind: 'remember', clusterId: '1', proven: undefined }, 'unless its flags have ours')
  t.match(beside({ remembers: '1' }, changed), { why })
})

t.test('without proof, the flags of most members give the token', async (t) => {
  const other = (token: string, ...flags: (string | undefined)[]) =>
    otherToken(
      token,
      flags.map((flag) => (flag === undefined ? undefined : { flag })),
    )
  t.equal(otherToken('a', [{ flag: 'a' }, { flag: 'a' }, { flag: 'a', proven: 'b' }]), 'b')
  t.equal(other('a', 'b', 'a', 'a'), undefined)
  t.equal(other('b', 'b', 'a', 'a'), 'a')
  t.equal(other('b', 'a', 'b'), undefined, 'a tie')
  t.equal(other('etcd-cluster', 'a', 'etcd-cluster', 'etcd-cluster'), 'a', 'added members often have the default')
  t.equal(other('a', 'etcd-cluster'), 'etcd-cluster')
  t.equal(other('etcd-cluster', 'etcd-cluster'), undefined)
  t.equal(other('a', 'b', undefined, undefined), undefined, 'early in a rolling upgrade')
  t.equal(other('a', 'etcd-cluster', 'etcd-cluster', undefined), undefined)
  t.equal(other('a', 'b', 'b', undefined), 'b')
})
