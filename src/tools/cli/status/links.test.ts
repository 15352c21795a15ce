import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { matches } from '#support/match.ts'
import { type ReportedLink, membersInJournal, parseJournalResponse } from '../common/journal-page.ts'
import { ConnectivityGraph, type MemberConnectivity } from './links.ts'
import { reasonsNotToReplace } from './replacing.ts'

interface Scene {
  /** One letter a member; the first leads. */
  readonly names: string
  /** Pairs such as `bc`, between which nothing travels. */
  readonly cut?: readonly string[]
  readonly changes?: Readonly<Record<string, Partial<MemberConnectivity>>>
}

function membersOf({ names, cut = [], changes = {} }: Scene): MemberConnectivity[] {
  const linkOf = (from: string, id: string): ReportedLink => {
    const works = !cut.includes(from + id) && !cut.includes(id + from)
    return {
      id,
      name: id,
      urls: [id],
      isEtcd: false,
      works,
      dialsUs: works,
      detour: '',
      dialError: works ? '' : 'refused',
    }
  }
  return [...names].map((id, i) => ({
    id,
    name: id,
    peerUrls: [id],
    isVoter: true,
    isLeader: i === 0,
    answers: true,
    hasCaughtUp: true,
    reachesLeader: false,
    links: [...names.replace(id, '')].map((other) => linkOf(id, other)),
    ...changes[id],
  }))
}

const verdictsOf = (scene: Scene): string => {
  const members = membersOf(scene)
  return members.map((member) => new ConnectivityGraph(members).verdictOf(member).canStop).join(' ')
}

const SILENT = { answers: false, links: undefined }
const ETCD = { links: undefined, reachesLeader: true }

t.test('judges a stop by the links between the others', async (t) => {
  const cases: readonly (readonly [string, Scene, string])[] = [
    ['all is well', { names: 'abc' }, 'yes yes yes'],
    ['one member', { names: 'a' }, 'no'],
    ['a learner', { names: 'abc', changes: { c: { isVoter: false } } }, 'no no yes'],
    ['healthy followers without a link', { names: 'abc', cut: ['bc'] }, 'no yes yes'],
    ['a member is down', { names: 'abc', cut: ['ac', 'bc'], changes: { c: SILENT } }, 'no no yes'],
    ['only this command does not reach a member', { names: 'abc', changes: { c: SILENT } }, 'yes yes yes'],
    ['a member is behind', { names: 'abc', changes: { c: { hasCaughtUp: false } } }, 'no no yes'],
    ['the leader is behind', { names: 'abc', changes: { a: { hasCaughtUp: false } } }, 'yes no no'],
    ['one of five is behind', { names: 'abcde', changes: { c: { hasCaughtUp: false } } }, 'yes yes yes yes yes'],
    ['a member may be behind', { names: 'abc', changes: { c: { hasCaughtUp: undefined } } }, 'unknown unknown yes'],
    ['etcd alone', { names: 'abc', changes: { a: ETCD, b: ETCD, c: ETCD } }, 'unknown yes yes'],
    ['one report is enough', { names: 'abc', cut: ['bc'], changes: { a: ETCD, b: ETCD } }, 'no yes yes'],
    [
      'a follower that serves no linearizable read',
      { names: 'abc', changes: { a: ETCD, b: ETCD, c: { links: undefined } } },
      'unknown unknown yes',
    ],
    ['only b reaches a quorum without a', { names: 'abcde', cut: ['cd', 'ce', 'de'] }, 'unknown yes yes yes yes'],
  ]
  for (const [name, scene, expected] of cases) t.equal(verdictsOf(scene), expected, name)
})

t.test('one of two voters with a witness can be stopped only if the other would go on', async (t) => {
  const says = (state: string) => ({ witness: { state, text: '' } })
  const [safe, alone, unsafe] = [says('protected'), says('alone'), says('unprotected')]
  const holds = 'no, it serves alone until b has caught up'
  const cases: readonly (readonly [string, Omit<Scene, 'names'>, string, string])[] = [
    ['protected', { changes: { a: safe, b: safe } }, 'yes', 'yes'],
    ['b cannot claim', { changes: { a: safe, b: unsafe } }, 'no, the witness does not protect b', 'yes'],
    ['b catches up', { changes: { a: alone, b: unsafe } }, holds, 'yes'],
    ['b has not noticed the claim', { cut: ['ab'], changes: { a: alone, b: safe } }, holds, 'yes'],
    ['b is down', { cut: ['ab'], changes: { a: alone, b: SILENT } }, holds, 'yes'],
    [
      'a is stale',
      { cut: ['ab'], changes: { a: unsafe, b: SILENT } },
      'no, b is down',
      'no, the witness does not protect a',
    ],
    ['only a reaches b', { changes: { a: safe, b: SILENT } }, 'no, b gives no report on the witness', 'yes'],
    ['b lags', { changes: { a: safe, b: { ...safe, hasCaughtUp: false } } }, 'no, b must catch up first', 'yes'],
  ]
  for (const [name, scene, ...expected] of cases) {
    const members = membersOf({ names: 'ab', ...scene })
    const verdicts = members.map((member) => new ConnectivityGraph(members).verdictOf(member))
    t.same(
      verdicts.map(({ canStop, canStopReason }) => [canStop, canStopReason].filter(Boolean).join(', ')),
      expected,
      name,
    )
  }
  const resting = says('resting')
  t.equal(verdictsOf({ names: 'abc', changes: { a: safe, b: safe, c: { ...resting, isVoter: false } } }), 'yes yes yes')
  t.equal(verdictsOf({ names: 'abc', cut: ['bc'], changes: { a: resting, b: resting, c: resting } }), 'no yes yes')
  t.same(reasonsNotToReplace(membersOf({ names: 'ab', changes: { a: safe, b: safe } }), 'a'), [])
  matches(t, reasonsNotToReplace(membersOf({ names: 'ab', changes: { a: alone, b: unsafe } }), 'a'), [
    /^the cluster depends on a: it serves alone/,
  ])

  const lostQuorum = (a: typeof safe) =>
    new ConnectivityGraph(membersOf({ names: 'ab', cut: ['ab'], changes: { a, b: SILENT } })).lostQuorum
  t.equal(lostQuorum(alone), undefined)
  matches(t, lostQuorum(unsafe), { missing: ['b'] })
})

