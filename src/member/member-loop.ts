// The member's loop: builds the parts around consensus and passes its events to them. Committed entries, a new leader,
// a confirmed read and a received snapshot each concern several parts, and the order of the calls matters.
//
// Applied entries (`onApplied`), when the state machine has them:
// 1. Consensus, then pending configuration changes: the next one may be proposed only after consensus knows that the
//    last one is applied.
// 2. Readers that wait for this index.
// 3. The committer, the log's snapshots and the log in memory: a snapshot needs what was counted for the backend.
// 4. Proposals that were refused for lack of room, after the steps above have made room.
//
// A received snapshot (`#installed`), in the turn in which the state was exchanged:
// 1. Watchers, before the next write: they continue from the history of the new state.
// 2. All parts that track an index, and the connections to the members of the new membership.
// 3. Waiting readers and proposals, which see only the new state.

import {
  type AppliedPoint,
  type ApplyOutcome,
  type ConfigDecision,
  StateMachine,
  type StateMachineListener,
  confStateJson,
  confStateOf,
} from '../core/apply/index.js'
import { type Index, type MemberId, NO_INDEX, NO_MEMBER, type Term, hexId } from '../base/index.js'
import { type LogEntry, type LogSnapshot, schedulerOf } from '../env/index.js'
import type { etcdserverpb, raftpb } from '../proto/index.js'
import type { MemberObserver } from './api.js'
import { Admission } from './admission.js'
import { Cluster } from './cluster/cluster.js'
import { reachPeers } from './cluster/peers.js'
import { Applier, type ApplierListener } from './consensus/applier.js'
import { CatchUp } from './consensus/catch-up.js'
import { CatchUpReport } from './consensus/catch-up-report.js'
import { DiskWatch } from './consensus/disk-watch.js'
import { FollowerPace } from './consensus/follower-pace.js'
import { HeartbeatGaps } from './consensus/heartbeat-gaps.js'
import { LeaderPace } from './consensus/leader-pace.js'
import { LeaderTracker } from './consensus/leadership.js'
import { isLowerVersion } from './cluster/version-rules.js'
import type { LogRetention } from './consensus/log-retention.js'
import { RaftDriver, type RaftObserver } from './consensus/raft-driver.js'
import { followerLogBytes, startNode, startRetention, uncommittedBytesMax } from './consensus/start-node.js'
import { StoredLog } from './consensus/stored-log.js'
import { Placement } from './placement/placement.js'
import { AppliedWaits } from './inflight/applied-waits.js'
import { Proposer } from './inflight/proposer.js'
import { QuotaThrottle } from './inflight/quota-throttle.js'
import { ReadBarrier } from './inflight/read-barrier.js'
import { ReplicaLag } from './inflight/replica-lag.js'
import { RequestDurations } from './inflight/request-durations.js'
import { RequestIds } from './inflight/request-ids.js'
import { TimeoutCauses } from './inflight/timeout-cause.js'
import { LeaseClock } from './leases/lease-clock.js'
import { Revocations } from './leases/revocations.js'
import { type MemberMetrics, memberMetrics } from './member-metrics.js'
import type { MemberOptions, MemberParts } from './member-parts.js'
import { NoSpaceAlarm } from './no-space.js'
import { ClientSnapshots } from './snapshot/client-snapshots.js'
import { PeerSnapshots } from './snapshot/peer-snapshots.js'
import { ownGuards } from './own-guards.js'
import { SpaceGuard } from './space-guard.js'
import { BackendCommitter } from './state/backend-committer.js'
import { LogSnapshots } from './state/log-snapshots.js'
import { WatchPump } from './watch-pump.js'

/** Maximum of readers that wait for a barrier. */
const READERS_MAX = 100_000
const EVERY_INDEX = Number.MAX_SAFE_INTEGER as Index

export interface LoopHost {
  header(revision: number): etcdserverpb.ResponseHeader
  /** This member was removed from the cluster for good. */
  onRemoved(): void
  /** Takes a snapshot of the log, and removes the segments before it. */
  shortenLog(): Promise<void>
  /** Defragments the store. */
  reclaim(): Promise<void>
}

