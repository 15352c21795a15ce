// Does the I/O for Raft. The node (core/raft) only computes: ticks, messages and proposals go in, and a `Ready` comes
// out, which lists what to write, send and apply. Each input method here feeds the node and then calls `pump`, which
// carries out `Ready` batches until none is left. Everything else is reported to the observer, member-loop.ts.
//
// The driver does not wait for a write of the log. A leader sends entries while it writes them (Raft thesis 10.2.1),
// and later batches start before earlier ones are durable:
//
//   leader                                      follower
//   propose: send entry 8, start its write -->  step: start the write of 8
//   propose: send entry 9, start its write -->  step: start the write of 9
//   8 is written: node.onAppended
//   step: 8 is committed                   <--  8 is written: node.onAppended returns the acknowledgement
//   apply 8, while 9 is still being written
//
// This is safe because the messages that promise durability, votes and acknowledgements, are not sent until their write
// has ended: the node returns them from `onAppended`. If a write fails, the driver stops for good.
//
// Three cases do wait. Writes after a received snapshot count as finished only once the state machine has installed it
// (`#store`). The leader of two voters saves the commit of a configuration change before it sends more, and a member
// erases its ticket for the witness before it stores a change of voters (both `#held`).

import { type Index, type MemberId, type Term, asError, invariant, NO_TERM } from '../../base/index.ts'
import {
  type Clock,
  type LogEntry,
  type LogSnapshot,
  type LogStorage,
  type Logger,
  type PeerNetwork,
  type Timer,
  type Requester,
  type Scheduler,
  type TaskQueue,
  schedulerOf,
} from '../../env/index.ts'
import { raftpb, errors } from '../../proto/index.ts'
import type { ProposalAcceptance, AppendJob, EntryRead, RawNode, Ready, WitnessRequest } from '../../core/raft/index.ts'
import type { WitnessRequests } from '../witness/requests.ts'
import { CommitTimes } from './commit-times.ts'
import type { DiskWatch } from './disk-watch.ts'
import type { HeartbeatGaps } from './heartbeat-gaps.ts'
import type { LeaderPace } from './leader-pace.ts'

export interface RaftObserver {
  /** Called when the write of `entries` to the log starts. */
  onAppend?(entries: readonly LogEntry[], written: Promise<void>): void
  /** Applies entries in order, now or in later turns, and tells `node.onApplied`. */
  onCommitted(entries: readonly raftpb.Entry[]): void
  /** Called when the commit of a configuration change has become durable. */
  onConfChangeSaved?(): void
  onReadIndex(context: Uint8Array, index: Index): void
  onLeadership(leader: MemberId, term: Term): void
  /**
   * Called to send a MsgSnap together with the state that it stands for. The observer must report the result exactly
   * once, with `reportSnapshot`.
   */
  onSnapshotMessage(message: raftpb.Message): void
  /** Called when a received snapshot is durable in the log. Resolves once the state machine holds its state. */
  installSnapshot(snapshot: raftpb.Snapshot): Promise<void>
  /** The log failed. Nothing may be acknowledged any more, and the process has to exit. */
  onFatal(error: Error): void
}

/** Delays the leader's appends (follower-pace.ts). */
interface FollowerPace {
  holds(message: raftpb.Message): boolean
  release(): raftpb.Message | undefined
}

type PeerSender = Pick<PeerNetwork<raftpb.Message>, 'send' | 'carries'>

/**
 * Period after installing a snapshot in which the member rests between turns, each time as long as the last turn took.
 * The whole log after the snapshot is waiting; without rests it would occupy a core that other members may need for
 * their clients.
 */
const CATCHING_UP_MS = 2000
/** Longest rest during `CATCHING_UP_MS`. A turn that took longer shows a stall of the machine, not much work. */
const REST_MS_MAX = 50
/** Pause between sending new entries to one read replica and to the next. */
const FEED_MS = 2
/**
 * Number of unfinished log writes at which a follower drops appends. Without a limit they would pile up while its disk
 * is stalled, since each heartbeat adds one.
 */
const WRITES_MAX = 4096

