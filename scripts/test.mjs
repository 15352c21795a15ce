// The test command: builds, lints, runs test files and adds up the results.
//
//   node scripts/test.mjs                    everything (npm run test:all)
//   node scripts/test.mjs --quick            unit and smoke tests, which need only Node.js, without lint (npm test)
//   node scripts/test.mjs --changed          tests that the changes since `main` affect (npm run check)
//   node scripts/test.mjs --suite unit,sim   only these suites, without lint
//   node scripts/test.mjs mvcc/key-index     only files whose path contains one of the words, without lint
//   --without patroni,ui                     leaves these suites out
//   --forbid-skips                           counts each skipped test as failed, for example when a tool is missing
//
// The suite `unit` is every src/**/*.test.ts. The others are directories below test/, such as `sim`, `compat` or its
// `http2`. The last line is "N passed, N failed", followed by ", N skipped" if any were. The summary has one line for
// each reason to skip, with the way to install a missing tool. A file that is skipped as a whole counts as one test.
//
// A run has one seed: SEED, or a new one. The command that replays the run is printed first, and with each failure.
//
// Every failure counts, with one exception (test/second-run.mjs): a file with real processes in which only timeouts
// failed runs once more, alone and at the end, and the summary names it. Unit, property, simulation, crash and chaos
// tests are never repeated.
import { spawnSync } from 'node:child_process'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { changedFiles, concernedTests } from './test/changes.mjs'
import { lint } from './test/lint.mjs'
import { Report } from './test/report.mjs'
import { Runner } from './test/run-files.mjs'
import { deservesSecondRun, SECOND_RUNS_MAX } from './test/second-run.mjs'
import { replayCommand } from './test/seed.mjs'
import { isAlone, isLong, isQuick, isShared, missingFor, root, testFiles } from './test/suites.mjs'

/** One process more than there are processors, because tests spend much time waiting. */
const MORE_WORKERS = 1

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    suite: { type: 'string' },
    without: { type: 'string' },
    quick: { type: 'boolean' },
    changed: { type: 'boolean' },
    'forbid-skips': { type: 'boolean' },
  },
})
const wantedSuites = values.suite?.split(',')
const isEverything = wantedSuites === undefined && positionals.length === 0

build()

const changed = values.changed ? changedFiles() : undefined
const runnable = []
const missing = []
for (const file of wantedFiles()) {
  const reason = missingFor(file)
  if (reason === undefined) runnable.push(file)
  else missing.push(reason)
}
const report = new Report(runnable, replayCommand(process.argv.slice(2)), values['forbid-skips'])
report.start()
for (const reason of missing) report.skip(reason)

/** Results of files that wait for their second run. */
const timedOut = []
const alone = runnable.filter(isAlone)
const others = runnable.filter((file) => !isAlone(file))
const together = [...others.filter(isLong), ...others.filter((file) => !isLong(file))]
const workers = Array.from({ length: Math.min(4, availableParallelism()) + MORE_WORKERS }, () => drain(together))
if (isEverything && !values.quick && changed?.length !== 0) report.fail(await lint(changed))
await Promise.all(workers)
await drain(alone)
const second = new Runner()
for (const result of timedOut) {
  if (timedOut.length > SECOND_RUNS_MAX) report.count(result)
  else report.addSecondRun(await second.run(result.file))
}

report.summary()
process.exit(report.failed === 0 && (report.passed > 0 || changed !== undefined) ? 0 : 1)

function build() {
  const { status } = spawnSync(process.execPath, [join(root, 'scripts/build.mjs')], { cwd: root, stdio: 'inherit' })
  if (status === 0) return
  console.error('build failed')
  console.log('0 passed, 1 failed')
  process.exit(1)
}

function wantedFiles() {
  const isIn = (suites, { group, suite }) => suites.includes(group) || suites.includes(suite)
  const files = testFiles().filter((file) => !isIn(values.without?.split(',') ?? [], file))
  if (changed !== undefined) return concernedTests(files, changed)
  return files
    .filter((file) => !(values.quick && isEverything) || isQuick(file))
    .filter((file) => wantedSuites === undefined || isIn(wantedSuites, file))
    .filter(({ name }) => positionals.length === 0 || positionals.some((word) => name.includes(word)))
}

async function drain(queue) {
  const runner = new Runner()
  for (let file = queue.shift(); file !== undefined; file = queue.shift()) {
    const result = await runner.run(file, { isShared: isShared(file) })
    if (deservesSecondRun(result)) {
      timedOut.push(result)
      report.timedOut(result)
    } else report.add(result)
  }
  await runner.close()
}
