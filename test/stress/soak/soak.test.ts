// The brief form of `npm run soak`, and the rules of its verdict.
//
// Runs: gate
import t from 'tap'
import { runSeed } from '#support/base.ts'
import { Growth } from './growth.ts'
import { soak } from './run.ts'

const MIB = 2 ** 20

t.test('growth counts from the highest figure of the warm-up', async (t) => {
  const [full, brief] = [new Growth(false), new Growth(true)]
  for (const growth of [full, brief]) {
    growth.addWarmUp({ memory: 50 * MIB, descriptors: 40 })
    growth.addWarmUp({ memory: 60 * MIB, descriptors: 30 })
  }
  t.same(full.excesses({ memory: 92 * MIB, descriptors: 48, proposals: 0 }, false), [])
  const grown = { memory: 93 * MIB, descriptors: 49, partial_requests: 1 }
  const excesses = [
    'memory grew from 60 MiB to 93 MiB, by more than 32 MiB',
    'descriptors grew from 40 to 49, by more than 8',
    'partial_requests holds 1 B at rest',
  ]
  t.same(full.excesses(grown, false), excesses)
  t.same(brief.excesses(grown, false), excesses.slice(1), 'a brief run ignores memory')
  t.same(full.excesses(grown, true), excesses.slice(2), 'a queue is empty in the warm-up too')
})

const skip = process.platform !== 'linux' && 'needs /proc'

t.test('ledgers and descriptors stay level, hashes are equal, and the archive restores', { skip }, async (t) => {
  await t.resolves(soak({ minutes: 0, seed: runSeed(), print: (line) => t.comment(line) }))
})
