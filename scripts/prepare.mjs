// npm's `prepare`: bundles the program before packing, after `npm ci`, and in an installation from git.
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = join(dirname(fileURLToPath(import.meta.url)), '..')
const hasTools = () => existsSync(join(root, 'node_modules/esbuild'))

// `npm pack` in a fresh clone needs the tools. An installation that omits them does so on purpose.
if (!hasTools() && ['pack', 'publish'].includes(process.env.npm_command))
  run(process.execPath, [process.env.npm_execpath, 'ci', '--ignore-scripts'])
if (hasTools()) run(process.execPath, [join(root, 'scripts/bundle.mjs')])
else console.error('quorate: not built, since development packages are not installed')

function run(command, args) {
  // The output of `npm pack` is the name of the package.
  const { status } = spawnSync(command, args, { cwd: root, stdio: ['ignore', 2, 2] })
  if (status !== 0) process.exit(status ?? 1)
}
