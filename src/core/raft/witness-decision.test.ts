import t from 'tap'
import { EARLIER_HISTORY, NO_MEMBER, clusterId, memberId } from '../../base/index.ts'
import { Message, MessageType } from './pb.ts'
import { ABANDONED_MS, type WitnessFacts, hearsWhileAside, mayServe, nextStep, stateOf } from './witness-decision.ts'
import { RequestTracker } from './witness-requests.ts'
import type { WitnessRecord } from './witness-types.ts'

const [SELF, PARTNER] = [memberId(1n), memberId(2n)]
const OWNER = '9-00000000000000aa'
const RECORD = { clusterId: clusterId(1n), owner: OWNER, id: 7, term: 3, holder: 'free', index: 10, nonce: 5 }
const NOTE = { id: 7, nonce: 5, isSingle: false }

/** `record`, `requests` and `tenure` are merged. A `record` of null is missing. */
interface Change extends Record<string, unknown> {
  readonly record?: object | null
  readonly requests?: object
  readonly tenure?: object
}

/** Returns the facts of the leader of an idle, protected pair, with changes. */
function factsWith(...changes: readonly Change[]): WitnessFacts {
  const merged = (key: string): object => Object.assign({}, ...changes.map((change) => change[key])) as object
  const record = changes.some((change) => change.record === null) ? undefined : { ...RECORD, ...merged('record') }
  return {
    self: SELF,
    partner: PARTNER,
    clusterId: RECORD.clusterId,
    owner: OWNER,
    voters: 2,
    role: 'leader',
    term: 3,
    hasLeader: true,
    mayCampaign: false,
    hasOwnVote: false,
    isAlone: false,
    lastIndex: 10,
    lastTerm: 3,
    stable: 10,
    committed: 10,
    applied: 10,
    changedAt: 2,
    partnerMatch: 10,
    hasCommittedInTerm: true,
    hasPendingSnapshot: false,
    hasHeardSinceRead: true,
    differingPolls: 0,
    startCheck: 'passed',
    ticket: { id: 7, partner: PARTNER, index: 4 },
    hasStoredTicket: true,
    cause: undefined,
    isClaimPrepared: false,
    isPartnerBack: false,
    isOwnLogStalled: false,
    ...(Object.assign({}, ...changes) as object),
    tenure: { note: NOTE, freshIndex: 4, ...merged('tenure') },
    requests: {
      hasRead: true,
      record,
      isCurrent: true,
      maySend: true,
      isPollDue: false,
      ageMs: 0,
      changes: 0,
      isFailing: false,
      failedSwaps: 0,
      isInDoubt: false,
      isClaiming: false,
      unwrittenPolls: 0,
      unreadPolls: 0,
      soundPolls: Infinity,
      runningPolls: 100,
      ...merged('requests'),
    },
  } as unknown as WitnessFacts
}

const FOLLOWER = { role: 'follower', tenure: { freshIndex: undefined } }
const NEEDY = { cause: 'gone', isClaimPrepared: true }
const CLAIMING = { ...NEEDY, lastIndex: 11, stable: 11, tenure: { claimIndex: 11 } }
const ALONE = { isAlone: true, record: { holder: SELF } }
const OLD_DOUBT = { requests: { isFailing: true, isInDoubt: true, failedSwaps: 1, soundPolls: 2 } }
const UNCREATED = { ...OLD_DOUBT, record: null, ticket: undefined }
const UNCREATED_OVER = { ...OLD_DOUBT, hasHeardSinceRead: false }
const RECOVERED = { requests: { soundPolls: 1 } }
const WRITTEN = { lastIndex: 12, stable: 12, committed: 12, applied: 12, partnerMatch: 12 }
const NO_TICKET = { ticket: undefined, hasStoredTicket: false }
const FOREIGN = { record: { id: 8, owner: '9-00000000000000bb' } }
const ABANDONED = { requests: { ageMs: ABANDONED_MS } }
const UNSERVED = { ...NO_TICKET, owner: undefined }
const UNREAD = { record: null, requests: { hasRead: false, isCurrent: false, runningPolls: 0 } }
const STARTING = { ...FOLLOWER, hasLeader: false, startCheck: 'waiting' }
const THREE = { ...NO_TICKET, partner: NO_MEMBER, voters: 3 }
const after = (unwrittenPolls: number): Change => ({ requests: { unwrittenPolls } })

