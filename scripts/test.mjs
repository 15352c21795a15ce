// The test command: builds, lints, runs test files and adds up the results.
//
//   node scripts/test.mjs                    everything (npm run test:all)
//   node scripts/test.mjs --quick            unit and smoke tests, which need only Node.js, without lint (npm test)
//   node scripts/test.mjs --gate             everything but stress and the files marked `nightly` (.ci/run)
//   node scripts/test.mjs --changed          tests that the changes since `main` affect (npm run check)
//   node scripts/test.mjs --suite unit,sim   only these suites, without lint
//   node scripts/test.mjs mvcc/key-index     only files whose path contains one of the words, without lint
//   --without patroni,ui                     leaves these suites out; `quick` stands for the files of --quick
//   --package                                uses only this Node.js and the npm package, as --quick does, not the executable
//   --forbid-skips                           counts each skipped test as failed, for example when a tool is missing
//
// The suite `unit` is every src/**/*.test.ts. The others are directories below test/, such as `sim`, `compat` or its
// `http2`. The last line is "N passed, N failed", followed by ", N skipped" if any were. The summary has one line for
// each reason to skip, with the way to install a missing tool. A file that is skipped as a whole counts as one test.
//
// The seeds are fixed, unless SEED names another first one; scripts/search.mjs tries new ones. Each file runs once, and
// every failure counts.
//
// Tests of real servers mostly wait, but their timeouts allow only a few at a time. A whole run therefore fills the
// idle processor time with lint and the files that only compute, at a low priority.
import { availableParallelism } from 'node:os'
import { parseArgs } from 'node:util'
import { build, buildExecutable, hasExecutable } from './test/build.mjs'
import { changedFiles, concernedTests } from './test/changes.mjs'
import { cpuSecondsOfEnded } from './test/cpu.mjs'
import { lint } from './test/lint.mjs'
import { pinnedNode } from './test/pinned-node.mjs'
import { Report } from './test/report.mjs'
import { Runner } from './test/run-files.mjs'
import { batchesOf, isAlone, isComputing, isInGate, isQuick, isShared, missingFor, testFiles } from './test/suites.mjs'

/** More processes than processors, because tests spend much time waiting. */
const MORE_WORKERS = 2
/** Nightly files build images, boot machines, or run all of `npm test` under Wine. */
const NIGHTLY_TIMEOUT_MS = 60 * 60_000
const PROCESSORS = Math.min(4, availableParallelism())

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    suite: { type: 'string' },
    without: { type: 'string' },
    quick: { type: 'boolean' },
    package: { type: 'boolean' },
    gate: { type: 'boolean' },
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
const mayStartServers = runnable.some((file) => file.suite !== 'unit' && !isComputing(file))
const usesExecutable = !values.quick && !values.package && hasExecutable()
const executable = usesExecutable && mayStartServers ? buildExecutable() : undefined
const computingNode = usesExecutable && runnable.some(isComputing) ? pinnedNode() : undefined
if (mayStartServers) console.log(`tests start ${executable ?? `the package on Node.js ${process.versions.node}`}`)
// The builds must not count for the first file.
cpuSecondsOfEnded()
const report = new Report(runnable, values['forbid-skips'])
for (const reason of missing) report.skip(reason)

const isWhole = (isEverything || values.gate) && !values.quick && changed === undefined
const isBackground = (file) => isWhole && isComputing(file)
const jobsOf = (files) => batchesOf(files).map((batch) => () => runBatch(batch))
const together = jobsOf(runnable.filter((file) => !isAlone(file) && !isBackground(file)))
const background = jobsOf(runnable.filter(isBackground))
if (isEverything && !values.quick && changed?.length !== 0) (isWhole ? background : together).unshift(runLint)
await Promise.all([
  ...Array.from({ length: PROCESSORS + MORE_WORKERS }, () => drain(together)),
  ...Array.from({ length: PROCESSORS }, () => drain(background)),
])
await drain(jobsOf(runnable.filter(isAlone)))

report.summary()
process.exit(report.failed === 0 && (report.passed > 0 || changed !== undefined) ? 0 : 1)

function wantedFiles() {
  const isIn = (suites, file) =>
    suites.includes(file.group) || suites.includes(file.suite) || (suites.includes('quick') && isQuick(file))
  const files = testFiles().filter((file) => !isIn(values.without?.split(',') ?? [], file))
  if (changed !== undefined) return concernedTests(files, changed)
  return files
    .filter((file) => !(values.quick && isEverything) || isQuick(file))
    .filter((file) => !values.gate || isInGate(file))
    .filter((file) => wantedSuites === undefined || isIn(wantedSuites, file))
    .filter(({ name }) => positionals.length === 0 || positionals.some((word) => name.includes(word)))
}

async function drain(jobs) {
  for (let job = jobs.shift(); job !== undefined; job = jobs.shift()) await job()
}

async function runBatch(files) {
  const timeoutMs = files.every(isInGate) ? undefined : NIGHTLY_TIMEOUT_MS
  const runner = new Runner({
    timeoutMs,
    isBackground: files.every(isBackground),
    node: files.every(isComputing) ? computingNode : undefined,
    env: { TEST_EXECUTABLE: executable },
  })
  for (const file of files) {
    report.add(await runner.run(file, { isShared: isShared(file) }))
  }
  await runner.close()
}

async function runLint() {
  report.addCheck('lint', await lint(changed, { isBackground: isWhole, node: computingNode }))
}
