import t from 'tap'
import { type MemberId, NO_MEMBER, term } from '../../base/index.ts'
import { type MemberRecord, errors, raftpb } from '../../proto/index.ts'
import { type ConfChangeOutcome, ConfigProposals } from './config-proposals.ts'
import { HandClock } from '#support/env.ts'
import { matches } from '#support/match.ts'

const MEMBERS: readonly MemberRecord[] = [
  { id: 7n as MemberId, peerUrls: [], isLearner: false, name: '', clientUrls: [] },
]

const setup = () => {
  const clock = new HandClock()
  const path = { open: true, takes: true, isSaving: false, term: term(1) }
  const sent: raftpb.ConfChange[] = []
  let id = 0n
  const proposals = new ConfigProposals({
    clock,
    ids: { next: () => ++id },
    timeoutMs: 7000,
    leadership: {
      get leader() {
        return path.open ? (7n as MemberId) : NO_MEMBER
      },
    },
    driver: {
      node: { endsClaim: () => false },
      get isSavingConfChange() {
        return path.isSaving
      },
      proposeConfChange: (change) => {
        if (path.takes) sent.push(change)
        return path.takes ? path.term : undefined
      },
    },
    causes: { of: (startedMs, taken) => (taken && startedMs >= 0 ? errors.timeout : errors.deadlineExceeded) },
  })
  clock.every(100, () => proposals.tick(clock.monotonicMs()))
  /** Collects the outcomes that have arrived so far. */
  const submit = (): ConfChangeOutcome[] => {
    const outcomes: ConfChangeOutcome[] = []
    void proposals.submit(new raftpb.ConfChange()).then((outcome) => outcomes.push(outcome))
    return outcomes
  }
  const accepted = { kind: 'accepted', member: 7n as MemberId } as const
  return { clock, path, sent, proposals, submit, accepted }
}

t.test('a change is answered once consensus knows that it is applied, not before', async (t) => {
  const { clock, sent, proposals, submit, accepted } = setup()
  const outcomes = submit()
  t.equal(sent[0]?.id, 1n)
  proposals.onDecided(sent[0]!, accepted, MEMBERS)
  await clock.settle()
  t.same(outcomes, [])
  proposals.onAdvanced()
  await clock.settle()
  t.same(outcomes, [{ kind: 'ok', members: MEMBERS }])
  proposals.onDecided(sent[0]!, accepted, MEMBERS)
  proposals.onAdvanced()
  t.equal(proposals.count, 0)
})

t.test('reports a change that apply rejected, and ignores changes of other members', async (t) => {
  const { clock, sent, proposals, submit, accepted } = setup()
  const outcomes = submit()
  const foreign = new raftpb.ConfChange()
  foreign.id = 99n
  proposals.onDecided(foreign, accepted, MEMBERS)
  proposals.onDecided(sent[0]!, { kind: 'rejected', member: 7n as MemberId, status: errors.memberExists }, MEMBERS)
  proposals.onAdvanced()
  await clock.settle()
  t.same(outcomes, [{ kind: 'refused', status: errors.memberExists }])
})

t.test('a change that consensus accepted and lost, or replaced, times out with the cause', async (t) => {
  const { clock, submit, sent } = setup()
  const outcomes = submit()
  await clock.advance(6999)
  t.same([outcomes, sent.length], [[], 1], 'never sent twice')
  await clock.advance(100)
  t.same(outcomes, [{ kind: 'refused', status: errors.timeout }])
})

t.test('a repeated change is proposed until it is decided, and its first decision counts', async (t) => {
  const { clock, sent, proposals, accepted } = setup()
  const outcome = proposals.submit(new raftpb.ConfChange(), undefined, true)
  await clock.advance(499)
  t.equal(sent.length, 1)
  await clock.advance(501)
  t.equal(sent.length, 3)
  proposals.onDecided(sent[0]!, accepted, MEMBERS)
  proposals.onDecided(sent[1]!, { kind: 'rejected', member: 7n as MemberId, status: errors.memberNotFound }, MEMBERS)
  await clock.advance(1000)
  proposals.onAdvanced()
  t.same([await outcome, sent.length], [{ kind: 'ok', members: MEMBERS }, 3])
})

