// Each of our own rules of lint fails a violation, in the files that it is for and in no others. A selector or a glob
// that matches nothing is no error to oxlint, so a clean project does not show that.
//
// Runs: computing
import { spawnSync } from 'node:child_process'
import { globSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join, matchesGlob } from 'node:path'
import t from 'tap'
import { temporaryDirectory } from '#support/host.ts'
import { slashed } from '#support/host/platform.ts'
import config from '../../oxlint.config.ts'
import { repositoryRoot } from '../support/repository.ts'

/** Lines that break one rule each, by group of rules. Every planted file has them all. */
const VIOLATIONS = {
  basic: ['export var old = 1', 'use(1 == count)', '// oxlint-disable-line no-var'],
  everywhere: [
    `t.match('14', '4')`,
    `t.throws(use, { code: 4 })`,
    `t.has([1, 4], [1])`,
    `t.setTimeout(1000)`,
    `t.test('slow', { timeout: 1000 })`,
    'export class Private { get #size() { return 1 } size() { return this.#size } }',
    'for (;;) { using held = count; use(held) }',
    'use({ ...{ count } })',
    'invariant(true, `${count}`)',
  ],
  seams: ['Date.now()', 'use(Math.random)', 'setTimeout(use)', 'use(new Date())'],
  modules: ['fs', 'fs/promises', 'net', 'tls', 'http', 'http2', 'child_process'].map((name) => `import 'node:${name}'`),
  grpc: [`import '@grpc/grpc-js'`],
  impurities: [
    'export async function later() {}',
    'await promise',
    'use(new Promise(use))',
    'use(Promise.resolve())',
    'use(promise.then(use))',
    `use(import('node:os'))`,
    `import { Clock } from 'env'; use(Clock)`,
  ],
  generators: [
    'Math.imul(count, 3)',
    `import { randomInt } from 'node:crypto'; use(randomInt)`,
    'count ^= count << 13',
    'count = (count * 16807) % 2147483647',
    'use(performance.now() % 7)',
    'use({ seed: performance.now() })',
    'use(process.env.SEED)',
  ],
  typed: [
    'start()',
    'if (promise) use()',
    `use(JSON.parse('{}').field)`,
    'use(count as number)',
    `export const pick = (side: 'a' | 'b') => { switch (side) { case 'a': use() } }`,
  ],
}
type Group = keyof typeof VIOLATIONS

/** Declarations for the violations, and forms that the rules must let pass. */
const ALLOWED = [
  `import type { Stats } from 'node:fs'; export type { Stats }`,
  `declare const t: Record<'match' | 'throws' | 'has' | 'setTimeout' | 'test', typeof use>`,
  'declare const use: (...values: unknown[]) => void, invariant: typeof use, start: () => Promise<void>',
  'declare const promise: Promise<void>, process: { env: { SEED: string } }',
  'declare let count: number',
  `t.match('4', /^4$/); t.throws(use, TypeError); t.throws(use)`,
  `t.setTimeout(0); t.test('slow', { timeout: 0 })`,
  'use(new Date(0))',
]

const shell: Group[] = ['basic', 'everywhere', 'typed', 'grpc']
const deterministic: Group[] = [...shell, 'seams', 'modules']
const test: Group[] = ['basic', 'everywhere', 'generators']
/** The groups that hold in each kind of file. */
const KINDS: Record<string, Group[]> = {
  'src/member/a.ts': deterministic,
  'src/core/raft/deep/a.ts': [...deterministic, 'impurities'],
  'src/core/auth/a.ts': [...deterministic, 'impurities'],
  'src/core/auth/passwords.ts': deterministic,
  'src/net/deep/a.ts': shell,
  'src/storage/a.ts': shell,
  'src/storage/wal/a.ts': shell,
  'src/storage/encryption/a.ts': deterministic,
  'src/client/grpc/a.ts': deterministic.filter((group) => group !== 'grpc'),
  'src/client/grpc/proxy.ts': shell.filter((group) => group !== 'grpc'),
  'src/proto/generated/a.ts': [],
  'src/core/raft/a.test.ts': test,
  'src/storage/encryption/a.test.ts': test,
  'test/sim/a.ts': test,
  'test/support/unit/a.test.ts': test,
  'test/support/unit/core/a.ts': [...test, 'seams', 'modules'],
  'test/support/unit/net/deep/a.ts': test,
  'test/support/unit/base.ts': ['basic', 'everywhere', 'seams', 'modules'],
}
const SCRIPTS = ['scripts/a.mjs', 'bench/a.mjs', 'bin/a.js', 'examples/service/a.js']

