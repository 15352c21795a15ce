// Connects Raft with the rest of the member. There is no `while` loop here: messages, ticks and finished disk writes
// make `RaftDriver` run, and it reports to this class, as do the applier and the state machine. Most events concern
// several parts, and this file is the one place that fixes the order in which they hear of it. loop-groups.ts builds
// the parts.
//
// A put that becomes entry 8 causes these calls:
//
//   RaftDriver     onAppend([8])      the write to this member's log has started
//   RaftDriver     onCommitted([8])   a quorum and this member have it on disk; it goes to the applier
//   Applier        onBatch([8])
//   StateMachine   onResult(id)       the store has changed in memory; the client gets its response
//   Applier        onEntryApplied()
//   Applier        onApplied([8])     once for the whole batch
//
// `onApplied` tells the parts in this order:
// 1. Raft, and then the pending configuration changes. Raft accepts the next change only once it knows that the last
//    one is applied.
// 2. Readers that wait for this index.
// 3. The backend committer, the Raft snapshots, and the log in memory, which drops old entries.
// 4. Proposals that Raft refused because too much was in flight. The steps above may have made room for them.
//
// A snapshot from the leader replaces the whole state in one turn. In that same turn `#installed` tells:
// 1. Watchers, which must switch to the history of the new state before the next write.
// 2. All parts that track an index, and the peer network, since the membership may have changed.
// 3. Waiting readers and proposals. They come last, so that they see only the new state.

import {
  type AppliedPoint,
  type ApplyOutcome,
  type ConfigDecision,
  type StateMachineListener,
  confStateJson,
  confStateOf,
} from '../core/apply/index.ts'
import { type Index, type MemberId, NO_INDEX, NO_MEMBER, type Term, hexId, isLowerVersion } from '../base/index.ts'
import { type LogEntry, schedulerOf } from '../env/index.ts'
import type { raftpb } from '../proto/index.ts'
import type { MemberObserver } from './api.ts'
import type { Cluster } from './cluster/cluster.ts'
import { updatePeerConnections } from './cluster/peers.ts'
import type { ApplierListener } from './consensus/applier.ts'
import type { RaftObserver } from './consensus/raft-driver.ts'
import { RequestIds } from './inflight/request-ids.ts'
import {
  type ApplyGroup,
  type ConsensusGroup,
  type GroupInputs,
  type LoopHost,
  type ReadGroup,
  type SnapshotGroup,
  type WriteGroup,
  buildApplyGroup,
  buildCluster,
  buildConsensusGroup,
  buildReadGroup,
  buildSnapshotGroup,
  buildWatchPump,
  buildWriteGroup,
} from './loop-groups.ts'
import { type MemberMetrics, memberMetrics } from './member-metrics.ts'
import type { MemberOptions, MemberParts } from './member-parts.ts'
import type { WatchPump } from './watch-pump.ts'

/** Measuring the heap after each single update would cost a quiet member 1 % of its CPU time. */
const UNBOUNDED_BYTES_MAX = 64 * 1024

/** Holds the parts of a member and passes events between them. `Lifecycle` opens and closes the parts. */
export class MemberLoop implements StateMachineListener, RaftObserver, ApplierListener {
  readonly ids: RequestIds
  readonly metrics: MemberMetrics
  readonly apply: ApplyGroup
  readonly consensus: ConsensusGroup
  readonly read: ReadGroup
  readonly write: WriteGroup
  readonly snapshot: SnapshotGroup
  readonly watches: WatchPump
  readonly cluster: Cluster
  readonly #parts: MemberParts
  readonly #options: MemberOptions
  readonly #observers: readonly MemberObserver[]
  /** Whether applied entries stay in memory for absent members, because the disk may not keep them (`LogRetention`). */
  #hasLongTail = false
  /** Size of the entries that were applied since the garbage was last bounded. */
  #unboundedBytes = 0
  #failed = false

