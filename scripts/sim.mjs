// Replays the simulated cluster of real servers (test/sim/server/), or with --raft that of consensus alone.
//
//   npm run sim -- --seed 7                  one seed, with its timeline
//   npm run sim -- --seed 1 --count 500      many seeds: failures, and the counts of rare paths and of faults
//   --verbose                                every call and log line in the timeline
//   --bug NAME                               plants a bug (test/sim/server/bugs.ts)
//   --mutant NAME                            plants a mutant (scripts/mutants.mjs)
//   --coverage                               lists the lines of core/, member/ and storage/wal/ that no seed ran
//   --options '{"members":1}'                overrides what the seed draws (test/sim/server/scenario.ts)
//   --options '{"hasWitness":true}'          draws pairs with a witness
//
//   --raft --options '{"crashes":0}'         overrides what the seed draws (test/sim/raft/options.ts)
//   --raft --steps N                         events before the faults end (5000, as in the tests)
import { enableCompileCache } from 'node:module'
import { pathToFileURL } from 'node:url'
import { parseArgs } from 'node:util'
import { measureCoverage } from './mutants/gaps.mjs'
import { copySources, plant, switchOn } from './mutants/plant.mjs'
import { findMutant } from './mutants/sites.mjs'
import { NODE_COMPILE_CACHE } from './test/run-files.mjs'
import { root } from './test/suites.mjs'

const { values } = parseArgs({
  options: {
    seed: { type: 'string', default: '1' },
    count: { type: 'string', default: '1' },
    verbose: { type: 'boolean' },
    bug: { type: 'string' },
    mutant: { type: 'string' },
    coverage: { type: 'boolean' },
    raft: { type: 'boolean' },
    options: { type: 'string' },
    steps: { type: 'string', default: '5000' },
  },
})
const [first, count, steps] = [values.seed, values.count, values.steps].map(Number)
if (![first, count, steps].every((value) => Number.isSafeInteger(value) && value >= 0))
  refuse('--seed, --count and --steps take whole numbers')
const seeds = Array.from({ length: count }, (_, i) => first + i)
if (values.coverage && values.mutant !== undefined) refuse('--coverage measures the product without --mutant')

// Code from a cache has no counters for its blocks.
if (!values.coverage) enableCompileCache(NODE_COMPILE_CACHE)
const tree = values.mutant === undefined ? root : copySources()
const load = (path) => import(pathToFileURL(`${tree}/test/sim/${path}`))
if (values.mutant !== undefined) {
  plant([findMutant(values.mutant) ?? refuse(`no such mutant: ${values.mutant}`)], tree)
  switchOn([0])
}
const withMutant = values.mutant === undefined ? '' : ` --mutant ${values.mutant}`
const printGaps = values.coverage ? await measureCoverage() : undefined
const failures = await (values.raft ? runRaft() : runServers())
await printGaps?.()
console.log(`${failures} of ${count} seeds failed`)
process.exit(failures === 0 ? process.exitCode : 1)

async function runServers() {
  const { BUGS } = await load('server/bugs.ts')
  const { RARE_PATHS, Sweep, replayCommand } = await load('server/simulate.ts')
  const { bug, verbose } = values
  if (bug !== undefined && !(bug in BUGS)) refuse(`--bug takes one of: ${Object.keys(BUGS).join(', ')}`)
  const print = (line, kind) => (kind === 'event' || verbose) && console.log(line)
  const scenario = values.options && JSON.parse(values.options)
  const options = { bug, scenario, ...(count === 1 && { print }) }
  const sweep = new Sweep()
  const { failed, reached, tally } = sweep
  for (const seed of seeds) {
    const { violations, traceHash } = await sweep.run(seed, options)
    if (count === 1) console.log(`trace hash ${traceHash}`)
    else if (violations.length > 0) console.log(`${replayCommand(seed, options)}${withMutant}\n  ${violations[0]}`)
  }
  if (count === 1) return failed.length
  const paths = { ...RARE_PATHS, ...(scenario?.hasWitness && (await load('server/witness.ts')).WITNESS_PATHS) }
  for (const name of Object.keys(paths)) console.log(`${String(reached.get(name) ?? 0).padStart(8)}  ${name}`)
  console.log(tally.render())
  if (tally.neglected.length > 0) process.exitCode = 1
  const { user, system } = process.cpuUsage()
  console.log(`${((count * 60e6) / (user + system)).toFixed(1)} seeds per CPU minute`)
  return failed.length
}

async function runRaft() {
  const { replayCommand, simulate } = await load('raft/simulate.ts')
  const options = JSON.parse(values.options ?? '{}')
  return seeds.filter((seed) => {
    const { world, error } = simulate(seed, steps, { options }, count === 1 ? (line) => console.log(line) : undefined)
    if (count === 1) {
      for (const member of world.members.values()) {
        const { id, role, term, commit, applied, lastIndex } = member.node.status()
        console.log(
          `${id}: ${member.up ? role : 'down'} term=${term} commit=${commit} applied=${applied} last=${lastIndex}`,
        )
      }
      console.log(`trace hash ${world.traceHash.toString(16)}`)
    }
    if (error !== undefined)
      console.log(`${replayCommand(seed, steps, options)}${withMutant}: step ${world.steps}: ${error.stack ?? error}`)
    return error !== undefined
  }).length
}

function refuse(text) {
  console.error(text)
  process.exit(2)
}
