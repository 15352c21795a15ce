// Links between two members of which only one can dial the other.
import { type AddressInfo, type Socket, connect, createServer } from 'node:net'
import t, { type Test } from 'tap'
import { index } from '../../base/index.ts'
import { seededRandom, until } from '#support/base.ts'
import { type UnaryCall, unaryMethod } from '../../env/index.ts'
import { FAR_MS, HandClock } from '#support/env.ts'
import { matches } from '#support/match.ts'
import { quoratepeer, raftpb } from '../../proto/index.ts'
import { PeerContext } from './context.ts'
import { DialedCall } from '../grpc/dialed-call.ts'
import { Lane, PeerCode } from './handshake.ts'
import { PEER_LIMITS } from './limits.ts'
import { createPeerNetwork } from './network.ts'
import type { LinkReport, PeerNetworkOptions } from './options.ts'
import { guardedQueries } from './queries.ts'
import {
  CLUSTER,
  Source,
  type TestMember,
  TestReceipt,
  connected,
  entries,
  message,
  snapshotMessage,
  startMember,
} from '#support/net/peer.ts'
import { Tunnel } from './tunnel.ts'

const { MessageType } = raftpb
const { QueryService, CallbackFrame, CallbackFrameCodec } = quoratepeer
type Overrides = Parameters<typeof startMember>[1]

