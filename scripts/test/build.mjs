import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { root } from './suites.mjs'

/** Builds the project. A failure ends the process, and counts as one failed test. */
export function build() {
  const { status } = spawnSync(process.execPath, [join(root, 'scripts/build.mjs')], { cwd: root, stdio: 'inherit' })
  if (status === 0) return
  console.error('build failed')
  console.log('0 passed, 1 failed')
  process.exit(1)
}
