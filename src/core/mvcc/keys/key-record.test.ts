import t from 'tap'
import type { Key } from '../../../base/index.ts'
import { KeyRecord, KeyRecords, KeyState } from './key-record.ts'

const KEY = 'key' as Key

const recordOf = (fill: (records: KeyRecords) => number): KeyRecord => {
  const records = new KeyRecords()
  return new KeyRecord(records).moveTo(fill(records))
}

/** A record whose first known revision is this put. */
const putAt = (main: number): KeyRecord => recordOf((records) => records.add(KEY, main, 1, main, 0))

/** The worked example: put 1, put 2, delete 3, put 4, delete 5. */
const example = (): KeyRecord => {
  const record = putAt(1)
  record.put(2, 0)
  record.tombstone(3, 0)
  record.put(4, 0)
  record.tombstone(5, 0)
  return record
}

const contains = (record: KeyRecord, main: number, sub: number): boolean =>
  !record.visitBefore(Infinity, Infinity, (...found) => found[0] !== main || found[1] !== sub)

/** Main revisions that the record still knows. */
const known = (record: KeyRecord): number[] => [1, 2, 3, 4, 5].filter((main) => contains(record, main, 0))

const lookup = (record: KeyRecord, at: number): number[] | undefined => {
  const state = new KeyState()
  return record.lookup(at, state) ? [state.create, state.mod, state.version] : undefined
}

t.test(
  'a compaction keeps the revision live at `at` and later ones, and no record of a key deleted by then',
  async (t) => {
    for (const [at, kept, left] of [
      [1, [1, 2, 3, 4, 5], true],
      [2, [2, 3, 4, 5], true],
      [3, [3, 4, 5], true],
      [4, [4, 5], true],
      [5, [], false],
      [6, [], false],
    ] as const) {
      const record = example()
      t.equal(record.compact(at), left, `compact ${at}`)
      if (left) t.same(known(record), kept, `compact ${at}`)
    }
  },
)

t.test('a compaction keeps a put that is live, and tombstones exactly at its revision', async (t) => {
  const record = example()
  const surviving = (tombstones: boolean): number[] =>
    [1, 2, 3, 4, 5, 6].filter((at) => record.survivesAny(at, tombstones))
  t.same(surviving(true), [1, 2, 3, 4, 5])
  t.same(surviving(false), [1, 2, 4])
})

t.test('a lookup finds the generation and the version of a revision', async (t) => {
  const record = example()
  for (const [at, expected] of [
    [0, undefined],
    [1, [1, 1, 1]],
    [2, [1, 2, 2]],
    [3, undefined],
    [4, [4, 4, 1]],
    [5, undefined],
    [9, undefined],
  ] as const)
    t.same(lookup(record, at), expected, `at ${at}`)
})

t.test('versions stay correct after older revisions are removed', async (t) => {
  const record = putAt(2)
  for (const main of [3, 4, 5, 6]) record.put(main, 0)
  record.compact(4)
  t.same(lookup(record, 4), [2, 4, 3])
  t.same(lookup(record, 5), [2, 5, 4])
  t.same(lookup(record, 6), [2, 6, 5])
  t.equal(lookup(record, 3), undefined)
})

t.test('delete and put in one transaction create a new key, which a compaction at that revision keeps', async (t) => {
  const record = putAt(2)
  record.tombstone(5, 0)
  record.put(5, 1)
  t.same(lookup(record, 5), [5, 5, 1])
  t.ok(record.compact(5))
  t.same(lookup(record, 5), [5, 5, 1])
  t.ok(record.compact(6))
  t.same([contains(record, 5, 0), contains(record, 5, 1)], [false, true])
})

t.test('put and delete in one transaction leave only the tombstone', async (t) => {
  const record = putAt(5)
  record.tombstone(5, 1)
  t.equal(lookup(record, 5), undefined)
  t.same([record.survivesAny(5, true), record.survivesAny(5, false)], [true, false])
  t.notOk(record.compact(5))
})

t.test('a put on a compacted tombstone starts a new generation', async (t) => {
  const record = recordOf((records) => records.addTombstone(KEY, 5, 0))
  t.notOk(record.live)
  t.equal(lookup(record, 5), undefined)
  record.put(7, 0)
  t.same(lookup(record, 7), [7, 7, 1])
  t.equal(lookup(record, 6), undefined)
})

t.test('reuses the ids of removed records without their old state', async (t) => {
  const records = new KeyRecords()
  const COUNT = 40_000
  const ids = Array.from({ length: COUNT }, (_, i) => records.add(`first ${i}` as Key, i + 1, 1, i + 1, 0))
  const record = new KeyRecord(records)
  for (const id of ids) if (id % 3 === 0) record.moveTo(id).put(COUNT + 1, 0)
  for (const id of ids) if (id % 2 === 0) records.remove(id)
  const again = Array.from({ length: COUNT / 2 }, (_, i) =>
    records.add(`again ${i}` as Key, COUNT + 2, 1, COUNT + 2, 7),
  )
  t.ok(
    again.every((id) => (id % 2 === 0 || id >= COUNT) && id < 3 * 2 ** 14),
    'in the pages that it has',
  )
  t.ok(again.every((id) => lookup(record.moveTo(id), COUNT + 1) === undefined))
  t.ok(again.every((id) => record.moveTo(id).sub === 7 && contains(record, COUNT + 2, 7)))
  const others = ids.filter((id) => id % 2 === 1)
  t.ok(others.every((id) => lookup(record.moveTo(id), COUNT)?.join() === `${id + 1},${id + 1},1`))
  t.ok(others.every((id) => records.keyOf(id) === `first ${id}` && record.moveTo(id).key === `first ${id}`))
  t.ok(again.every((id, i) => records.keyOf(id) === `again ${i}`))
})
