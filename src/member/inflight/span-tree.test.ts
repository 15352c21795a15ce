import assert from 'node:assert/strict'
import t from 'tap'
import { seededRandom } from '#support/base.js'
import { type Span, SpanTree } from './span-tree.js'

const text = (n: number): string => `${n}`.padStart(6, '0')
const span = (from: number, length = 1): Span => ({ lo: text(from), hi: text(from + length) })

t.test('finds the same item as a scan', async (t) => {
  const random = seededRandom()
  const draw = (): Span => span(random.below(300), random.pick([1, 1, 1, 5, 50]))
  const items: (Span & { id: bigint })[] = []
  const tree = new SpanTree<(typeof items)[number]>()
  for (let id = 0n; id < 5000n; id++) {
    const [item, sought] = [{ id, ...draw() }, [draw(), draw()]]
    items.push(item)
    tree.add(item, [item])
    for (const gone of items.splice(random.below(200), 1)) tree.delete(gone, [gone])
    assert.equal(
      tree.find(sought),
      items.find(({ lo, hi }) => sought.some((one) => lo < one.hi && one.lo < hi)),
    )
  }
  for (const item of items) tree.delete(item, [item])
  t.equal(tree.oldest, undefined)
})

const COUNT = 20_000
for (const [name, spanOf, oldest, isExact] of [
  ['ascending keys', (i: number) => span(i), 9000, true],
  ['descending keys', (i: number) => span(COUNT - i), 6001, true],
  ['one key', () => span(9000), 0, true],
  ['old keys among new ranges', (i: number) => span(i % 9000, i < 9000 ? 1 : COUNT), 9000, false],
] as const) {
  t.test(`a search among ${name} takes few steps, and misses nothing`, async (t) => {
    const tree = new SpanTree<{ id: bigint }>()
    for (let i = 0; i < COUNT; i++) tree.add({ id: BigInt(i) }, [spanOf(i)])
    let steps = 0
    const sought = {
      lo: text(9000),
      get hi() {
        steps++
        return text(14_000)
      },
    }
    const found = Number(tree.find([sought])?.id)
    t.ok(isExact ? found === oldest : found <= oldest, `found ${found}`)
    t.ok(steps <= 256, `${steps} steps`)
  })
}
