import t from 'tap'
import { matches } from '#support/match.ts'
import {
  type ProbeResponse,
  type FormationDecision,
  type BootstrapPlan,
  type PeerUrlsKey,
  type ProbeResult,
  ARCHIVE_UNREAD,
  clusterIdOf,
  decideFormation,
} from './decide.ts'
import { type TokenReport, conflictingToken } from './tokens.ts'

const SLOTS = ['http://a', 'http://b', 'http://c']

const empty = (slot: PeerUrlsKey, from: string): ProbeResponse => {
  const plan: BootstrapPlan = { token: 't', initialMembers: SLOTS, expected: SLOTS.length, from }
  return { name: slot, slot, stage: { kind: 'empty', plan, nonce: `nonce of ${slot}` } }
}

/** Decision of the first initial member, when the initial members know these states of the archive. */
const decided = (own: string, ...others: (string | ProbeResult)[]) => {
  const seen = others.map((from, i): [PeerUrlsKey, ProbeResult] => {
    const slot = SLOTS[i + 1]!
    return [slot, typeof from === 'string' ? empty(slot, from) : from]
  })
  return decideFormation(empty(SLOTS[0]!, own), new Map(seen))
}

t.test('initial members bootstrap only with the same state of the archive', async (t) => {
  matches(t, decided('5', '5', '5'), { kind: 'agree', bootstrap: { plan: { from: '5' } } })
  matches(t, decided('5', '5', '6'), { kind: 'wait', why: /http:\/\/c has another plan: it restores 6/ })
  matches(t, decided('5', '5', ''), { kind: 'wait', why: /restores nothing, this member 5/ })
  matches(t, decided('5', ARCHIVE_UNREAD, '5'), { kind: 'wait', why: /an archive that it has not read yet/ })
})

t.test('the archive is read once all other initial members are there, and never for a cluster that runs', async (t) => {
  t.same(decided(ARCHIVE_UNREAD, ARCHIVE_UNREAD, ARCHIVE_UNREAD), { kind: 'read' })
  t.same(decided(ARCHIVE_UNREAD, '5', ARCHIVE_UNREAD), { kind: 'read' })
  matches(t, decided(ARCHIVE_UNREAD, ARCHIVE_UNREAD, { absent: 'refused' }), { kind: 'wait' })
  matches(t, decided(ARCHIVE_UNREAD, ARCHIVE_UNREAD, { silent: 'i/o timeout' }), { kind: 'wait' })
  const led: ProbeResponse = { name: 'c', slot: SLOTS[2]!, stage: { kind: 'led', clusterId: '1', hasLeader: true } }
  matches(t, decided(ARCHIVE_UNREAD, ARCHIVE_UNREAD, led), { kind: 'remember' })
})

const ledAt = (slot: PeerUrlsKey, token: TokenReport | undefined, more: object = {}): ProbeResponse => ({
  name: slot,
  slot,
  stage: { kind: 'led', clusterId: '1', hasLeader: true, token, ...more },
})

/** Decision of the first initial member beside two empty ones, with these responses from other addresses. */
const beside = (own: Partial<ProbeResponse>, ...others: ProbeResponse[]) => {
  const responses = [...SLOTS.slice(1).map((slot) => empty(slot, '')), ...others]
  return decideFormation(
    { ...empty(SLOTS[0]!, ''), ...own },
    new Map(responses.map((response) => [response.slot, response])),
  )
}

const OURS = { flag: 't', proven: 't' }
const FOREIGN = { flag: 'prod', proven: 'prod' }

t.test('a cluster is remembered before it is joined or waited for', async (t) => {
  for (const hasLeader of [true, false]) {
    const remembered = { kind: 'remember', clusterId: '1', proven: 't' }
    t.same(beside({}, ledAt('http://d', OURS, { hasLeader })), remembered)
  }
  matches(t, beside({ remembers: '1' }, ledAt('http://d', OURS)), { kind: 'join' })
  matches(t, beside({ remembers: '2' }, ledAt('http://d', OURS)), { kind: 'join' }, 'also a restored one')
  matches(t, beside({}, ledAt('http://d', undefined)), { kind: 'remember' }, 'also one of an earlier release')
  matches(t, beside({}, ledAt('http://d', OURS, { isUnused: true })), { kind: 'join' }, 'not one that never served')
})

