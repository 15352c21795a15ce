// Clusters of real servers under faults (docs/internals/simulation.md).
import { hasFixedSeeds, seedsToRun } from '#support/base.js'
import { BASE_FLAGS, type FixedScenario, OUTAGES } from './server/scenario.js'
import { RARE_PATHS, simulate, sweep } from './server/simulate.js'

/** Seeds that have failed. */
const FAILED = [31_040, 60_491, 70_410, 71_813]
/** Seeds that each scenario may take to reach its paths. */
const TRIES_MAX = 30

const TRIAL = { members: 3, durationMs: 1000, hasAuth: false, flags: BASE_FLAGS, features: [] }

/** Short scenarios, each with the rare paths that it must reach. They keep doing so when the timing changes. */
const AIMED: readonly [FixedScenario, readonly string[]][] = [
  [
    {
      members: 3,
      flags: [...BASE_FLAGS, '--snapshot-count=20', '--snapshot-catchup-entries=2'],
      features: ['partition', 'locks', 'leases', 'compaction', 'watches', 'lists'],
    },
    ['snapshot installed', 'proposal repeated', 'lock held', 'lease expired', 'timed out', 'refused: compacted'],
  ],
  [
    {
      members: 1,
      hasAuth: true,
      durationMs: 15_000,
      features: [
        'watches',
        'leases',
        'users',
        'queries',
        'transactions',
        'compaction',
        'cold rows',
        'small batches',
        'small segments',
        'small watch passes',
      ],
    },
    [
      'key changed its lease',
      'nested transaction',
      'cold row',
      'range streamed',
      'lease inspected',
      'segment cut',
      'refused: permission',
      'watch: canceled',
      'watch: compacted',
      'watch: fragment',
      'watch: progress on request',
      'watch: permission lost',
    ],
  ],
  [{ members: 3, durationMs: 15_000, faultGapMs: 3000, features: ['hand-over'] }, ['handed over']],
  [{ members: 3, features: ['hung disk'] }, ['handed over from a slow disk']],
  ...OUTAGES.map((outage): [FixedScenario, string[]] => [{ ...TRIAL, outage }, [outage]]),
  [{ ...TRIAL, members: 5, outage: 'leader loses packets' }, ['resigned']],
  [{ ...TRIAL, outage: 'leader crashes', hasOldMember: true }, ['without fast failover']],
  [{ members: 1, tearsWrites: true, features: ['power loss', 'large values'] }, ['tail cut']],
  [
    { members: 1, flags: [...BASE_FLAGS, '--quota-backend-bytes=300000'], features: ['bulk load'] },
    ['refused: no space', 'space freed'],
  ],
  [
    { members: 1, flags: [...BASE_FLAGS, '--quorate-limits-file=/etc/limits'], features: ['bulk load'] },
    ['refused: prefix limit', 'refused: write rate'],
  ],
  [{ members: 1, flags: BASE_FLAGS, features: ['full key index'] }, ['refused: no memory']],
  [
    {
      members: 3,
      flags: [...BASE_FLAGS, '--snapshot-count=20', '--snapshot-catchup-entries=2'],
      features: ['one index', 'partition'],
    },
    ['reopened for a snapshot'],
  ],
  [{ members: 3, features: ['corrupt log', 'replace'] }, ['member rebuilt', 'member replaced', 'fault after a remedy']],
  [{ members: 2, features: ['corrupt log'] }, ['other voter forced']],
  [
    { members: 1, log: 'own disk', features: ['corrupt log'] },
    ['refused: corruption', 'cluster restored', 'refused: two logs'],
  ],
  [{ members: 1, features: ['corrupt log'] }, ['member salvaged']],
  [{ members: 1, durationMs: 10_000, features: ['archive', 'abandon'] }, ['archive restored', 'cluster abandoned']],
  [{ members: 1, durationMs: 10_000, log: 'usual', features: ['mislaid log'] }, ['log moved', 'earlier --wal-dir']],
  [
    { members: 3, durationMs: 10_000, flags: BASE_FLAGS, features: ['old copy', 'divergence'] },
    ['old copy noticed', 'diverged member rebuilt'],
  ],
  [
    {
      members: 3,
      durationMs: 10_000,
      flags: [...BASE_FLAGS, '--quorate-self-healing=false'],
      features: ['divergence'],
    },
    ['alarm CORRUPT treated'],
  ],
  [{ members: 1, features: ['scale'] }, ['member added', 'member removed']],
  [{ members: 1, features: ['replica', 'corrupt log'] }, ['replica added', 'replica forced']],
  [
    { members: 3, state: 'join', features: ['lost majority', 'force beside a majority', 'kill'] },
    ['cluster forced', 'order ignored', 'refused: loss of data'],
  ],
]

const seeds = seedsToRun(1, FAILED)
const traces = new Map<number, string>()
const { failed, reached } = await sweep(seeds, {}, (seed, { traceHash }) => traces.set(seed, traceHash))
const again = await simulate(seeds[0]!)
for (const [fixed, paths] of hasFixedSeeds() ? AIMED : []) {
  for (let seed = 1; seed <= TRIES_MAX && !paths.every((name) => reached.has(name)); seed++) {
    const more = await sweep([seed], { scenario: { durationMs: 30_000, ...fixed } })
    failed.push(...more.failed)
    for (const [name, count] of more.reached) reached.set(name, count)
  }
}

// Loaded last: its hooks slow every promise down, and take the exceptions that simulated processes do not catch.
const { default: t } = await import('tap')
t.same(failed, [], `${seeds.length} seeds keep the guarantees`)
t.equal(again.traceHash, traces.get(seeds[0]!), 'a seed repeats its run')
if (hasFixedSeeds())
  t.same(
    Object.keys(RARE_PATHS).filter((name) => !reached.has(name)),
    [],
    'every rare path is reached',
  )
