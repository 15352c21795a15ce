// RawNode is the interface through which the member drives Raft. It does no I/O and reads no clock: events come in as
// calls, and work goes out as plain data. The state is in raft.ts, and the rules are in the file of each role.
//
//   tick(), step(message), propose(list), ...      report events
//   while hasReady(): ready()                      take what to send, write and apply
//   onAppended(job)                                report a durable write; returns the messages that waited for it
//   onApplied(index)                               report what the state machine has applied
//
// Writes are always asynchronous: `ready` may be called again while earlier append jobs are on their way to the disk.
// Jobs must become durable in the order in which they were handed out; one sync may cover many.
//
// Votes and acknowledgements wait for their job. If they left earlier, a node could crash and then vote twice in a
// term, or lack an entry that the leader has counted. Heartbeats, reads and a leader's appends promise nothing about
// this node's disk, and leave at once. On a follower that looks like this:
//
//   calls                                       result
//   step(append of 8), ready()                  job 1: write entry 8
//   step(heartbeat), ready()                    send the heartbeat response, while job 1 still runs
//   step(append of 9, commit 8), ready()        job 2: write entry 9 and the commit index
//   onAppended(job 1)                           send the acknowledgement of 8
//   ready()                                     apply 8, which is now both committed and durable here
//   onAppended(job 2)                           send the acknowledgement of 9
//
// A loop that waited for each write would be simpler, but a slow sync would then delay heartbeats and reads too.

import { invariant, InvariantViolation, NO_TERM } from '../../base/index.ts'
import type { Index, MemberId, Term } from '../../base/index.ts'
import { endsPair, partnerOf, toConfChangeV2 } from './config-change.ts'
import { campaign, onOwnVoteDurable, suspectLeader, tickElection } from './candidate.ts'
import { encodeConfChange } from './conf-change-entry.ts'
import { entryBytes } from './entry-bytes.ts'
import { setForwardedTerm } from './dialect.ts'
import { forwardToLeader } from './follower.ts'
import {
  maybeLeaveJoint,
  onMembersChanged,
  onOwnAppendDurable,
  onSnapshotReported,
  onUnreachable,
  proposeAsLeader,
  readAsLeader,
  resign,
  startTransfer,
  tickLeader,
} from './leader.ts'
import type { StableMark } from './log.ts'
import { confStateOf } from './configuration.ts'
import { Entry, EntryType, HardState, Message, MessageType } from './pb.ts'
import type { ConfChange, ConfChangeV2, ConfState, Snapshot } from './pb.ts'
import { Raft } from './raft.ts'
import type { EntryPayload } from './raft.ts'
import type { ReadState } from './read-index.ts'
import { flushReplicasBehind, flushNextReplica } from './replica-feed.ts'
import { flushReplication } from './replication.ts'
import type { EntryRead, RaftConfig, RaftState } from './settings.ts'
import { statusOf } from './status.ts'
import type { RaftStatus } from './status.ts'
import { step } from './step.ts'
import { onEntriesRead } from './stored-entries.ts'
import type { Role } from './trace.ts'
import type { WitnessRequest, WitnessResponse, WitnessStatus } from './witness-types.ts'
import { Witness } from './witness.ts'

/**
 * `dropped`: the proposal will never commit. `accepted`: it may commit or be lost on the way; only applying it tells.
 */
export type ProposalAcceptance = 'accepted' | 'dropped'

export interface SoftState {
  /** NO_MEMBER while unknown. */
  readonly leader: MemberId
  readonly role: Role
}

/** One write: the snapshot first, then the entries, then the hard state, durable in that order. Frozen. */
export interface AppendJob {
  readonly hardState: HardState | undefined
  /** Replaces the whole log; `entries` follow it. */
  readonly snapshot: Snapshot | undefined
  /** Consecutive. They replace everything that storage holds from the first one's index on. */
  readonly entries: readonly Entry[]
  /** Whether the write needs a sync. A crash may lose a write that only moves the commit index. */
  readonly mustSync: boolean
  /**
   * Whether the new commit index covers a configuration change. Losing this write in a crash is safe, but the node
   * would restart in the old configuration, and need a quorum of the old voters.
   */
  readonly commitsConfChange: boolean
  /** Messages that depend on this and all earlier jobs being durable; returned by `onAppended`. */
  readonly messagesAfterAppend: readonly Message[]
  /** This field and the following ones are for `onAppended`; the caller does not use them. */
  readonly sequence: number
  readonly mark: StableMark
  readonly ownVoteTerm: Term
}

