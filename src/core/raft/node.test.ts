import t from 'tap'
import { index, InvariantViolation, memberId, term } from '../../base/index.ts'
import type { Index, MemberId } from '../../base/index.ts'
import { runSeed, seededRandom } from '#support/base.ts'
import { matches } from '#support/match.ts'
import type { AppendJob, Ready } from './node.ts'
import { RawNode } from './node.ts'
import { ConfState, Entry, EntryType, HardState, Message, MessageType, Snapshot, SnapshotMetadata } from './pb.ts'
import { DEFAULT_LIMITS } from './settings.ts'
import type { RaftConfig, RaftState } from './settings.ts'
import type { RaftEvent } from './trace.ts'

const id = (n: number): MemberId => memberId(BigInt(n))
const bytes = (text: string): Uint8Array => Buffer.from(text)

interface Fixture {
  readonly node: RawNode
  readonly events: RaftEvent[]
}

const config = (own: number, events: RaftEvent[], overrides: Partial<RaftConfig> = {}): RaftConfig => ({
  id: id(own),
  electionTicks: 10,
  heartbeatTicks: 1,
  preVote: false,
  checkQuorum: false,
  ...DEFAULT_LIMITS,
  stepDownOnRemoval: false,
  random: { below: (bound) => bound - 1, uint64: () => 0n },
  snapshotSource: () => undefined,
  tracer: { trace: (event) => events.push(event) },
  ...overrides,
})

const state = (voters: number[], overrides: Partial<RaftState> = {}): RaftState => {
  const confState = new ConfState()
  confState.voters = voters.map(id)
  const hardState = new HardState()
  hardState.term = term(1)
  return {
    hardState,
    compacted: { index: index(0), term: term(0) },
    entries: [],
    applied: index(0),
    confState,
    ...overrides,
  }
}

const start = (voters: number[], overrides: Partial<RaftConfig> = {}, own = 1): Fixture => {
  const events: RaftEvent[] = []
  return { node: new RawNode(config(own, events, overrides), state(voters)), events }
}

/** Marks everything as durable and applied; returns all `Ready` values. */
const settle = (node: RawNode): Ready[] => {
  const all: Ready[] = []
  while (node.hasReady()) {
    const ready = node.ready()
    all.push(ready)
    if (ready.append !== undefined) node.onAppended(ready.append)
    const last = ready.committedEntries.at(-1)
    if (last !== undefined) node.onApplied(last.index)
  }
  return all
}

/** A leader in a cluster of three, in term 2, whose first entry is committed. */
const leader = (overrides: Partial<RaftConfig> = {}): Fixture => {
  const fixture = start([1, 2, 3], overrides)
  fixture.node.campaign()
  settle(fixture.node)
  fixture.node.step(message(MessageType.MsgVoteResp, 2, 2))
  settle(fixture.node)
  for (const peer of [2, 3]) fixture.node.step(message(MessageType.MsgAppResp, peer, 2, { index: index(1) }))
  settle(fixture.node)
  return fixture
}

const message = (type: number, from: number, of: number, fields: Partial<Message> = {}): Message =>
  Object.assign(new Message(), { type, from: id(from), to: id(1), term: term(of) }, fields)

const entry = (at: number, of: number, data = ''): Entry =>
  Object.assign(new Entry(), { index: index(at), term: term(of), data: bytes(data) })

t.test('refuses invalid settings', async (t) => {
  for (const wrong of [
    { id: id(0) },
    { electionTicks: 1 },
    { heartbeatTicks: 0 },
    { heartbeatTicks: 10 },
    { maxInflightMessages: 0 },
    { maxSizePerMessageBytes: -1 },
    { maxCommittedBytesPerReady: 0.5 },
  ]) {
    t.throws(() => start([1], wrong), InvariantViolation)
  }
})

t.test('draws the election timeout from [ET, 2 ET - 1]', async (t) => {
  for (const [drawn, ticks] of [
    [0, 10],
    [9, 19],
  ] as const) {
    const { node } = start([1, 2], { random: { below: () => drawn, uint64: () => 0n } })
    for (let n = 1; n < ticks; n++) node.tick()
    t.equal(node.role, 'follower', `${ticks - 1} ticks`)
    node.tick()
    t.equal(node.role, 'candidate', `${ticks} ticks`)
  }
})

