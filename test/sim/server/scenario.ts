// Draws the configuration, the workloads and the faults of a seed. Each is on in about half of the seeds (swarm
// testing): a run with few of them reaches deeper states than one with all.

import type { SeededRandom } from '#support/base.ts'

const MIB = 1024 * 1024
const YEAR_MS = 365 * 24 * 3_600_000

const WORKLOADS = [
  'large values',
  'lists',
  'watches',
  'leases',
  'sessions',
  'locks',
  'elections',
  'compaction',
  'defragmentation',
  'bulk load',
  'impatience',
  'slow readers',
  'transactions',
  'users',
  'queries',
  'bursts',
] as const
export const FAULTS = [
  'partition',
  'one-way link',
  'firewall',
  'rejecting firewall',
  'packet loss',
  'little bandwidth',
  'resets',
  'delay',
  'pause',
  'clock jump',
  'kill',
  'power loss',
  'restart',
  'crash loop',
  'slow disk',
  'hung disk',
  'hand-over',
  'foreign files',
  'memory pressure',
] as const
export const RUNBOOKS = [
  'replace',
  'scale',
  'replica',
  'lost majority',
  'restore',
  'archive',
  'abandon',
  'old copy',
  'divergence',
  'mislaid log',
  'corrupt store',
  'corrupt log',
  'force beside a majority',
  'empty start',
] as const

/** Only scenarios with a witness draw these. */
export const WITNESS_FAULTS = ['bucket cut off', 'expired credentials', 'changed flag'] as const
export const WITNESS_RUNBOOKS = ['force the stale voter'] as const

/** Faults that the whole cluster meets at the end, one at a time (outages.ts). */
export const OUTAGES = [
  'leader crashes',
  'leaders crash in turn',
  'leader freezes',
  'leader is deaf',
  'links are cut',
  'leader loses packets',
  'links flap',
  'follower is down',
  'members are throttled',
  'round trips are long',
  'many leases are far away',
  'bandwidth is low',
  'a new member has a slow link',
  'a member returns over a slow link',
  'firewall rejects for a moment',
  'operator moves the leader',
  'a member is cut off from Go clients',
  'the preferred member keeps crashing',
  'disk of the leader stalls',
  'disk of a follower stalls',
  'disk stalls again and again',
  'disks all stall',
] as const

/** Members at which clients keep reading while the others take writes (left-behind.ts). */
export const LEFT_BEHIND = ['cut-off leader', 'frozen leader', 'lagging follower'] as const

/** Scenes that interrupt a step of the cluster (interruptions.ts). */
const INTERRUPTIONS = [
  'kill after a change of members',
  'learner falls behind',
  'new leader during a snapshot',
] as const

/** Limits that a bulk load reaches. */
const LIMITS = ['full key index', 'full disk'] as const

/** Internal limits that a seed makes small (shrunk.ts). */
const SHRUNK = [
  'cold rows',
  'small batches',
  'small segments',
  'small watch passes',
  'small buffers',
  'short tail',
  'one index',
] as const

export type Fault = (typeof FAULTS | typeof WITNESS_FAULTS)[number]
export type Runbook = (typeof RUNBOOKS | typeof WITNESS_RUNBOOKS)[number]
export type Outage = (typeof OUTAGES)[number]
export type LeftBehind = (typeof LEFT_BEHIND)[number]
export type Interruption = (typeof INTERRUPTIONS)[number]
type Feature = (typeof LIMITS | typeof SHRUNK | typeof WORKLOADS)[number] | Fault | Runbook

/** Counters with which an old cluster begins (age.ts). */
export interface Age {
  readonly index: number
  readonly revision: number
  /** Monotonic time of the members. */
  readonly uptimeMs: number
}

