// Cluster duties of a member: membership changes, calls to the leader, cluster version, leadership transfer, corruption
// checks, removal.

import type { ConfigDecision } from '../../core/apply/index.js'
import { type ClusterId, type MemberId, NO_MEMBER, type Term } from '../../base/index.js'
import type { EventHistory, Status } from '../../env/index.js'
import { errors, raftpb } from '../../proto/index.js'
import type { MemberClusterApi, JoinRequest, MemberAddOutcome, MembersOutcome, Replacement } from '../api.js'
import type { LeaderTracker } from '../consensus/leadership.js'
import type { RaftDriver } from '../consensus/raft-driver.js'
import type { AppliedWaits } from '../inflight/applied-waits.js'
import type { Proposer } from '../inflight/proposer.js'
import type { ReadBarrier } from '../inflight/read-barrier.js'
import type { RequestIds } from '../inflight/request-ids.js'
import type { TimeoutCauses } from '../inflight/timeout-cause.js'
import type { MemberOptions, MemberParts } from '../member-parts.js'
import type { BackendCommitter } from '../state/backend-committer.js'
import { Absences } from './absences.js'
import { ClusterVersion } from './cluster-version.js'
import { ConfigProposals } from './config-proposals.js'
import { CorruptionChecks } from './corruption-checks.js'
import { Downgrades } from './downgrades.js'
import { EtcdMembers } from './etcd-members.js'
import { HeldVersion } from './held-version.js'
import { Joins } from './joins.js'
import { LeaderCalls } from './leader-calls.js'
import { LeaderTransfer } from './leader-transfer.js'
import { MemberChanges } from './member-changes.js'
import { AutomaticChanges, isAutomaticRemoval } from './automatic-changes.js'
import { Publisher } from './publisher.js'
import { PeerQueries } from './peer-queries.js'
import { type ReleaseFeature, ReleaseSupport } from './release-support.js'
import { Removal } from './removal.js'
import { Replacements } from './replacements.js'

export interface ClusterParts extends Pick<
  MemberParts,
  | 'membership'
  | 'backend'
  | 'rows'
  | 'store'
  | 'network'
  | 'clock'
  | 'logger'
  | 'metrics'
  | 'versionMark'
  | 'clusterFacts'
> {
  readonly self: MemberId
  readonly clusterId: ClusterId
  readonly eventHistory: EventHistory
  readonly ids: RequestIds
  readonly driver: RaftDriver
  readonly leadership: LeaderTracker
  readonly barrier: ReadBarrier
  readonly proposer: Proposer
  readonly appliedWaits: AppliedWaits
  readonly causes: TimeoutCauses
  readonly committer: BackendCommitter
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
  readonly leaderCalls: LeaderCalls
  readonly version: ClusterVersion
  readonly corruption: CorruptionChecks
  readonly downgrades: Downgrades
  readonly publisher: Publisher
  readonly etcdMembers: EtcdMembers
  readonly #held: HeldVersion
  readonly #releases: ReleaseSupport
  readonly #parts: ClusterParts
  readonly #config: ConfigProposals
  readonly #changes: MemberChanges
  readonly #transfer: LeaderTransfer
  readonly #removal: Removal
  readonly #replacements: Replacements
  readonly #absences: Absences
  readonly #joins: Joins
  readonly #queries: PeerQueries

  constructor(options: MemberOptions, parts: ClusterParts) {
    const { metrics, network: links } = parts
    const { requestTimeoutMs: timeoutMs, electionTicks, heartbeatMs } = options
    // The options of each duty name what it takes from these.
    const shared = { ...options, ...parts, links, timeoutMs, electionMs: electionTicks * heartbeatMs }
    this.#parts = parts
    const config = (this.#config = new ConfigProposals(shared))
    const releases = (this.#releases = new ReleaseSupport(shared))
    const queries = (this.#queries = new PeerQueries(shared))
    const etcdMembers = (this.etcdMembers = new EtcdMembers(shared))
    const held = (this.#held = new HeldVersion(shared))
    const own = new AutomaticChanges({ ...shared, config, etcdMembers })
    const replacements = (this.#replacements = new Replacements({ ...shared, own, queries, etcdMembers }))
    const leaderCalls = (this.leaderCalls = new LeaderCalls(shared))
    const changes = (this.#changes = new MemberChanges({
      ...shared,
      leaderCalls,
      config,
      promotions: metrics.counter('etcd_server_learner_promote_successes', 'Learners promoted on this member.'),
      promotionFailures: metrics.counters('etcd_server_learner_promote_failures', 'Refused promotions.', ['Reason']),
    }))
    const absences = (this.#absences = new Absences({ ...shared, own }))
    this.#joins = new Joins({ ...shared, own, absences, changes })
    this.#transfer = new LeaderTransfer(shared)
    this.#removal = new Removal(shared)
    this.version = new ClusterVersion({ ...shared, queries, etcdMembers, held })
    this.downgrades = new Downgrades({ ...shared, queries, releases, version: this.version })
    this.corruption = new CorruptionChecks({ ...shared, queries, etcdMembers, replacements })
    this.publisher = new Publisher(shared)
  }

  /** Returns the reason why a feature cannot be used yet; undefined when every member supports it. */
  whyNot(feature: ReleaseFeature): Promise<Status | undefined> {
    return this.#releases.whyNot(feature)
  }

  /** Whether some members run etcd. */
  get hasEtcd(): boolean {
    return this.etcdMembers.any
  }

  get reportedVersion(): string {
    return this.#held.reportedVersion
  }

  /** Whether this member is known to be removed; it stops soon. */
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

  /** A committed configuration change was accepted or rejected. The membership already includes it. */
  onDecided(change: raftpb.ConfChange, decision: ConfigDecision): void {
    const { self, membership, clusterFacts } = this.#parts
    this.#config.onDecided(change, decision, membership.members())
    const isRemoval = change.type === raftpb.ConfChangeType.ConfChangeRemoveNode
    if (decision.kind !== 'accepted' || !isRemoval) return
    clusterFacts?.noteRemoval(decision.member, isAutomaticRemoval(change))
    if (decision.member !== self) return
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

  /** Called at this leader's first commit. Checks the cluster version. */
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
