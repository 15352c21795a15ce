import t from 'tap'
import { HandClock } from '#support/env.ts'
import { type MemoryAllowance, WaitingCallMemory } from '../env/index.ts'
import { type LargeRead, READ_QUEUE, ReadBudget } from './read-budget.ts'

const CALL_BYTES = 2 ** 20

function setUp(bytesMax = 100, allowance?: MemoryAllowance) {
  const clock = new HandClock()
  const budget = new ReadBudget(clock, bytesMax, allowance)
  const events: string[] = []
  /** The first letter of `name` is the client. */
  const ask = (name: string, sizeBytes: number, isRefusable = true) => {
    const read = {
      client: name[0]!,
      isRefusable,
      canceled: false,
      idleSinceMs: undefined as number | undefined,
      onAdmitted: () => void events.push(name),
      onDropped: (cause) => void events.push(`${name} ${cause}`),
    } satisfies LargeRead
    budget.request(read, sizeBytes, CALL_BYTES)
    return read
  }
  return { clock, budget, ask, events: () => events.splice(0) }
}

t.test('the client that holds the least goes next, and none takes everything', async (t) => {
  const { clock, budget, ask, events } = setUp()
  const [a1, a2] = ['a1', 'a2', 'a3', 'a4', 'a5'].map((name) => ask(name, 25))
  t.same(events(), ['a1', 'a2', 'a3'])
  const [b1] = ['b1', 'b2', 'c1'].map((name) => ask(name, 25))
  t.same([events(), budget.heldBytes, budget.waiting], [['b1'], 100, 4])
  for (const read of [a1, b1, a2]) budget.release(read!)
  t.same(events(), ['c1', 'b2', 'a4'])
  t.equal(clock.timers, 1)
})

t.test('a read that is larger than the limit runs alone, and is not overtaken', async (t) => {
  const { clock, budget, ask, events } = setUp()
  const [a, b] = [ask('a', 10), ask('b', 500), ask('c', 10)]
  t.same(events(), ['a'])
  budget.release(a)
  t.same(events(), ['b'])
  budget.release(b)
  t.same([events(), budget.heldBytes, clock.timers], [['c'], 10, 0])
})

t.test('reads are refused after their time, responses of writes never', async (t) => {
  const { clock, ask, events } = setUp()
  const [, , , gone] = [ask('a', 100), ask('b', 1), ask('w', 1, false), ask('c', 1)]
  Object.assign(gone, { canceled: true })
  clock.tick(READ_QUEUE.waitMs - 1)
  t.same(events(), ['a', 'c canceled'])
  clock.tick(10 * READ_QUEUE.waitMs)
  t.same(events(), ['b refused'])
})

t.test('reads wait for as long as the client of an admitted read keeps reading', async (t) => {
  const { clock, budget, ask, events } = setUp()
  const [slow] = [ask('a', 100), ask('b', 1)]
  for (let ms = 0; ms < 4 * READ_QUEUE.waitMs; ms += 1000) {
    slow.idleSinceMs = clock.monotonicMs()
    clock.tick(1000)
  }
  t.same(events(), ['a'])
  budget.release(slow)
  t.same(events(), ['b'])
})

t.test('any number of reads wait, and a turn does not visit them all', async (t) => {
  const waitingRoom = new WaitingCallMemory()
  const { budget } = setUp(100, { fits: () => true, waitingRoom })
  const admitted: LargeRead[] = []
  let visits = 0
  for (let i = 0; i < 10_000; i++) {
    const read: LargeRead = {
      get client() {
        visits++
        return String(i % 3)
      },
      isRefusable: true,
      canceled: false,
      idleSinceMs: undefined,
      onAdmitted: () => void admitted.push(read),
      onDropped: () => undefined,
    }
    budget.request(read, 10, 1)
  }
  t.equal(waitingRoom.heldBytes, 9990)
  for (const read of admitted) budget.release(read)
  t.same([admitted.length, waitingRoom.heldBytes, budget.heldBytes], [10_000, 0, 0])
  t.ok(visits < 30 * 10_000, `${visits} visits`)
})

