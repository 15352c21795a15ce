// Cluster duties of a member: membership changes, calls to the leader, cluster version, leadership transfer, corruption checks, removal.

import type { ConfigDecision, Membership, RowBuffer } from '../../core/apply/index.js'
import { type ClusterId, type MemberId, NO_MEMBER, type Term } from '../../base/index.js'
import type { Backend, Clock, EventHistory, LabelledMetrics, Logger, PeerNetwork, Status } from '../../env/index.js'
import type { Store } from '../../core/mvcc/index.js'
import { errors, raftpb } from '../../proto/index.js'
import type { ClusterApi, JoinRequest, MemberAddOutcome, MembersOutcome, Replacement } from '../api.js'
import type { Leadership } from '../consensus/leadership.js'
import type { RaftDriver } from '../consensus/raft-driver.js'
import type { AppliedWaits } from '../inflight/applied-waits.js'
import type { Proposer } from '../inflight/proposer.js'
import type { ReadBarrier } from '../inflight/read-barrier.js'
import type { RequestIds } from '../inflight/request-ids.js'
import type { TimeoutCauses } from '../inflight/timeout-cause.js'
import type { BackendCommitter } from '../state/backend-committer.js'
import { Absences } from './absences.js'
import type { ClusterFacts } from './cluster-facts.js'
import { ClusterVersion } from './cluster-version.js'
import { ConfigProposals } from './config-proposals.js'
import { CorruptionChecks, type CorruptionOptions } from './corruption-checks.js'
import { Downgrades } from './downgrades.js'
import { EtcdMembers } from './etcd-members.js'
import { HeldVersion, type VersionMark } from './held-version.js'
import { Joins } from './joins.js'
import { LeaderCalls } from './leader-calls.js'
import { LeaderTransfer } from './leader-transfer.js'
import { MemberChanges } from './member-changes.js'
import { OwnChanges, isAutomaticRemoval } from './own-changes.js'
import { Publisher } from './publisher.js'
import { Questions } from './questions.js'
import { type ReleaseFeature, ReleaseSupport } from './release-support.js'
import { Removal } from './removal.js'
import { Replacements } from './replacements.js'

export interface ClusterOptions {
  readonly self: MemberId
  readonly clusterId: ClusterId
  readonly name: string
  readonly clientUrls: readonly string[]
  readonly heartbeatMs: number
  readonly electionTicks: number
  readonly requestTimeoutMs: number
  /** `major.minor.patch`. */
  readonly serverVersion: string
  readonly strictReconfigCheck: boolean
  /** Time after which the leader removes an absent member; 0: never. */
  readonly removeAfterMs: number
  readonly corruption: CorruptionOptions
  readonly downgradeCheckMs: number
  readonly membership: Membership
  readonly backend: Pick<Backend, 'get'>
  readonly rows: Pick<RowBuffer, 'put'>
  readonly store: Pick<Store, 'hashKv' | 'compactionHashes'>
  readonly network: Pick<PeerNetwork<never>, 'query' | 'activeSinceMs' | 'isEtcd'>
  readonly clock: Clock
  readonly logger: Logger
  readonly eventHistory: EventHistory
  readonly metrics: LabelledMetrics
  readonly ids: RequestIds
  readonly driver: RaftDriver
  readonly leadership: Leadership
  readonly barrier: ReadBarrier
  readonly proposer: Proposer
  readonly appliedWaits: AppliedWaits
  readonly causes: TimeoutCauses
  readonly committer: BackendCommitter
  readonly versionMark?: VersionMark | undefined
  readonly clusterFacts?: ClusterFacts | undefined
  /** Called when the member cannot continue. */
  readonly onFatal: (error: Error) => void
  /** Called when the member was removed for good. */
  readonly onRemoved: () => void
  /**
   * Called when this member's data alone differs from that of all others. True: the member stops soon and is rebuilt at
   * its next start.
   */
  readonly onDiffers: () => Promise<boolean>
}

export class Cluster implements ClusterApi {
  readonly leaderCalls: LeaderCalls
  readonly version: ClusterVersion
  readonly corruption: CorruptionChecks
  readonly downgrades: Downgrades
  readonly publisher: Publisher
  readonly etcdMembers: EtcdMembers
  readonly #held: HeldVersion
  readonly #releases: ReleaseSupport
  readonly #self: MemberId
  readonly #membership: Membership
  readonly #logger: Logger
  readonly #config: ConfigProposals
  readonly #changes: MemberChanges
  readonly #transfer: LeaderTransfer
  readonly #removal: Removal
  readonly #replacements: Replacements
  readonly #absences: Absences
  readonly #joins: Joins
  readonly #questions: Questions
  readonly #leadership: Leadership
  readonly #facts: ClusterFacts | undefined

