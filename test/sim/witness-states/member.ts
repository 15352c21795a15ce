// A member in the exhaustive check of the witness. The real `nextStep` chooses its steps. This file stands for
// witness.ts, witness-requests.ts and witness-ticket.ts, whose private state cannot be copied, and follows them by name.

import { EARLIER_HISTORY, type Index, type MemberId, NO_MEMBER, type Term, clusterId } from '#src/base/index.ts'
import type { RecordRead, Ticket, WitnessRecord, WitnessRequest, WitnessResponse } from '#src/core/raft/index.ts'
import type * as Rules from '#src/core/raft/witness-decision.ts'
import type { StartCheck, Tenure, WitnessFacts, WitnessStep } from '#src/core/raft/witness-decision.ts'

export type Decision = typeof Rules

/** A and B are the pair. C is a third voter, without a witness. */
export type Name = 'A' | 'B' | 'C'
export const IDS = { A: 1n, B: 2n, C: 3n } as Readonly<Record<Name, MemberId>>

/** A candidate's claim that fails would otherwise be followed by terms without end. */
const TERM_MAX = 3

export interface Entry {
  readonly term: number
  /** The number of voters from here on, if the entry changes it. */
  readonly voters?: 2 | 3
}

/** Only a fresh copy is changed, and only its own fields and those of `tenure`. */
export interface Member {
  readonly name: Name
  /** Traits: its disk syncs in an event of its own; it runs 0.12.0, which knows no marks; the store that it uses. */
  readonly hasSlowDisk: boolean
  readonly isOld: boolean
  bucket: 0 | 1

  role: 'follower' | 'candidate' | 'leader'
  term: number
  syncedTerm: number
  log: readonly Entry[]
  stable: number
  committed: number
  applied: number
  voters: 2 | 3
  match: Readonly<Record<Name, number>>
  isAlone: boolean

  ticket: Ticket | undefined
  tenure: Tenure
  startCheck: StartCheck
  isClaimPrepared: boolean

  /** The pending request, and its response while that travels. */
  pending: { readonly request: WitnessRequest; readonly step: WitnessStep } | undefined
  response: WitnessResponse | undefined
  seen: RecordRead | undefined
  isStale: boolean
  doubtfulTag: string | undefined
  /** Counts the numbers that it has drawn, so that none repeats. */
  draws: number

  /** Timers. Each may run out at any moment, since safety must not depend on a clock. */
  suspects: boolean
  isPartnerBack: boolean
  isPollDue: boolean
  isWriteDue: boolean
  isStartOverdue: boolean
}

const newTenure = (): Tenure => ({
  offer: undefined,
  freshIndex: undefined,
  freshMark: undefined,
  claimIndex: undefined,
  claim: undefined,
  hasRetired: false,
})

/** The state that a restart loses. */
const atStart = () =>
  ({
    role: 'follower',
    match: { A: 0, B: 0, C: 0 },
    isAlone: false,
    tenure: newTenure(),
    isClaimPrepared: false,
    pending: undefined,
    response: undefined,
    seen: undefined,
    isStale: true,
    doubtfulTag: undefined,
    suspects: false,
    isPartnerBack: false,
    isPollDue: false,
    isWriteDue: true,
    isStartOverdue: false,
  }) as const

export const newMember = (name: Name, traits: Pick<Member, 'hasSlowDisk' | 'isOld' | 'voters'>): Member => ({
  name,
  ...traits,
  ...atStart(),
  bucket: 0,
  ticket: undefined,
  startCheck: 'passed',
  term: 0,
  syncedTerm: 0,
  log: [],
  stable: 0,
  committed: 0,
  applied: 0,
  draws: 0,
})

export function restart(m: Member): void {
  Object.assign(m, atStart(), { term: m.syncedTerm, log: m.log.slice(0, m.stable) })
  m.startCheck = m.ticket === undefined ? 'passed' : 'waiting'
}

// --- Raft ---

export const lastTermOf = ({ log }: Member): number => log.at(-1)?.term ?? 0
export const changedAt = ({ log }: Member): number => log.findLastIndex(({ voters }) => voters !== undefined) + 1
export const votersOf = ({ voters }: Member): readonly Name[] => (voters === 2 ? ['A', 'B'] : ['A', 'B', 'C'])
export const mayCampaign = (m: Member): boolean =>
  m.role !== 'leader' && m.term < TERM_MAX && m.applied === m.committed && votersOf(m).includes(m.name)

export function become(m: Member, role: Member['role'], term: number): void {
  if (term !== m.term || (role === 'leader') !== (m.role === 'leader')) m.tenure = newTenure()
  Object.assign(m, { role, term, isAlone: false, match: { A: 0, B: 0, C: 0 } })
  if (role === 'leader') append(m)
}

export function append(m: Member, voters?: 2 | 3): Index {
  m.log = [...m.log, { term: m.term, ...(voters && { voters }) }]
  if (voters !== undefined) erase(m)
  return m.log.length as Index
}

export function sync(m: Member): void {
  m.stable = m.log.length
  m.syncedTerm = m.term
}

