// Tests the runner: a broken file fails with its reason, and does not affect other files.
import { symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { matches } from '#support/match.ts'
import { repositoryRoot } from './repository.ts'
import { Workbench } from './workbench.ts'

interface Result {
  readonly counts: { readonly passed: number; readonly failed: number; readonly skipped: number }
  readonly output: string
  readonly cpuSeconds: number
}
interface Runner {
  run(file: { readonly path: string }, options: { readonly isShared: boolean }): Promise<Result>
  close(): Promise<void>
}
const { Runner } = (await import(
  pathToFileURL(join(repositoryRoot, 'scripts/test/run-files.mjs')).href
)) as unknown as { Runner: new (options: { timeoutMs: number; env?: object }) => Runner }

const TIMEOUT_MS = 600_000
const GOOD = "t.test('adds', async (t) => t.equal(1 + 1, 2))"

/** Lines after `import t from 'tap'`, the counts of the file, and a pattern for its output. */
const FILES: Record<string, [lines: string, passed: number, failed: number, expected: RegExp]> = {
  good: [GOOD, 1, 0, /ok 1 - adds/],
  'with a failure': [`${GOOD}\nt.test('fails', async (t) => t.equal(1, 2))`, 1, 1, /not ok 2 - fails/],
  'without a test': ['export const nothing = 1', 0, 1, /^/],
  'that throws while it is imported': ["throw new Error('no luck')", 0, 1, /no luck/],
  'with an import that does not exist': ["import './absent.ts'", 0, 1, /absent\.ts/],
  'that exits the process': [`${GOOD}\nprocess.exit(0)`, 0, 1, /before the tests finished/],
  'that throws after its last test': [
    `t.teardown(() => setTimeout(() => { throw new Error('late') }, 20))\n${GOOD}`,
    1,
    1,
    /not ok - thrown after the last test: Error: late/,
  ],
  'that throws in a timer': [
    "t.test('waits', () => new Promise(() => setTimeout(() => { throw new Error('stray') })))",
    0,
    1,
    /thrown in a test: Error: stray/,
  ],
  'with an unhandled rejection': [
    "t.test('waits', () => new Promise(() => void Promise.reject(new Error('stray'))))",
    0,
    1,
    /thrown in a test: Error: stray/,
  ],
  'that fails in a module of TypeScript': [
    `import { within } from '${new URL('wait.ts', import.meta.url).href}'\nt.test('waits', () => within('it', 1, new Promise(() => {})))`,
    0,
    1,
    /test.support.wait\.ts:\d+:\d+/,
  ],
  'that rejects in its last step': [
    "t.test('ends', async () => void Promise.reject(new Error('stray')))",
    1,
    1,
    /Error: stray/,
  ],
  'that leaves a server open': [
    `import { createServer } from 'node:net'\nawait new Promise((resolve) => createServer().listen(0, '127.0.0.1', resolve))\n${GOOD}`,
    1,
    1,
    /still open after the last test: TCP/,
  ],
}

const workbench = new Workbench(t)
const directory = workbench.directory()
writeFileSync(join(directory, 'package.json'), '{ "type": "module" }')
symlinkSync(join(repositoryRoot, 'node_modules'), join(directory, 'node_modules'))
const fileOf = (name: string, lines: string): { path: string } => {
  const path = join(directory, `${name.replaceAll(' ', '-')}.test.ts`)
  writeFileSync(path, `import t from 'tap'\n${lines}\n`)
  return { path }
}

t.test('files that share a process', async (t) => {
  const runner = workbench.own(new Runner({ timeoutMs: TIMEOUT_MS }))
  for (const [name, [lines, passed, failed, expected]] of Object.entries(FILES)) {
    const { counts, output } = await runner.run(fileOf(name, lines), { isShared: true })
    t.same(counts, { passed, failed, skipped: 0 }, `a file ${name}: ${output}`)
    matches(t, output, expected)
  }
  const last = await runner.run(fileOf('after all of them', GOOD), { isShared: true })
  t.same(last.counts, { passed: 1, failed: 0, skipped: 0 })
})

t.test('an uncaught error fails a file that has a process of its own', async (t) => {
  const runner = workbench.own(new Runner({ timeoutMs: TIMEOUT_MS }))
  for (const fault of ["setTimeout(() => { throw new Error('stray') })", "Promise.reject(new Error('stray'))"]) {
    const lines = `t.test('waits', async (t) => { t.pass(); ${fault}; await new Promise((end) => setTimeout(end, 50)) })`
    const { counts, output } = await runner.run(fileOf('uncaught', lines), { isShared: false })
    t.ok(counts.failed > 0, fault)
    t.match(output, /stray/)
  }
})

t.test('a process that hangs is killed', async (t) => {
  // It hangs before it loads tap, whose own limit would otherwise end a slow import. A loop would burn CPU time.
  const hang = join(directory, 'hang.cjs')
  writeFileSync(hang, 'Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)')
  const env = { NODE_OPTIONS: `--require ${JSON.stringify(hang)}` }
  const file = fileOf('hanging', GOOD)
  const run = (isShared: boolean) => workbench.own(new Runner({ timeoutMs: 1000, env })).run(file, { isShared })
  for (const { counts, output } of await Promise.all([true, false].map(run))) {
    t.same(counts, { passed: 0, failed: 1, skipped: 0 }, output)
    t.match(output, /did not end within 1 s/)
  }
})

t.test(
  'the CPU time of a file includes its children',
  { skip: process.platform !== 'linux' && 'no /proc' },
  async (t) => {
    const lines = `
      import { execFileSync } from 'node:child_process'
      execFileSync(process.execPath, ['-e', 'while (process.cpuUsage().user < 4e5) for (let i = 0; i < 1e6; i++);'])
      t.test('spins', async (t) => t.pass('own ' + (process.cpuUsage().user + process.cpuUsage().system) / 1e6))`
    for (const isShared of [true, false]) {
      const runner = workbench.own(new Runner({ timeoutMs: TIMEOUT_MS }))
      const { cpuSeconds, output } = await runner.run(fileOf('busy', lines), { isShared })
      const ownSeconds = Number(/ own (\S+)/.exec(output)?.[1])
      t.ok(cpuSeconds >= ownSeconds + 0.25, `${cpuSeconds} s, of which ${ownSeconds} s are its own`)
    }
  },
)
