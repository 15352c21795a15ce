// Runs the coverage command on a sample project, whose sources say which of their lines do not run.
import { execFileSync, spawnSync } from 'node:child_process'
import { appendFileSync, cpSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { buildSync } from 'esbuild'
import t from 'tap'
import { matches } from '#support/match.ts'
import { repositoryRoot } from './repository.ts'
import { Workbench } from './workbench.ts'

const { positionsOf } = (await import(pathToFileURL(join(repositoryRoot, 'scripts/bundle/positions.mjs')).href)) as {
  positionsOf(map: string): Buffer
}

const SAMPLE = `// A comment with letters of two bytes: ${'é'.repeat(80)}
import { one } from './one.ts'

export interface Unused {
  readonly text: string
}

export function sign(n: number): string {
  if (n < 0) {
    const text = 'negative' // 10
    // A comment does not end a gap.
    type Text = string
    return text as Text // 13
  }
  if (n === one) {
    return 'one' // 16
  }
  return (
    'more than ' +
    'one'
  )
}

export const unused = (n: number): number =>
  n + one // 25
`

/** A stand-in for the test command. Its arguments are pairs: how to run the sample, and with which number. */
const TESTS = `import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
const args = process.argv.slice(2)
// Reduced, but with a place for the code cache.
const env = { XDG_CACHE_HOME: process.cwd() }
for (const [how, n] of args.map((arg) => arg.split('='))) {
  if (how === 'fail') process.exitCode = 3
  if (how === 'source') (await import('../src/sample.ts')).sign(Number(n))
  if (how === 'module') spawnSync(process.execPath, ['run.js', 'module', n], { env })
  if (how.startsWith('SIG')) {
    const child = spawn(process.execPath, ['run.js', 'script', n, 'stay'], { env })
    await once(child.stdout, 'data')
    child.kill(how)
    console.log('ended by', (await once(child, 'exit'))[1])
  }
}`

const RUN = `import { resolve } from 'node:path'
import { loadServer } from ${JSON.stringify(pathToFileURL(join(repositoryRoot, 'src/tools/launch/cached-script.ts')))}
const [kind, n, stay] = process.argv.slice(2)
const { sign } = kind === 'module' ? await import('./bundle/module.js') : loadServer(resolve('bundle/script.cjs'))
process.once('SIGTERM', () => process.kill(process.pid, 'SIGTERM'))
console.log(sign(Number(n)))
if (stay) process.stdin.resume()`

const root = new Workbench(t).directory()
const write = (name: string, contents: string | Buffer): void => {
  mkdirSync(dirname(join(root, name)), { recursive: true })
  writeFileSync(join(root, name), contents)
}

t.before(() => {
  cpSync(join(repositoryRoot, 'scripts'), join(root, 'scripts'), { recursive: true })
  symlinkSync(join(repositoryRoot, 'node_modules'), join(root, 'node_modules'))
  for (const [name, text] of Object.entries({
    'package.json': '{ "type": "module" }',
    'scripts/test.mjs': TESTS,
    'run.js': RUN,
    'src/sample.ts': SAMPLE,
    'src/one.ts': 'export const one = 1\n',
    'src/unloaded.ts': 'export const two = 2\n',
    'src/types.ts': 'export type Three = 3\n',
    'src/four.test.ts': 'export const four = 4\n',
  }))
    write(name, text)
  for (const [name, format] of [
    ['module.js', 'esm'],
    ['script.cjs', 'cjs'],
  ] as const) {
    const { outputFiles } = buildSync({
      entryPoints: [join(root, 'src/sample.ts')],
      outfile: join(root, 'bundle', name),
      format,
      bundle: true,
      sourcemap: 'external',
      write: false,
    })
    for (const { path, text } of outputFiles) {
      if (path.endsWith('.map')) write(`bundle/${name}.positions`, positionsOf(text))
      else write(`bundle/${name}`, text)
    }
  }
})

const coverage = (...args: string[]) => {
  const { status, stdout, stderr } = spawnSync(process.execPath, ['scripts/coverage.mjs', ...args], {
    cwd: root,
    encoding: 'utf8',
  })
  return { status, stdout, gaps: /src\/sample\.ts: (.*)/.exec(stdout)?.[1] ?? stdout + stderr }
}

t.test('reports the lines of src/ that did not run, the files that were not loaded, and a total', async (t) => {
  const { status, stdout, gaps } = coverage('source=2')
  t.same([status, gaps], [0, '10-13, 16, 25'])
  t.match(
    stdout,
    /\nFiles that no test loaded:\n +1 {2}src\/unloaded\.ts\n\nLargest gaps:\n +2 {2}src\/sample\.ts:10-13\n/,
  )
  t.match(stdout, /\nTotal: 6 of 11 lines ran \(54\.5 %\)\n$/)
})

t.test('measures a module of the bundle in a child with a reduced environment', async (t) => {
  t.equal(coverage('module=-1').gaps, '15-18, 25')
})

t.test('measures a script of the bundle that has a code cache, in a child that is killed', async (t) => {
  const env = { XDG_CACHE_HOME: root }
  execFileSync(process.execPath, ['run.js', 'script', '1'], { cwd: root, env })
  matches(t, coverage('SIGKILL=1'), { gaps: /^10-13, 18, 25$/, stdout: /ended by SIGKILL/ })
})

t.test('measures a child that raises its stop signal again, as a server does', async (t) => {
  matches(t, coverage('SIGTERM=1'), { gaps: /^10-13, 18, 25$/, stdout: /ended by SIGTERM/ })
})

t.test('adds up processes and runs, and forgets the lines of a file that has changed', async (t) => {
  matches(t, coverage('source=1', 'module=-1', 'fail'), { status: 3, gaps: /^18, 25$/ })
  t.equal(coverage('--add', 'source=2').gaps, '25')
  appendFileSync(join(root, 'src/sample.ts'), '\n')
  t.match(coverage('--add').stdout, /no test loaded:\n +9 {2}src\/sample\.ts\n/)
})
