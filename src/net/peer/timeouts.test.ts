// Tests --raft-read-timeout, --raft-write-timeout and the local address on a link through a proxy that can stall.
import { type AddressInfo, type Socket, connect, createServer } from 'node:net'
import t, { type Test } from 'tap'
import { until } from '#support/base.ts'
import { raftpb } from '../../proto/index.ts'
import type { PeerNetworkOptions } from './options.ts'
import { type TestMember, entries, message, startMember } from '#support/net/peer.ts'
import { HandClock } from '#support/env.ts'

/** Forwards connections to a port until it is stalled: then it reads nothing any more. */
const startWire = async (t: Test, port: number) => {
  const sockets: Socket[] = []
  const callers = new Set<string>()
  const server = createServer((near) => {
    const far = connect(port, '127.0.0.1')
    callers.add(near.remoteAddress ?? '')
    sockets.push(near, far)
    for (const socket of [near, far]) socket.on('error', () => undefined)
    near.pipe(far).pipe(near)
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => {
    for (const socket of sockets) socket.destroy()
    server.close()
  })
  const hold = (): void => {
    for (const socket of sockets) socket.unpipe().pause()
  }
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, callers, hold }
}

/** Starts member 1 with a manual clock, linked to member 2 through the proxy. */
const setup = async (t: Test, options: Partial<PeerNetworkOptions>) => {
  const clock = new HandClock({ turns: 'process' })
  const [a, b] = [await startMember(1, { ...options, clock }), await startMember(2)]
  const wire = await startWire(t, b.port)
  t.teardown(() => Promise.all([a.close(), b.close()]))
  b.network.setPeers([{ id: a.id, urls: [a.url] }], [])
  a.network.setPeers([{ id: b.id, urls: [wire.url] }], [])
  await until(() => established(a) === 2)
  const advance = (ms: number): void => {
    for (let passed = 0; passed < ms; passed += 200) clock.tick(200)
  }
  return { a, b, wire, advance }
}

const established = ({ log }: TestMember): number => log.count('established TCP streaming connection with remote peer')

const lossesOf = ({ log }: TestMember): unknown[] =>
  log.lines
    .filter(({ message }) => message === 'lost TCP streaming connection with remote peer')
    .map(({ fields }) => `${String(fields['stream-writer-type'])}: ${String(fields['error'])}`)

t.test('a silent link is broken after the read timeout', async (t) => {
  const { a, wire, advance } = await setup(t, { readTimeoutMs: 20_000, writeTimeoutMs: 60_000 })
  wire.hold()
  advance(19_800)
  t.same(lossesOf(a), [])
  advance(600)
  t.same(lossesOf(a).sort(), ['append: no answer', 'control: no answer'])
})

t.test('a blocked link is broken after the write timeout', async (t) => {
  const { a, b, wire, advance } = await setup(t, { readTimeoutMs: 60_000, writeTimeoutMs: 8_000 })
  wire.hold()
  for (let i = 1; i <= 12; i++) {
    a.network.send([message(raftpb.MessageType.MsgApp, a, b, { entries: entries(i, 1, 1_000_000) })])
  }
  // The receiver's window has no room for the whole second message.
  await until(() => a.metrics.of('etcd_network_peer_sent_bytes_total', '2') > 2_000_000)
  advance(7_800)
  t.same(lossesOf(a), [])
  advance(600)
  t.same(lossesOf(a), ['append: the connection takes nothing'], 'the other lane has room')
})

t.test('dials members from the local address', { skip: process.platform !== 'linux' }, async (t) => {
  const { wire } = await setup(t, { localAddress: '127.0.0.9' })
  t.same([...wire.callers], ['127.0.0.9'])
})
