import t from 'tap'
import { runSeed, seededRandom } from '#support/base.ts'
import { HeapDeadline, DeadlineHeap } from './deadline-heap.ts'

t.test('returns alarms by time, then by order, after any mix of sets and deletes', async (t) => {
  const seed = runSeed()
  const random = seededRandom(seed)
  for (let round = 0; round < 30; round++) {
    const heap = new DeadlineHeap<number>()
    const deadlines = Array.from({ length: 60 }, (_, i) => new HeapDeadline(i, i))
    if (round % 3 === 0) {
      // Cleared alarms keep their slots, and must not be taken for the ones that are there now.
      deadlines.forEach((deadline, i) => heap.set(deadline, i >> 1))
      heap.clear()
    }
    const held = new Set<HeapDeadline<number>>()
    for (let i = 0; i < 400; i++) {
      const deadline = deadlines[random.below(deadlines.length)]!
      if (random.below(4) === 0) {
        heap.delete(deadline)
        held.delete(deadline)
      } else {
        heap.set(deadline, random.below(40))
        held.add(deadline)
      }
    }
    const want = [...held].sort((a, b) => a.timeMs - b.timeMs || a.order - b.order).map(({ owner }) => owner)
    const got: number[] = []
    for (let deadline = heap.peek(); deadline !== undefined; deadline = heap.peek()) {
      got.push(deadline.owner)
      heap.delete(deadline)
    }
    t.same(got, want, `seed ${seed}, round ${round}`)
    t.equal(heap.size, 0)
  }
})

t.test('clear removes every alarm', async (t) => {
  const heap = new DeadlineHeap<string>()
  const deadline = new HeapDeadline('a', 0)
  heap.set(deadline, 5)
  heap.clear()
  heap.delete(deadline)
  t.equal(heap.peek(), undefined)
  heap.set(deadline, 6)
  t.equal(heap.peek()?.timeMs, 6)
})
