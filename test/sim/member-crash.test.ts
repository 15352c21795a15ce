// Runs a single member through crashes, restarts and recoveries that crash too (test/sim/member/world.ts).
import t from 'tap'
import { hasFixedSeeds, runSeed, seedsToRun } from '#src/base/testing.js'
import { BUGS } from './member/bugs.js'
import { type Counts, World } from './member/world.js'

t.setTimeout(0)

const FIXED = 60
/** Number of seeds within which each planted bug must be found. */
const BUG_SEEDS = 60

const replayWith = (seed: number): string =>
  `replay with its trace: SEED=${seed} node dist-test/test/sim/member-crash.test.js`

t.test('every acknowledged write survives, every read agrees with the log, nothing is half applied', async (t) => {
  const seeds = seedsToRun(FIXED)
  const totals: Partial<Counts> = {}
  const problems: string[] = []
  for (const seed of seeds) {
    const { problem, trace, counts } = await new World(seed).run()
    if (problem !== undefined && seed === runSeed()) t.comment(trace)
    if (problem !== undefined) problems.push(`seed ${seed}: ${problem}\n${replayWith(seed)}`)
    for (const [name, count] of Object.entries(counts) as [keyof Counts, number][]) {
      totals[name] = (totals[name] ?? 0) + count
    }
    if (problems.length > 2) break
  }
  t.same(problems, [])
  t.comment(`note: ${seeds.length} seeds, ${JSON.stringify(totals)}`)
  if (hasFixedSeeds()) for (const [name, count] of Object.entries(totals)) t.ok(count > FIXED / 30, `${name}: ${count}`)
})

t.test('a run depends only on its seed', async (t) => {
  for (const seed of [3, 14, 15, 92]) {
    const runs = [await new World(seed).run(), await new World(seed).run()]
    t.ok(runs[0]!.trace.length > 1000)
    t.equal(runs[0]!.trace, runs[1]!.trace, `seed ${seed}`)
  }
})

t.test('finds planted bugs', async (t) => {
  for (const [name, plants] of Object.entries(BUGS)) {
    let found: string | undefined
    let seed = 0
    while (found === undefined && seed < BUG_SEEDS) found = (await new World(++seed, plants).run()).problem
    t.ok(found, `${name}: seed ${seed}, ${found?.split('\n')[0]?.slice(0, 120)}`)
    t.notMatch(found, /TypeError|ReferenceError/, 'the planted bug still fits the code')
  }
})
