import t from 'tap'
import type { Key } from './bytes.ts'
import { PREFIX_LEVEL_BYTES_MAX, OPEN_END, prefixAtDepth, prefixEnd, prefixEndBytes } from './key-prefix.ts'
import { seededRandom } from '#support/base.ts'
import { TopList } from './top-list.ts'

t.test('a key has a prefix exactly if it lies before the end of that prefix', async (t) => {
  const random = seededRandom()
  const draw = (): Key =>
    Array.from({ length: random.below(4) }, () => random.pick(['\0', 'a', '\xfe', '\xff'])).join('') as Key
  const pairs = Array.from({ length: 5000 }, () => [draw(), draw()] as const)
  t.same(
    pairs.filter(([key, prefix]) => key.startsWith(prefix) !== (prefix <= key && key < prefixEnd(prefix))),
    [],
  )
  t.equal(prefixEnd('\xff' as Key), OPEN_END)
  t.same([...prefixEndBytes(Uint8Array.of(0xff))], [0])
  t.same([...prefixEndBytes(Uint8Array.of(1, 0xff))], [2])
})

t.test('a level ends with a slash that does not begin the key', async (t) => {
  const long = `a/${'b'.repeat(PREFIX_LEVEL_BYTES_MAX)}/c`
  const cases = [
    ['/a/b/c', 1, '/a/'],
    ['/a/b/c', 5, '/a/b/'],
    ['a//b', 2, 'a//'],
    ['/a', 1, ''],
    ['//', 1, '//'],
    [long, 2, 'a/'],
  ] as const
  for (const [key, depth, prefix] of cases) t.equal(prefixAtDepth(key as Key, depth), prefix)
})

t.test('a top list equals the start of a stable sort', async (t) => {
  const random = seededRandom()
  const items = Array.from({ length: 500 }, (_, id) => ({ id, rank: random.below(40) }))
  const compare = (a: { rank: number }, b: { rank: number }): number => a.rank - b.rank
  for (const length of [1, 7, 600]) {
    const top = new TopList<(typeof items)[number]>(length, compare)
    for (const item of items) top.add(item)
    t.same(top.items, [...items].sort(compare).slice(0, length))
  }
})
