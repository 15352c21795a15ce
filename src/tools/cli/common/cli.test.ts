import t from 'tap'
import { throws } from '#support/match.ts'
import { humanBytes } from '../../../server/config/index.ts'
import { CommandFailed, type Subcommand, runGroup, runSubcommand } from './run.ts'
import { type OutputField, formatRow } from './format.ts'
import { ProgressLine } from './progress.ts'

t.test('prints sizes as etcd does', async (t) => {
  const cases: [number, string][] = [
    [0, '0 B'],
    [9, '9 B'],
    [16384, '16 kB'],
    [20480, '20 kB'],
    [24576, '25 kB'],
    [8192, '8.2 kB'],
    [999, '999 B'],
    [1_500_000, '1.5 MB'],
    [21_500_000, '22 MB'],
    [20_500_000, '20 MB'],
    [2 ** 33, '8.6 GB'],
  ]
  for (const [bytes, text] of cases) t.equal(humanBytes(bytes), text)
})

t.test('prints a row in all formats', async (t) => {
  const row: OutputField[] = [
    { json: 'hash', field: 'Hash', title: 'HASH', value: 255, text: 'ff' },
    { json: 'version', field: 'Version', title: 'VERSION', value: '3.7.0' },
  ]
  t.equal(formatRow('simple', row), 'ff, 3.7.0\n')
  t.equal(formatRow('json', row), '{"hash":255,"version":"3.7.0"}\n')
  t.equal(formatRow('fields', row), '"Hash" : 255\n"Version" : 3.7.0\n')
  t.equal(
    formatRow('table', row),
    '┌──────┬─────────┐\n│ HASH │ VERSION │\n├──────┼─────────┤\n│   ff │   3.7.0 │\n└──────┴─────────┘\n',
  )
  throws(t, () => formatRow('protobuf', row), { message: 'protobuf not supported as output format', exitCode: 4 })
  throws(t, () => formatRow('x', row), { message: 'unsupported output format', exitCode: 4 })
})

t.test('a subcommand exits with its code and prints errors in one line', async (t) => {
  let out = ''
  let err = ''
  const output = { out: (text: string) => void (out += text), err: (text: string) => void (err += text) }
  const failing = (error?: unknown): Subcommand => ({
    usage: '<file>',
    summary: 'Does it',
    flags: [],
    run: async () => {
      if (error !== undefined) throw error as Error
    },
  })
  t.equal(await runSubcommand('q do', failing(), [], output), 0)
  t.equal(await runSubcommand('q do', failing(new Error('no')), [], output), 1)
  t.equal(await runSubcommand('q do', failing(new CommandFailed('bad', 128)), [], output), 128)
  t.same([out, err], ['', 'Error: no\nError: bad\n'])
  t.equal(await runSubcommand('q do', failing(), ['--help'], output), 0)
  t.match(out, /^Does it\n\nUsage:\n {2}q do <file>\n/)
  t.equal(await runSubcommand('q do', failing(), ['--x'], output), 1)
  t.match(err, /Error: unknown flag: --x\nUsage:/)
  out = ''
  t.equal(await runGroup('q', { go: failing(new Error('ran')) }, ['go'], output), 1)
  t.equal(await runGroup('q', { go: failing(new Error('ran')) }, ['--x', 'y', 'go'], output), 1)
  t.match(err, /Error: unknown flag: --x\n[^]*$/, 'flags before the name are its own')
  for (const [word, advice] of [
    ['toString', 'Available commands: go'],
    ['g', 'Did you mean "q go"?'],
  ] as const) {
    out = err = ''
    t.equal(await runGroup('q', { go: failing() }, [word, 'x'], output), 1)
    t.same([out, err], ['', `Error: unknown command "${word}" for "q". ${advice}\n`])
  }
  for (const words of [[], ['help'], ['--help']]) {
    out = ''
    t.equal(await runGroup('q', { go: failing() }, words, output), 0)
    t.match(out, /^Usage:\n {2}q \[command\]\n\nAvailable Commands:\n {2}go {3}Does it\n/)
  }
})

t.test('progress takes one line of a terminal', async (t) => {
  for (const isTTY of [true, false]) {
    let text = ''
    let nowMs = 0
    const progress = new ProgressLine({ isTTY, write: (more) => (text += more) }, () => nowMs)
    progress.show('reading', 0.111)
    progress.show('reading', 0.2)
    nowMs = 500
    progress.show('writing', 0.999)
    progress.end()
    progress.end()
    t.equal(text, isTTY ? '\r\x1b[Kreading 11 %\r\x1b[Kwriting 99 %\r\x1b[K' : '')
  }
})