/** Closes every connection, until `to` is set; then forwards them to that port. */
async function startGate(t: Test): Promise<{ readonly url: string; to?: number }> {
  const sockets = new Set<Socket>()
  const server = createServer((socket) => {
    if (gate.to === undefined) return void socket.destroy()
    const other = connect(gate.to, '127.0.0.1')
    for (const [a, b] of [
      [socket, other],
      [other, socket],
    ] as const) {
      sockets.add(a.on('error', () => undefined).on('close', () => b.destroy()))
      a.pipe(b)
    }
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  const gate: { readonly url: string; to?: number } = {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
  }
  return gate
}

const start = async (t: Test, id: number, overrides: Overrides = {}): Promise<TestMember> => {
  const member = await startMember(id, overrides)
  t.teardown(() => member.close())
  return member
}

/** `a` can dial `b`. `b` has a closed gate as the URL of `a`, which `a` advertises too unless `ofA` says otherwise. */
async function oneWay(t: Test, ofA: Overrides = {}, ofB: Overrides = {}) {
  const gate = await startGate(t)
  const [a, b] = [await start(t, 1, { peerUrls: [gate.url], ...ofA }), await start(t, 2, ofB)]
  a.network.setPeers([{ id: b.id, urls: [b.url] }], [])
  b.network.setPeers([{ id: a.id, urls: [gate.url] }], [])
  return { a, b, gate }
}

const linkOf = (member: TestMember): LinkReport => member.network.linkInspector!.links()[0]!

/** Sends heartbeats until one arrives. */
const travels = (from: TestMember, to: TestMember): Promise<void> => {
  const before = to.receiver.messages.length
  return until(() => {
    from.network.send([message(MessageType.MsgHeartbeat, from, to)])
    return to.receiver.messages.length > before
  })
}

t.test('callbacks carry messages, queries and snapshots of the member that cannot dial', async (t) => {
  const handle = (_request: unknown, call: UnaryCall<quoratepeer.VersionResponse>): void =>
    call.respond(Object.assign(new quoratepeer.VersionResponse(), { server: 'of a' }))
  const queries = { name: QueryService.name, methods: [unaryMethod({ ...QueryService.methods.version, handle })] }
  const guard = { memberId: 1n as never, clusterId: CLUSTER, isRemoved: () => false }
  const { a, b } = await oneWay(t, { services: () => [guardedQueries(queries, guard)] })
  await connected(a, b)
  matches(t, linkOf(b), { works: true, detour: 'callback', dialError: /./, dialedAt: b.url })
  matches(t, linkOf(a), { id: b.id, isEtcd: false, works: true, detour: '', dialError: '', dialedAt: undefined })

  const appends = Array.from({ length: 20 }, (_, i) =>
    message(MessageType.MsgApp, b, a, { index: index(i), entries: entries(i + 1, 1, 1_000_000) }),
  )
  b.network.send(appends)
  await until(() => a.receiver.messages.length === appends.length)
  t.ok(a.receiver.messages.every((got, i) => Buffer.from(got.entries[0]!.data).equals(appends[i]!.entries[0]!.data)))

  const ask = () => b.network.query(a.id, QueryService.methods.version, new quoratepeer.VersionRequest(), FAR_MS)
  t.equal((await ask()).server, 'of a')
  // More snapshots than there may be tunnels: each gives its own back.
  for (let i = 0; i <= PEER_LIMITS.tunnels; i++) {
    const [receipt, source] = [new TestReceipt(a), new Source(i === 0 ? [5_000_000, 1, 3_000_000] : [10])]
    t.ok(await b.network.sendSnapshot(snapshotMessage(b, a), source, new AbortController().signal))
    t.equal(receipt.hash.digest('hex'), source.hash.digest('hex'))
  }
  await travels(a, b)
})

t.test('the lanes return to the listed URL when it responds again', async (t) => {
  const { a, b, gate } = await oneWay(t)
  await connected(a, b)
  const sinceMs = b.network.activeSinceMs(a.id)
  gate.to = a.port
  await until(() => linkOf(a).dialedAt === gate.url)
  await travels(b, a)
  matches(t, linkOf(b), { id: a.id, isEtcd: false, works: true, detour: '', dialError: '', dialedAt: b.url })
  t.equal(b.network.activeSinceMs(a.id), sinceMs, 'the link stayed active')
})

t.test('a member of a release without callbacks is dialled at the URL that it advertises', async (t) => {
  const other = await startGate(t)
  const { a, b } = await oneWay(t, { callsBack: false, peerUrls: [other.url] })
  other.to = a.port
  await travels(b, a)
  matches(t, linkOf(b), { works: true, detour: other.url })
})

t.test('members that have both moved find each other at other URLs', async (t) => {
  const gate = await startGate(t)
  const otherUrlsOf = (id: bigint): string[] => [id === 1n ? a.url : b.url]
  const [a, b] = [await start(t, 1, { otherUrlsOf }), await start(t, 2, { otherUrlsOf })]
  a.network.setPeers([{ id: b.id, urls: [gate.url] }], [])
  b.network.setPeers([{ id: a.id, urls: [gate.url] }], [])
  await until(() => linkOf(a).dialedAt === a.url && linkOf(b).dialedAt === b.url)
})

t.test('a removed member loses its callbacks, and is told', async (t) => {
  const { a, b } = await oneWay(t)
  await connected(a, b)
  b.network.setPeers([], [a.id])
  await until(() => a.receiver.removed === 1 && a.network.activeSinceMs(b.id) === undefined)
  matches(t, linkOf(a), { works: false })
})

t.test('a callback needs the handshake of the member, and a request', async (t) => {
  let context: PeerContext | undefined
  const create = (options: PeerNetworkOptions) => {
    context = new PeerContext({ ...options, random: seededRandom(1) })
    return createPeerNetwork({ ...options, random: seededRandom(1) })
  }
  const { a, b } = await oneWay(t, { create })
  await connected(a, b)
  await travels(b, a)
  b.network.send([message(MessageType.MsgApp, b, a)])
  await until(() => a.receiver.messages.some(({ type }) => type === MessageType.MsgApp))
  b.network.setPeers([{ id: a.id, urls: ['http://127.0.0.1:0'] }], [9n as never])
  const route = { url: b.url, isDetour: false }
  /** Resolves with the replies when the stream ends. */
  const offer = (bytes: Uint8Array): Promise<quoratepeer.CallbackFrame[]> =>
    new Promise((resolve) => {
      const [channel, replies] = [context!.dial(route), [] as quoratepeer.CallbackFrame[]]
      new DialedCall(channel, '/quoratepeer.Raft/Callback', CallbackFrameCodec, {
        onReply: (reply) => replies.push(reply),
        onWritable: () => undefined,
        onEnd: () => {
          channel.cut()
          resolve(replies)
        },
      }).write(bytes)
    })
  for (const [change, code] of [
    [{ clusterId: 7n }, PeerCode.CLUSTER_ID_MISMATCH],
    [{ fromId: 9n }, PeerCode.MEMBER_REMOVED],
    [{ toId: 7n }, PeerCode.TO_MISMATCH],
    [{ incarnationId: 7n }, PeerCode.DUPLICATE_INCARNATION],
    [{}, PeerCode.CLOSING],
  ] as const) {
    const hello = Object.assign(context!.hello(Lane.LANE_CALLBACK, b.id, route), change)
    const replies = await offer(CallbackFrameCodec.encode(Object.assign(new CallbackFrame(), { hello })))
    t.same(
      replies.map(({ ack }) => ack?.code),
      [code],
    )
  }
  const random = seededRandom()
  for (let i = 0; i < 30; i++) {
    const replies = await offer(Uint8Array.from({ length: random.below(40) }, () => random.below(256)))
    t.ok(replies.every(({ ack, data }) => ack?.code !== PeerCode.ACCEPTED && data.length === 0))
  }
  await travels(b, a)
})

t.test('a tunnel that is not read closes at its limit', async (t) => {
  const tunnel = new Tunnel()
  tunnel.onData(new Uint8Array(PEER_LIMITS.tunnelUnreadBytes))
  t.notOk(tunnel.destroyed)
  tunnel.onData(new Uint8Array(1))
  t.ok(tunnel.destroyed)
})

t.test('the process at the listed URL takes over again from a copy', async (t) => {
  const { a: copy, b, gate } = await oneWay(t)
  await connected(copy, b)
  const original = await start(t, 1, { random: seededRandom(77) })
  original.network.setPeers([{ id: b.id, urls: [b.url] }], [])
  gate.to = original.port
  await connected(original, b)
  await travels(original, b)
  await travels(b, original)
  t.equal(copy.network.activeSinceMs(b.id), undefined)
})

for (const how of ['by a probe', 'by refusals'] as const) {
  t.test(`a copy that has noticed the original ${how} gets no messages while that is down`, async (t) => {
    const clock = new HandClock({ turns: 'process' })
    const [original, b] = [await start(t, 1), await start(t, 2)]
    original.network.setPeers([{ id: b.id, urls: [b.url] }], [])
    b.network.setPeers([{ id: original.id, urls: [original.url] }], [])
    await connected(original, b)
    const copy = await start(t, 1, { random: seededRandom(77), ...(how === 'by refusals' && { clock }) })
    if (how === 'by a probe') {
      const occupants = [original, copy, b].map(({ url }) => copy.network.linkInspector!.occupantOf(url))
      t.same(await Promise.all(occupants), ['twin', 'self', 'member'])
    }
    copy.network.setPeers([{ id: b.id, urls: [b.url] }], [])
    await until(() => {
      clock.tick(50)
      return copy.log.lines.some(({ message }) => message.startsWith('another process runs with the ID'))
    })
    t.ok(linkOf(copy).isDuplicate)
    await original.close()
    await until(() => {
      clock.tick(20)
      b.network.send([message(MessageType.MsgHeartbeat, b, copy)])
      // The detour to its advertised URL was tried.
      return copy.log.lines.some(({ message }) => message.includes('another process runs with its member ID'))
    })
    t.same(copy.receiver.messages, [])
    t.equal(b.network.activeSinceMs(copy.id), undefined)
  })
}
