// Runs eslint and prettier on all files or on some, and knip, which always needs the whole project. For some files
// eslint uses a cache; prettier is quick without one.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { COMPUTING_FLAGS } from './computing.mjs'
import { cpuSecondsOfEnded } from './cpu.mjs'
import { putInBackground } from './run-files.mjs'
import { root } from './suites.mjs'

const CACHE = join(root, 'node_modules/.cache/eslint')

/** Checks `files`, by default all, and resolves with the number of failed checks and their times. Each prints its findings. */
export async function lint(files, { isBackground }) {
  const cache = files === undefined ? [] : ['--cache', '--cache-location', CACHE]
  const sources = files?.filter((name) => /\.(?:ts|js|mjs)$/.test(name))
  const checks = [
    // Rules that need types make one program of all sources, so one process is faster than several.
    ['eslint/bin/eslint.js', '--no-warn-ignored', ...cache, ...(sources ?? ['.'])],
    ['prettier/bin/prettier.cjs', '--check', '--ignore-unknown', '--log-level', 'warn', ...(files ?? ['.'])],
    ['knip/bin/knip.js', '--no-progress'],
  ]
  if (sources?.length === 0) checks.shift()
  const startedMs = performance.now()
  let [failed, cpuSeconds] = [0, 0]
  for (const [program, ...args] of checks) {
    const child = spawn(process.execPath, [...COMPUTING_FLAGS, join(root, 'node_modules', program), ...args], {
      cwd: root,
      stdio: 'inherit',
    })
    if (isBackground) putInBackground(child)
    const [code] = await once(child, 'exit')
    cpuSeconds += cpuSecondsOfEnded()
    if (code === 0) continue
    console.log(`FAILED ${program}`)
    failed++
  }
  return { failed, seconds: (performance.now() - startedMs) / 1000, cpuSeconds }
}
