// The running member: opens and closes its parts, takes calls and runs periodic work. Effects of the log are in
// replica.ts. Services and endpoints use only the member, none of its parts.

import { type AppliedPoint, type ApplyOutcome, NEWEST_RELEASE, type StateMachine } from '../core/apply/index.js'
import { type ClusterId, type Index, type MemberId, NO_MEMBER, type Term } from '../base/index.js'
import {
  type Caller,
  Code,
  MEMBER,
  type SnapshotReceipt,
  type Status,
  type Timer,
  noEventHistory,
} from '../env/index.js'
import { bodyOf, costOf, errors, etcdserverpb, type raftpb, requestKindOf } from '../proto/index.js'
import { SliceRunner, type Steps, type WatchSink } from '../core/mvcc/index.js'
import type { PeerStatus } from '../core/raft/index.js'
import { AuthCalls } from './accounts.js'
import type {
  HashKvAnswer,
  MemberApi,
  MemberStatus,
  ProposalWaiter,
  ReadWaiter,
  ResultWaiter,
  SnapshotBlob,
  WatchRequests,
} from './api.js'
import { type PeriodicWork, startCompactor } from './auto-compactor.js'
import { startAutoDisarm } from './auto-disarm.js'
import type { Cluster } from './cluster/cluster.js'
import { memberMessage } from './cluster/member-changes.js'
import { advanceTicks, reachPeers } from './cluster/peers.js'
import type { Leadership } from './consensus/leadership.js'
import type { RaftDriver } from './consensus/raft-driver.js'
import { TickSource } from './consensus/tick-source.js'
import type { Proposer } from './inflight/proposer.js'
import type { ReadBarrier } from './inflight/read-barrier.js'
import { PROBE_MS } from './inflight/replica-lag.js'
import { TxnRanges, isAnyTurnedAround } from './inflight/txn-ranges.js'
import { ResponseCompletion, mayRead } from './inflight/response-completion.js'
import { LeaseKeeper } from './leases/lease-keeper.js'
import { LeaseRequests } from './leases/lease-requests.js'
import type { MemberOptions, MemberParts } from './member-parts.js'
import { Reads } from './reads.js'
import { Replica } from './replica.js'
import type { Capture } from './state/backend-committer.js'
import { Hashes } from './state/hashes.js'
import { CheckedWatches, WatchPump } from './watch-pump.js'

/** Maximum of committed entries that wait to be applied; beyond it callers get "too many requests". */
const BACKLOG_MAX = 5000
const HOUSEKEEPING_MS = 100
const PURGE_PERIOD_MS = 30_000

/** UNAVAILABLE makes clients try another endpoint. */
const LAGGING: Status = { code: Code.unavailable, message: 'etcdserver: read replica lags too far behind' }

export class Member implements MemberApi {
  readonly parts: MemberParts
  readonly options: MemberOptions
  readonly authStore: AuthCalls
  readonly cluster: Cluster
  readonly leases: LeaseRequests
  readonly watches: WatchPump
  readonly #replica: Replica
  readonly #machine: StateMachine
  readonly #driver: RaftDriver
  readonly #leadership: Leadership
  readonly #proposer: Proposer
  readonly #barrier: ReadBarrier
  readonly #reads: Reads
  readonly #txnRanges: TxnRanges
  /** Runs the long checks before a proposal. */
  readonly #checks: SliceRunner
  readonly #hashes: Hashes
  readonly #leaseKeeper: LeaseKeeper
  readonly #ticks: TickSource
  readonly #timers: Timer[] = []
  #compactor: PeriodicWork | undefined
  #autoDisarm: PeriodicWork | undefined
  #purging: Promise<void> | undefined
  #isRemoved = false
  #refuses = false
  /** Term in which `handOver` was last called. */
  #handedOverIn: Term | undefined
  /** Last time at which a leader was known; undefined before `handOver`. */
  #leaderlessSinceMs: number | undefined
  #closing: Promise<void> | undefined

