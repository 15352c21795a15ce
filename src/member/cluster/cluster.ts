// Cluster duties of a member: membership changes, calls to the leader, cluster version, leadership transfer, corruption
// checks, removal.

import type { ConfigDecision, Membership, RowBuffer } from '../../core/apply/index.ts'
import { type ClusterId, type MemberId, NO_MEMBER, type Term } from '../../base/index.ts'
import {
  type Backend,
  type Clock,
  type EventHistory,
  type LabelledMetrics,
  type Logger,
  type PeerNetwork,
  type RecoveredLog,
  type Status,
  type Requester,
  markExceptionsFatal,
} from '../../env/index.ts'
import type { Store } from '../../core/mvcc/index.ts'
import { errors, raftpb } from '../../proto/index.ts'
import type {
  MemberClusterApi,
  JoinRequest,
  MemberAddOutcome,
  MembersOutcome,
  MemberReplacement,
  PeerCredentials,
} from '../api.ts'
import type { LeaderTracker } from '../consensus/leadership.ts'
import type { RaftDriver } from '../consensus/raft-driver.ts'
import type { AppliedWaits } from '../inflight/applied-waits.ts'
import type { Proposer } from '../inflight/proposer.ts'
import type { ReadBarrier } from '../inflight/read-barrier.ts'
import type { RequestIds } from '../inflight/request-ids.ts'
import type { TimeoutCauses } from '../inflight/timeout-cause.ts'
import type { LeaderPlacement } from '../placement/placement.ts'
import type { BackendCommitter } from '../state/backend-committer.ts'
import { AbsentMemberTracker } from './absences.ts'
import { type LocalClusterRecords, parseRemovalCause } from './local-cluster-records.ts'
import { ClusterVersion } from './cluster-version.ts'
import { ConfigProposals } from './config-proposals.ts'
import { CorruptionChecks, type CorruptionOptions } from './corruption-checks.ts'
import { Downgrades } from './downgrades.ts'
import { EtcdMembers, type EtcdMembersOptions } from './etcd-members.ts'
import { BlankLogTracker } from './blank-log-tracker.ts'
import { HeldVersion, type HeldVersionStorage } from './held-version.ts'
import type { History } from './history.ts'
import { JoinRequestHandler } from './joins.ts'
import { LeaderCalls } from './leader-calls.ts'
import { LeaderTransfer } from './leader-transfer.ts'
import { MemberChanges } from './member-changes.ts'
import { AutoMemberChanges } from './auto-member-changes.ts'
import { AttributePublisher } from './publisher.ts'
import { PeerQueries } from './peer-queries.ts'
import { RemovalShutdown } from './removal.ts'
import { MemberReplacements } from './replacements.ts'
import { PublishedVoters } from './published-voters.ts'

export interface ClusterSettings {
  readonly name: string
  readonly clientUrls: readonly string[]
  readonly heartbeatMs: number
  readonly electionTicks: number
  readonly requestTimeoutMs: number
  /** Version of this server, `major.minor.patch`. */
  readonly serverVersion: string
  readonly strictReconfigCheck: boolean
  /** Time after which the leader removes an absent member; 0: never. */
  readonly removeAfterMs: number
  readonly corruption: CorruptionOptions
  readonly downgradeCheckMs: number
}

export interface ClusterParts {
  readonly self: MemberId
  readonly clusterId: ClusterId
  readonly membership: Membership
  readonly authStore: EtcdMembersOptions['authStore']
  readonly backend: Pick<Backend, 'get'>
  readonly rows: Pick<RowBuffer, 'put'>
  readonly store: Pick<Store, 'hashKv' | 'compactionHashes' | 'revision'>
  readonly recovered: RecoveredLog
  readonly network: Pick<PeerNetwork<never>, 'query' | 'activeSinceMs' | 'isEtcd'>
  readonly clock: Clock
  readonly logger: Logger
  readonly eventHistory: EventHistory
  readonly metrics: LabelledMetrics
  readonly ids: RequestIds
  readonly driver: RaftDriver
  readonly leadership: LeaderTracker
  readonly placement: Pick<LeaderPlacement, 'isIsolated' | 'isReached' | 'successors'>
  readonly barrier: ReadBarrier
  readonly proposer: Proposer
  readonly appliedWaits: AppliedWaits
  readonly causes: TimeoutCauses
  readonly committer: BackendCommitter
  readonly versionMark?: HeldVersionStorage | undefined
  readonly history: History
  readonly clusterFacts: LocalClusterRecords
  /** Called when the member cannot continue. */
  readonly onFatal: (error: Error) => void
  /** Called when the member was removed for good. */
  readonly onRemoved: () => void
  /**
   * Called when this member's data alone differs from that of all others. Resolves with true if the member will stop
   * soon, and be rebuilt at its next start.
   */
  readonly onDiffers: () => Promise<boolean>
}

export class Cluster implements MemberClusterApi {
  static {
    markExceptionsFatal(this)
  }

