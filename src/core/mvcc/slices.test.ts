import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { sortSteps } from './slices.ts'

t.test('sorts any length in steps', async (t) => {
  const random = seededRandom()
  for (const length of [0, 1, 5, 4096, 4097, 20_000, 33_333]) {
    const weights = Array.from({ length }, () => random.below(1000))
    const compare = (a: number, b: number): number => weights[a]! - weights[b]! || a - b
    const steps = sortSteps(Uint32Array.from(weights.keys()), compare)
    let pauses = 0
    let step = steps.next()
    for (; step.done !== true; step = steps.next()) pauses++
    t.same([...step.value], [...weights.keys()].sort(compare), `${length} positions`)
    t.ok(pauses >= Math.floor(length / 4096), `${pauses} pauses`)
  }
})
