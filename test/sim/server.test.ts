// Clusters of real servers under faults (docs/internals/simulation.md).
import { hasFixedSeeds, seedsToRun } from '#src/base/testing.js'
import { RARE_PATHS, simulate, sweep } from './server/simulate.js'

/** These reach the rare paths that the first seed misses. */
const RARE = [30, 48, 77, 123, 149, 191, 358]

const seeds = seedsToRun(1, RARE)
const traces = new Map<number, string>()
const { failed, reached } = await sweep(seeds, {}, (seed, { traceHash }) => traces.set(seed, traceHash))
const again = await simulate(seeds.at(-1)!)

// Loaded last: its hooks slow every promise down, and take the exceptions that simulated processes do not catch.
const { default: t } = await import('tap')
t.same(failed, [], `${seeds.length} seeds keep the guarantees`)
t.equal(again.traceHash, traces.get(seeds.at(-1)!), 'a seed repeats its run')
if (hasFixedSeeds())
  t.same(
    Object.keys(RARE_PATHS).filter((name) => !reached.has(name)),
    [],
    'every rare path is reached',
  )
