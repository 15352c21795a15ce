// Links through a proxy that accepts HTTP/2, but does not carry gRPC.
import { once } from 'node:events'
import { createServer as createHttpServer } from 'node:http'
import { type ServerHttp2Stream, constants, createServer as createHttp2Server } from 'node:http2'
import { type AddressInfo, type Server, type Socket, connect, createServer } from 'node:net'
import t, { type Test } from 'tap'
import { until } from '#support/base.ts'
import { FAR_MS, HandClock } from '#support/env.ts'
import { matches } from '#support/match.ts'
import { realClock } from '#support/net.ts'
import { connected, startMember } from '#support/net/peer.ts'
import { unaryMethod } from '../../env/index.ts'
import { quoratepeer } from '../../proto/index.ts'
import { AcceptedTunnels } from './http-tunnel.ts'
import { PEER_LIMITS } from './limits.ts'
import { createPeerNetwork } from './network.ts'
import type { PeerNetworkOptions } from './options.ts'
import { queryPeer } from './queries.ts'

const { name, methods } = quoratepeer.QueryService
const REQUEST = new quoratepeer.VersionRequest()
const TUNNEL_LINE = 'the peer URL of a member does not carry gRPC; using a slower tunnel'

type Reaction = (stream: ServerHttp2Stream) => void

const status =
  (code: number, more = {}): Reaction =>
  (stream) =>
    stream.respond({ ':status': code, ...more }, { endStream: true })

/** Member `a` dials `b` through a proxy. It reacts to calls with `proxy.react`, or carries them while that is unset. */
async function startProxied(t: Test, react: Reaction, ofA: Partial<PeerNetworkOptions> = {}) {
  const version = unaryMethod({
    ...methods.version,
    handle: (_request, call) => call.respond(Object.assign(new quoratepeer.VersionResponse(), { server: '3.7.0' })),
  })
  let options: PeerNetworkOptions | undefined
  const a = await startMember(1, { ...ofA, create: (given) => createPeerNetwork((options = given)) })
  // No callback hides a failure.
  const b = await startMember(2, { callsBack: false, services: () => [{ name, methods: [version] }] })
  t.teardown(() => Promise.all([a.close(), b.close()]))
  const listen = async (server: Server): Promise<number> => {
    await once(server.listen(0, '127.0.0.1'), 'listening')
    t.teardown(() => void server.close())
    return (server.address() as AddressInfo).port
  }
  const forward = (socket: Socket, port: number): void => {
    const other = connect(port, '127.0.0.1')
    socket.on('error', () => undefined).on('close', () => other.destroy())
    other.on('error', () => undefined).on('close', () => socket.destroy())
    socket.pipe(other).pipe(socket)
  }
  const memberPort = Number(new URL(b.url).port)
  const proxy = { react: react as Reaction | undefined, calls: 0, tunnels: new Set<Socket>(), onTunnel: () => {} }
  const tunnels = new AcceptedTunnels(realClock, {
    accept: (socket) => {
      proxy.tunnels.add(socket.on('close', () => proxy.tunnels.delete(socket)))
      proxy.onTunnel()
      forward(socket, memberPort)
    },
  })
  const http1 = await listen(createHttpServer((request, response) => tunnels.respond(request, response)))
  const http2 = await listen(
    createHttp2Server().on('stream', (stream: ServerHttp2Stream) => {
      proxy.calls++
      react(stream.on('error', () => undefined))
    }),
  )
  const front = createServer((socket) => {
    socket.on('error', () => undefined)
    socket.once('data', (first) => {
      socket.pause().unshift(first)
      forward(socket, !first.toString().startsWith('PRI ') ? http1 : proxy.react === undefined ? memberPort : http2)
    })
  })
  const endpoint = { id: b.id, urls: [`http://127.0.0.1:${await listen(front)}`] }
  const link = (): void => {
    a.network.setPeers([endpoint], [])
    b.network.setPeers([{ id: a.id, urls: [a.url] }], [])
  }
  return { a, b, proxy, endpoint, link, options: options! }
}

const REACTIONS: Readonly<Record<string, Reaction>> = {
  ...Object.fromEntries([403, 404, 405, 502, 505].map((code) => [`status ${code}`, status(code)])),
  'an empty response': status(200),
  'a gRPC status of its own': status(200, { 'grpc-status': '12' }),
  'a reset': (stream) => stream.close(constants.NGHTTP2_HTTP_1_1_REQUIRED),
  'a closed connection': (stream) => stream.session!.destroy(),
}

for (const [what, react] of Object.entries(REACTIONS)) {
  t.test(`lanes, queries and probes use the tunnel after ${what}`, async (t) => {
    const { a, b, endpoint, link, options } = await startProxied(t, react)
    matches(t, await queryPeer(options, endpoint, methods.version, REQUEST, FAR_MS), { server: '3.7.0' })
    link()
    await connected(a, b)
    matches(t, await a.network.query(b.id, methods.version, REQUEST, FAR_MS), { server: '3.7.0' })
    t.equal(await a.network.linkInspector!.occupantOf(endpoint.urls[0]!), 'member')
    matches(t, a.network.linkInspector!.links(), [{ works: true, dialError: '', detour: '' }])
  })
}

t.test('a lane uses the tunnel after a proxy has buffered its call', async (t) => {
  const clock = new HandClock({ turns: 'process' })
  const { a, b, proxy, link } = await startProxied(t, () => undefined, { clock })
  link()
  await until(() => proxy.calls > 0)
  await until(() => {
    if (proxy.tunnels.size === 0) clock.tick(PEER_LIMITS.checkMs)
    return a.network.activeSinceMs(b.id) !== undefined
  })
  await connected(a, b)
  matches(t, a.network.linkInspector!.links(), [{ works: true, dialError: '' }])
})

t.test('a link leaves the tunnel if the proxy failed only because its member was down', async (t) => {
  const { a, b, proxy, link } = await startProxied(t, status(503))
  proxy.onTunnel = () => (proxy.react = undefined)
  link()
  await until(() => a.log.count(TUNNEL_LINE) > 0)
  await until(() => proxy.tunnels.size === 0)
  await connected(a, b)
  matches(t, await a.network.query(b.id, methods.version, REQUEST, FAR_MS), { server: '3.7.0' })
  t.equal(proxy.tunnels.size, 0)
})

t.test('a member that has not joined yet gets no tunnel', async (t) => {
  const { proxy, link } = await startProxied(t, status(200, { 'grpc-status': '14' }))
  let tunnels = 0
  proxy.onTunnel = () => tunnels++
  link()
  await until(() => proxy.calls >= 3)
  t.equal(tunnels, 0)
})