t.test('only entries, term, vote and snapshots need a sync', async (t) => {
  const { node } = leader()
  node.propose([bytes('x')])
  const withEntries = node.ready().append!
  t.ok(withEntries.mustSync)
  node.onAppended(withEntries)
  node.step(message(MessageType.MsgAppResp, 2, 2, { index: index(2) }))
  const commitOnly = node.ready().append!
  t.equal(commitOnly.hardState?.commit, 2)
  t.notOk(commitOnly.mustSync)
  node.step(message(MessageType.MsgVote, 3, 3, { index: index(9), logTerm: term(2) }))
  t.ok(node.ready().append!.mustSync)
})

t.test('append jobs become durable in the order in which they were handed out', async (t) => {
  const { node } = leader()
  const jobs: AppendJob[] = []
  for (const text of ['a', 'b']) {
    node.propose([bytes(text)])
    jobs.push(node.ready().append!)
  }
  t.throws(() => node.onAppended(jobs[1]!), InvariantViolation)
  node.onAppended(jobs[0]!)
  t.throws(() => node.onAppended(jobs[0]!), InvariantViolation, 'and once')
  node.onAppended(jobs[1]!)
})

t.test('hands out nothing twice, and has no Ready without work', async (t) => {
  const { node } = leader()
  t.notOk(node.hasReady())
  node.propose([bytes('a')])
  t.ok(node.hasReady())
  const ready = node.ready()
  t.notOk(node.hasReady())
  t.same(
    ready.messages.map((m) => m.to),
    [2n, 3n],
    'peers in ascending order',
  )
  t.same(
    ready.append?.entries.map((e) => Buffer.from(e.data).toString()),
    ['a'],
  )
  const empty = node.ready()
  t.same([empty.messages, empty.append, empty.committedEntries, empty.readStates], [[], undefined, [], []])
})

t.test('sends a silent follower only a small part of a long log, in small messages', async (t) => {
  const { node } = leader()
  const sent: Message[] = []
  const sentBytes = (): number => sent.reduce((sum, { entries }) => sum + bytesOf(entries), 0)
  const turn = (): void => {
    for (const { messages } of settle(node))
      sent.push(...messages.filter(({ type, to }) => type === MessageType.MsgApp && to === id(3)))
  }
  for (let i = 0; i < 8; i++) {
    node.propose(Array.from({ length: 1024 }, () => new Uint8Array(1024)))
    turn()
  }
  const MIB = 1024 * 1024
  const first = sentBytes()
  t.ok(first >= MIB && first < MIB * 1.5, `${first} bytes`)
  t.ok(sent.every(({ entries }) => bytesOf(entries) <= MIB / 4))
  node.step(message(MessageType.MsgAppResp, 3, 2, { index: sent[0]!.entries.at(-1)!.index }))
  turn()
  t.ok(sentBytes() > first, 'an answer brings the next')
  t.ok(sentBytes() < first + MIB / 2)
})

const bytesOf = (entries: readonly Entry[]): number => entries.reduce((sum, { data }) => sum + data.length, 0)

t.test('many acknowledgements and proposals of one turn cause one round of messages', async (t) => {
  const { node } = leader()
  for (let n = 0; n < 100; n++) node.propose([bytes(`${n}`)])
  for (let n = 0; n < 20; n++) node.readIndex(bytes(`${n}`))
  const { messages } = node.ready()
  t.same(
    messages.map((m) => [m.type, m.to]),
    [
      [MessageType.MsgHeartbeat, 2n],
      [MessageType.MsgHeartbeat, 3n],
      [MessageType.MsgApp, 2n],
      [MessageType.MsgApp, 3n],
    ],
  )
  t.equal(messages[2]!.entries.length, 100)
})

