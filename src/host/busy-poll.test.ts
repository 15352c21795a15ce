import t from 'tap'
import { until } from '#support/base.ts'
import { FAR_MS } from '#support/env.ts'
import { LoopBusyPoll } from './busy-poll.ts'

/** Waits with a timer: an immediate would look like polling. */
const nextTurn = (): Promise<void> => new Promise((resolve) => setTimeout(resolve, 1))

/** With a pending immediate the loop polls for I/O without blocking. */
const isPolling = (): boolean => process.getActiveResourcesInfo().includes('Immediate')

/** Reports whether the loop polls in each of the next turns. */
const keepsPolling = async (): Promise<boolean> => {
  for (let turn = 0; turn < 20; turn++) {
    await nextTurn()
    if (!isPolling()) return false
  }
  return true
}

t.test('the loop polls until `end`, or until the limit', async (t) => {
  const poll = new LoopBusyPoll()
  await until(() => !isPolling())
  poll.begin(FAR_MS)
  poll.begin(FAR_MS)
  t.ok(await keepsPolling(), 'begun')
  poll.end()
  poll.end()
  await until(() => !isPolling())
  poll.begin(1)
  await until(() => !isPolling())
  poll.begin(FAR_MS)
  poll.end()
  poll.begin(FAR_MS)
  t.ok(await keepsPolling(), 'ended and begun in one turn')
  poll.end()
})
