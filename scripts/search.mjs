// Tries new seeds of the simulations and property tests, on all cores.
//
//   npm run search -- --minutes 60           every test file that takes a seed
//   npm run search -- --minutes 5 sim/       only files whose path contains one of the words
//
// Time is divided between the groups by WEIGHTS, and evenly between the files of a group. Files that are running when
// the time is over finish. A file that fails is not tried again; the command that replays it is printed at once and in
// the summary. The last line is "N passed, N failed", counting runs of files. A fault that the simulated cluster
// has never judged counts as a failure (test/sim/server/tally.ts).
import { randomInt } from 'node:crypto'
import { availableParallelism } from 'node:os'
import { parseArgs } from 'node:util'
import { bundle } from './test/build.mjs'
import { importsOf, textOf } from './test/imports.mjs'
import { failureExcerpt } from './test/report.mjs'
import { Runner } from './test/run-files.mjs'
import { replayCommand } from './test/seed.mjs'
import { isAlone, missingFor, needsBundle, testFiles } from './test/suites.mjs'

/** Shares of the time. Simulated faults find more per minute than real processes do. */
const WEIGHTS = { sim: 35, unit: 30, crash: 20, compat: 5, integration: 5, stress: 5 }
const USES_SEED = /\b(?:seedsToRun\(|runSeed\(\)|seededRandom\(\))/
/** Defines the functions that read the seed. */
const SEEDS = 'test/support/unit/base.ts'

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { minutes: { type: 'string', default: '10' } },
})
const minutes = Number(values.minutes)
if (!(minutes > 0 && Number.isFinite(minutes))) {
  console.error(`--minutes takes a positive number, not "${values.minutes}"`)
  process.exit(2)
}

/** Faults that the runs of the simulated cluster have drawn and judged. */
const marks = []

const targets = []
for (const file of testFiles()) {
  const isWanted = positionals.length === 0 || positionals.some((word) => file.name.includes(word))
  if (!isWanted || WEIGHTS[file.group] === undefined || isAlone(file) || !takesSeed(file)) continue
  const reason = missingFor(file)
  if (reason !== undefined) console.log(`skipped ${file.name}: ${reason}`)
  // The order decides between files that have not run, so that short searches do not all try the same ones.
  else targets.splice(randomInt(targets.length + 1), 0, { file, runs: 0, seeds: 0, seconds: 0, running: 0 })
}
if (targets.some(({ file }) => needsBundle(file))) bundle()
const groups = [...new Set(targets.map(({ file }) => file.group))].map((name) => ({
  name,
  targets: targets.filter(({ file }) => file.group === name),
}))

const endMs = performance.now() + minutes * 60_000
await Promise.all(Array.from({ length: availableParallelism() }, search))

for (const { name, targets } of groups) {
  const tried = targets.filter(({ runs }) => runs > 0).length
  const time = (sum(targets, 'seconds') / 60).toFixed(1)
  console.log(`${name}: ${sum(targets, 'seeds')} seeds, ${tried} of ${targets.length} files, ${time} min`)
}
const failures = targets.flatMap(({ replay }) => replay ?? [])
for (const replay of failures) console.log(`failed: ${replay}`)
const passed = sum(targets, 'runs') - failures.length
const failed = failures.length + (marks.length === 0 ? 0 : await printTally())
console.log(`${passed} passed, ${failed} failed`)
process.exit(failed === 0 && passed > 0 ? 0 : 1)

async function search() {
  for (let target = next(); target !== undefined && performance.now() < endMs; target = next()) {
    const env = { SEED: String(randomInt(2, 2 ** 31)) }
    target.running++
    const { counts, output, seconds } = await new Runner({ env }).run(target.file)
    target.running--
    if (target.replay !== undefined) continue
    target.runs++
    target.seconds += seconds
    // The tests of one file use the same seeds.
    target.seeds += Math.max(1, ...[...output.matchAll(/^# seeds: (\d+)$/gm)].map(([, count]) => Number(count)))
    for (const [, json] of output.matchAll(/^# marks: (.*)$/gm)) marks.push(JSON.parse(json))
    if (counts.failed === 0) continue
    target.replay = replayCommand([target.file.name], { ...process.env, ...env })
    console.log(`FAILED ${target.file.name}\n${failureExcerpt(output)}\nreplay: ${target.replay}`)
  }
}

/** Returns the number of faults that were never judged. */
async function printTally() {
  const { Tally } = await import('../test/sim/server/tally.ts')
  const tally = new Tally()
  for (const ofRun of marks) tally.add(ofRun, true)
  console.log(tally.render())
  return tally.neglected.length
}

/** Returns the file that is furthest behind its share of the time. */
function next() {
  const isOpen = ({ replay }) => replay === undefined
  const spent = ({ seconds, runs, running }) => seconds + running * (runs === 0 ? 10 : seconds / runs)
  const least = (items, cost) => items.toSorted((a, b) => cost(a) - cost(b))[0]
  const group = least(
    groups.filter(({ targets }) => targets.some(isOpen)),
    ({ name, targets }) => targets.reduce((total, target) => total + spent(target), 0) / WEIGHTS[name],
  )
  return group && least(group.targets.filter(isOpen), spent)
}

function sum(targets, field) {
  return targets.reduce((total, target) => total + target[field], 0)
}

/** Reports whether the file reads the seed, itself or in the test support that it imports. */
function takesSeed({ name }) {
  const names = new Set([name])
  for (const each of names) {
    if (USES_SEED.test(textOf(each))) return true
    for (const imported of importsOf(each)) if (imported.startsWith('test/') && imported !== SEEDS) names.add(imported)
  }
  return false
}
