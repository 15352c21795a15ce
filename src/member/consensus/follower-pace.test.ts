import t from 'tap'
import { matches } from '#support/match.ts'
import { etcdserverpb, messageOf, raftpb } from '../../proto/index.ts'
import { FollowerPace, type FollowerPaceOptions } from './follower-pace.ts'

/** An entry with its overhead. It counts seven times against the headroom, and four times against the reserve. */
const ENTRY = 10_000

function append(index: number, count: number, fields = {}): raftpb.Message {
  const entry = (i: number) => ({ index: index + i + 1, term: 2, data: new Uint8Array(ENTRY - 100) })
  const entries = Array.from({ length: count }, (_, i) => entry(i))
  const head = { type: raftpb.MessageType.MsgApp, from: 1n, term: 2, index, logTerm: 2, commit: 90 }
  return Object.assign(new raftpb.Message(), { ...head, entries, ...fields })
}

function setUp() {
  const node = { term: 2, leader: 1n, committed: 0, applied: 0, logBytes: 0, termAt: () => 2 }
  const makeRoom = (): void => void (catchUp.isMakingRoom = true)
  const catchUp = { hear: () => undefined, isActive: true, endIndex: 90, isMakingRoom: false, makeRoom }
  const room = { data: 0, replay: 0, snapshot: 0 }
  const space = () => ({ roomBytesFor: (use: keyof typeof room) => room[use], marginBytes: 2 * 4 * ENTRY })
  const report: { why?: string } = {}
  const eventHistory = { waits: (_: string, why: string) => (report.why = why) }
  const options = { node, catchUp, space, eventHistory, logBytesMax: 10 * ENTRY }
  const pace = new FollowerPace(options as unknown as FollowerPaceOptions)
  /** Returns the indexes that pass. */
  const take = (): number[] => {
    const { index = node.committed, entries = [] } = pace.release() ?? {}
    node.committed = index + entries.length
    return entries.map((entry) => entry.index)
  }
  const takeAfterRoom = (): number[] => {
    node.applied = node.committed
    const early = [...take(), ...take()]
    if (early.length > 0 || !catchUp.isMakingRoom) throw new Error('entries pass before the member has made room')
    catchUp.isMakingRoom = false
    return take()
  }
  return { node, catchUp, room, report, pace, take, takeAfterRoom }
}

t.test('takes as many entries as fit beside those that are not applied', async (t) => {
  const { node, room, pace, take, catchUp } = setUp()
  room.data = 3 * 7 * ENTRY
  t.notOk(pace.holds(append(0, 2)))
  node.committed = 2
  t.ok(pace.holds(append(2, 4)))
  t.same([take(), take(), pace.heldBytes, catchUp.isMakingRoom], [[3], [], 3 * ENTRY, false])
  node.applied = 3
  t.same([take(), take(), pace.heldBytes], [[4, 5, 6], [], 0])
})

t.test('without headroom takes a margin at a time, and then says why it waits', async (t) => {
  const { room, pace, take, takeAfterRoom, report, catchUp } = setUp()
  pace.holds(append(0, 6))
  room.replay = 3 * 4 * ENTRY
  t.same(takeAfterRoom(), [1, 2])
  Object.assign(room, { replay: 0, snapshot: 4 * 4 * ENTRY })
  t.same(takeAfterRoom(), [])
  t.match(report.why, /not enough disk space/)
  catchUp.endIndex = 6
  room.snapshot--
  t.same(take(), [], 'the end of the replay does not fit')
  room.snapshot++
  t.same([take(), report.why], [[3, 4], undefined])
})

t.test('one large entry needs the space of its keys and values', async (t) => {
  for (const [field, passed] of Object.entries({ value: [1], key: [] })) {
    const { pace, room, takeAfterRoom } = setUp()
    const put = messageOf(etcdserverpb.PutRequest, { [field]: new Uint8Array(1_000_000) })
    const message = append(0, 1)
    message.entries[0]!.data = etcdserverpb.InternalRaftRequestCodec.encode(
      messageOf(etcdserverpb.InternalRaftRequest, { put }),
    )
    pace.holds(message)
    room.replay = 2_010_000
    t.same(takeAfterRoom(), passed)
  }
})

t.test('a few missed entries pass on a full disk', async (t) => {
  const { pace, takeAfterRoom, catchUp } = setUp()
  catchUp.endIndex = 1
  pace.holds(append(0, 1))
  t.same(takeAfterRoom(), [1])
})

t.test('a piece follows its predecessor, with the commit index of its own leader', async (t) => {
  const { node, room, pace } = setUp()
  node.termAt = (at?: number) => (at === 0 ? 1 : 2)
  const message = append(0, 2, { logTerm: 1 })
  pace.holds(message)
  t.ok(pace.holds(append(2, 0, { commit: 95 })))
  t.notOk(pace.holds(append(2, 0, { term: 3, commit: 99 })))
  t.ok(pace.holds(append(2, 1, { term: 3, commit: 99 })))
  room.data = 7 * ENTRY
  matches(t, pace.release(), { index: 0, logTerm: 1, commit: 95 })
  matches(t, pace.release(), { index: 1, logTerm: 2, commit: 95 })
  t.same([pace.release(), message.entries.length], [undefined, 2])
})

t.test('holds consecutive appends within its memory, while their leader lasts', async (t) => {
  for (const change of [{ term: 3 }, { leader: 0n }]) {
    const { node, room, pace, take } = setUp()
    for (const at of [0, 0, 12, 6, 12]) t.ok(pace.holds(append(at, 6)))
    t.equal(pace.heldBytes, 12 * ENTRY)
    Object.assign(node, change)
    room.data = Infinity
    t.same([take(), pace.heldBytes, pace.holds(append(0, 1))], [[], 0, false])
  }
})

t.test('lets pass what takes no space, and all of a member that was not away', async (t) => {
  const { node, pace, catchUp } = setUp()
  node.committed = 5
  for (const message of [append(5, 0), append(4, 3), append(5, 1, { logTerm: 1 })]) t.notOk(pace.holds(message))
  catchUp.isActive = false
  t.notOk(pace.holds(append(5, 1)))
  node.logBytes = 11 * ENTRY
  t.same([pace.holds(append(5, 1)), pace.heldBytes], [true, 0], 'unless its memory is full')
  node.applied = 5
  t.notOk(pace.holds(append(5, 1)), 'of entries that it can apply')
})

t.test('a held append does not inherit the commit index of an earlier leader', async (t) => {
  const { node, room, pace } = setUp()
  pace.holds(append(0, 1))
  pace.holds(append(1, 0, { commit: 95 }))
  node.term = 3
  t.equal(pace.release(), undefined)
  pace.holds(append(0, 1, { term: 3, commit: 80 }))
  room.data = Infinity
  matches(t, pace.release(), { term: 3, commit: 80 })
})

t.test('held appends pass one after another, and later ones do not wait', async (t) => {
  const { room, pace, take } = setUp()
  for (const at of [0, 2]) pace.holds(append(at, 2))
  room.data = Infinity
  t.same([take(), take(), pace.holds(append(4, 1))], [[1, 2], [3, 4], false])
})
