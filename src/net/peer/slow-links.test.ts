// Transfers that take many times their timeouts, on links that carry bytes all the time.
import t, { type Test } from 'tap'
import { until } from '#support/base.ts'
import { HandClock } from '#support/env.ts'
import {
  Source,
  type TestMember,
  TestReceipt,
  entries,
  message,
  snapshotMessage,
  startMember,
} from '#support/net/peer.ts'
import { SlowLink } from '#support/net/slow-link.ts'
import { raftpb } from '../../proto/index.ts'
import { PEER_LIMITS } from './limits.ts'

const KB = 1000
const LOST = 'lost TCP streaming connection with remote peer'

/** `b` is reached through a slow link, and `a` only by callbacks through that link. */
async function setup(t: Test) {
  const clock = new HandClock({ turns: 'process' })
  const nowhere = 'unix:///nonexistent/peer'
  const [a, b] = [await startMember(1, { clock, peerUrls: [nowhere] }), await startMember(2, { clock })]
  const link = await SlowLink.open(t, clock, b.port)
  t.teardown(() => Promise.all([a.close(), b.close()]))
  b.network.setPeers([{ id: a.id, urls: [nowhere] }], [])
  a.network.setPeers([{ id: b.id, urls: [link.url] }], [])
  const isOpen = ({ log }: TestMember): boolean =>
    log.count('established TCP streaming connection with remote peer') >= 2
  await until(() => isOpen(a))
  await link.run(Infinity, Infinity, () => isOpen(b))
  return { a, b, link, losses: () => a.log.count(LOST) + b.log.count(LOST) }
}

const append = (from: TestMember, to: TestMember, sizeBytes: number): void =>
  from.network.send([message(raftpb.MessageType.MsgApp, from, to, { entries: entries(1, 1, sizeBytes) })])

t.test('a lane stays open while one large message arrives, and breaks when its bytes stop', async (t) => {
  const { a, b, link, losses } = await setup(t)
  // More than the window of the stream, so the write is blocked too.
  append(a, b, 3000 * KB)
  const tookMs = await link.run(100 * KB, 60_000, () => b.receiver.messages.length === 1)
  t.same([b.receiver.messages.length, losses()], [1, 0])
  t.ok(tookMs > 5 * PEER_LIMITS.silenceMs)
  append(a, b, 3000 * KB)
  await link.run(100 * KB, 3000)
  await link.run(0, PEER_LIMITS.silenceMs + 1000)
  t.equal(a.log.count(LOST), 2)
})

t.test('a lane stays open while its pings wait behind many small messages', async (t) => {
  const { a, b, link, losses } = await setup(t)
  await link.run(0, 200)
  for (let i = 0; i < 400; i++) {
    append(a, b, KB)
    await new Promise(setImmediate)
  }
  await link.run(20 * KB, 60_000, () => b.receiver.messages.length === 400)
  t.same([b.receiver.messages.length, losses()], [400, 0])
})

t.test('a lane in a callback stays open while a large message arrives', async (t) => {
  const { a, b, link, losses } = await setup(t)
  append(b, a, 300 * KB)
  await link.run(12 * KB, 60_000, () => a.receiver.messages.length === 1)
  t.same([a.receiver.messages.length, losses()], [1, 0])
})

t.test('a snapshot goes on although each chunk takes longer than the timeout', async (t) => {
  const { a, b, link } = await setup(t)
  const receipt = new TestReceipt(b)
  let isSent: boolean | undefined
  const source = new Source([300 * KB])
  void a.network.sendSnapshot(snapshotMessage(a, b), source, new AbortController().signal).then((is) => (isSent = is))
  await link.run(7 * KB, 120_000, () => isSent !== undefined)
  t.same([isSent, receipt.sizeBytes], [true, 300 * KB])
})
