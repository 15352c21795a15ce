// The changes since `main`, and the tests that they affect.
import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { isQuick, root } from './suites.mjs'

const IMPORT = /(?:\bfrom|\bimport\()\s*'((?:\.\.?|#src|#support)\/[^']+)'/g

/** Returns the paths changed since this branch left `main`, or on `main` since its upstream, without deleted files. */
export function changedFiles() {
  const branch = git('rev-parse', '--abbrev-ref', 'HEAD')
  if (branch === undefined) throw new Error('cannot list changes: this is not a git clone')
  const bases = branch === 'main' ? ['@{upstream}'] : ['main', 'origin/main', '@{upstream}']
  const base = bases.map((name) => git('merge-base', 'HEAD', name)).find((commit) => commit !== undefined) ?? 'HEAD'
  const lines = [git('diff', '--name-only', '--diff-filter=d', base), git('ls-files', '-o', '--exclude-standard')]
  return [...new Set(lines.flatMap((text) => (text ?? '').split('\n')).filter((name) => name !== ''))]
}

/** Returns the changed test files, and the quick ones of directories that changed or import from a changed one. */
export function concernedTests(files, changed) {
  const sources = [...sourcesOf('src'), ...sourcesOf('test')]
  const isTest = (name) => name.endsWith('.test.ts')
  const directories = new Set(changed.filter((name) => sources.includes(name)).map(dirname))
  const importing = sources.filter((name) => importedDirectories(name).some((directory) => directories.has(directory)))
  // Imports of a directory's tests do not affect the directory itself.
  const concerned = new Set([...directories, ...importing.filter((name) => !isTest(name)).map(dirname)])
  return files.filter((file) => {
    const source = sourceOf(file)
    return changed.includes(source) || (isQuick(file) && (concerned.has(dirname(source)) || importing.includes(source)))
  })
}

const sourceOf = ({ name }) =>
  name
    .replace(/^dist-test\//, '')
    .replace(/^dist\//, 'src/')
    .replace(/\.js$/, '.ts')

const sourcesOf = (directory) =>
  readdirSync(join(root, directory), { recursive: true })
    .filter((name) => name.endsWith('.ts'))
    .map((name) => join(directory, name))

const importedDirectories = (name) =>
  [...readFileSync(join(root, name), 'utf8').matchAll(IMPORT)].map(([, path]) =>
    dirname(
      path.startsWith('#')
        ? path.replace('#src', 'src').replace('#support', 'test/support/unit')
        : join(dirname(name), path),
    ),
  )

/** Returns git's output, or undefined if it fails. */
function git(...args) {
  const { status, stdout } = spawnSync('git', args, { cwd: root, encoding: 'utf8' })
  return status === 0 ? stdout.trim() : undefined
}