t.test('withholding reports never turns a no into a yes, or a yes into a no', async (t) => {
  const random = seededRandom()
  for (let round = 0; round < 300; round++) {
    const names = 'abcdefg'.slice(0, 2 + random.below(6))
    const cut = [...names].flatMap((a) => [...names].map((b) => a + b)).filter(() => random.below(5) === 0)
    const changes = Object.fromEntries([...names].map((id) => [id, random.below(2) === 0 ? { links: undefined } : {}]))
    const [whole, part] = [verdictsOf({ names, cut }), verdictsOf({ names, cut, changes })]
    const isWrong = part.split(' ').some((verdict, i) => verdict !== 'unknown' && verdict !== whole.split(' ')[i])
    if (isWrong) t.fail(`${part} instead of ${whole}`, { names, cut, changes })
  }
  t.pass()
})

t.test('names broken and unknown links', async (t) => {
  const members = membersOf({ names: 'abcd', cut: ['bc'], changes: { a: ETCD, c: ETCD, d: ETCD } })
  const graph = new ConnectivityGraph(members)
  matches(t, graph.broken, [
    { from: 'b', to: 'c', urls: ['c'], error: 'refused', works: false },
    { from: 'c', to: 'b', urls: ['b'], error: /does not report/, works: false },
  ])
  t.same(graph.unknown, [['c', 'd']])
})

t.test('a member may be replaced only if nothing relies on it', async (t) => {
  const etcd = { b: ETCD, c: ETCD }
  /** a runs quorate and leads; its links to the etcd members work, with these details. */
  const withLinks = (details: Partial<ReportedLink>): Scene => {
    const links = membersOf({ names: 'abc' })[0]!.links!.map((link) => ({ ...link, isEtcd: true, ...details }))
    return { names: 'abc', changes: { ...etcd, a: { links } } }
  }
  const cases: readonly (readonly [string, Scene, RegExp])[] = [
    ['b', withLinks({}), /^$/],
    ['b', withLinks({ dialError: 'i/o timeout' }), /^a cannot dial b at b: i\/o timeout; .*firewall/],
    ['b', withLinks({ dialError: 'any words', dialCause: 'lookup' }), /any words; let a resolve the name/],
    ['b', withLinks({ dialsUs: false }), /^b cannot dial a at a: it does not report why/],
    ['b', withLinks({ tunnelError: '403' }), /^a may not reach b once that runs quorate: 403/],
    ['b', { names: 'abc', changes: { ...etcd, a: ETCD } }, /^$/],
    ['a', { names: 'abc', changes: { ...etcd, a: ETCD } }, /^the cluster may depend on a: .*move-leader/],
    ['b', { names: 'ab' }, /^the cluster depends on b: a quorum needs 2 of 2/],
    ['x', { names: 'abc' }, /^no member has this name/],
  ]
  for (const [name, scene, expected] of cases)
    matches(t, reasonsNotToReplace(membersOf(scene), name).join('\n'), expected)
})

t.test('a journal gives the members with a valid ID, and none while its member starts', async (t) => {
  const member = { id: 'b', name: 'm2', peerUrls: ['http://m2:2380'], clientUrls: [], isLearner: true }
  t.same(membersInJournal(parseJournalResponse({ members: [member, { id: 'not hex' }] })), [member])
  t.same(membersInJournal(parseJournalResponse({ id: 'a', name: 'm1' })), [])
})

t.test('any response gives links without control characters', async (t) => {
  const random = seededRandom()
  const keys = ['links', 'heldVersion', 'id', 'urls', 'works', 'dialError', 'detour', 'state', 'text']
  const any = (depth: number): unknown => {
    const kind = random.below(depth === 0 ? 4 : 8)
    if (kind < 4) return [null, true, 7, 'x\u001b[2J'][kind]
    if (kind < 6) return [any(depth - 1), any(depth - 1)]
    return Object.fromEntries(keys.map((key) => [key, any(depth - 1)]))
  }
  const pages = Array.from({ length: 60 }, () =>
    parseJournalResponse({ links: [any(2), any(2)], heldVersion: any(1), witness: any(1) }),
  )
  t.ok(pages.every(({ witness }) => witness === undefined || typeof witness.text === 'string'))
  pages.push(parseJournalResponse({ witness: { state: 'x\u001b[2J', text: 'x\u001b[2J' } }))
  t.notMatch(JSON.stringify(pages), '\\u001b')
  t.ok(pages.every(({ links = [] }) => links.every(({ urls }) => urls.every((url) => typeof url === 'string'))))
})
