import t from 'tap'
import type { ClusterId, MemberId } from '../../base/index.ts'
import { index, term } from '../../base/index.ts'
import { silentLogger } from '../../env/index.ts'
import { MemoryBackend } from '#support/core/mvcc.ts'
import { type MemberRecord, raftpb } from '../../proto/index.ts'
import { CommitTimes } from '../consensus/commit-times.ts'
import type { CapturedState } from '../state/backend-committer.ts'
import { HandClock } from '#support/env.ts'
import { planTextFile } from '#support/member.ts'
import { RowStreamReader } from './row-stream.ts'
import { PeerSnapshotSender } from './sender.ts'

const confOf = (...voters: bigint[]) => ({
  voters: voters as MemberId[],
  learners: [],
  votersOutgoing: [],
  learnersNext: [],
  autoLeave: false,
})

const memberOf = (id: bigint): MemberRecord => ({
  id: id as MemberId,
  peerUrls: [],
  isLearner: false,
  name: '',
  clientUrls: [],
})

interface Sent {
  readonly to: MemberId
  readonly chunks: AsyncIterable<Uint8Array>
  readonly signal: AbortSignal
  end: (ok: boolean) => void
}

const setup = () => {
  const clock = new HandClock()
  const sent: Sent[] = []
  const reports: string[] = []
  const captures: { give: () => void; fail: () => void }[] = []
  const state = { applied: 100, voters: [1n, 2n], firstIndex: 1, openViews: 0, closeTurns: 0, etcd: 0n }
  const capture = async (): Promise<CapturedState> => {
    const at = state.applied
    const snapshot = {
      index: index(at),
      term: term(3),
      confState: confOf(...state.voters),
      data: Buffer.from(`m${at}`),
    }
    await new Promise<void>((give, fail) => captures.push({ give, fail: () => fail(new Error('disk')) }))
    const backend = new MemoryBackend()
    await backend.write([{ bucket: 'lease', key: Buffer.from('k'), value: Buffer.from(`at ${at}`) }])
    const view = backend.view()
    state.openViews++
    const close = async (): Promise<void> => {
      for (let turns = 0; turns < state.closeTurns; turns++) await Promise.resolve()
      state.openViews--
    }
    return { snapshot, view: { scan: (...range) => view.scan(...range), close } }
  }
  const sender = new PeerSnapshotSender({
    clock,
    logger: silentLogger,
    network: {
      isEtcd: (id) => id === state.etcd,
      sendSnapshot: ({ to }, chunks, signal) =>
        new Promise((end) => {
          sent.push({ to, chunks, signal, end })
          signal.addEventListener('abort', () => end(false))
        }),
    },
    planFile: planTextFile,
    clusterId: 9n as ClusterId,
    committer: { capture },
    store: { storedBytes: 0 },
    storedLog: { reaches: () => false },
    membership: { members: () => state.voters.map(memberOf) },
    driver: {
      node: {
        applied: index(state.applied),
        termAt: (at) => (at >= state.firstIndex ? term(3) : undefined),
        slowDown: (id) => void reports.push(`${id} slower`),
      },
      commitTimes: new CommitTimes(clock),
      reportSnapshot: (to, ok) => void reports.push(`${to} ${ok}`),
    },
  })
  const prepare = async (): Promise<raftpb.Snapshot> => {
    sender.source()
    captures.shift()?.give()
    await clock.settle()
    return sender.source()!
  }
  const messageTo = (to: number, snapshot: raftpb.Snapshot): raftpb.Message => {
    const message = new raftpb.Message()
    message.to = BigInt(to) as MemberId
    message.snapshot = snapshot
    return message
  }
  return { clock, sent, reports, captures, state, sender, prepare, messageTo }
}