export interface Ready {
  /** Whether the ticket for the witness must be erased, durably and before anything else in this `Ready` is done. */
  readonly erasesTicket: boolean
  /** Leader and role, if either has changed since the last `ready`. */
  readonly softState: SoftState | undefined
  /** Present when term, vote or commit index changed; the append job carries the same value. */
  readonly hardState: HardState | undefined
  /** Reads that may be served once the state machine has applied their `index`. */
  readonly readStates: readonly ReadState[]
  /** Messages to send at once, in this order per receiver. Any of them may be lost. */
  readonly messages: readonly Message[]
  readonly append: AppendJob | undefined
  /**
   * Committed and durable entries, next in order; each call returns the following ones. Report each configuration
   * change with `applyConfChange` (unless the application refuses it), and all entries with `onApplied`.
   */
  readonly committedEntries: readonly Entry[]
  /** To be started after `append`, and answered with `onWitnessResponse`. Any earlier request has been given up. */
  readonly witnessRequest: WitnessRequest | undefined
}

export class RawNode {
  protected readonly raft: Raft
  protected readonly witness: Witness | undefined
  #lastSoftState: SoftState
  #lastHardState: HardState
  #nextJob = 0
  #nextDurableJob = 0

  /**
   * Starts as a follower of the recovered term.
   * @throws InvariantViolation when configuration or state contradict themselves, for example a commit index beyond the
   * log.
   */
  constructor(config: RaftConfig, state: RaftState) {
    this.raft = new Raft(config, state)
    this.witness = config.witness && new Witness(this.raft, config.witness, state)
    this.#lastSoftState = this.#softState()
    // Start from the hard state on disk, so that the first `ready` writes a later term found only in the entries.
    this.#lastHardState = Object.assign(new HardState(), state.hardState)
  }

  // --- Events ---

  /** Advances the logical clock by one tick. `isEarly`: no time has passed, so the witness's timeouts must not run. */
  tick(isEarly = false): void {
    if (this.raft.role === 'leader') tickLeader(this.raft)
    else tickElection(this.raft)
    if (!isEarly) this.witness?.tick()
  }

  /**
   * Handles a message of another member; malformed, foreign and outdated ones are ignored. `message` is frozen from
   * here on.
   */
  step(message: Message): void {
    if (this.witness?.hears(message) === false) return
    step(this.raft, message)
    this.witness?.onMessage(message)
  }

  /** Starts an election, if this node may campaign. */
  campaign(): void {
    campaign(this.raft, 'election')
  }

  /** Proposes all of `data` in one append, in order, or forwards it. The bytes are frozen from here on. */
  propose(data: readonly Uint8Array[]): ProposalAcceptance {
    if (data.length === 0) return 'accepted'
    return this.#propose(data.map((bytes) => ({ type: EntryType.EntryNormal, data: bytes })))
  }

  /**
   * Proposes a configuration change. While an earlier change is not applied yet, the leader silently appends an empty
   * entry instead.
   */
  proposeConfChange(change: ConfChange | ConfChangeV2): ProposalAcceptance {
    return this.#propose([encodeConfChange(change)])
  }

  /**
   * Asks for an index at which a linearizable read may be served; `context` is returned with it. The request may be
   * lost.
   */
  readIndex(context: Uint8Array): ProposalAcceptance {
    const { raft } = this
    if (raft.role === 'leader') {
      readAsLeader(raft, { from: raft.id, askedIn: raft.term, context })
      return 'accepted'
    }
    const entry = new Entry()
    entry.data = context
    return this.#forward(MessageType.MsgReadIndex, raft.id, [entry])
  }

  /**
   * Asks the leader to transfer leadership to `target`; ignored unless `target` is another voter. `isChosen`: an
   * operator wants that member to lead, which may also be this leader.
   */
  transferLeader(target: MemberId, isChosen = false): void {
    if (this.raft.role === 'leader') startTransfer(this.raft, target, isChosen)
    else this.#forward(MessageType.MsgTransferLeader, target, [])
  }

  /** Makes a leader step down, and start no campaign for `abstainTicks`. */
  resign(abstainTicks: number): void {
    if (this.raft.role === 'leader') resign(this.raft, abstainTicks)
  }

  /**
   * Turns fast failover (succession.ts) on or off. It needs pre-vote and the quorum check, and all voters must agree.
   */
  failOverFast(isOn: boolean): void {
    const { preVote, checkQuorum } = this.raft.config
    this.raft.failsOverFast = isOn && preVote && checkQuorum
  }

