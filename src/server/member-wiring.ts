// Builds a member from its open data, connects it with the other members, and handles the ways in which it ends by itself.

import { untilAborted } from '../base/index.js'
import { exponentialBuckets } from '../env/index.js'
import { createPeerHandler } from '../http/index.js'
import {
  DataInconsistent,
  type LoadedState,
  type LoginParts,
  type LongBarrier,
  Member,
  type VersionMark,
} from '../member/index.js'
import { EntriesLost } from '../raft/index.js'
import { HealthState, peerQueryService } from '../rpc/index.js'
import { encodeV2Store, planSnapshotFile } from '../storage/index.js'
import type { RaftNetwork } from '../transport/index.js'
import { ApplyWatch } from './apply-watch.js'
import { PLACE_PAGE } from './bootstrap/formation/ask.js'
import { snapshotLoader } from './bootstrap/open-data.js'
import { findsCluster } from './bootstrap/plan.js'
import type { Bootstrapped } from './bootstrap/wiring.js'
import { memberOptions } from './member-options.js'
import { limitIndex, meterMember } from './memory-wiring.js'
import { peerPages } from './pages.js'
import { createNetwork, createPeerGrpc, peerListener, queriesOf, receiverOf } from './peer-wiring.js'
import type { StartContext } from './start-context.js'
import { TraceLines } from './trace-lines.js'
import { WayBack } from './way-back.js'

/** Time for the response to a member that has reported different data, before this one closes. */
const ANSWER_MS = 100

/** The server around the member. */
export interface MemberOwner {
  readonly isServing: boolean
  close(): Promise<void>
}

export class MemberWiring {
  readonly member: Member
  /** Status that the gRPC health service reports. */
  readonly grpcHealth = new HealthState()
  readonly traces: TraceLines
  readonly #context: StartContext
  readonly #data: Bootstrapped
  readonly #owner: MemberOwner
  readonly #network: RaftNetwork
  /** Number of defragmentations in progress. */
  #defragmenting = 0

  constructor(
    context: StartContext,
    data: Bootstrapped,
    given: { readonly login: LoginParts; readonly versionMark: VersionMark | undefined },
    owner: MemberOwner,
  ) {
    const { config, env, dial, tracing } = context
    const { clock, logger, metrics } = env
    this.#context = context
    this.#data = data
    this.#owner = owner
    this.#network = createNetwork(config, env, data, dial, tracing)
    const onSlow = (): void => this.countSlowApply()
    const applies = new ApplyWatch({ clock, logger, metrics, warningMs: config.warningApplyMs, onSlow })
    this.traces = new TraceLines({
      ...env,
      applyBeganMs: (response) => applies.beganMsOf(response) ?? 0,
      readBeganMs: () => this.member.readBeganMs,
    })
    this.member = this.#createMember(given.login, given.versionMark, applies)
  }

  get isDefragmenting(): boolean {
    return this.#defragmenting > 0
  }

  countSlowApply(): void {
    this.#context.env.metrics.counter('etcd_server_slow_apply_total', '').inc()
  }

