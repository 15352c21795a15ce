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
// The comments name each rule that safety depends on, as in "Rule `holder`". The test takes each of them out in turn.
// partner-watch.ts decides when to claim and when to release, and witness-requests.ts when to ask again.

import { type Index, type MemberId, NO_MEMBER, type Term, index as toIndex } from '../../base/index.js'
import type { Random } from '../../env/index.js'
import { campaignForClaim } from './candidate.js'
import { decodeConfChange } from './conf-change-entry.js'
import { endsPair, partnerOf } from './config-change.js'
import { type WitnessNote, setWitnessNote, witnessNoteOf } from './dialect.js'
import { becomeLeading, goAlone, resign } from './leader.js'
import { type Entry, EntryType, type Message, MessageType } from './pb.js'
import type { Raft } from './raft.js'
import type { RaftState } from './settings.js'
import { PartnerWatch } from './partner-watch.js'
import { type Pending, type Purpose, RequestTracker } from './witness-requests.js'
import type {
  ClaimCause,
  RecordRead,
  Ticket,
  WitnessConfig,
  WitnessRecord,
  WitnessRequest,
  WitnessResponse,
  WitnessState,
  WitnessStatus,
} from './witness-types.js'

/** Polls after which the leader writes a newer commit index into the record. */
const RENEWAL_POLLS = 2
/**
 * Polls after which any member rewrites the record, as it does at its start. That shows that it may still write, that
 * its partner sees the same object, and that their cluster lives.
 */
const REWRITE_POLLS = 20
/** Share of a poll for which the partner may know another version of the record. It covers the longest timeout. */
const DIFFERING_POLLS = 1 / 3
/** Election timeouts for which a leader with a stalled log leaves the claim to its partner. */
const ABSTAIN_ELECTIONS = 3

/** What a node knows only for one role in one term. */
interface Tenure {
  readonly term: Term
  readonly isLeader: boolean
  /** The partner's last note. `none`: it runs without a witness. */
  note?: WitnessNote | 'none'
  /** The record for which a ticket may be taken. No change of voters may follow `index`. */
  offer?: { readonly id: number; readonly index: Index } | undefined
  /** Leader: an entry that it has appended under the present voters, so that no former voter has it. */
  freshIndex?: Index | undefined
  /** Follower: whether the last note had another nonce than the record, and the ticks that have brought such a note. */
  differs?: boolean
  differingTicks?: number
  /** Leader without a partner: it has seen no record that it must replace. */
  hasRetired?: boolean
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
  #tenure: Tenure
  /** The ticket that is known to be durable, and the newest one that may be. */
  #ticket: Ticket | undefined
  #stored: Ticket | undefined
  #mustErase = false
  /** No configuration change in the log comes after this index. */
  #changedAt: Index
  #hasHeardSinceRead = false
  #neededClaim = false

  constructor(raft: Raft, config: WitnessConfig, { ticket, entries }: RaftState) {
    this.#raft = raft
    this.#config = config
    this.#watch = new PartnerWatch(raft)
    this.#requests = new RequestTracker(config)
    this.#tenure = { term: raft.term, isLeader: false }
    this.#ticket = this.#stored = ticket
    this.#changedAt = raft.log.applied
    // The commit index was durable before the ticket. If it is lower now, the log is not the ticket's.
    if (ticket !== undefined && raft.log.committed < ticket.index) this.#erase()
    for (const entry of entries) this.#onEntry(entry)
  }

  // --- Events ---

  tick(): void {
    const raft = this.#raft
    const requests = this.#requests
    const overdue = requests.tick()
    this.#watch.tick(raft.peers.get(this.#partner()))
    this.#compareNonces()
    if (overdue !== undefined) this.onResponse(overdue.request, 'failed')
    // A new election or a step down would void a claim that is on its way. After a failure, they go ahead.
    else if (isClaim(requests.pending) && requests.setbacks === 0) raft.electionElapsed = 0
    this.advance()
  }