t.test('one snapshot is prepared at a time, and serves all members that need it', async (t) => {
  const { clock, sent, reports, captures, sender, prepare, messageTo } = setup()
  t.equal(sender.heldIndex, Infinity)
  t.equal(sender.source(), undefined)
  t.equal(sender.heldIndex, 100, 'the log is held from now on')
  t.equal(sender.source(), undefined)
  t.equal(captures.length, 1)
  const snapshot = await prepare()
  t.equal(snapshot.metadata?.index, 100)
  t.equal(Buffer.from(snapshot.data).toString(), 'm100')
  t.same(snapshot.metadata?.confState?.voters, [1n, 2n])
  sender.send(messageTo(2, snapshot))
  t.equal(sender.source(), snapshot)
  sender.send(messageTo(3, snapshot))
  const rows: string[] = []
  const reader = new RowStreamReader((bucket, key, value) =>
    rows.push(`${bucket} ${Buffer.from(key)} ${Buffer.from(value)}`),
  )
  for await (const chunk of sent[0]!.chunks) reader.push(chunk)
  reader.finish()
  t.same(rows, ['lease k at 100'])
  t.same(reader.header, { clusterId: 9n, index: 100, term: 3 })
  sent[0]!.end(true)
  sent[1]!.end(false)
  await clock.settle()
  t.same(reports, ['2 true', '3 false'])
})

t.test('an etcd member gets a database file, without a checksum', async (t) => {
  const { clock, sent, reports, state, sender, prepare, messageTo } = setup()
  state.etcd = 2n
  const snapshot = await prepare()
  sender.send(messageTo(2, snapshot))
  sender.send(messageTo(3, snapshot))
  // Each bucket is read in turns of its own.
  for (let turn = 0; turn < 100 && sent.length < 2; turn++) await clock.settle()
  t.same(
    sent.map(({ to }) => to),
    [3n, 2n],
    'it is planned first',
  )
  const text = async ({ chunks }: Sent): Promise<string> => {
    const received: Uint8Array[] = []
    let isOver = false
    const reading = (async () => {
      for await (const chunk of chunks) received.push(Uint8Array.from(chunk))
      isOver = true
    })()
    for (let turn = 0; turn < 100 && !isOver; turn++) await clock.settle()
    await reading
    return Buffer.concat(received).toString()
  }
  t.match(await text(sent[0]!), /^QRow/)
  t.equal(await text(sent[1]!), 'kat 100')
  sent[1]!.end(true)
  await clock.settle()
  t.same(reports, ['2 true'])

  sender.send(messageTo(2, snapshot))
  sender.forget()
  await clock.settle()
  t.equal(sent.length, 2, 'planning ends with the transfer')
  t.same(reports, ['2 true', '3 false', '2 false'])
})

t.test('a snapshot is kept for 30 s after its last use, and so is the log after it', async (t) => {
  const { clock, sent, state, sender, prepare, messageTo } = setup()
  const snapshot = await prepare()
  await clock.advance(29_000)
  t.equal(sender.source(), snapshot)
  await clock.advance(29_000)
  sender.send(messageTo(2, snapshot))
  await clock.advance(100_000)
  t.equal(state.openViews, 1, 'as long as it is sent')
  sent[0]!.end(true)
  await clock.settle()
  await clock.advance(29_999)
  t.equal(sender.heldIndex, 100)
  await clock.advance(1)
  t.equal(sender.heldIndex, Infinity)
  t.equal(state.openViews, 0)
  t.equal(clock.timers, 0)
})

t.test('a new snapshot is prepared when the log or the configuration has moved past the last one', async (t) => {
  const { clock, sent, reports, state, captures, sender, prepare, messageTo } = setup()
  const first = await prepare()
  sender.send(messageTo(2, first))
  state.voters = [1n, 2n, 3n]
  t.equal(sender.source(), undefined, 'member 3 would refuse it')
  t.equal(state.openViews, 1, 'still being sent')
  captures.shift()!.give()
  await clock.settle()
  const second = sender.source()!
  t.same(second.metadata?.confState?.voters, [1n, 2n, 3n])
  sent[0]!.end(true)
  await clock.settle()
  t.equal(state.openViews, 1)
  state.firstIndex = 101
  t.equal(sender.source(), undefined)
  t.equal(state.openViews, 0)
  sender.send(messageTo(3, second))
  t.same(reports, ['2 true', '3 false'], 'one that is gone is reported at once')
})

