// Runs seeds on a copy with planted mutants, as its parent asks: trial.mjs COPY [MUTANT_THAT_ACTS_WHILE_LOADING].
import { pathToFileURL } from 'node:url'
import { Worker } from 'node:worker_threads'
import { switchOn } from './plant.mjs'

/** CPU time after which one run counts as endless. A run that waits for liveness is long too. */
const RUN_SECONDS_MAX = 90

// A thread ends a mutant that loops. It counts CPU time, so the load of the machine does not matter.
const watchdog = new Worker(
  `const seconds = () => process.cpuUsage().user / 1e6
  let limit = ${RUN_SECONDS_MAX}
  require('node:worker_threads').parentPort.on('message', (more) => (limit = seconds() + more))
  setInterval(() => seconds() > limit && process.kill(process.pid, 'SIGKILL'), 500)`,
  { eval: true },
)

const [copy, ...early] = process.argv.slice(2)
const loaded = switchOn(early.map(Number))
const { simulate } = await import(pathToFileURL(`${copy}/test/sim/server/simulate.ts`))
const seconds = () => (process.cpuUsage().user + process.cpuUsage().system) / 1e6

process.on('disconnect', () => process.exit(0))
process.on('message', async ({ seed, ids, isHasty }) => {
  watchdog.postMessage(isHasty ? RUN_SECONDS_MAX / 3 : RUN_SECONDS_MAX)
  const [reached, before] = [switchOn(ids), seconds()]
  const { violations } = await simulate(seed, { recoveryMs: isHasty ? 110_000 : undefined })
  process.send({ violation: violations[0], reached: reached(), seconds: seconds() - before })
})
process.send({ reached: loaded(), seconds: seconds() })
