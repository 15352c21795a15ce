import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { matches } from '#support/match.ts'
import { type Flag, flagHelp, type ParsedFlags, parseFlags, revisionFlag } from './flags.ts'

const KNOWN: Flag[] = [
  { name: 'data-dir', kind: 'string', value: '', help: 'where' },
  { name: 'write-out', short: 'w', kind: 'string', value: 'simple', help: 'how' },
  { name: 'skip', kind: 'bool', value: 'false', help: 'whether' },
  { name: 'bump', kind: 'uint', value: '0', help: 'by' },
  { name: 'wait', kind: 'duration', value: '2s', help: 'for' },
]
const parse = (...words: string[]): ParsedFlags => parseFlags(KNOWN, words)
const values = (parsed: ParsedFlags) => {
  if (parsed.kind !== 'ok') throw new Error(JSON.stringify(parsed))
  const { flags, args } = parsed
  return [
    flags.text('data-dir'),
    flags.text('write-out'),
    flags.isOn('skip'),
    flags.count('bump'),
    flags.durationMs('wait'),
    args,
  ]
}

t.test('accepts flags and arguments in any order', async (t) => {
  t.same(values(parse()), ['', 'simple', false, 0, 2000, []])
  t.same(values(parse('a', '--data-dir', 'd', '-w', 'json', 'b', '--skip', '--bump=7')), [
    ...['d', 'json', true, 7, 2000],
    ['a', 'b'],
  ])
  t.same(values(parse('-wtable', '--skip=false', '--wait=1m', '--', '--skip', '-')), [
    ...['', 'table', false, 0, 60_000],
    ['--skip', '-'],
  ])
  t.same(values(parse('-w=x', '--data-dir=', '--data-dir=a=b', '-')), ['a=b', 'x', false, 0, 2000, ['-']])
})

t.test('errors match those of etcdctl and etcdutl', async (t) => {
  const cases: [string[], string][] = [
    [['--nosuch'], 'unknown flag: --nosuch'],
    [['-xyz'], "unknown shorthand flag: 'x' in -xyz"],
    [['--data-dir'], 'flag needs an argument: --data-dir'],
    [['-w'], "flag needs an argument: 'w' in -w"],
    [['--=x'], 'bad flag syntax: --=x'],
    [['--bump=x'], 'invalid argument "x" for "--bump" flag: strconv.ParseUint: parsing "x": invalid syntax'],
    [['--bump=-1'], 'invalid argument "-1" for "--bump" flag: strconv.ParseUint: parsing "-1": invalid syntax'],
    [
      ['--bump', '99999999999999999999'],
      'invalid argument "99999999999999999999" for "--bump" flag: strconv.ParseUint: parsing "99999999999999999999": value out of range',
    ],
    [
      ['--skip=maybe'],
      'invalid argument "maybe" for "--skip" flag: strconv.ParseBool: parsing "maybe": invalid syntax',
    ],
    [['--wait=1'], 'invalid argument "1" for "--wait" flag: time: missing unit in duration "1"'],
  ]
  for (const [words, message] of cases) t.same(parse(...words), { kind: 'wrong', message })
  for (const word of ['-h', '--help']) t.same(parse('a', word), { kind: 'help' })
})

t.test('variables replace flags that are not given', async (t) => {
  const variables = { X_DATA_DIR: 'v', X_SKIP: 'true', X_WRITE_OUT: '', Y_BUMP: '9' }
  t.same(values(parseFlags(KNOWN, ['--data-dir=f'], { prefix: 'X', variables })), ['f', 'simple', true, 0, 2000, []])
  matches(t, parseFlags(KNOWN, [], { prefix: 'X', variables: { X_BUMP: 'z' } }), {
    message: 'invalid value "z" for X_BUMP: strconv.ParseUint: parsing "z": invalid syntax',
  })
})

t.test('reads back all flags as written, and never throws for other words', async (t) => {
  const { below, pick } = seededRandom()
  const texts = ['', 'a', '-', '--', '-w', '--skip', 'a b', '=', 'é\n"', '0']
  for (let round = 0; round < 5000; round++) {
    const words: string[] = []
    const expected: unknown[] = ['', 'simple', false, 0, 2000, []]
    const args: string[] = []
    for (let i = below(6); i > 0; i--) {
      const text = pick(texts)
      const set = (at: number, value: unknown, ...as: string[]): void => {
        expected[at] = value
        words.push(...as)
      }
      const on = below(2) === 0
      const count = below(1e9)
      pick([
        () => set(0, text, `--data-dir=${text}`),
        () => set(0, text, '--data-dir', text),
        () => set(1, text, '-w', text),
        () => set(2, on, `--skip=${on}`),
        () => set(3, count, '--bump', String(count)),
        () => set(4, count, `--wait=${count}ms`),
        () => void (text.startsWith('-') && text !== '-' ? 0 : (args.push(text), words.push(text))),
      ])()
    }
    expected[5] = args
    t.same(values(parse(...words)), expected, JSON.stringify(words))

    const noise = Array.from({ length: below(5) }, () =>
      Array.from({ length: below(8) }, () => pick([...'-=whskip ', 'data-dir', 'bump'])).join(''),
    )
    t.ok(['ok', 'help', 'wrong'].includes(parse(...noise).kind))
  }
})

t.test('prints help in columns', async (t) => {
  t.equal(
    flagHelp(KNOWN.slice(0, 3)),
    [
      '      --data-dir string    where',
      '  -h, --help               show this help',
      '      --skip               whether',
      '  -w, --write-out string   how (default "simple")',
      '',
    ].join('\n'),
  )
})

t.test('a repeated flag keeps all its values', async (t) => {
  const texts = (words: readonly string[], variables = {}) => {
    const parsed = parseFlags(KNOWN, words, { prefix: 'X', variables })
    return parsed.kind === 'ok' ? [parsed.flags.text('write-out'), ...parsed.flags.texts('write-out')] : parsed
  }
  t.same(texts(['-w', 'a', '--write-out=b']), ['b', 'a', 'b'], 'the last one counts where one is wanted')
  t.same(texts([]), ['simple', 'simple'])
  t.same(texts([], { X_WRITE_OUT: 'c' }), ['c', 'c'])
  t.same(texts(['-w', 'a'], { X_WRITE_OUT: 'c' }), ['a', 'a'], 'the command line takes the place of the environment')
})

t.test('warns of a flag or variable whose value stands for its absence', async (t) => {
  const known = [...KNOWN, revisionFlag('to-revision', 'until')]
  const warningsOf = (words: string[], variables = {}): unknown => {
    const parsed = parseFlags(known, words, { prefix: 'E', variables })
    return parsed.kind === 'ok' && parsed.warnings.map((text) => text.split(',')[0])
  }
  t.same(warningsOf(['--data-dir', '', '--to-revision=0']), ['--data-dir is empty', '--to-revision is 0'])
  t.same(warningsOf([], { E_DATA_DIR: '', E_BUMP: '' }), ['E_DATA_DIR is empty', 'E_BUMP is empty'])
  t.same(warningsOf(['--data-dir=d', '--bump=0', '--to-revision=1'], { E_DATA_DIR: '', E_WRITE_OUT: '' }), [])
})