  /** Serves the other members and starts consensus. Resolves when the cluster knows the member, or when it closes. */
  async open(): Promise<void> {
    const { config, env, dataDir, ports, report, resources } = this.#context
    const { member } = this
    const { started, place, rebuild } = this.#data
    const network = this.#network
    report.bootstrapped(started, member)
    meterMember(env.memory, member, network)
    // Consensus has its own list, and drops entries as they are applied. This one would keep them all.
    Object.assign(started.recovered, { entries: [] })
    const wayBack = dataDir.isOnDisk ? new WayBack(config, env, { ...this.#data, network, member }) : undefined
    resources.defer(() => wayBack?.leave())
    const placePages = new Map(place === undefined ? [] : [[PLACE_PAGE, place.page]])
    const http = peerListener(network, createPeerHandler(peerPages(member, env.logger, placePages)))
    env.peers?.answer(member.id, peerQueryService(member))
    ports.peer.serve({ grpc: createPeerGrpc(config, env, [...network.services, queriesOf(member)], http), http })
    report.serving(member.id, ports.peer)
    resources.defer(() => report.stopping())
    // The member closes before the network: should it have been elected meanwhile, it hands over while it can.
    resources.use(network)
    resources.use(member)
    resources.defer(() => wayBack?.prepare())
    network.open(receiverOf(member))
    void place?.follow(member, env.onFatal)
    try {
      await untilAborted(env.signal, member.open())
    } catch (error) {
      if (error instanceof DataInconsistent && error.isAlone) await rebuild?.afterDifference(member)
      throw error
    }
    void rebuild?.finish(member).catch((error: unknown) => {
      env.logger.error('failed to finish rebuilding this member', { error })
    })
  }

  #createMember(login: LoginParts, versionMark: VersionMark | undefined, applyObserver: ApplyWatch): Member {
    const { config, env, dataDir, journal, indexes, tracing, audit, resources } = this.#context
    const { store, backend, state, started } = this.#data
    const { stores: folders, receiveDatabase } = dataDir
    const network = this.#network
    const load = snapshotLoader(config, env, indexes, () => this.member.noteRows())
    const parts = {
      ...env,
      ...state,
      backend,
      snapshots: { folders, store, switched: backend, indexes, load, ...(receiveDatabase && { receiveDatabase }) },
      started,
      journal,
      applyObserver,
      admit: limitIndex(env, indexes, state.store, resources),
      onFatal: (error: Error) => this.#end(error),
      onRemoved: () => this.#endAsRemoved(),
      onLongBarrier: (barrier: LongBarrier) => this.traces.writeBarrier(barrier),
      network,
      login,
      versionMark,
      onDiffers: () => this.#endToRebuild(),
      aroundDefragment: (run: () => Promise<void>) => this.#defragment(run),
      membershipData: (membership: LoadedState['membership']) =>
        encodeV2Store({
          members: membership.members(),
          removed: membership.removedIds(),
          clusterVersion: membership.clusterVersion,
        }),
      planDatabaseFile: planSnapshotFile,
    }
    const followed = tracing?.follow(parts, (request) => network.sendTraced(request)) ?? parts
    return new Member(audit?.follow(followed) ?? followed, memberOptions(config, env.memory.shares))
  }

  /** Called when the other members report that the data of this member differs from theirs. */
  async #endToRebuild(): Promise<boolean> {
    if ((await this.#data.rebuild?.afterDifference(this.member)) !== true) return false
    const { clock, onFatal } = this.#context.env
    const end = (): void =>
      onFatal(new Error('the data of this member differs from that of all others; the next start rebuilds it'))
    // A leader transfers its leadership as it closes.
    clock.after(ANSWER_MS, () => void this.#owner.close().finally(end))
    return true
  }

  /** Ends the process with success, as etcd does, unless the member has never served: its next start joins anew. */
  #endAsRemoved(): void {
    const { config, env } = this.#context
    if (!findsCluster(config) || this.#owner.isServing) return env.onRemoved()
    const error = new Error('this member was removed from its cluster before it served; the next start joins it anew')
    void this.#owner.close().finally(() => env.onFatal(error))
  }

  /** Ends the process. If acknowledged log entries were lost, prepares a rebuild first. */
  #end(error: Error): void {
    const { logger, onFatal } = this.#context.env
    const { rebuild } = this.#data
    if (!(error instanceof EntriesLost) || rebuild === undefined) return onFatal(error)
    logger.warn('the log of this member misses entries that it had acknowledged', { error })
    void rebuild
      .afterLoss()
      .catch((failure: unknown) => logger.error('failed to prepare the rebuilding of this member', { error: failure }))
      .finally(() => onFatal(error))
  }

  /** With the feature gate, health checks fail during a defragmentation, so that load balancers avoid the member. */
  async #defragment(run: () => Promise<void>): Promise<void> {
    const { config, env } = this.#context
    const drains = config.gates.some((gate) => gate.name === 'StopGRPCServiceOnDefrag' && gate.enabled)
    const startedMs = env.clock.monotonicMs()
    this.#defragmenting++
    if (drains) this.grpcHealth.set(false)
    try {
      await run()
    } finally {
      this.#defragmenting--
      if (this.#defragmenting === 0) this.grpcHealth.set(true)
      env.metrics
        .histogram('etcd_disk_backend_defrag_duration_seconds', '', exponentialBuckets(0.1, 2, 13))
        .observe((env.clock.monotonicMs() - startedMs) / 1000)
    }
  }
}
