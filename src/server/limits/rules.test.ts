import t from 'tap'
import { seededRandom } from '#support/base.js'
import { CLIENT_RULES_MAX, FILE_BYTES_MAX, parseRules } from './rules.js'

const FILE = `# limits
events:
  prefix: /régistry/
  bytes: { soft: 1.5KiB, hard: 2000 }
  keys:
    hard: 10
each:
  user: '*'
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
        ['agent', 'grpc-go/*'],
      ],
      rate: { soft: 5, hard: Infinity },
    },
  ],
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
    t.strictSame(parseRules(Buffer.from(empty)), { ok: true, value: { prefixes: [], clients: [] } })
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
    ['a: {prefix: /}', /needs bytes or keys/],
    ['a: {prefix: 010, keys: {hard: 1}}', /prefix must be a text; put it in quotes/],
    ['a: {prefix: /, keys: 5}', /keys needs fields: soft, hard/],
    ['a: {prefix: /, keys: {hard: -1}}', /keys: hard must be a whole number/],
    ['a: {prefix: /, keys: {hard: 1k}}', /keys: hard must be a whole number/],
    ['a: {prefix: /, keys: {hard: 1,000}}', /unknown field "0"/],
    ['a: {prefix: /, bytes: {hard: 5 apples}}', /bytes: hard must be a size/],
    ['a: {prefix: /, bytes: {soft: 2, hard: 1}}', /soft is above hard/],
    ['a: {prefix: /, user: u, keys: {hard: 1}}', /user belongs into a rule without prefix/],
    ['a: {user: u, keys: {hard: 1}}', /keys needs a prefix/],
    ['a: {user: u}', /needs requests-per-second/],
    ['a: {user: "*x", requests-per-second: {hard: 1}}', /only at its end/],
    ['a: {requests-per-second: {hard: 1}}', /needs prefix, or one of user/],
    [`${FILE}events: {prefix: /, keys: {hard: 1}}`, /line 11: Map keys must be unique/],
    [`${FILE}---\nb: {prefix: /, keys: {hard: 1}}`, /more than one document/],
    ['a:\n\tprefix: /', /tab character/],
    [Buffer.from(FILE, 'latin1'), /UTF-8/],
    [many.join('\n'), /more than 64 rules for clients/],
    ['#'.repeat(FILE_BYTES_MAX + 1), /larger than/],
  ]
  for (const [text, error] of cases) t.match(parseRules(Buffer.from(text)), { ok: false, error }, String(error))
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