  constructor(options: ClusterOptions) {
    const { metrics, network, requestTimeoutMs: timeoutMs } = options
    this.#self = options.self
    this.#membership = options.membership
    this.#logger = options.logger
    this.#facts = options.clusterFacts
    const config = (this.#config = new ConfigProposals({ ...options, timeoutMs }))
    const releases = (this.#releases = new ReleaseSupport(options))
    const questions = (this.#questions = new Questions(options))
    this.#leadership = options.leadership
    const etcdMembers = (this.etcdMembers = new EtcdMembers(options))
    const held = (this.#held = new HeldVersion(options))
    const links = network
    const own = new OwnChanges({ ...options, links, config, etcdMembers })
    const parts = { ...options, links, timeoutMs, config, questions, releases, etcdMembers, held, own }
    const replacements = (this.#replacements = new Replacements(parts))
    this.leaderCalls = new LeaderCalls(parts)
    const failures = metrics.counters('etcd_server_learner_promote_failures', 'Refused promotions.', ['Reason'])
    this.#changes = new MemberChanges({
      ...parts,
      leaderCalls: this.leaderCalls,
      promotions: metrics.counter('etcd_server_learner_promote_successes', 'Learners promoted on this member.'),
      promotionFailures: (reason) => failures(reason),
    })
    const absences = (this.#absences = new Absences(parts))
    this.#joins = new Joins({ ...parts, absences, changes: this.#changes })
    this.#transfer = new LeaderTransfer({ ...parts, electionMs: options.electionTicks * options.heartbeatMs })
    this.#removal = new Removal(options)
    this.version = new ClusterVersion(parts)
    this.downgrades = new Downgrades({ ...parts, version: this.version })
    this.corruption = new CorruptionChecks({ ...parts, replacements })
    this.publisher = new Publisher(options)
  }

  /** Returns the reason why a feature cannot be used yet; undefined when every member supports it. */
  whyNot(feature: ReleaseFeature): Promise<Status | undefined> {
    return this.#releases.whyNot(feature)
  }

  /** True when some members run etcd. */
  get hasEtcd(): boolean {
    return this.etcdMembers.any
  }

  get standsFor(): string {
    return this.#held.standsFor
  }

  /** True once this member is known to be removed; it stops soon. */
  get isRemoved(): boolean {
    return this.#removal.isKnown
  }

  add(peerUrls: readonly string[], isLearner: boolean): Promise<MemberAddOutcome> {
    return this.#changes.add(peerUrls, isLearner)
  }

  remove(id: MemberId): Promise<MembersOutcome> {
    return this.#changes.remove(id)
  }

  update(id: MemberId, peerUrls: readonly string[]): Promise<MembersOutcome> {
    return this.#changes.update(id, peerUrls)
  }

  promote(id: MemberId, token?: string): Promise<MembersOutcome> {
    return this.#changes.promote(id, token)
  }

  promoteHere(id: MemberId): Promise<MembersOutcome> {
    return this.#changes.promoteHere(id)
  }

  replaceHere(replacement: Replacement): Promise<Status | undefined> {
    return this.#replacements.replaceHere(replacement)
  }

  joinHere(request: JoinRequest): Promise<MembersOutcome> {
    return this.#joins.joinHere(request)
  }

  /**
   * Asks the leader to promote this learner, once that makes the quorum no more fragile. Returns the reason why not, or
   * not yet; `errors.memberNotFound` when it was removed.
   */
  async becomeVoter(): Promise<Status | undefined> {
    const { leader } = this.#leadership
    return leader === NO_MEMBER ? errors.noLeader : this.#questions.becomeVoter(leader)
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
      this.#logger.error('checkInitialHashKV failed', { error })
      throw error
    }
  }

  // --- events of the member's loop

  /** A committed configuration change was accepted or rejected. The membership already includes it. */
  onDecided(change: raftpb.ConfChange, decision: ConfigDecision): void {
    this.#config.onDecided(change, decision, this.#membership.members())
    const isRemoval = change.type === raftpb.ConfChangeType.ConfChangeRemoveNode
    if (decision.kind !== 'accepted' || !isRemoval) return
    this.#facts?.noteRemoval(decision.member, isAutomaticRemoval(change))
    if (decision.member !== this.#self) return
    this.#removal.onApplied()
    this.#transfer.onRemoved()
  }

  /** Consensus has been told the applied index. */
  onAdvanced(): void {
    this.#config.onAdvanced()
    this.version.onApplied()
  }

  /** The state was replaced by that of another member's snapshot. */
  onInstalled(): void {
    this.#config.onInstalled()
    this.publisher.onInstalled()
    this.version.onInstalled()
  }

  /** A leader is known. */
  onLeader(): void {
    this.#config.flush()
  }

  /**
   * The first entry of `term` is being applied. Changes lost with an earlier leader are proposed again by the next
   * `tick`.
   */
  onTermStart(term: Term): void {
    this.#config.onTermStart(term)
  }

  /** This leader's first commit: check the cluster version. */
  onLeading(): void {
    void this.version.check()
  }

  /** Other members report that this one was removed for good. */
  onRemoved(): void {
    this.#removal.onTold()
  }

  /** Returns the number of changes that timed out. */
  tick(nowMs: number): number {
    this.leaderCalls.tick(nowMs)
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
