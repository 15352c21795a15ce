import * as bcrypt from '@node-rs/bcrypt'
import t from 'tap'
import { until } from '#support/base.js'
import { HandClock } from '#support/env.js'
import { WaitingRoom, silentLogger } from '../../env/index.js'
import { HashThreads } from './hash-threads.js'

function setUp(processors: number) {
  const [clock, room] = [new HandClock(), new WaitingRoom()]
  const pool = { hash: async () => 'by the pool', verify: bcrypt.verify }
  return { clock, room, threads: new HashThreads(pool, { processors, clock, room, logger: silentLogger }) }
}

t.test('waiting hashes get a thread for each processor, only one from the pool, until they are idle', async (t) => {
  const { clock, room, threads } = setUp(4)
  t.same([threads.threadsFor(3), room.heldBytes], [2, 0])
  await until(() => threads.threadsFor(100) === 4)
  const hashes = await Promise.all(['a', 'b', 'c', 'd'].map((password) => threads.hash(password, 4)))
  t.equal(hashes.indexOf('by the pool'), 3)
  t.same(await Promise.all(hashes.slice(0, 3).map((hash) => threads.verify('b', hash))), [false, true, false])
  clock.tick(1000)
  await until(() => room.heldBytes === 0)
  t.equal(threads.threadsFor(1), 2)
})

t.test('the pool takes over from a worker that fails', async (t) => {
  const { clock, room, threads } = setUp(2)
  threads.threadsFor(100)
  await until(() => clock.timers === 1)
  t.equal(await threads.hash('invalid cost', 99), 'by the pool')
  t.same([threads.threadsFor(100), room.heldBytes], [2, 0])
})

t.test('one processor computes one hash at a time', async (t) => {
  const { room, threads } = setUp(1)
  t.same([threads.threadsFor(100), room.heldBytes], [1, 0])
})
