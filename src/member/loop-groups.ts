// Builds the parts of `MemberLoop`, in groups and in this order:
//
//   apply -> consensus -> read -> write -> snapshot -> cluster -> watches
//
// A group takes the earlier groups that it needs as arguments. Calls in the other direction go one of two ways. An
// event goes to the loop, which passes it on in a fixed order. Any other call goes through `LaterParts`.

import { type AppliedPoint, StateMachine, type StateMachineListener, confStateOf } from '../core/apply/index.ts'
import { type Index, type MemberId, NO_INDEX, NO_MEMBER } from '../base/index.ts'
import type { LogSnapshot } from '../env/index.ts'
import type { etcdserverpb } from '../proto/index.ts'
import { Admission } from './admission.ts'
import { Cluster } from './cluster/cluster.ts'
import { History } from './cluster/history.ts'
import { Applier, type ApplierListener } from './consensus/applier.ts'
import { CatchUp } from './consensus/catch-up.ts'
import { CatchUpReport } from './consensus/catch-up-report.ts'
import { DiskWatch } from './consensus/disk-watch.ts'
import { FollowerPace } from './consensus/follower-pace.ts'
import { HeartbeatGaps } from './consensus/heartbeat-gaps.ts'
import { LeaderPace } from './consensus/leader-pace.ts'
import { LeaderTracker } from './consensus/leadership.ts'
import { RaftDriver, type RaftObserver } from './consensus/raft-driver.ts'
import { followerLogBytes, startNode, startRetention, uncommittedBytesMax } from './consensus/start-node.ts'
import { StoredLog } from './consensus/stored-log.ts'
import { LeaderPlacement } from './placement/placement.ts'
import { AppliedWaits } from './inflight/applied-waits.ts'
import { Proposer } from './inflight/proposer.ts'
import { QuotaThrottle } from './inflight/quota-throttle.ts'
import { ReadBarrier } from './inflight/read-barrier.ts'
import { ReplicaLag } from './inflight/replica-lag.ts'
import { RequestDurations } from './inflight/request-durations.ts'
import type { RequestIds } from './inflight/request-ids.ts'
import { TimeoutCauses } from './inflight/timeout-cause.ts'
import { LeaseClock } from './leases/lease-clock.ts'
import { UnappliedRevocations } from './leases/revocations.ts'
import type { MemberMetrics } from './member-metrics.ts'
import type { MemberOptions, MemberParts } from './member-parts.ts'
import { NoSpaceAlarm } from './no-space.ts'
import { ClientSnapshots } from './snapshot/client-snapshots.ts'
import { PeerSnapshots } from './snapshot/peer-snapshots.ts'
import { storageGuards } from './own-guards.ts'
import { SpaceGuard } from './space-guard.ts'
import { BackendCommitter } from './state/backend-committer.ts'
import { LogSnapshots } from './state/log-snapshots.ts'
import { WatchPump } from './watch-pump.ts'
import { WitnessReport } from './witness/report.ts'
import { WitnessRequests } from './witness/requests.ts'

/** Maximum of readers that wait for a barrier. */
const READERS_MAX = 100_000
const EVERY_INDEX = Number.MAX_SAFE_INTEGER as Index

/** Calls from the loop to the `Member` that owns it. */
export interface LoopHost {
  header(revision: number): etcdserverpb.ResponseHeader
  /** This member was removed from the cluster for good. */
  onRemoved(): void
  /** Takes a snapshot of the log, and removes the segments before it. */
  shortenLog(): Promise<void>
  /** Defragments the store. */
  reclaim(): Promise<void>
}

/**
 * The cycles between the parts: each of these is used by a part that is built before it. The fields are unset while
 * the groups are built, so they may be read only in callbacks, and no constructor may call those.
 */
