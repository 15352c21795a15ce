// Keeps the log on disk short: after enough entries, records that the backend holds everything up to the applied index,
// and releases older segments.

import { type Index, type MemberId, index as toIndex, asError, errorCode, hexId } from '../../base/index.ts'
import type { Backend, LogSnapshot, LogStorage, Logger } from '../../env/index.ts'
import { type BackendCommitter, CommitFailed } from './backend-committer.ts'

export interface SnapshotPolicy {
  /** Entries applied since the last snapshot that trigger the next (--snapshot-count). */
  readonly everyEntries: number
  /**
   * Bytes of entries applied since the last snapshot that trigger the next. This bounds the memory of a restart, which
   * reads all entries after the last snapshot.
   */
  readonly everyBytes: number
  /** Lag beyond which a member gets a snapshot (--snapshot-catchup-entries); undefined: whichever is cheaper. */
  readonly catchUpEntries: number | undefined
}

export interface LogSnapshotsOptions {
  readonly self: MemberId
  readonly committer: Pick<BackendCommitter, 'commit'>
  readonly backend: Pick<Backend, 'sync'>
  /** Reports whether another program would take the disk space that a sync of the backend needs. */
  readonly isSpaceContested?: () => Promise<boolean> | undefined
  readonly log: LogStorage
  /** Returns the applied index with the configuration and membership at that index. */
  readonly describe: () => LogSnapshot
  readonly policy: Pick<SnapshotPolicy, 'everyEntries' | 'everyBytes'>
  /** Lowers `everyBytes` while the key index has taken over the memory that a restart needs for a log of this size. */
  readonly spareBytes?: ((logBytes: number) => number) | undefined
  readonly logger: Logger
  readonly lastIndex: Index
  /**
   * Bytes of the entries after `lastIndex` that were applied before this start. If the count began at zero, each
   * restart would delay the next snapshot, and the log would grow.
   */
  readonly bytesSinceLast?: number
  /** Protects the entries that other members need. */
  readonly storedLog: { keep(): void }
  /** Called when a snapshot could not be saved; as in etcd the process has to exit, before the log fills the disk. */
  readonly onFatal: (error: Error) => void
}

export class LogSnapshots {
  readonly #options: LogSnapshotsOptions
  #lastIndex: Index
  /** Index of the last snapshot that was skipped. The next one is due as if it had been saved. */
  #skippedIndex = 0
  #bytesSinceLast: number
  #running: Promise<void> | undefined
  #closed = false

  constructor(options: LogSnapshotsOptions) {
    this.#options = options
    this.#lastIndex = options.lastIndex
    this.#bytesSinceLast = options.bytesSinceLast ?? 0
  }

  /** Index of the last snapshot that is durable. */
  get lastIndex(): Index {
    return this.#lastIndex
  }

  /** Whether the last snapshot was skipped. */
  get isOverdue(): boolean {
    return this.#skippedIndex > this.#lastIndex
  }

  /** Called after each applied batch with its last index and the payload bytes of its entries. */
  noteApplied(applied: Index, bytes: number): void {
    this.#bytesSinceLast += bytes
    if (this.#closed || this.#running !== undefined) return
    const { policy, spareBytes } = this.#options
    const everyBytes = Math.min(policy.everyBytes, spareBytes?.(this.#bytesSinceLast) ?? Infinity)
    const entries = applied - Math.max(this.#lastIndex, this.#skippedIndex)
    if (entries <= policy.everyEntries && this.#bytesSinceLast <= everyBytes) return
    void this.#start(false)
  }

  /** Takes a snapshot now, if anything was applied since the last one. Resolves when it is saved, skipped or failed. */
  async take(): Promise<void> {
    await this.#running
    if (this.#closed || this.#options.describe().index <= this.#lastIndex) return
    await (this.#running ?? this.#start(true))
  }

  #start(isForced: boolean): Promise<void> {
    this.#running = this.#snapshot(isForced)
      .catch((error: unknown) => this.#failed(error))
      .finally(() => (this.#running = undefined))
    return this.#running
  }

  /** The log now begins with another member's snapshot at `index`. */
  noteInstalled(index: Index): void {
    this.#lastIndex = index
    this.#bytesSinceLast = 0
  }

  /** Starts no more snapshots, and resolves when the running one is done. */
  async close(): Promise<void> {
    this.#closed = true
    await this.#running
  }

  async #snapshot(isForced: boolean): Promise<void> {
    const { describe, log, logger, policy, self, storedLog } = this.#options
    // Index, configuration and membership are read in one turn, so that they match. The backend may get ahead of them.
    const snapshot = describe()
    const { index } = snapshot
    this.#bytesSinceLast = 0
    logger.info('triggering snapshot', {
      'local-member-id': hexId(self),
      'local-member-applied-index': index,
      'local-member-snapshot-index': this.#lastIndex,
      'local-member-snapshot-count': policy.everyEntries,
      'snapshot-forced': isForced,
    })
    const reason = await this.#syncBackend()
    if (reason !== undefined) {
      this.#skippedIndex = index
      return logger.warn('skipped a snapshot; the log is kept', { 'snapshot-index': index, reason })
    }
    await log.saveSnapshot(snapshot)
    this.#lastIndex = toIndex(Math.max(this.#lastIndex, index))
    logger.info('saved snapshot to disk', { 'snapshot-index': index })
    storedLog.keep()
    await log.release(index)
  }

  /** Commits and syncs the backend. If that must be skipped but the member can go on, returns the reason. */
  async #syncBackend(): Promise<string | undefined> {
    const { backend, committer, isSpaceContested } = this.#options
    // Do not risk a full disk: after a commit or a sync has failed on one, LevelDB takes no more writes.
    const contested = isSpaceContested?.()
    if (contested !== undefined && (await contested)) return 'another program takes all free disk space'
    // The snapshot lets the log drop older entries. Commit and sync their effects first, so that neither a restart nor
    // a repair of the backend needs them.
    await committer.commit()
    try {
      await backend.sync()
      return undefined
    } catch (error) {
      if (errorCode(error) !== 'ENOENT') throw error
      // Keep running: only this process can still read the deleted files, so an operator can save a snapshot from it.
      return 'files of the store are missing'
    }
  }

  #failed(error: unknown): void {
    this.#options.logger.error('failed to save snapshot', { error })
    // A failed committer has reported its error itself.
    if (!(error instanceof CommitFailed)) this.#options.onFatal(asError(error))
  }
}