  constructor(parts: MemberParts, options: MemberOptions, host: LoopHost) {
    this.#parts = parts
    this.#options = options
    this.#observers = parts.observers
    this.ids = new RequestIds(parts.openedLog.memberId, parts.clock.wallMs())
    this.metrics = memberMetrics(parts.metrics)
    const onFatal = (error: Error): void => this.onFatal(error)
    const inputs: GroupInputs = { parts, options, host, later: this, ids: this.ids, metrics: this.metrics, onFatal }

    const apply = (this.apply = buildApplyGroup(inputs, this))
    const consensus = (this.consensus = buildConsensusGroup(inputs, apply, this, (id) => this.#unreadableIndex(id)))
    const read = (this.read = buildReadGroup(inputs, apply, consensus))
    const write = (this.write = buildWriteGroup(inputs, apply, consensus, read))
    this.snapshot = buildSnapshotGroup(inputs, apply, consensus, write, (point) => this.#installed(point))
    this.#dropEntries()
    this.cluster = buildCluster(inputs, consensus, read, write)
    this.watches = buildWatchPump(inputs, apply)
  }

  /** Whether the member cannot continue and its owner has been told. */
  get hasFailed(): boolean {
    return this.#failed
  }

  // --- events of consensus

  onAppend(entries: readonly LogEntry[], written: Promise<void>): void {
    this.consensus.revocations.onAppend(entries)
    this.cluster.blankLogTracker.onAppend(this.consensus.driver.node.term, entries, written)
    for (const observer of this.#observers) observer.onAppend?.(entries, written)
  }

  onCommitted(entries: readonly raftpb.Entry[]): void {
    this.cluster.history.onCommitted(entries)
    this.apply.applier.enqueue(entries)
  }

  onConfChangeSaved(): void {
    this.cluster.onConfChangeSaved()
  }

  onReadIndex(context: Uint8Array, index: Index): void {
    this.read.lag?.onReadIndex(context, index)
    this.read.barrier.onReadIndex(context, index)
    this.read.termCheck.onReadIndex(context, index)
  }

  onLeadership(leader: MemberId, term: Term): void {
    const { logger, clock, lessor } = this.#parts
    const before = this.read.leadership.leader
    const { isOther, lost } = this.read.leadership.change(leader, clock.monotonicMs())
    if (leader !== NO_MEMBER && leader !== before) {
      logger.info(`raft.node: ${hexId(this.#parts.openedLog.memberId)} elected leader ${hexId(leader)} at term ${term}`)
      this.metrics.leaderChanges.inc()
    }
    this.consensus.placement.onLeadership(leader, term)
    if (isOther && this.consensus.placement.isOn) this.read.barrier.retry()
    else if (isOther) this.read.barrier.onLeaderChanged()
    if (lost) {
      lessor.demote()
      this.read.termCheck.onLeaderChanged()
    }
    this.metrics.hasLeader.set(leader === NO_MEMBER ? 0 : 1)
    this.metrics.isLeader.set(this.read.leadership.isLeader ? 1 : 0)
    if (leader === NO_MEMBER) return
    this.read.lag?.measure()
    this.write.proposer.flush()
    this.cluster.onLeader()
  }

  onSnapshotMessage(message: raftpb.Message): void {
    this.snapshot.peerSnapshots.send(message)
  }

  /** Replaces the state once the applier is idle. It stays idle: Raft hands out no entry during an installation. */
  async installSnapshot(snapshot: raftpb.Snapshot): Promise<void> {
    await this.apply.applier.idle()
    await this.snapshot.peerSnapshots.install(snapshot)
  }

  /** Stops applying and committing at once. The state in memory may be wrong, and must not reach the disk. */
  onFatal(error: Error): void {
    if (this.#failed) return
    this.#failed = true
    this.write.committer.halt()
    void this.apply.applier.close()
    this.#parts.onFatal(error)
  }

  #dropEntries(): void {
    const isAlone = this.#parts.membership.size <= 1
    const droppable = this.snapshot.retention.takeDue(
      isAlone,
      this.consensus.driver.node.sentIndex,
      isAlone ? 0 : this.#longTailBytes(),
    )
    if (droppable !== undefined) this.consensus.driver.node.compact(droppable)
  }

  /**
   * Returns how many bytes of applied entries to keep in memory for absent members. That is 0 while the disk has space
   * to keep the log for them. Memory takes over before the disk has to drop entries, and continues until the log on
   * disk again reaches back as far as the one in memory.
   */
  #longTailBytes(): number {
    const { memory } = this.#options
    if (this.write.space === undefined) return 0
    this.#hasLongTail =
      !this.write.space.canKeep(memory.logBytes) ||
      (this.#hasLongTail && !this.consensus.storedLog.reaches(this.snapshot.retention.after))
    return this.#hasLongTail ? Math.min(memory.logBytes, memory.allowedLogBytes?.() ?? Infinity) : 0
  }

  /**
   * Returns the index of the newest entry that member `id` cannot read, or NO_INDEX. etcd 3.7 exits when it meets a v2
   * request, which etcd 3.5 writes, so it gets a snapshot instead. Older etcd must get the entries: 3.5 repeats its v2
   * request until it has caught up, and would need one snapshot after the other.
   */
  #unreadableIndex(id: MemberId): Index {
    const { legacyIndex } = this.snapshot.retention
    const { network } = this.#parts
    if (legacyIndex === NO_INDEX || !network.isEtcd(id)) return NO_INDEX
    const version = network.etcdVersionOf?.(id)
    return version !== undefined && isLowerVersion(version, '3.7') ? NO_INDEX : legacyIndex
  }

  #installed({ index }: AppliedPoint): void {
    this.watches.restored()
    this.snapshot.clientSnapshots.forget()
    this.snapshot.logSnapshots.noteInstalled(index)
    this.cluster.onInstalled()
    this.snapshot.retention.restart(index)
    updatePeerConnections(this.#parts)
    this.read.barrier.onApplied(index)
    this.read.appliedWaits.onApplied(index)
    this.write.proposer.onInstalled()
  }

  // --- events of the applier

  waitForStore(): Promise<void> | undefined {
    return this.cluster.history.saving ?? this.write.committer.relief()
  }

  onBatch(entries: readonly raftpb.Entry[]): void {
    for (const observer of this.#observers) observer.onBatch(entries)
  }

  onEntryApplied(): void {
    this.write.committer.onEntryApplied()
    this.read.appliedWaits.onApplied(this.apply.machine.appliedIndex)
  }

  onApplied(entries: readonly raftpb.Entry[]): void {
    const index = this.apply.machine.appliedIndex
    const { node } = this.consensus.driver
    node.onApplied(index)
    this.cluster.onAdvanced()
    this.read.barrier.onApplied(index)
    this.write.committer.noteApplied(entries.length)
    let bytes = 0
    for (const entry of entries) bytes += entry.data.length
    this.snapshot.logSnapshots.noteApplied(index, bytes)
    this.snapshot.retention.note(entries)
    // The indexes differ if Raft has accepted a snapshot meanwhile. That has already replaced its log in memory.
    if (node.applied === index) this.#dropEntries()
    this.consensus.catchUp.tick()
    this.write.space?.tick()
    this.write.proposer.onApplied()
    this.#boundGarbage(bytes)
    this.consensus.driver.pump()
  }

  #boundGarbage(appliedBytes: number): void {
    this.#unboundedBytes += appliedBytes
    if (this.#unboundedBytes < UNBOUNDED_BYTES_MAX) return
    this.#unboundedBytes = 0
    this.#options.boundGarbage?.()
  }

  onFailure(error: unknown): void {
    this.consensus.driver.fail(error)
  }

  // --- events of the state machine

  onResult(id: bigint, outcome: ApplyOutcome): void {
    for (const observer of this.#observers) observer.onResult(this.apply.machine.appliedIndex, outcome)
    if (!this.write.noSpace.mustWait(outcome)) return this.write.proposer.resolve(id, outcome)
    this.write.proposer.noteApplied(id)
    void this.write.noSpace.raise().then(() => this.write.proposer.resolve(id, outcome))
  }

  onConfigChange(change: raftpb.ConfChange, decision: ConfigDecision): string {
    // A rejected change has no effect; consensus learns from `onApplied` that it is over.
    if (decision.kind === 'accepted') {
      this.consensus.driver.node.applyConfChange(change, this.apply.machine.appliedIndex)
      updatePeerConnections(this.#parts)
    }
    this.cluster.onDecided(change, decision)
    return confStateJson(confStateOf(this.#parts.membership))
  }

  onTermStart(term: Term): void {
    if (this.read.leadership.isLeader && term === this.consensus.driver.node.term) {
      const extendMs = this.#options.electionTicks * this.#options.heartbeatMs
      this.#parts.lessor.promote(this.apply.leaseClock.nowMs(), extendMs)
      this.#continuePromotion()
      this.cluster.onLeading()
    }
    // The leader can answer reads from now on. Earlier read requests and proposals may have been lost: repeat them.
    this.read.barrier.retry()
    this.write.proposer.onTermStart(term)
    this.cluster.onTermStart(term)
  }

  readonly #continuePromotion = (): void => {
    const { lessor, clock } = this.#parts
    if (lessor.continuePromotion()) void schedulerOf(clock).pause('request').then(this.#continuePromotion)
  }
}