  /** Reports that the process of `id` seems to have ended. A wrong report cannot violate Raft's safety. */
  reportGone(id: MemberId): void {
    if (id === this.raft.leader) suspectLeader(this.raft, 'gone')
    this.witness?.onGone(id)
  }

  /** Delivers the outcome of `Ready.witnessRequest`. Without one, the request is given up after a timeout. */
  onWitnessResponse(request: WitnessRequest, response: WitnessResponse): void {
    this.witness?.onResponse(request, response)
  }

  /** Reports that this member is about to stop, so that its partner claims the witness without a pause. */
  announceStop(): void {
    if (this.witness !== undefined) this.witness.isStopping = true
  }

  /** Reports that the transport could not deliver to `id`. */
  reportUnreachable(id: MemberId): void {
    const peer = this.raft.peers.get(id)
    if (this.raft.role === 'leader' && peer !== undefined) onUnreachable(peer)
  }

  /**
   * Reports the end of a snapshot transfer. Must be called once for each snapshot message, or the follower may stay cut
   * off.
   */
  reportSnapshot(id: MemberId, ok: boolean): void {
    const peer = this.raft.peers.get(id)
    if (this.raft.role === 'leader' && peer !== undefined) onSnapshotReported(peer, ok)
  }

  /**
   * Delivers the result of `EntrySource.read`. Returns false if `entries` are not the requested ones; the source must
   * then stop offering that position, so that the follower gets a snapshot.
   */
  onEntriesRead(read: EntryRead, entries: readonly Entry[]): boolean {
    return onEntriesRead(this.raft, read, entries)
  }

  /** Index up to which the log was sent to all followers in the replicate state. On a non-leader, the last index. */
  get sentIndex(): Index {
    const { id, log, peers, role } = this.raft
    let sent: number = log.lastIndex
    if (role === 'leader')
      for (const [to, { state, next }] of peers) if (to !== id && state === 'replicate') sent = Math.min(sent, next - 1)
    return sent as Index
  }

  /**
   * Throttles appends to `id` if it has not been sent all committed entries yet. The others are then committing without
   * it, so the throttling delays no write.
   */
  slowDown(id: MemberId): void {
    const peer = this.raft.peers.get(id)
    if (peer?.state === 'replicate' && peer.next <= this.raft.log.committed) peer.inflights.narrow()
  }

  /** Reports whether appends to read replicas wait for `feedReplica` or the next heartbeat. */
  get hasUnfedReplicas(): boolean {
    return this.raft.unfed.size > 0
  }

  /** Sends the held-back appends of the read replica that has waited longest, at the next `ready`. */
  feedReplica(): void {
    flushNextReplica(this.raft)
  }

  // --- Work to do ---

  hasReady(): boolean {
    const { raft } = this
    return (
      raft.outbox.length > 0 ||
      raft.outboxAfterAppend.length > 0 ||
      raft.heartbeatWanted ||
      raft.appendsWanted ||
      raft.readStates.length > 0 ||
      raft.log.hasUnwritten ||
      raft.log.hasCommittedToApply ||
      this.#hardStateChanged() ||
      raft.role !== this.#lastSoftState.role ||
      raft.leader !== this.#lastSoftState.leader ||
      this.witness?.hasWork === true
    )
  }

  /** Returns all work to do; nothing is returned twice. */
  ready(): Ready {
    const { raft } = this
    flushReplication(raft)
    const softState = this.#takeSoftState()
    const hardStateBefore = this.#lastHardState
    const hardState = this.#takeHardState()
    const readStates = raft.readStates
    raft.readStates = []
    const messages = raft.outbox
    raft.outbox = []

    let append: AppendJob | undefined = undefined
    const mustWait = raft.outboxAfterAppend.length > 0 && this.#nextDurableJob < this.#nextJob
    if (hardState !== undefined || raft.log.hasUnwritten || mustWait) {
      append = this.#takeAppendJob(hardState, hardStateBefore)
    } else if (raft.outboxAfterAppend.length > 0) {
      // The entries that these messages acknowledge are durable already.
      messages.push(...raft.outboxAfterAppend)
      raft.outboxAfterAppend = []
    }
    const committedEntries = raft.log.takeCommitted()
    const { witness } = this
    if (witness !== undefined) {
      if (append !== undefined) witness.onWrite(append.entries, append.snapshot?.metadata!.index)
      for (const message of messages) witness.annotate(message)
    }
    const erasesTicket = witness?.takeErasure() ?? false
    const witnessRequest = witness?.takeRequest()
    return { erasesTicket, softState, hardState, readStates, messages, append, committedEntries, witnessRequest }
  }

