// Options drawn from a seed: the cluster, its limits and its faults.
//
// Time is only the order of events. Each step draws one event by weight, instead of taking the earliest one by a clock.
// So every order is possible that any latencies, clock rates and sync times could cause, and the weights set its
// probability.
import type { SeededRandom } from '#support/base.ts'

export interface SimOptions {
  readonly voters: number
  readonly learners: number
  /** Members start from configuration entries in the log, like a bootstrapped cluster; otherwise after a snapshot. */
  readonly bootstrapped: boolean
  readonly preVote: boolean
  readonly checkQuorum: boolean
  readonly electionTicks: number
  readonly stepDownOnRemoval: boolean
  readonly maxSizePerMessageBytes: number
  readonly maxCommittedBytesPerReady: number
  readonly maxInflightMessages: number
  readonly maxInflightBytes: number
  readonly maxUncommittedBytes: number
  /** Number of applied entries after which a member saves its state machine and compacts its log. */
  readonly snapshotCount: number
  /** Number of applied entries that a compaction keeps in the log. */
  readonly catchUpEntries: number
  /** Maximum size of a proposal. */
  readonly maxPayloadBytes: number
  readonly dropRate: number
  readonly duplicateRate: number
  /** Distance by which messages of one lane may overtake each other; 1 keeps the order, as transports do. */
  readonly reorderWindow: number
  /** Spread of the links' latencies (sigma of a log-normal distribution); 0 makes all links equal. */
  readonly latencySpread: number
  /** Maximum deviation of the members' clock rates in each direction. */
  readonly clockSkew: number
  /** Share of ticks that are lost. */
  readonly missedTicks: number
  /** Weights of rare events, relative to 1000 for ordinary ones. */
  readonly ticks: number
  readonly crashes: number
  readonly pauses: number
  readonly campaigns: number
  readonly partitions: number
  /** Broken connections, which lose messages in flight. */
  readonly breaks: number
  readonly confChanges: number
  readonly transfers: number
  readonly compactions: number
  readonly reports: number
  /** Messages across a partition wait for its end instead of being lost. */
  readonly partitionsHold: boolean
  /** Number of members with a slow state machine. */
  readonly lazyMembers: number
  /** Share of events that a member only queues, to process them together with the next one. */
  readonly batching: number
  /** Weight of a disk completing a write, among ordinary events; small values make slow disks. */
  readonly diskSpeed: number
  /** Weight of disks that stall for a while. */
  readonly diskStalls: number
  /** Share of reads that reuse an earlier context. */
  readonly repeatedMarks: number
  readonly failsOverFast: boolean
  /** Weight of reports that the leader is gone, right or wrong; a tenth as often a leader resigns. */
  readonly suspicions: number
  /** At the end only a quorum is healed, and the others stay as broken as they are. */
  readonly healQuorumOnly: boolean
  /** Weight of a read of the stored log ending; small values make late reads. With 0, members have no stored log. */
  readonly storedReads: number
  /** Share of those reads that find nothing, or wrong entries. */
  readonly failedReads: number
  /** Number of stored entries that a follower may lack and still get, unless it is catching up already. */
  readonly storedLagMax: number
  /** Weight of calm periods, in which the cluster leaves one member behind. Only with a stored log. */
  readonly spurts: number
  /** The members have a witness, and changes of the membership keep leading to two voters. */
  readonly hasWitness: boolean
  /** Percent of the witness's requests and responses that are lost, late, repeated, or reported as failed. */
  readonly witnessTrouble: number
  /** Percent of the restarts that name another store for the witness, or none. */
  readonly flagChanges: number
  /** Percent of the witness's moves that delete the record. With any, the store is like MinIO, and has marks. */
  readonly deletions: number
  /** Weight of proposals. Without any, a removed member can have the whole log. */
  readonly proposals: number
}

