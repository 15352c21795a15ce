import t from 'tap'
import { until } from '#support/base.ts'
import { index } from '../../base/index.ts'
import { quoratepeer, raftpb } from '../../proto/index.ts'
import { PEER_LIMITS } from './limits.ts'
import { type TestMember, connected, entries, join, message, startMember } from '#support/net/peer.ts'
import { HandClock } from '#support/env.ts'
import { matches } from '#support/match.ts'

const { MessageType } = raftpb
/** A member that offers no detour. */
const NO_DETOUR = { callsBack: false, peerUrls: [] }

const pair = async (t: { teardown(run: () => unknown): void }): Promise<[TestMember, TestMember]> => {
  const members: [TestMember, TestMember] = [await startMember(1), await startMember(2)]
  t.teardown(() => Promise.all(members.map((member) => member.close())))
  join(...members)
  await connected(...members)
  return members
}

t.test('messages arrive unchanged and in order', async (t) => {
  const [a, b] = await pair(t)
  const sent = [
    message(MessageType.MsgApp, a, b, {
      index: index(5),
      commit: index(4),
      entries: entries(6, 3, 100),
      context: Uint8Array.of(1, 2),
    }),
    message(MessageType.MsgApp, a, b, { index: index(8), entries: entries(9, 1, 300_000) }),
    message(MessageType.MsgApp, a, b, { index: index(9), entries: entries(10, 1, 0) }),
  ]
  a.network.send(sent)
  await until(() => b.receiver.messages.length === 3)
  t.strictSame(
    b.receiver.messages.map((m) => raftpb.MessageCodec.encode(m)),
    sent.map((m) => raftpb.MessageCodec.encode(m)),
  )
  const many = Array.from({ length: 1000 }, (_, i) => message(MessageType.MsgHeartbeat, b, a, { commit: index(i) }))
  b.network.send(many)
  await until(() => a.receiver.messages.length === 1000)
  t.strictSame(
    a.receiver.messages.map((m) => m.commit),
    many.map((m) => m.commit),
  )
  t.ok(a.metrics.of('etcd_network_peer_sent_bytes_total', '2') > 300_000)
  t.equal(
    b.metrics.of('etcd_network_peer_received_bytes_total', '1'),
    a.metrics.of('etcd_network_peer_sent_bytes_total', '2'),
  )
})

t.test('traced requests are announced ahead of their messages, and listening is optional', async (t) => {
  const seen: string[] = []
  const onTraced = ({ requestId, traceId }: quoratepeer.TracedRequest): void =>
    void seen.push(`${requestId} of ${Buffer.from(traceId).toString('hex')}, ${b.receiver.messages.length} messages`)
  const members = [await startMember(1), await startMember(2, { onTraced }), await startMember(3)] as const
  const [a, b, c] = members
  t.teardown(() => Promise.all(members.map((member) => member.close())))
  join(...members)
  await connected(...members)
  const send = (): void => a.network.send([b, c].map((to) => message(MessageType.MsgApp, a, to)))
  send()
  // The lane of entries is open.
  await until(() => b.receiver.messages.length === 1 && c.receiver.messages.length === 1)
  const traced = (id: bigint): quoratepeer.TracedRequest =>
    Object.assign(new quoratepeer.TracedRequest(), { requestId: id, traceId: new Uint8Array(16).fill(Number(id)) })
  a.network.sendTraced(traced(1n))
  a.network.sendTraced(traced(2n))
  send()
  await until(() => b.receiver.messages.length === 2 && c.receiver.messages.length === 2)
  t.same(seen, [`1 of ${'01'.repeat(16)}, 1 messages`, `2 of ${'02'.repeat(16)}, 1 messages`])
})

t.test('members accept frames above 16 MiB, whatever their own limit of requests', async (t) => {
  const entryBytes = 16 * 1024 * 1024
  const members = [await startMember(1), await startMember(2)] as const
  const [a, b] = members
  t.teardown(() => Promise.all(members.map((member) => member.close())))
  join(a, b)
  await connected(a, b)
  for (let i = 0; i < 3; i++) {
    a.network.send([message(MessageType.MsgApp, a, b, { entries: entries(i, 1, entryBytes) })])
  }
  await until(() => b.receiver.messages.length === 3)
  t.same(
    b.receiver.messages.map((m) => m.entries[0]!.data.length),
    [entryBytes, entryBytes, entryBytes],
  )
})

