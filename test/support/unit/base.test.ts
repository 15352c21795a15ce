// Runs: quick
import t from 'tap'
import { hasFixedSeeds, runSeed, seededRandom, seedsToRun } from './base.ts'

t.test('a seed gives the same sequence for good', async (t) => {
  const random = seededRandom(1)
  t.same([random.uint32(), random.uint32(), random.fork(2).uint32()], [4040385169, 4059353589, 4117205789])
  t.not(seededRandom(2).uint32(), seededRandom(1).uint32())
  t.equal(seededRandom().uint64(), seededRandom(runSeed()).uint64())
})

t.test('every pair of successive small numbers is equally likely', async (t) => {
  const { below } = seededRandom(1)
  for (const bound of [2, 3, 4, 8]) {
    const counts = new Array<number>(bound * bound).fill(0)
    for (let i = 0; i < 1000 * counts.length; i++) counts[below(bound) * bound + below(bound)]!++
    t.ok(Math.min(...counts) > 880 && Math.max(...counts) < 1120, `below(${bound}): ${counts.join()}`)
  }
  t.equal(new Set(seededRandom(1).bytes(4000)).size, 256)
})

t.test('percentages and weights hold', async (t) => {
  const { chance, weighted } = seededRandom(1)
  const share = (draw: () => boolean): number =>
    Math.round(Array.from({ length: 100_000 }, draw).filter(Boolean).length / 1000)
  t.same(
    [0, 30, 100].map((percent) => share(() => chance(percent))),
    [0, 30, 100],
  )
  t.equal(
    share(() =>
      weighted([
        [3, true],
        [1, false],
      ]),
    ),
    75,
  )
  t.throws(() => chance(0.5), /whole percentage/)
})

t.test('a list of seeds is fixed, with those that ever failed, unless the run names others', async (t) => {
  const { env } = process
  t.teardown(() => void (process.env = env))
  const seedsWith = (variables: Record<string, string>) => {
    process.env = variables
    return [seedsToRun(3, [77]), hasFixedSeeds()]
  }
  t.same(seedsWith({}), [[1, 2, 3, 77], true])
  t.same(seedsWith({ SEED: '9' }), [[9, 10, 11], false])
  t.same(seedsWith({ SEED: '1', SEEDS: '1' }), [[1], false])
  t.throws(() => seedsWith({ SEED: '1e3' }), /SEED must be a whole number/)
})
