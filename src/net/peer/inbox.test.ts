import t from 'tap'
import type { MemberId } from '../../base/index.ts'
import type { Clock } from '../../env/index.ts'
import { raftpb } from '../../proto/index.ts'
import { realClock } from '#support/net.ts'
import type { ReceivedBatch } from './frames.ts'
import { type BatchSource, Inbox } from './inbox.ts'
import { PEER_LIMITS } from './limits.ts'
import { TestReceiver } from '#support/net/peer.ts'

const { MessageType } = raftpb
const SELF = 1n as MemberId
const OTHER = 2n as MemberId

const source: BatchSource = {
  from: OTHER,
  isOpen: true,
  onConsumed: () => undefined,
  onBadBatch: (reason) => void t.fail(reason),
  onOverflow: () => void t.fail('dropped'),
}

const batchOf = (...types: number[]): ReceivedBatch => {
  const messages = types.map((type) => Object.assign(new raftpb.Message(), { type, from: OTHER, to: SELF }))
  return { next: () => messages.shift() } as unknown as ReceivedBatch
}

/** A clock that stands still: turns end by their count limits, never by time. */
const stoppedClock: Clock = { ...realClock, monotonicMs: () => 0 }

const open = () => {
  const inbox = new Inbox(SELF, stoppedClock)
  const receiver = new TestReceiver()
  inbox.open(receiver)
  return { inbox, receiver }
}

t.test(
  'within one callback, control messages come first and proposals last, whatever the order of the lanes',
  async (t) => {
    const { inbox, receiver } = open()
    inbox.push(source, batchOf(MessageType.MsgProp, MessageType.MsgApp), false)
    inbox.push(source, batchOf(MessageType.MsgAppResp), true)
    t.same(receiver.batches, [], 'not inside the callback')
    await Promise.resolve()
    t.equal(receiver.batches.length, 1)
    t.same(
      receiver.messages.map(({ type }) => type),
      [MessageType.MsgAppResp, MessageType.MsgApp, MessageType.MsgProp],
    )
  },
)

t.test('limits the proposals per turn, and delivers the rest in later ones', async (t) => {
  const { inbox, receiver } = open()
  const count = PEER_LIMITS.proposalsPerTurn + 1
  inbox.push(source, batchOf(...Array.from({ length: count }, () => MessageType.MsgProp)), false)
  await Promise.resolve()
  t.equal(receiver.messages.length, PEER_LIMITS.proposalsPerTurn)
  while (receiver.messages.length < count) await new Promise((resolve) => setImmediate(resolve))
  t.equal(receiver.messages.length, count)
})

t.test('a member without time still gets its messages in batches, of a bounded size', async (t) => {
  let nowMs = 0
  const inbox = new Inbox(SELF, { ...realClock, monotonicMs: () => (nowMs += 10) })
  const receiver = new TestReceiver()
  inbox.open(receiver)
  for (let i = 0; i < 1000; i++) inbox.push(source, batchOf(MessageType.MsgApp), false)
  while (receiver.messages.length < 1000) await new Promise((resolve) => setImmediate(resolve))
  t.equal(receiver.batches.length, 8)
})
