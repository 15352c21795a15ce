// The client between members against the HTTP/2 server of Node.js, and against frames written by hand.

import { once } from 'node:events'
import { type ServerHttp2Stream, type Settings, createServer as createHttp2Server } from 'node:http2'
import { type AddressInfo, type Server, type Socket, createServer } from 'node:net'
import t, { type Test } from 'tap'
import { runSeed, seededRandom, until } from '#support/base.ts'
import { HandClock } from '#support/env.ts'
import { IoBatcher } from '../http2/index.ts'
import { SETTINGS, frame, hex, literal, setting, uint32 } from '#support/net/http2.ts'
import { framed, realClock, textCodec } from '#support/net.ts'
import { LookupFailed } from '../../host/index.ts'
import type { DialOptions } from './dial.ts'
import { DialedCall } from './dialed-call.ts'
import { DialedChannel } from './dialed-channel.ts'
import { dialTunnel } from '../peer/http-tunnel.ts'

const ROUNDS = Number(process.env['FUZZ_ROUNDS'] ?? 200)
const SEED = runSeed()
const MIB = 1024 * 1024
const OK = '0 ended by the remote member'
const batcher = new IoBatcher(realClock)

async function listen(t: Test, server: Server): Promise<number> {
  const sockets: Socket[] = []
  server.on('connection', (socket) => sockets.push(socket.on('error', () => undefined)))
  t.teardown(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return (server.address() as AddressInfo).port
}

const dial = (port: number, host = '127.0.0.1', more: Partial<DialOptions> = {}): DialedChannel =>
  new DialedChannel(`http://${host}:${port}`, { clock: realClock, batcher, ...more }, 16 * MIB).open()

const serve = (t: Test, onStream: (stream: ServerHttp2Stream) => void, settings: Settings = {}): Promise<number> =>
  listen(
    t,
    createHttp2Server({ settings }).on('stream', (stream: ServerHttp2Stream) =>
      onStream(stream.on('error', () => undefined)),
    ),
  )

const echo = (stream: ServerHttp2Stream): void => {
  stream.respond({}, { waitForTrailers: true })
  stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' })).pipe(stream)
}

/** `ended` has the replies and the status. */
function call(channel: DialedChannel, request = 'x', isLast = true) {
  const seen: string[] = []
  let resolve: (text: string) => void
  const ended = new Promise<string>((given) => (resolve = given))
  const dialed = new DialedCall(channel, '/a/B', textCodec, {
    onReply: (reply) => seen.push(reply),
    onWritable: () => undefined,
    onEnd: (reason, code) => resolve([...seen, code, reason].join(' ')),
  })
  dialed.write(Buffer.from(request), isLast)
  return { dialed, ended }
}

/** Responds to the first request of each connection with `reply()`, and closes. */
const serveBytes = (t: Test, reply: () => Buffer): Promise<number> =>
  listen(
    t,
    createServer((socket) => {
      socket.write(SETTINGS)
      socket.on('data', (bytes) => bytes.includes('/a/B') && socket.end(reply()))
    }),
  )

t.test('a failed channel has the cause as a code', async (t) => {
  const causeAt = async (channel: DialedChannel) => (await call(channel).ended, channel.cause)
  const closed = createServer()
  const port = await listen(t, closed)
  await once(closed.close(), 'close')
  t.equal(await causeAt(dial(port)), 'refused')
  const addressesOf = () => Promise.reject(new LookupFailed('any words'))
  t.equal(await causeAt(dial(port, 'a.invalid', { addressesOf })), 'lookup')
  const http1 = await listen(
    t,
    createServer((socket) =>
      socket.on('error', () => undefined).end('HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n'),
    ),
  )
  t.equal(await causeAt(dial(http1)), 'only-http1')
  const overHttp1 = () => dialTunnel(`http://127.0.0.1:${http1}`, { clock: realClock })
  t.equal(await causeAt(dial(http1, '127.0.0.1', { overHttp1 })), 'no-tunnel')
})

t.test('a message larger than all windows travels both ways', async (t) => {
  const text = 'abcdefghi'.repeat(MIB)
  t.ok((await call(dial(await serve(t, echo)), text).ended) === `${text} ${OK}`)
})

t.test('a write completes only when the receiver takes it, and other calls pass it', async (t) => {
  let held: ServerHttp2Stream | undefined
  const channel = dial(await serve(t, (stream) => (held === undefined ? (held = stream) : echo(stream))))
  const { dialed } = call(channel, 'x'.repeat(MIB), false)
  t.equal(await call(channel).ended, `x ${OK}`)
  t.notOk(dialed.isWritable)
  held!.resume()
  await until(() => dialed.isWritable)
  const closed = once(held!.session!, 'close')
  dialed.cancel()
  channel.close()
  await closed
  t.equal(held!.rstCode, 8)
})

t.test('calls wait for the server’s limit of streams', async (t) => {
  const channel = dial(await serve(t, echo, { maxConcurrentStreams: 1, headerTableSize: 0 }))
  const calls = ['a', 'b', 'c'].map((text) => call(channel, text).ended)
  t.same(await Promise.all(calls), [`a ${OK}`, `b ${OK}`, `c ${OK}`])
})

t.test('acknowledges pings; after GOAWAY an open call finishes and the channel is spent', async (t) => {
  const leave = (stream: ServerHttp2Stream): void => {
    stream.session!.goaway()
    echo(stream)
  }
  const channel = dial(await serve(t, (stream) => stream.session!.ping(() => leave(stream))))
  t.equal(await call(channel).ended, `x ${OK}`)
  t.ok(channel.isSpent)
})

const HEAD = frame(1, 4, 1, hex('88'))
const data = (bytes: Buffer): Buffer => frame(0, 0, 1, bytes)
const trailers = (code: string, text = ''): Buffer =>
  frame(1, 5, 1, Buffer.concat([literal('grpc-status', code), literal('grpc-message', text)]))
const BROKEN = '14 Protocol error'
const RESPONSES: readonly (readonly [string, ...Buffer[]])[] = [
  [`a b ${OK}`, HEAD, data(hex('00 00000001 61 0000')), frame(0, 8, 1, hex('01 000001 62 00')), trailers('0')],
  ['7 é 100% %zz', trailers('7', '%C3%A9 100%25 %zz')],
  ['2 odd', trailers('99', 'odd')],
  [OK, frame(99, 0, 0), frame(1, 1, 1, hex('88')), frame(9, 4, 1, literal('grpc-status', '0'))],
  ['12 Received HTTP status code 404', frame(1, 4, 1, hex('8d')), data(Buffer.from('not found'))],
  ['13 Received RST_STREAM with code 0 (Call ended without gRPC status)', HEAD, frame(0, 1, 1)],
  ['13 unexpected EOF', HEAD, data(hex('00 00')), trailers('0')],
  ['8 grpc: received message larger than max (16777217 vs. 16777216)', HEAD, data(hex('00 01000001'))],
  ['13 grpc: compressed flag set with identity or empty encoding', HEAD, data(framed(hex('61'), 1))],
  ['1 Call cancelled', frame(3, 0, 1, uint32(8))],
  ['14 Stream refused by server', frame(7, 0, 0, uint32(0, 0))],
  ['14 Connection dropped', HEAD],
  [BROKEN, frame(0, 0, 3)],
  [BROKEN, frame(0, 8, 1, hex('01'))],
  [BROKEN, frame(1, 4, 1, hex('ff'))],
  [BROKEN, frame(1, 0, 1), HEAD],
  [BROKEN, frame(4, 0, 0, setting(5, 1))],
  [BROKEN, frame(5, 4, 1, uint32(2))],
  [BROKEN, frame(6, 0, 0, uint32(1))],
  [BROKEN, frame(8, 0, 1, uint32(2 ** 31 - 1))],
  [BROKEN, Buffer.from('HTTP/1.1 400 Bad Request\r\n\r\n')],
]

t.test('each end of a call has its code and text', async (t) => {
  for (const [expected, ...frames] of RESPONSES) {
    t.equal(await call(dial(await serveBytes(t, () => Buffer.concat(frames)))).ended, expected)
  }
})

t.test(`a call ends whatever the server sends, SEED=${SEED}`, async (t) => {
  const next = seededRandom(SEED).uint32
  const below = (limit: number): number => next() % limit
  const frames = RESPONSES.flatMap(([, ...some]) => some)
  const port = await serveBytes(t, () => {
    const bytes = Buffer.concat(Array.from({ length: 1 + below(5) }, () => frames[below(frames.length)]!))
    for (let left = below(3); left > 0; left--) bytes[below(bytes.length)]! ^= 1 << below(8)
    return bytes
  })
  const ends = new Set<string>()
  for (let i = 0; i < ROUNDS; i++) ends.add(await call(dial(port)).ended)
  t.ok(ends.size > 8, `${ends.size} kinds of ends`)
})

t.test('tries the next address of a name after one that closes, and beside one that is silent', async (t) => {
  const clock = new HandClock({ turns: 'process' })
  const working = createHttp2Server().on('stream', echo)
  const sockets: Socket[] = []
  const port = await listen(
    t,
    createServer((socket) => {
      const count = sockets.push(socket)
      if (count === 1) socket.destroy()
      else if (count === 2) socket.resume()
      else working.emit('connection', socket)
    }),
  )
  const addressesOf = async () => Array.from({ length: 4 }, () => ({ address: '127.0.0.1', family: 4 }))
  const { ended } = call(dial(port, 'member.invalid', { clock, addressesOf }))
  await until(() => sockets.length === 2)
  clock.tick(250)
  t.equal(await ended, `x ${OK}`)
  await until(() => sockets[1]!.destroyed)
  t.same([sockets.length, clock.timers], [3, 0])
})

t.test('explains a name without an address, and refuses a secure URL without TLS', async (t) => {
  const addressesOf = (host: string) => Promise.reject(new LookupFailed(`lookup ${host}: no such host`))
  t.equal(await call(dial(1, 'a.invalid', { addressesOf })).ended, '14 dial tcp: lookup a.invalid: no such host')
  t.throws(() => new DialedChannel('https://a.invalid:1', { clock: realClock, batcher }, 1), /no TLS for/)
})
