// Parameters of a node, and the state recovered from its log.

import { invariant } from '../../base/index.ts'
import type { Index, MemberId } from '../../base/index.ts'
import type { LogHardState, Random, LeadershipRank } from '../../env/index.ts'
import type { LogPosition } from './log.ts'
import type { ConfStateView } from './configuration.ts'
import type { Entry, Snapshot } from './pb.ts'
import type { RaftTracer } from './trace.ts'
import type { Ticket, WitnessConfig } from './witness-types.ts'

export interface EntryRead {
  readonly follower: MemberId
  /** The entries in [lo, hi) are wanted; the first few of them suffice. */
  readonly lo: Index
  readonly hi: Index
}

export interface EntrySource {
  /**
   * Tells whether a follower should get the entries after `prev` from storage, and not a snapshot. See
   * `Progress.isCatchingUp`.
   */
  serves(follower: MemberId, prev: Index, isCatchingUp: boolean): boolean
  /** Starts a read, which ends with a later call of `RawNode.onEntriesRead`. */
  read(read: EntryRead): void
}

export interface RaftConfig {
  /** ID of this member: never 0, and never reused for another member. */
  readonly id: MemberId
  /**
   * Ticks without a leader before a campaign; the actual timeout is drawn from [electionTicks, 2 * electionTicks - 1].
   */
  readonly electionTicks: number
  /** Ticks between heartbeats, below `electionTicks`. */
  readonly heartbeatTicks: number
  /**
   * Ask for pre-votes before an election, so that a member that was cut off does not disrupt a working leader (Raft
   * thesis 9.6).
   */
  readonly preVote: boolean
  /**
   * A leader steps down when it has not heard from a quorum for `electionTicks`; voters ignore vote requests while they
   * heard from a leader within that time.
   */
  readonly checkQuorum: boolean
  /** Maximum of entry bytes in one append; 0 sends one entry at a time. One entry always passes. */
  readonly maxSizePerMessageBytes: number
  /** Maximum of entry bytes handed out for apply and not yet reported as applied. One entry always passes. */
  readonly maxCommittedBytesPerReady: number
  /** Maximum of appends in flight to one follower, at least 1. */
  readonly maxInflightMessages: number
  /** Maximum of payload bytes in flight to one follower; 0 is no limit. */
  readonly maxInflightBytes: number
  /**
   * Maximum of payload bytes proposed by this leader and not yet applied; beyond it proposals are dropped. 0 is no
   * limit.
   */
  readonly maxUncommittedBytes: number
  readonly random: Random
  /**
   * A leader becomes follower when it applies its own removal or demotion; otherwise it goes on leading but takes no
   * proposals.
   */
  readonly stepDownOnRemoval: boolean
  /**
   * While this node is a learner, it lets the leader batch its appends (replica-feed.ts), and forgets a leader that is
   * silent for an election timeout. Default: false.
   */
  readonly isReadReplica?: boolean
  /** Storage of the compacted entries. Without it, a follower that needs one gets a snapshot. */
  readonly entrySource?: EntrySource
  /**
   * Returns a snapshot for a follower that needs compacted entries; its metadata must name an applied position, not
   * before `floor`, whose later entries can be sent. Undefined means "not now": the node asks again later.
   */
  readonly snapshotSource: (floor: Index) => Snapshot | undefined
  /**
   * Returns the index of the newest applied entry that a follower cannot read, or 0. Until the follower is past it, it
   * gets a snapshot instead of entries.
   */
  readonly unreadableIndex?: (follower: MemberId) => Index
  /** Tells whether a member can be reached; one that cannot is skipped in the order of succession. Default: true. */
  readonly isReachable?: (id: MemberId) => boolean
  /** Returns a voter's rank in the order of succession. All voters must get the same ranks. Default: all equal. */
  readonly rankOf?: (id: MemberId) => LeadershipRank
  /** Tells whether this node's log is so slow that it lets all others campaign first. Default: false. */
  readonly isSlow?: () => boolean
  /** Lets one of two voters go on without the other (witness.ts). */
  readonly witness?: WitnessConfig | undefined
  /**
   * Chooses the successor when a follower asks this leader for a transfer, since only the leader knows who keeps up.
   * Default: the voter that the follower names.
   */
  readonly successor?: () => MemberId | undefined
  readonly tracer?: RaftTracer
}

/** State of a log when it is opened. */
export interface RaftState {
  readonly hardState: LogHardState
  /** Position before the log's first entry; (0, 0) for a log from its beginning. */
  readonly compacted: LogPosition
  /** Entries after `compacted`, all durable. Frozen. */
  readonly entries: readonly Entry[]
  /**
   * Index up to which the state machine has applied entries, within [compacted.index, hardState.commit]. When the state
   * machine was saved later than the hard state, the caller first raises `hardState.commit` to it.
   */
  readonly applied: Index
  /** The configuration as of `applied`. */
  readonly confState: ConfStateView
  /** The stored ticket for the witness. The caller must erase it before a start without `RaftConfig.witness`. */
  readonly ticket?: Ticket | undefined
}

/**
 * Default limits. The in-flight window to one follower is smaller than etcd's, but still above what Linux lets one TCP
 * connection have in flight by default.
 */
export const DEFAULT_LIMITS = {
  maxSizePerMessageBytes: 256 * 1024,
  maxCommittedBytesPerReady: 1024 * 1024,
  maxInflightMessages: 512,
  maxInflightBytes: 8 * 1024 * 1024,
  maxUncommittedBytes: 128 * 1024 * 1024,
} as const

/** @throws InvariantViolation for invalid values, which the validation of the flags should have refused. */
export const checkConfig = (config: RaftConfig): void => {
  const whole = (name: string, value: number, atLeast: number): void =>
    invariant(Number.isSafeInteger(value) && value >= atLeast, '% must be an integer of at least %', name, atLeast)
  invariant(config.id !== 0n, 'member id 0 is reserved')
  whole('heartbeatTicks', config.heartbeatTicks, 1)
  whole('electionTicks', config.electionTicks, config.heartbeatTicks + 1)
  whole('maxSizePerMessageBytes', config.maxSizePerMessageBytes, 0)
  whole('maxCommittedBytesPerReady', config.maxCommittedBytesPerReady, 1)
  whole('maxInflightMessages', config.maxInflightMessages, 1)
  whole('maxInflightBytes', config.maxInflightBytes, 0)
  whole('maxUncommittedBytes', config.maxUncommittedBytes, 0)
}
