import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { matches } from '#support/match.ts'
import { CLIENT_RULES_MAX, parseRules } from './rules.ts'

const FILE = `# limits
events:
  prefix: /régistry/
  bytes: { soft: 1.5KiB, hard: 2000 }
  keys:
    hard: 10
each:
  user: '*'
  address: 10.0.0.0/8
  agent: grpc-go/*
  requests-per-second: { soft: 5 }
`
const RULES = {
  prefixes: [
    {
      name: 'events',
      prefix: '/r\xc3\xa9gistry/',
      limits: [
        ['bytes', { soft: 1536, hard: 2000 }],
        ['keys', { soft: Infinity, hard: 10 }],
      ],
    },
  ],
  clients: [
    {
      name: 'each',
      patterns: [
        ['user', '*'],
        ['address', { bytes: [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 255, 255, 10, 0, 0, 0], bits: 104 }],
        ['agent', 'grpc-go/*'],
      ],
      rate: { soft: 5, hard: Infinity },
    },
  ],
  doubts: [],
}

t.test('reads the file as editors save it', async (t) => {
  const forms = [
    Buffer.from(FILE),
    Buffer.from(`\uFEFF${FILE.replaceAll('\n', '\r\n')}`),
    Buffer.from(`\uFEFF${FILE}`, 'utf16le'),
    Buffer.from(`---\n${FILE}---\n`),
    Buffer.from(FILE.trimEnd()),
  ]
  for (const form of forms) t.strictSame(parseRules(form), { ok: true, value: RULES })
  for (const empty of ['', '# none\n', '{}'])
    t.strictSame(parseRules(Buffer.from(empty)), { ok: true, value: { prefixes: [], clients: [], doubts: [] } })
})

t.test('refuses a wrong file with the cause', async (t) => {
  const many = Array.from(
    { length: CLIENT_RULES_MAX + 1 },
    (_, i) => `r${i}: {user: u, requests-per-second: {hard: 1}}`,
  )
  const cases: [string | Buffer, RegExp][] = [
    ['- a', /must map the name of each rule/],
    ['/registry/: {keys: {hard: 1}}', /rule "\/registry\/": a name must be/],
    ['a:', /rule "a": it needs fields/],
    ['a: {prefx: /, keys: {hard: 1}}', /unknown field "prefx"; did you mean prefix\?/],
    ['a: {prefix: /}', /needs bytes, keys or writes-per-second/],
    ['a: {prefix: /, requests-per-second: {hard: 1}}', /a prefix has writes-per-second/],
    ['a: {user: u, writes-per-second: {hard: 1}}', /writes-per-second needs a prefix/],
    ['a: {prefix: 010, keys: {hard: 1}}', /prefix must be a text; put it in quotes/],
    ['a: {prefix: /, keys: 5}', /keys needs fields: soft, hard/],
    ['a: {prefix: /, keys: {hard: -1}}', /keys: hard must be a whole number/],
    ['a: {prefix: /, keys: {hard: 1k}}', /keys: hard must be a whole number/],
    ['a: {prefix: /, keys: {hard: 1,000}}', /a number has a comma/],
    ['a: {prefix: /, bytes: {hard: 5 apples}}', /bytes: hard must be a size/],
    ['a: {prefix: /, bytes: {soft: 2, hard: 1}}', /soft is above hard/],
    ['a: {prefix: /, user: u, keys: {hard: 1}}', /user belongs into a rule without prefix/],
    ['a: {user: u, keys: {hard: 1}}', /keys needs a prefix/],
    ['a: {user: u}', /needs requests-per-second/],
    ['a: {user: "*x", requests-per-second: {hard: 1}}', /only at its end/],
    ['a: {requests-per-second: {hard: 1}}', /needs prefix, or one of user/],
    [`${FILE}events: {prefix: /, keys: {hard: 1}}`, /line 12: Map keys must be unique/],
    [`${FILE}---\nb: {prefix: /, keys: {hard: 1}}`, /more than one document/],
    ['a:\n\tprefix: /', /tab character/],
    [Buffer.from(FILE, 'latin1'), /UTF-8/],
    [many.join('\n'), /more than 64 rules for clients/],
    ['a:\n  prefix: /a\n  keys: { hard: 100,000 }', /^line 3: a number has a comma/],
    ['a: { prefix: /a, keys: { soft: 1,000,000 } }', /^line 1: a number has a comma/],
  ]
  for (const [text, error] of cases) matches(t, parseRules(Buffer.from(text)), { ok: false, error }, String(error))
})

t.test('a rule that hardly matches anything loads, with the cause', async (t) => {
  const causesOf = (field: string, text: string): string[] | string => {
    const limit = field === 'prefix' ? 'keys' : 'requests-per-second'
    const rules = parseRules(Buffer.from(`a: { ${field}: ${JSON.stringify(text)}, ${limit}: { hard: 1 } }`))
    return rules.ok ? rules.value.doubts.map(({ cause }) => cause) : rules.error
  }
  for (const [field, text, cause] of [
    ['prefix', '/registry/*/default/', /no wildcard/],
    ['prefix', '/events/.*', /regular expression/],
    ['prefix', '^/events/', /regular expression/],
    ['prefix', '/events/ ', /white space/],
    ['user', '.*', /regular expression/],
    ['agent', 'a'.repeat(129), /longer than the 128/],
    ['certificate', 'CN=api', /without CN=/],
    ['address', 'localhost', /host names and ports/],
    ['address', '10.0.0.1:2379', /host names and ports/],
    ['address', '10.0.0.0/33', /more than 32 bits/],
    ['address', 'fd00::/129', /more than 128 bits/],
    ['address', 'node-*', /not the start of an IP address/],
    ['address', '0.0.0.0', /0\.0\.0\.0\/0 is the network/],
  ] as const)
    matches(t, causesOf(field, text), [cause], text)
  for (const text of ['*', '10.9.*', 'fd00:*', '10.0.0.0/8', '[::1]', '@']) t.same(causesOf('address', text), [], text)
  for (const text of ['', '*', '/events/**', 'app.*']) t.same(causesOf('prefix', text), [], text)
})

t.test('any change of the file gives an error or sound rules', async (t) => {
  const random = seededRandom()
  const pieces = [
    ':',
    '\n',
    ' ',
    '{',
    '}',
    '[',
    '*',
    '&a',
    '"',
    '-',
    '0x',
    '1e9',
    '~',
    '\xff',
    '<<',
    '!!binary ',
    '9'.repeat(30),
  ]
  const unsound: string[] = []
  for (let i = 0; i < 1500; i++) {
    let text = FILE
    for (let edits = 1 + random.below(3); edits > 0; edits--) {
      const at = random.below(text.length)
      text = text.slice(0, at) + (random.chance(70) ? random.pick(pieces) : '') + text.slice(at + random.below(4))
    }
    const rules = parseRules(Buffer.from(text))
    if (!rules.ok) continue
    const { prefixes, clients } = rules.value
    const levels = [
      ...prefixes.flatMap(({ limits }) => limits.map(([, one]) => one)),
      ...clients.map(({ rate }) => rate),
    ]
    const isAmount = (level: number): boolean => level === Infinity || (Number.isSafeInteger(level) && level >= 0)
    if (!levels.every(({ soft, hard }) => isAmount(soft) && isAmount(hard) && Math.min(soft, hard) < Infinity))
      unsound.push(text)
  }
  t.same(unsound, [])
})
