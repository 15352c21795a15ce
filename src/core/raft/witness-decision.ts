// Chooses a member's next step with the witness (docs/internals/witness-protocol.md). It is a pure function of the facts
// that witness.ts gathers, and that file carries the step out.
//
// The comments name each rule that safety depends on, as in "Rule `holder`". test/sim/raft-witness-rules.test.ts takes
// each of them out in turn.

import { type ClusterId, type Index, type MemberId, NO_MEMBER, type Term } from '../../base/index.js'
import type { WitnessNote } from './dialect.js'
import type { Role } from './trace.js'
import type { RequestFacts } from './witness-requests.js'
import type { ClaimCause, Ticket, WitnessRecord, WitnessState } from './witness-types.js'

/** Polls after which the leader writes a newer commit index into the record. */
const RENEWAL_POLLS = 2
/**
 * Polls after which any member rewrites the record, as it does at its start. That shows that it may still write, that
 * its partner sees the same object, and that their cluster lives.
 */
const REWRITE_POLLS = 20

export interface WitnessFacts {
  readonly self: MemberId
  readonly clusterId: ClusterId
  readonly isLoneFounder: boolean
  /** NO_MEMBER unless this member is one of two voters. */
  readonly partner: MemberId
  /** Number of voters; 0 if this member is none, or the configuration is joint. */
  readonly voters: number
  readonly role: Role
  readonly term: Term
  readonly hasLeader: boolean
  /** It needs the claim, and could start a term for it. */
  readonly mayCampaign: boolean
  /** Candidate: its vote for itself is durable. */
  readonly hasOwnVote: boolean
  readonly isAlone: boolean

  readonly lastIndex: Index
  readonly stable: Index
  readonly committed: Index
  readonly applied: Index
  /** No configuration change in the log comes after this index. */
  readonly changedAt: Index
  readonly hasPendingSnapshot: boolean
  /** Leader: the partner's durable index. */
  readonly partnerMatch: number

  /** The ticket that is known to be durable. */
  readonly ticket: Ticket | undefined
  /** A ticket may be on the disk. */
  readonly hasStoredTicket: boolean
  readonly tenure: Readonly<Tenure>
  readonly requests: RequestFacts
  /** A heartbeat or its response has come from the partner since the last read. */
  readonly hasHeardSinceRead: boolean

  /** Why this member needs the claim; undefined if it does not, or has it. */
  readonly cause: ClaimCause | undefined
  /** The step `prepare claim` was taken for the present need. */
  readonly isClaimPrepared: boolean
  readonly isPartnerBack: boolean
  readonly isOwnLogStalled: boolean
}

/** What a node knows only for one role in one term. */
export interface Tenure {
  /** The partner's last note. `none`: it runs without a witness. */
  note?: WitnessNote | 'none'
  /** The record for which a ticket may be taken. No change of voters may follow `index`. */
  offer?: { readonly id: number; readonly index: Index } | undefined
  /** Leader: an entry that it has appended under the present voters, so that no former voter has it. */
  freshIndex?: Index | undefined
  /** Leader without a partner: it has seen no record that it must replace. */
  hasRetired?: boolean
}

/** Steps within the node. The next step is chosen at once. */
export type LocalStep =
  'end claim' | 'give up ticket' | 'append fresh entry' | 'prepare claim' | 'drop claim' | 'campaign' | 'retire'
/** Steps that start a request. `renew` writes a newer index, and `rewrite` only a new nonce. */
export type RequestStep = 'read' | 'take ticket' | 'create' | 'claim' | 'release' | 'renew' | 'rewrite'
export type WitnessStep = LocalStep | RequestStep | 'resign' | 'wait'

export function nextStep(facts: WitnessFacts): WitnessStep {
  if (facts.partner === NO_MEMBER) return stepWithoutPartner(facts)
  const { requests } = facts
  const local = localStep(facts)
  if (local !== undefined) return local
  if (!requests.maySend) return 'wait'
  if (!requests.isCurrent) return 'read'
  return change(facts, requests.record) ?? (requests.isPollDue ? 'read' : 'wait')
}

function localStep(facts: WitnessFacts): WitnessStep | undefined {
  const { isAlone, role, tenure, cause } = facts
  if (isAlone && facts.isPartnerBack) return 'end claim'
  // A partner without the witness would elect this member even if it had lost its disk after a claim.
  if (!isAlone && tenure.note === 'none' && (facts.hasStoredTicket || tenure.offer)) return 'give up ticket'
  if (role === 'leader' && facts.isOwnLogStalled && couldPartnerClaim(facts)) return 'resign'
  if (role === 'leader' && tenure.freshIndex === undefined && isSettled(facts)) return 'append fresh entry'
  if (cause === undefined) return facts.isClaimPrepared ? 'drop claim' : undefined
  return facts.isClaimPrepared ? undefined : 'prepare claim'
}

