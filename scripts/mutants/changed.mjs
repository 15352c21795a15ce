// The mutants that begin in a line which has changed since a commit.
import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../test/suites.mjs'
import { isMutable, mutantsOf } from './sites.mjs'

const git = (...args) => execFileSync('git', args, { cwd: root, encoding: 'utf8', maxBuffer: Infinity, stdio: 'pipe' })

/**
 * Includes uncommitted changes and new files. `paths` are files or directories of src/.
 * @throws when git does not know `base`.
 */
export function changedMutants(base, paths) {
  const untracked = git('ls-files', '--others', '--exclude-standard', 'src').split('\n')
  const ranges = new Map(untracked.map((source) => [source, [[1, Infinity]]]))
  // All of src/, or a file that has moved into `paths` would count as new.
  const diff = git('diff', '-U0', '-M', '--no-prefix', '--no-color', '--no-ext-diff', '--merge-base', base, '--', 'src')
  let current
  for (const [, source, first, count = 1] of diff.matchAll(/^\+\+\+ (.*)|^@@ \S+ \+(\d+)(?:,(\d+))? @@/gm)) {
    if (source === undefined) current.push([Number(first), Number(first) + Number(count)])
    else ranges.set(source, (current = []))
  }
  return [...ranges.keys()]
    .filter((source) => paths.some((path) => `${source}/`.startsWith(path.replace(/\/?$/, '/'))))
    .filter((source) => isMutable(source) && existsSync(join(root, source)))
    .sort()
    .flatMap(mutantsOf)
    .filter(({ source, line }) => ranges.get(source).some(([lo, hi]) => lo <= line && line < hi))
}
