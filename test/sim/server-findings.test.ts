// The checks of the simulated cluster can fail: each of these searches has a fault of the product, and must report it.
// They fix the features that the fault needs, to be short, and try seeds in order, to survive changes of timing.
//
// Runs: release, computing
import { readFileSync } from 'node:fs'
import { matches } from '#support/match.ts'
import { BASE_FLAGS } from './server/scenario.ts'
import { type SimulateOptions, replayCommand, simulate } from './server/simulate.ts'

const SEEDS_MAX = 150
const SHORT = { durationMs: 30_000, hasAuth: false }
const SHORT_LOG = [...BASE_FLAGS, '--snapshot-count=10', '--snapshot-catchup-entries=2']
const SINGLE = { durationMs: 10_000, hasAuth: false, members: 1, flags: BASE_FLAGS }
const TRIAL = { ...SINGLE, durationMs: 1000, members: 3, features: [] }
const WATCHED = { ...SINGLE, features: ['watches'] } as const

const SEARCHES: readonly (SimulateOptions & { finding: RegExp })[] = [
  {
    bug: 'an overtaken snapshot keeps its store',
    scenario: { ...TRIAL, interruptions: ['new leader during a snapshot'] },
    finding: /^second store/,
  },
  {
    bug: 'the commit of a change of members waits in memory',
    scenario: { ...TRIAL, members: 2, interruptions: ['kill after a change of members'] },
    finding: /^forgotten change/,
  },
  {
    bug: 'a learner needs only a share of the index',
    scenario: {
      ...TRIAL,
      members: 1,
      age: { index: 2 ** 31, revision: 2 ** 31, uptimeMs: 0 },
      interruptions: ['learner falls behind'],
    },
    finding: /^early promotion/,
  },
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
    bug: 'an empty member votes under its old ID',
    // With this bug, two members can refuse each other's entries without end, once in each round trip.
    scenario: { ...TRIAL, roundTripMs: 20, state: 'new', features: ['empty start'] },
    finding: /^(lost write|exit: .*beyond the log's end)/,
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
    bug: 'a forgotten flag forces again',
    scenario: {
      ...SHORT,
      durationMs: 20_000,
      members: 3,
      state: 'join',
      features: ['lost majority', 'kill', 'partition'],
    },
    finding: /^(lost write|two clusters|revision jump|watch reliable|exit: .*removed)/,
  },
  {
    bug: 'a forced cluster keeps its revision',
    scenario: { ...SHORT, members: 3, faultGapMs: 600_000, features: ['lost majority'] },
    finding: /^revision jump/,
  },
  {
    bug: 'a renewal is answered without a quorum',
    scenario: { ...SINGLE, members: 3, faultGapMs: 3000, features: ['leases', 'hand-over', 'one-way link'] },
    finding: /^stale renewal/,
  },
  {
    bug: 'failed proposals stay queued',
    scenario: { ...SINGLE, members: 2, faultGapMs: 3000, lastingPercent: 50, features: ['partition'] },
    finding: /^leak/,
  },
  {
    bug: 'a batch of events has the newest revision in its header',
    scenario: { ...SINGLE, features: ['watches', 'small watch passes'] },
    finding: /^watch reliable: resuming watcher/,
  },
  {
    bug: 'a transaction with only comparisons reads local state',
    scenario: { ...TRIAL, leftBehind: ['cut-off leader'] },
    finding: /^stale read/,
  },
  {
    bug: 'a refused write is proposed again',
    scenario: { ...SINGLE, flags: [...BASE_FLAGS, '--quorate-limits-file=/etc/limits'], features: ['transactions'] },
    finding: /^refused write/,
  },
  {
    bug: 'a key stays with its first lease',
    scenario: { ...SINGLE, features: ['leases'] },
    finding: /^phantom/,
  },
  { bug: 'a write is proposed twice', scenario: { ...SINGLE, features: [] }, finding: /^applied twice/ },
  {
    bug: 'reads skip their barrier',
    scenario: { ...SINGLE, members: 3, faultGapMs: 3000, features: ['partition'] },
    finding: /^stale read/,
  },
  {
    bug: 'a leader confirms reads without a quorum',
    scenario: { ...TRIAL, leftBehind: ['cut-off leader'] },
    finding: /^stale read/,
  },
  {
    bug: 'one follower confirms reads among five voters',
    scenario: { ...TRIAL, members: 5, leftBehind: ['cut-off leader'] },
    finding: /^stale read/,
  },
  {
    bug: 'a read joins the batch in flight',
    scenario: { ...TRIAL, leftBehind: ['lagging follower'] },
    finding: /^stale read/,
  },
  {
    bug: 'writes the applied index after the effects',
    scenario: { ...SINGLE, faultGapMs: 3000, features: ['power loss'] },
    finding: /^wrong answer/,
  },
  {
    bug: 'a renewal does not extend its lease',
    scenario: { ...SINGLE, features: ['leases'] },
    finding: /^early lease/,
  },
  ...[60, 200].map((roundTripMs) => ({
    bug: 'only 96 renewals are forwarded at once' as const,
    scenario: { ...TRIAL, roundTripMs, outage: 'many leases are far away' as const },
    finding: /^renewed lease/,
  })),
  {
    bug: 'a follower drops renewals',
    scenario: { ...SINGLE, members: 3, features: ['leases'] },
    finding: /^renewed lease/,
  },
  {
    bug: 'a follower repeats the result of an earlier renewal',
    scenario: { ...SINGLE, members: 3, features: ['sessions'] },
    finding: /^stale renewal/,
  },
  {
    bug: 'memory is allotted twice',
    scenario: { ...SINGLE, faultGapMs: 1500, features: ['bursts', 'memory pressure', 'slow disk'] },
    finding: /^memory: .*with room for/,
  },
  { bug: 'a member differs, and nobody checks', scenario: { ...SINGLE, members: 2, features: [] }, finding: /^hash/ },
  { bug: 'events are sent twice', scenario: WATCHED, finding: /^watch unique/ },
  { bug: 'events are dropped', scenario: WATCHED, finding: /^watch reliable/ },
  { bug: 'events are reversed', scenario: WATCHED, finding: /^watch order/ },
  { bug: 'each event has its own response', scenario: WATCHED, finding: /^watch atomic/ },
  { bug: 'progress is announced before the events', scenario: WATCHED, finding: /^watch bookmark/ },
  { bug: 'large revisions are joined', scenario: { ...SINGLE, features: ['bursts'] }, finding: /^watch size/ },
  {
    bug: 'followers wait for a leader that is gone',
    scenario: { ...TRIAL, outage: 'leader crashes' },
    finding: /^outage/,
  },
  {
    bug: 'a new leader fails waiting reads',
    scenario: { ...TRIAL, outage: 'leader freezes' },
    finding: /^outage: .*leader changed/,
  },
  {
    bug: 'entries are sent only from memory',
    scenario: { ...TRIAL, outage: 'a new member has a slow link' },
    finding: /^snapshots/,
  },
  {
    bug: 'a read of entries never ends',
    scenario: { ...TRIAL, outage: 'a member returns over a slow link' },
    finding: /^catch-up/,
  },
  {
    bug: 'an entry from the disk loses its data',
    scenario: { ...SINGLE, members: 3, faultGapMs: 3000, features: ['short tail', 'partition'] },
    finding: /^wrong entry/,
  },
  {
    bug: 'a write that waits is redirected',
    scenario: { ...SINGLE, members: 3, faultGapMs: 3000, redirects: true, features: ['partition'] },
    finding: /^applied twice/,
  },
  {
    bug: 'the failures of a preferred member are forgotten',
    scenario: { ...TRIAL, outage: 'the preferred member keeps crashing' },
    finding: /^leader changes/,
  },
  { bug: 'hand-overs know no rest', scenario: { ...TRIAL, outage: 'links flap' }, finding: /^leader changes/ },
  {
    bug: 'reads wait for a quorum without end',
    scenario: { ...SINGLE, members: 2, faultGapMs: 3000, lastingPercent: 50, features: ['partition'] },
    finding: /^unanswered/,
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
  // One bug may break several rules. An exception means that it no longer fits the code.
  const isSought = (text: string): boolean => options.finding.test(text) || /TypeError|ReferenceError/.test(text)
  while (violation === undefined && seed < SEEDS_MAX)
    violation = (await simulate(++seed, options)).violations.find(isSought)
  found.push([replayCommand(seed, options), violation ?? 'exception: nothing was found'])
}

// Loaded last, as in server.test.ts.
const { default: t } = await import('tap')
for (const [i, [command, violation]] of found.entries()) matches(t, violation, SEARCHES[i]!.finding, command)

const guarantees = readFileSync(new URL('../../docs/guarantees.md', import.meta.url), 'utf8')
const checks = guarantees.split('\n').flatMap((line) => (line.startsWith('|') ? line.split('|').at(-2)! : []))
const named = new Set(checks.flatMap((cell) => [...cell.matchAll(/`([a-z -]+)`/g)].map((match) => match[1]!)))
t.ok(named.size > 15, 'the guarantees name their rules')
t.same(
  [...named].filter((rule) => !found.some(([, violation]) => violation.startsWith(`${rule}:`))),
  [],
  'each of those rules has fired',
)
