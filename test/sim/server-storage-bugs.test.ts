// The simulated cluster finds the planted bugs of storage-bugs.ts. It tries seeds in order, because a change of the
// server shifts the timing of each.
//
// Runs: release, computing
import { BASE_FLAGS, type FixedScenario } from './server/scenario.ts'
import { replayCommand, simulate } from './server/simulate.ts'
import { STORAGE_BUGS } from './server/storage-bugs.ts'

const SEEDS_MAX = 60

const SHORT: FixedScenario = {
  members: 1,
  state: 'new',
  log: 'usual',
  hasAuth: false,
  lookMs: 0,
  flags: [...BASE_FLAGS, '--snapshot-count=20', '--snapshot-catchup-entries=2'],
  features: ['power loss', 'slow disk'],
  tearsWrites: false,
  durationMs: 15_000,
}

/** Few crashes find the store ahead of the log's commit index: the next write ends that state. */
const MANY_CRASHES: FixedScenario = { ...SHORT, flags: BASE_FLAGS, features: ['power loss'], durationMs: 60_000 }

const findings = []
for (const bug of Object.keys(STORAGE_BUGS) as (keyof typeof STORAGE_BUGS)[]) {
  const scenario = bug === 'trusts the commit index in the log after a restart' ? MANY_CRASHES : SHORT
  let finding: string | undefined
  let seed = 0
  while (finding === undefined && seed < SEEDS_MAX) [finding] = (await simulate(++seed, { bug, scenario })).violations
  const { violations } = await simulate(seed, { scenario })
  findings.push({ bug, seed, scenario, finding, without: violations })
}

// Loaded last, as in server.test.ts.
const { default: t } = await import('tap')
for (const { bug, seed, scenario, finding, without } of findings) {
  t.ok(finding, `${bug}: seed ${seed}, ${finding?.split('\n')[0]?.slice(0, 120)}`)
  t.notMatch(finding, /TypeError|ReferenceError/, 'the planted bug still fits the code')
  t.same(without, [], `passes without the bug: ${replayCommand(seed, { scenario })}`)
}
