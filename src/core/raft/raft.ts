// The state of one Raft node, and the transitions between its roles. node.ts is the interface for callers. step.ts
// compares the term of each message, and passes it to follower.ts, candidate.ts or leader.ts, whose functions work on
// the `Raft` object below.
//
//              election timeout                quorum of pre-votes             quorum of votes
//   follower -------------------> preCandidate --------------------> candidate ----------------> leader
//
// Only becoming a candidate starts a new term. So with pre-vote, a node that is cut off does not raise its term, and
// cannot depose a working leader when it returns. A follower becomes a candidate directly if pre-vote is off, in a
// leadership transfer, or when it has collected its pre-votes as a follower (succession.ts).
//
// Any node becomes a follower when it enters another node's later term. So does a candidate that loses, and a leader
// that misses its quorum or resigns.
//
// Only the hard state (term, vote, commit index) and the log are written for a restart. `#reset` clears the state that
// belongs to one role or term, so that a new leader never counts acknowledgements from an earlier leadership.

import { index as toIndex, invariant, NO_INDEX, NO_MEMBER, NO_TERM } from '../../base/index.ts'
import type { Index, MemberId, Term } from '../../base/index.ts'
import { commitImpliedByConfChanges, RaftLog } from './log.ts'
import { changeConfiguration } from './config-change.ts'
import type { ChangeOutcome } from './config-change.ts'
import { ConfigurationHistory } from './configuration-history.ts'
import { allMembers, confStateOf, isVoter, configurationOf } from './configuration.ts'
import type { Configuration } from './configuration.ts'
import { QuorumContact } from './contact.ts'
import { Entry, HardState, Message, MessageType } from './pb.ts'
import type { ConfChangeV2 } from './pb.ts'
import { Progress, WantsAppend } from './progress.ts'
import { highestReachedByQuorum, voteResult } from './quorum.ts'
import type { VoterSets, VoteResult } from './quorum.ts'
import { ReadQueue } from './read-index.ts'
import type { ReadState } from './read-index.ts'
import { checkConfig } from './settings.ts'
import type { RaftConfig, RaftState } from './settings.ts'
import type { LeaderSuspicion } from './succession.ts'
import type { RaftEvent, Role } from './trace.ts'

/** Type and data of a proposed entry. */
export interface EntryPayload {
  /** An `EntryType`. */
  readonly type: number
  readonly data: Uint8Array
}

/**
 * True for messages that promise something about this node's storage: they leave only after everything written before
 * them is durable.
 */
const isPromise = (type: number): boolean =>
  type === MessageType.MsgAppResp ||
  type === MessageType.MsgVote ||
  type === MessageType.MsgVoteResp ||
  type === MessageType.MsgPreVoteResp

/** Reports whether `message` makes the queued acknowledgement `before` redundant, by acknowledging at least as much. */
const supersedes = (message: Message, before: Message | undefined): boolean =>
  before !== undefined &&
  message.type === MessageType.MsgAppResp &&
  before.type === MessageType.MsgAppResp &&
  !message.reject &&
  !before.reject &&
  message.to === before.to &&
  message.term === before.term &&
  message.index >= before.index

export class Raft {
  readonly id: MemberId
  readonly config: RaftConfig
  readonly log: RaftLog
  readonly reads = new ReadQueue()
  readonly contact = new QuorumContact()

  role: Role = 'follower'
  term: Term
  vote: MemberId
  /** Leader of `term`, or NO_MEMBER while unknown. */
  leader: MemberId = NO_MEMBER

  readonly #history: ConfigurationHistory
  readonly #itself: VoterSets
  /** Progress of every member of `members`, this node included, ascending by id. */
  peers: ReadonlyMap<MemberId, Progress> = new Map()
  readonly votes = new Map<MemberId, boolean>()

