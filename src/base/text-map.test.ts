import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { TextMap } from './text-map.ts'

t.test('behaves like a Map, with short and long keys, also for a running iterator', async (t) => {
  const { below } = seededRandom()
  const keys = [1, 16_383, 16_384].flatMap((length) =>
    ['a', 'š', '\ud800', '\ud801'].map((end) => end.padStart(length)),
  )
  const steps = Array.from({ length: 1000 }, () => [keys[below(keys.length)]!, below(50)] as const)
  const trace = (map: Map<string, number>): string => {
    const running = map.keys()
    const seen = steps.map(([key, n]) => {
      if (n === 0) map.clear()
      const changed = n < 20 ? map.delete(key) : n < 30 ? map.getOrInsert(key, n) : map.set(key, n).size
      const next = n === 49 && keys.indexOf(running.next().value ?? '')
      return [changed, next, map.has(key), map.get(key), [...map].map(([key, value]) => [keys.indexOf(key), value])]
    })
    return seen.join('\n')
  }
  t.equal(trace(new TextMap()), trace(new Map()))
})