interface LaterParts {
  readonly consensus: {
    /** The state machine ignores the quota while the member catches up. */
    readonly catchUp: CatchUp
    /** `StoredLog` and `CatchUp` let consensus continue when their work on the disk has ended. */
    readonly driver: RaftDriver
    /** Consensus asks which member should lead, and reports its events. */
    readonly placement: LeaderPlacement
    readonly witness: WitnessReport | undefined
  }
  readonly write: {
    /** `DiskWatch` times the running batch of the backend. */
    readonly committer: BackendCommitter
    /** Free disk space limits the entries that a follower accepts, and the segments that stay for other members. */
    readonly space: SpaceGuard | undefined
    /** `SpaceGuard` holds back proposals, but also makes some itself, and raises NOSPACE with one. */
    readonly proposer: Proposer
    readonly noSpace: NoSpaceAlarm
  }
  readonly snapshot: {
    /** Consensus asks for a snapshot to send. `StoredLog` and `SpaceGuard` ask whether one is on its way. */
    readonly peerSnapshots: PeerSnapshots
  }
  /** The witness's record names the history that owns it. */
  readonly cluster: { readonly history: History }
}

/** The inputs that all groups share. */
export interface GroupInputs {
  readonly parts: MemberParts
  readonly options: MemberOptions
  readonly host: LoopHost
  readonly later: LaterParts
  readonly ids: RequestIds
  readonly metrics: MemberMetrics
  readonly onFatal: (error: Error) => void
}

export type ApplyGroup = ReturnType<typeof buildApplyGroup>
export type ConsensusGroup = ReturnType<typeof buildConsensusGroup>
export type ReadGroup = ReturnType<typeof buildReadGroup>
export type WriteGroup = ReturnType<typeof buildWriteGroup>
export type SnapshotGroup = ReturnType<typeof buildSnapshotGroup>

/** Builds the state machine, and the queue of committed entries in front of it. */
export function buildApplyGroup(
  { parts, options, later }: GroupInputs,
  listener: StateMachineListener & ApplierListener,
) {
  const { store, lessor, alarms, membership, authStore, rows, clock, logger } = parts
  const { heartbeatMs, quotaBytes } = options
  const leaseClock = new LeaseClock(clock, heartbeatMs)
  const waivesQuota = (): boolean => later.consensus.catchUp.waivesQuota
  const machine = new StateMachine(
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
    listener,
  )
  const applier = new Applier(machine, clock, listener)
  // The applied index with the configuration and membership at that index.
  const describe = (): LogSnapshot => ({
    ...machine.applied,
    confState: confStateOf(membership),
    data: parts.membershipData(membership),
  })
  return { leaseClock, machine, applier, describe, waivesQuota }
}

