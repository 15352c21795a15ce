import * as bcrypt from '@node-rs/bcrypt'
import t from 'tap'
import { until } from '#support/base.ts'
import { HandClock } from '#support/env.ts'
import { silentLogger } from '../../env/index.ts'
import { MemoryBudget } from '../memory/memory-budget.ts'
import { HashThreads } from './hash-threads.ts'

const MIB = 2 ** 20

function setUp(processors: number) {
  const clock = new HandClock()
  const memory = new MemoryBudget(
    { memoryLimitBytes: undefined, maxRequestBytes: 1.5 * MIB, audit: undefined },
    { availableBytes: 256 * MIB, heapLimitBytes: 2 ** 32, source: 'cgroup', share: 1, residentBytes: () => 0 },
  )
  const spareBytes = (): number => memory.spareBytes
  const pool = { hash: async () => 'by the pool', verify: bcrypt.verify }
  const threads = new HashThreads(pool, { processors, clock, spareBytes, logger: silentLogger })
  memory.meterSpare(() => threads.heldBytes)
  return { clock, memory, threads }
}

t.test('waiting hashes get a thread for each processor, only one from the pool, until they are idle', async (t) => {
  const { clock, threads } = setUp(4)
  t.same([threads.threadsFor(3), threads.heldBytes], [2, 0])
  await until(() => threads.threadsFor(100) === 4)
  const hashes = await Promise.all(['a', 'b', 'c', 'd'].map((password) => threads.hash(password, 4)))
  t.equal(hashes.indexOf('by the pool'), 3)
  t.same(await Promise.all(hashes.slice(0, 3).map((hash) => threads.verify('b', hash))), [false, true, false])
  clock.tick(1000)
  await until(() => threads.heldBytes === 0)
  t.equal(threads.threadsFor(1), 2)
})

t.test('the pool takes over from a worker that fails', async (t) => {
  const { clock, threads } = setUp(2)
  threads.threadsFor(100)
  await until(() => clock.timers === 1)
  t.equal(await threads.hash('invalid cost', 99), 'by the pool')
  t.same([threads.threadsFor(100), threads.heldBytes], [2, 0])
})

t.test('one processor computes one hash at a time', async (t) => {
  const { threads } = setUp(1)
  t.same([threads.threadsFor(100), threads.heldBytes], [1, 0])
})

t.test('workers leave clients all their memory, and end when others need the rest', async (t) => {
  const { clock, memory, threads } = setUp(16)
  const { clients } = memory.accounts
  const clientBytes = clients.bytesMax
  // Each worker that has started has a timer.
  await until(() => threads.threadsFor(100) > 2 && threads.heldBytes === clock.timers * 10 * MIB)
  t.same([clients.fits(clientBytes), memory.hasRoomFor('watcher')], [true, true])
  t.equal(memory.heldBy('connections'), threads.heldBytes)
  memory.meter('key_index', () => memory.indexMax.bytes)
  await Promise.all(Array.from({ length: clock.timers }, () => threads.hash('a', 4)))
  await until(() => threads.heldBytes === 0)
  t.same([threads.threadsFor(100), threads.heldBytes], [2, 0])
})