const ROWS: Record<string, readonly [step: string, state: string, ...Change[]]> = {
  'an idle pair': ['wait', 'protected'],
  'a poll is due': ['read', 'protected', { requests: { isPollDue: true } }],
  'a request is on its way': ['wait', 'protected', { requests: { isPollDue: true, maySend: false } }],
  'the log has just moved': ['wait', 'protected', WRITTEN, after(0.1)],
  'the log has moved seconds ago': ['renew', 'protected', WRITTEN, after(0.2)],
  'so has that of a holder': ['renew', 'alone', WRITTEN, ALONE, after(0.2)],
  'an idle leader after a minute': ['rewrite', 'protected', after(2)],
  'an idle holder after a minute': ['rewrite', 'alone', ALONE, after(2)],
  'an idle follower after a minute': ['wait', 'protected', FOLLOWER, after(2)],
  'a follower at its start': ['rewrite', 'protected', FOLLOWER, after(Infinity)],
  'a stale member keeps nothing alive': [
    'wait',
    'held by partner',
    FOLLOWER,
    after(99),
    { record: { holder: PARTNER } },
  ],
  'a swap is in doubt': ['rewrite', 'no ticket', { requests: { isInDoubt: true } }],

  'a new leader': ['append fresh entry', 'protected', { tenure: { freshIndex: undefined } }],
  'no record': ['create', 'no ticket', { record: null }],
  'no record, and a silent partner': ['wait', 'no ticket', { record: null, hasHeardSinceRead: false }],
  'an offer': ['take ticket', 'no ticket', FOLLOWER, NO_TICKET, { tenure: { offer: { id: 7, index: 4 } } }],
  'an old offer': ['wait', 'no ticket', FOLLOWER, NO_TICKET, { tenure: { offer: { id: 7, index: 1 } } }],
  'an offer of another record': ['wait', 'other record', FOLLOWER, { tenure: { offer: { id: 8, index: 4 } } }],
  'both have tickets': ['release', 'no ticket', { record: { holder: 'new' } }],
  'only the leader has one': [
    'wait',
    'partner lacks ticket',
    { record: { holder: 'new' }, tenure: { note: { id: 0 } } },
  ],
  'the partner has no witness': ['give up ticket', 'partner lacks witness', { tenure: { note: 'none' } }],
  'the leader has just seen another version': ['wait', 'protected', FOLLOWER, { differingPolls: 0.3 }],
  'it has for 10 s': ['distrust copy', 'protected', FOLLOWER, { differingPolls: 0.4 }],
  'the same without a ticket': ['wait', 'no ticket', FOLLOWER, NO_TICKET, { differingPolls: 0.4 }],

  'the partner is gone': ['prepare claim', 'protected', { cause: 'gone' }],
  'it is back in time': ['drop claim', 'protected', { isClaimPrepared: true }],
  'a leader needs the claim': ['append claim entry', 'protected', NEEDY],
  'it has not read since': ['read', 'protected', CLAIMING, { requests: { isCurrent: false } }],
  'its entry is not synced': ['wait', 'protected', CLAIMING, { stable: 10 }, after(99)],
  'it has read and synced': ['claim', 'protected', CLAIMING],
  'its claim is on its way': ['wait', 'not released', CLAIMING, { requests: { maySend: false, isClaiming: true } }],
  'a follower needs the claim': ['campaign', 'protected', FOLLOWER, NEEDY, { mayCampaign: true }],
  'its last write is in doubt': [
    'rewrite',
    'no ticket',
    FOLLOWER,
    NEEDY,
    { mayCampaign: true, requests: { isInDoubt: true } },
  ],
  'its vote is not synced': ['wait', 'protected', FOLLOWER, NEEDY, { role: 'candidate' }],
  'its vote is synced': ['claim', 'protected', FOLLOWER, NEEDY, { role: 'candidate', hasOwnVote: true }],
  'the partner holds the record': [
    'wait',
    'held by partner',
    FOLLOWER,
    NEEDY,
    { mayCampaign: true, record: { holder: PARTNER } },
  ],
  'a leader with a stalled log': ['resign', 'protected', { isOwnLogStalled: true }],
  'its partner could not claim': ['release', 'not released', { isOwnLogStalled: true, record: { holder: SELF } }],

  'the partner has caught up': ['end claim', 'alone', ALONE, { isPartnerBack: true }],
  'it has not quite': ['wait', 'not released', { record: { holder: SELF }, partnerMatch: 9 }],
  'the partner was forced': ['lose claim', 'alone', ALONE, { record: { id: 8, holder: 'new' } }],
  'a clone has claimed': ['lose claim', 'alone', ALONE, { record: { term: 4 } }],
  'another cluster has taken the record of a holder': ['wait', 'alone', ALONE, FOREIGN],

  'a start with a ticket': ['read', 'no ticket', STARTING, UNREAD],
  'the bucket stays silent': ['take part', 'no ticket', STARTING, UNREAD, { requests: { runningPolls: 0.2 } }],
  'the log reaches the record': ['pass check', 'protected', STARTING],
  'the log is shorter': ['wait', 'lost entries', STARTING, NEEDY, { mayCampaign: true, lastIndex: 9 }, after(Infinity)],
  'the log is long, but of an earlier term': ['wait', 'lost entries', STARTING, { lastIndex: 20, lastTerm: 2 }],
  'a holder has an earlier term': ['wait', 'lost entries', STARTING, { record: { holder: SELF, term: 4 } }],
  'a holder has no entry of its term yet': [
    'pass check',
    'not released',
    STARTING,
    { term: 4, record: { holder: SELF, term: 4 } },
  ],
  'a stale member is shorter': [
    'pass check',
    'held by partner',
    STARTING,
    { lastIndex: 9, record: { holder: PARTNER } },
  ],
  'the first read comes late': ['stand aside', 'lost entries', { startCheck: 'overdue', lastIndex: 9 }],
  'a running leader is behind a clone': ['create', 'old log', { record: { index: 20 } }],

  'another cluster lives': [
    'wait',
    'other cluster',
    FOREIGN,
    { requests: { ageMs: ABANDONED_MS - 1, isInDoubt: true } },
  ],
  'so does one with another ID': ['wait', 'other cluster', { record: { id: 8, clusterId: clusterId(2n) } }],
  'so does one of 0.11.0': ['wait', 'other cluster', { record: { id: 8, owner: undefined } }],
  'it is gone': ['create', 'other cluster', FOREIGN, ABANDONED],
  'the store has just failed': ['wait', 'other cluster', FOREIGN, ABANDONED, { requests: { soundPolls: 0.5 } }],
  'so has the attempt to take it': [
    'create',
    'other cluster',
    FOREIGN,
    ABANDONED,
    { requests: { soundPolls: 0, isInDoubt: true } },
  ],
  'so have four attempts': [
    'wait',
    'other cluster',
    FOREIGN,
    ABANDONED,
    { requests: { soundPolls: 0, isInDoubt: true, failedSwaps: 4 } },
  ],
  '0.11.0 has stored the record, without an owner': ['wait', 'protected', { record: { owner: undefined } }],
  'a pair from 0.11.0 has lost its tickets': [
    'create',
    'no ticket',
    NO_TICKET,
    { owner: EARLIER_HISTORY, record: { owner: undefined } },
  ],

  'a new cluster beside a pair': ['wait', 'waits for other cluster', UNSERVED],
  'a new cluster after a pair': ['create', 'waits for other cluster', UNSERVED, ABANDONED],
  'its follower': ['wait', 'waits for other cluster', UNSERVED, ABANDONED, FOLLOWER],
  'its leader has entries to apply': ['wait', 'no ticket', UNSERVED, ABANDONED, { applied: 9 }],
  'an emptied member without a leader': ['wait', 'no ticket', UNSERVED, ABANDONED, FOLLOWER, { hasLeader: false }],

  'a create has just failed': ['create', 'requests fail', UNCREATED, { requests: { soundPolls: 0 } }],
  'its partner has been away since': ['wait', 'no ticket', UNCREATED, { hasHeardSinceRead: false }],
  'the same, beside an abandoned record': ['wait', 'other cluster', UNCREATED_OVER, FOREIGN, ABANDONED],
  'the next attempt to take that is due': ['wait', 'requests fail', UNCREATED_OVER, FOREIGN, ABANDONED, RECOVERED],
  'a doubt about its own record is old': ['rewrite', 'requests fail', OLD_DOUBT],
  'an old failure without a doubt': ['create', 'requests fail', UNCREATED, { requests: { isInDoubt: false } }],

  'three voters that were a pair': ['create', 'resting', THREE],
  'their leader was removed unawares': ['retire', 'resting', THREE, { record: { index: 11 } }],
  'three voters find a young record of another cluster': ['wait', 'resting', THREE, FOREIGN],
  'it changes': ['retire', 'resting', THREE, FOREIGN, { requests: { changes: 1 } }],
  'it grows old': ['create', 'resting', THREE, FOREIGN, ABANDONED],
}

