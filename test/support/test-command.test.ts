// Runs the test commands on sample files in a copy of scripts/, and checks the verdicts and seeds of the gate and the search.
import { execFileSync, spawnSync } from 'node:child_process'
import { appendFileSync, cpSync, existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { getPriority } from 'node:os'
import { dirname, join } from 'node:path'
import t from 'tap'
import { containing, matches } from '#support/match.ts'
import { missing, repositoryRoot } from './repository.ts'
import { Workbench } from './workbench.ts'

const workbench = new Workbench(t)
const urlOf = (path: string): string => JSON.stringify(new URL(path, import.meta.url).href)
const ENV = { PATH: process.env['PATH'], NODE_COMPILE_CACHE: process.env['NODE_COMPILE_CACHE'] }

/** Bodies of a test. Without tap, which takes a second to load, they print their own results. */
const PASSES = "console.log('ok 1 - fine')"
const FAILS = "console.log('not ok 1 - a committed entry is never lost')"
const TIMES_OUT = `await wait.waitFor('leader', () => false, { timeoutMs: 1 }).catch((e) => console.log('not ok 1 - ' + e.message))`
const withTap = (body: string): string => `(await import('tap')).default.test('sample', async (t) => { ${body} })`

/** Opening comments of the sample files. */
const DECLARED: Readonly<Record<string, string>> = {
  'integration/smoke/a': '// Runs: quick',
  'ecosystem/containers/d': '// Runs: alone, release',
  'compat/http2/c': '// Needs: h2spec',
  'docs/links': '// Reads src/raft/named.ts\n// Runs: quick',
  'docs/backup': '// Follows docs/backup.md',
  'sim/fine': '// Runs: computing',
  'sim/throws': '// Runs: computing',
  'sim/rejects': '// Runs: computing',
  'crash/measures': '// Runs: alone',
  'crash/misspelt': '// Runs: relaese',
}

/** Runs a command on files with these bodies. Each run of a file records its seed. `edited` is an uncommitted file. */
const run = (files: Record<string, string>, env = {}, command = ['test.mjs', '.test.ts'], edited?: string) => {
  const root = workbench.directory()
  cpSync(join(repositoryRoot, 'scripts'), join(root, 'scripts'), { recursive: true })
  for (const name of ['types', 'bundle', 'test/executable']) writeFileSync(join(root, `scripts/${name}.mjs`), '')
  writeFileSync(join(root, 'package.json'), '{ "type": "module" }')
  mkdirSync(join(root, 'test/support/unit'), { recursive: true })
  writeFileSync(join(root, 'test/support/unit/poison.ts'), '')
  symlinkSync(join(repositoryRoot, 'node_modules'), join(root, 'node_modules'))
  const pathOf = (name: string): string => join(root, `${name.startsWith('src/') ? '' : 'test/'}${name}.test.ts`)
  for (const [name, body] of Object.entries(files)) {
    const record = JSON.stringify(`${pathOf(name)}.runs`)
    mkdirSync(dirname(pathOf(name)), { recursive: true })
    writeFileSync(
      pathOf(name),
      `${DECLARED[name] ?? ''}
      import { appendFileSync } from 'node:fs'
      import { runSeed } from ${urlOf('unit/base.ts')}
      import * as wait from ${urlOf('wait.ts')}
      appendFileSync(${record}, runSeed() + ' ');
      ${body}`,
    )
  }
  const options = { cwd: root, env: { ...ENV, ...env }, encoding: 'utf8' } as const
  if (edited !== undefined) {
    writeFileSync(join(root, 'scripts/test/lint.mjs'), 'export const lint = () => ({ failed: 0, seconds: 0 })')
    for (const line of ['init -q -b main', 'add .', '-c user.name=a -c user.email=a@localhost commit -qm a'])
      execFileSync('git', line.split(' '), options)
    mkdirSync(dirname(join(root, edited)), { recursive: true })
    appendFileSync(join(root, edited), '\n// edited')
  }
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    [`scripts/${command[0]}`, ...command.slice(1)],
    options,
  )
  const seedsOf = (name: string): string[] =>
    existsSync(`${pathOf(name)}.runs`)
      ? readFileSync(`${pathOf(name)}.runs`, 'utf8')
          .trim()
          .split(' ')
      : []
  return { status, stdout, stderr, lines: stdout.trim().split('\n'), seedsOf }
}

