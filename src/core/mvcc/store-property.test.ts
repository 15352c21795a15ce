// A short search of the store, on rows in memory. test/sim/store-property.test.ts has the whole one.
import t from 'tap'
import { seedsToRun } from '#support/base.ts'
import { MemoryDisk } from '#support/core/mvcc/search/disk.ts'
import { searchStore } from '#support/core/mvcc/search/search.ts'

t.test('the store agrees with a list of all changes, through compactions, defragmentations and crashes', async (t) => {
  const counts = await searchStore(seedsToRun(5), { newDisk: (random) => new MemoryDisk(random), isLarge: false })
  t.ok(counts['txn'])
})
