// Interface between consensus and stable storage. The types are structural: the records of proto/raftpb satisfy them.

import type { ClusterId, Index, MemberId, Origin, Term } from '../base/index.ts'
import type { FileOwner } from './file-system.ts'

export interface LogEntry {
  readonly type: number
  readonly term: Term
  readonly index: Index
  readonly data: Uint8Array
}

export interface LogHardState {
  readonly term: Term
  readonly vote: MemberId
  readonly commit: Index
}

export interface LogConfState {
  readonly voters: readonly MemberId[]
  readonly learners: readonly MemberId[]
  readonly votersOutgoing: readonly MemberId[]
  readonly learnersNext: readonly MemberId[]
  readonly autoLeave: boolean
}

/** A position in the log up to which the state machine was saved. */
interface SnapshotPoint {
  readonly index: Index
  readonly term: Term
  readonly confState: LogConfState
}

/** Content of a `.snap` file: the position, and the membership as of it (v2 store JSON, see storage/snap). */
export interface LogSnapshot extends SnapshotPoint {
  readonly data: Uint8Array
}

/** State of a log when it is opened. */
export interface RecoveredLog<E extends LogEntry = LogEntry> {
  readonly memberId: MemberId
  readonly clusterId: ClusterId
  /** The state from which the cluster began; undefined if the log does not record it. */
  readonly origin?: Origin
  readonly hardState: LogHardState
  /** The newest usable snapshot, undefined when the log starts at its first entry. */
  readonly snapshot: LogSnapshot | undefined
  /** Set if `snapshot` was saved by `LogStorage.saveCheckpoint`, so that the log has no record of it. */
  readonly isCheckpoint?: true
  /** Entries after the snapshot, without gap. */
  readonly entries: readonly E[]
}

export interface LogStorage extends FileOwner {
  /**
   * Appends a batch; calls may overlap, and are written and settled in call order. All batches that wait during a sync
   * share the next write and sync. Resolves once the batch is on stable storage; nothing in it may be acknowledged
   * earlier (Raft paper, figure 2). A commit-only hard state waits in memory for the next durable write, since it may
   * be lost (`MustSync` of etcd-io/raft), and its promise does not wait, unless `savesCommit` is set. `entries` and
   * their data are frozen.
   * @throws WalFailed after any failed write or sync. The log is then unusable: a failed sync is never retried.
   */
  append(hardState: LogHardState | undefined, entries: readonly LogEntry[], savesCommit?: boolean): Promise<void>
  /**
   * Saves the snapshot file, then its record in the log, both durable when it resolves. The backend must already hold
   * everything up to `snapshot.index`.
   */
  saveSnapshot(snapshot: LogSnapshot): Promise<void>
  /**
   * Like `saveSnapshot`, but writes no record to the log. quorate's next start begins at this checkpoint. etcd ignores
   * it and needs the older log to start, so that must not be released. Absent in a log that is not on disk.
   */
  saveCheckpoint?(snapshot: LogSnapshot): Promise<void>
  /** Makes the commit index durable, which `append` may leave for a later write. */
  saveCommit?(): Promise<void>
  /**
   * Replaces the whole log by a received snapshot. Its file and record are durable before anything that follows: then
   * come `hardState` and `entries`, as in `append`. Later calls of `append` are written later.
   */
  install(snapshot: LogSnapshot, hardState: LogHardState | undefined, entries: readonly LogEntry[]): Promise<void>
  /** Unlocks the segments that a recovery from a snapshot at `index` does not need, so that `purge` may delete them. */
  release(index: Index): Promise<void>
  /** Deletes the oldest released segments and snapshot files beyond the limits; 0 keeps all. */
  purge(maxSegments: number, maxSnapshots: number): Promise<void>
  /** Protects the entries after `index` from `release` and `purge`, until the next call. */
  keepAfter(index: Index | undefined): void
  /** Returns the approximate size of the entries after `index`; undefined when they are gone. */
  bytesAfter(index: Index): number | undefined
  /**
   * Reads about 1 MiB of consecutive entries, starting at the durable index `from`; none if that entry is gone. Only
   * committed entries after the last installed or recovered snapshot are final.
   * @throws WalCorrupt, or an error of the file system. The log stays usable.
   */
  read(from: Index): Promise<readonly LogEntry[]>
  close(): Promise<void>
}

/** Thrown when a write or sync of the log failed, or the log is closed: nothing can be appended any more. */
export class WalFailed extends Error {
  override readonly name = 'WalFailed'
  constructor(message: string, cause?: unknown) {
    super(message, { cause })
  }
}

/** The log of a data directory, before it is opened. */
export interface LogProvider {
  /** Reports whether there is at least one segment: the member then restarts instead of starting anew. */
  exists(): Promise<boolean>
  create(ids: { memberId: MemberId; clusterId: ClusterId }): Promise<LogStorage>
  /** @throws WalCorrupt with file and offset when the log is corrupt. */
  open(): Promise<{ log: LogStorage; recovered: RecoveredLog }>
}
