// Runs many seeds, in parts that run in parallel.

import t from 'tap'
import { hasFixedSeeds, seedsToRun } from '#support/base.ts'
import { PLAIN_RAFT } from './options.ts'
import { REGRESSION_SEEDS } from './regression-seeds.ts'
import { replayCommand, simulate } from './simulate.ts'
import { sweep } from './sweep.ts'

const PARTS = 2
/** Number of fixed seeds in all parts. */
const SEEDS = 400
const STEPS = Number(process.env['SIM_STEPS'] ?? 5000)
/** 5 % of the seeds run twice. */
const REPEAT_EVERY = 20

/** Minimum number of each event in one part with 1000 seeds of 5000 steps; with fewer the run proves little. */
const MUST_HAPPEN: Readonly<Record<string, number>> = {
  'role leader': 1000,
  'role preCandidate': 1000,
  crash: 1000,
  'crash of all at once': 100,
  'crash loop': 100,
  'crash before a write is handed out': 10,
  'writes lost in a crash': 100,
  'writes torn in a crash': 50,
  'state ahead of the commit index at restart': 20,
  pause: 500,
  'missed tick': 1000,
  'disk stall': 500,
  'connection broken': 500,
  'partition halves': 50,
  'partition minority': 50,
  'partition leaderAlone': 50,
  'partition oneWay': 50,
  'partition deaf': 50,
  'partition ring': 50,
  'partition bridge': 50,
  'partition swizzle': 50,
  entriesReplaced: 100,
  snapshotRestored: 100,
  'stored entries sent': 1000,
  'stored term sent': 1000,
  'stored log used after a snapshot or restart': 500,
  'stored read empty': 20,
  'stored read with a gap': 20,
  'stored read of another term': 20,
  'stored read overtaken': 20,
  'stored read outlives its term': 20,
  'snapshot that stored entries follow': 5,
  voteIgnoredInLease: 100,
  suspicionShared: 100,
  quorumLost: 50,
  readParked: 100,
  read: 1000,
  windowFull: 1000,
  'transfer succeeded': 20,
  'transfer aborted': 20,
  'proposals lost with their leader': 20,
  'confChangeRefused pending': 100,
  'confChangeRefused joint': 5,
  membership: 1000,
  'joint membership': 100,
  'learner promoted': 20,
  'leader removed': 10,
  'member retired': 10,
  'only a quorum was healed': 100,
  healed: 900,
  'founded with 1 voters': 20,
  'founded with 2 voters': 20,
  'founded with 3 voters': 20,
  'founded with 4 voters': 20,
  'founded with 5 voters': 20,
  'founded with 7 voters': 20,
}

export const checkSeeds = (part: number): void => {
  t.setTimeout(0)
  const isOwn = (seed: number): boolean => seed % PARTS === part % PARTS
  const seeds = seedsToRun(SEEDS).filter(isOwn)

  t.test(`${seeds.length} seeds keep all invariants`, async (t) => {
    const { failures, counts, stepsPerSecond, unequal, repeated } = sweep(seeds, STEPS, REPEAT_EVERY)
    t.comment(`note: ${seeds.length} seeds of ${STEPS} steps, ${stepsPerSecond} steps/s`)
    for (const failure of failures) t.fail(failure)
    t.same(unequal, [], `${repeated} seeds do the same twice`)
    if (failures.length > 0 || !hasFixedSeeds()) return
    t.ok(repeated * REPEAT_EVERY >= seeds.length)
    const scale = ((SEEDS / PARTS) * STEPS) / (1000 * 5000)
    for (const [name, least] of Object.entries(MUST_HAPPEN)) {
      const count = counts.get(name) ?? 0
      t.ok(count > 0 && count >= Math.floor(least * scale), `${name} happened ${count} times`)
    }
  })

  const regressions = REGRESSION_SEEDS.filter((_, i) => i % PARTS === part % PARTS)
  t.test(`${regressions.length} seeds that failed once`, async (t) => {
    for (const { seed, steps, options: own, was } of regressions) {
      const options = { ...PLAIN_RAFT, ...own }
      const { error } = simulate(seed, steps, { options })
      t.equal(error, undefined, `${replayCommand(seed, steps, options)}: ${was}`)
    }
  })
}
