// Tests lanes against a member that the test plays, with time set by the test.

import { type AddressInfo, type Socket, createServer } from 'node:net'
import t from 'tap'
import { until } from '#support/base.ts'
import { BUILD, index } from '../../base/index.ts'
import { type StreamCall, type StreamHandler, streamMethod } from '../../env/index.ts'
import { quoratepeer, raftpb } from '../../proto/index.ts'
import { listenSpecs } from '../address.ts'
import { ServicePort } from '../service-port.ts'
import { createGrpcServer } from '../grpc/index.ts'
import { exchange, grpcOptions, realClock } from '#support/net.ts'
import { ReceivedBatch, type ReceivedFrame, receivedFrameCodec } from './frames.ts'
import { AcceptedTunnels } from './http-tunnel.ts'
import { PEER_LIMITS } from './limits.ts'
import { CLUSTER, TestLog, type TestMember, entries, message, startMember } from '#support/net/peer.ts'
import { HandClock } from '#support/env.ts'
import { matches } from '#support/match.ts'

const { MessageType } = raftpb
const { RaftService, LaneReply, PeerCode } = quoratepeer

class PlayedStream implements StreamHandler<ReceivedFrame> {
  readonly method: string
  readonly call: StreamCall<quoratepeer.LaneReply>
  readonly messages: raftpb.Message[] = []
  readonly batchBytes: number[] = []
  readonly pings: bigint[] = []
  hello: quoratepeer.Hello | undefined
  isOver = false

  constructor(method: string, call: StreamCall<quoratepeer.LaneReply>) {
    this.method = method
    this.call = call
  }

  onMessage(frame: ReceivedFrame): void {
    if (frame instanceof ReceivedBatch) {
      this.batchBytes.push(frame.sizeBytes)
      for (let m = frame.next(); m !== undefined; m = frame.next()) this.messages.push(m)
    } else if (frame.hello !== undefined) this.hello = frame.hello
    else if (frame.ping !== undefined) this.pings.push(frame.ping.nonce)
  }

  onHalfClose(): void {
    this.isOver = true
  }

  onCancel(): void {
    this.isOver = true
  }

  onDrain(): void {
    // Nothing waits.
  }

  ack(fields: Partial<quoratepeer.HelloAck> = {}): void {
    const reply = new LaneReply()
    reply.ack = Object.assign(
      new quoratepeer.HelloAck(),
      { clusterId: CLUSTER, memberId: 2n, creditBytes: 1 << 20, release: BUILD.version },
      fields,
    )
    this.call.send(reply)
  }

  credit(addBytes: number): void {
    const reply = new LaneReply()
    reply.credit = new quoratepeer.Credit()
    reply.credit.addBytes = addBytes
    this.call.send(reply)
  }

  pong(nonce: bigint, unixMs: number): void {
    const reply = new LaneReply()
    reply.pong = new quoratepeer.Pong()
    reply.pong.nonce = nonce
    reply.pong.unixMs = unixMs
    this.call.send(reply)
  }
}

