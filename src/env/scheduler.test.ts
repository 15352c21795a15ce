import t from 'tap'
import { HandClock } from '#support/env.ts'
import { matches } from '#support/match.ts'
import { CONNECT_BUDGET_MS, type Priority, REQUEST_BUDGET_MS, type Steps, TURN_MS, schedulerOf } from './scheduler.ts'

const STEP_MS = 0.125

function setUp() {
  const clock = new HandClock()
  const scheduler = schedulerOf(clock)
  /** Time taken, by the name of the work. */
  const spent: Record<string, number> = {}
  const work = (name: string, ms = STEP_MS): void => {
    clock.skip(ms)
    spent[name] = (spent[name] ?? 0) + ms
  }
  function* steps(name: string, count = Infinity, ms = STEP_MS): Steps<string> {
    for (let i = 0; i < count; i++) {
      if (i > 0) yield
      work(name, ms)
    }
    return name
  }
  const endless = (priority: Priority, name: string = priority, isUrgent = false): void =>
    scheduler.queue(priority, { isUrgent: () => isUrgent }).run(steps(name))
  /** A loop that works until its deadline. */
  const loop = (name: string): void => {
    const deadlineMs = scheduler.deadline()
    do work(name)
    while (scheduler.hasTime(deadlineMs))
  }
  /** Runs turns that begin with `arrive`. Returns the longest one, and the shares of their time in percent. */
  const measure = async (arrive = (): void => undefined) => {
    await clock.turn()
    for (const name of Object.keys(spent)) spent[name] = 0
    const startedMs = clock.monotonicMs()
    let longestMs = 0
    for (let i = 0; i < 100; i++) {
      const beforeMs = clock.monotonicMs()
      arrive()
      await clock.turn()
      longestMs = Math.max(longestMs, clock.monotonicMs() - beforeMs)
    }
    return { longestMs, share: (name: string) => (100 * spent[name]!) / (clock.monotonicMs() - startedMs) }
  }
  return { clock, scheduler, spent, work, steps, endless, loop, measure }
}

t.test('small work ends before `run` returns, and asks for a callback only when it has added up', async (t) => {
  const { clock, scheduler, steps } = setUp()
  const tasks = scheduler.queue('large')
  let [done, callbacks] = [0, 0]
  for (let i = 0; i < 1000; i++) {
    tasks.run(steps('get', 1), () => done++)
    if (done <= i) t.fail('not at once')
    if (await clock.turn()) callbacks++
    clock.skip(10)
  }
  t.ok(callbacks <= (1000 * STEP_MS) / (REQUEST_BUDGET_MS / 2), `${callbacks} callbacks`)
})

t.test('nested and successive loops share one deadline', async (t) => {
  const { clock, scheduler, work, loop } = setUp()
  const deadlineMs = scheduler.deadline()
  work('outer', 1)
  scheduler.hasTime(deadlineMs)
  loop('inner')
  t.notOk(scheduler.hasTime(deadlineMs))
  t.equal(clock.monotonicMs(), REQUEST_BUDGET_MS)
  loop('next')
  t.equal(clock.monotonicMs(), REQUEST_BUDGET_MS + STEP_MS)
  await clock.turn()
  t.equal(scheduler.leftMs, REQUEST_BUDGET_MS)
})

t.test('a turn with endless work of all kinds is bounded, and every queue has its share', async (t) => {
  const { scheduler, work, endless, loop, measure } = setUp()
  const names = ['apply', 'output', 'list', 'watch', 'compaction', 'snapshot']
  for (const name of ['apply', 'output']) endless('request', name)
  endless('large', 'list')
  endless('large', 'watch', true)
  endless('background', 'compaction')
  void (async () => {
    for (;;) {
      await scheduler.pause('background')
      work('snapshot')
    }
  })()
  const { longestMs, share } = await measure(() => loop('input'))
  t.ok(longestMs <= TURN_MS + names.length * STEP_MS, `${longestMs} ms`)
  for (const name of names) t.ok(share(name) > 6, `${name}: ${share(name)} %`)
  t.ok(share('watch') > 2.5 * share('list'), 'an urgent queue gets more')
})

for (const [priority, isUrgent, percent] of [
  ['large', false, 50],
  ['background', false, 25],
  ['background', true, 50],
] as const) {
  t.test(`${priority} work${isUrgent ? ' that is urgent' : ''} gets ${percent} % under full load`, async (t) => {
    const { scheduler, spent, endless, loop, measure } = setUp()
    endless('request')
    endless(priority, priority, isUrgent)
    const { share } = await measure(() => loop('input'))
    t.ok(Math.abs(share(priority) - percent) < 2, `${share(priority)} %`)
    t.ok(Math.abs(scheduler.spentMs[priority] - spent[priority]!) < TURN_MS, 'and is counted')
  })
}

t.test('requests that overrun the turn leave the others their half of it', async (t) => {
  const { scheduler, spent, work, endless, measure } = setUp()
  endless('large')
  endless('background')
  await measure(() => {
    const deadlineMs = scheduler.deadline()
    work('input', 100)
    scheduler.hasTime(deadlineMs)
  })
  t.ok(spent.large! > 400 && spent.background! > 300, JSON.stringify(spent))
})

