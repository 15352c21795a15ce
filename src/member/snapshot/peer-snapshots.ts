// Connects the sender, the receiver and the installer of the snapshots that members exchange.

import { PeerSnapshotSender, type SenderOptions } from './sender.ts'
import { SnapshotInstallation } from './installation.ts'
import { type ReceiverOptions, PeerSnapshotReceiver } from './receiver.ts'
import { type ReplaceableMemberState, type InstallerOptions, PeerSnapshotInstaller } from './installer.ts'
import type { AppliedPoint } from '../../core/apply/index.ts'
import type { ClusterId } from '../../base/index.ts'
import type { Clock, Gauge, Logger, PeerNetwork, PlanDatabaseFile, IncomingSnapshotWriter } from '../../env/index.ts'
import type { raftpb } from '../../proto/index.ts'
import type { BackendCommitter } from '../state/backend-committer.ts'
import type { TransferProgress } from '../consensus/catch-up-report.ts'
import type { RaftDriver } from '../consensus/raft-driver.ts'

/** Parts of a member that only snapshots need. */
export type PeerSnapshotParts = Pick<InstallerOptions, 'directories' | 'store' | 'switched' | 'load' | 'reopen'> &
  Pick<ReceiverOptions, 'indexes' | 'receiveDatabase' | 'onReceived' | 'onDropped' | 'space'>

export interface PeerSnapshotsOptions {
  readonly clusterId: ClusterId
  readonly state: ReplaceableMemberState
  readonly snapshots: PeerSnapshotParts
  readonly network: PeerNetwork<raftpb.Message>
  readonly planFile: PlanDatabaseFile
  readonly clock: Clock
  readonly logger: Logger
  readonly committer: Pick<BackendCommitter, 'capture' | 'pause' | 'resume'>
  readonly driver: RaftDriver
  readonly storedLog: SenderOptions['storedLog']
  /** Gauge that is 1 while a snapshot is being installed. */
  readonly installing: Gauge
  /** Called in the same turn in which a snapshot has replaced the member's state. */
  readonly onInstalled: (point: AppliedPoint) => void
}

export class PeerSnapshots {
  readonly #options: PeerSnapshotsOptions
  readonly #installation = new SnapshotInstallation()
  readonly #sender: PeerSnapshotSender
  readonly #receiver: PeerSnapshotReceiver
  readonly #installer: PeerSnapshotInstaller

  constructor(options: PeerSnapshotsOptions) {
    this.#options = options
    const { clock, clusterId, committer, driver, logger, network, planFile, snapshots, state } = options
    const { membership, machine } = state
    this.#sender = new PeerSnapshotSender({
      clock,
      logger,
      network,
      planFile,
      clusterId,
      committer,
      membership,
      driver,
      store: state.store,
      storedLog: options.storedLog,
    })
    const installation = this.#installation
    const installer: PeerSnapshotInstaller = new PeerSnapshotInstaller({
      directories: snapshots.directories,
      logger,
      installation,
      take: (point) => receiver.take(point),
      store: snapshots.store,
      switched: snapshots.switched,
      load: snapshots.load,
      reopen: snapshots.reopen,
      state,
      committer,
      onInstalled: (point) => {
        this.#sender.forget()
        options.onInstalled(point)
      },
    })
    const receiver: PeerSnapshotReceiver = new PeerSnapshotReceiver({
      directories: snapshots.directories,
      logger,
      installation,
      clusterId,
      indexes: snapshots.indexes,
      freeSlot: () => installer.freeSlot(),
      receiveDatabase: snapshots.receiveDatabase,
      onReceived: snapshots.onReceived,
      onDropped: snapshots.onDropped,
      space: snapshots.space,
      driver,
      machine,
    })
    this.#installer = installer
    this.#receiver = receiver
  }

  /** Index after which the log must be retained for the receivers of snapshots; Infinity if there are none. */
  get heldIndex(): number {
    return this.#sender.heldIndex
  }

  get outgoing(): readonly TransferProgress[] {
    return this.#sender.progress
  }

  get incoming(): TransferProgress | undefined {
    return this.#receiver.progress
  }

  /** Whether a snapshot is being received: from its first chunk until the store that it replaces is removed. */
  get isReceiving(): boolean {
    return this.#installation.stage !== 'idle' || this.#installer.isCleaning
  }

  source(floor: number): raftpb.Snapshot | undefined {
    return this.#sender.source(floor)
  }

  send(message: raftpb.Message): void {
    this.#sender.send(message)
  }

  async begin(message: raftpb.Message, sizeBytes?: number): Promise<IncomingSnapshotWriter | undefined> {
    return this.#receiver.begin(message, sizeBytes)
  }

  async install(snapshot: raftpb.Snapshot): Promise<void> {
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
    await this.#sender.close()
    // Close both in parallel: the receiver may be starting a transfer, which waits for the installation to end.
    await Promise.all([this.#receiver.close(), this.#installer.close()])
  }
}