/** Starts member 1; the test plays member 2. */
async function setup(t: { teardown(run: () => unknown): void }) {
  const streams: PlayedStream[] = []
  const play = (name: string) =>
    streamMethod<ReceivedFrame, quoratepeer.LaneReply>({
      name,
      kind: 'bidi_stream',
      endless: true,
      request: receivedFrameCodec,
      response: quoratepeer.LaneReplyCodec,
      open: (call) => {
        const stream = new PlayedStream(name, call)
        streams.push(stream)
        return stream
      },
    })
  const port = new ServicePort({
    specs: listenSpecs(['http://127.0.0.1:0']),
    tls: undefined,
    clock: realClock,
    logger: new TestLog(),
    endpoint: 'peer',
    connectionsMax: 100,
  })
  await port.open()
  const methods = [play(RaftService.methods.control.name), play(RaftService.methods.append.name)]
  const grpc = createGrpcServer({ ...grpcOptions([{ name: RaftService.name, methods }]), receiveBytesMax: 1 << 25 })
  // The dial after an unanswered one uses the tunnel.
  const tunnels = new AcceptedTunnels(realClock, grpc)
  port.serve({ grpc, http: (request, response) => void tunnels.respond(request, response) })
  const clock = new HandClock({ turns: 'process' })
  const a = await startMember(1, { clock })
  t.teardown(async () => {
    await a.close()
    // The last timers end with their sockets, although no time passes.
    await until(() => clock.timers === 0)
    await port.close(100)
  })
  const b = 2n as TestMember['id']
  a.network.setPeers([{ id: b, urls: [`http://127.0.0.1:${port.listeners[0]!.port}`] }], [])
  const stream = async (method: string, nth = 1): Promise<PlayedStream> => {
    const found = () => streams.filter((s) => s.method === method && s.hello !== undefined)
    await until(() => found().length >= nth)
    return found()[nth - 1]!
  }
  /** Resolves once a new connection has come and gone without any message on the lanes. */
  const quiet = async (): Promise<void> => {
    const count = (): number => streams.reduce((sum, { messages }) => sum + messages.length, 0)
    for (let before = -1; before !== count();) {
      before = count()
      await exchange(port.listeners[0]!.port, '\0\0\0\0\r\n\r\n')
    }
  }
  return { a, b, clock, streams, stream, quiet }
}
const openLanes = ({ log }: TestMember): number => log.count('established TCP streaming connection with remote peer')
const isActive = (a: TestMember, b: TestMember['id']) => () => a.network.activeSinceMs(b) !== undefined

t.test('stays closed to a process of an older release, and opens to the next one', async (t) => {
  const { a, b, clock, stream } = await setup(t)
  const isOlder = (): boolean => a.network.linkInspector!.links()[0]!.isOlder === true
  const refused = ['0.11.0', '']
  for (const [i, release] of refused.entries()) {
    const control = await stream('Control', i + 1)
    control.ack({ release })
    await until(() => control.isOver)
    t.ok(isOlder())
    t.equal(openLanes(a), 0)
    clock.advance(2 * PEER_LIMITS.refusedRedialMs)
  }
  // The upgraded member may be unable to dial us.
  ;(await stream('Control', refused.length + 1)).ack()
  await until(isActive(a, b))
  t.notOk(isOlder())
})

t.test('the handshake identifies the dialer', async (t) => {
  const { a, b, stream, streams } = await setup(t)
  const control = await stream('Control')
  matches(t, control.hello, {
    protocolVersion: 1,
    lane: 1,
    clusterId: CLUSTER,
    fromId: 1n,
    toId: 2n,
    serverVersion: '3.7.0',
    peerUrls: [a.url],
    release: BUILD.version,
  })
  t.equal(streams.length, 1, 'the append lane waits for the first')
  t.equal(a.network.activeSinceMs(b), undefined)
  control.ack()
  const append = await stream('Append')
  t.equal(append.hello?.lane, 2)
  t.equal(append.hello?.incarnationId, control.hello?.incarnationId)
  t.not(a.network.activeSinceMs(b), undefined)
})

t.test('refuses the response of another member or cluster', async (t) => {
  const { a, b, clock, stream } = await setup(t)
  ;(await stream('Control')).ack({ memberId: 3n as never })
  await until(() => clock.timers === 2)
  clock.tick(PEER_LIMITS.redialMs * 1.2)
  ;(await stream('Control', 2)).ack({ clusterId: 9n as never, code: PeerCode.MEMBER_REMOVED })
  await until(() => clock.timers === 2)
  clock.tick(PEER_LIMITS.refusedRedialMs * 1.2)
  const reply = new LaneReply()
  reply.goAway = Object.assign(new quoratepeer.GoAway(), { code: PeerCode.MEMBER_REMOVED, message: 'removed' })
  ;(await stream('Control', 3)).call.send(reply)
  await until(() => clock.timers === 2)
  clock.tick(PEER_LIMITS.redialMs * 1.2)
  await stream('Control', 4)
  t.equal(a.network.activeSinceMs(b), undefined)
  t.equal(a.receiver.removed, 0)
})

