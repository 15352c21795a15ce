import t from 'tap'
import { index } from '../../base/index.ts'
import { seededRandom } from '#support/base.ts'
import { Inflights } from './inflights.ts'

t.test('is full at the message limit', async (t) => {
  const window = new Inflights(3, 0)
  for (const last of [5, 7, 9]) {
    t.notOk(window.full)
    window.add(index(last), 1000)
  }
  t.ok(window.full)
  t.throws(() => {
    window.add(index(10), 1)
  }, /full/)
})

t.test('is full at the byte limit, which the last message may exceed', async (t) => {
  const window = new Inflights(100, 10)
  window.add(index(1), 9)
  t.notOk(window.full)
  window.add(index(2), 50)
  t.ok(window.full)
  t.equal(window.bytes, 59)
  window.freeUpTo(index(1))
  t.ok(window.full)
  window.freeUpTo(index(2))
  t.notOk(window.full)
  t.equal(window.bytes, 0)
})

t.test('a small window admits one append, and grows with each acknowledged one', async (t) => {
  const KIB = 1024
  const window = new Inflights(100, 128 * KIB)
  window.reset(true)
  let last = 0
  /** Adds appends of 32 KiB until the window is full. */
  const fill = (): number => {
    for (let added = 0; ; added++) {
      if (window.full) return added
      window.add(index(++last), 32 * KIB)
    }
  }
  t.equal(fill(), 1)
  for (const admitted of [2, 2, 2, 1, 1, 1]) {
    window.freeUpTo(index(last - window.count + 1))
    t.equal(fill(), admitted, `${window.count} on the way`)
  }
  t.equal(window.bytes, 128 * KIB, 'the limit stays')
  window.reset()
  t.equal(fill(), 4, 'at once')
  const unlimited = new Inflights(2, 0)
  unlimited.reset(true)
  unlimited.add(index(1), KIB)
  t.notOk(unlimited.full)
})

t.test('an acknowledgement frees all appends up to it', async (t) => {
  for (const [acked, left] of [
    [0, 4],
    [9, 4],
    [10, 3],
    [15, 3],
    [20, 2],
    [39, 1],
    [40, 0],
    [99, 0],
  ] as const) {
    const window = new Inflights(8, 0)
    for (const last of [10, 20, 30, 40]) window.add(index(last), 1)
    window.freeUpTo(index(acked))
    t.equal(window.count, left, `ack ${acked}`)
    t.equal(window.bytes, left)
  }
})

t.test('refuses indexes that do not rise', async (t) => {
  const window = new Inflights(8, 0)
  window.add(index(4), 1)
  t.throws(() => {
    window.add(index(4), 1)
  }, /rise/)
})

t.test('agrees with a plain list while it wraps and grows', async (t) => {
  const window = new Inflights(50, 0)
  let model: { last: number; bytes: number }[] = []
  const next = seededRandom().below
  let last = 0
  for (let n = 0; n < 20_000; n++) {
    if (next(3) > 0 && !window.full) {
      last += 1 + next(3)
      const bytes = next(100)
      window.add(index(last), bytes)
      model.push({ last, bytes })
    } else if (next(200) === 0) {
      window.reset()
      model = []
    } else {
      const acked = (model[0]?.last ?? 0) + next(60) - 5
      window.freeUpTo(index(acked))
      model = model.filter((item) => item.last > acked)
    }
    if (window.count !== model.length || window.full !== model.length >= 50) t.fail(`count at ${n}`)
    if (window.bytes !== model.reduce((sum, item) => sum + item.bytes, 0)) t.fail(`bytes at ${n}`)
  }
  t.ok(last > 1000)
})

t.test('a window that is full in each round trip doubles up to its limit; an idle one does not grow', async (t) => {
  const window = new Inflights(512, 8 << 20)
  let last = 0
  for (let i = 0; i < 100; i++) {
    window.add(index(++last), 1 << 18)
    window.freeUpTo(index(last))
  }
  const roundTrip = (): number => {
    while (!window.full) window.add(index(++last), 1 << 18)
    const mib = window.bytes >> 20
    window.freeUpTo(index(last))
    return mib
  }
  t.same(Array.from({ length: 5 }, roundTrip), [1, 2, 4, 8, 8])
  window.reset()
  t.equal(roundTrip(), 1)
})
