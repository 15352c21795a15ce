import { setImmediate as turn } from 'node:timers/promises'
import t from 'tap'
import { rejects } from '#support/match.ts'
import { BoundedJobQueue } from './bounded-job-queue.ts'

t.test('the producer waits at the limit, and goes on as soon as there is room', async (t) => {
  const queue = new BoundedJobQueue(25)
  const ends: (() => void)[] = []
  let added = 0
  const producing = (async () => {
    for (; added < 5; added++) await queue.add(10, () => new Promise((resolve) => ends.push(resolve)))
  })()
  for (const [i, expected] of [2, 3, 4, 5, 5].entries()) {
    await turn()
    t.same([added, ends.length], [expected, i + 1], 'one job runs at a time')
    ends[i]!()
  }
  await producing
  await queue.drain()
})

t.test('a failed job is the last one, and wakes the producer', async (t) => {
  const queue = new BoundedJobQueue(10)
  const error = new Error('refused')
  let hasRun = false
  await queue.add(10, () => turn().then(() => Promise.reject(error)))
  await rejects(
    t,
    queue.add(100, async () => void (hasRun = true)),
    error,
  )
  await rejects(t, queue.drain(), error)
  t.same([hasRun, queue.failed.reason], [false, error])
})