t.test('pings a silent lane, and breaks it without a pong', async (t) => {
  const { a, b, clock, stream, quiet } = await setup(t)
  const control = await stream('Control')
  control.ack()
  const append = await stream('Append')
  append.ack()
  await until(isActive(a, b))
  const since = a.network.activeSinceMs(b)
  await until(() => openLanes(a) === 2)
  clock.tick(PEER_LIMITS.pingMs)
  await until(() => control.pings.length === 1 && append.pings.length === 1)
  clock.tick(40)
  control.pong(control.pings[0]!, clock.wallMs() - 5000)
  append.pong(append.pings[0]!, clock.wallMs())
  await until(() => a.metrics.of('etcd_network_peer_round_trip_time_seconds', '2') === 1)
  t.equal(a.log.count('prober found high clock drift'), 1)
  // Frames of any kind keep the lane alive.
  for (let i = 0; i < 5; i++) {
    clock.tick(PEER_LIMITS.pingMs)
    await until(() => control.pings.length === i + 2)
    control.credit(1)
    append.credit(1)
    await quiet()
  }
  t.equal(a.network.activeSinceMs(b), since, 'active without a break')
  for (let ms = 0; ms < PEER_LIMITS.silenceMs + 400; ms += 200) clock.tick(200)
  t.equal(a.network.activeSinceMs(b), undefined)
  await until(() => control.isOver && append.isOver)
  t.equal(a.log.count('lost TCP streaming connection with remote peer'), 2)
  await until(() => a.receiver.unreachable.length === 1)
})

t.test('a stalled loop does not break the lanes', async (t) => {
  const { a, b, clock, stream } = await setup(t)
  ;(await stream('Control')).ack()
  await until(isActive(a, b))
  const start = clock.monotonicMs()
  clock.skip(60_000)
  t.equal(clock.monotonicMs(), start + 60_000)
  clock.tick(PEER_LIMITS.checkMs)
  t.not(a.network.activeSinceMs(b), undefined)
})

t.test('dials again when a dial gets no response in time', async (t) => {
  const { a, b, clock, stream } = await setup(t)
  const first = await stream('Control')
  a.network.send([message(MessageType.MsgVote, a, b)])
  for (let ms = 0; ms < PEER_LIMITS.silenceMs + 400; ms += 200) clock.tick(200)
  await until(() => first.isOver)
  // Messages that waited for the failed dial are dropped, like those between two dials.
  await until(() => a.receiver.unreachable.length === 1)
  clock.tick(PEER_LIMITS.redialMs * 1.2)
  const second = await stream('Control', 2)
  a.network.send([message(MessageType.MsgVote, a, b, { index: index(5) })])
  second.ack()
  await until(() => second.messages.length === 1)
  t.equal(second.messages[0]!.index, 5)
})

t.test('a proposal does not wait for the control lane', async (t) => {
  const { a, b, stream } = await setup(t)
  await stream('Control')
  a.network.send([message(MessageType.MsgProp, a, b, { index: index(7) })])
  const append = await stream('Append')
  append.ack()
  await until(() => append.messages.length === 1)
  t.equal(append.messages[0]!.index, 7)
})

t.test('a proposal between two dials is sent with the next one, other messages are dropped', async (t) => {
  const { a, b, clock, stream } = await setup(t)
  ;(await stream('Control')).ack()
  ;(await stream('Append')).ack({ code: PeerCode.NOT_READY })
  await until(() => clock.timers === 2)
  a.network.send([message(MessageType.MsgApp, a, b), message(MessageType.MsgProp, a, b, { index: index(7) })])
  await until(() => a.receiver.unreachable.length === 1)
  clock.tick(PEER_LIMITS.redialMs * 1.2)
  const second = await stream('Append', 2)
  second.ack()
  await until(() => second.messages.length === 1)
  matches(t, second.messages[0], { type: MessageType.MsgProp, index: 7 })
})

t.test('redials have jitter and come at least as often as promised', async (t) => {
  const { a, clock, stream } = await setup(t)
  const delays: number[] = []
  for (let i = 1; i <= 12; i++) {
    const control = await stream('Control', i)
    control.ack({ code: PeerCode.NOT_READY })
    await until(() => clock.timers === 2)
    const start = clock.monotonicMs()
    for (let ms = 0; ms < 130 && clock.timers === 2; ms++) clock.tick(1)
    delays.push(clock.monotonicMs() - start)
  }
  t.ok(Math.min(...delays) >= 80 && Math.max(...delays) <= 121, String(delays))
  t.ok(new Set(delays).size > 3, String(delays))
  t.equal(a.log.count('request sent was ignored by remote peer'), 1, 'said once')
})

