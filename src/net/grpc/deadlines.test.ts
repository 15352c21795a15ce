import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { HandClock } from '#support/env.ts'
import { Deadline, Deadlines } from './deadlines.ts'
import { GRPC_LIMITS } from './limits.ts'

t.test('deadlines fire soon after their time, never early, and independently of each other', async (t) => {
  const random = seededRandom().below
  const clock = new HandClock()
  clock.skip(123_456.7)
  const wheel = new Deadlines(clock)
  const open = new Map<Deadline, number>()
  let ran = 0
  for (let round = 0; round < 3000; round++) {
    for (let n = random(4); n > 0; n--) {
      const atMs = clock.monotonicMs() + (random(10) === 0 ? random(60_000) : random(300))
      const deadline: Deadline = new Deadline(atMs, {
        onDeadline: () => {
          ran++
          if (!open.delete(deadline)) t.fail('ran twice, or after it was removed')
          if (clock.monotonicMs() < atMs) t.fail(`ran ${atMs - clock.monotonicMs()} ms early`)
          // Ending one call may remove the deadline of another.
          const [other] = open.keys()
          if (other !== undefined && random(4) === 0) {
            open.delete(other)
            wheel.remove(other)
          }
        },
      })
      open.set(deadline, atMs)
      wheel.add(deadline)
    }
    if (random(3) === 0) {
      const [oldest] = open.keys()
      if (oldest !== undefined) {
        open.delete(oldest)
        wheel.remove(oldest)
        wheel.remove(oldest)
      }
    }
    // A late loop runs the timer once for the whole time.
    clock.skip(random(50) === 0 ? random(30_000) : 10)
    clock.tick(0)
    for (const atMs of open.values()) {
      const lateMs = clock.monotonicMs() - atMs
      if (lateMs > 30) t.fail(`${lateMs} ms late`)
    }
    if (wheel.count !== open.size) t.fail('count')
  }
  t.ok(ran > 1000)
  clock.tick(100_000)
  clock.tick(10)
  t.equal(open.size, 0)
  t.equal(clock.timers, 0, 'without deadlines no timer runs')
})

t.test('many equal deadlines fire over several turns', async (t) => {
  const clock = new HandClock()
  const wheel = new Deadlines(clock)
  let ran = 0
  for (let i = 0; i < 3000; i++) wheel.add(new Deadline(50, { onDeadline: () => ran++ }))
  clock.tick(100)
  t.equal(ran, GRPC_LIMITS.deadlinesPerTurn)
  await clock.settle()
  t.same([ran, clock.timers], [3000, 0])
})
