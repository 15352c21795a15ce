import { once } from 'node:events'
import { type ServerHttp2Stream, createServer as createHttp2Server } from 'node:http2'
import { type AddressInfo, type Socket, connect, createServer } from 'node:net'
import t, { type Test } from 'tap'
import { until } from '#support/base.ts'
import { FAR_MS, HandClock } from '#support/env.ts'
import { textCodec } from '#support/net.ts'
import type { EtcdError } from '../api.ts'
import { NotSent } from '../link/link.ts'
import { GrpcLink } from './grpc-link.ts'

const METHOD = { name: 'Wait', kind: 'unary', request: textCodec, response: textCodec } as const
const ignore = (): void => undefined

/** Opens a call through a relay, which then holds back the server's bytes on that connection and on later ones. */
async function heldCall(t: Test, request = '') {
  const server = createHttp2Server()
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const relayed: { near: Socket; far: Socket }[] = []
  const pass = (i: number): unknown => relayed[i]!.far.pipe(relayed[i]!.near)
  const relay = createServer((near) => {
    const far = connect((server.address() as AddressInfo).port, '127.0.0.1')
    near.on('error', ignore).pipe(far.on('error', ignore))
    if (relayed.push({ near, far }) === 1) pass(0)
  })
  await once(relay.listen(0, '127.0.0.1'), 'listening')
  const clock = new HandClock({ turns: 'process' })
  const events: string[] = []
  const link = new GrpcLink({
    // gRPC compares deadlines with the real time.
    clock: { wallMs: Date.now, monotonicMs: () => clock.monotonicMs(), after: clock.after.bind(clock) },
    endpoint: `127.0.0.1:${(relay.address() as AddressInfo).port}`,
    keepaliveTimeMs: 0,
    onEvent: ({ type }) => events.push(type),
  })
  t.teardown(() => {
    for (const { near, far } of relayed) for (const socket of [near, far]) socket.destroy()
    for (const each of [link, relay, server]) each.close()
  })
  await link.dial(FAR_MS, true)
  const outcome = link.unary({ name: 'test' }, METHOD, request, { headers: {} }).catch(({ code }: EtcdError) => code)
  const [stream] = (await once(server, 'stream')) as [ServerHttp2Stream]
  await once(stream.on('error', ignore).resume(), 'end')
  const [old, { near, far }] = [link.connection() as Socket, relayed[0]!]
  far.unpipe(near)
  await until(() => old.bytesRead === near.bytesWritten)
  link.redial()
  const isOpenAfter = (ms: number): boolean => {
    for (let i = 0; i < ms; i += 100) clock.tick(100)
    return !old.destroyed
  }
  const answerNew = async (): Promise<void> => {
    const dialed = link.dial(FAR_MS, true)
    await until(() => relayed.length === 2)
    pass(1)
    await dialed
    await until(() => events.length === 3)
  }
  return { old, stream, outcome, events, isOpenAfter, answerNew, answerOld: () => pass(0), relayed }
}

t.test('closes a silent connection once the new one answers, and reports both', async (t) => {
  const { outcome, events, isOpenAfter, answerNew } = await heldCall(t)
  await answerNew()
  t.same([isOpenAfter(5000), isOpenAfter(2000)], [true, false])
  t.equal(await outcome, 'UNAVAILABLE')
  t.same(events, ['connected', 'disconnected', 'connected'])
})

t.test('keeps it through a pause of the server, after which it answers a ping', async (t) => {
  const { old, stream, outcome, isOpenAfter, answerNew, answerOld } = await heldCall(t)
  t.ok(isOpenAfter(60_000))
  await answerNew()
  const [pinged, { bytesRead }] = [once(stream.session!, 'ping'), old]
  t.ok(isOpenAfter(1000))
  await pinged
  answerOld()
  await until(() => old.bytesRead > bytesRead)
  t.ok(isOpenAfter(60_000))
  stream.respond({ 'grpc-status': '5' }, { endStream: true })
  t.equal(await outcome, 'NOT_FOUND')
})

t.test('dials no new connection until one is needed', async (t) => {
  const { stream, outcome, isOpenAfter, answerOld, relayed } = await heldCall(t)
  t.ok(isOpenAfter(60_000))
  answerOld()
  // A dial would reach the relay within these round trips.
  for (let i = 0; i < 20; i++) await new Promise((resolve) => stream.session!.ping(resolve))
  stream.respond({ 'grpc-status': '5' }, { endStream: true })
  t.same([await outcome, relayed.length], ['NOT_FOUND', 1])
})

t.test('gives a large request the time to cross a slow link', async (t) => {
  const { isOpenAfter, answerNew } = await heldCall(t, 'x'.repeat(200_000))
  await answerNew()
  t.same([isOpenAfter(55_000), isOpenAfter(2000)], [true, false])
})

const realLink = (t: Test, endpoint: string): GrpcLink => {
  const link = new GrpcLink({ clock: Object.assign(new HandClock(), { wallMs: Date.now }), endpoint })
  t.teardown(() => link.close())
  return link
}
const call = (link: GrpcLink): Promise<unknown> =>
  link.unary({ name: 'test' }, METHOD, '', { headers: {}, timeoutMs: FAR_MS, connectMs: FAR_MS })

t.test('a call to a name that does not resolve counts as not sent', async (t) => {
  // No DNS server can be asked for a name with an empty label.
  const error = await call(realLink(t, 'no..such.invalid:1')).catch((error: unknown) => error)
  t.ok(error instanceof NotSent && /Name resolution failed/.test(error.reason.message), String(error))
})

t.test('so does a call whose channel is closed before it has started', async (t) => {
  const server = createHttp2Server()
  t.teardown(() => server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const link = realLink(t, `127.0.0.1:${(server.address() as AddressInfo).port}`)
  await link.dial(FAR_MS, true)
  const outcome = call(link).catch((error: unknown) => error)
  link.close()
  const error = await outcome
  t.ok(error instanceof NotSent && /closed before call started/.test(error.reason.message), String(error))
})