t.test('without memory for another waiting call, the client with the most loses one', async (t) => {
  const waitingRoom: WaitingCallMemory = new WaitingCallMemory(() => waitingRoom.heldBytes <= 20 * CALL_BYTES)
  const { budget, ask, events } = setUp(100, { fits: () => true, waitingRoom })
  ask('h', 100)
  for (let i = 0; i <= 20; i++) ask(`a${i}`, 1)
  ask('b', 1)
  t.same([events(), budget.waiting], [['h', 'a20 refused', 'a0 refused'], 20])
  ask('a write', 1, false)
  t.same(events(), [])
})

t.test('stalled reads lose their memory, but only as far as others wait for it', async (t) => {
  const { clock, ask, events } = setUp()
  const [, ...stalled] = [ask('a', 40), ask('b', 30), ask('c', 30)]
  for (const read of stalled) read.idleSinceMs = clock.monotonicMs()
  clock.tick(10 * READ_QUEUE.stallMs)
  ask('d', 30)
  t.same(events(), ['a', 'b', 'c'])
  clock.tick(1000)
  t.same(events(), ['d', 'b stalled'])
})

t.test('a read grows only into spare memory', async (t) => {
  const { budget, ask, events } = setUp()
  const read = ask('a', 10)
  t.same([budget.resize(read, 51), budget.resize(read, 40)], [false, true])
  ask('b', 80)
  t.same([budget.resize(read, 41), events()], [false, ['a']])
  t.same([budget.resize(read, 10), events(), budget.heldBytes], [true, ['b'], 90])
})

t.test('reads take turns while other holders have the memory', async (t) => {
  let fits = false
  const { clock, budget, ask, events } = setUp(100, { fits: () => fits })
  const [a] = [ask('a', 10), ask('b', 10), ask('c', 10)]
  t.same([events(), budget.resize(a, 20)], [['a'], false])
  fits = true
  await clock.advance(500)
  t.same(events(), ['b', 'c'])
})

t.test('a crowd of clients that all hold memory takes turns', async (t) => {
  const budget = new ReadBudget(new HandClock(), 300)
  const admitted: LargeRead[] = []
  for (let i = 0; i < 5000; i++) {
    const read: LargeRead = {
      client: `client ${i % 100}`,
      isRefusable: true,
      canceled: false,
      idleSinceMs: undefined,
      onAdmitted: () => admitted.push(read),
      onDropped: (cause) => t.fail(cause),
    }
    budget.request(read, 1, 1)
  }
  for (let i = 0; i < 1700; i++) budget.release(admitted[i]!)
  const turns = new Map<string, number>()
  for (const { client } of admitted) turns.set(client, (turns.get(client) ?? 0) + 1)
  t.same([turns.size, ...new Set(turns.values())], [100, 20])
})

t.test('a few small responses pass each second while others hold all memory', async (t) => {
  const clock = new HandClock()
  const none = { fits: () => false }
  const budget = new ReadBudget(clock, 1, { ...none, whole: none, passingBytes: 100_000 })
  for (let second = 0; second < 2; second++) {
    t.same(
      [70_000, 50_000, 50_000, 10_000].map((bytes) => budget.fitsWhole(bytes)),
      [false, true, true, false],
    )
    await clock.advance(1000)
  }
})

t.test('without memory, medium responses pass at half the rate, and leave the rest to small ones', async (t) => {
  const allowance = { whole: { fits: () => false }, passingBytes: 1_000_000 } as unknown as MemoryAllowance
  const { clock, budget } = setUp(100, allowance)
  const passing = (sizeBytes: number): number => [...Array(50).keys()].filter(() => budget.fitsWhole(sizeBytes)).length
  t.same([300_000, 100_000, 50_000].map(passing), [0, 5, 10])
  clock.tick(1000)
  t.equal(passing(50_000), 20)
})