/** Each kind of fault is enabled in about half of the seeds. */
export const drawOptions = (random: SeededRandom): SimOptions => {
  const maybe = (value: number): number => (random.chance(50) ? value : 0)
  return {
    voters: random.pick([1, 2, 3, 3, 3, 3, 4, 5, 5, 7]),
    learners: random.pick([0, 0, 0, 1, 2]),
    bootstrapped: random.chance(50),
    preVote: random.chance(60),
    checkQuorum: random.chance(60),
    electionTicks: random.pick([9, 10, 5, 20, 5 + random.below(16)]),
    stepDownOnRemoval: random.chance(50),
    maxSizePerMessageBytes: random.pick([0, 60, 200, 1 << 20]),
    maxCommittedBytesPerReady: random.pick([1, 100, 1 << 20]),
    maxInflightMessages: random.pick([1, 2, 8, 512]),
    maxInflightBytes: random.pick([0, 10, 200, 1 << 20]),
    maxUncommittedBytes: random.pick([0, 40, 1 << 20]),
    snapshotCount: random.pick([5, 10, 50, 1000]),
    catchUpEntries: random.pick([0, 0, 3, 10, 100]),
    maxPayloadBytes: random.pick([4, 4, 40]),
    dropRate: maybe(random.fraction() * 0.3),
    duplicateRate: maybe(random.fraction() * 0.1),
    reorderWindow: random.pick([1, 1, 1, 4, 50, 1000]),
    latencySpread: maybe(random.fraction() * 2),
    clockSkew: maybe(random.fraction() * 0.1),
    missedTicks: maybe(random.fraction() * 0.3),
    ticks: random.pick([60, 110, 300]),
    crashes: maybe(2 + random.below(15)),
    pauses: maybe(0.5 + random.below(3)),
    campaigns: random.pick([1, 3, 15]),
    partitions: maybe(2 + random.below(8)),
    breaks: maybe(2 + random.below(20)),
    confChanges: random.pick([0, 0, 5, 15, 40]),
    transfers: maybe(2 + random.below(8)),
    compactions: maybe(5 + random.below(30)),
    reports: maybe(5 + random.below(20)),
    partitionsHold: random.chance(50),
    lazyMembers: random.pick([0, 1, 2]),
    batching: random.pick([0, 0.5, 0.9]),
    diskSpeed: random.pick([0.05, 0.15, 0.3]),
    diskStalls: maybe(1 + random.below(4)),
    repeatedMarks: maybe(0.3),
    healQuorumOnly: random.chance(50),
    failsOverFast: random.chance(75),
    suspicions: random.pick([0, 3, 30]),
    // New options go last, so that a seed keeps the others.
    storedReads: random.pick([0, 5, 30, 150]),
    failedReads: maybe(0.3),
    storedLagMax: random.pick([3, 20, 1000, 1000]),
    spurts: maybe(6),
    hasWitness: false,
    witnessTrouble: random.pick([0, 3, 15]),
    flagChanges: maybe(15),
    proposals: 60,
    deletions: 0,
  }
}

/** Replaces options for a run with a witness. Its steps take many events, so faults must leave time between them. */
export const drawPairOptions = (random: SeededRandom): Partial<SimOptions> => ({
  voters: random.pick([1, 2, 2, 2, 3]),
  learners: random.pick([0, 0, 0, 1]),
  electionTicks: random.pick([3, 5, 10]),
  dropRate: random.pick([0, 0, 0.1]),
  crashes: random.pick([0, 1, 3]),
  campaigns: random.pick([0, 0.3, 2]),
  partitions: random.pick([0, 2, 5]),
  pauses: random.pick([0, 1]),
  diskStalls: random.pick([0, 1]),
  confChanges: random.pick([0, 2, 6]),
  transfers: random.pick([0, 1]),
  suspicions: random.pick([0, 1, 5]),
  spurts: random.pick([0, 10, 30]),
  proposals: random.pick([0, 60, 60]),
})

/**
 * For regression seeds, which were chosen without fast failover and stored logs. Draw a new option last and disable it
 * here, so that they repeat their runs.
 */
export const PLAIN_RAFT: Partial<SimOptions> = { failsOverFast: false, suspicions: 0, storedReads: 0 }

/** Values that disable each fault, to shrink a failing run. */
export const HARMLESS: Partial<SimOptions> = {
  dropRate: 0,
  duplicateRate: 0,
  reorderWindow: 1,
  latencySpread: 0,
  clockSkew: 0,
  missedTicks: 0,
  crashes: 0,
  pauses: 0,
  partitions: 0,
  breaks: 0,
  confChanges: 0,
  transfers: 0,
  compactions: 0,
  reports: 0,
  lazyMembers: 0,
  batching: 0,
  diskStalls: 0,
  repeatedMarks: 0,
  suspicions: 0,
  failedReads: 0,
  spurts: 0,
  storedReads: 0,
  learners: 0,
  healQuorumOnly: false,
  witnessTrouble: 0,
  flagChanges: 0,
}