export interface Scenario {
  readonly members: number
  /** `join`: bootstrapped with `auto`, as the manual recommends. */
  readonly state: 'new' | 'auto' | 'join'
  readonly log: 'usual' | 'own directory' | 'own disk'
  readonly hasAuth: boolean
  readonly diskBytes: number
  /** V8's heap limit. The key index may take a part of it, so a small one is reached with a few thousand keys. */
  readonly heapBytes: number
  /** See `ProcessClock.lookMs`. */
  readonly lookMs: number
  readonly flags: readonly string[]
  readonly features: ReadonlySet<Feature>
  readonly faults: readonly Fault[]
  /** Added to each round trip between two members. */
  readonly roundTripMs: number
  /** Time with faults, after the bootstrap. */
  readonly durationMs: number
  /** Longest time between two faults. */
  readonly faultGapMs: number
  /** Chance that a member meets a fault when its state changes, and that a fault follows at the end of another. */
  readonly aimedPercent: number
  /** Chance that a fault outlasts every timeout of a request, and the members' memory of links. */
  readonly lastingPercent: number
  /** Whether faults begin before the bootstrap, when no client is there yet. */
  readonly hasEarlyFaults: boolean
  /** A power loss waits for a write of several sectors, which a random moment hardly ever meets. */
  readonly tearsWrites: boolean
  readonly outage: Outage | undefined
  /** Follows `outage`, and meets what the members remember of it. */
  readonly nextOutage: Outage | undefined
  /** The first machine takes no part in fast failover, like etcd. */
  readonly hasOldMember: boolean
  /** The members redirect clients, and the workloads behave like Go's client. */
  readonly redirects: boolean
  /** Leader priorities of the first machines. */
  readonly priorities: readonly number[]
  /** Scenes that follow the outages. */
  readonly leftBehind: readonly LeftBehind[]
  readonly interruptions: readonly Interruption[]
  /** Undefined: the cluster is new. */
  readonly age: Age | undefined
  /** All members run with `--quorate-witness`. No seed draws this: a run asks for it. */
  readonly hasWitness: boolean
  /** See `Bucket`. Its trouble ends with the faults. */
  readonly bucket: { readonly roundTripMs: number; readonly troublePercent: number }
}

/** Runbooks in which the witness matters most. A scenario with one draws them a second time. */
const PAIR_RUNBOOKS: readonly Runbook[] = ['replace', 'scale', 'old copy', 'empty start', ...WITNESS_RUNBOOKS]

/** Parts of a scenario that a run does not draw. `features` includes the faults. */
export type FixedScenario = Partial<Omit<Scenario, 'features' | 'faults'>> & { readonly features?: readonly Feature[] }

export const BASE_FLAGS = [
  '--bcrypt-cost=4',
  '--max-learners=3',
  '--quorate-memory-limit=192MiB',
  '--watch-progress-notify-interval=2s',
]

