// The changes since `main`, and the tests that are nearest to a file.
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { dirname, relative, sep } from 'node:path'
import { costOf } from './costs.mjs'
import { loadedBy, textOf } from './imports.mjs'
import { testsNear } from './nearness.mjs'
import { isInGate, isQuick, needsBundle, root } from './suites.mjs'

/** CPU time for the tests that a source file gets by their imports. */
const IMPORTERS_SECONDS = 8
/** A unit test was recorded in a process that others had loaded its modules into. */
const FILE_SECONDS_MIN = 1

/** Returns the paths changed since this branch left `main`, or on `main` since its upstream, without deleted files. */
export function changedFiles() {
  const branch = git('rev-parse', '--abbrev-ref', 'HEAD')
  if (branch === undefined) throw new Error('cannot list changes: this is not a git clone')
  const bases = branch === 'main' ? ['@{upstream}'] : ['main', 'origin/main', '@{upstream}']
  const base = bases.map((name) => git('merge-base', 'HEAD', name)).find((commit) => commit !== undefined) ?? 'HEAD'
  const lines = [git('diff', '--name-only', '--diff-filter=d', base), git('ls-files', '-o', '--exclude-standard')]
  return [...new Set(lines.flatMap((text) => (text ?? '').split('\n')).filter((name) => name !== ''))]
}

/** Returns the test files that are nearest to the `changed` paths. */
export function concernedTests(files, changed) {
  const nearest = new Set(changed.flatMap((path) => nearestTests(files, path)))
  return files.filter((file) => nearest.has(file))
}

/** Returns the test files whose path contains `word`. If there is none and `word` is a path, returns the nearest. */
export function testsNamed(files, word) {
  const containing = (text) => files.filter(({ name }) => name.includes(text))
  if (containing(word).length > 0 || !existsSync(word)) return containing(word)
  const path = relative(root, word).replaceAll(sep, '/')
  return containing(path).length > 0 ? containing(path) : nearestTests(files, path)
}

/** Returns the commands to run after `concernedTests`: all quick tests, and CI's tests of the same subjects. */
export function widerCommands(files, changed) {
  const slower = files.filter((file) => isInGate(file) && !isQuick(file) && !changed.includes(file.name))
  const directories = changed.filter((path) => isCode(path) && !isTest(path)).flatMap((path) => path.split('/'))
  const suites = [...new Set(slower.map(({ suite }) => suite))].filter((suite) => directories.includes(suite))
  const others = changed.filter((path) => !isCode(path))
  const readers = slower.filter((file) => others.some((path) => mentions(file, path))).map(({ name }) => name)
  return [
    'npm test',
    ...(suites.length > 0 ? [`node scripts/test.mjs --suite ${suites.join()}`] : []),
    ...(readers.length > 0 ? [`node scripts/test.mjs ${readers.join(' ')}`] : []),
  ]
}

/**
 * A test is nearest to itself. Any other file gets the quick tests that mention its path. Code also gets the quick tests
 * of its directory, or else the smoke test, and its nearest importers. A page also gets those of the suite `docs`.
 */
function nearestTests(files, path) {
  if (isTest(path)) return files.filter(({ name }) => name === path)
  const quick = files.filter(isQuick)
  if (!isCode(path))
    return quick.filter((file) => (path.endsWith('.md') && file.suite === 'docs') || mentions(file, path))
  const neighbours = quick.filter(({ name }) => dirname(name) === dirname(path))
  const usual = neighbours.length > 0 ? neighbours : quick.filter(({ suite }) => suite === 'smoke')
  return [...new Set([...usual, ...quick.filter((file) => mentions(file, path)), ...nearestImporters(files, path)])]
}

/** Returns the likeliest tests of other directories that load `path`, as many as fit into `IMPORTERS_SECONDS`. */
function nearestImporters(files, path) {
  let seconds = IMPORTERS_SECONDS
  return testsNear(path, files).others.filter((file) => {
    const isTaken = !needsBundle(file) && loadedBy(file.name).has(path) && costOf(file) <= seconds
    if (isTaken) seconds -= Math.max(costOf(file), FILE_SECONDS_MIN)
    return isTaken
  })
}

const isCode = (path) => path.endsWith('.ts')
const isTest = (path) => path.endsWith('.test.ts')
const mentions = ({ name }, path) => textOf(name).includes(path)

/** Returns git's output, or undefined if it fails. */
function git(...args) {
  const { status, stdout } = spawnSync('git', args, { cwd: root, encoding: 'utf8' })
  return status === 0 ? stdout.trim() : undefined
}
