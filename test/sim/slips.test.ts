// One slip during a recovery never makes a member serve wrong data (server/slips.ts).
//
// Runs: computing
import { hasFixedSeeds, seedsToRun } from '#support/base.ts'
import { type SlipPlan, playSlip } from './server/slips.ts'

const USUAL: SlipPlan = {
  runbook: 'restore',
  slip: 'both',
  source: 'empty',
  isLate: false,
  state: 'new',
  hasWalDir: true,
  hasNewToken: false,
  isEncrypted: false,
  wasReplaced: false,
  hasFlag: false,
}

const AIMED: Record<string, Partial<SlipPlan>> = {
  'one member is not restored': {},
  'only one member is restored': { slip: 'others' },
  'a restored log meets an empty data directory': { slip: 'data dir', isLate: true },
  'a restored leader has lost member/snap': { slip: 'snap', isLate: true },
  'restored data meets the old log': { slip: 'wal dir', source: 'older' },
  'the old store meets the restored log': { slip: 'data dir', source: 'older', isLate: true },
  'a store meets the log of another cluster': { slip: 'wal dir', source: 'foreign', isLate: true },
  'a forgotten order to force meets an empty data directory': { runbook: 'force', slip: 'data dir', isLate: true },
  'a forgotten order to force meets a restore': { slip: 'order' },
  'a forgotten flag meets an empty data directory': { runbook: 'force', slip: 'data dir', isLate: true, hasFlag: true },
  'a forgotten flag meets a restore': { slip: 'order', hasFlag: true },
  'a forgotten flag meets a restart': { runbook: 'force', slip: 'repeat', isLate: true, hasFlag: true },
  'one member is restored from another snapshot of the same revision': { slip: 'snapshot', source: 'foreign' },
  'a member that had joined the old cluster is not restored': { source: 'older', wasReplaced: true },
  'the old cluster has removed the ID of the restored member': {
    slip: 'others',
    source: 'older',
    state: 'join',
    wasReplaced: true,
  },
}

const results = new Map<string, readonly string[]>()
for (const [name, plan] of hasFixedSeeds() ? Object.entries(AIMED) : [])
  results.set(name, await playSlip(1, { ...USUAL, ...plan }))
for (const seed of seedsToRun(3, [101])) results.set(`seed ${seed}`, await playSlip(seed))

// Loaded last, as in server.test.ts.
const { default: t } = await import('tap')
for (const [name, failures] of results) t.same(failures, [], name)