t.test('messages of one turn travel together, and entries are encoded once for all members', async (t) => {
  // While time stands still decoding does not yield.
  const clock = new HandClock({ turns: 'process' })
  const members = [await startMember(1), await startMember(2, { clock }), await startMember(3, { clock })] as const
  const [a, b, c] = members
  t.teardown(() => Promise.all(members.map((member) => member.close())))
  join(...members)
  await connected(...members)
  const shared = entries(1, 50, 64)
  for (let i = 0; i < 10; i++) {
    a.network.send([
      message(MessageType.MsgApp, a, b, { index: index(i), entries: shared }),
      message(MessageType.MsgApp, a, c, { index: index(i), entries: shared }),
    ])
  }
  await until(() => b.receiver.messages.length === 10 && c.receiver.messages.length === 10)
  t.same(b.receiver.batches, [10])
  t.same(c.receiver.batches, [10])
  t.strictSame(
    c.receiver.messages.map((m) => m.entries.map((entry) => ({ ...entry }))),
    Array.from({ length: 10 }, () => shared.map((entry) => ({ ...entry }))),
  )
})

t.test('a full queue drops the newest message and reports it once', async (t) => {
  const [a, b] = await pair(t)
  const count = PEER_LIMITS.queueMessages + 500
  a.network.send(Array.from({ length: count }, (_, i) => message(MessageType.MsgApp, a, b, { index: index(i) })))
  await until(() => b.receiver.messages.length === PEER_LIMITS.queueMessages)
  t.same(
    b.receiver.messages.map((m) => m.index),
    Array.from({ length: PEER_LIMITS.queueMessages }, (_, i) => i),
  )
  t.same(a.receiver.unreachable, [b.id])
  t.equal(a.metrics.of('etcd_network_peer_sent_failures_total', '2'), 500)
  t.equal(a.log.count('dropped internal Raft message since sending buffer is full'), 500)
  // The link itself did not break.
  t.not(a.network.activeSinceMs(b.id), undefined)
  a.network.send([message(MessageType.MsgApp, a, b, { index: index(9999) })])
  await until(() => b.receiver.messages.at(-1)?.index === 9999)
})

t.test('a broken link is reported once, drops messages, and reconnects', async (t) => {
  const [a, b] = await pair(t)
  const since = a.network.activeSinceMs(b.id)!
  await b.close()
  await until(() => a.network.activeSinceMs(b.id) === undefined)
  await until(() => a.receiver.unreachable.length > 0)
  a.network.send([message(MessageType.MsgHeartbeat, a, b)])
  a.network.send([message(MessageType.MsgHeartbeat, a, b)])
  t.equal(a.metrics.of('etcd_network_active_peers', '1', '2'), 0)
  t.equal(a.metrics.of('etcd_network_disconnected_peers_total', '1', '2'), 1)
  t.equal(a.log.count('peer became inactive (message send to peer failed)'), 1)
  t.notOk(
    a.log.lines.some(({ fields }) => fields['event'] === 'peer-down'),
    'a clean stop needs no action',
  )
  await until(() => a.network.linkInspector!.links()[0]!.dialCause === 'refused')

  const again = await startMember(2, { port: b.port })
  t.teardown(() => again.close())
  join(a, again)
  await connected(a, again)
  t.ok(a.network.activeSinceMs(b.id)! > since)
  t.equal(a.metrics.of('etcd_network_active_peers', '1', '2'), 1)
  a.network.send([message(MessageType.MsgHeartbeat, a, b, { commit: index(3) })])
  await until(() => again.receiver.messages.some((m) => m.commit === 3))
  t.same(new Set(a.receiver.unreachable), new Set([b.id]))
  // One for each lane that was open, and one for the first failed dial with queued messages.
  t.ok(a.receiver.unreachable.length <= 3, `${a.receiver.unreachable.length} reports`)
})

t.test('tries addresses in turn, and accepts new ones', async (t) => {
  const members = [await startMember(1, NO_DETOUR), await startMember(2), await startMember(3)] as const
  const [a, b, c] = members
  t.teardown(() => Promise.all(members.map((member) => member.close())))
  await c.closePort()
  // Nothing listens at the first address, and another member at the second.
  a.network.setPeers([{ id: b.id, urls: [c.url, a.url, b.url] }], [])
  b.network.setPeers([{ id: a.id, urls: [c.url] }], [])
  await until(() => a.network.activeSinceMs(b.id) !== undefined)
  t.ok(a.log.count('ignored streaming request; ID mismatch') >= 1, 'the member itself refused')
  t.equal(b.network.activeSinceMs(a.id), undefined)
  b.network.setPeers([{ id: a.id, urls: [a.url] }], [])
  await connected(a, b)
  t.equal(b.log.count('updated remote peer'), 1)
})

t.test('forwarded proposals come last in their lane', async (t) => {
  // The order holds within one turn of decoding, which does not end while time stands still.
  const [a, b] = [await startMember(1, { clock: new HandClock({ turns: 'process' }) }), await startMember(2)]
  t.teardown(() => Promise.all([a.close(), b.close()]))
  join(a, b)
  await connected(a, b)
  b.network.send([
    message(MessageType.MsgProp, 77n as never, a, { entries: entries(0, 1, 10) }),
    message(MessageType.MsgApp, b, a, { index: index(1) }),
    message(MessageType.MsgApp, b, a, { index: index(2) }),
  ])
  await until(() => a.receiver.messages.length === 3)
  t.equal(a.receiver.messages.at(-1)?.type, MessageType.MsgProp)
  t.equal(a.receiver.messages.at(-1)?.from, 77n, 'under the name of who asked')
})

