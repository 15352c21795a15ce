import assert from 'node:assert/strict'
import t from 'tap'
import { seededRandom } from '#support/base.js'
import { type Span, SpanTree } from './span-tree.js'

const text = (n: number): string => `${n}`.padStart(6, '0')
const span = (from: number, length = 1): Span => ({ lo: text(from), hi: text(from + length) })

t.test('finds the same items as a scan', async (t) => {
  const random = seededRandom()
  const draw = (): Span => span(random.below(300), random.pick([1, 1, 1, 5, 50]))
  const items: (Span & { id: bigint })[] = []
  const tree = new SpanTree<(typeof items)[number]>(1)
  for (let id = 0n; id < 5000n; id++) {
    const [item, sought] = [{ id, ...draw() }, [draw(), draw()]]
    items.push(item)
    tree.add(item, [item])
    for (const gone of items.splice(random.below(200), 1)) tree.delete(gone, [gone])
    assert.deepEqual(
      tree.find(sought)?.sort((a, b) => Number(a.id - b.id)),
      items.filter(({ lo, hi }) => sought.some((one) => lo < one.hi && one.lo < hi)),
    )
  }
  for (const item of items) tree.delete(item, [item])
  t.same(tree.find([span(0, 400)]), [])
})

t.test('stays shallow for sorted and equal keys, and gives up on thousands of matches', async (t) => {
  const COUNT = 20_000
  for (const keyOf of [(i: number) => i, (i: number) => COUNT - i, (i: number) => (i === 5 ? 9000 : 9001)]) {
    const tree = new SpanTree<{ id: bigint }>(0)
    for (let i = 0; i < COUNT; i++) tree.add({ id: BigInt(i) }, [span(keyOf(i))])
    t.same([tree.find([span(9000)])?.length, tree.find([span(9000, 5000)])], [1, undefined])
  }
})
