// Programs written against the type declarations of each release compile and run with the current package.
// testdata/program-COMMIT.txt is compiled with the declarations of that commit too, so it shows what they allowed.
// RELEASED_BUILDS=1 also builds each release and runs the program with it.
//
// Runs: long
import { execFile, spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import t from 'tap'
import { cleanEnvironment } from '../../support/child.js'
import { repositoryRoot } from '../../support/repository.js'
import { Workbench } from '../../support/workbench.js'
import { buildPackage, cannotBuild } from './build-release.js'
import { RELEASES } from './releases.js'

const run = promisify(execFile)
const TSC = join(repositoryRoot, 'node_modules/typescript-native/bin/tsc')
const { typesOf } = (await import(pathToFileURL(join(repositoryRoot, 'scripts/bundle/types.mjs')).href)) as {
  typesOf: (directory: string, entry: string) => Map<string, string>
}

/** Sources of the library's declarations, in any release. */
const LIBRARY = ['index.ts', 'connect.ts', 'client', 'embed', 'server/embed', 'server/supervisor'].map(
  (path) => `src/${path}`,
)

const programOf = (commit: string): string =>
  readFileSync(join(repositoryRoot, `test/integration/upgrade/testdata/program-${commit}.txt`), 'utf8')

const write = (path: string, text: string): void => {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text)
}

/** Returns the output, also of a failure. */
const node = (cwd: string, ...args: string[]): Promise<string> =>
  run(process.execPath, args, { cwd, env: cleanEnvironment(), timeout: 120_000 }).then(
    ({ stdout, stderr }) => stdout + stderr,
    (error: Error & { stdout: string }) => error.stdout + error.message,
  )

/** Compiles `files` in `directory`, where `packages` are installed. Returns the compiler's complaints. */
const compile = (
  directory: string,
  packages: Record<string, string>,
  files: Record<string, string>,
): Promise<string> => {
  mkdirSync(join(directory, 'node_modules'))
  const all = { ...packages, '@types': join(repositoryRoot, 'node_modules/@types') }
  for (const [name, path] of Object.entries(all)) symlinkSync(path, join(directory, 'node_modules', name))
  for (const [name, text] of Object.entries(files)) write(join(directory, name), text)
  const compilerOptions = { strict: true, module: 'nodenext', target: 'es2022', types: ['node'], skipLibCheck: true }
  write(join(directory, 'tsconfig.json'), JSON.stringify({ compilerOptions, files: Object.keys(files) }))
  return node(directory, TSC, '-p', '.')
}

/** Makes a package with only the declarations of the commit in `directory`, and returns them. */
const declare = (commit: string, directory: string): Map<string, string> => {
  const archive = join(directory, 'sources.tar')
  const paths = LIBRARY.filter((path) => has(commit, path))
  spawnSync('git', ['archive', '-o', archive, commit, ...paths], { cwd: repositoryRoot })
  spawnSync('tar', ['-x', '-f', archive], { cwd: directory })
  const types = typesOf(join(directory, 'src'), 'index.ts')
  for (const [name, text] of types) write(join(directory, 'types', name), text)
  const exports = { '.': { types: './types/index.d.ts' }, './client': { types: './types/connect.d.ts' } }
  write(join(directory, 'package.json'), JSON.stringify({ type: 'module', exports }))
  return types
}

const has = (commit: string, path: string): boolean =>
  spawnSync('git', ['cat-file', '-e', `${commit}:${path}`], { cwd: repositoryRoot }).status === 0

/** Compiles only if each export of the release exists, and each function still fits its former type. */
const fitting = (types: ReadonlyMap<string, string>): string => {
  const namesOf = (pattern: RegExp): string[] =>
    [...[...types.values()].join('\n').matchAll(pattern)].map(([, name]) => name!)
  const exported = namesOf(/^export (?:declare )?(?:interface|type|class) (\w+)/gm).filter(
    (name) => name !== 'FlagOptions',
  )
  return `import * as now from 'quorate'
import type * as released from 'released'
export type { ${exported.join(', ')} } from 'quorate'
export const fits: Omit<typeof released, 'EtcdError'> = now
export const error: released.EtcdError = new now.EtcdError('UNKNOWN', '')
`
}

const methodsOf = (types: ReadonlyMap<string, string>): string[] =>
  [...types.values()]
    .flatMap((text) => text.match(/^export interface (?:EtcdClient|AuthApi|ClusterApi)\b[^]*?^\}/gm) ?? [])
    .flatMap((text) => [...text.matchAll(/^ {4}(\w+)[(<]/gm)].map(([, name]) => name!))

for (const [i, { commit }] of RELEASES.entries()) {
  // The first release was only a server.
  const skip = cannotBuild(commit)
  if (skip === false && !has(commit, 'src/index.ts')) continue
  t.test(`programs of ${commit}`, { skip }, async (t) => {
    const workbench = new Workbench(t)
    const [released, then, now] = [workbench.directory(), workbench.directory(), workbench.directory()]
    const types = declare(commit, released)
    const program = { 'program.mts': programOf(commit) }
    t.equal(await compile(then, { quorate: released }, program), '', 'compiles with the declarations of the release')

    const earlier = RELEASES.slice(0, i + 1).filter((release) => has(release.commit, 'src/index.ts'))
    const calls = earlier.map((release) => programOf(release.commit)).join()
    const methods = methodsOf(types)
    t.ok(methods.length > 40)
    t.same(
      methods.filter((name) => !calls.includes(`.${name}(`)),
      [],
      'the programs call every method',
    )

    // TypeScript cannot compare two copies of the overloads of `Txn.then` once there are new operations. The program
    // calls `txn`.
    write(join(released, 'types/client/api.d.ts'), types.get('client/api.d.ts')!.replaceAll(/^ {4}txn[(<].*$/gm, ''))
    const files = { ...program, 'fits.mts': fitting(types) }
    t.equal(await compile(now, { quorate: repositoryRoot, released }, files), '', 'compiles with the current ones')
    t.equal(await node(now, 'program.mjs'), 'done\n')

    if (process.env['RELEASED_BUILDS'] !== '1') return
    const [built, old] = [workbench.directory(), workbench.directory()]
    buildPackage(commit, built)
    await compile(old, { quorate: built }, program)
    t.equal(await node(old, 'program.mjs'), 'done\n', 'runs with the release')
  })
}
