// Runs tests under V8's coverage, and prints the lines of src/ that none of them ran.
//
//   node scripts/coverage.mjs                       the tests of the gate (npm run coverage)
//   node scripts/coverage.mjs --suite unit          any arguments of scripts/test.mjs
//   node scripts/coverage.mjs --add --suite crash   adds to the last result, except for files that have changed since
//   node scripts/coverage.mjs --add                 only prints the last result
//
// It measures src/ and the program in bundle/, in all processes that the tests start. Do not build meanwhile. The exit
// code is that of the tests.
//
// A line has run if any part of it has, so it does not see the untaken branch of `if (x) return`. V8 also counts the
// lines between a call that throws and the next branch. These are not measured:
// - browsers, containers, Bun, Deno, worker threads, and copies of the package outside of the repository;
// - the bundles of the library and the client, which have no positions (their tests mostly use src/);
// - a process that crashes, that has no handler for another process' stop signal, or that is killed while frozen or
//   busy for 30 s, with its group, or by another program than Node.js.
// The code cache is off, and a killed process first ends its turn of the event loop.
import { spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { RanLines } from './coverage/lines.mjs'
import { printReport } from './coverage/report.mjs'
import { root } from './test/suites.mjs'

/** Records are merged and removed while the tests run: thousands of them would take a gigabyte. */
const MERGE_INTERVAL_MS = 2000

const records = join(root, '.coverage/records')
const resultFile = join(root, '.coverage/lines.json')
const isAdding = process.argv.includes('--add')
const args = process.argv.slice(2).filter((arg) => arg !== '--add')
const ran = new RanLines()

if (isAdding) readResult()
if (!isAdding || args.length > 0) {
  process.exitCode = await runTests(args.length > 0 ? args : ['--gate'])
  writeResult()
}
printReport(ran.bySource)
if (process.exitCode) console.log('The tests failed, so the gaps may be too large.')

async function runTests(args) {
  rmSync(records, { recursive: true, force: true })
  mkdirSync(records, { recursive: true })
  const preload = join(root, 'scripts/coverage/record.cjs')
  const tests = spawn(process.execPath, ['--require', preload, join(root, 'scripts/test.mjs'), '--package', ...args], {
    stdio: 'inherit',
    // The test of this command may be measured itself, and a process can record for only one run.
    env: { ...process.env, NODE_OPTIONS: undefined },
  })
  const timer = setInterval(mergeRecords, MERGE_INTERVAL_MS)
  const [code] = await once(tests, 'exit')
  clearInterval(timer)
  mergeRecords()
  rmSync(records, { recursive: true, force: true, maxRetries: 3 })
  return code ?? 1
}

function mergeRecords() {
  for (const name of readdirSync(records).filter((name) => name.endsWith('.json'))) {
    ran.add(JSON.parse(readFileSync(join(records, name), 'utf8')))
    rmSync(join(records, name))
  }
}

function readResult() {
  if (!existsSync(resultFile)) return
  for (const { source, hash, lines } of JSON.parse(readFileSync(resultFile, 'utf8'))) {
    if (hashOf(source) === hash) ran.bySource.set(source, new Set(lines))
  }
}

function writeResult() {
  const result = [...ran.bySource].map(([source, lines]) => ({ source, hash: hashOf(source), lines: [...lines] }))
  writeFileSync(resultFile, JSON.stringify(result))
}

function hashOf(source) {
  const path = join(root, source)
  return existsSync(path) ? createHash('sha1').update(readFileSync(path)).digest('hex') : undefined
}
