// The CPU time of each test file, as last recorded with `--record`. It orders a run, and bounds `npm run check`.
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const FILE = join(import.meta.dirname, 'cpu-seconds.json')
const recorded = JSON.parse(readFileSync(FILE, 'utf8'))

/** Returns the seconds of a file. A new file gets those that are usual for its kind. */
export const costOf = ({ name, suite }) => recorded[name] ?? (suite === 'unit' ? 0.5 : 8)

/** Replaces the seconds of these files, and forgets files that are gone. Noise leaves a figure as it is. */
export function recordCosts(results) {
  const costs = { ...recorded }
  for (const { name, cpuSeconds } of results) {
    const isSame = Math.abs(cpuSeconds - costs[name]) < 0.2 + costs[name] / 5
    if (cpuSeconds >= 0 && !isSame) costs[name] = Number(cpuSeconds.toFixed(1))
  }
  const kept = Object.keys(costs).filter((name) => existsSync(join(import.meta.dirname, '../..', name)))
  writeFileSync(FILE, `${JSON.stringify(costs, kept.sort(), 2)}\n`)
}