export class RaftDriver {
  readonly commitTimes: CommitTimes
  readonly node: RawNode
  readonly #log: LogStorage
  readonly #peers: PeerSender
  readonly #clock: Clock
  readonly #scheduler: Scheduler
  readonly #tasks: TaskQueue
  readonly #logger: Logger
  readonly #observer: RaftObserver
  readonly #heartbeats: HeartbeatGaps
  readonly #followerPace: FollowerPace | undefined
  readonly #pace: LeaderPace | undefined
  readonly #disk: DiskWatch | undefined
  readonly #witness: WitnessRequests | undefined
  #isErasingTicket = false
  #feedTimer: Timer | undefined
  #pumping = false
  #continueScheduled = false
  #restsUntilMs = -Infinity
  #stopped = false
  #appendsInFlight = 0
  /** The newest unfinished write that commits a configuration change. */
  #savingChange: AppendJob | undefined
  /**
   * The rest of a `Ready` that waits for the write `#savingChange`, or for the erasure of the ticket. Meanwhile Raft
   * gets no ticks, and no further `Ready` is taken.
   */
  #held: Ready | undefined
  /** The last append or installation that waits for a received snapshot to reach the state machine. */
  #installing: Promise<void> | undefined
  /**
   * Number of received snapshots that are not installed yet. `#installing` cannot tell this, because it stays set for
   * as long as later writes overlap.
   */
  #uninstalled = 0
  #idle: (() => void) | undefined

  constructor(options: {
    node: RawNode
    log: LogStorage
    peers: PeerSender
    clock: Clock
    logger: Logger
    observer: RaftObserver
    heartbeats: HeartbeatGaps
    followerPace?: FollowerPace
    pace?: LeaderPace
    disk?: DiskWatch
    witness?: WitnessRequests | undefined
  }) {
    this.node = options.node
    this.#log = options.log
    this.#peers = options.peers
    this.#clock = options.clock
    this.#scheduler = schedulerOf(options.clock)
    this.#tasks = this.#scheduler.queue('request')
    this.#logger = options.logger
    this.#observer = options.observer
    this.#heartbeats = options.heartbeats
    this.#followerPace = options.followerPace
    this.#pace = options.pace
    this.#disk = options.disk
    this.#witness = options.witness
    this.commitTimes = new CommitTimes(options.clock)
  }

  /** Whether the Raft node is leader right now. `LeaderTracker` learns of a change only with the next `Ready`. */
  get isLeader(): boolean {
    return this.node.role === 'leader'
  }

  /** Whether a restart could still forget that a configuration change is committed. */
  get isSavingConfChange(): boolean {
    return this.#savingChange !== undefined
  }

  /**
   * Returns a requester for the proposals that this member makes as leader. It cancels them when this term of
   * leadership ends, since the next leader may decide otherwise, even if it is the same member.
   */
  tenure(): Requester {
    const { node } = this
    const term = this.isLeader ? node.term : NO_TERM
    return {
      reason: errors.notLeader,
      get canceled() {
        return node.role !== 'leader' || node.term !== term
      },
    }
  }

