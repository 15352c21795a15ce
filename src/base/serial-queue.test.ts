import t from 'tap'
import { rejects } from '#support/match.ts'
import { SerialQueue } from './serial-queue.ts'

t.test('runs a job only after the one before it has ended, also if that failed', async (t) => {
  const queue = new SerialQueue()
  const seen: string[] = []
  const failed = queue.run(async () => {
    await new Promise(setImmediate)
    seen.push('first')
    throw new Error('full')
  })
  const idle = queue.idle().then(() => [...seen])
  const second = queue.run(() => seen.push('second'))
  await rejects(t, failed, /full/)
  t.same(await idle, ['first'])
  t.equal(await second, 2)
})
