// The test command: checks the types, lints, runs test files and adds up the results.
//
// The last line is "N passed, N failed", followed by ", N skipped" if any were. The summary has one line for each reason
// to skip, with the way to install a missing tool. A file that is skipped as a whole counts as one test.
//
// The seeds are fixed, unless SEED names another first one; scripts/search.mjs tries new ones. Each file runs once, and
// every failure counts.
//
// Tests of real servers mostly wait, but their timeouts allow only a few at a time. A whole run therefore fills the
// idle processor time with lint and the files that only compute, at a low priority.
import { availableParallelism } from 'node:os'
import { parseArgs } from 'node:util'
import { buildExecutable, bundle, checkTypes, hasExecutable } from './test/build.mjs'
import { changedFiles, concernedTests, testsNamed, widerCommands } from './test/changes.mjs'
import { COMPUTING_FLAGS } from './test/computing.mjs'
import { cpuSecondsOfEnded } from './test/cpu.mjs'
import { lint } from './test/lint.mjs'
import { Report } from './test/report.mjs'
import { Runner, endBackground } from './test/run-files.mjs'
import {
  batchesOf,
  isAlone,
  isComputing,
  isInGate,
  isQuick,
  isShared,
  missingFor,
  needsBundle,
  testFiles,
} from './test/suites.mjs'

/** More processes than processors, because tests spend much time waiting. */
const MORE_WORKERS = 2
/** Files outside the gate build images, boot machines, or run all of `npm test` under Wine. */
const RELEASE_TIMEOUT_MS = 60 * 60_000
const PROCESSORS = Math.min(4, availableParallelism())

const USAGE = `Usage: node scripts/test.mjs [flags] [path or word]...

Runs tests. Without arguments, it checks the types, and runs lint and all tests (npm run test:all).

  node scripts/test.mjs src/core/lease         the test files whose path contains this text
  node scripts/test.mjs FILE                   the tests nearest to this source file or page

  --changed              lint and the tests nearest to your changes since main (npm run check)
  --quick                unit and smoke tests, which need only Node.js (npm test)
  --gate                 lint and all tests that are not marked "release" (.ci/run)
  --suite unit,sim       only these suites: "unit" is in src/, the others are directories below test/
  --without patroni,ui   leave these suites out; "quick" stands for the files of --quick
  --package              test the npm package instead of the executable, as --quick and --changed do
  --record               write the CPU time of these files to scripts/test/cpu-seconds.json
  --forbid-skips         count each skipped test as failed, for example when a tool is missing`

const { values, positionals } = readArguments()
if (values.help) {
  console.log(USAGE)
  process.exit(0)
}
const wantedSuites = values.suite?.split(',')
const isEverything = wantedSuites === undefined && positionals.length === 0

if (isEverything) checkTypes()

const changed = values.changed ? changedFiles() : undefined
const wanted = wantedFiles()
if (wanted.length === 0 && changed === undefined) refuse('No test file matches these arguments.')
const runnable = []
const missing = []
for (const file of wanted) {
  const reason = missingFor(file)
  if (reason === undefined) runnable.push(file)
  else missing.push(reason)
}
const mayStartServers = runnable.some(needsBundle)
if (mayStartServers) bundle()
const usesExecutable = !values.quick && !values.changed && !values.package && hasExecutable()
const executable = usesExecutable && mayStartServers ? buildExecutable() : undefined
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
await Promise.all([runForeground(), ...Array.from({ length: PROCESSORS }, () => drain(background))])
await drain(jobsOf(runnable.filter((file) => isAlone(file) && !isInGate(file))))

if (values.record) report.record()
const wider = changed === undefined ? [] : widerCommands(testFiles(), changed)
report.summary(wider.map((command) => `wider tests: ${command}`))
process.exit(report.failed === 0 && (report.passed > 0 || changed !== undefined) ? 0 : 1)

function readArguments() {
  try {
    return parseArgs({
      allowPositionals: true,
      options: {
        suite: { type: 'string' },
        without: { type: 'string' },
        quick: { type: 'boolean' },
        package: { type: 'boolean' },
        gate: { type: 'boolean' },
        changed: { type: 'boolean' },
        'forbid-skips': { type: 'boolean' },
        record: { type: 'boolean' },
        help: { type: 'boolean', short: 'h' },
      },
    })
  } catch (error) {
    return refuse(error.message)
  }
}

function refuse(reason) {
  console.error(`${reason}\nSee node scripts/test.mjs --help`)
  process.exit(2)
}

function wantedFiles() {
  const isIn = (suites, file) =>
    suites.includes(file.group) || suites.includes(file.suite) || (suites.includes('quick') && isQuick(file))
  const files = testFiles().filter((file) => !isIn(values.without?.split(',') ?? [], file))
  if (changed !== undefined) return concernedTests(files, changed)
  const named = positionals.flatMap((word) => {
    const found = testsNamed(files, word)
    return found.length > 0 ? found : refuse(`No test file matches "${word}".`)
  })
  return files
    .filter((file) => !(values.quick && isEverything) || isQuick(file))
    .filter((file) => !values.gate || isInGate(file))
    .filter((file) => wantedSuites === undefined || isIn(wantedSuites, file))
    .filter((file) => positionals.length === 0 || named.includes(file))
}

/**
 * The gate's files that run alone measure memory, and leave processors idle for minutes. They come first, so that the
 * background can use that time. The others measure time, and wait until the background has ended too.
 */
async function runForeground() {
  await drain(jobsOf(runnable.filter((file) => isAlone(file) && isInGate(file))))
  await Promise.all(Array.from({ length: PROCESSORS + MORE_WORKERS }, () => drain(together)))
  endBackground()
}

async function drain(jobs) {
  for (let job = jobs.shift(); job !== undefined; job = jobs.shift()) await job()
}

async function runBatch(files) {
  const timeoutMs = files.every(isInGate) ? undefined : RELEASE_TIMEOUT_MS
  const runner = new Runner({
    timeoutMs,
    isBackground: files.every(isBackground),
    flags: files.every(isComputing) ? COMPUTING_FLAGS : [],
    env: { TEST_EXECUTABLE: executable, TEST_POISON_MEMORY: '1' },
  })
  for (const file of files) {
    report.add(await runner.run(file, { isShared: isShared(file) }))
  }
  await runner.close()
}

async function runLint() {
  report.addCheck('lint', await lint(changed, { isBackground: isWhole }))
}
