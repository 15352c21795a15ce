import assert from 'node:assert/strict'
import t from 'tap'
import { forSeeds, seedsToRun } from '#support/base.ts'
import { EARLIER_HISTORY } from '../../base/index.ts'
import {
  type Claim,
  type HistoryFacts,
  type MemberFacts,
  beganWithoutPeer,
  isEarlierHistory,
  judge,
  mayHaveDisplaced,
  parseClaim,
} from './history-verdict.ts'

const DATED = parseClaim('1800000000-0123456789abcdef')
const OTHER_DATED = parseClaim('1800000000-fedcba9876543210')
const UNDATED = parseClaim('0-0123456789abcdef')
const OTHER_UNDATED = parseClaim('0-fedcba9876543210')
const EARLIER = parseClaim(EARLIER_HISTORY)
const AT_END = parseClaim('unnamed-100')
const BEYOND_END = parseClaim('unnamed-101')
const UNSERVED = parseClaim('unnamed-0')
const NONE = parseClaim('')
const UNREADABLE = parseClaim('v2:abc')

interface Scene extends Partial<Omit<HistoryFacts, 'self' | 'peer'>> {
  readonly self?: Partial<MemberFacts>
  readonly peer?: Partial<MemberFacts>
}

/** By default, two initial voters have served in one dated history, which began empty. */
function factsOf({ self, peer, ...rest }: Scene): HistoryFacts {
  const usual: MemberFacts = { claim: DATED, listing: 'initial', hasServed: true }
  const cluster = { origin: 'empty', lastIndex: 100, wasAlwaysSingle: false, leader: 'self', isOwnId: false } as const
  return { ...cluster, ...rest, self: { ...usual, ...self }, peer: { ...usual, ...peer } }
}

const claims = (self: Claim, peer: Claim): Scene => ({ self: { claim: self }, peer: { claim: peer } })
const absent = (claim: Claim): Scene => ({ peer: { claim, hasServed: false } })
const starting = (self: Partial<MemberFacts>, leader: HistoryFacts['leader'], peer = BEYOND_END): Scene => ({
  self: { hasServed: false, ...self },
  peer: { claim: peer, hasServed: false },
  leader,
})
const stranger = (claim: Claim, more: Scene = {}): Scene => ({
  wasAlwaysSingle: true,
  peer: { claim, listing: 'unlisted', hasServed: false },
  ...more,
})

/** The verdicts are for the link, a query, and Raft messages. */
const VERDICTS: readonly [string, Scene, string][] = [
  ['equal names', {}, 'compatible, accept, hear'],
  // The handshake has refused such a member, so its messages need no check.
  ['two dated names', claims(DATED, OTHER_DATED), 'other, refuse, hear'],
  ['two undated names', claims(UNDATED, OTHER_UNDATED), 'other, refuse, hear'],
  ['the earlier history and an undated name', claims(EARLIER, UNDATED), 'compatible, accept, hear'],
  ['the earlier history and a dated name', claims(EARLIER, DATED), 'other, refuse, hear'],
  ['names differ before this member has served', starting({}, 'self', OTHER_DATED), 'other, refuse, hear'],
  ['a peer that has not served', absent(UNSERVED), 'compatible, accept, hear'],

  ["an unnamed peer at this log's end", claims(DATED, AT_END), 'vouched, accept, hear'],
  ["an unnamed peer beyond this log's end", claims(DATED, BEYOND_END), 'other, refuse, other'],
  ['an unnamed peer that has served elsewhere', absent(AT_END), 'other, accept, other'],
  ['an undated name doubts no unnamed peer', claims(UNDATED, BEYOND_END), 'compatible, accept, hear'],
  ['two unnamed members', claims(AT_END, BEYOND_END), 'compatible, accept, hear'],
  ['an unnamed member takes no query of a dated one', claims(AT_END, DATED), 'compatible, refuse, hear'],
  ['it takes that of an undated one', claims(AT_END, UNDATED), 'compatible, accept, hear'],
  ['a member without data takes any query', starting({ claim: UNSERVED }, NONE, DATED), 'compatible, accept, hear'],

  ['etcd that has served here', claims(DATED, NONE), 'compatible, accept, hear'],
  ['etcd that has not', absent(NONE), 'compatible, accept, examine'],
  ['etcd in an undated history', { ...absent(NONE), self: { claim: UNDATED } }, 'compatible, accept, hear'],
  ['an unreadable claim', absent(UNREADABLE), 'compatible, accept, hear'],

  ['a first leader', starting({ claim: UNSERVED }, 'self'), 'compatible, accept, wait'],
  ['a first leader, and etcd', starting({ claim: UNSERVED }, 'self', NONE), 'compatible, accept, wait'],
  ['the follower of a first leader', starting({ claim: UNSERVED }, UNSERVED), 'compatible, accept, wait'],
  ['a follower that has just got a dated name', starting({}, DATED), 'compatible, accept, wait'],
  ['one that has got an undated name', starting({ claim: UNDATED }, UNDATED), 'compatible, accept, hear'],
  ['the follower of an unnamed leader', starting({ claim: UNSERVED }, AT_END), 'compatible, accept, hear'],
  ['a new member without a leader', starting({ claim: UNSERVED }, NONE), 'compatible, accept, hear'],
  ['a member that has joined', starting({ listing: 'added' }, DATED), 'compatible, accept, hear'],

  ['etcd dials a single member', stranger(NONE), 'compatible, accept, stranger'],
  ['an unnamed member dials it', stranger(AT_END), 'other, accept, stranger'],
  ['the single member has no dated name', stranger(NONE, { self: { claim: UNDATED } }), 'compatible, accept, stranger'],
  ['the single member was restored', stranger(NONE, { origin: 'revision-5-0' }), 'compatible, accept, examine'],
  ['the cluster has had more members', stranger(NONE, { wasAlwaysSingle: false }), 'compatible, accept, examine'],
  ['a member without data dials a single one', stranger(UNSERVED), 'compatible, accept, hear'],
]

