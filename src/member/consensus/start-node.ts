// Creates the Raft node and its `LogRetention` from the log and the backend that a start has recovered.

import { type AppliedPoint, type Membership, confStateOf } from '../../core/apply/index.ts'
import { EARLIER_HISTORY, type HistoryName, NO_INDEX, NO_TERM } from '../../base/index.ts'
import type { Random, WitnessStore } from '../../env/index.ts'
import { DEFAULT_LIMITS, RawNode, type RaftConfig } from '../../core/raft/index.ts'
import { type OpenedMemberLog, recoveredCommit } from '../state/bootstrap.ts'
import { type TicketStorage, decodeTicket } from '../witness/ticket.ts'
import { LogRetention } from './log-retention.ts'

/** Bytes of entries per apply turn: about 200 small writes, a few milliseconds. */
const APPLY_TURN_BYTES = 64 * 1024
/** A leader holds this many times one member's `proposalBytes` uncommitted before it drops proposals. */
const PROPOSERS = 3
/** Size of the applied entries that stay in memory while the disk keeps the older ones. */
const TAIL_BYTES = 256 * 1024

/** Time between two reads of the witness's record while nothing happens. */
const WITNESS_POLL_MS = 30_000
/** Time after which a request to the witness is given up, and made again. */
const WITNESS_TIMEOUT_MS = 2000

/** Memory limits for proposals and Raft log entries. */
export interface LogMemory {
  /** Limit on the bytes of this member's pending proposals. */
  readonly proposalBytes: number
  /** Limit on the bytes of applied entries in memory. */
  readonly logBytes: number
  /** Returns the memory that the log may hold now. */
  readonly allowedLogBytes?: () => number
  /**
   * Returns the bytes that the log may grow between two snapshots. A restart reads those entries into memory, so the
   * limit is lower while the key index has taken over that memory.
   */
  readonly spareLogBytes?: (logBytes: number) => number
}

/**
 * Returns the size of all entries that a follower may hold: the applied ones, and what its leader may have uncommitted.
 */
export const followerLogBytes = ({ logBytes, proposalBytes }: LogMemory): number => logBytes + PROPOSERS * proposalBytes

/** Returns the size of the proposals that a leader holds before it drops any. */
export const uncommittedBytesMax = ({ proposalBytes }: LogMemory): number =>
  Math.min(DEFAULT_LIMITS.maxUncommittedBytes, PROPOSERS * proposalBytes)

/**
 * Returns the limit on unacknowledged bytes sent to one follower. They must fit into the send queue of the connection,
 * and into the follower's memory for the log.
 */
const inflightBytesMax = ({ proposalBytes }: LogMemory): number =>
  Math.min(DEFAULT_LIMITS.maxInflightBytes, Math.ceil(proposalBytes / 3))

interface Recovered {
  readonly openedLog: OpenedMemberLog
  readonly applied: AppliedPoint
}

interface NodeParts extends Recovered {
  readonly membership: Membership
  readonly random: Random
  readonly witnessStore?: WitnessStore | undefined
  readonly tickets?: TicketStorage | undefined
}

/** Creates the Raft node. It starts at the backend's applied index, with the membership as of that index. */
export function startNode(
  { openedLog, applied, membership, random, witnessStore, tickets }: NodeParts,
  options: {
    readonly heartbeatMs: number
    readonly electionTicks: number
    readonly preVote: boolean
    readonly readReplica?: object | undefined
    readonly memory: LogMemory
  },
  sources: Pick<
    RaftConfig,
    'entrySource' | 'snapshotSource' | 'unreadableIndex' | 'isReachable' | 'rankOf' | 'isSlow' | 'successor' | 'tracer'
  >,
  historyName: () => HistoryName | undefined,
): RawNode {
  const { recovered } = openedLog
  let hasServed = false
  // A history has its name before that, if its cluster waits for the witness.
  const owner = (): HistoryName | undefined => {
    hasServed ||= membership.members().some(({ clientUrls }) => clientUrls.length > 0)
    hasServed ||= membership.removedIds().length > 0
    return hasServed ? (historyName() ?? EARLIER_HISTORY) : undefined
  }
  return new RawNode(
    {
      id: openedLog.memberId,
      electionTicks: options.electionTicks,
      heartbeatTicks: 1,
      preVote: options.preVote,
      checkQuorum: true,
      ...DEFAULT_LIMITS,
      maxUncommittedBytes: uncommittedBytesMax(options.memory),
      maxInflightBytes: inflightBytesMax(options.memory),
      maxCommittedBytesPerReady: APPLY_TURN_BYTES,
      stepDownOnRemoval: false,
      isReadReplica: options.readReplica !== undefined,
      random,
      witness: witnessStore && {
        clusterId: openedLog.clusterId,
        owner,
        pollTicks: Math.ceil(WITNESS_POLL_MS / options.heartbeatMs),
        timeoutTicks: Math.ceil(WITNESS_TIMEOUT_MS / options.heartbeatMs),
      },
      ...sources,
    },
    {
      hardState: { ...recovered.hardState, commit: recoveredCommit(recovered, applied.index) },
      compacted: { index: recovered.snapshot?.index ?? NO_INDEX, term: recovered.snapshot?.term ?? NO_TERM },
      entries: recovered.entries,
      applied: applied.index,
      confState: confStateOf(membership),
      ticket: tickets?.bytes && decodeTicket(openedLog.memberId, tickets.bytes),
    },
  )
}

export function startRetention(
  { openedLog, applied }: Recovered,
  catchUpEntries = Infinity,
  memory: LogMemory,
): LogRetention {
  const { recovered } = openedLog
  const retention = new LogRetention({
    entriesMax: catchUpEntries,
    bytesMax: Math.min(TAIL_BYTES, memory.logBytes),
    after: recovered.snapshot?.index ?? NO_INDEX,
  })
  retention.note(recovered.entries.filter(({ index }) => index <= applied.index))
  return retention
}