  constructor(parts: MemberParts, options: MemberOptions) {
    this.parts = parts
    this.options = options
    const replica = (this.#replica = new Replica(parts, options, {
      onInstalled: () => this.watches.restored(),
      onRemoved: () => this.#removed(),
      shortenLog: () => this.#shortenLog(),
    }))
    const { machine, driver, leadership, proposer, barrier, cluster, ids, appliedWaits, committer, leaseClock } =
      replica
    this.#machine = machine
    this.#driver = driver
    this.#leadership = leadership
    this.#proposer = proposer
    this.#barrier = barrier
    this.cluster = cluster
    const { clock } = parts
    const { permissions } = machine
    const { leaderCalls } = cluster
    const { requestTimeoutMs } = options
    this.authStore = new AuthCalls({
      ...parts,
      login: parts.login,
      member: this,
      barrier,
      cluster,
      requestTimeoutMs,
    })
    this.leases = new LeaseRequests({
      ...parts,
      member: this,
      permissions,
      leadership,
      leaderCalls,
      ids,
      appliedWaits,
      barrier,
      leaseClock,
      requestTimeoutMs,
    })
    this.#reads = new Reads({ ...parts, permissions, largeReadBytes: options.largeReadBytes })
    this.#checks = new SliceRunner(clock, (cause) => parts.onFatal(new Error('a check of a request failed', { cause })))
    this.#txnRanges = new TxnRanges({
      ...parts,
      permissions,
      barrier,
      reads: this.#reads,
      runner: this.#checks,
      submit: (request, caller, waiter) => proposer.submit(request, caller, waiter),
    })
    this.#hashes = new Hashes({ ...parts, committer })
    this.watches = new WatchPump({ ...parts, ...options, permissions, header: (revision) => this.header(revision) })
    this.#ticks = new TickSource(clock, options.heartbeatMs, () => this.#tick())
    this.#leaseKeeper = new LeaseKeeper({ ...parts, leadership, proposer, leaseClock })
  }

  get id(): MemberId {
    return this.parts.started.memberId
  }

  get clusterId(): ClusterId {
    return this.parts.started.clusterId
  }

  get leader(): MemberId {
    return this.#leadership.leader
  }

  get isLeader(): boolean {
    return this.#leadership.isLeader
  }

  get isLearner(): boolean {
    return this.parts.membership.get(this.id)?.isLearner ?? false
  }

  get isReadReplica(): boolean {
    return this.#replica.lag !== undefined && this.isLearner
  }

  /** Upper bound of the age of a read replica's state; 0 on other members. */
  get lagMs(): number {
    return this.isReadReplica ? this.#replica.lag!.ms : 0
  }

  get lagRefusal(): Status | undefined {
    return this.lagMs > (this.options.readReplica?.lagMaxMs ?? Infinity) ? LAGGING : undefined
  }

  get isCapable(): boolean {
    return this.cluster.version.isKnown
  }

  get clusterVersion(): string | undefined {
    return this.parts.membership.clusterVersion
  }

  get revision(): number {
    return this.parts.store.revision
  }

  get applied(): AppliedPoint {
    return this.#machine.applied
  }

  get committedIndex(): Index {
    return this.#driver.node.committed
  }

  get term(): Term {
    return this.#driver.node.term
  }

  /** Replication progress of the other members; empty unless this member leads. */
  get peerProgress(): readonly PeerStatus[] {
    return this.#driver.node.status().progress.filter(({ id }) => id !== this.id)
  }

  get pendingProposals(): number {
    return this.#proposer.pending
  }

  /** Size of the proposals without a result. */
  get proposalBytes(): number {
    return this.#proposer.pendingBytes
  }

  /** Size of the log entries in memory. */
  get logBytes(): number {
    return this.#driver.node.logBytes
  }

  /** Memory that large reads hold, and the number of those that wait for it. */
  get largeReads(): { readonly heldBytes: number; readonly waiting: number } {
    return this.#reads.budget
  }

  /** Start time of the read whose result is being returned; monotonic. */
  get readBeganMs(): number {
    return this.#reads.lastBeganMs
  }

  // --- client calls

  propose(request: etcdserverpb.InternalRaftRequest, caller: Caller, waiter: ProposalWaiter): void {
    const refusal = this.parts.authStore.enabled ? this.#refusalOf(request, caller) : undefined
    if (refusal !== undefined) return waiter.onFailed(refusal)
    const admission = this.parts.admit?.(request)
    if (admission === undefined) this.#submit(request, caller, waiter)
    else this.#submitAfter(admission, request, caller, waiter)
  }

  #submitAfter(
    admission: Steps<Status | undefined>,
    request: etcdserverpb.InternalRaftRequest,
    caller: Caller,
    waiter: ProposalWaiter,
  ): void {
    this.#checks.run(admission, (noMemory) => {
      if (noMemory === undefined) this.#submit(request, caller, waiter)
      // The refusal reveals whether a key exists, so a missing permission goes first.
      else waiter.onFailed(this.check(bodyOf(request)!, caller) ?? noMemory)
    })
  }

  #submit(request: etcdserverpb.InternalRaftRequest, caller: Caller, waiter: ProposalWaiter): void {
    if (this.committedIndex - this.#machine.appliedIndex > BACKLOG_MAX) return waiter.onFailed(errors.tooManyRequests)
    if (mayRead(request)) waiter = new ResponseCompletion(this.#reads, waiter)
    if (request.txn !== undefined && this.#needsCheck(request.txn))
      return this.#txnRanges.propose(request, caller, waiter)
    // Root's right to these is judged above. Earlier releases judge a named user again when they apply them, and would
    // differ from the others if his right ended meanwhile.
    const isJudged = request.compaction !== undefined || request.alarm !== undefined
    this.#proposer.submit(request, isJudged ? MEMBER : caller, waiter)
  }

  /** Tells whether members may disagree about the ranges of a transaction. */
  #needsCheck(txn: etcdserverpb.TxnRequest): boolean {
    const { authStore, membership } = this.parts
    return membership.release < NEWEST_RELEASE || (authStore.enabled && isAnyTurnedAround(txn))
  }

  /**
   * Checks permissions that etcd checks before the log. Permissions for keys and accounts are checked when the request
   * is applied.
   */
  #refusalOf(request: etcdserverpb.InternalRaftRequest, caller: Caller): Status | undefined {
    const body = bodyOf(request)
    if (body !== undefined && requestKindOf(body).judge === 'receiver')
      return this.#machine.permissions.checkNeed(caller, body)
    return caller.kind === 'unknown' ? errors.invalidAuthToken : undefined
  }

  /** Like `propose`, for requests of the member itself. Never rejects. */
  proposeAsync(request: etcdserverpb.InternalRaftRequest): Promise<ApplyOutcome> {
    return this.#proposer.submitAsync(request)
  }

  readBarrier(waiter: ReadWaiter): void {
    this.#barrier.wait(waiter)
  }

  range(
    request: etcdserverpb.RangeRequest,
    caller: Caller,
    waiter: ResultWaiter<etcdserverpb.RangeResponse>,
    needsCount = true,
  ): void {
    this.#reads.range(request, caller, waiter, needsCount)
  }

  executeReadTxn(
    request: etcdserverpb.TxnRequest,
    caller: Caller,
    waiter: ResultWaiter<etcdserverpb.TxnResponse>,
  ): void {
    this.#reads.txn(request, caller, waiter)
  }

  check(request: object, caller: Caller): Status | undefined {
    return this.#machine.permissions.check(caller, request)
  }

  openWatch(sink: WatchSink, caller: Caller): WatchRequests {
    return new CheckedWatches(this.#machine.permissions, caller, (permission) =>
      this.watches.openStream(sink, permission),
    )
  }

  hasRoomFor(request: etcdserverpb.InternalRaftRequest): boolean {
    const costBytes = costOf(request)
    return costBytes === 0 || this.parts.store.allocatedBytes + costBytes < this.options.quotaBytes
  }

  raiseNoSpace(done: () => void): void {
    void this.#replica.noSpace.raiseOwn().then(done)
  }

  header(revision = this.parts.store.revision): etcdserverpb.ResponseHeader {
    return this.completeHeader(new etcdserverpb.ResponseHeader(), revision)
  }

  completeHeader(header: etcdserverpb.ResponseHeader, revision: number): etcdserverpb.ResponseHeader {
    header.clusterId = this.clusterId
    header.memberId = this.id
    header.revision = revision
    header.raftTerm = this.#machine.appliedTerm
    return header
  }

  members(): etcdserverpb.Member[] {
    return this.parts.membership.members().map(memberMessage)
  }

  status(): MemberStatus {
    const { store, alarms, membership } = this.parts
    return {
      version: this.options.serverVersion,
      dbSizeBytes: store.allocatedBytes,
      dbSizeInUseBytes: store.inUseBytes,
      committedIndex: this.committedIndex,
      appliedIndex: this.#machine.appliedIndex,
      term: this.term,
      storageVersion: membership.clusterVersion ?? '',
      quotaBytes: this.options.quotaConfiguredBytes,
      downgradeTarget: membership.downgradeTarget,
      alarms: alarms.list(),
    }
  }

  hash(): Promise<number> {
    return this.#hashes.ofBackend()
  }

  hashKv(revision: number): Promise<HashKvAnswer> {
    return this.#hashes.ofKeys(revision)
  }

  defragment(): Promise<void> {
    const { aroundDefragment } = this.parts
    const run = (): Promise<void> => this.#reclaim()
    return aroundDefragment === undefined ? run() : aroundDefragment(run)
  }

  #reclaim(): Promise<void> {
    const run = (): Promise<void> => this.#reclaimStore()
    return this.#replica.space?.aroundReclaim(run) ?? run()
  }

  async #reclaimStore(): Promise<void> {
    await this.parts.store.defragment()
    await this.commitBackend()
    await this.parts.backend.reclaim()
    this.parts.store.noteReclaimed()
  }

  snapshot(signal: AbortSignal): AsyncIterable<SnapshotBlob> {
    return this.#replica.databaseSnapshots.read(signal)
  }

  /** Makes everything applied so far durable in the backend. */
  commitBackend(): Promise<void> {
    return this.#replica.committer.commit()
  }

  /** Returns the state of one applied index, soon after the call. The caller closes its view. @throws CommitFailed */
  capture(): Promise<Capture> {
    return this.#replica.committer.capture()
  }

  /** Background work left rows to commit. */
  noteRows(): void {
    this.#replica.committer.noteRows()
  }

  // --- peer messages

  /** Handles messages in order. They are frozen from here on. */
  receive(messages: readonly raftpb.Message[]): void {
    // Also while closing, as long as the driver runs, since a leadership transfer may be under way.
    this.#driver.step(messages)
  }

  /** Other members report that this one was removed for good. */
  onRemoved(): void {
    this.cluster.onRemoved()
  }

  /** A message to `id` was lost. */
  onUnreachable(id: MemberId): void {
    this.#driver.reportUnreachable(id)
  }

  /** Prepares the store for a snapshot that is about to arrive. */
  beginSnapshot(message: raftpb.Message): Promise<SnapshotReceipt | undefined> {
    return this.isClosing ? Promise.resolve(undefined) : this.#replica.snapshots.begin(message)
  }

  // --- lifecycle

  /**
   * Starts ticking. Resolves once the member has a leader and has published its name through the log, or when it is
   * closed.
   * @throws VersionTooLow, and DataInconsistent if the initial check is enabled
   */
  async open(): Promise<void> {
    const { clock, membership, started } = this.parts
    this.cluster.version.verify()
    reachPeers(this.parts)
    if (!started.isNew && this.options.corruption.initialCheck) await this.cluster.checkBeforeServing()
    if (this.isClosing) return
    this.#ticks.open()
    this.#timers.push(
      clock.every(HOUSEKEEPING_MS, () => this.#housekeep()),
      clock.every(PURGE_PERIOD_MS, () => this.#purge()),
    )
    if (this.#replica.lag !== undefined) this.#timers.push(clock.every(PROBE_MS, () => this.#probeLag()))
    this.#replica.space?.open()
    this.#driver.pump()
    // A single voter can elect itself at once, without an election timeout.
    const members = membership.members()
    if (members.length === 1 && members[0]!.id === this.id) this.#driver.campaign()
    else if (this.options.initialTickAdvance) {
      const tick = (): void => this.#driver.tick()
      this.#timers.push(advanceTicks(this.parts, this.options.electionTicks, () => this.leader, tick))
    }
    this.#leaseKeeper.open()
    // Waits for a leader too, and logs each failed attempt.
    await this.cluster.publisher.publish()
    if (this.isClosing) return
    this.cluster.version.verify()
    await this.cluster.version.open()
    if (this.isClosing) return
    this.#compactor = startCompactor(this.options.autoCompaction, {
      ...this.parts,
      leadership: this.#leadership,
      proposer: this.#proposer,
    })
    if (this.options.autoDisarm) this.#autoDisarm = this.#startAutoDisarm()
    this.cluster.corruption.open()
    this.cluster.downgrades.open()
    this.watches.open()
  }

  #startAutoDisarm(): PeriodicWork {
    return startAutoDisarm({
      ...this.parts,
      ...this.options,
      self: this.id,
      eventHistory: this.parts.eventHistory ?? noEventHistory,
      noSpace: this.#replica.noSpace,
      space: this.#replica.space,
      proposer: this.#proposer,
      // Members do this at the same time. So unlike `defragment` it never lets health checks send clients elsewhere.
      reclaim: () => this.#reclaim(),
    })
  }

  /**
   * First step of a shutdown, while clients are still served: transfers the leadership. From now on requests that wait
   * for a leader fail after an election timeout without one. Resolves soon, even when no other member responds.
   */
  async handOver(): Promise<void> {
    this.#handedOverIn = this.term
    this.#leaderlessSinceMs ??= this.parts.clock.monotonicMs()
    if (!this.#replica.hasFailed && !this.#isRemoved) await this.cluster.beforeStop()
  }

  /** Takes a snapshot of the log: a program that goes on from it reads only what comes later. */
  snapshotLog(): Promise<void> {
    return this.#replica.logSnapshots.take()
  }

  /** Fails pending calls, finishes running writes and closes the log. The backend belongs to the caller. Idempotent. */
  close(): Promise<void> {
    this.#proposer.close()
    this.#barrier.refuse()
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    // `#closing` is set after this line, and refuses new calls.
    await Promise.resolve()
    this.watches.close()
    // This member may have been elected since.
    if (this.#handedOverIn === undefined || (this.isLeader && this.#handedOverIn !== this.term)) await this.handOver()
    this.#ticks.close()
    for (const timer of this.#timers) timer.cancel()
    this.#compactor?.close()
    this.#autoDisarm?.close()
    const spaceClosed = this.#replica.space?.close()
    this.cluster.close()
    this.#leaseKeeper.close()
    this.#barrier.close()
    this.#replica.appliedWaits.close()
    // Stop the driver first, so that an aborted installation is not reported as a failure.
    const stopped = this.#driver.stop()
    await this.#replica.applier.close()
    await this.#replica.snapshots.close()
    await this.#replica.databaseSnapshots.close()
    await stopped
    this.#proposer.failAll(errors.stopped)
    this.parts.lessor.demote()
    await this.#replica.logSnapshots.close()
    await spaceClosed
    await this.#purging
    // A failed committer has reported its error, and nothing more can be saved.
    await this.commitBackend().catch(() => undefined)
    await this.#replica.committer.close()
    await this.parts.started.log.close()
  }

  /** True when `close` was called or has to be called. */
  get isClosing(): boolean {
    return this.#closing !== undefined || this.#isRemoved
  }

  /** Refuses all calls after the member was removed; the owner closes it. */
  #removed(): void {
    this.#isRemoved = true
    this.#refuse()
    this.cluster.close()
    this.parts.onRemoved()
  }

  /** Fails pending and new calls with `errors.stopped`. */
  #refuse(): void {
    this.#refuses = true
    this.#proposer.close()
    this.#proposer.failAll(errors.stopped)
    this.#barrier.close()
    this.#replica.appliedWaits.close()
  }

  #tick(): void {
    const { isMidEntry, appliedIndex } = this.#machine
    this.#replica.leaseClock.onTick(isMidEntry ? appliedIndex + 1 : undefined)
    this.#leadership.onTick(this.parts.clock.monotonicMs())
    this.#driver.tick()
  }

  /** Also probes while a joining member is not in its own membership yet. */
  #probeLag(): void {
    if (this.parts.membership.get(this.id)?.isLearner !== false) this.#replica.lag?.probe()
  }

  #housekeep(): void {
    const nowMs = this.parts.clock.monotonicMs()
    const expired = this.#proposer.tick(nowMs) + this.cluster.tick(nowMs)
    if (expired > 0) this.#replica.metrics.proposalsFailed.inc(expired)
    if (this.#barrier.tick(nowMs)) this.#replica.metrics.readIndexesFailed.inc()
    this.#replica.appliedWaits.tick(nowMs)
    if (this.#leaderlessSinceMs === undefined) return
    const electionMs = this.options.electionTicks * this.options.heartbeatMs
    if (this.leader !== NO_MEMBER) this.#leaderlessSinceMs = nowMs
    else if (!this.#refuses && nowMs - this.#leaderlessSinceMs >= electionMs) this.#refuse()
  }

  /** Keeps only the segments that a start needs, unless `--max-wals=0` asks for all. */
  async #shortenLog(): Promise<void> {
    const { log } = this.parts.started
    await this.snapshotLog()
    // Also while a snapshot is sent: the entries for its receiver are in memory.
    await log.release(this.#replica.logSnapshots.lastIndex)
    await this.#purging
    this.#purge(Math.min(1, this.options.segmentsMax))
    await this.#purging
  }

  #purge(segmentsMax = this.options.segmentsMax): void {
    const { snapshotsMax } = this.options
    this.#purging ??= this.parts.started.log
      .purge(segmentsMax, snapshotsMax)
      .catch((error: unknown) => this.parts.logger.error('failed to purge files', { error }))
      .finally(() => (this.#purging = undefined))
  }
}