  electionElapsed = 0
  heartbeatElapsed = 0
  /** Ticks without a leader until this node campaigns; redrawn at every reset. */
  electionTimeout = 0
  /** Whether all voters use fast failover (succession.ts). Set by `RawNode.failOverFast`. */
  failsOverFast = false
  /** Follower: set while it believes that `leader` is lost. */
  suspicion: LeaderSuspicion | undefined
  /**
   * Follower: the newest pre-vote request of each voter that it ignored in this tick and in the one before. Their
   * senders may only have noticed the loss of the leader a moment earlier.
   */
  ignored: readonly [Map<MemberId, Message>, Map<MemberId, Message>] | undefined
  /** Leader: at the last tick, it had not heard from a quorum since the tick before. Only with `failsOverFast`. */
  missesQuorum = false
  /** Term for which this node holds the claim of the witness. Only witness.ts writes it. */
  claimedTerm: Term = NO_TERM
  /** Ticks for which this node starts no campaign of its own. */
  abstainTicks = 0
  /** Target of a leadership transfer, else NO_MEMBER. */
  transferee: MemberId = NO_MEMBER
  /** Whether an operator asked for the transfer to `transferee`. */
  isTransferChosen = false
  /** Term for which an operator has chosen this node as leader. */
  chosenTerm: Term = NO_TERM
  /**
   * Leader: forwarded proposals that arrived during a transfer. They are appended if the transfer fails. If it
   * succeeds, they are dropped, and their proposers repeat them in the next term.
   */
  held: EntryPayload[] = []
  heldBytes = 0
  /** Follower: the leader of this term takes no proposal of another term (dialect.ts). */
  leaderBindsProposals = false
  /** No configuration change may be proposed until this index is applied. */
  pendingConfIndex: Index = NO_INDEX
  /** Payload bytes of this leader's entries that are not applied yet. */
  uncommittedBytes = 0
  /** Term of the running campaign, in which this node's own vote counts as soon as it is durable. */
  ownVoteTerm: Term = NO_TERM
  /** Follower: index up to which it has acknowledged entries to the leader of this term. */
  acknowledged: Index = NO_INDEX

  /** Messages that may leave at once. */
  outbox: Message[] = []
  /** Messages that leave once everything handed to storage before them is durable. */
  outboxAfterAppend: Message[] = []
  readStates: ReadState[] = []
  /**
   * Leader: whether the next `ready` must build heartbeats and appends. Deferring them lets all events since the last
   * `ready` share one round of messages.
   */
  heartbeatWanted = false
  appendsWanted = false
  /** Leader: the pending heartbeats are due to the timer. Heartbeats that only confirm reads skip read replicas. */
  isRegularHeartbeat = false
  /** Leader: read replicas whose appends are held back, the one that has waited longest first. */
  readonly unfed = new Set<Progress>()

  constructor(config: RaftConfig, state: RaftState) {
    checkConfig(config)
    this.id = config.id
    this.config = config
    this.#itself = { voters: [config.id], outgoing: [] }
    this.log = new RaftLog({
      compacted: state.compacted,
      entries: state.entries,
      committed: toIndex(Math.max(state.hardState.commit, commitImpliedByConfChanges(state.entries))),
      applied: state.applied,
      maxApplyingBytes: config.maxCommittedBytesPerReady,
      onReplaced: (from, through) => {
        this.trace({ kind: 'entriesReplaced', from, through })
      },
    })
    // A torn write may have left entries of a later term without its hard state. That term exists, and this node has
    // sent no vote in it.
    const isTermLost = this.log.lastTerm > state.hardState.term
    this.term = isTermLost ? this.log.lastTerm : state.hardState.term
    this.vote = isTermLost ? NO_MEMBER : state.hardState.vote
    this.#history = new ConfigurationHistory(state.applied, configurationOf(state.confState))
    this.rebuildPeers()
    this.#drawElectionTimeout()
  }

  get hardState(): HardState {
    const state = new HardState()
    state.term = this.term
    state.vote = this.vote
    state.commit = this.log.committed
    return state
  }

  /** Reports whether this node may campaign. */
  get promotable(): boolean {
    return isVoter(this.members, this.id) && this.log.pendingSnapshot === undefined
  }

  /** Reports whether a leader was heard from within the minimum election timeout: vote requests are ignored then. */
  get inLease(): boolean {
    if (this.leader === NO_MEMBER || this.suspicion !== undefined) return false
    return this.config.checkQuorum && this.electionElapsed < this.config.electionTicks
  }

  /** Reports whether this node is a quorum by itself. Nobody leads a term twice, so that ends with the leadership. */
  get isAlone(): boolean {
    return this.claimedTerm === this.term && this.role === 'leader'
  }

