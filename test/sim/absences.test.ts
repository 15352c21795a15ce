// Members return to nearly full disks and to a reached quota (server/absences.ts).
//
// Runs: long, computing
import { seedsToRun } from '#support/base.js'
import { ABSENCES, playAbsence } from './server/absences.js'

const results = new Map<string, readonly string[]>()
for (const seed of seedsToRun(3))
  for (const name of Object.keys(ABSENCES) as (keyof typeof ABSENCES)[])
    results.set(`${name}, seed ${seed}`, await playAbsence(name, seed))

// Loaded last, as in server.test.ts.
const { default: t } = await import('tap')
for (const [name, failures] of results) t.same(failures, [], name)
