// `npm start -- [flags]`: bundles the program if its sources are newer, then runs the server until npm exits.
import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

/** Interval of checks that npm still runs. It forwards SIGTERM only to its shell, and nothing when it is killed. */
const POLL_MS = 250

const root = join(dirname(fileURLToPath(import.meta.url)), '..')
const parent = process.ppid
const npm = process.env.npm_lifecycle_event === 'start' ? npmPid(parent) : undefined
// A production installation has no build tools, and is bundled already.
if (existsSync(join(root, 'node_modules/esbuild'))) {
  const bundle = spawnSync(process.execPath, [join(root, 'scripts/bundle.mjs')], { stdio: 'inherit' })
  if (bundle.status !== 0) process.exit(bundle.status ?? 1)
}
if (npm !== undefined) {
  if (!isNpmRunning()) process.exit(1)
  const poll = setInterval(() => {
    if (isNpmRunning()) return
    clearInterval(poll)
    process.kill(process.pid, 'SIGTERM')
  }, POLL_MS)
  poll.unref()
}
await import('../bin/quorate.js')

function isNpmRunning() {
  if (process.ppid !== parent) return false
  try {
    return process.kill(npm, 0)
  } catch {
    return false
  }
}

/** Returns the id of npm's process: the parent, or the parent of the shell in which npm runs scripts. */
function npmPid(pid) {
  const [, name, parentOfShell] = /^(.*\S)\s+(\d+)\s*$/.exec(nameAndParentOf(pid)) ?? []
  return name === undefined || /node|npm/.test(name) ? pid : Number(parentOfShell)
}

function nameAndParentOf(pid) {
  try {
    return readFileSync(`/proc/${pid}/stat`, 'utf8').replace(/^\d+ \((.*)\) \S (\d+) .*$/s, '$1 $2')
  } catch {
    // Not Linux. Windows has no `ps`: there only the parent, npm's shell, is watched.
    return spawnSync('ps', ['-o', 'comm=,ppid=', '-p', String(pid)], { encoding: 'utf8' }).stdout ?? ''
  }
}