/** Neither opens nor closes its parts: `Lifecycle` does, in its own order. */
export class MemberLoop implements StateMachineListener, RaftObserver, ApplierListener {
  readonly ids: RequestIds
  readonly metrics: MemberMetrics
  readonly machine: StateMachine
  readonly applier: Applier
  readonly leaseClock: LeaseClock
  readonly revocations: Revocations
  readonly driver: RaftDriver
  readonly barrier: ReadBarrier
  /** Confirms renewals of leases. It never waits for applying, and so not for a disk that hangs. */
  readonly termCheck: ReadBarrier
  /** Lag of a read replica; undefined on other members. */
  readonly lag: ReplicaLag | undefined
  readonly leadership: LeaderTracker
  readonly committer: BackendCommitter
  readonly proposer: Proposer
  readonly noSpace: NoSpaceAlarm
  readonly pace: LeaderPace
  readonly followerPace: FollowerPace
  readonly diskWatch: DiskWatch
  readonly placement: Placement
  /** Guard against a full disk; undefined without a disk. */
  readonly space: SpaceGuard | undefined
  readonly admission: Admission
  readonly appliedWaits: AppliedWaits
  readonly storedLog: StoredLog
  readonly catchUp: CatchUp
  readonly catchUpReport: CatchUpReport
  readonly logSnapshots: LogSnapshots
  readonly peerSnapshots: PeerSnapshots
  readonly clientSnapshots: ClientSnapshots
  readonly watches: WatchPump
  readonly cluster: Cluster
  readonly #parts: MemberParts
  readonly #options: MemberOptions
  readonly #observers: readonly MemberObserver[]
  readonly #retention: LogRetention
  /** Whether applied entries stay in memory for absent members, because the disk may not keep them (`LogRetention`). */
  #hasLongTail = false
  #failed = false

