// Lets one of two voters go on without the other (docs/internals/witness-protocol.md). The witness is a record that is changed
// by compare-and-swap. A member whose claim of it has succeeded is a quorum by itself: `Raft.isAlone`.
//
//   (leader: create) --> new --(leader: release)--> free --(leader or candidate: claim)--> held --(release)--> free
//
// Invariant: while the record is free, both members have every committed entry, so either may claim it. While it is
// held, only the holder can lead, unless it votes for the other by Raft's usual rule (test/sim/raft-witness.test.ts).
//
// A claim needs a ticket. The leader that creates a record takes one, and offers the record in its heartbeats. The
// follower takes one when it has found that record in its own store, and reports it in its responses.
//
// This file turns events into facts, and carries out the steps that witness-decision.ts chooses from them.

import { type Index, type MemberId, NO_MEMBER, NO_TERM, type Term, invariant } from '../../base/index.ts'
import type { Random } from '../../env/index.ts'
import { mayCampaignForClaim } from './candidate.ts'
import { partnerOf } from './config-change.ts'
import { setWitnessNote, witnessNoteOf } from './dialect.ts'
import { becomeLeading, onAlone, resign } from './leader.ts'
import { type Entry, type Message, MessageType } from './pb.ts'
import type { Raft } from './raft.ts'
import type { RaftState } from './settings.ts'
import { PartnerWatch } from './partner-watch.ts'
import {
  type StartCheck,
  type Tenure,
  type WitnessFacts,
  type WitnessStep,
  durableCommit,
  hasMarkChanged,
  hearsWhileAside,
  isLeaderAlone,
  isOldLog,
  isSettledLeader,
  markOf,
  marksOfClaim,
  mayServe,
  memberToMark,
  nextStep,
  stateOf,
} from './witness-decision.ts'
import { type Pending, type Purpose, RequestTracker, isClaim } from './witness-requests.ts'
import { TicketKeeper } from './witness-ticket.ts'
import type {
  ClaimCause,
  WitnessConfig,
  WitnessRecord,
  WitnessRequest,
  WitnessResponse,
  WitnessStatus,
} from './witness-types.ts'

/** Each step removes its own cause, so more steps for one event are a loop. The process stops instead of hanging. */
const STEPS_MAX = 32
/** Election timeouts for which a leader with a stalled log leaves the claim to its partner. */
const ABSTAIN_ELECTIONS = 3

interface CurrentTenure extends Tenure {
  readonly term: Term
  readonly isLeader: boolean
  /** Follower: whether the last note had another nonce than the record, and the ticks that have brought such a note. */
  differs?: boolean
  differingTicks?: number
}

/** Returns a number for `id` or `nonce`. */
export const drawRecordNumber = (random: Pick<Random, 'uint64'>): number => Number(random.uint64() >> 12n) + 1

export class Witness {
  /** Set when this member is about to stop. It then makes no claim, and asks its leader to make one. */
  isStopping = false
  readonly #raft: Raft
  readonly #config: WitnessConfig
  readonly #watch: PartnerWatch
  readonly #requests: RequestTracker
  readonly #ticket: TicketKeeper
  #tenure: CurrentTenure
  #hasHeardSinceRead = false
  #isClaimPrepared = false
  #startCheck: StartCheck = 'passed'

