// Runs the test command on sample files in a copy of scripts/, and checks its verdict, its seed and its second runs.
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t from 'tap'
import { repositoryRoot } from './repository.js'
import { Workbench } from './workbench.js'

t.setTimeout(5 * 60_000)

const workbench = new Workbench(t)
const urlOf = (path: string): string => JSON.stringify(new URL(path, import.meta.url).href)
const ENV = { PATH: process.env['PATH'] }

/** Bodies of a test. Without tap, which takes a second to load, they print their own results. */
const PASSES = "console.log('ok 1 - fine')"
const FAILS = "console.log('not ok 1 - a committed entry is never lost')"
const TIMES_OUT = `await wait.waitFor('leader', () => false, { timeoutMs: 1 }).catch((e) => console.log('not ok 1 - ' + e.message))`
const withTap = (body: string): string => `(await import('tap')).default.test('sample', async (t) => { ${body} })`

/** Runs the command on files that do `first` in their first run, and `second` afterwards. Each run records its seed. */
const run = (files: Record<string, readonly [first: string, second?: string]>, env = {}, ...flags: string[]) => {
  const root = workbench.directory()
  cpSync(join(repositoryRoot, 'scripts'), join(root, 'scripts'), { recursive: true })
  writeFileSync(join(root, 'scripts/build.mjs'), '')
  writeFileSync(join(root, 'package.json'), '{ "type": "module" }')
  symlinkSync(join(repositoryRoot, 'node_modules'), join(root, 'node_modules'))
  const pathOf = (name: string): string =>
    join(root, `${name.startsWith('dist/') ? '' : 'dist-test/test/'}${name}.test.js`)
  for (const [name, [first, second = PASSES]] of Object.entries(files)) {
    const record = JSON.stringify(`${pathOf(name)}.runs`)
    mkdirSync(dirname(pathOf(name)), { recursive: true })
    writeFileSync(
      pathOf(name),
      `import { appendFileSync, existsSync } from 'node:fs'
      import { runSeed } from ${urlOf('../../../dist/base/testing.js')}
      import * as wait from ${urlOf('wait.js')}
      const isFirst = !existsSync(${record})
      appendFileSync(${record}, runSeed() + ' ')
      if (isFirst) { ${first} } else { ${second} }`,
    )
  }
  const options = { cwd: root, env: { ...ENV, ...env }, encoding: 'utf8' } as const
  const { status, stdout } = spawnSync(process.execPath, ['scripts/test.mjs', '.test.js', ...flags], options)
  const seedsOf = (name: string): string[] =>
    readFileSync(`${pathOf(name)}.runs`, 'utf8')
      .trim()
      .split(' ')
  return { status, stdout, lines: stdout.trim().split('\n'), seedsOf, pathOf }
}

t.test('a failure counts, and so does a timeout of a unit, property, simulation, crash or chaos test', async (t) => {
  const files = {
    'dist/core/raft/log': [withTap("await wait.within('commit', 1, new Promise(() => {}))")],
    'server/wrong': [FAILS],
    'server/wrong-and-late': [`${FAILS}; ${TIMES_OUT}`],
    'server/killed': ['process.exit(3)'],
    'sim/raft': [TIMES_OUT],
    'crash/kill': [TIMES_OUT],
    'client-chaos/run': [TIMES_OUT],
    'fuzz/requests': [TIMES_OUT],
  } as const
  const { status, stdout, lines, seedsOf } = run(files)
  t.equal(status, 1)
  t.equal(lines.at(-1), '0 passed, 9 failed', stdout)
  t.notMatch(stdout, /timed out|repeated/)
  const seed = /^replay this run: SEED=(\d+) node scripts\/test.mjs .test.js$/.exec(lines[0]!)?.[1]
  for (const name of Object.keys(files)) {
    t.same(seedsOf(name), [seed], `${name} ran once, with the seed that is printed`)
    t.match(stdout, new RegExp(`^replay: SEED=${seed} node scripts/test.mjs \\S*${name}.test.js$`, 'm'))
  }
})

t.test('other files that only time out run again with the same seed, and are named', async (t) => {
  const hangs = withTap('t.setTimeout(50); await wait.delay(500)')
  const { status, stdout, lines, seedsOf } = run({ 'server/a': [PASSES], 'server/b': [hangs] }, { SEED: '77' })
  t.equal(status, 0, stdout)
  t.same(lines.slice(-2), ['repeated after a timeout: dist-test/test/server/b.test.js', '2 passed, 0 failed'])
  t.same([seedsOf('server/a'), seedsOf('server/b')], [['77'], ['77', '77']])
})

t.test('a second timeout counts, and so do timeouts in many files', async (t) => {
  const twice = run({ 'server/a': [TIMES_OUT, TIMES_OUT] })
  t.same([twice.status, twice.lines.at(-1), twice.seedsOf('server/a').length], [1, '0 passed, 1 failed', 2])
  const many = run(Object.fromEntries(['a', 'b', 'c', 'd'].map((name) => [`server/${name}`, [TIMES_OUT]] as const)))
  t.same([many.status, many.lines.at(-1), many.seedsOf('server/a').length], [1, '0 passed, 4 failed', 1])
})

t.test('each run draws a new seed, and a file that is started directly prints its own', async (t) => {
  const { seedsOf, pathOf } = run({ 'server/a': [PASSES] })
  const { stdout } = spawnSync(process.execPath, [pathOf('server/a')], { env: ENV, encoding: 'utf8' })
  const [first, direct] = seedsOf('server/a')
  t.match(stdout, `# replay: SEED=${direct} node ${pathOf('server/a')}\n`)
  t.equal(new Set([first, direct, ...run({ 'server/a': [PASSES] }).seedsOf('server/a')]).size, 3)
})

t.test('--forbid-skips fails for a missing tool and a skipped test; --without leaves a suite out', async (t) => {
  const files = {
    'server/a': [PASSES],
    'integration/ui/b': ["console.log('ok 1 - page # SKIP chromium is missing')"],
    'compat/http2/c': [PASSES],
  } as const
  const withoutTools = { PATH: workbench.directory() }
  const verdict = ({ status, lines }: ReturnType<typeof run>) => [status, lines.at(-1)]
  t.same(verdict(run(files, withoutTools)), [0, '1 passed, 0 failed, 2 skipped'])
  const strict = run(files, withoutTools, '--forbid-skips')
  t.same(verdict(strict), [1, '1 passed, 2 failed'])
  t.match(strict.stdout, 'FAILED, skipped 1: h2spec is missing (scripts/h2spec.sh gets it)\n')
  t.match(strict.stdout, 'FAILED, skipped 1: chromium is missing\n')
  t.same(verdict(run(files, withoutTools, '--forbid-skips', '--without=ui,compat')), [0, '1 passed, 0 failed'])
})
