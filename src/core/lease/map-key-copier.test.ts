import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { MapKeyCopier } from './map-key-copier.ts'

t.test('a copy has the keys of its first step, whatever changes between its steps', async (t) => {
  const random = seededRandom()
  const keyCopier = new MapKeyCopier()
  const map = new Map<number, number>()
  let next = 0
  const change = (): void => {
    const key = random.below(12_000)
    if (!map.has(key)) return void map.set(key, next++)
    keyCopier.onDeleted(map, key, map.get(key)!)
    map.delete(key)
  }
  for (let key = 0; key < 10_000; key++) map.set(key, next++)
  for (let round = 0; round < 5; round++) {
    const expected = [...map.keys()].sort().join()
    const steps = keyCopier.copySteps(map, (number) => number, next)
    let pauses = 0
    let step = steps.next()
    for (; step.done !== true; step = steps.next(), pauses++) for (let i = 0; i < 1500; i++) change()
    t.ok(step.value.sort().join() === expected, `round ${round}`)
    t.ok(pauses > 0)
  }
})
