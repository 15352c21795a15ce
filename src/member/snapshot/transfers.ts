// Snapshots between members, in both directions.

import { SnapshotSender } from './sender.js'
import { Installation } from './installation.js'
import { type ReceiverOptions, SnapshotReceiver } from './receiver.js'
import { type MemberState, SnapshotInstaller } from './installer.js'
import type { AppliedPoint } from '../../core/apply/index.js'
import type { ClusterId } from '../../base/index.js'
import type {
  BackendDirectories,
  Clock,
  Gauge,
  Logger,
  PeerNetwork,
  PlanDatabaseFile,
  SnapshotReceipt,
} from '../../env/index.js'
import type { raftpb } from '../../proto/index.js'
import type { BackendCommitter } from '../state/backend-committer.js'
import type { RaftDriver } from '../consensus/raft-driver.js'
import type { LoadedState } from '../state/load-state.js'
import type { ReceiveDatabase } from './arriving-rows.js'
import type { SnapshotSpace } from './snapshot-space.js'
import type { IndexBuilder, ReceivedStore } from './store-build.js'
import type { OpenStore } from './stores.js'
import type { SwitchedBackend } from './switched-backend.js'

/** Parts that snapshots need in addition to those of every member. */
export interface SnapshotParts {
  readonly directories: BackendDirectories
  /** Store in use, and the backend through which all parts read it. */
  readonly store: OpenStore
  readonly switched: SwitchedBackend
  /** Default: no memory limit. */
  readonly indexes?: IndexBuilder | undefined
  /** Loads a whole state from a received store, in slices and without metrics. */
  readonly load: (received: ReceivedStore) => Promise<LoadedState>
  /** Undefined refuses snapshots of members that run etcd. */
  readonly receiveDatabase?: ReceiveDatabase | undefined
  readonly onReceived?: ReceiverOptions['onReceived']
  /** Default: a snapshot always fits. */
  readonly space?: SnapshotSpace | undefined
}

export interface SnapshotTransfersOptions {
  readonly clusterId: ClusterId
  readonly state: MemberState
  /** Undefined: this member neither sends nor receives snapshots. */
  readonly snapshots: SnapshotParts | undefined
  readonly network: PeerNetwork<raftpb.Message>
  readonly planFile: PlanDatabaseFile
  readonly clock: Clock
  readonly logger: Logger
  readonly committer: Pick<BackendCommitter, 'capture' | 'pause' | 'resume'>
  readonly driver: RaftDriver
  /** 1 while a snapshot is being installed. */
  readonly installing: Gauge
  /** Called right after the exchange, in the same turn. */
  readonly onInstalled: (point: AppliedPoint) => void
}

export class SnapshotTransfers {
  readonly #options: SnapshotTransfersOptions
  readonly #installation = new Installation()
  readonly #sender: SnapshotSender | undefined
  readonly #receiver: SnapshotReceiver | undefined
  readonly #installer: SnapshotInstaller | undefined

  constructor(options: SnapshotTransfersOptions) {
    this.#options = options
    const { clock, clusterId, committer, driver, logger, network, planFile, snapshots, state } = options
    if (snapshots === undefined) return
    const { membership, machine } = state
    this.#sender = new SnapshotSender({ clock, logger, network, planFile, clusterId, committer, membership, driver })
    const installation = this.#installation
    const installer: SnapshotInstaller = new SnapshotInstaller({
      directories: snapshots.directories,
      logger,
      installation,
      take: (point) => receiver.take(point),
      store: snapshots.store,
      switched: snapshots.switched,
      load: snapshots.load,
      state,
      committer,
      onInstalled: (point) => {
        this.#sender?.forget()
        options.onInstalled(point)
      },
    })
    const receiver: SnapshotReceiver = new SnapshotReceiver({
      directories: snapshots.directories,
      logger,
      installation,
      clusterId,
      indexes: snapshots.indexes,
      place: () => installer.place(),
      receiveDatabase: snapshots.receiveDatabase,
      onReceived: snapshots.onReceived,
      space: snapshots.space,
      driver,
      machine,
    })
    this.#installer = installer
    this.#receiver = receiver
  }

  /** True while the log must be kept, because another member will need the entries after a snapshot. */
  get isInFlight(): boolean {
    return this.#sender?.isInFlight ?? false
  }

  /** True from the first chunk of a snapshot until the store that it replaces is removed. */
  get isReceiving(): boolean {
    return this.#installation.stage !== 'idle' || this.#installer?.isCleaning === true
  }

  source(floor: number): raftpb.Snapshot | undefined {
    return this.#sender?.source(floor)
  }

  send(message: raftpb.Message): void {
    if (this.#sender === undefined) this.#options.driver.reportSnapshot(message.to, false)
    else this.#sender.send(message)
  }

  async begin(message: raftpb.Message): Promise<SnapshotReceipt | undefined> {
    return this.#receiver?.begin(message)
  }

  async install(snapshot: raftpb.Snapshot): Promise<void> {
    if (this.#installer === undefined) throw new Error('no snapshot was asked for')
    const { installing } = this.#options
    installing.set(1)
    try {
      await this.#installer.install(snapshot.metadata!)
    } finally {
      installing.set(0)
    }
  }

  /**
   * Ends transfers in both directions and the running installation. Reads that still use a replaced store end by
   * themselves.
   */
  async close(): Promise<void> {
    await this.#sender?.close()
    // In parallel, because a transfer that begins waits for the installation to end.
    await Promise.all([this.#receiver?.close(), this.#installer?.close()])
  }
}
