import t from 'tap'
import { LoopBusyPoll } from './busy-poll.js'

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
  await nextTurn()
  t.notOk(isPolling(), 'at first the loop sleeps')
  poll.begin(60_000)
  poll.begin(60_000)
  t.ok(await keepsPolling(), 'begun')
  poll.end()
  poll.end()
  await nextTurn()
  t.notOk(isPolling(), 'ended')
  poll.begin(1)
  t.notOk(await keepsPolling(), 'the limit is over')
  poll.begin(60_000)
  poll.end()
  poll.begin(60_000)
  t.ok(await keepsPolling(), 'ended and begun in one turn')
  poll.end()
})