  #takeAppendJob(hardState: HardState | undefined, before: HardState): AppendJob {
    const { raft } = this
    const { snapshot, entries } = raft.log.takeUnwritten()
    const voteOrTermChanged =
      hardState !== undefined && (hardState.term !== before.term || hardState.vote !== before.vote)
    const messagesAfterAppend = raft.outboxAfterAppend
    raft.outboxAfterAppend = []
    const ownVoteTerm = raft.ownVoteTerm
    raft.ownVoteTerm = NO_TERM
    return {
      hardState,
      snapshot,
      entries,
      mustSync: entries.length > 0 || snapshot !== undefined || voteOrTermChanged,
      commitsConfChange: raft.log.hasCommittedConfChange(before.commit),
      messagesAfterAppend,
      sequence: this.#nextJob++,
      mark: raft.log.stableMark(),
      ownVoteTerm,
    }
  }

  /**
   * Reports that `job` and all jobs before it are on stable storage. Returns the messages that waited for it, to be
   * sent now.
   * @throws InvariantViolation when jobs are reported out of order.
   */
  onAppended(job: AppendJob): readonly Message[] {
    const { raft } = this
    invariant(
      job.sequence === this.#nextDurableJob,
      'append job % is reported before %',
      job.sequence,
      this.#nextDurableJob,
    )
    this.#nextDurableJob++
    if (job.snapshot !== undefined) raft.log.onSnapshotStable(job.snapshot.metadata!.index)
    raft.log.onStable(job.mark)
    onOwnAppendDurable(raft)
    if (job.ownVoteTerm !== NO_TERM) onOwnVoteDurable(raft, job.ownVoteTerm)
    this.witness?.onAppended(job.ownVoteTerm !== NO_TERM)
    return job.messagesAfterAppend
  }

  /** Reports that the state machine has applied everything up to `index`, configuration changes included. */
  onApplied(index: Index): void {
    this.raft.onApplied(index)
    maybeLeaveJoint(this.raft)
  }

  /**
   * Applies the committed configuration change of the entry at `index`. Call it on every member for the same changes,
   * in order, before `onApplied` covers the entry; leave out a change that the application refuses. Returns the
   * configuration as of that entry, for the application to save with it; a snapshot accepted meanwhile may already have
   * replaced it here.
   * @throws InvariantViolation when the configuration cannot take the change: ask `confChangeError` first.
   */
  applyConfChange(change: ConfChange | ConfChangeV2, index: Index): ConfState {
    const { raft } = this
    const outcome = raft.changeAt(index, toConfChangeV2(change))
    if (outcome.kind === 'invalid') throw new InvariantViolation(`committed configuration change: ${outcome.reason}`)
    if (raft.setMembersAt(index, outcome.members)) {
      this.witness?.onMembersChanged(index)
      if (raft.role === 'leader') onMembersChanged(raft)
    }
    return confStateOf(outcome.members)
  }

  /** Tells why the configuration before the entry at `index` cannot take `change`; undefined when it can. */
  confChangeError(change: ConfChange | ConfChangeV2, index: Index): string | undefined {
    const outcome = this.raft.changeAt(index, toConfChangeV2(change))
    return outcome.kind === 'invalid' ? outcome.reason : undefined
  }

  /**
   * Drops log entries up to `index` from memory, at most up to the applied index. Followers that lag behind `index`
   * need the entry source, or a snapshot.
   */
  compact(index: Index): void {
    if (flushReplicasBehind(this.raft, index)) flushReplication(this.raft)
    this.raft.log.compact(index)
  }

  // --- State ---

  get id(): MemberId {
    return this.raft.id
  }

  get term(): Term {
    return this.raft.term
  }

  get role(): Role {
    return this.raft.role
  }

  /** NO_MEMBER while unknown. */
  get leader(): MemberId {
    return this.raft.leader
  }

  /** Target of this leader's transfer, else NO_MEMBER. */
  get transferee(): MemberId {
    return this.raft.transferee
  }

  /** Returns the ticks for which this leader has not heard from `id`; 0 on other nodes. */
  silenceOf(id: MemberId): number {
    return this.raft.peers.get(id)?.silentTicks ?? 0
  }

  /** Ticks since this node was last in touch with a quorum, itself or through its leader. */
  get ticksWithoutQuorum(): number {
    return this.raft.contact.silence(this.raft.members, this.raft.id)
  }

  /** Whether an operator has made this node the leader of the current term. */
  get isChosen(): boolean {
    return this.raft.role === 'leader' && this.raft.chosenTerm === this.raft.term
  }

  /** Whether this leader has claimed the witness, and is a quorum by itself. */
  get isAlone(): boolean {
    return this.raft.isAlone
  }

  /** Whether the leader is known to be alone, be it this node or its partner. */
  get isLeaderAlone(): boolean {
    return this.witness?.isLeaderAlone === true
  }

  /** Whether the leader is alone, and would refuse `change` because its claim would end. */
  endsClaim(change: ConfChange): boolean {
    const { leader, members } = this.raft
    return this.isLeaderAlone && endsPair(toConfChangeV2(change), leader, partnerOf(members, leader))
  }

  /** Undefined without a witness. */
  get witnessStatus(): WitnessStatus | undefined {
    return this.witness?.status
  }

  /** Size of the entries in memory. */
  get logBytes(): number {
    return this.raft.log.bytes
  }

  /** Payload of a leader's entries that are not applied yet. */
  get uncommittedBytes(): number {
    return this.raft.uncommittedBytes
  }

  get lastIndex(): Index {
    return this.raft.log.lastIndex
  }

  /** Last entry known to be durable on this node. */
  get stable(): Index {
    return this.raft.log.stable
  }

  get committed(): Index {
    return this.raft.log.committed
  }

  get applied(): Index {
    return this.raft.log.applied
  }

  /**
   * The term to which new proposals are bound. A proposal that is not applied before the first entry of a later term
   * never will be, so it can safely be repeated. NO_TERM if the leader does not guarantee that, as etcd does not.
   */
  get proposalTerm(): Term {
    return this.raft.role === 'leader' || this.raft.leaderBindsProposals ? this.raft.term : NO_TERM
  }

  /** Returns the term of the entry at `index`; undefined when it is compacted or not there yet. */
  termAt(index: Index): Term | undefined {
    return this.raft.log.term(index)
  }

  /** Whether the snapshot at `index` has replaced the log, and waits to become durable. */
  isRestoring(index: Index): boolean {
    return this.raft.log.pendingSnapshot?.metadata?.index === index
  }

  confState(): ConfState {
    return confStateOf(this.raft.members)
  }

  status(): RaftStatus {
    return statusOf(this.raft)
  }

  // --- Internals ---

  #propose(payloads: readonly EntryPayload[]): ProposalAcceptance {
    if (this.raft.role === 'leader') return proposeAsLeader(this.raft, payloads) === undefined ? 'accepted' : 'dropped'
    let acceptance: ProposalAcceptance = 'accepted'
    for (const entries of chunksOf(payloads, this.raft.config.maxSizePerMessageBytes)) {
      acceptance = this.#forward(MessageType.MsgProp, this.raft.id, entries)
    }
    return acceptance
  }

  #forward(type: MessageType, from: MemberId, entries: Entry[]): ProposalAcceptance {
    if (this.raft.role !== 'follower') return 'dropped'
    const message = new Message()
    message.type = type
    message.from = from
    if (type === MessageType.MsgReadIndex) setForwardedTerm(message, this.raft.term)
    else if (type === MessageType.MsgProp) setForwardedTerm(message, this.proposalTerm)
    message.entries = entries
    return forwardToLeader(this.raft, message) ? 'accepted' : 'dropped'
  }

  #softState(): SoftState {
    return { leader: this.raft.leader, role: this.raft.role }
  }

  #takeSoftState(): SoftState | undefined {
    const state = this.#softState()
    if (state.leader === this.#lastSoftState.leader && state.role === this.#lastSoftState.role) return undefined
    this.#lastSoftState = state
    return state
  }

  #hardStateChanged(): boolean {
    const { raft } = this
    const last = this.#lastHardState
    return raft.term !== last.term || raft.vote !== last.vote || raft.log.committed !== last.commit
  }

  #takeHardState(): HardState | undefined {
    if (!this.#hardStateChanged()) return undefined
    this.#lastHardState = this.raft.hardState
    return this.#lastHardState
  }
}

/** Wraps proposals in entries for forwarding, and groups them into messages of about `maxBytes` at most. */
const chunksOf = (payloads: readonly EntryPayload[], maxBytes: number): Entry[][] => {
  const chunks: Entry[][] = []
  let bytes = Infinity
  for (const { type, data } of payloads) {
    const entry = new Entry()
    entry.type = type
    entry.data = data
    bytes += entryBytes(entry)
    if (bytes > maxBytes) {
      chunks.push([])
      bytes = entryBytes(entry)
    }
    chunks[chunks.length - 1]!.push(entry)
  }
  return chunks
}