t.test('each file runs once with the fixed seed, and every failure counts', async (t) => {
  const failing = {
    'src/core/raft/log': withTap("await wait.within('commit', 1, new Promise(() => {}))"),
    'integration/server/wrong': FAILS,
    'integration/server/late': TIMES_OUT,
    'sim/killed': 'process.exit(3)',
  }
  const { status, stdout, lines, seedsOf } = run({ ...failing, 'sim/fine': PASSES })
  t.same([status, lines.at(-1)], [1, '1 passed, 4 failed'], stdout)
  for (const name of Object.keys(failing)) {
    t.same(seedsOf(name), ['1'], name)
    t.match(stdout, new RegExp(`^failed: node scripts/test.mjs \\S*${name}.test.ts$`, 'm'))
  }
  for (const suite of ['unit', 'integration/server', 'sim']) t.match(stdout, new RegExp(`^ +\\d\\.\\d  ${suite}$`, 'm'))
})

t.test('the gate starts the executable, and the quick tests the package', async (t) => {
  const body = `console.log('# note: ' + (await import(${urlOf('program.ts')})).PROGRAM.at(-1)); ${PASSES}`
  const outputOf = (...flags: string[]) =>
    run({ 'integration/smoke/a': body }, {}, ['test.mjs', ...flags, '.ts']).stdout
  if (process.platform === 'linux') t.match(outputOf('--gate'), /note: .*executable.quorate$/m)
  for (const flag of ['--quick', '--package']) t.match(outputOf(flag), /note: .*quorate\.js$/m)
})

t.test('only files that only compute get the flags for that', async (t) => {
  const body = `console.log('# note: ' + process.execArgv); ${PASSES}`
  const { stdout } = run({ 'sim/fine': body, 'crash/b': body }, {}, ['test.mjs', '.ts'])
  t.same(stdout.match(/\w+(?=\.test.*\n.*note: .*--initial-old-space-size)/g), ['fine'])
})

t.test('SEED chooses other seeds, and is part of the command that replays a failure', async (t) => {
  const { stdout, seedsOf } = run({ 'sim/a': FAILS }, { SEED: '77' })
  t.same(seedsOf('sim/a'), ['77'])
  t.match(stdout, containing('failed: SEED=77 node scripts/test.mjs test/sim/a.test.ts\n'))
})

t.test(
  'the quick tests and the rest of the gate run each file once, and leave out stress and containers',
  async (t) => {
    const names = ['integration/smoke/a', 'crash/b', 'stress/chaos/c', 'ecosystem/containers/d']
    const files = Object.fromEntries(names.map((name) => [name, PASSES]))
    const runsWith = (...flags: string[]) => {
      const { seedsOf } = run(files, {}, ['test.mjs', ...flags])
      return names.map((name) => seedsOf(name).length)
    }
    t.same(runsWith('--quick'), [1, 0, 0, 0])
    t.same(runsWith('--gate', '--without=quick', '.test.ts'), [0, 1, 0, 0])
  },
)