t.test("respects the other member's retry time, within limits", async (t) => {
  const { clock, stream } = await setup(t)
  ;(await stream('Control')).ack({ code: PeerCode.DUPLICATE_INCARNATION, retryAfterMs: 4_000_000 })
  await until(() => clock.timers === 2)
  clock.tick(PEER_LIMITS.silenceMs * 0.7)
  t.equal(clock.timers, 2)
  clock.tick(PEER_LIMITS.silenceMs * 0.5)
  await stream('Control', 2)
})

t.test('appends wait for credit', async (t) => {
  const { a, b, stream, quiet } = await setup(t)
  ;(await stream('Control')).ack()
  const append = await stream('Append')
  append.ack({ creditBytes: 500_000 })
  await until(() => {
    a.network.send([message(MessageType.MsgApp, a, b)])
    return append.messages.length > 0
  })
  await quiet()
  append.messages.length = append.batchBytes.length = 0
  const all = Array.from({ length: 40 }, (_, i) =>
    message(MessageType.MsgApp, a, b, { index: index(i), entries: entries(i, 1, 100_000) }),
  )
  a.network.send(all)
  await until(() => append.messages.length >= 4)
  await quiet()
  const first = append.messages.length
  t.ok(first < 10, `${first} messages for 500,000 bytes`)
  t.ok(Math.max(...append.batchBytes) <= PEER_LIMITS.batchBytes + 1000)
  append.credit(1_000_000)
  await until(() => append.messages.length >= first + 8)
  await quiet()
  t.ok(append.messages.length < first + 16)
  append.credit(10_000_000)
  await until(() => append.messages.length === 40)
  t.same(
    append.messages.map((m) => m.index),
    all.map((m) => m.index),
  )
})

t.test('heartbeats and votes do not wait for credit', async (t) => {
  const { a, b, stream, quiet } = await setup(t)
  const control = await stream('Control')
  control.ack({ creditBytes: 1 })
  await until(isActive(a, b))
  a.network.send([message(MessageType.MsgAppResp, a, b)])
  await until(() => control.messages.length === 1)
  a.network.send([
    message(MessageType.MsgAppResp, a, b, { index: index(2) }),
    message(MessageType.MsgHeartbeat, a, b, { index: index(3) }),
    message(MessageType.MsgVote, a, b, { index: index(4) }),
  ])
  await until(() => control.messages.length === 3)
  await quiet()
  t.same(
    control.messages.map((m) => m.index),
    [0, 3, 4],
  )
  control.credit(1000)
  await until(() => control.messages.length === 4)
  t.equal(control.messages[3]!.index, 2)
})

t.test('tells a connected member that it was removed', async (t) => {
  const { a, stream } = await setup(t)
  const control = await stream('Control')
  control.ack()
  await stream('Append')
  const reply = new LaneReply()
  reply.goAway = Object.assign(new quoratepeer.GoAway(), { code: PeerCode.MEMBER_REMOVED, message: 'removed' })
  control.call.send(reply)
  await until(() => a.receiver.removed === 1)
  await until(() => control.isOver)
})

t.test('an unanswered dial leaks no socket', async (t) => {
  const sockets = new Set<Socket>()
  let count = 0
  const silent = createServer((socket) => {
    count++
    sockets.add(socket.resume())
    socket.on('error', () => undefined)
    socket.on('close', () => sockets.delete(socket))
  })
  t.teardown(() => silent.close())
  await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve))
  const clock = new HandClock({ turns: 'process' })
  const a = await startMember(1, { clock })
  t.teardown(() => a.close())
  a.network.setPeers([{ id: 2n as never, urls: [`http://127.0.0.1:${(silent.address() as AddressInfo).port}`] }], [])
  for (let i = 1; i <= 3; i++) {
    await until(() => count === i && sockets.size === 1)
    clock.tick(PEER_LIMITS.silenceMs + PEER_LIMITS.checkMs)
    clock.tick(PEER_LIMITS.redialMs * 1.2)
  }
})
