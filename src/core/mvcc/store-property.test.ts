// The search of the store, on rows in memory. test/sim/store-property.test.ts runs it on the store's files.
import t from 'tap'
import { hasFixedSeeds, seedsToRun } from '#support/base.js'
import { MemoryDisk } from '#support/core/mvcc/search/disk.js'
import { searchStore } from '#support/core/mvcc/search/search.js'

t.test('the store agrees with a list of all changes, through compactions, defragmentations and crashes', async (t) => {
  const counts = await searchStore(seedsToRun(10), { newDisk: (random) => new MemoryDisk(random), isLarge: false })
  t.comment(`note: ${JSON.stringify(counts)}`)
  if (hasFixedSeeds())
    t.notOk(Object.values(counts).includes(0), 'every kind of step was taken, and some puts were lost')
  else t.pass('no seed has failed')
})