t.test('a changed or named file selects its nearest tests', { skip: missing('git') }, async (t) => {
  const names = ['src/raft/log', 'src/lease/a', 'docs/links', 'docs/backup', 'integration/smoke/a', 'integration/cli/a']
  const files = Object.fromEntries(names.map((name) => [name, PASSES]))
  for (const [argument, edited, nearest, wider] of [
    ['--changed', 'src/raft/node.ts', 'src/raft/log', 'npm test'],
    ['--changed', 'src/cli/get.ts', 'integration/smoke/a', 'node scripts/test.mjs --suite cli'],
    ['--changed', 'docs/backup.md', 'docs/links', 'node scripts/test.mjs test/docs/backup.test.ts'],
    ['--changed', 'test/docs/backup.test.ts', 'docs/backup', 'npm test'],
    ['./src/raft/node.ts', 'src/raft/node.ts', 'src/raft/log'],
    ['src/raft/log.test.ts', undefined, 'src/raft/log'],
  ] as const) {
    const { stdout, seedsOf } = run(files, {}, ['test.mjs', argument], edited)
    const ran = names.filter((name) => seedsOf(name).length > 0)
    t.same(ran, [nearest], `${argument} ${edited}`)
    if (wider !== undefined) t.match(stdout, containing(`wider tests: ${wider}\n`))
  }
})

t.test('code also selects the quick tests that mention its path', { skip: missing('git') }, async (t) => {
  const files = { 'src/raft/log': PASSES, 'src/lease/a': PASSES, 'docs/links': PASSES }
  const { seedsOf } = run(files, {}, ['test.mjs', '--changed'], 'src/raft/named.ts')
  t.same(
    Object.keys(files).filter((name) => seedsOf(name).length > 0),
    ['src/raft/log', 'docs/links'],
  )
})

t.test('code also selects as many of its importers as are cheap', { skip: missing('git') }, async (t) => {
  const importers = Array.from({ length: 12 }, (_, i) => `src/lease/user-${i}`)
  const imports = `await import('../raft/node.ts'); ${PASSES}`
  const files = { 'src/kv/a': PASSES, ...Object.fromEntries(importers.map((name) => [name, imports])) }
  const { seedsOf } = run(files, {}, ['test.mjs', '--changed'], 'src/raft/node.ts')
  t.same([importers.filter((name) => seedsOf(name).length > 0).length, seedsOf('src/kv/a')], [8, []])
})

t.test('--help and wrong arguments get an explanation, and run nothing', async (t) => {
  for (const [argument, code, text] of [
    ['--help', 0, /^Usage: /],
    ['--quik', 2, /^Unknown option '--quik'.*\nSee .* --help\n$/],
    ['typo', 2, /^No test file matches "typo"/],
    ['--suite=typo', 2, /^No test file matches/],
  ] as const) {
    const { status, stdout, stderr, seedsOf } = run({ 'sim/a': PASSES }, {}, ['test.mjs', 'sim/a', argument])
    t.same([status, seedsOf('sim/a')], [code, []], argument)
    matches(t, stdout + stderr, text)
  }
})

t.test('an unknown mark stops the run', async (t) => {
  const { status, seedsOf } = run({ 'crash/misspelt': PASSES })
  t.same([status, seedsOf('crash/misspelt')], [1, []])
})

t.test('beside a file that runs alone, the gate starts only its background', async (t) => {
  const measures = `const { existsSync } = await import('node:fs')
    const hasStarted = (name) => existsSync('test/' + name + '.test.ts.runs')
    await wait.waitFor('background', () => hasStarted('sim/fine'))
    if (!hasStarted('crash/kill')) ${PASSES}`
  const files = { 'crash/kill': PASSES, 'crash/measures': measures, 'sim/fine': PASSES }
  const { lines, stdout } = run(files, {}, ['test.mjs', '--gate', '.test.ts'])
  t.equal(lines.at(-1), '3 passed, 0 failed', stdout)
})

const mayRaisePriority = (): boolean =>
  spawnSync(process.execPath, ['-e', `os.setPriority(19); os.setPriority(${getPriority()})`]).status === 0