t.test('the next step and the state', async (t) => {
  for (const [name, [step, state, ...changes]] of Object.entries(ROWS)) {
    const facts = factsWith(...changes)
    t.same([nextStep(facts), stateOf(facts)], [step, state], name)
  }
})

t.test('only a cluster that has never served waits for the record', async (t) => {
  const rows: Record<string, readonly [boolean, ...Change[]]> = {
    'it has served': [true, FOREIGN],
    'before the first read': [false, UNSERVED, UNREAD],
    'the bucket is down': [true, UNSERVED, UNREAD, { requests: { runningPolls: 0.2 } }],
    'no record': [true, UNSERVED, { record: null }],
    'a record that a new cluster has taken': [true, UNSERVED, { record: { holder: 'new', owner: undefined } }],
    'a record that a pair has just created': [false, UNSERVED, { record: { holder: 'new' } }],
    'an abandoned record': [false, UNSERVED, ABANDONED],
    'taking it has failed': [false, UNSERVED, ABANDONED, { requests: { failedSwaps: 5, isCurrent: false } }],
    'and it is unchanged': [true, UNSERVED, ABANDONED, { requests: { failedSwaps: 5 } }],
    'the read that would show that is on its way': [
      false,
      UNSERVED,
      ABANDONED,
      { requests: { failedSwaps: 5, maySend: false } },
    ],
    'it has failed only without a pause': [
      false,
      UNSERVED,
      ABANDONED,
      { requests: { failedSwaps: 4, isInDoubt: true } },
    ],
  }
  for (const [name, [expected, ...changes]] of Object.entries(rows))
    t.equal(mayServe(factsWith(...changes)), expected, name)
})

