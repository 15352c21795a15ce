// Builds a released commit from the repository's history, beside the current build.
import { spawnSync, type SpawnSyncReturns } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { missing, repositoryRoot } from '../../support/repository.ts'

/** Programs of releases, which all test files share. */
const BUILT = join(repositoryRoot, '.reference/releases')
const PROGRAM_FILES = ['bin', 'bundle', 'dist', 'node_modules', 'package.json']
/** Types were checked when the commit was made. */
const PRODUCT_ONLY = {
  extends: './tsconfig.json',
  compilerOptions: { noCheck: true, composite: false, incremental: false, tsBuildInfoFile: null, declaration: false },
  exclude: ['src/**/*.test.ts'],
}

/** Reason why the commit cannot be built here; false when it can. */
export const cannotBuild = (commit: string): string | false => {
  const reason = missing('git', 'tar')
  if (reason !== false) return reason
  const { status } = spawnSync('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: repositoryRoot })
  return status !== 0 && `${commit} is not in the history here (git fetch --unshallow gets it)`
}

/**
 * Returns the path of the release's program. The first call builds it in the empty `directory`.
 * @throws with the output of the failed step.
 */
export const buildRelease = (commit: string, directory: string): string => {
  const built = join(BUILT, commit)
  if (!existsSync(built)) {
    buildToPack(commit, directory)
    keep(directory, built)
  }
  return join(built, existsSync(join(built, 'bundle')) ? 'bin/quorate.js' : 'dist/main.js')
}

/**
 * Builds the release's program in the empty `directory`, with the packages that it had locked. Its scripts need not
 * work with today's.
 * @throws with the output of the failed step
 */
export const buildToPack = (commit: string, directory: string): void => {
  const npm = (...args: string[]): void =>
    run('npm', [...args, '--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund'], directory)
  unpack(commit, directory)
  npm('ci')
  compile(directory)
  npm('prune', '--omit=dev')
}

/** Makes the bundle if the release has one: it starts in half the time. */
const compile = (directory: string): void => {
  if (existsSync(join(directory, 'scripts/bundle.mjs'))) return run(process.execPath, ['scripts/bundle.mjs'], directory)
  writeFileSync(join(directory, 'tsconfig.release.json'), JSON.stringify(PRODUCT_ONLY))
  const tsc = join(repositoryRoot, 'node_modules/typescript-native/bin/tsc')
  run(process.execPath, [tsc, '-p', 'tsconfig.release.json'], directory)
}

/** Copies the program to `built`, which appears complete or not at all. */
const keep = (directory: string, built: string): void => {
  mkdirSync(BUILT, { recursive: true })
  const copy = mkdtempSync(`${built}.`)
  try {
    for (const name of PROGRAM_FILES.filter((name) => existsSync(join(directory, name))))
      cpSync(join(directory, name), join(copy, name), { recursive: true, verbatimSymlinks: true })
    renameSync(copy, built)
  } catch (error) {
    rmSync(copy, { recursive: true })
    // Another test file may have been faster.
    if (!existsSync(built)) throw error
  }
}

const unpack = (commit: string, directory: string): void => {
  const archive = join(directory, 'sources.tar')
  run('git', ['archive', '--format=tar', '-o', archive, commit], repositoryRoot)
  run('tar', ['-x', '-f', archive], directory)
}

const run = (command: string, args: readonly string[], cwd: string): void => {
  const result: SpawnSyncReturns<string> = spawnSync(command, args, { cwd, encoding: 'utf8' })
  if (result.error !== undefined) throw result.error
  if (result.status !== 0) throw new Error(`${command} ${args.join(' ')}:\n${result.stdout}${result.stderr}`)
}
