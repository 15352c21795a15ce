// The checks of the simulated cluster can fail: each of these searches has a fault of the product, and must report it.
// They fix the features that the fault needs, to be short, and try seeds in order, to survive changes of timing.
import { BASE_FLAGS } from './server/scenario.js'
import { type SimulateOptions, replayCommand, simulate } from './server/simulate.js'

const SEEDS_MAX = 40
const SHORT = { durationMs: 30_000, hasAuth: false }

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
    scenario: { ...SHORT, members: 1, state: 'new', features: ['scale', 'crash loop', 'delay'] },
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
    scenario: { ...SHORT, members: 1, features: ['full disk'] },
    finding: /^exit: .*ENOSPC/,
  },
  {
    bug: 'a large write is taken to fit into the margin',
    scenario: { ...SHORT, members: 1, diskBytes: 4 * 2 ** 20, features: ['full disk'] },
    finding: /^exit: .*ENOSPC/,
  },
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
