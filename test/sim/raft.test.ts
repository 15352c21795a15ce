// Tests the raft simulator itself: a run depends only on its seed, tracing does not change it, and a failure is reduced
// to a smaller one.
//
// Runs: computing
import t from 'tap'
import { failureReport, shrink, simulate } from './raft/simulate.ts'
import { World } from './raft/world.ts'

const STEPS = 1500

t.test('different seeds give different runs', async (t) => {
  t.not(simulate(1, STEPS).world.traceHash, simulate(2, STEPS).world.traceHash)
})

t.test('tracing a run does not change it', async (t) => {
  const lines: string[] = []
  const watched = simulate(7, STEPS, {}, (line) => lines.push(line)).world
  t.equal(watched.traceHash, simulate(7, STEPS).world.traceHash)
  t.ok(lines.length > 100)
})

t.test('an error in the simulator itself fails the run', async (t) => {
  const { error } = simulate(1, STEPS, {
    beforeEvent: () => {
      throw new Error('broken hook')
    },
  })
  t.match(error, /broken hook/)
  t.doesNotThrow(() => new World(1))
})

t.test('shrinks a failing seed to a smaller run that fails', async (t) => {
  const hooks = { acknowledgeEarly: true }
  const { error } = simulate(3, STEPS, hooks)
  t.match(error, /Violation/)
  const { steps, options } = shrink(3, STEPS, hooks)
  t.ok(steps < STEPS, `${steps} steps`)
  t.equal(options.partitions, 0)
  t.match(simulate(3, steps, { ...hooks, options }).error, /Violation/)
})

t.test('a report has the seed, the replay command, the options and the last events', async (t) => {
  const report = failureReport(5, 400, new Error('as an example'))
  t.match(report, /as an example/)
  t.match(report, /npm run sim -- --raft --seed 5 --steps 400/)
  t.match(report, /"electionTicks"/)
  t.ok(report.split('\n').length > 100)
})