/**
 * The leader of a cluster that is not a pair makes sure, once, that nobody can claim the record. Otherwise a member of
 * an earlier pair would serve beside it: on an old copy of its disk, or because this cluster was restored.
 *
 * A lone founder leaves the record as it is. It may have grown into a pair, lost its disk, and started again with its
 * first flags. The record then belongs to the partner, which has all the data.
 */
function stepWithoutPartner(facts: WitnessFacts): WitnessStep {
  const { role, voters, requests, tenure } = facts
  if (role !== 'leader' || voters === 0 || !isSettled(facts)) return 'wait'
  if (tenure.hasRetired === true || !requests.maySend || facts.isLoneFounder) return 'wait'
  if (!requests.isCurrent) return 'read'
  const { record } = requests
  // A leader of three may have been removed without knowing. The record of the remaining pair is then ahead of its log.
  const isEarlier = record?.clusterId === facts.clusterId && record.index <= facts.applied
  return (record?.holder ?? 'new') !== 'new' && (isEarlier || voters === 1) ? 'create' : 'retire'
}

/** Returns the change of the record or the ticket that is due. */
function change(facts: WitnessFacts, record: WitnessRecord | undefined): WitnessStep | undefined {
  const { role, requests, isAlone } = facts
  if (record !== undefined && facts.cause !== undefined && mayClaim(facts, record)) {
    // After a failed write, the rewrite below must succeed first. With a bucket that refuses writes, the terms of both
    // members would otherwise break up their ordinary elections.
    if (role !== 'candidate' && facts.mayCampaign && !requests.isInDoubt) return 'campaign'
    // Rule `own-vote`: a candidate claims only when its term is durable. Otherwise it could lead that term twice.
    if (role === 'leader' || (role === 'candidate' && facts.hasOwnVote)) return 'claim'
  }
  if (mayTakeTicket(facts, record)) return 'take ticket'
  if (mayCreate(facts, record)) return 'create'
  if (record === undefined) return undefined
  const isOld = durableCommit(facts) > record.index && requests.unwrittenPolls >= RENEWAL_POLLS
  if ((record.holder !== 'free' || isOld) && mayRelease(facts, record))
    return record.holder === 'free' ? 'renew' : 'release'
  if (isAlone && isOld && record.holder === facts.self) return 'renew'
  const isDue =
    record.id === facts.ticket?.id && (record.holder === 'free' || isAlone) && requests.unwrittenPolls >= REWRITE_POLLS
  // An abandoned claim could land at any time, and leave the record held while both members believe it to be free.
  return isDue || requests.isInDoubt ? 'rewrite' : undefined
}

export const durableCommit = ({ committed, stable }: WitnessFacts): Index => Math.min(committed, stable) as Index

// --- Rules ---

function mayClaim(facts: WitnessFacts, record: WitnessRecord): boolean {
  const { ticket, partner, self } = facts
  // Rule `ticket`: the invariant holds only for the record that this member has agreed on with its partner.
  if (ticket?.partner !== partner || ticket.id !== record.id) return false
  // Rule `holder`: the partner may have committed entries alone.
  if (record.holder !== 'free' && record.holder !== self) return false
  return !isOldLog(facts, record)
}

export const isOldLog = ({ term, lastIndex }: WitnessFacts, record: WitnessRecord): boolean =>
  term < record.term || lastIndex < record.index

function mayTakeTicket(facts: WitnessFacts, record: WitnessRecord | undefined): boolean {
  const { offer } = facts.tenure
  if (offer === undefined || offer.id !== record?.id || offer.id === facts.ticket?.id) return false
  if (seesOtherVersion(facts)) return false
  // Rule `current-offer`: a delayed offer may be older than a third voter, with which the leader has committed more.
  return isSettled(facts) && offer.index >= facts.changedAt
}

function mayCreate(facts: WitnessFacts, record: WitnessRecord | undefined): boolean {
  if (!isSettledLeader(facts) || facts.isAlone || isOfOtherCluster(facts, record)) return false
  if (record !== undefined && record.id === facts.ticket?.id && !isOldLog(facts, record)) return false
  // A leader that was deposed without knowing would replace the claim of its successor, and nobody could serve.
  return facts.hasHeardSinceRead && noteOf(facts) !== undefined
}