/** Commits what a quorum has, and applies it up to the next change of voters. That takes an event of its own. */
function commit(m: Member): void {
  if (!m.hasSlowDisk) sync(m)
  if (m.role === 'leader') {
    const indexes = votersOf(m).map((name) => (name === m.name ? m.stable : m.match[name]))
    const reached = m.isAlone ? m.stable : indexes.sort((a, b) => b - a)[1]!
    if (reached > m.committed && m.log[reached - 1]!.term === m.term) m.committed = reached
  }
  while (m.applied < m.committed && m.log[m.applied]!.voters === undefined) m.applied++
}

export function applyChange(m: Member): void {
  m.voters = m.log[m.applied++]!.voters!
  Object.assign(m.tenure, { freshIndex: undefined, hasRetired: false })
  if (m.voters === 2) return
  m.isStale = true
  if (m.ticket !== undefined && m.applied > m.ticket.index) erase(m)
}

export function erase(m: Member): void {
  m.ticket = m.tenure.claim = undefined
  m.isAlone = false
  if (m.pending?.step !== 'read') end(m)
}

// --- The witness ---

const partnerOf = ({ name, voters }: Member): MemberId => (voters === 3 ? NO_MEMBER : name === 'A' ? IDS.B : IDS.A)

export function factsOf(m: Member): WitnessFacts {
  const cause = m.suspects && !m.isAlone && m.voters === 2 ? 'silent' : undefined
  // The partner seems to know this member's version of the record. That too only lifts a restriction.
  const note = m.tenure.note === 'none' ? undefined : m.tenure.note
  return {
    self: IDS[m.name],
    clusterId: clusterId(1n),
    owner: EARLIER_HISTORY,
    partner: partnerOf(m),
    voters: m.voters,
    role: m.role,
    term: m.term as Term,
    hasLeader: m.role === 'leader' || m.tenure.note !== undefined,
    mayCampaign: cause !== undefined && mayCampaign(m),
    hasOwnVote: m.role === 'candidate' && m.syncedTerm === m.term,
    isAlone: m.isAlone,
    lastIndex: m.log.length as Index,
    lastTerm: lastTermOf(m) as Term,
    hasCommittedInTerm: m.log[m.committed - 1]?.term === m.term,
    stable: m.stable as Index,
    committed: m.committed as Index,
    applied: m.applied as Index,
    changedAt: changedAt(m) as Index,
    hasPendingSnapshot: false,
    partnerMatch: m.match[m.name === 'A' ? 'B' : 'A'],
    ticket: m.ticket,
    hasStoredTicket: m.ticket !== undefined,
    tenure: note === undefined ? m.tenure : { ...m.tenure, note: { ...note, nonce: m.seen?.record?.nonce ?? 0 } },
    // It only holds back a step, so this allows more than the product does.
    hasHeardSinceRead: true,
    differingPolls: 0,
    startCheck: m.startCheck,
    cause,
    isClaimPrepared: m.isClaimPrepared,
    isPartnerBack: m.isPartnerBack,
    isOwnLogStalled: false,
    requests: {
      hasRead: m.seen !== undefined,
      record: m.seen?.record,
      marks: m.seen?.marks,
      isCurrent: m.seen !== undefined && !m.isStale,
      isInDoubt: m.doubtfulTag !== undefined,
      isClaiming: m.pending?.step === 'claim',
      maySend: m.pending === undefined,
      isPollDue: m.isPollDue,
      unwrittenPolls: m.isWriteDue ? Infinity : 0,
      runningPolls: m.isStartOverdue ? Infinity : 0,
      // These only cause pauses and reports, or concern the record of another cluster.
      isFailing: false,
      failedSwaps: 0,
      unreadPolls: 0,
      soundPolls: Infinity,
      ageMs: 0,
      changes: 0,
    },
  }
}

/** Takes the steps that are due, after any event. */
export function advance(m: Member, rules: Decision): void {
  for (let steps = 0; steps < 32; steps++) {
    commit(m)
    const step = m.name === 'C' ? 'wait' : rules.nextStep(factsOf(m))
    if (step === 'wait') return void (m.isPartnerBack = false)
    take(m, step, rules)
  }
  throw new Error(`${m.name} takes steps without end`)
}