t.test('the verdict follows from the facts', async (t) => {
  for (const [name, scene, expected] of VERDICTS) {
    const { link, acceptsQuery, messages } = judge(factsOf(scene))
    t.equal(`${link}, ${acceptsQuery ? 'accept' : 'refuse'}, ${messages}`, expected, name)
  }
})

t.test('only a cluster that began empty, and without the peer, may have taken its place', async (t) => {
  const cases: readonly [string, Scene, beganWithout: boolean, mayHaveDisplaced: boolean][] = [
    ['an initial voter that has never served', absent(OTHER_DATED), true, true],
    ['the same in a restored cluster', { ...absent(OTHER_DATED), origin: 'revision-5-0' }, true, false],
    ['the same in a cluster that etcd began', { ...absent(OTHER_DATED), origin: 'unknown' }, true, false],
    ['a voter that has served', claims(DATED, OTHER_DATED), false, false],
    ['a member that was added later', { peer: { listing: 'added', hasServed: false } }, false, false],
    ["a forgotten machine with this member's ID", { ...absent(OTHER_DATED), isOwnId: true }, false, false],
    ['a stranger at a single member', stranger(OTHER_DATED), true, true],
    ['a stranger at any other', stranger(OTHER_DATED, { wasAlwaysSingle: false }), false, false],
  ]
  for (const [name, scene, ...expected] of cases)
    t.same([beganWithoutPeer(factsOf(scene)), mayHaveDisplaced(factsOf(scene))], expected, name)
})

t.test('an unnamed member takes the earlier name once all others have shown that they have no dated one', async (t) => {
  t.ok(isEarlierHistory(AT_END, []))
  t.ok(isEarlierHistory(AT_END, [BEYOND_END, UNDATED, EARLIER]))
  for (const other of [DATED, UNSERVED, NONE, UNREADABLE])
    t.notOk(isEarlierHistory(AT_END, [UNDATED, other]), other.kind)
  for (const own of [UNSERVED, UNDATED]) t.notOk(isEarlierHistory(own, [AT_END]), own.kind)
})

t.test('a claim is read as it was written, and a damaged one is unreadable', async (t) => {
  t.same([NONE, UNSERVED], [{ kind: 'none' }, { kind: 'unserved' }])
  await forSeeds(seedsToRun(300), (random) => {
    const positive = (digitsMax: number): number =>
      1 + Math.floor(random.fraction() * (10 ** (1 + random.below(digitsMax)) - 1))
    const index = positive(15)
    const name = `${random.chance(30) ? 0 : positive(11)}-${random.bytes(8).toString('hex')}`
    const written = [
      [name, { kind: 'named', name }],
      [`unnamed-${index}`, { kind: 'unnamed', index }],
    ] as const
    for (const [text, claim] of written) {
      assert.deepEqual(parseClaim(text), claim)
      const at = random.below(text.length + 1)
      const damaged = [
        text.slice(0, at) + random.pick([...'/.-+ \nxA٣']) + text.slice(at),
        text.replace('-', ''),
        text + '0'.repeat(15),
        text.slice(0, text.indexOf('-') + 1),
        `0${text}`,
      ]
      for (const each of damaged) assert.deepEqual(parseClaim(each), { kind: 'unreadable' }, each)
    }
  })
})
