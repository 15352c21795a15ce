// Runs drawn scenarios with one mutant until one fails or the CPU time is used: trial.mjs BUILD FIRST_SEED SECONDS.
// It prints a line of JSON before each run and one with the verdict, so the last line also explains a crash.
import { writeSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { switchOn } from './plant.mjs'

const [copy, first, seconds] = process.argv.slice(2)
const state = switchOn()
const cpuSeconds = () => (process.cpuUsage().user + process.cpuUsage().system) / 1e6
const tell = (fields) => writeSync(1, `${JSON.stringify({ ...fields, seconds: fields.verdict && cpuSeconds() })}\n`)
tell({ seed: Number(first) })
const { simulate } = await import(pathToFileURL(`${copy}/dist-test/test/sim/server/simulate.js`))

let seed = Number(first)
for (; ; seed++) {
  tell({ seed })
  const [violation] = (await simulate(seed)).violations
  if (violation !== undefined) {
    state.isOn = false
    const [own] = (await simulate(seed)).violations
    tell({ seed, verdict: own === undefined ? 'found' : 'fails without it', violation: own ?? violation })
    break
  }
  if (cpuSeconds() < Number(seconds)) continue
  tell({ seed, verdict: state.hasRun ? 'survived' : 'never run' })
  break
}
process.exit(0)