  constructor(parts: MemberParts, options: MemberOptions, host: LoopHost) {
    const { store, lessor, alarms, membership, authStore, rows, backend } = parts
    const { started, network, clock, random, logger, observers, eventHistory, planDatabaseFile: planFile } = parts
    const { heartbeatMs, electionTicks, quotaBytes } = options
    const { memberId: self, clusterId } = started
    this.#parts = parts
    this.#options = options
    this.#observers = observers
    const onFatal = (error: Error): void => this.onFatal(error)
    // The applied index with the configuration and membership at that index.
    const describe = (): LogSnapshot => ({
      ...this.machine.applied,
      confState: confStateOf(membership),
      data: parts.membershipData(membership),
    })
    const ids = (this.ids = new RequestIds(self, clock.wallMs()))
    const metrics = (this.metrics = memberMetrics(parts.metrics))
    const leaseClock = (this.leaseClock = new LeaseClock(clock, heartbeatMs))
    const waivesQuota = (): boolean => this.catchUp.waivesQuota
    const machine = (this.machine = new StateMachine(
      {
        store,
        lessor,
        alarms,
        membership,
        authStore,
        rows,
        logger,
        quotaBytes,
        waivesQuota,
        tokens: parts.login.tokens,
        hashNow: parts.login.hashNow,
        now: () => leaseClock.nowMs(),
      },
      parts.applied,
      this,
    ))
    this.applier = new Applier(machine, clock, this)
    const storedLog = (this.storedLog = new StoredLog({
      clock,
      logger,
      store,
      membership,
      network,
      log: started.log,
      catchUpEntries: options.snapshot.catchUpEntries,
      startIndex: started.recovered.snapshot?.index ?? NO_INDEX,
      driver: () => this.driver,
      snapshotIndex: () => this.peerSnapshots.heldIndex,
      spaceFor: () => this.space?.keepsLogFor ?? 'all',
    }))
    const node = startNode(parts, options, {
      entrySource: storedLog,
      snapshotSource: (floor) => this.peerSnapshots.source(floor),
      unreadableIndex: (id) => this.#unreadableIndex(id),
      isReachable: (id) => network.activeSinceMs(id) !== undefined,
      rankOf: (id) => this.placement.rankOf(id),
      isSlow: () => this.placement.isSlow,
      tracer: { trace: (event) => this.placement.onEvent(event) },
    })
    this.revocations = new Revocations(node)
    const isStoreFull = (): boolean => this.applier.isWaiting
    const bytesMax = uncommittedBytesMax(options.memory)
    this.pace = new LeaderPace({ node, heartbeatMs, electionTicks, uncommittedBytesMax: bytesMax, isStoreFull })
    const space = (): SpaceGuard | undefined => this.space
    const catchUp = (this.catchUp = new CatchUp({
      node,
      clock,
      logger,
      store,
      membership,
      space,
      quotaBytes,
      awayMs: electionTicks * heartbeatMs,
      requestBytesMax: options.maxRequestBytes,
      reclaim: () => host.reclaim(),
      onRoom: () => this.driver.pump(),
    }))
    const logBytesMax = followerLogBytes(options.memory)
    this.followerPace = new FollowerPace({ node, logBytesMax, catchUp, space, eventHistory })
    this.diskWatch = new DiskWatch({
      node,
      logger,
      metrics: parts.metrics,
      committer: () => this.committer,
      leaderCommit: () => catchUp.leaderCommit,
    })
    const driver = (this.driver = new RaftDriver({
      node,
      pace: this.pace,
      disk: this.diskWatch,
      log: started.log,
      peers: network,
      clock,
      logger,
      observer: this,
      followerPace: this.followerPace,
      heartbeats: new HeartbeatGaps({ clock, heartbeatMs, late: metrics.lateHeartbeats }),
    }))
    const { pace } = this
    const placementParts = { driver, pace, membership, network, clock, logger, eventHistory, metrics: parts.metrics }
    const placement = (this.placement = new Placement(options, placementParts))
    const barrier = (this.barrier = new ReadBarrier({
      clock,
      ids,
      driver,
      timeoutMs: options.requestTimeoutMs,
      waitersMax: READERS_MAX,
      applied: parts.applied.index,
      slow: metrics.slowReadIndexes,
      onLong: parts.onLongBarrier,
      busyPoll: parts.busyPoll,
      isMidEntry: () => machine.isMidEntry,
    }))
    this.termCheck = new ReadBarrier({
      clock,
      ids,
      driver,
      timeoutMs: options.requestTimeoutMs,
      // The waiters are already bounded: by `RenewalBacklog`, and by the number of streams on the peer port.
      waitersMax: Infinity,
      applied: EVERY_INDEX,
      slow: metrics.slowReadIndexes,
    })
    this.lag = options.readReplica && new ReplicaLag({ clock, ids, driver, machine })
    const leadership = (this.leadership = new LeaderTracker({ self, clock, barrier, tickMs: heartbeatMs }))
    const committer = (this.committer = new BackendCommitter({
      store,
      rows,
      backend,
      clock,
      random,
      machine,
      pacing: options.commit,
      duration: metrics.backendCommitSeconds,
      disk: parts.disk,
      describe,
      onFatal,
    }))
    const causes = new TimeoutCauses({ electionTicks, heartbeatMs, self, leadership, membership, links: network })
    this.space =
      parts.disk &&
      new SpaceGuard({
        clock,
        logger,
        alarms,
        membership,
        store,
        disk: parts.disk,
        committer,
        barrier,
        proposer: () => this.proposer,
        noSpace: () => this.noSpace,
        hasLeader: () => leadership.leader !== NO_MEMBER,
        isReceiving: () => this.peerSnapshots.isReceiving,
        isCatchingUp: () => catchUp.isActive,
        shortenLog: () => host.shortenLog(),
      })
    const throttle = new QuotaThrottle({ store, alarms, membership, quotaBytes })
    const guards = { ...parts.guards, ...ownGuards({ alarms, throttle, space: this.space }) }
    const admission = (this.admission = new Admission({ guards, store, metrics: parts.metrics, eventHistory }))
    const proposer = (this.proposer = new Proposer({
      clock,
      ids,
      driver,
      leadership,
      committer,
      causes,
      timeoutMs: options.requestTimeoutMs,
      requestBytesMax: options.maxRequestBytes,
      network,
      bytesMax: options.memory.proposalBytes,
      overflow: options.proposalOverflow,
      backlog: () => node.committed - machine.appliedIndex,
      durations: new RequestDurations(parts.metrics),
      authStore,
      admission,
      observers,
    }))
    this.noSpace = new NoSpaceAlarm({ self, alarms, proposer, logger, quotaBytes, waivesQuota })
    const appliedWaits = (this.appliedWaits = new AppliedWaits({ clock, driver, machine }))
    const snapshots = (this.peerSnapshots = new PeerSnapshots({
      clock,
      logger,
      network,
      committer,
      driver,
      clusterId,
      state: { store, lessor, alarms, membership, authStore, rows, machine, tokens: parts.login.tokens },
      snapshots: parts.snapshots,
      storedLog,
      planFile,
      installing: metrics.installing,
      onInstalled: (point) => this.#installed(point),
    }))
    this.catchUpReport = new CatchUpReport({ driver, catchUp, snapshots, membership, network, eventHistory })
    this.#retention = startRetention(parts, options.snapshot.catchUpEntries, options.memory)
    this.logSnapshots = new LogSnapshots({
      self: started.memberId,
      logger,
      committer,
      backend,
      isSpaceContested: () => parts.disk?.isContested(clock),
      storedLog,
      describe,
      onFatal,
      log: started.log,
      policy: options.snapshot,
      unlentBytes: options.memory.unlentLogBytes,
      lastIndex: started.recovered.snapshot?.index ?? NO_INDEX,
      bytesSinceLast: this.#retention.bytes,
    })
    this.#dropEntries()
    const duration = metrics.backendSnapshotSeconds
    this.clientSnapshots = new ClientSnapshots({ clock, logger, committer, planFile, duration })
    this.cluster = new Cluster(options, {
      membership,
      backend,
      rows,
      store,
      network,
      clock,
      logger,
      self,
      ids,
      driver,
      barrier,
      leadership,
      committer,
      causes,
      proposer,
      appliedWaits,
      clusterId,
      metrics: parts.metrics,
      recovered: started.recovered,
      versionMark: parts.versionMark,
      clusterFacts: parts.clusterFacts,
      eventHistory,
      placement,
      onFatal,
      onRemoved: () => host.onRemoved(),
      onDiffers: parts.onDiffers,
    })
    const { permissions } = machine
    const header = (revision: number): etcdserverpb.ResponseHeader => host.header(revision)
    this.watches = new WatchPump({ store, authStore, permissions, clock, random, header, watch: options.watch })
  }

