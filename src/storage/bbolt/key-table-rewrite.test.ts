import t from 'tap'
import { KeyTable } from './key-table.ts'

t.test('keeps the remaining keys when it drops the entries of deleted ones', async (t) => {
  const table = new KeyTable()
  const keys = Array.from({ length: 6000 }, (_, i) => Buffer.from(`key ${i}`))
  const isKept = (i: number): boolean => i % 10 === 0
  keys.forEach((key, i) => table.set(key, 0, key.length, i, i + 1))
  t.ok(keys.every((key, i) => isKept(i) || table.delete(key, 0, key.length)))

  const found: number[][] = []
  table.forEach((value, tag) => found.push([value, tag]))
  const kept = [...keys.keys()].filter(isKept)
  t.equal(found.sort(([a], [b]) => a! - b!).join(' '), kept.map((i) => [i, i + 1]).join(' '))
  t.equal(table.size, kept.length)
  t.ok(
    keys.every((key, i) => table.set(key, 0, key.length, 0, 0) === isKept(i)),
    'only those are known',
  )
  t.ok(
    keys.every((key) => table.delete(key, 0, key.length)),
    'new keys overwrite no old ones',
  )
})