  constructor(raft: Raft, config: WitnessConfig, { ticket, entries }: RaftState) {
    this.#raft = raft
    this.#config = config
    this.#watch = new PartnerWatch(raft)
    this.#requests = new RequestTracker(config)
    this.#tenure = { term: raft.term, isLeader: false }
    this.#ticket = new TicketKeeper(raft, ticket, () => this.#onErased())
    this.#ticket.recover(entries)
    if (this.#ticket.held !== undefined) this.#setStartCheck('waiting')
  }

  // --- Events ---

  tick(): void {
    const raft = this.#raft
    const requests = this.#requests
    const overdue = requests.tick()
    this.#watch.tick(raft.peers.get(this.#partner()))
    this.#countDiffering()
    if (overdue !== undefined) this.onResponse(overdue.request, 'failed')
    // A new election or a step down would void a claim that is on its way. After a failure, they go ahead.
    else if ((isClaim(requests.pending) || this.#now().claim) && requests.setbacks === 0) raft.electionElapsed = 0
    this.advance()
  }

  #countDiffering(): void {
    const tenure = this.#now()
    if (tenure.differs !== true) return
    tenure.differs = false
    tenure.differingTicks = (tenure.differingTicks ?? 0) + 1
  }

  /** Tells whether Raft may handle the message. */
  hears(message: Message): boolean {
    return this.#startCheck !== 'waiting' || hearsWhileAside(this.#requests.seen?.record, message)
  }

  /** Called after Raft has handled the message. */
  onMessage(message: Message): void {
    const raft = this.#raft
    const { type } = message
    if (message.from !== this.#partner()) return
    this.#watch.isGone = false
    if (message.term !== raft.term) return
    if (raft.leader === message.from) this.#watch.onLeaderHeard()
    if (type !== (raft.role === 'leader' ? MessageType.MsgHeartbeatResp : MessageType.MsgHeartbeat)) return
    const tenure = this.#now()
    const note = witnessNoteOf(message)
    const before = tenure.note === 'none' ? undefined : tenure.note
    const differs = note !== undefined && note.nonce !== 0 && note.nonce !== this.#nonce()
    // The partner has read a record that this node has not. Each new nonce counts once: the stores may differ.
    const isNews = differs && note.nonce !== before?.nonce
    if (isNews) this.#requests.isStale = true
    tenure.differs = differs && !isNews && !tenure.isLeader && this.#nonce() !== 0
    if (!differs) tenure.differingTicks = 0
    tenure.note = note ?? 'none'
    this.#hasHeardSinceRead = true
    this.#watch.isStopping = tenure.isLeader && note?.isSingle === true
    if (!tenure.isLeader && note !== undefined && note.id !== 0) tenure.offer = { id: note.id, index: message.commit }
    this.advance()
  }

  onGone(id: MemberId): void {
    if (id !== this.#partner()) return
    this.#watch.isGone = true
    if (this.#raft.isAlone) this.#raft.peers.get(id)!.forget(this.#raft.log.lastIndex)
    this.advance()
  }

  /** Called with each write before it is handed out. `snapshotIndex` is given if the write replaces the log. */
  onWrite(entries: readonly Entry[], snapshotIndex: Index | undefined): void {
    this.#ticket.onWrite(entries, snapshotIndex)
  }

  /** Called when an append job is durable. */
  onAppended(hasVote: boolean): void {
    if (hasVote || this.#isClaimPrepared) this.advance()
  }

  /** Called when the configuration change at `index` has been applied. */
  onMembersChanged(index: Index): void {
    this.#now().freshIndex = undefined
    this.#now().hasRetired = false
    if (this.#partner() === NO_MEMBER) this.#requests.isStale = true
    this.#ticket.onMembersChanged(index, this.#partner())
  }

  #onErased(): void {
    this.#setClaim(undefined)
    this.#tenure.claim = undefined
    const { pending } = this.#requests
    if (pending !== undefined && pending.purpose !== 'read') this.#requests.end(pending)
  }

  onResponse(request: WitnessRequest, response: WitnessResponse): void {
    const { pending, changes } = this.#requests
    // Rule `one-request`: a late success means nothing. This member may have released the record since.
    if (pending?.request !== request) return
    this.#requests.end(pending, response)
    // The leader's writes arrive in this store. Under load, a slow member may never see the newest one.
    if (this.#requests.changes > changes) this.#now().differingTicks = 0
    if (typeof response === 'object') this.#onRead(response.record)
    else if (response === 'done' && request.kind === 'save') this.#ticket.held = request.ticket
    else if (response === 'done' && request.kind === 'swap') this.#onSwapped(pending, request.record)
    else if (request.kind === 'mark') this.#onMarked(response === 'done')
    this.advance()
  }

  #onRead(record: WitnessRecord | undefined): void {
    const raft = this.#raft
    this.#hasHeardSinceRead = false
    // The record is ahead of this log: a clone has written it, or this leader is deposed. Only in the last case can it
    // commit no further entry. Otherwise it then replaces the record.
    if (record === undefined || record.id !== this.#ticket.held?.id || raft.isAlone) return
    if (isOldLog(this.#facts(), record)) this.#now().freshIndex = undefined
  }

  #onSwapped(pending: Pending, record: WitnessRecord): void {
    const raft = this.#raft
    if (pending.purpose === 'release') raft.trace({ kind: 'witness', step: 'released' })
    // Rule `one-term`: a claim counts only for the candidate or leader of its term, and `Raft.isAlone` ends with that
    // role. Any leader of a later term may release the record.
    if (record.term !== raft.term || (raft.role !== 'leader' && raft.role !== 'candidate')) return
    if (pending.purpose === 'create') this.#now().offer = { id: record.id, index: record.index }
    if (!isClaim(pending)) return
    if (record.marks === undefined) this.#onClaimed(record, pending.purpose)
    else this.#now().claim = { cause: pending.purpose, isMarked: false }
  }

  /** After a failure the claim begins anew, with a read that shows the mark's tag. */
  #onMarked(isDone: boolean): void {
    const tenure = this.#now()
    tenure.claim = isDone ? tenure.claim && { ...tenure.claim, isMarked: true } : undefined
  }

  #onClaimed(record: WitnessRecord, cause: ClaimCause): void {
    const raft = this.#raft
    this.#now().claim = undefined
    if (raft.role === 'candidate') becomeLeading(raft)
    this.#watch.onClaimed()
    this.#setClaim(record)
    raft.trace({ kind: 'witness', step: 'claimed', cause })
  }

  /** The one place that lets a member commit alone, or ends that. `claim` is the record that it has just written. */
  #setClaim(claim: WitnessRecord | undefined): void {
    const raft = this.#raft
    raft.claimedTerm = claim === undefined ? NO_TERM : raft.term
    if (claim === undefined) return
    const ticket = this.#ticket.held
    invariant(raft.role === 'leader', 'a % cannot be alone', raft.role)
    invariant(ticket?.id === claim.id && ticket.partner === this.#partner(), 'a claim needs a ticket for %', claim.id)
    invariant(claim.holder === raft.id && claim.term === raft.term, 'a claim of term % is not this one', claim.term)
    onAlone(raft, this.#partner())
  }

  // --- Work to do ---

  get hasWork(): boolean {
    return this.#ticket.mustErase || this.#requests.unsent !== undefined
  }

  takeErasure(): boolean {
    const { mustErase } = this.#ticket
    this.#ticket.mustErase = false
    return mustErase
  }

  takeRequest(): WitnessRequest | undefined {
    const request = this.#requests.unsent
    this.#requests.unsent = undefined
    return request
  }

  /** Adds this node's note to a heartbeat or its response. */
  annotate(message: Message): void {
    const raft = this.#raft
    const isResponse = message.type === MessageType.MsgHeartbeatResp
    if (!isResponse && message.type !== MessageType.MsgHeartbeat) return
    const isCurrent = message.to === this.#partner() && message.term === raft.term
    const showsTicket = isCurrent && (isResponse || isSettledLeader(this.#facts()))
    setWitnessNote(message, {
      id: showsTicket ? (this.#ticket.held?.id ?? 0) : 0,
      nonce: this.#nonce(),
      isSingle: isResponse ? this.isStopping : raft.isAlone,
    })
  }

  // --- Steps ---

  /** Takes the steps that are due. */
  advance(): void {
    for (let steps = 1; ; steps++) {
      const facts = this.#facts()
      const step = nextStep(facts)
      if (step === 'wait') return
      invariant(steps <= STEPS_MAX, 'the witness repeats the step %', step)
      this.#take(step, facts)
      if (step === 'resign') return
    }
  }

  #take(step: Exclude<WitnessStep, 'wait'>, facts: WitnessFacts): void {
    const raft = this.#raft
    const tenure = this.#now()
    const { self, partner, term, applied, clusterId, cause } = facts
    const index = durableCommit(facts)
    const record = facts.requests.record!
    const { marks } = facts.requests
    switch (step) {
      case 'stand aside':
        raft.becomeFollower(raft.term, NO_MEMBER)
        return this.#setStartCheck('waiting')
      case 'take part':
        return this.#setStartCheck('overdue')
      case 'pass check':
        return this.#setStartCheck('passed')
      case 'lose claim':
        this.#setClaim(undefined)
        return raft.trace({ kind: 'witness', step: 'lost' })
      case 'end claim':
        return this.#setClaim(undefined)
      case 'distrust copy':
        tenure.differingTicks = 0
        return this.#ticket.erase()
      case 'give up ticket':
        // The leader that has created the record would take the ticket again.
        tenure.offer = undefined
        if (this.#ticket.stored !== undefined) this.#ticket.erase()
        return
      case 'append fresh entry':
        tenure.freshIndex = this.#appendEmpty()
        tenure.freshMark = markOf(marks, partner)
        return
      case 'append claim entry':
        tenure.claimIndex = this.#appendEmpty()
        return
      case 'prepare claim':
        return this.#prepareClaim(tenure)
      case 'drop claim':
        this.#isClaimPrepared = false
        return
      case 'confirm claim':
        return this.#onClaimed(record, tenure.claim!.cause)
      case 'abandon claim':
        tenure.claim = undefined
        return
      case 'campaign':
        // It asks for no vote: a partner with a longer log would refuse, and end each candidacy before the claim is back.
        return raft.becomeCandidate()
      case 'retire':
        tenure.hasRetired = true
        return
      case 'resign':
        raft.trace({ kind: 'witness', step: 'resigned' })
        return resign(raft, ABSTAIN_ELECTIONS * raft.config.electionTicks)
      case 'read':
        return this.#requests.send({ kind: 'read', members: partner === NO_MEMBER ? [] : [self, partner] }, 'read')
      case 'take ticket':
        this.#ticket.stored = { id: record.id, partner, index: applied }
        return this.#requests.send({ kind: 'save', ticket: this.#ticket.stored }, 'save')
      case 'create': {
        const id = drawRecordNumber(this.#raft.config.random)
        return this.#swap('create', { clusterId, id, term, holder: 'new', index })
      }
      case 'claim': {
        const claim = { ...record, term, holder: self, index: tenure.claimIndex ?? record.index }
        return this.#swap(cause!, { ...claim, marks: marksOfClaim(facts) })
      }
      case 'mark': {
        const member = memberToMark(facts)!
        return this.#requests.send({ kind: 'mark', tag: markOf(marks, member), member }, 'mark')
      }
      case 'release':
        return this.#swap('release', { ...record, term, holder: 'free', index, marks })
      case 'renew':
        return this.#swap('rewrite', { ...record, term, index, marks: record.holder === 'free' ? marks : record.marks })
      case 'rewrite':
        return this.#swap('rewrite', record)
    }
  }

  #setStartCheck(check: StartCheck): void {
    if (check === 'waiting') this.#raft.abstainTicks = Infinity
    else if (this.#startCheck === 'waiting') {
      this.#raft.abstainTicks = 0
      // It has listened to nobody so far. Two members that start together would otherwise both claim, and not elect.
      this.#watch.onLeaderHeard()
    }
    this.#startCheck = check
  }

  #prepareClaim(tenure: CurrentTenure): void {
    const requests = this.#requests
    this.#isClaimPrepared = true
    // A member that sends, but receives nothing, would claim and never serve. And a follower that started a term without
    // looking would later depose a leader that has claimed already.
    requests.isStale = true
    // A renewal that hangs would prolong the pause by its timeout.
    if (tenure.isLeader && requests.pending?.purpose === 'rewrite') requests.end(requests.pending)
    // An entry that is still uncommitted stays: a slow disk interrupts the need, and would never catch up with new ones.
    if (tenure.claimIndex !== undefined && tenure.claimIndex <= this.#raft.log.committed) tenure.claimIndex = undefined
  }

  #appendEmpty(): Index {
    const raft = this.#raft
    raft.appendFirstOfTerm()
    raft.wantAppendToAll()
    return raft.log.lastIndex
  }

  #swap(purpose: Purpose, next: Omit<WitnessRecord, 'nonce' | 'owner'>): void {
    // Rule `nonce`: a tag is a hash of the content. If content came back, a late request could match again.
    const nonce = drawRecordNumber(this.#raft.config.random)
    const record = { ...next, owner: this.#config.owner(), nonce }
    this.#requests.send({ kind: 'swap', tag: this.#requests.seen!.tag, record }, purpose)
  }

  // --- Facts ---

  #facts(): WitnessFacts {
    const raft = this.#raft
    const { id: self, log, members, isAlone } = raft
    const watch = this.#watch
    const partner = this.#partner()
    const progress = raft.peers.get(partner)
    const owner = this.#config.owner()
    const isHeld = this.#requests.seen?.record?.holder === self
    const cause = progress === undefined || isAlone || this.isStopping ? undefined : watch.claimCause(progress, isHeld)
    return {
      self,
      clusterId: this.#config.clusterId,
      owner,
      partner,
      voters: members.voters.includes(self) && members.outgoing.length === 0 ? members.voters.length : 0,
      role: raft.role,
      term: raft.term,
      hasLeader: raft.leader !== NO_MEMBER,
      mayCampaign: cause !== undefined && mayCampaignForClaim(raft),
      hasOwnVote: raft.votes.has(self),
      isAlone,
      lastIndex: log.lastIndex,
      lastTerm: log.lastTerm,
      hasCommittedInTerm: raft.committedInTerm,
      stable: log.stable,
      committed: log.committed,
      applied: log.applied,
      changedAt: this.#ticket.changedAt,
      hasPendingSnapshot: log.pendingSnapshot !== undefined,
      partnerMatch: progress?.match ?? 0,
      ticket: this.#ticket.held,
      hasStoredTicket: this.#ticket.stored !== undefined,
      tenure: this.#now(),
      requests: this.#requests.facts(isAlone || cause !== undefined || owner === undefined),
      hasHeardSinceRead: this.#hasHeardSinceRead,
      differingPolls: (this.#now().differingTicks ?? 0) / this.#config.pollTicks,
      startCheck: this.#startCheck,
      cause,
      isClaimPrepared: this.#isClaimPrepared,
      isPartnerBack: watch.isBack(this.isStopping),
      isOwnLogStalled: progress !== undefined && watch.isOwnLogStalled(progress),
    }
  }

  /** Nonce of the record as this node has last seen it; 0 if it has seen none, or cannot look now. */
  #nonce(): number {
    const { failures, seen } = this.#requests
    return failures > 0 ? 0 : (seen?.record?.nonce ?? 0)
  }

  #partner(): MemberId {
    return partnerOf(this.#raft.members, this.#raft.id)
  }

  #now(): CurrentTenure {
    const { term, role } = this.#raft
    const isLeader = role === 'leader'
    if (this.#tenure.term !== term || this.#tenure.isLeader !== isLeader) this.#tenure = { term, isLeader }
    return this.#tenure
  }

  /** Whether this node's leader commits alone, be it this node or its partner. */
  get isLeaderAlone(): boolean {
    return isLeaderAlone(this.#facts())
  }

  get status(): WitnessStatus {
    const facts = this.#facts()
    const { ticket, partner, requests } = facts
    const hasTicket = ticket !== undefined
    const hasRecord = hasTicket && requests.record?.id === ticket.id && !hasMarkChanged(facts, partner)
    return {
      state: stateOf(facts),
      partner,
      isFailing: requests.isFailing,
      mayServe: mayServe(facts),
      hasTicket,
      hasRecord,
    }
  }
}