export function drawScenario(random: SeededRandom, fixed: FixedScenario = {}): Scenario {
  const some = <T>(items: readonly T[], percent: number): T[] => items.filter(() => random.chance(percent))
  const maybe = (percent: number, ...flags: string[]): string[] => (random.chance(percent) ? flags : [])
  const faults = some(FAULTS, random.pick([15, 30, 60]))
  // These take most of the time of their runs.
  const costly: readonly Feature[] = ['bulk load', 'bursts', 'sessions']
  const workloads = some(WORKLOADS, 50).filter((name) => !costly.includes(name) || random.chance(20))
  const limits = some(LIMITS, 5)
  const { hasWitness = false } = fixed
  const forPairs: Feature[] = hasWitness
    ? [...some(WITNESS_FAULTS, 50), ...some(['partition', 'kill'] as const, 40), ...some(PAIR_RUNBOOKS, 15)]
    : []
  const features = new Set<Feature>(
    fixed.features ?? [
      ...workloads,
      ...faults,
      ...some(RUNBOOKS, random.pick([0, 10, 15])),
      ...limits,
      ...some(SHRUNK, 35),
      ...forPairs,
    ],
  )
  if (features.has('full disk') || features.has('full key index')) features.add('bulk load')
  if (features.has('full disk')) features.delete('bursts')
  const hasAuth = fixed.hasAuth ?? random.chance(30)
  if (!hasAuth) features.delete('users')
  const isFree = fixed.features === undefined
  const members =
    fixed.members ?? random.pick(hasWitness ? [1, 2, 2, 2, 2, 2, 2, 2, 3] : [1, 1, 2, 3, 3, 3, 3, 3, 3, 3, 4, 5])
  const outage = isFree && !hasWitness && members >= 3 && random.chance(60) ? random.pick(OUTAGES) : undefined
  // Outages have no promised times without fast failover.
  const slowFailoverPercent = outage === undefined ? 25 : 5
  const flags = [
    ...BASE_FLAGS,
    ...random.pick([[], [], ['--quorate-encryption-keys=/etc/keys'], ['--quorate-etcd-database=10s']]),
    ...maybe(70, `--snapshot-count=${random.pick([20, 200])}`, `--snapshot-catchup-entries=${random.pick([2, 20])}`),
    ...maybe(25, `--quota-backend-bytes=${random.pick([1, 4]) * MIB}`),
    ...maybe(20, '--quorate-limits-file=/etc/limits'),
    ...maybe(30, '--quorate-auto-disarm'),
    ...maybe(slowFailoverPercent, '--pre-vote=false'),
    ...maybe(30, '--corrupt-check-time=10s'),
    ...maybe(15, '--quorate-self-healing=false'),
    ...maybe(20, '--feature-gates=InitialCorruptCheck=true'),
    ...maybe(30, '--compaction-batch-limit=10'),
  ]
  const smallDisk = random.pick([8, 16]) * MIB
  const smallHeap = random.pick([1, 2]) * MIB
  return {
    members,
    state: random.pick(['new', 'auto', 'join'] as const),
    log: random.pick(['usual', 'usual', 'own directory', 'own disk'] as const),
    hasAuth,
    diskBytes: features.has('full disk') ? smallDisk : 64 * MIB,
    heapBytes: features.has('full key index') ? smallHeap : 1024 * MIB,
    lookMs: random.pick([0, 0, 0.002, 0.02]),
    roundTripMs: isFree ? random.pick([0, 0, 0, 60, 200]) : 0,
    durationMs: random.chance(3) ? 60_000 : random.pick([4000, 4000, 8000, 8000, 16_000]),
    faultGapMs: random.pick([1500, 3000, 6000]),
    aimedPercent: random.pick([0, 15, 40]),
    lastingPercent: random.pick([0, 0, 0, 25]),
    hasEarlyFaults: random.chance(20),
    tearsWrites: random.chance(25),
    outage,
    nextOutage: outage !== undefined && random.chance(25) ? random.pick(OUTAGES) : undefined,
    hasOldMember: isFree && random.chance(slowFailoverPercent),
    redirects: isFree && random.chance(40),
    priorities: isFree && random.chance(30) ? Array.from({ length: 5 }, () => random.below(3)) : [],
    leftBehind: isFree ? some(LEFT_BEHIND, 25) : [],
    interruptions: isFree ? some(INTERRUPTIONS, 20) : [],
    age: isFree && random.chance(30) ? drawAge(random) : undefined,
    hasWitness,
    bucket: hasWitness
      ? { roundTripMs: random.pick([2, 50, 50, 400]), troublePercent: random.pick([0, 5, 15, 25]) }
      : { roundTripMs: 50, troublePercent: 0 },
    ...fixed,
    flags: [
      ...(fixed.flags ?? flags),
      ...(hasAuth ? ['--quorate-root-password-file=/etc/password'] : []),
      ...(features.has('divergence') ? ['--corrupt-check-time=5s'] : []),
    ],
    features,
    faults: [...FAULTS, ...WITNESS_FAULTS].filter((fault) => features.has(fault)),
  }
}

function drawAge(random: SeededRandom): Age {
  const justBelow = (distanceMax: number): number => random.pick([2 ** 31, 2 ** 32]) - 1 - random.below(distanceMax)
  return { index: justBelow(100), revision: justBelow(50), uptimeMs: random.chance(30) ? YEAR_MS : justBelow(10_000) }
}