  readonly leaderCalls: LeaderCalls
  readonly version: ClusterVersion
  readonly corruption: CorruptionChecks
  readonly downgrades: Downgrades
  readonly publisher: AttributePublisher
  readonly blankLogTracker: BlankLogTracker
  readonly history: History
  readonly servedVoters: PublishedVoters
  readonly etcdMembers: EtcdMembers
  readonly #held: HeldVersion
  readonly #parts: ClusterParts
  readonly #config: ConfigProposals
  readonly #changes: MemberChanges
  readonly #transfer: LeaderTransfer
  readonly #removal: RemovalShutdown
  readonly #replacements: MemberReplacements
  readonly #absences: AbsentMemberTracker
  readonly #joins: JoinRequestHandler
  readonly #queries: PeerQueries

  constructor(settings: ClusterSettings, parts: ClusterParts) {
    const { name, clientUrls, serverVersion, heartbeatMs, electionTicks, requestTimeoutMs } = settings
    const { self, clusterId, membership, network, clock, logger, metrics, eventHistory, clusterFacts } = parts
    const { driver, leadership, barrier, proposer, ids, causes, versionMark, onDiffers } = parts
    const [links, timeoutMs, electionMs] = [network, requestTimeoutMs, electionTicks * heartbeatMs]
    this.#parts = parts
    const config = (this.#config = new ConfigProposals({ clock, ids, timeoutMs, leadership, driver, causes }))
    const queries = (this.#queries = new PeerQueries({ self, network, logger, requestTimeoutMs }))
    const etcdMembers = (this.etcdMembers = new EtcdMembers({
      membership,
      authStore: parts.authStore,
      network,
      requestTimeoutMs,
      logger,
    }))
    const held = (this.#held = new HeldVersion({ membership, serverVersion, versionMark, logger }))
    const autoChanges = new AutoMemberChanges({
      driver,
      self,
      membership,
      links,
      clock,
      logger,
      leadership,
      barrier,
      config,
      etcdMembers,
      clusterFacts,
    })
    this.#replacements = new MemberReplacements({
      self,
      membership,
      links,
      logger,
      autoChanges,
      queries,
      etcdMembers,
      onDiffers,
    })
    const term = (): Term => driver.node.term
    const leaderCalls = (this.leaderCalls = new LeaderCalls({ self, leadership, network, clock, timeoutMs, term }))
    const changes = (this.#changes = new MemberChanges({
      beforeRemoval: (id) => this.#transfer.beforeRemoval(id),
      self,
      membership,
      links,
      clock,
      logger,
      leaderCalls,
      config,
      driver,
      appliedWaits: parts.appliedWaits,
      strictReconfigCheck: settings.strictReconfigCheck,
      promotions: metrics.counter('etcd_server_learner_promote_successes', 'Learners promoted on this member.'),
      promotionFailures: metrics.counters('etcd_server_learner_promote_failures', 'Refused promotions.', ['Reason']),
    }))
    const { removeAfterMs } = settings
    const { placement } = parts
    const absences = new AbsentMemberTracker({
      self,
      removeAfterMs,
      membership,
      placement,
      clock,
      eventHistory,
      leadership,
      autoChanges,
    })
    this.#absences = absences
    this.#joins = new JoinRequestHandler({
      self,
      membership,
      placement,
      clock,
      eventHistory,
      autoChanges,
      absences,
      changes,
      clusterFacts,
    })
    this.#transfer = new LeaderTransfer({
      self,
      membership,
      clock,
      logger,
      electionMs,
      timeoutMs,
      leadership,
      driver,
      placement,
    })
    const onRemoved = (): void => {
      config.onRemoved(self, membership.members())
      parts.onRemoved()
    }
    this.#removal = new RemovalShutdown({ clock, logger, onRemoved })
    this.version = new ClusterVersion({
      driver,
      self,
      membership,
      serverVersion,
      clock,
      logger,
      leadership,
      queries,
      etcdMembers,
      held,
      proposer,
      backend: parts.backend,
      rows: parts.rows,
      committer: parts.committer,
      onFatal: parts.onFatal,
    })
    this.downgrades = new Downgrades({
      driver,
      self,
      membership,
      serverVersion,
      clock,
      logger,
      leadership,
      queries,
      barrier,
      proposer,
      version: this.version,
      downgradeCheckMs: settings.downgradeCheckMs,
    })
    this.corruption = new CorruptionChecks({
      self,
      clock,
      logger,
      membership,
      leadership,
      queries,
      barrier,
      proposer,
      etcdMembers,
      store: parts.store,
      replacements: this.#replacements,
      corruption: settings.corruption,
    })
    this.blankLogTracker = new BlankLogTracker(parts.recovered, parts.store.revision)
    this.history = parts.history
    this.servedVoters = new PublishedVoters(membership, driver.node, parts.recovered.entries)
    this.publisher = new AttributePublisher({
      blankLogTracker: this.blankLogTracker,
      history: this.history,
      self,
      clusterId,
      name,
      clientUrls,
      heartbeatMs,
      requestTimeoutMs,
      clock,
      logger,
      proposer,
      membership,
    })
  }

  get reportedVersion(): string {
    return this.#held.reportedVersion
  }

  /** Whether this member is known to be removed; it stops soon. */
  get isRemoved(): boolean {
    return this.#removal.isKnown
  }

  add(peerUrls: readonly string[], isLearner: boolean, requester?: Requester): Promise<MemberAddOutcome> {
    return this.#changes.add(peerUrls, isLearner, requester)
  }

  remove(id: MemberId, requester?: Requester): Promise<MembersOutcome> {
    return this.#changes.remove(id, requester)
  }

  update(id: MemberId, peerUrls: readonly string[], requester?: Requester): Promise<MembersOutcome> {
    return this.#changes.update(id, peerUrls, requester)
  }

  promote(id: MemberId, token?: string, requester?: Requester): Promise<MembersOutcome> {
    return this.#changes.promote(id, token, requester)
  }

  promoteHere(id: MemberId): Promise<MembersOutcome> {
    return this.#changes.promoteHere(id)
  }

  replaceHere(replacement: MemberReplacement, credentials: PeerCredentials): Promise<Status | undefined> {
    return this.#replacements.replaceHere(replacement, credentials)
  }

  joinHere(request: JoinRequest, credentials: PeerCredentials): Promise<MembersOutcome> {
    return this.#joins.joinHere(request, credentials)
  }

  /**
   * Asks the leader to promote this learner, once that does not weaken the quorum. Returns the reason for a refusal or
   * delay; `errors.memberNotFound` if this member was removed.
   */
  async becomeVoter(): Promise<Status | undefined> {
    const { leader } = this.#parts.leadership
    return leader === NO_MEMBER ? errors.noLeader : this.#queries.becomeVoter(leader)
  }

  rebuildHere(): Promise<Status | undefined> {
    return this.#replacements.rebuildHere()
  }

  moveLeader(target: MemberId, signal: AbortSignal): Promise<Status | undefined> {
    return this.#transfer.move(target, signal)
  }

  /** @throws DataInconsistent */
  async checkBeforeServing(): Promise<void> {
    try {
      await this.corruption.initialCheck()
    } catch (error) {
      this.#parts.logger.error('checkInitialHashKV failed', { error })
      throw error
    }
  }

  // --- events of the member's loop

  /** Called when a committed configuration change was accepted or rejected. The membership is already updated. */
  onDecided(change: raftpb.ConfChange, decision: ConfigDecision): void {
    const { self, membership, clusterFacts, driver } = this.#parts
    this.#config.onDecided(change, decision, membership.members())
    const isRemoval = change.type === raftpb.ConfChangeType.ConfChangeRemoveNode
    if (decision.kind !== 'accepted' || !isRemoval) return
    clusterFacts.noteRemoval(decision.member, parseRemovalCause(change))
    // etcd removes a leader without transferring the leadership first. Tell Raft that the member is
    // gone, so that it does not wait an election timeout for heartbeats.
    if (decision.member !== self) return driver.reportGone(decision.member)
    this.#removal.onApplied()
    this.#transfer.onRemoved()
  }

  /** Called after Raft has been told the new applied index. */
  onAdvanced(): void {
    this.#config.onAdvanced()
    this.version.onApplied()
  }

  onConfChangeSaved(): void {
    this.#config.answer()
  }

  /** Last index and commit index of this member's log. */
  get logExtent(): { readonly lastIndex: number; readonly committed: number } {
    return this.#parts.driver.node
  }

  /** Called after a snapshot from another member has replaced the state. */
  onInstalled(): void {
    this.#config.onInstalled()
    this.blankLogTracker.onStored()
    this.history.onInstalled()
    this.publisher.onInstalled()
    this.version.onInstalled()
  }

  /** Called when a leader becomes known. Sends the calls and configuration changes that waited for one. */
  onLeader(): void {
    this.leaderCalls.onLeader()
    this.#config.flush()
  }

  /**
   * The first entry of `term` is being applied. Changes lost with an earlier leader are proposed again by the next
   * `tick`.
   */
  onTermStart(term: Term): void {
    this.#config.onTermStart(term)
    this.leaderCalls.onTermStart(term)
  }

  /** Called at this leader's first commit. Checks the cluster version. */
  onLeading(): void {
    void this.version.check()
  }

  /** Called when other members report that this one was permanently removed. */
  onRemoved(): void {
    this.#removal.onTold()
  }

  /** Runs the periodic work. Returns the number of configuration changes that timed out. */
  tick(nowMs: number): number {
    this.#absences.tick(nowMs)
    this.version.tick()
    return this.#config.tick(nowMs)
  }

  /** Transfers the leadership before this member stops. */
  async beforeStop(): Promise<void> {
    if (!this.isRemoved) await this.#transfer.beforeStop()
  }

  close(): void {
    this.publisher.close()
    this.version.close()
    this.downgrades.close()
    this.corruption.close()
    this.leaderCalls.close()
    this.#config.close()
    this.#removal.close()
  }
}