  /** A copy of the record in another store has the same ID. If each member could claim its own, both would serve. */
  #compareNonces(): void {
    const tenure = this.#now()
    if (tenure.differs !== true) return
    tenure.differs = false
    tenure.differingTicks = (tenure.differingTicks ?? 0) + 1
    if (tenure.differingTicks > DIFFERING_POLLS * this.#config.pollTicks && this.#stored !== undefined) this.#erase()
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
    if (!tenure.differs) tenure.differingTicks = 0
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
    if (snapshotIndex !== undefined) {
      this.#changedAt = snapshotIndex
      this.#erase()
    }
    if (entries.length > 0 && entries[0]!.index <= this.#changedAt) this.#changedAt = toIndex(entries[0]!.index - 1)
    for (const entry of entries) this.#onEntry(entry)
  }

  /**
   * Rule `erase`: the ticket and the claim end before a change of voters is stored. Other voters may commit entries
   * that the invariant does not cover. The partner's removal is the exception, since a member must commit that alone.
   */
  #onEntry({ type, data, index }: Entry): void {
    if (type === EntryType.EntryNormal || index <= this.#raft.log.applied) return
    this.#changedAt = index
    const ticket = this.#stored
    if (ticket === undefined || index <= ticket.index) return
    if (endsPair(decodeConfChange(type, data), this.#raft.id, ticket.partner)) this.#erase()
  }

  /** Called when the configuration change at `index` has been applied. */
  onMembersChanged(index: Index): void {
    this.#now().freshIndex = undefined
    this.#now().hasRetired = false
    if (this.#partner() === NO_MEMBER) this.#requests.isStale = true
    const ticket = this.#stored
    if (ticket !== undefined && index > ticket.index && this.#partner() !== ticket.partner) this.#erase()
  }

  #erase(): void {
    this.#mustErase ||= this.#stored !== undefined
    this.#ticket = this.#stored = undefined
    this.#raft.isAlone = false
    const { pending } = this.#requests
    if (pending !== undefined && pending.purpose !== 'read') this.#requests.end(pending)
  }

  onResponse(request: WitnessRequest, response: WitnessResponse): void {
    const { pending } = this.#requests
    // Rule `one-request`: a late success means nothing. This member may have released the record since.
    if (pending?.request !== request) return
    this.#requests.end(pending, response)
    if (typeof response === 'object') this.#onRead(response.record)
    else if (response === 'done' && request.kind === 'save') this.#ticket = request.ticket
    else if (response === 'done' && request.kind === 'swap') this.#onSwapped(pending, request.record)
    this.advance()
  }

  #onRead(record: WitnessRecord | undefined): void {
    const raft = this.#raft
    this.#hasHeardSinceRead = false
    if (record === undefined) return
    const isOwn = record.id === this.#ticket?.id
    // Nobody can claim such a record. It may come from a trial restore, which must not stop the cluster that serves.
    const isStray = record.holder === 'new' && record.clusterId !== this.#config.clusterId
    // An operator has forced the partner into a new cluster, restored a pair, or started a clone of this member. Two
    // clusters must not serve.
    if (raft.isAlone && !isStray && !(isOwn && record.holder === raft.id && record.term === raft.term)) {
      raft.isAlone = false
      raft.trace({ kind: 'witness', step: 'lost' })
    }
    // The record is ahead of this log: both disks were reverted, a clone has claimed, or this leader is deposed. Only in
    // the last case can it commit no further entry. Otherwise it then replaces the record.
    if (isOwn && this.#isOldLog(record) && !raft.isAlone) this.#now().freshIndex = undefined
  }

  #onSwapped(pending: Pending, record: WitnessRecord): void {
    const raft = this.#raft
    if (pending.purpose === 'release') raft.trace({ kind: 'witness', step: 'released' })
    // Rule `one-term`: a claim counts only for the candidate or leader of its term, and `Raft.isAlone` ends with that
    // role. Any leader of a later term may release the record.
    if (record.term !== raft.term || (raft.role !== 'leader' && raft.role !== 'candidate')) return
    if (pending.purpose === 'create') this.#now().offer = { id: record.id, index: record.index }
    if (!isClaim(pending)) return
    if (raft.role === 'candidate') becomeLeading(raft)
    this.#watch.onClaimed()
    goAlone(raft, this.#partner())
    raft.trace({ kind: 'witness', step: 'claimed', cause: pending.purpose })
  }

  // --- Work to do ---

  get hasWork(): boolean {
    return this.#mustErase || this.#requests.unsent !== undefined
  }

  takeErasure(): boolean {
    const mustErase = this.#mustErase
    this.#mustErase = false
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
    const showsTicket = isCurrent && (isResponse || this.#isSettledLeader())
    setWitnessNote(message, {
      id: showsTicket ? (this.#ticket?.id ?? 0) : 0,
      nonce: this.#nonce(),
      isSingle: isResponse ? this.isStopping : raft.isAlone,
    })
  }

  /** Takes the step that is due, if any. */
  advance(): void {
    const raft = this.#raft
    const partner = raft.peers.get(this.#partner())
    if (partner === undefined) return this.#retireRecord()
    const tenure = this.#now()
    const requests = this.#requests
    if (raft.isAlone && this.#watch.isBack(this.isStopping)) raft.isAlone = false
    // A partner without the witness would elect this member even if it had lost its disk after a claim.
    if (!raft.isAlone && tenure.note === 'none') {
      // The leader that has created the record would take the ticket again.
      tenure.offer = undefined
      if (this.#stored !== undefined) this.#erase()
    }
    if (tenure.isLeader && this.#watch.isOwnLogStalled(partner) && this.#couldPartnerClaim()) {
      raft.trace({ kind: 'witness', step: 'resigned' })
      return resign(raft, ABSTAIN_ELECTIONS * raft.config.electionTicks)
    }
    if (tenure.isLeader && tenure.freshIndex === undefined && this.#isSettled()) {
      raft.appendFirstOfTerm()
      raft.wantAppendToAll()
      tenure.freshIndex = raft.log.lastIndex
    }
    const isHeld = requests.seen?.record?.holder === raft.id
    const cause = raft.isAlone || this.isStopping ? undefined : this.#watch.claimCause(partner, isHeld)
    // A follower looks again before it starts a term. That term would later depose a leader that has claimed already.
    if (cause !== undefined && !this.#neededClaim && !tenure.isLeader) requests.isStale = true
    this.#neededClaim = cause !== undefined
    const isUrgent = raft.isAlone || cause !== undefined
    if (!requests.maySend(isUrgent)) return
    const { seen, isStale } = requests
    if (seen === undefined || isStale || (!this.#maybeChange(seen, cause) && requests.isPollDue(isUrgent)))
      requests.send({ kind: 'read' }, 'read')
  }

  /**
   * The leader of a cluster that is not a pair makes sure, once, that nobody can claim the record. Otherwise a member of
   * an earlier pair would serve beside it: on an old copy of its disk, or because this cluster was restored.
   *
   * A lone founder leaves the record as it is. It may have grown into a pair, lost its disk, and started again with its
   * first flags. The record then belongs to the partner, which has all the data.
   */
  #retireRecord(): void {
    const { members, role, id, log } = this.#raft
    const requests = this.#requests
    if (role !== 'leader' || !members.voters.includes(id) || members.outgoing.length > 0 || !this.#isSettled()) return
    if (this.#now().hasRetired === true || !requests.maySend(false) || this.#config.isLoneFounder()) return
    if (requests.seen === undefined || requests.isStale) return requests.send({ kind: 'read' }, 'read')
    const { record } = requests.seen
    // A leader of three may have been removed without knowing. The record of the remaining pair is then ahead of its log.
    const isEarlier = record?.clusterId === this.#config.clusterId && record.index <= log.applied
    if ((record?.holder ?? 'new') !== 'new' && (isEarlier || members.voters.length === 1)) this.#create()
    else this.#now().hasRetired = true
  }

  #swap(purpose: Purpose, next: Omit<WitnessRecord, 'nonce'>): true {
    // Rule `nonce`: a tag is a hash of the content. If content came back, a late request could match again.
    const nonce = drawRecordNumber(this.#raft.config.random)
    this.#requests.send({ kind: 'swap', tag: this.#requests.seen!.tag, record: { ...next, nonce } }, purpose)
    return true
  }

  #create(): true {
    const { config, term, log } = this.#raft
    const { clusterId } = this.#config
    return this.#swap('create', {
      clusterId,
      id: drawRecordNumber(config.random),
      term,
      holder: 'new',
      index: toIndex(Math.min(log.committed, log.stable)),
    })
  }

  /** Changes the record or the ticket, if that is due. Returns false if it is not. */
  #maybeChange({ record }: RecordRead, cause: ClaimCause | undefined): boolean {
    const raft = this.#raft
    const requests = this.#requests
    const { term, log } = raft
    const committed = toIndex(Math.min(log.committed, log.stable))
    if (record !== undefined && cause !== undefined && this.#mayClaim(record)) {
      // After a failed write, the rewrite below must succeed first. With a bucket that refuses writes, the terms of both
      // members would otherwise break up their ordinary elections.
      if ((raft.role === 'follower' || raft.role === 'preCandidate') && !requests.isInDoubt) campaignForClaim(raft)
      // Rule `own-vote`: a candidate claims only when its term is durable. Otherwise it could lead that term twice.
      const hasVoted = raft.role === 'leader' || (raft.role === 'candidate' && raft.votes.has(raft.id))
      if (hasVoted) return this.#swap(cause, { ...record, term, holder: raft.id })
    }
    if (this.#mayTakeTicket(record)) {
      this.#stored = { id: record!.id, partner: this.#partner(), index: log.applied }
      requests.send({ kind: 'save', ticket: this.#stored }, 'save')
      return true
    }
    if (this.#mayCreate(record)) {
      // Two pairs with one cluster ID would take turns in silence.
      if (
        record !== undefined &&
        this.#ticket !== undefined &&
        record.holder !== 'new' &&
        record.id !== this.#ticket.id
      )
        raft.trace({ kind: 'witness', step: 'replaces' })
      return this.#create()
    }
    if (record === undefined) return false
    const isOld = committed > record.index && requests.isUnwrittenFor(RENEWAL_POLLS)
    if ((record.holder !== 'free' || isOld) && this.#mayRelease(record))
      return this.#swap(record.holder === 'free' ? 'rewrite' : 'release', {
        ...record,
        term,
        holder: 'free',
        index: committed,
      })
    if (raft.isAlone && isOld && record.holder === raft.id)
      return this.#swap('rewrite', { ...record, index: committed })
    const isDue =
      record.id === this.#ticket?.id &&
      (record.holder === 'free' || raft.isAlone) &&
      requests.isUnwrittenFor(REWRITE_POLLS)
    // An abandoned claim could land at any time, and leave the record held while both members believe it to be free.
    return (isDue || requests.isInDoubt) && this.#swap('rewrite', record)
  }

  // --- Rules ---

  #mayClaim(record: WitnessRecord): boolean {
    const raft = this.#raft
    // Rule `ticket`: the invariant holds only for the record that this member has agreed on with its partner.
    if (this.#ticket?.partner !== this.#partner() || this.#ticket.id !== record.id) return false
    // Rule `holder`: the partner may have committed entries alone.
    if (record.holder !== 'free' && record.holder !== raft.id) return false
    return !this.#isOldLog(record)
  }

  #isOldLog({ term, index }: WitnessRecord): boolean {
    return this.#raft.term < term || this.#raft.log.lastIndex < index
  }

  #mayTakeTicket(record: WitnessRecord | undefined): boolean {
    const { offer } = this.#now()
    if (offer === undefined || offer.id !== record?.id || offer.id === this.#ticket?.id) return false
    if (this.#seesOtherVersion()) return false
    // Rule `current-offer`: a delayed offer may be older than a third voter, with which the leader has committed more.
    return this.#isSettled() && offer.index >= this.#changedAt
  }

  #mayCreate(record: WitnessRecord | undefined): boolean {
    if (!this.#isSettledLeader() || this.#raft.isAlone || this.#isOfOtherCluster(record)) return false
    if (record !== undefined && record.id === this.#ticket?.id && !this.#isOldLog(record)) return false
    // A leader that was deposed without knowing would replace the claim of its successor, and nobody could serve.
    return this.#hasHeardSinceRead && typeof this.#now().note === 'object'
  }

  /**
   * A cluster without a ticket replaces any record, as a restored one must. The first cluster takes it back only when it
   * is not in use, or the two would take turns.
   */
  #isOfOtherCluster(record: WitnessRecord | undefined): boolean {
    if (this.#ticket === undefined || record === undefined || record.clusterId === this.#config.clusterId) return false
    return !this.#requests.isUnchangedFor(record.holder === 'new' ? 1 : 2 * REWRITE_POLLS)
  }

  #mayRelease(record: WitnessRecord): boolean {
    const { log, peers, term, isAlone } = this.#raft
    if (!this.#isSettledLeader() || record.id !== this.#ticket?.id) return false
    // Rule `stop-first`: the swap may succeed without this member's knowing, so it must have stopped to act alone.
    if (isAlone) return false
    // Rule `later-term`: this leader has been deposed, and its progress says nothing about the holder's entries.
    if (record.term > term) return false
    // Rule `offer`: without the ticket, a restart could make the partner forget the voters, and lead under earlier ones.
    if (!this.#hasPartnerTicket()) return false
    // Rule `caught-up`: either member may claim next, so both need every committed entry.
    return Math.min(log.stable, peers.get(this.#partner())!.match) >= log.committed
  }

  /** Rule `settled`: with an unapplied change in its log, a member does not know who the voters are. */
  #isSettled(): boolean {
    const { log } = this.#raft
    return this.#changedAt <= log.applied && log.pendingSnapshot === undefined
  }

  /**
   * Rule `fresh-entry`: a removed third member may have the whole log without knowing that it was removed. With the vote
   * of one member it could then win the term that the other claims. An entry that it lacks keeps it from winning.
   */
  #isSettledLeader(): boolean {
    const { freshIndex } = this.#now()
    return this.#isSettled() && freshIndex !== undefined && this.#raft.log.committed >= freshIndex
  }

  #hasPartnerTicket(): boolean {
    const { note } = this.#now()
    return typeof note === 'object' && note.id === this.#ticket?.id
  }

  /** Holds also while this member's own requests fail. */
  #couldPartnerClaim(): boolean {
    const { note } = this.#now()
    const { seen } = this.#requests
    if (this.#raft.isAlone || !this.#hasPartnerTicket() || typeof note !== 'object' || note.nonce === 0) return false
    if (seen === undefined) return true
    const { record } = seen
    return record?.id === note.id && (record.holder === 'free' || record.holder === this.#partner())
  }

  #seesOtherVersion(): boolean {
    const { note, isLeader } = this.#now()
    return !isLeader && typeof note === 'object' && note.nonce !== this.#requests.seen?.record?.nonce
  }

  // --- State ---

  /** Nonce of the record as this node has last seen it; 0 if it has seen none, or cannot look now. */
  #nonce(): number {
    const { failures, seen } = this.#requests
    return failures > 0 ? 0 : (seen?.record?.nonce ?? 0)
  }

  #partner(): MemberId {
    return partnerOf(this.#raft.members, this.#raft.id)
  }

  #now(): Tenure {
    const { term, role } = this.#raft
    const isLeader = role === 'leader'
    if (this.#tenure.term !== term || this.#tenure.isLeader !== isLeader) this.#tenure = { term, isLeader }
    return this.#tenure
  }

  /** Whether this node's leader commits alone, be it this node or its partner. */
  get isLeaderAlone(): boolean {
    const { note, isLeader } = this.#now()
    return isLeader ? this.#raft.isAlone : this.#raft.leader !== NO_MEMBER && typeof note === 'object' && note.isSingle
  }

  get status(): WitnessStatus {
    const hasTicket = this.#ticket !== undefined
    const { failures, seen } = this.#requests
    const hasRecord = hasTicket && seen?.record?.id === this.#ticket?.id
    return { state: this.#state(), partner: this.#partner(), isFailing: failures > 0, hasTicket, hasRecord }
  }

  #state(): WitnessState {
    const { id, isAlone } = this.#raft
    const { note, offer, isLeader } = this.#now()
    const { seen, failures, isInDoubt } = this.#requests
    const record = seen?.record
    if (this.#partner() === NO_MEMBER) return 'resting'
    if (isAlone) return 'alone'
    if (note === 'none') return 'partner lacks witness'
    if (this.isLeaderAlone) return 'held by partner'
    if (failures > 0) return 'requests fail'
    if (this.#isOfOtherCluster(record)) return 'other cluster'
    const isOther =
      offer?.id !== record?.id || (this.#ticket === undefined && this.#seesOtherVersion() && note?.nonce !== 0)
    if (!isLeader && offer !== undefined && isOther) return 'other record'
    if (record?.holder === this.#partner()) return 'held by partner'
    if (record === undefined || record.id !== this.#ticket?.id) return 'no ticket'
    if (this.#isOldLog(record)) return 'old log'
    if (isLeader && !this.#hasPartnerTicket()) return 'partner lacks ticket'
    // The claim may have landed already, and then the partner could not go on.
    if (isClaim(this.#requests.pending)) return 'not released'
    if (record.holder === 'free' && !isInDoubt) return 'protected'
    return record.holder === id ? 'not released' : 'no ticket'
  }
}

const isClaim = (pending: Pending | undefined): pending is Pending & { readonly purpose: ClaimCause } =>
  pending?.request.kind === 'swap' && !['create', 'release', 'rewrite'].includes(pending.purpose)
