import { setImmediate as turn } from 'node:timers/promises'
import t from 'tap'
import { rejects } from '#support/match.js'
import { BoundedJobQueue } from './bounded-job-queue.js'

t.test('the producer waits at the limit, and goes on as soon as there is room', async (t) => {
  const backlog = new BoundedJobQueue(25)
  const ends: (() => void)[] = []
  let added = 0
  const producing = (async () => {
    for (; added < 5; added++) await backlog.add(10, () => new Promise((resolve) => ends.push(resolve)))
  })()
  for (const [i, expected] of [2, 3, 4, 5, 5].entries()) {
    await turn()
    t.same([added, ends.length], [expected, i + 1], 'one job runs at a time')
    ends[i]!()
  }
  await producing
  await backlog.drain()
})

t.test('a failed job is the last one, and wakes the producer', async (t) => {
  const backlog = new BoundedJobQueue(10)
  const error = new Error('refused')
  let hasRun = false
  await backlog.add(10, () => turn().then(() => Promise.reject(error)))
  await rejects(
    t,
    backlog.add(100, async () => void (hasRun = true)),
    error,
  )
  await rejects(t, backlog.drain(), error)
  t.same([hasRun, backlog.failed.reason], [false, error])
})
