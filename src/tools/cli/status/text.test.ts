import t from 'tap'
import { containing } from '#support/match.ts'
import { memberProblem, problemsFrom } from '../../../api/status/index.ts'
import { type ClusterState, type MemberState, statusText } from './text.ts'

const AT_MS = Date.parse('2026-03-01T12:00:00Z')
const at = (secondsAgo: number): string => new Date(AT_MS - secondsAgo * 1000).toISOString()

const member = (name: string, more: Partial<MemberState> = {}): MemberState => ({
  id: `a${name}`,
  name,
  endpoint: `http://${name}:2379`,
  role: 'voter',
  health: 'ok',
  problem: '',
  version: '3.7.1',
  lag: 0,
  sizeBytes: 20_480,
  quotaBytes: 2_147_483_648,
  waits: [],
  steps: [],
  ...more,
})

const down = { id: 'am3', name: 'm3', endpoint: 'http://m3:2379', role: 'voter', health: 'down' } as const
const STATE: ClusterState = {
  clusterId: 'cafe',
  healthy: false,
  problem: '1 of 3 members is not healthy',
  alarms: [{ alarm: 'NOSPACE', member: 'm2' }],
  links: [
    { from: 'm1', to: 'm2', urls: ['http://old:2380'], error: 'i/o timeout', works: true, detour: 'callback' },
    { from: 'm1', to: 'm3', urls: ['http://m3:2380'], error: 'connection refused', works: false, detour: '' },
  ],
  unknownLinks: [['m2', 'm4']],
  heldVersion: '3.5.0',
  members: [
    member('m1', {
      canStop: 'no',
      canStopReason: 'too few',
      role: 'leader',
      program: 'quorate',
      build: { version: '0.2.0', commit: '0123abcd' },
      steps: [{ time: at(5), step: 'removed a member', fields: { id: 'abc' } }],
      waits: [{ since: at(600), task: 'replace m3', why: 'the others are not healthy without it' }],
    }),
    member('m2', {
      lag: 1234,
      program: 'etcd',
      canStop: 'yes',
      canStopReason: '',
      steps: [{ time: at(9), step: 'joined', fields: {} }],
    }),
    { ...down, problem: 'connect ECONNREFUSED', waits: [], steps: [] },
  ],
}

t.test('shows a cluster as a table', async (t) => {
  const lines = statusText(STATE, { columns: Infinity, colours: false, nowMs: AT_MS }).split('\n')
  const clock = (line: string): string => line.replace(/\d\d:\d\d:\d\d/, 'TIME')
  t.same(lines.map(clock), [
    'Cluster cafe: not healthy',
    '',
    '  NAME  ROLE    HEALTH  VERSION                     LAG  DB SIZE                ENDPOINT',
    '  m1    leader  ok      quorate 0.2.0 (0123abcd)      0  20 KiB of 2 GiB (0 %)  http://m1:2379',
    '  m2    voter   ok      etcd 3.7.1                1,234  20 KiB of 2 GiB (0 %)  http://m2:2379',
    '  m3    voter   down    -                             -  -                      http://m3:2379',
    '',
    'Problems',
    '  m3: connect ECONNREFUSED',
    '',
    'Alarms',
    '  NOSPACE at m2',
    '',
    'Links',
    '  m1 cannot dial m2 at http://old:2380: i/o timeout. Messages travel through connections that m2 dials',
    '  m1 cannot dial m3 at http://m3:2380: connection refused. No messages travel',
    '  unknown between m2 and m4: etcd does not report its links',
    '',
    'Can be stopped now',
    '  m1: no, too few',
    '  m2: yes',
    '',
    'Cluster version',
    '  held at 3.5.0, so that etcd members can rejoin; "etcdctl downgrade cancel" raises it',
    '',
    'Waiting',
    '  m1 to replace m3, for 10 min: the others are not healthy without it',
    '',
    'Automatic actions',
    '  TIME m2: joined',
    '  TIME m1: removed a member (id abc)',
    '',
  ])
})

