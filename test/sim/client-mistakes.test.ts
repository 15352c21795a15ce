// The client simulation finds each planted mistake, and names it.
//
// Runs: release, computing
import t from 'tap'
import { MISTAKES } from './client/mistakes.ts'
import { sweep } from './client/sweep.ts'

t.setTimeout(0)
const seeds = Array.from({ length: 500 }, (_, i) => i + 1)
const mistakes = Object.entries(MISTAKES)
const sweeps = await sweep(mistakes.map(([mistake]) => ({ seeds, mistake })))
for (const [i, [mistake, [, revealing]]] of mistakes.entries()) {
  const found = sweeps[i]!.violations.find((violation) => revealing.test(violation.replace(/^SEED=\d+: /, '')))
  t.ok(found, `${mistake}: ${found?.slice(0, 80) ?? `no violation matches ${String(revealing)}`}`)
}
