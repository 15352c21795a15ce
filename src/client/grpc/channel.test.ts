import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { type ServerHttp2Stream, createServer as createHttp2Server } from 'node:http2'
import { type AddressInfo, type Socket, createServer } from 'node:net'
import t, { type Test } from 'tap'
import { textCodec } from '#support/net.ts'
import { parseEndpoint } from '../../base/index.ts'
import { GrpcChannel } from './channel.ts'

/** Returns a channel to a server that never responds, and the server's side of the first connection. */
async function silentServer(t: Test, scheme: string, settings = {}): Promise<[GrpcChannel, Promise<Socket>]> {
  const server = createServer()
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => void server.close())
  const endpoint = parseEndpoint(`${scheme}://127.0.0.1:${(server.address() as AddressInfo).port}`)
  const accepted = once(server, 'connection').then(([socket]) => (socket as Socket).on('error', () => undefined))
  return [new GrpcChannel({ clock: { wallMs: Date.now }, endpoint, isDirect: true, settings }), accepted]
}

const closeOf = (socket: Socket): Promise<unknown> => new Promise((resolve) => socket.once('close', resolve).resume())

t.test('closes a socket that connects after the channel was closed', async (t) => {
  const [channel, accepted] = await silentServer(t, 'http')
  const onDial = (): void => void process.nextTick(() => channel.close())
  subscribe('net.client.socket', onDial)
  t.teardown(() => void unsubscribe('net.client.socket', onDial))
  channel.connect()
  await t.resolves(closeOf(await accepted))
})

t.test('aborts a dial that the host has not answered', async (t) => {
  const [channel] = await silentServer(t, 'http', { 'grpc.use_local_subchannel_pool': 1 })
  const dialed = new Promise<boolean[]>((resolve) => {
    const onDial = (message: unknown): void =>
      process.nextTick(() => {
        const { socket } = message as { socket: Socket }
        const { connecting } = socket
        channel.close()
        resolve([connecting, socket.destroyed])
      })
    subscribe('net.client.socket', onDial)
    t.teardown(() => void unsubscribe('net.client.socket', onDial))
  })
  channel.connect()
  t.strictSame(
    await dialed,
    [true, true],
    'otherwise the fields of grpc-js have changed, and internals.ts has to follow',
  )
})

t.test('closes a socket whose handshake is under way', async (t) => {
  const [channel, accepted] = await silentServer(t, 'https')
  channel.connect()
  const socket = await accepted
  await once(socket, 'data')
  channel.close()
  await t.resolves(closeOf(socket))
})

t.test('stays closed when it is asked for a connection', async (t) => {
  const [channel] = await silentServer(t, 'http')
  channel.close()
  t.equal(channel.connect(), false)
  t.equal(await channel.waitForDial(100), 'closed')
})

for (const kind of ['unary', 'server_stream'] as const) {
  t.test(`a replaced connection pings until its ${kind} call has ended, and then closes`, async (t) => {
    const server = createHttp2Server()
    await once(server.listen(0, '127.0.0.1'), 'listening')
    t.teardown(() => void server.close())
    const endpoint = parseEndpoint(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
    const settings = { 'grpc.keepalive_time_ms': 5 }
    const channel = new GrpcChannel({ clock: { wallMs: Date.now }, endpoint, isDirect: true, settings })
    t.teardown(() => channel.close())
    const method = { name: 'Wait', request: textCodec, response: textCodec }
    const call =
      kind === 'unary'
        ? channel.unary('test', { ...method, kind }, '', {})
        : channel
            .open('test', { ...method, kind }, '', {}, '')
            .responses[Symbol.asyncIterator]()
            .next()
    const outcome = call.catch(({ code }: { code: number }) => code)
    const [stream] = (await once(server, 'stream')) as [ServerHttp2Stream]
    const session = stream.on('error', () => undefined).resume().session!
    const closed = new Promise((resolve) => session.once('close', resolve))
    t.ok(channel.redial())
    for (let i = 0; i < 3; i++) await Promise.race([once(session, 'ping'), outcome])
    if (!stream.destroyed) stream.respond({ 'grpc-status': '5' }, { endStream: true })
    t.equal(await outcome, 5)
    await closed
  })
}