t.test('a change is not repeated after a snapshot, which may contain it', async (t) => {
  const { clock, sent, proposals } = setup()
  void proposals.submit(new raftpb.ConfChange(), undefined, true)
  proposals.onInstalled()
  await clock.advance(1000)
  t.equal(sent.length, 1)
})

t.test('a change waits for a leader, and is retried when consensus refuses it', async (t) => {
  const { clock, path, sent, proposals, submit, accepted } = setup()
  path.open = false
  const lost = submit()
  await clock.advance(5000)
  const waiting = submit()
  await clock.advance(2000)
  t.same(lost, [{ kind: 'refused', status: errors.deadlineExceeded }])
  path.open = true
  path.takes = false
  proposals.flush()
  path.takes = true
  await clock.advance(100)
  t.same(
    sent.map(({ id }) => id),
    [2n],
  )
  proposals.onDecided(sent[0]!, accepted, MEMBERS)
  proposals.onAdvanced()
  await clock.settle()
  matches(t, waiting, [{ kind: 'ok' }])
})

t.test('is bounded, and refuses everything after close', async (t) => {
  const { clock, proposals, submit, sent, accepted } = setup()
  const all = Array.from({ length: 1000 }, () => submit())
  const refused = submit()
  await clock.settle()
  t.same(refused, [{ kind: 'refused', status: errors.tooManyRequests }])
  proposals.onDecided(sent[0]!, accepted, MEMBERS)
  proposals.close()
  const late = submit()
  await clock.settle()
  matches(t, all[0], [{ kind: 'ok' }], 'what was applied is not called stopped')
  t.ok(all.slice(1).every(([outcome]) => outcome?.kind === 'refused' && outcome.status === errors.stopped))
  t.same(late, [{ kind: 'refused', status: errors.stopped }])
})

t.test('proposes a change again that was lost with its leader, but none that may be in the log', async (t) => {
  const { clock, path, sent, proposals, submit, accepted } = setup()
  const outcomes = submit()
  proposals.onTermStart(term(1))
  await clock.advance(200)
  t.equal(sent.length, 1)
  proposals.onTermStart(term(2))
  path.term = term(2)
  await clock.advance(200)
  t.equal(sent.length, 2)
  t.equal(sent[1], sent[0])
  proposals.onInstalled()
  proposals.onTermStart(term(3))
  await clock.advance(200)
  t.equal(sent.length, 2, 'the snapshot may hold it')
  proposals.onDecided(sent[0]!, accepted, MEMBERS)
  proposals.onAdvanced()
  await clock.settle()
  t.same(outcomes, [{ kind: 'ok', members: MEMBERS }])
})

t.test('a lost change whose requester has canceled is not proposed again', async (t) => {
  const { sent, proposals } = setup()
  const requester = { canceled: false, reason: errors.notLeader }
  const outcome = proposals.submit(new raftpb.ConfChange(), requester)
  requester.canceled = true
  proposals.onTermStart(term(2))
  proposals.flush()
  t.equal(sent.length, 1)
  t.same(await outcome, { kind: 'refused', status: errors.notLeader })
})

t.test('an applied change waits until its commit is durable, and is not proposed again meanwhile', async (t) => {
  for (const [diskMs, expected] of [
    [1000, { kind: 'ok', members: MEMBERS }],
    [8000, { kind: 'refused', status: errors.timeout }],
  ] as const) {
    const { clock, path, sent, proposals, submit, accepted } = setup()
    const outcomes = submit()
    path.isSaving = true
    proposals.onDecided(sent[0]!, accepted, MEMBERS)
    proposals.onAdvanced()
    proposals.onTermStart(term(2))
    await clock.advance(500)
    t.same(outcomes, [])
    await clock.advance(diskMs)
    path.isSaving = false
    proposals.answer()
    await clock.settle()
    t.same(outcomes, [expected])
    t.equal(sent.length, 1)
  }
})