/**
 * A cluster without a ticket replaces any record, as a restored one must. The first cluster takes it back only when it
 * is not in use, or the two would take turns.
 */
function isOfOtherCluster({ ticket, clusterId, requests }: WitnessFacts, record: WitnessRecord | undefined): boolean {
  if (ticket === undefined || record === undefined || record.clusterId === clusterId) return false
  return requests.unchangedPolls < (record.holder === 'new' ? 1 : 2 * REWRITE_POLLS)
}

function mayRelease(facts: WitnessFacts, record: WitnessRecord): boolean {
  if (!isSettledLeader(facts) || record.id !== facts.ticket?.id) return false
  // Rule `stop-first`: the swap may succeed without this member's knowing, so it must have stopped to act alone.
  if (facts.isAlone) return false
  // Rule `later-term`: this leader has been deposed, and its progress says nothing about the holder's entries.
  if (record.term > facts.term) return false
  // Rule `offer`: without the ticket, a restart could make the partner forget the voters, and lead under earlier ones.
  if (!hasPartnerTicket(facts)) return false
  // Rule `caught-up`: either member may claim next, so both need every committed entry.
  return Math.min(facts.stable, facts.partnerMatch) >= facts.committed
}

/** Rule `settled`: with an unapplied change in its log, a member does not know who the voters are. */
const isSettled = (facts: WitnessFacts): boolean => facts.changedAt <= facts.applied && !facts.hasPendingSnapshot

/**
 * Rule `fresh-entry`: a removed third member may have the whole log without knowing that it was removed. With the vote
 * of one member it could then win the term that the other claims. An entry that it lacks keeps it from winning.
 */
export function isSettledLeader(facts: WitnessFacts): boolean {
  const { freshIndex } = facts.tenure
  return isSettled(facts) && freshIndex !== undefined && facts.committed >= freshIndex
}

const noteOf = ({ tenure: { note } }: WitnessFacts): WitnessNote | undefined => (note === 'none' ? undefined : note)

const hasPartnerTicket = (facts: WitnessFacts): boolean =>
  facts.ticket !== undefined && noteOf(facts)?.id === facts.ticket.id

/** Holds also while this member's own requests fail. */
function couldPartnerClaim(facts: WitnessFacts): boolean {
  const { hasRead, record } = facts.requests
  if (facts.isAlone || !hasPartnerTicket(facts) || noteOf(facts)?.nonce === 0) return false
  return (
    !hasRead || (record?.id === facts.ticket?.id && (record?.holder === 'free' || record?.holder === facts.partner))
  )
}

const seesOtherVersion = (facts: WitnessFacts, note = noteOf(facts)): boolean =>
  facts.role !== 'leader' && note !== undefined && note.nonce !== facts.requests.record?.nonce

// --- State ---

/** Tells whether this member's leader commits alone, be it this member or its partner. */
export const isLeaderAlone = (facts: WitnessFacts): boolean =>
  facts.role === 'leader' ? facts.isAlone : facts.hasLeader && noteOf(facts)?.isSingle === true

export function stateOf(facts: WitnessFacts): WitnessState {
  const { ticket, partner, requests } = facts
  const { note, offer } = facts.tenure
  const { record } = requests
  const isLeader = facts.role === 'leader'
  if (partner === NO_MEMBER) return 'resting'
  if (facts.isAlone) return 'alone'
  if (note === 'none') return 'partner lacks witness'
  if (isLeaderAlone(facts)) return 'held by partner'
  if (requests.isFailing) return 'requests fail'
  if (isOfOtherCluster(facts, record)) return 'other cluster'
  const isOther = offer?.id !== record?.id || (ticket === undefined && seesOtherVersion(facts) && note?.nonce !== 0)
  if (!isLeader && offer !== undefined && isOther) return 'other record'
  if (record?.holder === partner) return 'held by partner'
  if (record === undefined || record.id !== ticket?.id) return 'no ticket'
  if (isOldLog(facts, record)) return 'old log'
  if (isLeader && !hasPartnerTicket(facts)) return 'partner lacks ticket'
  // The claim may have landed already, and then the partner could not go on.
  if (requests.isClaiming) return 'not released'
  if (record.holder === 'free' && !requests.isInDoubt) return 'protected'
  return record.holder === facts.self ? 'not released' : 'no ticket'
}
