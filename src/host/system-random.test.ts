import t from 'tap'
import { systemRandom } from './system-random.ts'

t.test('random numbers stay within their bounds', async (t) => {
  const seen = new Set(Array.from({ length: 200 }, () => systemRandom.below(3)))
  t.same([...seen].sort(), [0, 1, 2])
  t.equal(systemRandom.below(1), 0)
  t.ok(systemRandom.below(2 ** 32) < 2 ** 32)
  const ids = Array.from({ length: 50 }, () => systemRandom.uint64())
  t.equal(new Set(ids).size, 50)
  t.ok(ids.every((id) => id >= 0n && id < 2n ** 64n))
  t.ok(ids.some((id) => id >= 2n ** 62n))
})