  get committedInTerm(): boolean {
    return this.log.matches(this.log.committed, this.term)
  }

  trace(event: RaftEvent): void {
    this.config.tracer?.trace(event)
  }

  // --- Transitions ---

  becomeFollower(term: Term, leader: MemberId): void {
    invariant(term >= this.term, 'term % is behind %', term, this.term)
    this.#reset(term)
    this.role = 'follower'
    this.leader = leader
    this.#traceRole()
  }

  /** Starts a pre-vote. Term, vote and timers stay as they are, so a failed pre-vote disturbs nobody. */
  becomePreCandidate(): void {
    invariant(this.role !== 'leader', 'a leader cannot become pre-candidate')
    this.votes.clear()
    this.suspicion = this.ignored = undefined
    this.role = 'preCandidate'
    this.leader = NO_MEMBER
    this.#traceRole()
  }

  becomeCandidate(): void {
    invariant(this.role !== 'leader', 'a leader cannot become candidate')
    this.#reset((this.term + 1) as Term)
    this.role = 'candidate'
    this.vote = this.id
    this.ownVoteTerm = this.term
    this.#traceRole()
  }

  /** Becomes leader and appends an empty entry. Committing it commits all earlier entries, and allows reads. */
  becomeLeader(): void {
    invariant(this.role === 'candidate', 'a % cannot become leader', this.role)
    this.#reset(this.term)
    this.role = 'leader'
    this.leader = this.id
    const own = this.peers.get(this.id)
    if (own !== undefined) {
      own.becomeReplicate()
      own.recentActive = true
    }
    // The tail of the log may hold an earlier leader's configuration change: allow no other until all of it is applied.
    this.pendingConfIndex = this.log.lastIndex
    this.#traceRole()
    this.appendFirstOfTerm()
  }

  /** The empty entry has no payload, so no limit can refuse it. */
  appendFirstOfTerm(): void {
    this.appendOwn([{ type: 0, data: new Uint8Array(0) }])
  }