t.test('turns stay short while there are few requests', async (t) => {
  const { endless, measure } = setUp()
  endless('background')
  t.equal((await measure()).longestMs, STEP_MS)
  endless('large')
  t.ok((await measure()).longestMs < 3)
})

t.test('async work gets its share, in rotation, and is counted', async (t) => {
  const { scheduler, spent, work, endless, loop, measure } = setUp()
  endless('request')
  const run = async (name: string): Promise<void> => {
    for (;;) {
      await scheduler.pause('background')
      work(name)
    }
  }
  for (const name of 'ab') void run(name)
  const { share } = await measure(() => loop('input'))
  for (const name of 'ab') t.ok(Math.abs(share(name) - 12.5) < 2, `${share(name)} %`)
  t.ok(Math.abs(scheduler.spentMs.background / (spent.a! + spent.b!) - 1) < 0.1)
})

t.test('many tasks of one queue delay neither other queues nor a small response', async (t) => {
  const { clock, scheduler, spent, steps, work } = setUp()
  const reads = scheduler.queue('large')
  for (let i = 0; i < 500; i++) reads.runLong(steps('list'), () => undefined)
  scheduler.queue('large').soon(() => work('output'))
  function* fetching(): Steps<void> {
    yield Promise.resolve()
    work('get')
  }
  reads.run(fetching())
  await clock.turn()
  t.same([spent.output, spent.get], [STEP_MS, STEP_MS])
})

t.test('a task that adds itself again runs once in each turn, even if no time passes', async (t) => {
  const { clock, scheduler } = setUp()
  const tasks = scheduler.queue('request')
  let runs = 0
  const again = (): void => {
    runs++
    tasks.soon(again)
  }
  tasks.soon(again)
  for (let i = 0; i < 3; i++) await clock.turn()
  t.equal(runs, 3)
})

t.test('an error reaches the caller at first, later the owner or the promise, and stops no other task', async (t) => {
  const { clock, scheduler, steps } = setUp()
  function* failing(after: number): Steps<void> {
    yield* steps('failing', after, 3)
    throw new Error('broken')
  }
  const failures: unknown[] = []
  const tasks = scheduler.queue('large', { onFailure: (error) => failures.push(error) })
  t.throws(() => tasks.run(failing(0), () => t.fail()), /broken/)
  tasks.run(failing(5), () => t.fail())
  const settled = Promise.allSettled([tasks.runAsync(failing(5)), tasks.runAsync(steps('fine', 9, 3))])
  await clock.settle()
  matches(t, await settled, [{ status: 'rejected' }, { status: 'fulfilled', value: 'fine' }])
  matches(t, failures, [{ message: 'broken' }])
  await t.rejects(tasks.runAsync(failing(0)), /broken/)

  scheduler.queue('request').add(failing(0))
  const later = tasks.runAsync(steps('later', 9, 3))
  await t.rejects(clock.turn(), /broken/, 'without an owner it is uncaught')
  await clock.settle()
  t.same([await later, tasks.size], ['later', 0])
})

t.test('steps that wait leave the rotation, get the rejection, and keep their queue from being idle', async (t) => {
  const { clock, scheduler } = setUp()
  const tasks = scheduler.queue('large')
  let settle = (): void => undefined
  function* waiting(promise: Promise<void>): Steps<string> {
    try {
      yield promise
      return 'done'
    } catch (error) {
      return String(error)
    }
  }
  const results: string[] = []
  tasks.run(waiting(new Promise((resolve) => (settle = resolve))), (result) => results.push(result))
  tasks.run(waiting(Promise.reject(new Error('disk'))), (result) => results.push(result))
  void tasks.idle().then(() => results.push('idle'))
  await clock.settle()
  t.same(results, ['Error: disk'])
  settle()
  await clock.settle()
  t.same(results, ['Error: disk', 'done', 'idle'])
})

t.test('a busy loop polls again for each new connection, and its work still has every turn', async (t) => {
  const { clock, scheduler, spent, work, endless } = setUp()
  for (const priority of ['request', 'large'] as const) endless(priority)
  let [servedMs, gapMs] = [clock.monotonicMs(), 0]
  for (let i = 0; i < 1000; i++) {
    const before = spent['request']
    work('accept')
    scheduler.onAccepted()
    await clock.turn()
    gapMs = Math.max(gapMs, clock.monotonicMs() - servedMs)
    if (spent['request'] !== before) servedMs = clock.monotonicMs()
  }
  t.ok(spent['accept']! > clock.monotonicMs() / 4, 'accepting has its share')
  t.ok(gapMs <= CONNECT_BUDGET_MS + TURN_MS + 4 * STEP_MS, `${gapMs} ms between turns`)
})

t.test('a queue of requests keeps its part of the turn behind one that always overruns', async (t) => {
  const { scheduler, spent, steps, endless, measure } = setUp()
  scheduler.queue('request').run(steps('input', Infinity, 2 * REQUEST_BUDGET_MS))
  endless('request', 'apply')
  await measure()
  t.equal(spent.apply, (100 * REQUEST_BUDGET_MS) / 2)
})
