import t from 'tap'
import type { Key } from '../../../base/index.ts'
import { seededRandom } from '#support/base.ts'
import { sortKeySteps } from './key-sort.ts'
import { runStepsToEnd } from '../slices.ts'

t.test('sorts like a comparison of bytes, with shared prefixes, zeros and keys that begin others', async (t) => {
  const random = seededRandom()
  const parts = ['\0', '\0\0\0', '\x01', '\xff', '\xff\xff\xff', 'a', '/registry/pods/']
  const randomKey = (): Key =>
    Array.from({ length: random.below(7) }, () => parts[random.below(parts.length)]).join('') as Key
  for (const length of [0, 1, 2, 3, 5, 10, 100, 5000]) {
    const keys = [...new Set(Array.from({ length }, randomKey))]
    const sorted = runStepsToEnd(sortKeySteps(keys)).map((pos) => keys[pos])
    t.equal(sorted.join(), keys.sort().join(), `${length} keys`)
  }
})
