// Members return to nearly full disks and to a reached quota (server/absences.ts).
//
// Runs: computing
import { hasFixedSeeds, seedsToRun } from '#support/base.ts'
import { ABSENCES, playAbsence } from './server/absences.ts'

/** Together they draw both places of the log, and both round-trip times. */
const FIXED_SEEDS = [2, 3]

const results = new Map<string, readonly string[]>()
for (const seed of hasFixedSeeds() ? FIXED_SEEDS : seedsToRun(3))
  for (const name of Object.keys(ABSENCES) as (keyof typeof ABSENCES)[])
    results.set(`${name}, seed ${seed}`, await playAbsence(name, seed))

// Loaded last, as in server.test.ts.
const { default: t } = await import('tap')
for (const [name, failures] of results) t.same(failures, [], name)
