// Wraps the member's log, so that etcd can start from it with the database file of kept-database.ts.
//
// etcd starts from the last snapshot record of the log. It needs a database that contains that snapshot, as `db` or as
// `INDEX.snap.db`, and all later entries (etcd's server/storage/backend.go, RecoverSnapshotBackend).
//
// Invariant: while the file is kept, no snapshot record is ahead of it, and no segment after the last record is
// released (kept-database-crash.test.ts). `saveSnapshot` ensures the first half, and `release` the second.
//
// The member takes snapshots at its own pace. One that is ahead of the file is saved as a checkpoint, from which
// quorate can start, and which etcd ignores:
//
//                             file   record   checkpoint   log is needed after
//   at first                  100    100      -            100
//   snapshot at 150           100    100      150          100
//   file refreshed at 170     170    170      -            170
//   snapshot at 200           170    170      200          170
//   file removed              -      200      -            200

import { type Index, NO_INDEX, index as toIndex } from '../../base/index.ts'
import type { LogEntry, LogHardState, LogSnapshot, LogStorage, RecoveredLog } from '../../env/index.ts'

/** Approximate size of an entry's WAL record without its data. */
const RECORD_BYTES = 40

/** State of etcd's database file. It decides which snapshots may get a record in the log. */
export type DatabaseState =
  /** The file holds the state at `index`. Snapshots up to there may be recorded. */
  | { readonly kind: 'present'; readonly index: Index }
  /** The first file is about to be written. Until then etcd can replay a log without records, so none is added. */
  | { readonly kind: 'awaited' }
  /** No file is wanted, or none could be written. Every snapshot is recorded. */
  | { readonly kind: 'absent' }

/** The owner of the database file, as the log sees it. */
interface DatabaseKeeper {
  state(): DatabaseState
  /** Checks again whether a file is wanted. Returns undefined if one is wanted already. */
  reconsider(): Promise<void> | undefined
  /** Called before the log is replaced by a snapshot from the leader. */
  onInstalling(): void
  /** Called when that snapshot is durable in the log. The keeper calls `noteInstalled`, and replaces its file. */
  onInstalled(index: Index): Promise<void>
}

export class EtcdReadableLog implements LogStorage {
  readonly #log: LogStorage
  readonly #keeper: DatabaseKeeper
  /** The newest snapshot that was saved only as a checkpoint, and still lacks a snapshot record. */
  #checkpoint: LogSnapshot | undefined
  #recorded: Index
  /** Index of the last record that this process has made durable; the log before it may be released. */
  #released: Index = NO_INDEX
  #appendedBytes = 0
  /** The last append had no entries, so the log may hold its commit index only in memory. */
  #isCommitUnsaved = false

  constructor(log: LogStorage, { snapshot, isCheckpoint }: RecoveredLog, keeper: DatabaseKeeper) {
    this.#log = log
    this.#keeper = keeper
    this.#checkpoint = isCheckpoint && snapshot
    this.#recorded = isCheckpoint || snapshot === undefined ? NO_INDEX : snapshot.index
  }

  /**
   * Index of the log's last snapshot record. After a start from a checkpoint that index is unknown, so this is
   * `NO_INDEX` until the next record is written.
   */
  get recorded(): Index {
    return this.#recorded
  }

  get hasCheckpoint(): boolean {
    return this.#checkpoint !== undefined
  }

  /** Approximate bytes that this process has appended to the log. */
  get appendedBytes(): number {
    return this.#appendedBytes
  }

  // --- calls of the member

  async saveSnapshot(snapshot: LogSnapshot): Promise<void> {
    const reconsidering = this.#keeper.reconsider()
    if (reconsidering !== undefined) await reconsidering
    if (snapshot.index <= this.#recorded) return
    const database = this.#keeper.state()
    const mayRecord = database.kind === 'present' ? snapshot.index <= database.index : database.kind === 'absent'
    if (mayRecord) return this.record(snapshot)
    this.#checkpoint = snapshot
    await this.#log.saveCheckpoint?.(snapshot)
  }

  release(index = this.#released): Promise<void> {
    return this.#log.release(toIndex(Math.min(index, this.#released)))
  }

  append(hardState: LogHardState | undefined, entries: readonly LogEntry[], savesCommit?: boolean): Promise<void> {
    this.#count(entries)
    if (hardState !== undefined || entries.length > 0) this.#isCommitUnsaved = entries.length === 0
    return this.#log.append(hardState, entries, savesCommit)
  }

  install(snapshot: LogSnapshot, hardState: LogHardState | undefined, entries: readonly LogEntry[]): Promise<void> {
    this.#keeper.onInstalling()
    this.#recorded = snapshot.index
    this.#count(entries)
    return this.#log.install(snapshot, hardState, entries).then(() => this.#keeper.onInstalled(snapshot.index))
  }

  readonly purge: LogStorage['purge'] = (maxSegments, maxSnapshots) => this.#log.purge(maxSegments, maxSnapshots)
  readonly keepAfter: LogStorage['keepAfter'] = (index) => this.#log.keepAfter(index)
  readonly bytesAfter: LogStorage['bytesAfter'] = (index) => this.#log.bytesAfter(index)
  readonly read: LogStorage['read'] = (from) => this.#log.read(from)

  /** Leaves the log open, because the keeper records a last snapshot after the member has closed. */
  close(): Promise<void> {
    return Promise.resolve()
  }

  // --- calls of the keeper

  /** Writes the record of a snapshot. The database file must contain that snapshot, or be absent. */
  async record(snapshot: LogSnapshot): Promise<void> {
    const { index } = snapshot
    if (index > this.#recorded) {
      await this.#log.saveSnapshot(snapshot)
      this.#recorded = toIndex(Math.max(this.#recorded, index))
      this.#released = toIndex(Math.max(this.#released, index))
    }
    if (this.#checkpoint !== undefined && this.#checkpoint.index <= this.#recorded) this.#checkpoint = undefined
  }

  /** Like `record`, for the last checkpoint, if there is one. */
  async recordCheckpoint(): Promise<void> {
    if (this.#checkpoint !== undefined) await this.record(this.#checkpoint)
  }

  /** Notes that the log begins with a received snapshot at `index`, so that nothing before it is needed. */
  noteInstalled(index: Index): void {
    this.#checkpoint = undefined
    this.#released = index
  }

  /** Writes the commit index to disk, because etcd's --force-new-cluster drops all entries after the one it finds. */
  flushCommit(): void {
    if (!this.#isCommitUnsaved) return
    this.#isCommitUnsaved = false
    // The error can be ignored here: a log that has failed also refuses the member's next append.
    this.#log.saveCommit?.().catch(() => undefined)
  }

  #count(entries: readonly LogEntry[]): void {
    for (const { data } of entries) this.#appendedBytes += RECORD_BYTES + data.length
  }
}