/** Builds the Raft node, its driver, and the parts that adapt them to slow disks and lagging members. */
export function buildConsensusGroup(
  { parts, options, host, later, metrics }: GroupInputs,
  { applier }: ApplyGroup,
  observer: RaftObserver,
  unreadableIndex: (id: MemberId) => Index,
) {
  const { store, membership, openedLog, network, clock, logger, eventHistory } = parts
  const { heartbeatMs, electionTicks, quotaBytes } = options
  const storedLog = new StoredLog({
    clock,
    logger,
    store,
    membership,
    network,
    log: openedLog.log,
    catchUpEntries: options.snapshot.catchUpEntries,
    startIndex: openedLog.recovered.snapshot?.index ?? NO_INDEX,
    driver: () => later.consensus.driver,
    snapshotIndex: () => later.snapshot.peerSnapshots.heldIndex,
    spaceFor: () => later.write.space?.keepsLogFor ?? 'all',
  })
  const node = startNode(
    parts,
    options,
    {
      entrySource: storedLog,
      snapshotSource: (floor) => later.snapshot.peerSnapshots.source(floor),
      unreadableIndex,
      isReachable: (id) => network.activeSinceMs(id) !== undefined,
      rankOf: (id) => later.consensus.placement.rankOf(id),
      isSlow: () => later.consensus.placement.isSlow,
      successor: () => later.consensus.placement.successors()[0],
      tracer: {
        trace: (event) => {
          later.consensus.placement.onEvent(event)
          later.consensus.witness?.onEvent(event)
        },
      },
    },
    () => later.cluster.history.name,
  )
  const revocations = new UnappliedRevocations(node)
  const isStoreFull = (): boolean => applier.isWaiting
  const bytesMax = uncommittedBytesMax(options.memory)
  const pace = new LeaderPace({ node, heartbeatMs, electionTicks, uncommittedBytesMax: bytesMax, isStoreFull })
  const space = (): SpaceGuard | undefined => later.write.space
  const catchUp = new CatchUp({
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
    onRoom: () => later.consensus.driver.pump(),
  })
  const logBytesMax = followerLogBytes(options.memory)
  const followerPace = new FollowerPace({ node, logBytesMax, catchUp, space, eventHistory })
  const diskWatch = new DiskWatch({
    node,
    logger,
    metrics: parts.metrics,
    committer: () => later.write.committer,
    leaderCommit: () => catchUp.leaderCommit,
  })
  const { witnessStore, tickets, random } = parts
  const requests =
    witnessStore &&
    new WitnessRequests({ self: node.id, store: witnessStore, tickets, log: openedLog.log, clock, random })
  const witness =
    requests &&
    new WitnessReport({
      node,
      url: witnessStore.url,
      requests,
      membership,
      logger,
      eventHistory,
      metrics: parts.metrics,
    })
  const driver = new RaftDriver({
    witness: requests,
    node,
    pace,
    disk: diskWatch,
    log: openedLog.log,
    peers: network,
    clock,
    logger,
    observer,
    followerPace,
    heartbeats: new HeartbeatGaps({ clock, heartbeatMs, late: metrics.lateHeartbeats }),
  })
  const placementParts = { driver, pace, membership, network, clock, logger, eventHistory, metrics: parts.metrics }
  const placement = new LeaderPlacement(options, placementParts)
  return { storedLog, revocations, pace, catchUp, followerPace, diskWatch, driver, placement, witness }
}

/** Builds the parts in which calls wait until the leader is confirmed, or an index is applied. */
export function buildReadGroup(
  { parts, options, ids, metrics }: GroupInputs,
  { machine }: ApplyGroup,
  { driver }: ConsensusGroup,
) {
  const { clock } = parts
  const { memberId: self } = parts.openedLog
  const { heartbeatMs } = options
  const barrier = new ReadBarrier({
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
  })
  // With this second barrier, a leader confirms that it still leads before it answers a lease renewal. It does not wait
  // for entries to be applied, so a hanging disk does not delay renewals.
  const termCheck = new ReadBarrier({
    clock,
    ids,
    driver,
    timeoutMs: options.requestTimeoutMs,
    // The waiters are already bounded: by `RenewalBacklog`, and by the number of streams on the peer port.
    waitersMax: Infinity,
    applied: EVERY_INDEX,
    slow: metrics.slowReadIndexes,
  })
  const lag = options.readReplica && new ReplicaLag({ clock, ids, driver, machine })
  const leadership = new LeaderTracker({ self, clock, barrier, tickMs: heartbeatMs })
  const appliedWaits = new AppliedWaits({ clock, driver, machine })
  return { barrier, termCheck, lag, leadership, appliedWaits }
}