t.test('a member that stands aside hears only a partner that has the writes of a free record', async (t) => {
  const hears = (holder: unknown, type: number, logTerm = 3, index = 10): boolean =>
    hearsWhileAside({ ...RECORD, holder } as WitnessRecord, Object.assign(new Message(), { type, logTerm, index }))
  for (const type of [MessageType.MsgVote, MessageType.MsgPreVote])
    t.same(
      [hears('free', type), hears('free', type, 2), hears('free', type, 3, 9), hears(SELF, type)],
      [true, false, false, false],
    )
  t.same([hears('free', MessageType.MsgApp, 1, 1), hears(SELF, MessageType.MsgApp)], [true, false])
  t.equal(hears('free', MessageType.MsgTimeoutNow), false)
  t.equal(hearsWhileAside(undefined, new Message()), false)
})

t.test('a swap that was given up stays in doubt until the record changes', async (t) => {
  const record = RECORD as WitnessRecord
  for (const response of [undefined, 'failed'] as const) {
    const tracker = new RequestTracker({
      clusterId: RECORD.clusterId,
      owner: () => OWNER,
      pollTicks: 30,
      timeoutTicks: 2,
    })
    const isInDoubtAfterRead = (tag: string): boolean => {
      tracker.send({ kind: 'read', members: [] }, 'read')
      tracker.end(tracker.pending!, { tag, record, ageMs: 0 })
      return tracker.facts(false).isInDoubt
    }
    tracker.send({ kind: 'swap', tag: 'a', record }, 'gone')
    tracker.end(tracker.pending!, response)
    t.same([isInDoubtAfterRead('a'), isInDoubtAfterRead('a'), isInDoubtAfterRead('b')], [true, true, false])
  }
})