t.test('a later transfer to the same member replaces the earlier one', async (t) => {
  const { clock, sent, reports, sender, prepare, messageTo } = setup()
  const snapshot = await prepare()
  sender.send(messageTo(2, snapshot))
  sender.send(messageTo(2, snapshot))
  t.ok(sent[0]!.signal.aborted)
  await clock.settle()
  t.same(reports, [])
  sent[1]!.end(true)
  await clock.settle()
  t.same(reports, ['2 true'])
})

t.test('at most 16 transfers run at once', async (t) => {
  const { reports, sender, prepare, messageTo } = setup()
  const snapshot = await prepare()
  for (let to = 1; to <= 18; to++) sender.send(messageTo(to, snapshot))
  t.same(reports, ['17 false', '18 false'])
})

t.test('a failed capture is repeated when consensus asks again', async (t) => {
  const { clock, captures, sender, prepare } = setup()
  sender.source()
  captures.shift()!.fail()
  await clock.settle()
  t.equal(sender.heldIndex, Infinity)
  t.ok(await prepare())
})

t.test('forget ends transfers, closes views and discards a running capture', async (t) => {
  const { clock, sent, reports, captures, state, sender, prepare, messageTo } = setup()
  sender.send(messageTo(2, await prepare()))
  state.firstIndex = 1000
  state.applied = 2000
  await prepare()
  t.equal(state.openViews, 2, 'one in use, one kept')
  state.firstIndex = 3000
  sender.source()
  sender.forget()
  t.ok(sent[0]!.signal.aborted)
  await clock.settle()
  t.same(reports, ['2 false'])
  t.equal(state.openViews, 0)
  captures.shift()!.give()
  await clock.settle()
  t.equal(state.openViews, 0)
  state.applied = 4000
  t.equal((await prepare()).metadata!.index, 4000, 'another one serves from then on')
  t.equal(state.openViews, 1)
  await sender.close()
  t.equal(state.openViews, 0)
  t.equal(clock.timers, 0)
})

t.test('close ends transfers without a report, and closes every view', async (t) => {
  const { clock, sent, reports, captures, state, sender, prepare, messageTo } = setup()
  sender.send(messageTo(2, await prepare()))
  state.firstIndex = 1000
  sender.source()
  state.closeTurns = 100
  const closed = sender.close()
  t.ok(sent[0]!.signal.aborted)
  captures.shift()!.give()
  await closed
  t.equal(state.openViews, 0)
  t.same(reports, [])
  t.equal(sender.source(), undefined)
  t.equal(clock.timers, 0)
})

t.test('the log after a delivered snapshot yields to clients', async (t) => {
  const { clock, sent, reports, sender, prepare, messageTo } = setup()
  const snapshot = await prepare()
  for (const to of [2, 3, 4]) sender.send(messageTo(to, snapshot))
  for (const { to, end } of sent) end(to !== 3n)
  await clock.advance(500)
  t.equal(reports.splice(0).length, 3)
  clock.skip(200)
  await clock.advance(500)
  t.same(reports, ['2 slower', '4 slower'])
  await sender.close()
  t.equal(clock.timers, 0)
})

t.test('a snapshot below the floor is replaced, and its transfer continues', async (t) => {
  const { sent, state, sender, prepare, messageTo } = setup()
  const old = await prepare()
  sender.send(messageTo(2, old))
  t.equal(sender.source(100), old)
  state.applied = 120
  t.equal(sender.source(101), undefined)
  t.equal((await prepare()).metadata?.index, 120)
  t.notOk(sent[0]!.signal.aborted)
})

t.test('a snapshot that keeps failing is replaced by a newer one', async (t) => {
  const { clock, sent, state, sender, prepare, messageTo } = setup()
  const old = await prepare()
  const failAfter = async (ms: number): Promise<void> => {
    sender.send(messageTo(2, old))
    await clock.advance(ms)
    sent.at(-1)!.end(false)
    await clock.settle()
  }
  await failAfter(4000)
  t.equal(sender.source(), old)
  await failAfter(1000)
  t.equal(state.openViews, 0)
  t.equal(sender.source(), undefined)
})