t.test('says that no backup is known only if a member could know of one', async (t) => {
  const textOf = (...members: MemberState[]): string =>
    statusText({ ...STATE, members }, { columns: Infinity, colours: false, nowMs: AT_MS })
  const etcd = member('m1', { program: 'etcd' })
  t.notMatch(textOf(etcd), /Backup/)
  t.match(textOf(etcd, member('m2', { backup: { archives: [] } })), /^Backup\n {2}no archiver or snapshot has been/m)
})

t.test('a warning leaves the first line as it is', async (t) => {
  const members = [member('m1', { problems: [memberProblem('backup-silent', 'silent')] })]
  const text = statusText({ ...STATE, healthy: true, members }, { columns: Infinity, colours: false, nowMs: AT_MS })
  t.match(text, /^Cluster cafe: healthy\n\nNeeds attention/)
})

t.test('fits into narrow terminals', async (t) => {
  for (const columns of [30, 40, 60, 79]) {
    const text = statusText(STATE, { columns, colours: false, nowMs: AT_MS })
    const widest = Math.max(...text.split('\n').map(({ length }) => length))
    t.ok(widest <= columns, `${widest} in ${columns}`)
    for (const word of ['m1', 'm2', 'm3', 'leader', 'down', '1,234', 'NOSPACE', 'http://m3:2379'])
      t.match(text, containing(word))
  }
})

t.test('colours change nothing else', async (t) => {
  for (const columns of [60, Infinity]) {
    const terminal = { columns, colours: true, nowMs: AT_MS }
    const coloured = statusText(STATE, terminal)
    t.match(coloured, containing('\x1b[31mnot healthy\x1b[39m'))
    t.equal(coloured.replace(/\x1b\[\d+m/g, ''), statusText(STATE, { ...terminal, colours: false }))
  }
})

t.test('a name in wide characters keeps the columns aligned', async (t) => {
  const members = [member('東京'), member('oslo')]
  const text = statusText({ ...STATE, members }, { columns: Infinity, colours: false, nowMs: AT_MS })
  t.match(text, /^ {2}東京 {2}voter.*\n {2}oslo {2}voter/m)
})

t.test('warns of certificates that have less than 14 days left', async (t) => {
  const certificates = [-1, 13, 15].map((days) => ({
    file: `${days}.crt`,
    subject: 'CN=a',
    serial: '1',
    notAfter: at(-days * 86_400),
  }))
  const text = statusText(
    { ...STATE, members: [member('m1', { problems: problemsFrom({ certificates }, AT_MS) })] },
    { columns: 200, colours: false, nowMs: AT_MS },
  )
  t.same(text.match(/m1: CN=a in \S+ expire./g), ['m1: CN=a in -1.crt expired', 'm1: CN=a in 13.crt expires'])
})

t.test('says in one line whether a pair is protected', async (t) => {
  const says = (state: string, text = ''): Partial<MemberState> => ({ witness: { state, text } })
  const lineOf = (...members: Partial<MemberState>[]): string | undefined => {
    const state = { ...STATE, members: members.map((more, i) => member(`m${i + 1}`, more)) }
    return /^Witness\n {2}(.*)\n\n/m.exec(statusText(state, { columns: Infinity, colours: false, nowMs: AT_MS }))?.[1]
  }
  const [safe, resting] = [says('protected'), says('resting')]
  const good = 'the pair is protected: either member goes on if the other fails'
  t.equal(lineOf({}, {}), undefined)
  t.equal(lineOf(safe, safe), good)
  t.equal(lineOf(safe, { ...safe, role: 'leader' }, { ...resting, role: 'learner' }), good)
  t.equal(lineOf(safe, says('alone', 'x')), 'the pair is not protected: m2 serves alone')
  t.equal(lineOf(safe, says('unprotected', 'y')), 'the pair is not protected. m2: y')
  t.equal(lineOf(says('unprotected', 'x'), says('unprotected', 'y')), 'the pair is not protected. m1: x. m2: y')
  t.equal(lineOf(safe, {}), 'the protection of the pair is unknown: m2 gives no report on the witness')
  t.equal(lineOf(resting, resting, {}), 'the witness rests, because it is only for two voters')
})
