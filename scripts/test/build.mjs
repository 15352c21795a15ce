import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { root } from './suites.mjs'
import { ARCHITECTURES } from '../executable/inputs.mjs'

export const checkTypes = () => mustRun('the types have errors', 'scripts/types.mjs')
export const bundle = () => mustRun('the bundle was not built', 'scripts/bundle.mjs')

/** Reports whether there is an executable for this platform. */
export function hasExecutable() {
  const hasGlibc = process.platform === 'linux' && 'glibcVersionRuntime' in process.report.getReport().header
  return hasGlibc && ARCHITECTURES.includes(process.arch)
}

/** Builds the executable from the bundle, and returns its path. */
export function buildExecutable() {
  const path = join(root, '.cache/executable/quorate')
  mustRun('the executable was not built; --package runs the tests without it', 'scripts/test/executable.mjs', path)
  return path
}

/** A failure ends the process, and counts as one failed test. */
function mustRun(failure, script, ...args) {
  const { status } = spawnSync(process.execPath, [join(root, script), ...args], { cwd: root, stdio: 'inherit' })
  if (status === 0) return
  console.error(failure)
  console.log('0 passed, 1 failed')
  process.exit(1)
}
