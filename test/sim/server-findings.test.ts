// The checks of the simulated cluster can fail: each of these searches has a fault of the product, and must report it.
// They fix the features that the fault needs, to be short, and try seeds in order, to survive changes of timing.
import { BASE_FLAGS } from './server/scenario.js'
import { type SimulateOptions, replayCommand, simulate } from './server/simulate.js'

const SEEDS_MAX = 150
const SHORT = { durationMs: 30_000, hasAuth: false }
const SHORT_LOG = [...BASE_FLAGS, '--snapshot-count=10', '--snapshot-catchup-entries=2']
const SINGLE = { durationMs: 10_000, hasAuth: false, members: 1, flags: BASE_FLAGS }

const SEARCHES: readonly (SimulateOptions & { finding: RegExp })[] = [
  {
    bug: 'a lock key is taken over without a write',
    scenario: { ...SHORT, members: 3, features: ['locks', 'elections', 'partition'] },
    finding: /^two holders/,
  },
  {
    bug: 'a removed member gives up its data without proof',
    scenario: { ...SHORT, members: 3, state: 'join', features: ['force beside a majority'] },
    finding: /^lost write/,
  },
  {
    bug: 'an unfinished join is taken for a bootstrap',
    scenario: { ...SINGLE, durationMs: 15_000, state: 'new', flags: SHORT_LOG, features: ['scale', 'kill'] },
    finding: /^exit: .*never completed/,
  },
  {
    bug: 'records behind a bad one are ignored',
    scenario: { ...SHORT, members: 1, flags: BASE_FLAGS, features: ['corrupt log', 'large values'] },
    finding: /^lost write/,
  },
  {
    bug: 'a compaction keeps the keys that its own revision deleted',
    scenario: { ...SHORT, members: 1, flags: BASE_FLAGS, features: ['full key index'] },
    finding: /^liveness/,
  },
  {
    bug: 'no disk space is reserved for tombstones',
    scenario: { ...SHORT, members: 1, flags: BASE_FLAGS, features: ['full disk'] },
    finding: /^exit: .*ENOSPC/,
  },
  {
    bug: 'a large write is taken to fit into the margin',
    scenario: { ...SINGLE, log: 'usual', diskBytes: 4 * 2 ** 20, features: ['full disk'] },
    finding: /^exit: .*ENOSPC/,
  },
  {
    bug: 'a member that reopens is forced again',
    scenario: {
      ...SHORT,
      durationMs: 20_000,
      members: 3,
      state: 'join',
      faultGapMs: 600_000,
      flags: SHORT_LOG,
      features: ['lost majority', 'one index', 'partition'],
    },
    finding: /^(lost write|two clusters|exit: .*removed)/,
  },
  {
    bug: 'a renewal is answered without a quorum',
    scenario: { ...SINGLE, members: 3, faultGapMs: 3000, features: ['leases', 'hand-over', 'one-way link'] },
    finding: /^(stale renewal|early lease)/,
  },
  {
    bug: 'failed proposals stay queued',
    scenario: { ...SINGLE, members: 2, faultGapMs: 3000, features: ['partition'] },
    finding: /^leak/,
  },
  {
    bug: 'a refused write is proposed again',
    scenario: { ...SINGLE, flags: [...BASE_FLAGS, '--quorate-limits-file=/etc/limits'], features: ['transactions'] },
    finding: /^refused write/,
  },
  {
    bug: 'a key stays with its first lease',
    scenario: { ...SINGLE, features: ['leases'] },
    finding: /^(phantom|wrong answer|early lease|endless lease)/,
  },
  { bug: 'leases do not expire', scenario: { ...SINGLE, features: ['leases'] }, finding: /^endless lease/ },
  {
    bug: 'a cancellation silences its whole stream',
    scenario: { ...SINGLE, features: ['watches'] },
    finding: /^watch silent/,
  },
  { bug: 'a closed watch stream keeps its watchers', scenario: { ...SINGLE, features: ['watches'] }, finding: /^leak/ },
  {
    bug: 'watchers keep a permission that was revoked',
    scenario: { ...SINGLE, hasAuth: true, features: ['users'] },
    finding: /^permission/,
  },
  { bug: 'the cache of rows exceeds its share', scenario: { ...SINGLE, features: ['cold rows'] }, finding: /^memory/ },
]

const found: [string, string][] = []
for (const options of SEARCHES) {
  let [seed, violation] = [0, undefined as string | undefined]
  while (violation === undefined && seed < SEEDS_MAX) violation = (await simulate(++seed, options)).violations[0]
  found.push([replayCommand(seed, options), violation ?? 'exception: nothing was found'])
}

// Loaded last, as in server.test.ts.
const { default: t } = await import('tap')
for (const [i, [command, violation]] of found.entries()) t.match(violation, SEARCHES[i]!.finding, command)
