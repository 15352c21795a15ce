import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { MemorySource } from '#support/core/mvcc/watch.ts'
import { type HistoryHold, HOLDS_MAX, RetainedHistory } from './retained-history.ts'

t.test('very many holders share few holds, none above its revision, and release the pin', async (t) => {
  const random = seededRandom()
  const source = new MemorySource()
  const history = new RetainedHistory(source)
  const held: { revision: number; hold: HistoryHold }[] = []
  for (let step = 0; step < 8 * HOLDS_MAX; step++) {
    const revision = 1 + random.below(100_000) + 100 * (8 * HOLDS_MAX - step)
    held.push({ revision, hold: history.hold(revision, 'client') })
    if (random.chance(30)) history.release(held.splice(random.below(held.length), 1)[0]!.hold)
  }
  t.ok(held.every(({ revision, hold }) => hold.count > 0 && hold.revision <= revision))
  t.ok(new Set(held.map(({ hold }) => hold)).size <= HOLDS_MAX)
  t.same(source.pins, [Math.min(...held.map(({ hold }) => hold.revision))])
  for (const { hold } of held) history.release(hold)
  t.same(source.pins, [])
})
