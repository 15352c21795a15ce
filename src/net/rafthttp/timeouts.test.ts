// Streams with an etcd member that stalls, or that a clock of the test ends.
import { type AddressInfo, type Socket, connect, createServer } from 'node:net'
import t, { type Test } from 'tap'
import { until } from '#support/base.ts'
import { HandClock } from '#support/env.ts'
import { memberId } from '../../base/index.ts'
import { raftpb } from '../../proto/index.ts'
import { entries, message, startMember } from '#support/net/peer.ts'
import { FakeEtcd } from '#support/net/rafthttp.ts'
import { SlowLink } from '#support/net/slow-link.ts'
import { createPeerNetwork } from './switch.ts'

const setup = async (t: Test) => {
  const clock = new HandClock({ turns: 'process' })
  const options = { clock, create: createPeerNetwork, readTimeoutMs: 20_000, writeTimeoutMs: 8_000 }
  const [member, etcd] = [await startMember(1, options), await FakeEtcd.start(2)]
  t.teardown(() => Promise.all([member.close(), etcd.close()]))
  member.network.setPeers([{ id: etcd.id, urls: [etcd.url] }], [])
  const advance = (ms: number): void => {
    for (let passed = 0; passed < ms; passed += 200) clock.tick(200)
  }
  advance(400)
  await until(() => member.log.count('established TCP streaming connection with remote peer') === 2)
  const lost = (): number => member.log.count('lost TCP streaming connection with remote peer')
  return { member, etcd, advance, lost }
}

t.test('a silent stream is opened again after the read timeout', async (t) => {
  const { etcd, advance, lost } = await setup(t)
  advance(19_600)
  t.equal(lost(), 0)
  advance(800)
  t.equal(lost(), 2)
  advance(200)
  await until(() => etcd.isHeard('message') && etcd.isHeard('msgapp'))
})

t.test('link heartbeats keep streams open on both kinds, and a blocked one ends after the write timeout', async (t) => {
  const { member, etcd, advance, lost } = await setup(t)
  for (const kind of ['message', 'msgapp'] as const) await etcd.listen(member, kind)
  const bytes = etcd.heardBytes
  advance(1800)
  await until(() => etcd.heardBytes === bytes + 11)
  t.same(etcd.received, [], 'nothing for consensus')

  etcd.stall()
  for (let i = 1; i <= 12; i++) {
    member.network.send([message(raftpb.MessageType.MsgApp, member, etcd.id, { entries: entries(i, 1, 1_000_000) })])
  }
  await until(() => member.metrics.of('etcd_network_peer_sent_bytes_total', '2') > 12_000_000)
  advance(7_600)
  t.equal(lost(), 0)
  advance(800)
  await until(() => lost() === 1)
  await until(() => member.receiver.unreachable.includes(etcd.id))
})

t.test('a member that takes connections may respond until the read timeout, in both protocols', async (t) => {
  const sockets: Socket[] = []
  const server = createServer((socket) => sockets.push(socket.on('error', () => undefined).resume()))
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const clock = new HandClock({ turns: 'process' })
  const member = await startMember(1, { clock, create: createPeerNetwork })
  t.teardown(async () => {
    for (const socket of sockets) socket.destroy()
    server.close()
    await member.close()
  })
  const { port } = server.address() as AddressInfo
  member.network.setPeers([{ id: memberId(2n), urls: [`http://127.0.0.1:${port}`] }], [])
  const requestCount = (): number => sockets.filter(({ bytesRead }) => bytesRead > 0).length
  clock.tick(400)
  await until(() => requestCount() === 2)
  clock.tick(4000)
  // This connection is accepted after any that the member has dialled.
  await clock.yieldTurn()
  const last = connect(port, '127.0.0.1').on('error', () => undefined)
  await until(() => sockets.some(({ remotePort }) => remotePort === last.localPort))
  t.equal(sockets.length, 3, 'the lanes and a stream wait')
  clock.tick(2000)
  await until(() => requestCount() === 4)
})

// The buffers of the system hide some megabytes from a writer, so these links are fast, and the messages huge.
const MB = 1_000_000

t.test('a stream stays open while its backlog shrinks', async (t) => {
  const clock = new HandClock({ turns: 'process' })
  const member = await startMember(1, { clock, create: createPeerNetwork, readTimeoutMs: 600_000 })
  const etcd = await FakeEtcd.start(2)
  const link = await SlowLink.open(t, clock, member.port)
  t.teardown(() => Promise.all([member.close(), etcd.close()]))
  member.network.setPeers([{ id: etcd.id, urls: [etcd.url] }], [])
  await link.run(Infinity, Infinity, () => etcd.isHeard('msgapp'))
  await etcd.listen({ ...member, url: link.url }, 'msgapp')
  member.network.send([message(raftpb.MessageType.MsgApp, member, etcd.id, { entries: entries(1, 1, 40 * MB) })])
  await link.run(2 * MB, 60_000, () => etcd.received.length === 1)
  t.same([etcd.received.length, member.receiver.unreachable], [1, []])
})

t.test('a post goes on while the connection takes its bytes', async (t) => {
  const clock = new HandClock({ turns: 'process' })
  const member = await startMember(1, { clock, create: createPeerNetwork, readTimeoutMs: 10_000 })
  const etcd = await FakeEtcd.start(2)
  const link = await SlowLink.open(t, clock, etcd.port)
  t.teardown(() => Promise.all([member.close(), etcd.close()]))
  member.network.setPeers([{ id: etcd.id, urls: [link.url] }], [])
  await link.run(
    Infinity,
    Infinity,
    () => member.log.count('established TCP streaming connection with remote peer') > 1,
  )
  member.network.send([message(raftpb.MessageType.MsgApp, member, etcd.id, { entries: entries(1, 1, 40 * MB) })])
  await link.run(2 * MB, 60_000, () => etcd.received.length === 1)
  t.same([etcd.received.length, member.metrics.of('etcd_network_peer_sent_failures_total', '2')], [1, 0])
})