t.test('accepts or drops proposals', async (t) => {
  const { node, events } = start([1, 2, 3])
  t.equal(node.propose([]), 'accepted')
  t.equal(node.propose([bytes('x')]), 'dropped')
  t.equal(node.readIndex(bytes('r')), 'dropped')
  node.campaign()
  t.equal(node.propose([bytes('x')]), 'dropped')
  t.equal(node.readIndex(bytes('r')), 'dropped')

  const led = leader({ maxUncommittedBytes: 10 })
  t.equal(led.node.propose([bytes('0123456789abcdef')]), 'accepted', 'the first one always passes')
  t.equal(led.node.propose([bytes('x')]), 'dropped')
  t.equal(led.node.propose([bytes('')]), 'accepted', 'and empty ones')
  matches(t, led.events.at(-1), { kind: 'proposalDropped', reason: 'uncommitted limit' })
  t.equal(led.node.status().uncommittedBytes, 16)
  t.ok(events.length > 0)
})

t.test('applied entries free their uncommitted bytes', async (t) => {
  const { node } = leader({ maxUncommittedBytes: 10 })
  node.propose([bytes('0123456789')])
  settle(node)
  t.equal(node.propose([bytes('x')]), 'dropped')
  node.step(message(MessageType.MsgAppResp, 2, 2, { index: index(2) }))
  settle(node)
  t.equal(node.status().uncommittedBytes, 0)
  t.equal(node.propose([bytes('x')]), 'accepted')
})

t.test('drops a forwarded proposal whole when one of its changes is malformed', async (t) => {
  const { node, events } = leader()
  const bad = Object.assign(new Entry(), { type: EntryType.EntryConfChange, data: Uint8Array.of(0xff) })
  node.step(message(MessageType.MsgProp, 2, 0, { entries: [entry(0, 0, 'x'), bad] }))
  t.equal(node.status().lastIndex, 1)
  matches(t, events.at(-1), { kind: 'proposalDropped', reason: 'malformed' })
})

t.test('copies forwarded entries before it sets their index: messages are shared', async (t) => {
  const { node } = leader()
  const proposed = Object.freeze(entry(0, 0, 'x'))
  const forwarded = Object.freeze(message(MessageType.MsgProp, 2, 0, { entries: Object.freeze([proposed]) as Entry[] }))
  node.step(forwarded)
  t.equal(node.status().lastIndex, 2)
  t.same([proposed.index, proposed.term], [0, 0])
})

t.test('a follower confirms its own read only in a term that the leader knows', async (t) => {
  const asked = (askedIn: number): number[] => {
    const { node } = leader()
    node.step(message(MessageType.MsgReadIndex, 2, 0, { logTerm: term(askedIn), entries: [entry(0, 0, 'mark')] }))
    return node.ready().messages.map(({ type }) => type)
  }
  const { MsgReadIndexResp, MsgHeartbeat } = MessageType
  t.same(asked(2), [MsgReadIndexResp], 'in the term of the leader')
  t.same(asked(1), [MsgReadIndexResp], 'in an earlier one')
  t.same(asked(0), [MsgHeartbeat, MsgHeartbeat], 'it does not say')
  t.same(asked(3), [MsgHeartbeat, MsgHeartbeat], 'in a later one')
})

t.test('tells a leader of an earlier term the current one, also without pre-vote and the quorum check', async (t) => {
  const { node } = leader({ preVote: false, checkQuorum: false })
  node.step(message(MessageType.MsgHeartbeat, 2, 1))
  const sent = settle(node).flatMap(({ messages, append }) => [...messages, ...(append?.messagesAfterAppend ?? [])])
  t.same(
    sent.map(({ type, to, term }) => [type, to, term]),
    [[MessageType.MsgAppResp, id(2), term(2)]],
  )
})

