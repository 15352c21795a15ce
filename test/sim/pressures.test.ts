// Bystanders beside slow disks, crowds and slow clients (server/under-pressure.ts).
//
// Runs: computing
import { hasFixedSeeds, seedsToRun } from '#support/base.ts'
import { playPressures } from './server/under-pressure.ts'

/** The first four fail on 0.6.0. A seed keeps its plan for as long as server/pressures.ts draws the same. */
const FAILED = [
  437, // All syncs become slow under 6 MB/s.
  74, // Slow watchers fill the memory for responses.
  347, // All disks stall, and the leader's stays stalled.
  14_097, // The leader's disk is slower than the writers.
  191, // A connection with too many puts also deletes.
  327_272_238, // The overload begins with thousands of waiting puts on one connection.
  1_766_540_157, // The first phase stalls the leader's disk.
]

const results = new Map<number, readonly string[]>()
for (const seed of seedsToRun(hasFixedSeeds() ? 0 : 3, FAILED)) results.set(seed, await playPressures(seed))

// Loaded last, as in server.test.ts.
const { default: t } = await import('tap')
for (const [seed, failures] of results) t.same(failures, [], `seed ${seed}`)
