// The checks of the simulated cluster can fail: each of these runs has a fault of the product, and must report it.
import { type SimulateOptions, replayCommand, simulate } from './server/simulate.js'

const RUNS: readonly { seed: number; options: SimulateOptions; finding: RegExp }[] = [
  { seed: 25, options: { bug: 'a lock key is taken over without a write' }, finding: /^two holders/ },
  { seed: 110, options: { unmended: ['force beside a majority'] }, finding: /^lost write/ },
  { seed: 5, options: { unmended: ['full disk'] }, finding: /^exit: .*ENOSPC/ },
]

const found: string[] = []
for (const { seed, options } of RUNS) found.push((await simulate(seed, options)).violations[0] ?? 'nothing')

// Loaded last, as in server.test.ts.
const { default: t } = await import('tap')
for (const [i, { seed, options, finding }] of RUNS.entries()) t.match(found[i], finding, replayCommand(seed, options))