t.test('the gate runs files that only compute at a low priority, and their uncaught errors count', async (t) => {
  // The priority is set right after the start.
  const hasPriority = (priority: number): string => `const { getPriority } = await import('node:os')
    await wait.waitFor('priority', () => getPriority() === ${priority})
    ${PASSES}`
  const waitsFor = (action: string): string => withTap(`${action}; await wait.delay(20); t.pass()`)
  const files = {
    'crash/kill': `const { existsSync } = await import('node:fs')
      await wait.waitFor('the background', () => existsSync('low'))
      ${hasPriority(getPriority())}`,
    // Only root can take the low priority back.
    'sim/fine': `const [fs, os] = [await import('node:fs'), await import('node:os')]
      await wait.waitFor('a low priority', () => os.getPriority() === ${Math.max(getPriority(), 10)})
      fs.writeFileSync('low', '')
      ${mayRaisePriority() ? hasPriority(getPriority()) : PASSES}`,
    'sim/throws': waitsFor("setImmediate(() => { throw new Error('thrown') })"),
    'sim/rejects': waitsFor("Promise.reject(new Error('rejected'))"),
  }
  const { lines, stdout } = run(files, {}, ['test.mjs', '--gate', '.test.ts'])
  const failed = lines.flatMap((line) => /^failed: .*test\/(.*)\.test\.ts$/.exec(line)?.[1] ?? [])
  t.same(failed.sort(), ['sim/rejects', 'sim/throws'], stdout)
})

t.test('the search tries new seeds until a file fails, and prints the command that replays it', async (t) => {
  const failsInThirdRun = `const { readFileSync } = await import('node:fs')
    if (readFileSync(process.argv[1] + '.runs', 'utf8').split(' ').length > 3) ${FAILS}; else ${PASSES}`
  const { status, stdout, lines, seedsOf } = run({ 'sim/a': failsInThirdRun }, {}, ['search.mjs', '--minutes=10'])
  const seeds = seedsOf('sim/a')
  t.equal(status, 1)
  t.ok(seeds.length >= 3 && new Set([...seeds, '1']).size === seeds.length + 1, seeds.join())
  t.match(lines.at(-1), /^\d+ passed, 1 failed$/)
  const seed = /^failed: SEED=(\d+) node scripts\/test.mjs test\/sim\/a.test.ts$/m.exec(stdout)?.[1]
  t.ok(seed !== undefined && seeds.includes(seed), stdout)
})

t.test('the search ends when its time is over', async (t) => {
  const { status, lines } = run({ 'sim/a': PASSES }, {}, ['search.mjs', '--minutes=0.02'])
  t.equal(status, 0)
  t.match(lines.at(-2), /^sim: \d+ seeds, 1 of 1 files/)
  t.equal(run({}, {}, ['search.mjs', '--minutes=soon']).status, 2)
})

t.test('--forbid-skips fails for a missing tool and a skipped test; --without leaves a suite out', async (t) => {
  const files = {
    'server/a': PASSES,
    'integration/ui/b': "console.log('ok 1 - page # SKIP chromium is missing')",
    'compat/http2/c': PASSES,
  } as const
  const withoutTools = { PATH: workbench.directory() }
  const verdict = ({ status, lines }: ReturnType<typeof run>) => [status, lines.at(-1)]
  t.same(verdict(run(files, withoutTools)), [0, '1 passed, 0 failed, 2 skipped'])
  const strict = run(files, withoutTools, ['test.mjs', '.test.ts', '--forbid-skips'])
  t.same(verdict(strict), [1, '1 passed, 2 failed'])
  t.match(strict.stdout, containing('FAILED, skipped 1: h2spec is missing (scripts/install/h2spec.sh gets it)\n'))
  t.match(strict.stdout, /FAILED, skipped 1: chromium is missing\n/)
  t.same(verdict(run(files, withoutTools, ['test.mjs', '.test.ts', '--forbid-skips', '--without=ui,compat'])), [
    0,
    '1 passed, 0 failed',
  ])
})
