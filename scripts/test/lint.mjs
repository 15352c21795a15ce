// Runs the checks of `npm run lint`, on all files or on some.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { COMPUTING_FLAGS } from './computing.mjs'
import { cpuSecondsOfEnded } from './cpu.mjs'
import { putInBackground } from './run-files.mjs'
import { root } from './suites.mjs'

/** Checks `files`, by default all, and resolves with the number of failed checks and their times. Each prints its findings. */
export async function lint(files, { isBackground }) {
  const startedMs = performance.now()
  let [failed, cpuSeconds] = [0, 0]
  for (const [program, ...args] of checksOf(files)) {
    const child = spawn(process.execPath, [...COMPUTING_FLAGS, join(root, 'node_modules', program), ...args], {
      cwd: root,
      // oxlint reads types in a program of Go, which by default spends much of its time on collecting garbage.
      env: { GOGC: '400', ...process.env },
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

function checksOf(files) {
  // Reading the types takes seconds, and only the product's code has rules that need them.
  const needsTypes = files?.some((name) => /^src\/.*(?<!\.test)\.ts$/.test(name)) ?? true
  const oxlint = ['oxlint/bin/oxlint', ...(needsTypes ? ['--type-aware'] : [])]
  const oxfmt = ['oxfmt/bin/oxfmt', '--check']
  const prettier = ['prettier/bin/prettier.cjs', '--check', '--log-level', 'warn']
  // knip reads the whole project, however small the change, so only a check of all files waits for it.
  if (files === undefined) return [oxlint, oxfmt, [...prettier, '**/*.md'], ['knip/bin/knip.js', '--no-progress']]
  // Each tool may ignore all the files that it is given.
  const on = (check, names) => (names.length === 0 ? [] : [[...check, '--no-error-on-unmatched-pattern', ...names]])
  const sources = files.filter((name) => /\.(?:ts|[cm]?js)$/.test(name))
  const { pages = [], others = [] } = Object.groupBy(files, (name) => (name.endsWith('.md') ? 'pages' : 'others'))
  return [...on(oxlint, sources), ...on(oxfmt, others), ...on(prettier, pages)]
}