t.test('ignores malformed and foreign messages', async (t) => {
  const app = { index: index(1), logTerm: term(2) }
  const cases: [string, Message][] = [
    ['to somebody else', message(MessageType.MsgHeartbeat, 2, 9, { to: id(7) })],
    ['from nobody', message(MessageType.MsgHeartbeat, 0, 9)],
    ['from itself', message(MessageType.MsgHeartbeat, 1, 9)],
    ['without term', message(MessageType.MsgAppResp, 2, 0, { index: index(1) })],
    ['a local kind', message(MessageType.MsgHup, 2, 2)],
    ['a storage kind', message(MessageType.MsgStorageAppendResp, 2, 9)],
    ['an unknown kind', message(77, 2, 9)],
    ['a proposal with a term', message(MessageType.MsgProp, 2, 2, { entries: [entry(0, 0)] })],
    ['an empty proposal', message(MessageType.MsgProp, 2, 0)],
    ['a read without mark', message(MessageType.MsgReadIndex, 2, 0)],
    ['an answer without mark', message(MessageType.MsgReadIndexResp, 2, 2)],
    ['entries with a gap', message(MessageType.MsgApp, 2, 9, { ...app, entries: [entry(3, 2)] })],
    ['entries whose term falls', message(MessageType.MsgApp, 2, 9, { ...app, entries: [entry(2, 1)] })],
    ['entries of a later term', message(MessageType.MsgApp, 2, 9, { ...app, entries: [entry(2, 10)] })],
    ['a predecessor of a later term', message(MessageType.MsgApp, 2, 3, { index: index(1), logTerm: term(4) })],
    ['a snapshot without content', message(MessageType.MsgSnap, 2, 9)],
    ['a vote for a log of its own term', message(MessageType.MsgVote, 2, 9, { index: index(9), logTerm: term(9) })],
  ]
  for (const [name, wrong] of cases) {
    const { node, events } = leader()
    const before = node.status()
    node.step(wrong)
    t.same(node.status(), before, name)
    t.notOk(node.hasReady(), name)
    t.equal(events.at(-1)?.kind, 'malformedMessage', name)
  }
})

t.test('random messages never make a node break its promises', async (t) => {
  const seed = runSeed()
  const next = seededRandom(seed).below
  let violations = 0
  for (let run = 0; run < 300; run++) {
    const { node } = run % 2 === 0 ? leader() : start([1, 2, 3])
    let { term: lastTerm, commit } = node.status()
    for (let n = 0; n < 60; n++) {
      const of = next(6)
      const first = next(5)
      const wild = message(next(26), next(5), of, {
        index: index(first),
        logTerm: term(next(4)),
        commit: index(next(4)),
        reject: next(2) === 0,
        rejectHint: index(next(6)),
        context: new Uint8Array(next(10)),
        entries: Array.from({ length: next(3) }, (_, i) => entry(first + 1 + i, Math.min(of, 3))),
      })
      if (next(8) === 0) {
        wild.snapshot = new Snapshot()
        wild.snapshot.metadata = new SnapshotMetadata()
        wild.snapshot.metadata.index = index(next(9))
        wild.snapshot.metadata.term = term(next(4))
        wild.snapshot.metadata.confState = new ConfState()
        wild.snapshot.metadata.confState.voters = [id(next(4)), id(next(4))]
      }
      try {
        node.step(wild)
        if (next(3) === 0) node.tick()
        settle(node)
      } catch (error) {
        // Malformed entries of this term from a "leader" may contradict committed entries: the node must stop then.
        if (!(error instanceof InvariantViolation)) throw error
        violations++
        break
      }
      const now = node.status()
      if (now.term < lastTerm || now.commit < commit) t.fail(`seed ${seed}, run ${run}, message ${n}`)
      lastTerm = now.term
      commit = now.commit
    }
  }
  t.comment(`note: ${violations} of 300 runs stopped at a contradiction`)
  t.ok(violations < 300)
})

t.test('ignores reports about unknown peers, and reports to a follower', async (t) => {
  for (const { node } of [leader(), start([1, 2, 3])]) {
    const before = node.status()
    node.reportUnreachable(id(9))
    node.reportSnapshot(id(9), true)
    node.reportSnapshot(id(2), true)
    t.same(node.status(), before)
  }
})

t.test('starts from a log whose last write lost its hard state', async (t) => {
  const recovered = state([1, 2, 3], { entries: [entry(1, 1), entry(2, 5)] })
  const node = new RawNode(config(1, []), recovered)
  t.equal(node.term, 5, 'that term exists')
  t.equal(node.status().vote, 0n, 'and this node has not voted in it')
  const { append } = node.ready()
  t.equal(append?.hardState?.term, 5, 'it is written now')
  t.equal(append?.mustSync, true, 'and synced')
})