function take(m: Member, step: Exclude<WitnessStep, 'wait'>, rules: Decision): unknown {
  const facts = factsOf(m)
  const { self, partner, term } = facts
  const { tenure } = m
  const { marks } = facts.requests
  const [record, index] = [facts.requests.record!, rules.durableCommit(facts)]
  const send = (request: WitnessRequest) => (m.pending = { request, step })
  const draw = (): number => Number(self) * 100 + ++m.draws
  const swap = (next: Omit<WitnessRecord, 'nonce' | 'owner'>) =>
    send({ kind: 'swap', tag: m.seen!.tag, record: { ...next, owner: EARLIER_HISTORY, nonce: draw() } })
  switch (step) {
    case 'stand aside':
      become(m, 'follower', m.term)
      return (m.startCheck = 'waiting')
    case 'take part':
      return (m.startCheck = 'overdue')
    case 'pass check':
      m.isStartOverdue = false
      return (m.startCheck = 'passed')
    case 'lose claim':
    case 'end claim':
      return (m.isAlone = false)
    case 'append fresh entry':
      return Object.assign(tenure, { freshIndex: append(m), freshMark: rules.markOf(marks, partner) })
    case 'append claim entry':
      return (tenure.claimIndex = append(m))
    case 'prepare claim':
      m.isClaimPrepared = m.isStale = true
      if (m.role === 'leader' && (m.pending?.step === 'renew' || m.pending?.step === 'rewrite')) end(m)
      return tenure.claimIndex! <= m.committed && (tenure.claimIndex = undefined)
    case 'drop claim':
      return (m.isClaimPrepared = false)
    case 'confirm claim':
      return onClaimed(m)
    case 'abandon claim':
      return (tenure.claim = undefined)
    case 'campaign':
      return become(m, 'candidate', m.term + 1)
    case 'retire':
      return (tenure.hasRetired = true)
    case 'read':
      m.isStale = false
      return send({ kind: 'read', members: partner === NO_MEMBER ? [] : [IDS.A, IDS.B] })
    case 'take ticket':
      return send({ kind: 'save', ticket: { id: record.id, partner, index: facts.applied } })
    case 'create':
      return swap({ clusterId: facts.clusterId, id: draw(), term, holder: 'new', index })
    case 'claim': {
      const claim = { ...record, term, holder: self, index: tenure.claimIndex ?? record.index }
      return swap({ ...claim, marks: rules.marksOfClaim(facts) })
    }
    case 'mark': {
      const member = rules.memberToMark(facts)!
      // The shell draws the content. Here it travels with the request.
      const request = { kind: 'mark', tag: rules.markOf(marks, member), member, content: draw() } as const
      return send(request)
    }
    case 'release':
      return swap({ ...record, term, holder: 'free', index, marks })
    case 'renew':
      return swap({ ...record, term, index, marks: record.holder === 'free' ? marks : record.marks })
    case 'rewrite':
      return swap(record)
    case 'distrust copy':
    case 'give up ticket':
    case 'resign':
      throw new Error(`no fact of the model leads to the step ${step}`)
  }
}

/** Ends the pending request. Without `response`, it is given up. */
function end(m: Member, response?: WitnessResponse): void {
  const request = m.pending?.request
  m.pending = m.response = undefined
  if (request === undefined || request.kind === 'save') return
  m.isStale ||= typeof response !== 'object'
  if (request.kind !== 'swap') return
  m.doubtfulTag = response === 'done' ? undefined : (request.tag ?? '')
  m.isWriteDue = false
  if (response === 'done') m.seen = { tag: undefined, record: request.record, ageMs: 0, marks: m.seen?.marks }
}

export function onResponse(m: Member, response: WitnessResponse, rules: Decision): void {
  const { request, step } = m.pending!
  const { tenure } = m
  end(m, response)
  if (typeof response === 'object') {
    const { record, tag = '' } = response
    if (tag !== m.doubtfulTag) m.doubtfulTag = undefined
    Object.assign(m, { seen: response, isPollDue: false })
    const isOwn = record !== undefined && record.id === m.ticket?.id
    if (isOwn && !m.isAlone && rules.isOldLog(factsOf(m), record)) tenure.freshIndex = undefined
  } else if (request.kind === 'mark') {
    tenure.claim = response === 'done' ? tenure.claim && { ...tenure.claim, isMarked: true } : undefined
  } else if (response === 'done' && request.kind === 'save') m.ticket = request.ticket
  else if (response === 'done' && request.kind === 'swap') {
    const { id, index, term, marks } = request.record
    if (term !== m.term || m.role === 'follower') return
    if (step === 'create') tenure.offer = { id, index }
    if (step !== 'claim') return
    if (marks === undefined) onClaimed(m)
    else tenure.claim = { cause: 'silent', isMarked: false }
  }
}

function onClaimed(m: Member): void {
  m.tenure.claim = undefined
  if (m.role === 'candidate') become(m, 'leader', m.term)
  m.isAlone = true
  m.suspects = false
}

/** Returns the ID of the record that its heartbeats or their responses name, or 0. */
export function shownTicket(m: Member, rules: Decision): number {
  const isShown = m.voters === 2 && (m.role !== 'leader' || rules.isSettledLeader(factsOf(m)))
  return isShown ? (m.ticket?.id ?? 0) : 0
}

/** Takes the note of a heartbeat from the other one of A and B, or of its response. */
export function onNote(m: Member, id: number, commit: number): void {
  if (m.voters !== 2) return
  m.tenure.note = { id, nonce: 0, isSingle: false }
  if (m.role === 'leader' || id === 0 || (m.tenure.offer?.id === id && m.tenure.offer.index >= changedAt(m))) return
  // In the product each new nonce causes a read. Here a new record does, and the timer stands for the others.
  m.isStale ||= id !== m.seen?.record?.id
  m.tenure.offer = { id, index: commit as Index }
}
