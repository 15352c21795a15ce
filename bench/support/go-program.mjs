// Builds the programs of bench/go/.
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'

/** Returns the path of the executable, which lasts as long as the workbench. */
export function buildGoProgram(workbench, name) {
  const path = join(workbench.directory(), name)
  const cwd = new URL('../go', import.meta.url)
  execFileSync('go', ['build', '-ldflags=-s', '-o', path, `./${name}`], { cwd, stdio: 'inherit' })
  return path
}