t.test('names a change that the configuration cannot take before it is applied', async (t) => {
  const { node } = start([1])
  const removal = { id: 0n, type: 1, nodeId: id(1), context: new Uint8Array(0) }
  t.match(node.confChangeError(removal, 1 as Index), /removes all voters/)
  t.throws(() => node.applyConfChange(removal, 1 as Index), InvariantViolation)
  t.same(node.confState().voters, [1n])
})

t.test("drops reads beyond the queue's limit and reports them only to the tracer", async (t) => {
  const { node, events } = leader()
  for (let n = 0; n < 5000; n++) node.readIndex(bytes('r'))
  t.equal(node.status().pendingReads, 4096)
  t.equal(events.filter(({ kind }) => kind === 'readDropped').length, 5000 - 4096)
})

t.test('answers an append that only raises the commit index, unless the leader is of quorate', async (t) => {
  for (const [leaderIs, rejectHint, answers] of [
    ['etcd', index(0), 1],
    ['quorate', index(1), 0],
  ] as const) {
    const { node } = start([1, 2, 3])
    node.step(message(MessageType.MsgApp, 2, 2, { entries: [entry(1, 2)], rejectHint }))
    settle(node)
    const commit = index(1)
    node.step(message(MessageType.MsgApp, 2, 2, { index: commit, logTerm: term(2), commit, rejectHint }))
    const sent = settle(node).flatMap((ready) => [...ready.messages, ...(ready.append?.messagesAfterAppend ?? [])])
    t.equal(node.committed, commit)
    t.equal(sent.filter(({ type }) => type === MessageType.MsgAppResp).length, answers, leaderIs)
  }
})

t.test('slowing down narrows the window of a member that catches up, unless the quorum needs it', async (t) => {
  for (const isNeeded of [false, true]) {
    const { node } = leader({ maxSizePerMessageBytes: 0, maxInflightBytes: 400_000 })
    node.propose(Array.from({ length: 20 }, () => new Uint8Array(100_000)))
    settle(node)
    for (let acked = 5; acked <= 21 && !isNeeded; acked += 4) {
      node.step(message(MessageType.MsgAppResp, 2, 2, { index: index(acked) }))
      settle(node)
    }
    node.slowDown(id(3))
    node.step(message(MessageType.MsgAppResp, 3, 2, { index: index(5) }))
    t.equal(node.ready().messages.filter(({ to }) => to === id(3)).length, isNeeded ? 4 : 2)
  }
})

t.test('a follower gets a snapshot instead of an applied entry that it cannot read', async (t) => {
  const snapshot = new Snapshot()
  snapshot.metadata = Object.assign(new SnapshotMetadata(), { index: index(2), term: term(2) })
  const { node } = leader({
    unreadableIndex: (follower) => index(follower === id(3) ? 3 : 0),
    snapshotSource: () => snapshot,
  })
  node.propose(['a', 'b', 'c'].map((text) => bytes(text)))
  settle(node)
  node.step(message(MessageType.MsgAppResp, 2, 2, { index: index(4) }))
  settle(node)
  const sentAfterLoss = (): number[] => {
    node.reportUnreachable(id(3))
    node.tick()
    settle(node)
    node.step(message(MessageType.MsgHeartbeatResp, 3, 2))
    return settle(node).flatMap(({ messages }) => messages.flatMap(({ to, type }) => (to === id(3) ? type : [])))
  }
  t.same(sentAfterLoss(), [], 'a snapshot before that entry does not help')
  snapshot.metadata.index = index(3)
  t.same(sentAfterLoss(), [MessageType.MsgSnap])
  node.step(message(MessageType.MsgAppResp, 3, 2, { index: index(3) }))
  matches(
    t,
    settle(node).flatMap(({ messages }) => messages),
    [{ type: MessageType.MsgApp, index: 3, entries: [{ index: 4 }] }],
  )
})
