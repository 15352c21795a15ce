import t from 'tap'
import { seededRandom } from '#support/base.js'
import { finish, SliceRunner, sortSteps, type Steps } from './slices.js'
import { HandClock, quickClock } from '#support/env.js'

function* count(to: number, log: string[] = [], name = ''): Steps<number> {
  for (let i = 0; i < to; i++) {
    log.push(name)
    yield
  }
  return to
}

function* failing(after: number): Steps<number> {
  yield* count(after)
  throw new Error('broken')
}

const manualClock = (lookMs: number): HandClock => {
  const clock = quickClock()
  clock.turns = 'hand'
  clock.lookMs = lookMs
  return clock
}

t.test('finishes short work before `run` returns', async (t) => {
  const runner = new SliceRunner(manualClock(0), () => t.fail())
  let result = 0
  runner.run(count(1000), (got) => (result = got))
  t.equal(result, 1000)
  t.equal(finish(count(7)), 7)
})

/** Takes `stepMs` for each letter of `name` that it logs. */
function* timed(clock: HandClock, steps: number, stepMs: number, log: string[], name: string): Steps<void> {
  for (let i = 0; i < steps; i++) {
    if (i > 0) yield
    clock.skip(stepMs)
    log.push(name)
  }
}

const turnsOf = async (clock: HandClock, runner: SliceRunner, log: string[]): Promise<string> => {
  while (runner.waiting > 0) {
    log.push('|')
    await clock.turn()
  }
  return log.join('')
}

t.test('long work takes turns in rotation, one slice per turn', async (t) => {
  const clock = manualClock(0)
  const runner = new SliceRunner(clock, () => t.fail())
  const log: string[] = []
  for (const name of 'ab') runner.run(timed(clock, 6, 3, log, name), () => log.push('.'))
  t.equal(await turnsOf(clock, runner, log), 'aab|aa|bb|aa.|bb|b.')
})

t.test('tasks that start in one turn share one slice', async (t) => {
  const clock = manualClock(0)
  const runner = new SliceRunner(clock, () => t.fail())
  const log: string[] = []
  for (const name of 'abc') runner.run(timed(clock, 4, 1, log, name), () => undefined)
  runner.runLong(timed(clock, 1, 1, log, 'd'), () => undefined)
  t.equal(log.join(''), 'aaaabc')
})

t.test('a short task that has waited goes before all long ones', async (t) => {
  const clock = manualClock(0)
  const runner = new SliceRunner(clock, () => t.fail())
  const log: string[] = []
  for (const name of 'abc') runner.runLong(timed(clock, 2, 5, log, name), () => undefined)
  function* fetching(): Steps<void> {
    yield Promise.resolve()
    log.push('s')
  }
  runner.run(fetching(), () => undefined)
  t.equal(await turnsOf(clock, runner, log), 'a|sa|b|c|b|c')
})

t.test(
  'an error reaches the caller in the first slice, later the owner or the promise, and stops no other task',
  async (t) => {
    const clock = manualClock(3)
    const failures: unknown[] = []
    const runner = new SliceRunner(clock, (error) => failures.push(error))
    t.throws(() => runner.run(failing(0), () => t.fail()), /broken/)
    runner.run(failing(5), () => t.fail())
    const promise = runner.runAsync(failing(5))
    const fine = runner.runAsync(count(9))
    const settled = Promise.allSettled([promise, fine])
    while (await clock.turn());
    t.match(await settled, [{ status: 'rejected' }, { status: 'fulfilled', value: 9 }])
    t.match(failures, [{ message: 'broken' }])
    await t.rejects(runner.runAsync(failing(0)), /broken/)
  },
)

t.test('sorts any length in steps', async (t) => {
  const random = seededRandom()
  for (const length of [0, 1, 5, 4096, 4097, 20_000, 33_333]) {
    const weights = Array.from({ length }, () => random.below(1000))
    const compare = (a: number, b: number): number => weights[a]! - weights[b]! || a - b
    const steps = sortSteps(Uint32Array.from(weights.keys()), compare)
    let pauses = 0
    let step = steps.next()
    for (; step.done !== true; step = steps.next()) pauses++
    t.same([...step.value], [...weights.keys()].sort(compare), `${length} positions`)
    t.ok(pauses >= Math.floor(length / 4096), `${pauses} pauses`)
  }
})
