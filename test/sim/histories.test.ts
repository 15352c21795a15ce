// Two histories never mix, and members of one never refuse each other (server/histories.ts).
//
// Runs: computing
import { hasFixedSeeds, seedsToRun } from '#support/base.ts'
import { type HistoryPlan, playHistories } from './server/histories.ts'

const USUAL: HistoryPlan = {
  empty: 'majority',
  count: 3,
  old: 'this release',
  cutsLogs: true,
  newWrites: 3,
  remountsFirst: false,
  isEncrypted: false,
  wasReplaced: false,
  returnsEarly: false,
}

const AIMED: Record<string, Partial<HistoryPlan>> = {
  'two of three members start empty': {},
  'they outgrow an old cluster without a name': { old: 'earlier release', newWrites: 60 },
  'the old member still runs an earlier release': { old: 'running' },
  'the new cluster has lost its quorum when it meets a member without a name': {
    old: 'earlier release',
    remountsFirst: true,
  },
  'the old member was once replaced': { wasReplaced: true },
  'so was one that still runs an earlier release': { wasReplaced: true, old: 'running' },
  'a member without a name returns while the new cluster gets one': { old: 'earlier release', returnsEarly: true },
  'so does one that makes no claim': { old: 'running', returnsEarly: true },
  'all start empty, and get their disks back one by one': { empty: 'all' },
  'so do those of a young cluster of an earlier release': { empty: 'all', old: 'earlier release', cutsLogs: false },
  'so do those of a cluster without a name': { empty: 'all', old: 'earlier release' },
  'they outgrow an upgraded cluster': { empty: 'all', old: 'upgraded', newWrites: 60 },
  'the first member lists only itself': { empty: 'first' },
  'its partner still runs an earlier release': { empty: 'first', count: 2, old: 'running' },
  'a forgotten machine stops no recreated cluster': { empty: 'recreated' },
  'members of one history crash, join and lose its name': { empty: 'none' },
}

const results = new Map<string, readonly string[]>()
for (const [name, plan] of hasFixedSeeds() ? Object.entries(AIMED) : [])
  results.set(name, await playHistories(1, { ...USUAL, ...plan }))
for (const seed of seedsToRun(4)) results.set(`seed ${seed}`, await playHistories(seed))

// Loaded last, as in server.test.ts.
const { default: t } = await import('tap')
for (const [name, failures] of results) t.same(failures, [], name)