  tick(isEarly = false): void {
    if (this.#stopped || this.#held !== undefined) return
    this.node.tick(isEarly)
    this.pump()
  }

  /** Passes messages from other members to Raft, in order. The caller must not change them afterwards. */
  step(messages: readonly raftpb.Message[]): void {
    if (this.#stopped) return
    try {
      for (const message of messages) {
        const { type } = message
        const isOfLeader = type === raftpb.MessageType.MsgApp || type === raftpb.MessageType.MsgHeartbeat
        if (type === raftpb.MessageType.MsgProp && !this.#isCarried(message)) continue
        if (type === raftpb.MessageType.MsgProp && this.#pace?.holds(message) === true) continue
        if (isOfLeader && this.#followerPace?.holds(message) === true) continue
        if (type === raftpb.MessageType.MsgApp && this.#appendsInFlight >= WRITES_MAX) continue
        this.node.step(message)
      }
    } catch (error) {
      this.fail(error)
      return
    }
    this.pump()
  }

  /**
   * Reports whether the entries of a forwarded proposal are small enough to be sent to the other members. The sender
   * may not have checked: etcd does not know our size limit.
   */
  #isCarried({ entries }: raftpb.Message): boolean {
    for (let i = 0; i < entries.length; i++) if (this.#peers.carries?.(entries[i]!.data.length) === false) return false
    return true
  }

  /** Tells Raft that a message to member `id` was lost. */
  reportUnreachable(id: MemberId): void {
    if (this.#stopped) return
    this.node.reportUnreachable(id)
    this.pump()
  }

  /** Tells Raft that the process of member `id` seems to have ended. */
  reportGone(id: MemberId): void {
    if (this.#stopped) return
    this.node.reportGone(id)
    this.pump()
  }

  /** Steps down, and leaves the next election to the others for `abstainTicks`. */
  resign(abstainTicks: number): void {
    if (this.#stopped) return
    this.node.resign(abstainTicks)
    this.pump()
  }

  /** Reports the result of a snapshot transfer to `id`, exactly once per transfer. */
  reportSnapshot(id: MemberId, ok: boolean): void {
    if (this.#stopped) return
    this.node.reportSnapshot(id, ok)
    this.pump()
  }

  /**
   * Gives Raft the entries that it asked to read from disk for a lagging follower. If it cannot use them, `onWrong` is
   * called before Raft continues.
   */
  onEntriesRead(read: EntryRead, entries: readonly LogEntry[], onWrong: () => void): void {
    if (this.#stopped) return
    if (!this.node.onEntriesRead(read, entries)) onWrong()
    this.pump()
  }

  /** Asks Raft to transfer the leadership to `target`. `isChosen` means that an operator has chosen the target. */
  transferLeader(target: MemberId, isChosen = false): void {
    if (this.#stopped) return
    this.node.transferLeader(target, isChosen)
    this.pump()
  }

  /**
   * Like `propose`, for a configuration change; undefined if it is refused. Consensus may replace an accepted change by
   * an empty entry while an earlier one is not applied.
   */
  proposeConfChange(change: raftpb.ConfChange): Term | undefined {
    return this.#propose(() => this.node.proposeConfChange(change))
  }

  /**
   * Proposes a batch, and returns the only term in which it can enter the log, or NO_TERM if that is unknown
   * (`RawNode.proposalTerm`). Otherwise returns why the batch has to wait: this leader waits for its disk, or Raft
   * refuses it, as during a leadership transfer.
   */
  propose(data: readonly Uint8Array[]): Term | 'leader_behind' | 'raft_refused' {
    if (this.#pace?.isBehind() === true) return 'leader_behind'
    return this.#propose(() => this.node.propose(data)) ?? 'raft_refused'
  }

  #propose(propose: () => ProposalAcceptance): Term | undefined {
    if (this.#stopped) return undefined
    const boundTo = this.node.proposalTerm
    const acceptance = propose()
    this.pump()
    return acceptance === 'accepted' ? boundTo : undefined
  }

  readIndex(context: Uint8Array): void {
    if (this.#stopped) return
    this.node.readIndex(context)
    this.pump()
  }

  campaign(): void {
    this.node.campaign()
    this.pump()
  }

  /**
   * Carries out everything that Raft has ready. A nested call returns at once, since the running pump repeats until
   * nothing is left. When the scheduler's time is used up, the rest is scheduled for later.
   */
  pump(): void {
    if (this.#pumping || this.#stopped || this.#continueScheduled) return
    this.#pumping = true
    const scheduler = this.#scheduler
    const deadlineMs = scheduler.deadline()
    const startedMs = scheduler.nowMs
    try {
      while (this.#hasReady()) {
        const ready = this.#held ?? this.#takeReady()
        this.#held = undefined
        this.#carryOut(ready)
        if (scheduler.hasTime(deadlineMs)) continue
        const { nowMs } = scheduler
        this.#continueLater(nowMs < this.#restsUntilMs ? Math.min(nowMs - startedMs, REST_MS_MAX) : 0)
        break
      }
      if (this.node.hasUnfedReplicas) this.#feedTimer ??= this.#clock.after(FEED_MS, this.#feed)
    } catch (error) {
      this.fail(error)
    } finally {
      this.#pumping = false
    }
  }

  /**
   * Invariant: an entry is applied only when it is committed, and durable in this member's log. Otherwise a client
   * could see a write that is later lost, or a crash could leave the backend ahead of the log.
   */
  #takeReady(): Ready {
    const { node } = this
    const ready = node.ready()
    if (ready.committedEntries.length > 0) {
      const { index } = ready.committedEntries.at(-1)!
      invariant(index <= node.committed && index <= node.stable, 'entry % is not both committed and durable', index)
    }
    return ready
  }

  #hasReady(): boolean {
    if (this.#held !== undefined) return !this.isSavingConfChange && !this.#isErasingTicket
    if (this.#pace !== undefined) for (const message of this.#pace.release()) this.node.step(message)
    const append = this.#followerPace?.release()
    if (append !== undefined) this.node.step(append)
    return this.node.hasReady()
  }

  readonly #feed = (): void => {
    this.#feedTimer = undefined
    this.node.feedReplica()
    this.pump()
  }

  /** Accepts no further input, and resolves once no log write is in flight. */
  async stop(): Promise<void> {
    this.#stopped = true
    this.#feedTimer?.cancel()
    if (this.#appendsInFlight > 0) await new Promise<void>((resolve) => (this.#idle = resolve))
    if (this.#witness !== undefined) await this.#witness.close()
  }

  #carryOut(ready: Ready): void {
    if (ready.erasesTicket) return this.#eraseTicketBefore(ready)
    if (ready.softState !== undefined) {
      this.#heartbeats.reset()
      this.commitTimes.reset()
      this.#observer.onLeadership(ready.softState.leader, this.node.term)
    }
    if (ready.append?.commitsConfChange === true) {
      this.#savingChange = ready.append
      // With two voters, the commit must be on this disk before the other voter hears of it. That voter may be removed
      // by the change and leave for good. If this member then crashed and forgot the commit, it would wait for a quorum
      // of two forever. Larger clusters do not wait, since they go on without the leader's disk.
      if (this.isLeader && this.node.confState().voters.length === 2) {
        this.#held = { ...ready, softState: undefined, append: undefined }
        return this.#append(ready.append)
      }
    }
    // A configuration change takes effect when it is applied. A follower applies it before it sends anything, or it
    // could answer with the old configuration; a leader sends first, so that a removed member still learns of its
    // removal. In all other cases new entries are sent first. Messages without entries at most announce a commit, so
    // they are sent after the results of applied entries.
    const hasNews = ready.append !== undefined && ready.append.entries.length > 0
    if (ready.committedEntries.length > 0) this.commitTimes.onCommitted(ready.committedEntries.at(-1)!.index)
    if (hasNews) this.commitTimes.onAppend(ready.append.entries[0]!.index)
    const applyFirst = ready.committedEntries.some(isConfChange) ? this.node.role !== 'leader' : !hasNews
    if (applyFirst && ready.committedEntries.length > 0) this.#observer.onCommitted(ready.committedEntries)
    this.#send(ready.messages)
    if (ready.append !== undefined) this.#append(ready.append)
    // Committed entries are durable here, so applying them may overlap with writing later ones.
    if (!applyFirst && ready.committedEntries.length > 0) this.#observer.onCommitted(ready.committedEntries)
    for (const { context, index } of ready.readStates) this.#observer.onReadIndex(context, index)
    if (ready.witnessRequest !== undefined) this.#askWitness(ready.witnessRequest)
  }

  #eraseTicketBefore(ready: Ready): void {
    this.#held = { ...ready, erasesTicket: false }
    this.#isErasingTicket = true
    this.#witness!.eraseTicket().then(
      () => {
        this.#isErasingTicket = false
        this.pump()
      },
      (error: unknown) => this.fail(error),
    )
  }

  #askWitness(request: WitnessRequest): void {
    this.#witness!.run(request)
      .then((response) => {
        if (this.#stopped) return
        this.node.onWitnessResponse(request, response)
        this.pump()
      })
      .catch((error: unknown) => this.fail(error))
  }

  #send(messages: readonly raftpb.Message[]): void {
    if (messages.length === 0) return
    let hasSnapshot = false
    for (const { type, to } of messages) {
      if (type === raftpb.MessageType.MsgHeartbeat) this.#heartbeats.onSent(to)
      else if (type === raftpb.MessageType.MsgSnap) hasSnapshot = true
    }
    if (!hasSnapshot) return this.#peers.send(messages)
    this.#peers.send(messages.filter((message) => !isSnapshot(message)))
    for (const message of messages.filter(isSnapshot)) this.#observer.onSnapshotMessage(message)
  }

  #append(job: AppendJob): void {
    let bytes = 0
    for (const { data } of job.entries) bytes += data.length
    if (this.#pace !== undefined) this.#pace.writingBytes += bytes
    this.#appendsInFlight++
    // `DiskWatch` does not time a job that waits for a snapshot's installation, which would look like a stalled write.
    if (job.snapshot !== undefined) this.#uninstalled++
    const disk = this.#uninstalled === 0 ? this.#disk : undefined
    disk?.onLogWrite()
    this.#store(job).then(
      () => {
        this.#appendDone(bytes)
        disk?.onLogWritten()
        if (job === this.#savingChange) {
          this.#savingChange = undefined
          this.#observer.onConfChangeSaved?.()
        }
        if (this.#stopped) return
        this.#send(this.node.onAppended(job))
        this.pump()
      },
      (error: unknown) => {
        this.#appendDone(bytes)
        this.fail(error)
      },
    )
  }

  /** Writes a job to the log. Jobs become durable in call order, and the promises settle in that order. */
  #store(job: AppendJob): Promise<void> {
    const { snapshot } = job
    if (snapshot === undefined) {
      const written = this.#log.append(job.hardState, job.entries, job.commitsConfChange)
      this.#observer.onAppend?.(job.entries, written)
      return this.#installing === undefined ? written : this.#afterInstalling(both(this.#installing, written))
    }
    const written = this.#log.install(logSnapshot(snapshot), job.hardState, job.entries)
    const before = this.#installing ?? Promise.resolve()
    return this.#afterInstalling(both(before, written).then(() => this.#installSnapshot(snapshot)))
  }

  async #installSnapshot(snapshot: raftpb.Snapshot): Promise<void> {
    await this.#observer.installSnapshot(snapshot)
    this.#uninstalled--
    this.#restsUntilMs = this.#clock.monotonicMs() + CATCHING_UP_MS
  }

  /**
   * Makes later log writes report completion only after `last` has settled. `last` is the installation of a snapshot,
   * or a log write that waits for one.
   */
  #afterInstalling(last: Promise<void>): Promise<void> {
    this.#installing = last
    const forget = (): void => {
      if (this.#installing === last) this.#installing = undefined
    }
    last.then(forget, forget)
    return last
  }

  #appendDone(bytes: number): void {
    if (this.#pace !== undefined) this.#pace.writingBytes -= bytes
    this.#appendsInFlight--
    if (this.#appendsInFlight === 0) this.#idle?.()
  }

  #continueLater(restMs: number): void {
    if (this.#continueScheduled) return
    this.#continueScheduled = true
    const goOn = (): void => {
      this.#continueScheduled = false
      this.pump()
    }
    if (restMs > 0) this.#clock.after(restMs, goOn)
    else this.#tasks.soon(goOn)
  }

  /** Stops for good, and reports `error` as fatal. */
  fail(error: unknown): void {
    if (this.#stopped) return
    this.#stopped = true
    this.#logger.error('consensus stopped', { error })
    this.#observer.onFatal(asError(error))
  }
}

const isConfChange = ({ type }: raftpb.Entry): boolean => type !== raftpb.EntryType.EntryNormal
const isSnapshot = ({ type }: raftpb.Message): boolean => type === raftpb.MessageType.MsgSnap

const both = async (first: Promise<void>, second: Promise<void>): Promise<void> => {
  await Promise.all([first, second])
}

/** Converts a snapshot for the log. It has metadata, because Raft rejects a snapshot without. */
function logSnapshot({ metadata, data }: raftpb.Snapshot): LogSnapshot {
  const { index, term, confState } = metadata!
  return { index, term, confState: confState!, data }
}