  /** Whether the member cannot continue and its owner has been told. */
  get hasFailed(): boolean {
    return this.#failed
  }

  // --- events of consensus

  onAppend(entries: readonly LogEntry[], written: Promise<void>): void {
    this.revocations.onAppend(entries)
    this.cluster.firstContact.onAppend(this.driver.node.term, entries, written)
    for (const observer of this.#observers) observer.onAppend?.(entries, written)
  }

  onCommitted(entries: readonly raftpb.Entry[]): void {
    this.applier.enqueue(entries)
  }

  onConfChangeSaved(): void {
    this.cluster.onConfChangeSaved()
  }

  onReadIndex(context: Uint8Array, index: Index): void {
    this.lag?.onReadIndex(context, index)
    this.barrier.onReadIndex(context, index)
    this.termCheck.onReadIndex(context, index)
  }

  onLeadership(leader: MemberId, term: Term): void {
    const { logger, clock, lessor } = this.#parts
    const before = this.leadership.leader
    const { isOther, lost } = this.leadership.change(leader, clock.monotonicMs())
    if (leader !== NO_MEMBER && leader !== before) {
      logger.info(`raft.node: ${hexId(this.#parts.started.memberId)} elected leader ${hexId(leader)} at term ${term}`)
      this.metrics.leaderChanges.inc()
    }
    this.placement.onLeadership(leader, term)
    if (isOther && this.placement.isOn) this.barrier.retry()
    else if (isOther) this.barrier.onLeaderChanged()
    if (lost) {
      lessor.demote()
      this.termCheck.onLeaderChanged()
    }
    this.metrics.hasLeader.set(leader === NO_MEMBER ? 0 : 1)
    this.metrics.isLeader.set(this.leadership.isLeader ? 1 : 0)
    if (leader === NO_MEMBER) return
    this.lag?.measure()
    this.proposer.flush()
    this.cluster.onLeader()
  }

  onSnapshotMessage(message: raftpb.Message): void {
    this.peerSnapshots.send(message)
  }

  /** Consensus hands out no entry while it has a snapshot, so the applier stays idle. */
  async installSnapshot(snapshot: raftpb.Snapshot): Promise<void> {
    await this.applier.idle()
    await this.peerSnapshots.install(snapshot)
  }

  /** Stops at once: state in memory must not reach the disk any more. */
  onFatal(error: Error): void {
    if (this.#failed) return
    this.#failed = true
    this.committer.halt()
    void this.applier.close()
    this.#parts.onFatal(error)
  }

  #dropEntries(): void {
    const isAlone = this.#parts.membership.size <= 1
    const droppable = this.#retention.takeDue(isAlone, this.driver.node.sentIndex, isAlone ? 0 : this.#longTailBytes())
    if (droppable !== undefined) this.driver.node.compact(droppable)
  }

  /**
   * Returns the memory for applied entries that absent members may need; 0 while the disk keeps them. Memory takes over
   * before the disk has to drop entries, and until the disk again has all that memory holds.
   */
  #longTailBytes(): number {
    const { memory } = this.#options
    if (this.space === undefined) return 0
    this.#hasLongTail =
      !this.space.canKeep(memory.logBytes) || (this.#hasLongTail && !this.storedLog.reaches(this.#retention.after))
    return this.#hasLongTail ? Math.min(memory.logBytes, memory.allowedLogBytes?.() ?? Infinity) : 0
  }

  /**
   * etcd 3.7 exits at a v2 request, so it gets a snapshot instead. All others get the entries: etcd 3.5 repeats its
   * request until it has caught up, and would need one snapshot after the other.
   */
  #unreadableIndex(id: MemberId): Index {
    const { legacyIndex } = this.#retention
    const { network } = this.#parts
    if (legacyIndex === NO_INDEX || !network.isEtcd(id)) return NO_INDEX
    const version = network.etcdVersionOf?.(id)
    return version !== undefined && isLowerVersion(version, '3.7') ? NO_INDEX : legacyIndex
  }