/** Builds the parts that admit a write, propose it, and later save its changes in the backend. */
export function buildWriteGroup(
  { parts, options, host, later, ids, metrics, onFatal }: GroupInputs,
  { machine, describe, waivesQuota }: ApplyGroup,
  { driver, catchUp }: ConsensusGroup,
  { barrier, leadership }: ReadGroup,
) {
  const { store, alarms, membership, authStore, rows, backend } = parts
  const { network, clock, random, logger, observers, eventHistory } = parts
  const { memberId: self } = parts.openedLog
  const { heartbeatMs, electionTicks, quotaBytes } = options
  const committer = new BackendCommitter({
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
  })
  const causes = new TimeoutCauses({
    electionTicks,
    heartbeatMs,
    self,
    leadership,
    membership,
    links: network,
    node: driver.node,
  })
  const space =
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
      proposer: () => later.write.proposer,
      noSpace: () => later.write.noSpace,
      hasLeader: () => leadership.leader !== NO_MEMBER,
      isReceiving: () => later.snapshot.peerSnapshots.isReceiving,
      isCatchingUp: () => catchUp.isActive,
      shortenLog: () => host.shortenLog(),
    })
  const throttle = new QuotaThrottle({ store, alarms, membership, quotaBytes })
  const guards = { ...parts.guards, ...storageGuards({ alarms, throttle, space }) }
  const admission = new Admission({ guards, store, metrics: parts.metrics, eventHistory })
  const proposer = new Proposer({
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
    backlog: () => driver.node.committed - machine.appliedIndex,
    durations: new RequestDurations(parts.metrics),
    authStore,
    admission,
    observers,
  })
  const noSpace = new NoSpaceAlarm({ self, alarms, proposer, logger, quotaBytes, waivesQuota })
  return { committer, causes, space, admission, proposer, noSpace }
}

/** Builds the parts that shorten the log, and those that transfer the whole state to members and clients. */
export function buildSnapshotGroup(
  { parts, options, metrics, onFatal }: GroupInputs,
  { machine, describe }: ApplyGroup,
  { driver, storedLog, catchUp }: ConsensusGroup,
  { committer }: WriteGroup,
  onInstalled: (point: AppliedPoint) => void,
) {
  const { store, lessor, alarms, membership, authStore, rows, backend } = parts
  const { openedLog, network, clock, logger, eventHistory, planDatabaseFile: planFile } = parts
  const { clusterId } = openedLog
  const snapshots = new PeerSnapshots({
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
    onInstalled,
  })
  const catchUpReport = new CatchUpReport({ driver, catchUp, snapshots, membership, network, eventHistory })
  const retention = startRetention(parts, options.snapshot.catchUpEntries, options.memory)
  const logSnapshots = new LogSnapshots({
    self: openedLog.memberId,
    logger,
    committer,
    backend,
    isSpaceContested: () => parts.disk?.isContested(clock),
    storedLog,
    describe,
    onFatal,
    log: openedLog.log,
    policy: options.snapshot,
    spareBytes: options.memory.spareLogBytes,
    lastIndex: openedLog.recovered.snapshot?.index ?? NO_INDEX,
    bytesSinceLast: retention.bytes,
  })
  const duration = metrics.backendSnapshotSeconds
  const { boundGarbage } = options
  const clientSnapshots = new ClientSnapshots({ clock, logger, committer, planFile, duration, boundGarbage })
  return { peerSnapshots: snapshots, catchUpReport, retention, logSnapshots, clientSnapshots }
}

/** Builds the part that looks after membership, the cluster version and corruption checks. */
export function buildCluster(
  { parts, options, host, ids, onFatal }: GroupInputs,
  { driver, placement }: ConsensusGroup,
  { barrier, leadership, appliedWaits }: ReadGroup,
  { committer, causes, proposer }: WriteGroup,
): Cluster {
  const { store, membership, rows, backend, openedLog, network, clock, logger, eventHistory } = parts
  const { memberId: self, clusterId } = openedLog
  return new Cluster(options, {
    membership,
    authStore: parts.authStore,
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
    recovered: openedLog.recovered,
    versionMark: parts.versionMark,
    history: new History({
      recovered: openedLog.recovered,
      applied: parts.applied.index,
      storage: parts.historyStorage,
      random: parts.random,
      clock,
      logger,
    }),
    clusterFacts: parts.clusterFacts,
    eventHistory,
    placement,
    onFatal,
    onRemoved: () => host.onRemoved(),
    onDiffers: parts.onDiffers,
  })
}

export function buildWatchPump({ parts, options, host }: GroupInputs, { machine }: ApplyGroup): WatchPump {
  const { store, authStore, clock, random } = parts
  const { permissions } = machine
  const header = (revision: number): etcdserverpb.ResponseHeader => host.header(revision)
  return new WatchPump({ store, authStore, permissions, clock, random, header, watch: options.watch })
}
