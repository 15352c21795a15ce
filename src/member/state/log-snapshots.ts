// Keeps the log on disk short: after enough entries, records that the backend holds everything up to the applied index,
// and releases older segments.

import { type Index, index as toIndex, asError } from '../../base/index.js'
import type { LogSnapshot, LogStorage, Logger } from '../../env/index.js'
import { type BackendCommitter, CommitFailed } from './backend-committer.js'

export interface SnapshotPolicy {
  /** Entries applied since the last snapshot that trigger the next (--snapshot-count). */
  readonly everyEntries: number
  /**
   * Payload bytes applied since then that also trigger one, because a restart reads all entries after the last
   * snapshot.
   */
  readonly everyBytes: number
  /** Applied entries kept in memory for members that lag a little (--snapshot-catchup-entries). */
  readonly catchUpEntries: number
}

export class LogSnapshots {
  readonly #committer: Pick<BackendCommitter, 'commit'>
  readonly #log: LogStorage
  readonly #describe: () => LogSnapshot
  readonly #policy: Pick<SnapshotPolicy, 'everyEntries' | 'everyBytes'>
  readonly #logger: Logger
  readonly #snapshots: { readonly isInFlight: boolean }
  readonly #onFatal: (error: Error) => void
  #lastIndex: Index
  #bytesSinceLast: number
  #running: Promise<void> | undefined
  #closed = false

  /**
   * `describe` returns the applied index with the configuration and membership at that index. `snapshots`: older
   * segments are kept while another member receives one. `onFatal` is called when a snapshot could not be saved; as in
   * etcd the process has to exit, before the log fills the disk.
   */
  constructor(options: {
    committer: Pick<BackendCommitter, 'commit'>
    log: LogStorage
    describe: () => LogSnapshot
    policy: Pick<SnapshotPolicy, 'everyEntries' | 'everyBytes'>
    logger: Logger
    lastIndex: Index
    /**
     * Size of the entries after `lastIndex` that earlier runs applied. Without it each restart would lengthen the log.
     */
    bytesSinceLast?: number
    snapshots: { readonly isInFlight: boolean }
    onFatal: (error: Error) => void
  }) {
    this.#committer = options.committer
    this.#log = options.log
    this.#describe = options.describe
    this.#policy = options.policy
    this.#logger = options.logger
    this.#lastIndex = options.lastIndex
    this.#bytesSinceLast = options.bytesSinceLast ?? 0
    this.#snapshots = options.snapshots
    this.#onFatal = options.onFatal
  }

  /** Index of the last snapshot that is durable. */
  get lastIndex(): Index {
    return this.#lastIndex
  }

  /** Called after each applied batch with its last index and the payload bytes of its entries. */
  noteApplied(applied: Index, bytes: number): void {
    this.#bytesSinceLast += bytes
    if (this.#closed || this.#running !== undefined) return
    const { everyEntries, everyBytes } = this.#policy
    if (applied - this.#lastIndex <= everyEntries && this.#bytesSinceLast <= everyBytes) return
    void this.#start()
  }

  /** Takes a snapshot now, if anything was applied since the last one. Resolves when it is saved or has failed. */
  async take(): Promise<void> {
    await this.#running
    if (this.#closed || this.#describe().index <= this.#lastIndex) return
    await (this.#running ?? this.#start())
  }

  #start(): Promise<void> {
    this.#running = this.#snapshot()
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

  async #snapshot(): Promise<void> {
    // Take all three in one turn, because they must belong to the same index. The backend may get ahead of them.
    const snapshot = this.#describe()
    const { index } = snapshot
    this.#bytesSinceLast = 0
    this.#logger.info('triggering snapshot', { 'local-member-applied-index': index })
    // Commit the backend first: after the snapshot record, older entries are no longer in the log.
    await this.#committer.commit()
    await this.#log.saveSnapshot(snapshot)
    this.#lastIndex = toIndex(Math.max(this.#lastIndex, index))
    this.#logger.info('saved snapshot to disk', { 'snapshot-index': index })
    if (!this.#snapshots.isInFlight) await this.#log.release(index)
  }

  #failed(error: unknown): void {
    this.#logger.error('failed to save snapshot', { error })
    // A failed committer has reported its error itself.
    if (!(error instanceof CommitFailed)) this.#onFatal(asError(error))
  }
}
