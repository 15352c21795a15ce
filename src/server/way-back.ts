// While the cluster may go back to etcd, a member leaves etcd's database in its data directory when it stops.

import { formatMs } from '../base/index.js'
import { SERVER_VERSION, type ServerConfig } from '../config/index.js'
import type { Backend, PeerNetwork } from '../env/index.js'
import { type LoadedState, type Member, isLowerVersion, leaveDatabase } from '../member/index.js'
import { planSnapshotFile } from '../storage/index.js'
import type { ServerEnvironment } from './environment.js'

export interface WayBackParts {
  readonly backend: Backend
  readonly state: Pick<LoadedState, 'membership'>
  readonly network: Pick<PeerNetwork<never>, 'isEtcd'>
  readonly member: Pick<Member, 'snapshotLog'>
}

export class WayBack {
  readonly #config: ServerConfig
  readonly #env: ServerEnvironment
  readonly #parts: WayBackParts
  #reason: string | undefined

  constructor(config: ServerConfig, env: ServerEnvironment, parts: WayBackParts) {
    this.#config = config
    this.#env = env
    this.#parts = parts
  }

  /** Finds out whether etcd may take over, and prepares the log. Called while the member still runs. */
  async prepare(): Promise<void> {
    await this.#look()
    // etcd 3.7 cannot read requests of 3.5, and starts behind the last snapshot.
    if (this.#reason !== undefined) await this.#parts.member.snapshotLog()
  }

  async #look(): Promise<void> {
    const { fs, storage } = this.#env
    const { memberDir } = this.#config
    const { network, state } = this.#parts
    const { clusterVersion } = state.membership
    // etcd cannot take over an encrypted log.
    if (storage !== undefined || fs.sealer !== undefined) return
    if (state.membership.members().some(({ id }) => network.isEtcd(id))) this.#reason = 'other members run etcd'
    else if (clusterVersion !== undefined && isLowerVersion(clusterVersion, SERVER_VERSION)) {
      this.#reason = `the cluster is at version ${clusterVersion}`
    } else if ((await fs.list(memberDir)).some((name) => /^etcd(?:\.\d+)?$/.test(name))) {
      this.#reason = `${memberDir}/etcd was not removed`
    }
  }

  /** Called when the member is closed and its store is still open. */
  async leave(): Promise<void> {
    if (this.#reason === undefined) return
    const { clock, fs, logger } = this.#env
    const { memberDir, snapDir } = this.#config
    const startedMs = clock.monotonicMs()
    logger.info('writing the database of etcd, which may take over this directory', { reason: this.#reason })
    const view = this.#parts.backend.view()
    try {
      const { path, sizeBytes } = await leaveDatabase({ fs, planFile: planSnapshotFile }, snapDir, view)
      const took = formatMs(clock.monotonicMs() - startedMs)
      logger.info('wrote the database of etcd', { path, 'size-bytes': sizeBytes, took })
    } catch (error) {
      const advice = `quorate goes on as before; for etcd write it with: quorate snapshot save --data-dir ${this.#config.dataDir}`
      logger.error('failed to write the database of etcd', { 'member-dir': memberDir, error, advice })
    } finally {
      await view.close()
    }
  }
}