/** Many restrictions share a message. With the restriction itself as its message, a finding says which one it is of. */
const labelled = (value: unknown): string =>
  JSON.stringify(value, (_, part: { message?: string; selector?: string; name?: string; group?: string[] }) =>
    part?.message === undefined ? part : { ...part, message: `«${part.selector ?? part.name ?? part.group}»` },
  )
const labelsIn = (value: unknown): string[] => [...new Set(JSON.stringify(value).match(/«.*?»/g))].sort()
const { overrides } = JSON.parse(labelled(config)) as typeof config

function withoutBraces(glob: string): string[] {
  const [braces, choices] = /\{(.*?)\}/.exec(glob) ?? []
  return braces === undefined ? [glob] : choices!.split(',').flatMap((one) => withoutBraces(glob.replace(braces, one)))
}

const globs = new Set(
  overrides.flatMap(({ files, excludeFiles = [] }) => [...files, ...excludeFiles].flatMap(withoutBraces)),
)
/** For each glob that begins with a directory, a file of the project that it names: if possible, not a test. */
const samples = [...globs]
  .filter((glob) => !glob.startsWith('*'))
  .map((glob) => {
    const paths = globSync(glob, { cwd: repositoryRoot })
      .filter((path) => path.endsWith('.ts'))
      .map(slashed)
      .sort()
    return { glob, path: paths.find((path) => !path.endsWith('.test.ts')) ?? paths[0] }
  })
const sampled = new Set(samples.flatMap(({ path }) => path ?? []))

const tree = temporaryDirectory(t)
function plant(path: string, text: string): void {
  mkdirSync(dirname(join(tree, path)), { recursive: true })
  writeFileSync(join(tree, path), text)
}
const lines = [...ALLOWED, ...Object.values(VIOLATIONS).flat()]
for (const path of [...Object.keys(KINDS), ...sampled]) plant(path, lines.join('\n'))
for (const path of SCRIPTS) plant(path, VIOLATIONS.basic.join('\n'))
plant('oxlint.config.ts', `export default ${labelled(config)}`)
plant('package.json', '{ "type": "module" }')
plant('tsconfig.json', '{ "compilerOptions": { "strict": true, "module": "nodenext", "types": [] } }')
symlinkSync(join(repositoryRoot, 'node_modules'), join(tree, 'node_modules'), 'junction')

const run = spawnSync(process.execPath, ['node_modules/oxlint/bin/oxlint', '--type-aware', '--format=json'], {
  cwd: tree,
  encoding: 'utf8',
  maxBuffer: Infinity,
})
if (!run.stdout.startsWith('{')) throw new Error(`oxlint did not run: ${run.stdout}${run.stderr}`)
const { diagnostics } = JSON.parse(run.stdout) as {
  diagnostics: { filename: string; severity: string; labels: { span: { line: number } }[] }[]
}
const errors = Map.groupBy(
  diagnostics.filter(({ severity }) => severity === 'error'),
  ({ filename }) => slashed(filename),
)
const errorsIn = (path: string) => errors.get(path) ?? []
const refusedIn = (path: string, text: string[]): string[] =>
  text.filter((_, i) => errorsIn(path).some(({ labels }) => labels[0]?.span.line === i + 1))

t.test('each kind of file is held to its rules, and to no others', async (t) => {
  t.equal(run.status, 1)
  for (const [path, groups] of Object.entries(KINDS)) {
    const expected = groups.flatMap((group) => VIOLATIONS[group])
    // Two groups forbid this one.
    if (groups.includes('generators') && !groups.includes('seams')) expected.push('use(Math.random)')
    t.strictSame(refusedIn(path, lines).sort(), expected.sort(), path)
  }
  for (const path of SCRIPTS) t.strictSame(refusedIn(path, VIOLATIONS.basic), VIOLATIONS.basic, path)
})

t.test('each restriction has a violation here', async (t) => {
  t.strictSame(labelsIn(diagnostics), labelsIn(JSON.parse(labelled(config))))
})

t.test('each glob names a file of the project, and oxlint reads it as Node.js does', async (t) => {
  t.strictSame(
    samples.filter(({ path }) => path === undefined),
    [],
  )
  for (const path of sampled) {
    const isIn = (list: string[] = []) => list.some((glob) => matchesGlob(path, glob))
    const applying = overrides.filter(({ files, excludeFiles }) => isIn(files) && !isIn(excludeFiles))
    t.strictSame(labelsIn(errorsIn(path)), labelsIn(Object.assign({}, ...applying.map(({ rules }) => rules))), path)
  }
})