t.test('nobody bootstraps beside a member that remembers a cluster, or an initial one in the state join', async (t) => {
  matches(t, beside({}), { kind: 'agree' })
  matches(t, beside({ remembers: '1' }), { why: /^this member has seen cluster 1.*another --initial-cluster-token$/ })
  matches(t, beside({}, { ...empty('http://d', ''), remembers: '1' }), { why: /^http:..d has seen cluster 1/ })
  matches(t, beside({ onlyJoins: true }), { why: /^this member has no data and --initial-cluster-state=join/ })
  matches(t, beside({}, { ...empty('http://b', ''), onlyJoins: true }), { why: /^http:..b has no data and/ })
  matches(t, beside({}, { ...empty('http://d', ''), onlyJoins: true }), { kind: 'agree' })
})

t.test('a bootstrap in progress stops when a cluster shows up', async (t) => {
  const { bootstrap } = beside({}) as FormationDecision & { kind: 'agree' }
  const at = (slot: PeerUrlsKey, kind: 'agreed' | 'begun'): ProbeResponse => ({
    name: slot,
    slot,
    stage: { kind, bootstrap },
  })
  const others = (kind: 'agreed' | 'begun'): ProbeResponse[] => SLOTS.slice(1).map((slot) => at(slot, kind))
  matches(t, beside({ ...at('http://a', 'agreed'), remembers: '1' }, ...others('agreed')), { kind: 'leave' })
  const begun = at('http://a', 'begun')
  matches(t, beside({ ...begun, remembers: '1' }, ...others('begun')), { why: /has seen cluster 1/ })
  matches(t, beside({ ...begun, remembers: clusterIdOf(bootstrap) }, ...others('begun')), { kind: 'begin' })
})

t.test('a cluster with another token is neither joined nor remembered', async (t) => {
  const why = /cluster 1 at http:..[bd] has the --initial-cluster-token "prod", not "t"/
  matches(t, beside({}, ledAt('http://d', FOREIGN)), { kind: 'agree' })
  matches(t, beside({}, ledAt('http://b', FOREIGN)), { why }, 'at the address of an initial member')
  matches(t, beside({}, ledAt('http://d', { flag: 'prod' })), { why }, 'without proof it may be ours')
  const both = [ledAt('http://d', FOREIGN), ledAt('http://e', OURS, { clusterId: '2' })]
  t.same(beside({ remembers: '2' }, ...both), { kind: 'join', clusterId: '2', slots: ['http://e'] })
  const changed = ledAt('http://d', { flag: 't', proven: 'prod' })
  t.same(beside({}, changed), { kind: 'remember', clusterId: '1', proven: undefined }, 'unless its flags have ours')
  matches(t, beside({ remembers: '1' }, changed), { why })
})

t.test('without proof, the flags of most members give the token', async (t) => {
  const other = (token: string, ...flags: (string | undefined)[]) =>
    conflictingToken(
      token,
      flags.map((flag) => (flag === undefined ? undefined : { flag })),
    )
  t.equal(conflictingToken('a', [{ flag: 'a' }, { flag: 'a' }, { flag: 'a', proven: 'b' }]), 'b')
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

t.test('a member that reaches nobody names its list as a cause', async (t) => {
  const why = /No listed member responds \(http:..b http:..c\): if they were replaced/
  const seen = new Map<PeerUrlsKey, ProbeResult>([
    [SLOTS[2]!, { silent: 'i/o timeout' }],
    [SLOTS[1]!, { absent: 'refused' }],
  ])
  for (const more of [{}, { onlyJoins: true }, { remembers: '1' }])
    matches(t, decideFormation({ ...empty(SLOTS[0]!, ''), ...more }, seen), { kind: 'wait', why })
  t.notMatch(decided('', '', { absent: 'refused' }), { why: /No listed/ })
})