t.test('a message with a false sender, or of an internal type, ends its stream', async (t) => {
  const [a, b] = await pair(t)
  a.network.send([message(MessageType.MsgAppResp, 9n as never, b), message(MessageType.MsgAppResp, a, b)])
  await until(() => b.log.count('closed a stream that sent what members do not send') === 1)
  t.equal(b.receiver.messages.length, 0)
  t.equal(b.metrics.of('etcd_network_peer_received_failures_total', '1'), 1)
  await connected(a, b)
  await until(() => {
    a.network.send([message(MessageType.MsgAppResp, a, b)])
    return b.receiver.messages.length > 0
  })
})

t.test('only listed members get messages, and removed ones are refused', async (t) => {
  const members = [await startMember(1), await startMember(2), await startMember(3)] as const
  const [a, b, c] = members
  t.teardown(() => Promise.all(members.map((member) => member.close())))
  join(...members)
  await connected(...members)
  a.network.send([message(MessageType.MsgAppResp, a, 9n as never)])
  const rest = [a, b].map(({ id, url }) => ({ id, urls: [url] }))
  a.network.setPeers(rest, [c.id])
  a.network.setPeers(rest, [c.id])
  t.equal(a.network.activeSinceMs(c.id), undefined)
  await until(() => c.receiver.removed === 1)
  a.network.send([message(MessageType.MsgAppResp, a, c), message(MessageType.MsgAppResp, a, b)])
  await until(() => b.receiver.messages.length === 1)
  t.equal(c.receiver.messages.length, 0)
  // It keeps trying, and is told once.
  await until(() => a.log.count('rejected stream from remote peer because it was removed') === 1)
  t.equal(c.receiver.removed, 1)
  t.equal(a.log.count('removed remote peer'), 1)
})

t.test('a closed network sends nothing', async (t) => {
  const [a, b] = await pair(t)
  const closing = a.network.close()
  t.equal(a.network.close(), closing)
  await closing
  await until(() => b.network.activeSinceMs(a.id) === undefined)
  a.network.send([message(MessageType.MsgAppResp, a, b)])
  a.network.setPeers([{ id: b.id, urls: [b.url] }], [])
  b.network.send([message(MessageType.MsgAppResp, b, a)])
  await until(() => b.receiver.unreachable.length > 0)
  t.equal(a.receiver.messages.length, 0)
  t.equal(a.receiver.unreachable.length, 0)
  t.equal(a.network.activeSinceMs(b.id), undefined)
})

t.test('a member that is dialled but reaches no other logs why', async (t) => {
  const clock = new HandClock({ turns: 'process' })
  const members = [await startMember(1, NO_DETOUR), await startMember(2, { clock }), await startMember(3)] as const
  const [a, b, gone] = members
  t.teardown(() => Promise.all(members.map((member) => member.close())))
  await gone.closePort()
  a.network.setPeers([{ id: b.id, urls: [b.url] }], [])
  b.network.setPeers([{ id: a.id, urls: [gone.url] }], [])
  await until(() => a.network.activeSinceMs(b.id) !== undefined)
  const reports = () => b.log.lines.filter(({ message }) => message === 'prober detected unhealthy status')
  await until(() => {
    clock.tick(1000)
    return reports().some(({ fields }) => String(fields['error']).endsWith('connect: connection refused'))
  })
  matches(t, reports()[0]!.fields, { 'remote-peer-id': '1', 'remote-peer-urls': [gone.url], rtt: '0s' })
  const before = reports().length
  clock.tick(20_000)
  t.equal(reports().length, before + 4, 'again every five seconds')
})

t.test('a member whose peer cannot dial back logs that too', async (t) => {
  const clock = new HandClock({ turns: 'process' })
  const members = [await startMember(1, { clock, ...NO_DETOUR }), await startMember(2)] as const
  const [a, b] = members
  t.teardown(() => Promise.all(members.map((member) => member.close())))
  a.network.setPeers([{ id: b.id, urls: [b.url] }], [])
  b.network.setPeers([{ id: a.id, urls: ['http://127.0.0.1:1'] }], [])
  await until(() => a.network.activeSinceMs(b.id) !== undefined)
  const causes = () =>
    a.log.lines.flatMap(({ message, fields }) =>
      message === 'prober detected unhealthy status' ? [String(fields['error'])] : [],
    )
  clock.tick(2000)
  t.same(causes(), [], 'it may still come')
  // Advance in small steps, so that pongs arrive in between.
  await until(() => {
    clock.tick(100)
    return causes().some((cause) => cause.endsWith('does not reach this one: check --initial-advertise-peer-urls'))
  })
})
