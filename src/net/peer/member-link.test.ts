// The proxy's link to a member against the HTTP/2 server of Node.js, and against frames written by hand.

import { once } from 'node:events'
import {
  type ServerHttp2Session,
  type ServerHttp2Stream,
  constants,
  createServer as createHttp2Server,
} from 'node:http2'
import { type AddressInfo, type Server, type Socket, createServer } from 'node:net'
import t, { type Test } from 'tap'
import { runSeed, seededRandom, until } from '#support/base.ts'
import type { MemberLink, ResponseListener } from '../../env/index.ts'
import { HandClock } from '#support/env.ts'
import { SETTINGS, frame, hex, literal } from '#support/net/http2.ts'
import { framed } from '#support/net.ts'
import { type Keepalive, memberLinks } from './member-link.ts'

const SEED = runSeed()
const WINDOW_BYTES = 128 * 1024
const PING = hex('000008 06 00 00000000')

async function linkTo(t: Test, server: Server, keepalive?: Keepalive) {
  const sockets: Socket[] = []
  server.on('connection', (socket) => sockets.push(socket.on('error', () => undefined)))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const clock = new HandClock({ turns: 'process' })
  const link = memberLinks(clock, WINDOW_BYTES)({ endpoint: url, url, keepalive })
  t.teardown(() => {
    link.close()
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  const connected = () => until(() => (clock.skip(50), link.connect()))
  await connected()
  return { link, clock, sockets, connected }
}

function call(link: MemberLink, more: Partial<ResponseListener> = {}, bytesMax = Infinity) {
  const messages: Buffer[] = []
  let onEnd: ResponseListener['onEnd'] = () => undefined
  const ended = new Promise<string>(
    (resolve) => (onEnd = ({ code, message }, isSent) => resolve(`${code} ${isSent} ${message}`)),
  )
  const own = link.call('/a/B', { token: 't' }, bytesMax, {
    onMessage: (bytes) => messages.push(Buffer.from(bytes)),
    onEnd,
    ...more,
  })
  own.write(Buffer.from('x'), true)
  return { own, messages, ended }
}

function respond(stream: ServerHttp2Stream, body: Buffer): void {
  stream.on('error', () => undefined).resume()
  stream.respond({}, { waitForTrailers: true })
  stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' })).end(body)
}

/** Responds to each request with the frames of `reply`. */
const serverOfFrames = (reply: (id: number) => Buffer[]): Server =>
  createServer({ noDelay: true }, (socket) => {
    let id = -1
    socket.write(SETTINGS)
    socket.on('data', (bytes: Buffer) => bytes.includes('token') && socket.write(Buffer.concat(reply((id += 2)))))
  })

t.test(`messages are found however frames cut them, and a cut one fails, SEED=${SEED}`, async (t) => {
  const { below, bytes } = seededRandom(SEED)
  let body = Buffer.alloc(0)
  const { link } = await linkTo(
    t,
    serverOfFrames((id) => {
      const frames = [frame(1, 4, id, hex('88'))]
      for (let pos = 0; pos < body.length;) frames.push(frame(0, 0, id, body.subarray(pos, (pos += below(12)))))
      return [...frames, frame(1, 5, id, literal('grpc-status', '0'))]
    }),
  )
  for (let round = 0; round < 100; round++) {
    const sent = Array.from({ length: below(4) }, () => Buffer.from(bytes(below(20))))
    const rest = framed(Buffer.alloc(9)).subarray(0, below(2) * below(14))
    body = Buffer.concat([...sent.map((each) => framed(each)), rest])
    const { messages, ended } = call(link)
    t.same([await ended, messages], [rest.length === 0 ? '0 true ' : '13 true unexpected EOF', sent])
  }
})

t.test('a held response stops at its window while others go on, and a wider window needs no credit', async (t) => {
  const body = framed(Buffer.alloc(8 * WINDOW_BYTES))
  const { link } = await linkTo(
    t,
    createHttp2Server().on('stream', (stream: ServerHttp2Stream) => respond(stream, body)),
  )
  let gotBytes = 5
  const held = call(link, {
    onBegun() {
      held.own.hold()
      return (piece) => (gotBytes += piece.length)
    },
  })
  for (const windows of [1, 4]) {
    await until(() => gotBytes >= windows * WINDOW_BYTES)
    t.equal(await call(link).ended, '0 true ')
    t.equal(gotBytes, windows * WINDOW_BYTES)
    if (windows === 1) held.own.widen(3 * WINDOW_BYTES)
  }
  held.own.release()
  t.same([await held.ended, gotBytes], ['0 true ', body.length])
  t.equal(await call(link, {}, 10).ended, '8 true grpc: received message larger than max (1048576 vs. 10)')
})

t.test('a member that ignores the window loses its connection', async (t) => {
  const piece = framed(Buffer.alloc(16_000))
  const { link } = await linkTo(
    t,
    serverOfFrames((id) => Array.from({ length: 10 }, () => frame(0, 0, id, piece))),
  )
  const { own, ended } = call(link)
  own.hold()
  t.equal(await ended, '14 true Protocol error')
})

t.test('after GOAWAY open calls end, later ones count as not sent, and the link dials again', async (t) => {
  const streams: ServerHttp2Stream[] = []
  const server = createHttp2Server().on('stream', (stream: ServerHttp2Stream) =>
    streams.push(stream.on('error', () => undefined)),
  )
  const { link, connected, sockets } = await linkTo(t, server)
  const [first, second] = [call(link), call(link)]
  await until(() => streams.length === 2)
  ;(streams[0]!.session as ServerHttp2Session).goaway(constants.NGHTTP2_NO_ERROR, 1)
  t.equal(await second.ended, '14 false Stream refused by server')
  await connected()
  respond(streams[0]!, framed(Buffer.from('late')))
  t.same([await first.ended, String(first.messages), sockets.length], ['0 true ', 'late', 2])
})

t.test('calls of one turn leave in one write', async (t) => {
  const chunks: Buffer[] = []
  const server = createServer((socket) => socket.on('data', (bytes: Buffer) => chunks.push(bytes)).write(SETTINGS))
  const { link, clock } = await linkTo(t, server)
  await until(() => Buffer.concat(chunks).includes(hex('000000 04 01')))
  chunks.length = 0
  clock.turns = 'hand'
  for (let i = 0; i < 10; i++) {
    call(link)
    await new Promise(setImmediate)
  }
  await clock.turn()
  await until(() => chunks.length > 0)
  t.equal(chunks[0]!.toString('latin1').split('token').length, 11)
})

for (const withoutCalls of [false, true]) {
  t.test(`a silent member is pinged and given up, withoutCalls=${withoutCalls}`, async (t) => {
    let received = Buffer.alloc(0)
    const server = createServer((socket) =>
      socket.on('data', (bytes: Buffer) => (received = Buffer.concat([received, bytes]))).write(SETTINGS),
    )
    const { link, clock } = await linkTo(t, server, { timeMs: 10_000, timeoutMs: 5000, withoutCalls })
    clock.tick(11_000)
    const { ended } = call(link)
    await until(() => received.includes('token'))
    t.equal(received.includes(PING), withoutCalls)
    clock.tick(1000)
    await until(() => received.includes(PING))
    t.ok(link.connect())
    clock.tick(5000)
    t.equal(await ended, '14 true keepalive ping failed to receive ACK within timeout')
    t.notOk(link.connect())
  })
}

t.test('an acknowledged ping keeps the connection', async (t) => {
  let pings = 0
  const server = createHttp2Server().on('session', (session) => session.on('ping', () => pings++))
  server.on('stream', (stream: ServerHttp2Stream) => respond(stream, Buffer.alloc(0)))
  const { link, clock } = await linkTo(t, server, { timeMs: 10_000, timeoutMs: 5000, withoutCalls: true })
  for (let i = 1; i <= 3; i++) {
    clock.tick(11_000)
    t.same([await call(link).ended, pings], ['0 true ', i])
  }
})