  #reset(term: Term): void {
    if (term !== this.term) {
      this.term = term
      this.vote = NO_MEMBER
    }
    this.leader = NO_MEMBER
    this.suspicion = this.ignored = undefined
    this.missesQuorum = false
    this.electionElapsed = 0
    this.heartbeatElapsed = 0
    this.#drawElectionTimeout()
    this.endTransfer()
    this.held = []
    this.heldBytes = 0
    this.leaderBindsProposals = false
    this.votes.clear()
    this.pendingConfIndex = NO_INDEX
    this.uncommittedBytes = 0
    this.ownVoteTerm = NO_TERM
    this.acknowledged = NO_INDEX
    this.reads.reset()
    this.heartbeatWanted = false
    this.appendsWanted = false
    this.isRegularHeartbeat = false
    this.unfed.clear()
    this.peers = new Map()
    this.rebuildPeers()
  }

  #drawElectionTimeout(): void {
    this.electionTimeout = this.config.electionTicks + this.config.random.below(this.config.electionTicks)
  }

  #traceRole(): void {
    this.trace({ kind: 'role', role: this.role, term: this.term, leader: this.leader })
  }

  endTransfer(): void {
    if (this.transferee === NO_MEMBER) return
    this.trace({ kind: 'transfer', target: this.transferee, phase: 'aborted' })
    this.transferee = NO_MEMBER
  }

  // --- Votes and quorums ---

  /** The voters whose majority confirms this leader's commits and reads. */
  get deciders(): VoterSets {
    return this.isAlone ? this.#itself : this.members
  }

  /** Records a vote, the first one of each voter, and returns the state of the election. */
  countVote(from: MemberId, granted: boolean): VoteResult {
    if (!this.votes.has(from)) this.votes.set(from, granted)
    return voteResult(this.members, (id) => this.votes.get(id))
  }

  /** Reports whether a quorum was heard from since the last call. */
  checkQuorumActive(): boolean {
    const result = voteResult(this.deciders, (id) => id === this.id || this.peers.get(id)?.recentActive === true)
    for (const [id, peer] of this.peers) if (id !== this.id) peer.recentActive = false
    return result === 'won'
  }

  /**
   * Commits entries that a quorum holds durably, but only up to an entry of the current term: an earlier one could
   * still be replaced (Raft paper, figure 8). True when the commit index rose.
   */
  maybeCommit(): boolean {
    const reached = highestReachedByQuorum(this.deciders, (id) => this.peers.get(id)?.match ?? 0)
    if (reached <= this.log.committed || !this.log.matches(toIndex(reached), this.term)) return false
    this.log.commitTo(toIndex(reached))
    return true
  }

  // --- Configuration ---

  /** The configuration in force. */
  get members(): Configuration {
    return this.#history.current
  }

  /** Returns the configuration that results from the change in the entry at `at`. */
  changeAt(at: Index, change: ConfChangeV2): ChangeOutcome {
    return changeConfiguration(this.#history.before(at), change)
  }

  /** Sets the configuration as of `at`. False when a later snapshot has already replaced it. */
  setMembersAt(at: Index, members: Configuration): boolean {
    if (!this.#history.change(at, members)) return false
    this.#onMembership()
    return true
  }

  restoreMembers(at: Index, members: Configuration): void {
    this.#history.restore(at, members, this.log.applying)
    this.#onMembership()
  }

  onApplied(at: Index): void {
    this.#history.appliedTo(at)
    const payload = this.log.appliedTo(at, this.term)
    this.uncommittedBytes = Math.max(0, this.uncommittedBytes - payload)
  }

  /** Keeps the progress of peers that stay; new peers start at the end of the log and count as active. */
  #onMembership(): void {
    this.rebuildPeers(true)
    this.trace({ kind: 'membership', confState: confStateOf(this.members) })
  }

  rebuildPeers(newAreActive = false): void {
    const { maxInflightMessages, maxInflightBytes } = this.config
    const peers = new Map<MemberId, Progress>()
    for (const id of allMembers(this.members)) {
      const isLearner = this.members.learners.includes(id)
      let peer = this.peers.get(id)
      if (peer === undefined) {
        const next = newAreActive ? Math.max(this.log.lastIndex, 1) : this.log.lastIndex + 1
        peer = new Progress(toIndex(next), isLearner, maxInflightMessages, maxInflightBytes)
        peer.recentActive = newAreActive
        if (id === this.id) peer.maybeUpdate(this.log.stable)
      }
      peer.isLearner = isLearner
      peers.set(id, peer)
    }
    this.peers = peers
  }

  // --- The leader's log ---

  /** Appends entries of this term. Returns false and appends nothing when the limit of uncommitted bytes is reached. */
  appendOwn(payloads: readonly EntryPayload[]): boolean {
    const bytes = payloads.reduce((sum, { data }) => sum + data.length, 0)
    const { maxUncommittedBytes } = this.config
    const limited = maxUncommittedBytes !== 0 && bytes > 0 && this.uncommittedBytes > 0
    if (limited && this.uncommittedBytes + bytes > maxUncommittedBytes) return false
    this.uncommittedBytes += bytes
    let at = this.log.lastIndex
    this.log.append(
      payloads.map(({ type, data }) => {
        const entry = new Entry()
        entry.type = type
        entry.term = this.term
        entry.index = at = toIndex(at + 1)
        entry.data = data
        return entry
      }),
    )
    return true
  }

  wantAppend(peer: Progress, level: WantsAppend): void {
    if (level === WantsAppend.entries && peer.next > this.log.lastIndex) return
    if (level > peer.wantsAppend) peer.wantsAppend = level
    this.appendsWanted = true
  }

  /** Asks for an append to every peer, an empty one if need be: there are new entries, or a new commit index. */
  wantAppendToAll(): void {
    for (const [id, peer] of this.peers) if (id !== this.id) this.wantAppend(peer, WantsAppend.always)
  }

  // --- Messages ---

  newMessage(type: MessageType, to: MemberId): Message {
    const message = new Message()
    message.type = type
    message.to = to
    message.from = this.id
    message.term = this.term
    return message
  }

  send(message: Message): void {
    invariant(message.to !== this.id && message.to !== NO_MEMBER, 'message % to %', message.type, message.to)
    if (!isPromise(message.type)) this.outbox.push(message)
    else if (supersedes(message, this.outboxAfterAppend.at(-1))) this.outboxAfterAppend.splice(-1, 1, message)
    else this.outboxAfterAppend.push(message)
  }
}