  #installed({ index }: AppliedPoint): void {
    this.watches.restored()
    this.clientSnapshots.forget()
    this.logSnapshots.noteInstalled(index)
    this.cluster.onInstalled()
    this.#retention.restart(index)
    reachPeers(this.#parts)
    this.barrier.onApplied(index)
    this.appliedWaits.onApplied(index)
    this.proposer.onInstalled()
  }

  // --- events of the applier

  waitForStore(): Promise<void> | undefined {
    return this.committer.relief()
  }

  onBatch(entries: readonly raftpb.Entry[]): void {
    for (const observer of this.#observers) observer.onBatch(entries)
  }

  onEntryApplied(): void {
    this.committer.onEntryApplied()
    this.appliedWaits.onApplied(this.machine.appliedIndex)
  }

  onApplied(entries: readonly raftpb.Entry[]): void {
    const index = this.machine.appliedIndex
    const { node } = this.driver
    node.onApplied(index)
    this.cluster.onAdvanced()
    this.barrier.onApplied(index)
    this.committer.noteApplied(entries.length)
    let bytes = 0
    for (const entry of entries) bytes += entry.data.length
    this.logSnapshots.noteApplied(index, bytes)
    this.#retention.note(entries)
    // Consensus ignores the report when it has accepted a snapshot meanwhile.
    if (node.applied === index) this.#dropEntries()
    this.catchUp.tick()
    this.space?.tick()
    this.proposer.onApplied()
    this.driver.pump()
  }

  onFailure(error: unknown): void {
    this.driver.fail(error)
  }

  // --- events of the state machine

  onResult(id: bigint, outcome: ApplyOutcome): void {
    for (const observer of this.#observers) observer.onResult(this.machine.appliedIndex, outcome)
    if (!this.noSpace.mustWait(outcome)) return this.proposer.resolve(id, outcome)
    this.proposer.noteApplied(id)
    void this.noSpace.raise().then(() => this.proposer.resolve(id, outcome))
  }

  onConfigChange(change: raftpb.ConfChange, decision: ConfigDecision): string {
    // A rejected change has no effect; consensus learns from `onApplied` that it is over.
    if (decision.kind === 'accepted') {
      this.driver.node.applyConfChange(change, this.machine.appliedIndex)
      reachPeers(this.#parts)
    }
    this.cluster.onDecided(change, decision)
    return confStateJson(confStateOf(this.#parts.membership))
  }

  onTermStart(term: Term): void {
    if (this.leadership.isLeader && term === this.driver.node.term) {
      const extendMs = this.#options.electionTicks * this.#options.heartbeatMs
      this.#parts.lessor.promote(this.leaseClock.nowMs(), extendMs)
      this.#continuePromotion()
      this.cluster.onLeading()
    }
    // The leader can answer reads from now on. Earlier read requests and proposals may have been lost: repeat them.
    this.barrier.retry()
    this.proposer.onTermStart(term)
    this.cluster.onTermStart(term)
  }

  readonly #continuePromotion = (): void => {
    const { lessor, clock } = this.#parts
    if (lessor.continuePromotion()) void schedulerOf(clock).pause('request').then(this.#continuePromotion)
  }
}
