// Compares the reading of configuration files with etcd's. Each file has an invalid cluster state, so that etcd does
// not start, and quotes in its error the value that it has read.
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { parseRules } from '#src/server/limits/rules.ts'
import { seededRandom, seedsToRun } from '#support/base.ts'
import { matches } from '#support/match.ts'
import { errorOf, mustRun } from '#support/server/config.ts'
import { missingReference } from '../../support/reference-etcd.ts'
import { mustFindTool } from '../../support/repository.ts'
import { Workbench } from '../../support/workbench.ts'
import { saved } from './saved-forms.ts'

const KEY = 'initial-cluster-state'
const VALUES = [
  'e1',
  'E+3',
  '.',
  '-.',
  '._',
  '.e1',
  '12e4567',
  '0x_',
  '0X1F',
  '0b2',
  '08',
  '1_0',
  '.5',
  '1.2.3',
  '1:30',
]
const PROBES = [
  ...VALUES.map((value) => `${KEY}: ${value}\n`),
  `${KEY}: 'a'# comment\n`,
  `${KEY}: "a\\\nb"\n`,
  `${KEY}: 'a\nb'\n`,
  `${KEY}:\n#old\n  a\n`,
  `${KEY}: >\n  a\n  b\n`,
  `common: &common\n  ${KEY}: merged\n${KEY}: merged\n<<: *common\n`,
  `common: &common\n  ${KEY}: merged\n<<: *common\n${KEY}: own\n`,
  `one: &one {${KEY}: a}\ntwo: &two {${KEY}: b}\n<<: [*one, *two]\n`,
  `one: &one {${KEY}: a}\n${KEY}: b\n<<: *one\n${KEY}: c\n`,
]
const NEIGHBOURS = [
  ...['', '# a comment\n', 'name: e1\n', 'data-dir: .\n', 'max-wals: 0XA\n', 'log-outputs: [\nstderr\n]# comment\n'],
  'socket-options: {\nreuse-port: true,\n\treuse-address: false}\n',
]
const WHOLE_FILES = [`{"${KEY}": "a}\n`, `${KEY}: |\n  a`, `${KEY}: [a\nname: b\n`]

t.test('a file gives the values that it gives in etcd', { skip: missingReference('3.7') }, async (t) => {
  const directory = new Workbench(t).directory()
  const path = join(directory, 'etcd.yml')
  /** The words of syntax errors differ. Whether etcd names the Go types around a field depends on its compiler. */
  const verdict = (error: unknown): string =>
    String(error)
      .replace(/^(error converting YAML to JSON).*/s, '$1')
      .replace('field configYAML.Config.', 'field .')
  const compare = (file: Buffer, name: string): void => {
    writeFileSync(path, file)
    const { stderr } = spawnSync(mustFindTool('etcd'), ['--config-file', path], { cwd: directory, timeout: 60_000 })
    const line = /^.*"failed to verify flags".*$/m.exec(stderr.toString())![0]
    t.equal(verdict(errorOf({ file })), verdict((JSON.parse(line) as { error: string }).error), name)
  }
  for (const text of [...PROBES, ...WHOLE_FILES]) compare(Buffer.from(text), JSON.stringify(text))
  for (const seed of seedsToRun(40)) {
    const random = seededRandom(seed)
    const text = random.pick(NEIGHBOURS) + random.pick(PROBES) + random.pick(NEIGHBOURS)
    const { how, bytes } = saved(text, random)
    compare(bytes, `SEED=${seed}: ${JSON.stringify(text)}, ${how}`)
  }
})

t.test('refuses a merge key that overrides a key above it, until that key is written below it', async (t) => {
  const anchors = 'one: &one {data-dir: /one}\ntwo: &two {data-dir: /two}\n'
  for (const above of ['data-dir: /own', '<<: *two']) {
    for (const merge of ['*one', '[*one, *two]', '{data-dir: /one}']) {
      const file = `${anchors}${above}\n<<: ${merge}\n`
      t.match(errorOf({ file }), /line 4: the merge key \(<<\) overrides "data-dir" .* write "data-dir" below/, file)
      t.equal(mustRun({ file: `${file}data-dir: /own\n` }).config.dataDir, '/own')
    }
  }
  t.match(
    errorOf({ file: 'socket-options:\n  reuse-port: true\n  <<: {reuse-port: false}\n' }),
    /line 3: .*"reuse-port"/,
  )
  t.equal(mustRun({ file: `${anchors}data-dir: /one\n<<: *one\n` }).config.dataDir, '/one', 'an equal value passes')
})

t.test('text that is a number in Go is refused until it is quoted', async (t) => {
  t.match(errorOf({ file: 'name: 0X1F\n' }), /cannot unmarshal number into .*name/)
  t.equal(mustRun({ file: 'name: "0X1F"\n' }).config.name, '0X1F')
})

t.test('in a limits file, which etcd does not read, a key wins over a merge key below it', async (t) => {
  const file = 'a: &a {prefix: /a, keys: {hard: 1}}\nb: {prefix: /b, <<: *a}\n'
  matches(t, parseRules(Buffer.from(file)), { value: { prefixes: [{ prefix: '/a' }, { prefix: '/b' }] } })
})

t.test('a log in place of the file is refused before it is parsed to its end', async (t) => {
  t.match(errorOf({ file: '{"level":"info","msg":"started"}\n'.repeat(30_000) }), /larger than 10000 tokens/)
})

t.test('warns about an empty --quorate- setting, but not about an empty flag of etcd', async (t) => {
  const flag = 'quorate-restore-to-time'
  for (const given of [{ argv: [`--${flag}=`, '--wal-dir='] }, { file: `${flag}: ""` }, { file: `${flag}:` }]) {
    const warnings = mustRun(given).lines.filter(({ message }) => message.includes('is empty'))
    matches(t, warnings, [{ level: 'warn', message: `--${flag} is empty, as from an unset variable` }])
  }
})
