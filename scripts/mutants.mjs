// Measures the simulated cluster by the one-line bugs that it finds (docs/internals/simulation.md#mutants).
//
//   npm run mutants -- --seed 1 --count 50    draws mutants of core/, member/ and storage/wal/, and tries each
//   --seconds 60                              CPU time for each; the run that is under way then ends
//   --mutant NAME                             tries this one instead; may be repeated
//   --list                                    only prints what the seed draws
//
// The seed is also that of the first scenario. The exit code is 1 if a scenario fails without its mutant.
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { copyBuild, plant } from './mutants/plant.mjs'
import { findMutant, mutantsOf, sources } from './mutants/sites.mjs'
import { build } from './test/build.mjs'
import { root } from './test/suites.mjs'

/** CPU time beyond its share after which a trial counts as endless. A run that waits for liveness is long too. */
const OVERTIME_SECONDS = 90

const { values } = parseArgs({
  options: {
    seed: { type: 'string', default: '1' },
    count: { type: 'string', default: '10' },
    seconds: { type: 'string', default: '60' },
    mutant: { type: 'string', multiple: true },
    list: { type: 'boolean' },
  },
})
const [seed, count, seconds] = [values.seed, values.count, values.seconds].map(Number)
if (![seed, count, seconds].every((value) => Number.isSafeInteger(value) && value >= 0))
  refuse('--seed, --count and --seconds take whole numbers')

build()
const mutants = values.mutant?.map((name) => findMutant(name) ?? refuse(`no such mutant: ${name}`)) ?? (await draw())
const verdicts = new Map()
const copy = values.list ? undefined : copyBuild()
for (const { name, code } of mutants) {
  console.log(`${name}  ${code.replace(/\s+/g, ' ').slice(0, 100)}`)
  if (values.list) continue
  const restore = plant(findMutant(name), copy)
  const last = trial()
  restore()
  verdicts.set(last.verdict, (verdicts.get(last.verdict) ?? 0) + 1)
  const time = last.seconds === undefined ? '' : ` and ${last.seconds.toFixed(0)} CPU seconds`
  console.log(`  ${last.verdict}, after ${last.seed - seed + 1} seeds${time}`)
  if (last.violation === undefined)
    console.log(`  npm run mutants -- --seed ${seed} --seconds ${seconds} --mutant ${name}`)
  else
    console.log(
      `  ${last.violation.split('\n')[0].slice(0, 200)}\n  npm run sim -- --seed ${last.seed} --mutant ${name}`,
    )
}
console.log([...verdicts].map(([verdict, times]) => `${times} ${verdict}`).join(', '))
process.exit(verdicts.has('fails without it') ? 1 : 0)

async function draw() {
  const { seededRandom } = await import('../dist-test/test/support/unit/base.js')
  const [random, all] = [seededRandom(seed), sources().flatMap(mutantsOf)]
  const length = Math.min(count, all.length)
  console.log(`${length} of ${all.length} mutants`)
  return Array.from({ length }, () => all.splice(random.below(all.length), 1)[0])
}

/** Returns the last report of the trial. The shell's limit ends a mutant that loops, however busy the machine is. */
function trial() {
  const program = [process.execPath, join(root, 'scripts/mutants/trial.mjs'), copy, seed, seconds].map(String)
  const limited = `ulimit -c 0; ulimit -t ${seconds + OVERTIME_SECONDS}; exec "$@"`
  const { stdout, stderr, status, signal } = spawnSync('sh', ['-c', limited, 'sh', ...program], { encoding: 'utf8' })
  const line = stdout.split('\n').findLast((each) => each.startsWith('{"seed"'))
  if (line === undefined) refuse(`the trial did not start: ${stderr}`)
  return {
    verdict: 'ends the simulator',
    ...(status !== 0 && { violation: signal ?? stderr.trim() }),
    ...JSON.parse(line),
  }
}

function refuse(text) {
  console.error(text)
  process.exit(2)
}
