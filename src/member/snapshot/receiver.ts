// Receives another member's snapshot into the unused one of the two store directories, and then passes its message to
// Raft. If Raft accepts it, the new store waits until the snapshot is recorded in the WAL. Otherwise it is removed.

import type { AppliedPoint } from '../../core/apply/index.ts'
import { type ClusterId, NO_MEMBER } from '../../base/index.ts'
import type { Backend, BackendDirectories, Logger, IncomingSnapshotWriter, StoreDirectory } from '../../env/index.ts'
import type { raftpb } from '../../proto/index.ts'
import type { TransferProgress } from '../consensus/catch-up-report.ts'
import type { RaftDriver } from '../consensus/raft-driver.ts'
import { SnapshotStoreWriter, type ReceiveDatabase } from './snapshot-store-writer.ts'
import type { SnapshotInstallation } from './installation.ts'
import type { SnapshotSpace } from './snapshot-space.ts'
import { type IndexBuilder, type ReceivedStore, StoreBuild, unlimitedIndexes } from './store-build.ts'
import { SnapshotLost, completeStore, discardStore, isSamePoint } from './stores.ts'

export interface ReceiverOptions {
  readonly directories: BackendDirectories
  readonly logger: Logger
  /** Builds the key index; by default without a memory limit. */
  readonly indexes?: IndexBuilder | undefined
  readonly clusterId: ClusterId
  readonly installation: SnapshotInstallation
  /** Returns the directory for the new store, after the old store in it has lost its readers and is removed. */
  readonly freeSlot: () => Promise<StoreDirectory>
  /** Starts receiving the database file of an etcd member. If absent, such snapshots are refused. */
  readonly receiveDatabase?: ReceiveDatabase | undefined
  /** Called with a complete store before consensus hears of its snapshot. Never rejects. */
  readonly onReceived?: ((backend: Backend, point: AppliedPoint) => Promise<void>) | undefined
  /** Undoes `onReceived` for a snapshot that consensus has not restored. Never rejects. */
  readonly onDropped?: (() => Promise<void>) | undefined
  /** Checks the disk space; by default a snapshot always fits. */
  readonly space?: SnapshotSpace | undefined
  /** `step` must be synchronous: the receiver checks right after it whether Raft accepted the snapshot. */
  readonly driver: Pick<RaftDriver, 'step'> & {
    readonly node: Pick<RaftDriver['node'], 'committed' | 'termAt' | 'isRestoring'>
  }
  readonly machine: { readonly applied: AppliedPoint }
}

interface Received {
  readonly point: AppliedPoint
  readonly store: ReceivedStore
}

/** Receives one snapshot at a time. Others are refused until it is installed; the leader then offers them again. */
export class PeerSnapshotReceiver {
  readonly #options: ReceiverOptions
  /** Complete store; set while the installation waits for the log. */
  #received: Received | undefined
  #progress = { peer: NO_MEMBER, doneBytes: 0, sizeBytes: 0 }
  #storeWriter: SnapshotStoreWriter | undefined
  /** The latest disk operation, which `close` waits for. Never rejects. */
  #lastStep: Promise<unknown> = Promise.resolve()
  #closed = false

  constructor(options: ReceiverOptions) {
    this.#options = options
  }

  get progress(): TransferProgress | undefined {
    return this.#storeWriter === undefined ? undefined : this.#progress
  }

  /** Returns undefined when the snapshot is not needed, or cannot be received now. */
  async begin(message: raftpb.Message, sizeBytes = 0): Promise<IncomingSnapshotWriter | undefined> {
    const { driver, installation } = this.#options
    const at = message.snapshot?.metadata
    if (at === undefined || at.index === 0 || installation.stage === 'receiving' || this.#closed) return undefined
    // The log already contains everything up to the snapshot, so its rows are not needed.
    if (at.index <= driver.node.committed || driver.node.termAt(at.index) === at.term) {
      // Raft must still respond with this member's index, or the leader would offer the snapshot forever.
      driver.step([message])
      return undefined
    }
    if (installation.stage !== 'idle') return undefined
    installation.enter('receiving')
    this.#progress = { peer: message.from, doneBytes: 0, sizeBytes }
    try {
      const storeWriter = await this.#step(this.#begin())
      return this.#writerFor(storeWriter, message, { index: at.index, term: at.term })
    } catch (error) {
      installation.enter('idle')
      throw error
    }
  }

  /**
   * Called once the snapshot at `point` is durably recorded in the WAL. Makes its store valid, and hands it over.
   * @throws SnapshotLost
   */
  async take(point: AppliedPoint): Promise<ReceivedStore> {
    if (this.#closed) throw closing()
    const received = this.#received
    if (!isSamePoint(point, received?.point)) throw new SnapshotLost(this.#options.machine.applied.index, point.index)
    this.#received = undefined
    this.#options.installation.enter('switching')
    const { store } = received!
    await this.#step(completeStore(this.#options.directories, store))
    return store
  }

  /**
   * Resolves when the disk is no longer used. Leaves a received store in place: the next start knows whether the log
   * needs it.
   */
  async close(): Promise<void> {
    this.#closed = true
    this.#storeWriter?.interrupt()
    await this.#lastStep
    await this.#storeWriter?.close()
    await this.#received?.store.backend.close()
  }

  async #begin(): Promise<SnapshotStoreWriter> {
    const { directories, logger, freeSlot, receiveDatabase, space, indexes = unlimitedIndexes(logger) } = this.#options
    const directory = await freeSlot()
    const checkSpace = await space?.begin()
    const build = await StoreBuild.begin(directories, directory, indexes)
    this.#storeWriter = new SnapshotStoreWriter(build, receiveDatabase, checkSpace)
    return this.#storeWriter
  }

  async #drop(store: ReceivedStore): Promise<void> {
    this.#received = undefined
    await this.#options.onDropped?.()
    await discardStore(this.#options.directories, store)
  }

  #writerFor(storeWriter: SnapshotStoreWriter, message: raftpb.Message, point: AppliedPoint): IncomingSnapshotWriter {
    const { clusterId, driver, installation, onReceived } = this.#options
    let isOver = false
    const abort = async (): Promise<void> => {
      if (isOver || this.#closed) return
      isOver = true
      try {
        await this.#step(storeWriter.abort())
      } finally {
        this.#storeWriter = undefined
        installation.enter('idle')
      }
    }
    return {
      write: async (chunk) => {
        if (this.#closed) throw closing()
        this.#progress.doneBytes += chunk.length
        await this.#step(storeWriter.add(chunk))
      },
      finish: async () => {
        let store: ReceivedStore
        try {
          store = await this.#step(storeWriter.finish(clusterId, point, message.snapshot!))
          if (onReceived !== undefined && !this.#closed) await this.#step(onReceived(store.backend, point))
        } catch (error) {
          await abort()
          throw error
        }
        if (this.#closed) throw closing()
        isOver = true
        this.#storeWriter = undefined
        this.#received = { point, store }
        installation.enter('waiting-for-log')
        driver.step([message])
        if (driver.node.isRestoring(point.index)) return
        // Raft refused the snapshot: its sender no longer leads, or the log has caught up with it meanwhile.
        try {
          await this.#step(this.#drop(store))
        } finally {
          installation.enter('idle')
        }
      },
      abort,
    }
  }

  async #step<T>(step: Promise<T>): Promise<T> {
    this.#lastStep = step.catch(() => undefined)
    return step
  }
}

const closing = (): Error => new Error('the member is closing')
