// The keep-alive probes of every kind of TCP connection, as the system reports them.
import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { createServer as createHttpServer } from 'node:http'
import { createServer as createHttpsServer } from 'node:https'
import { createRequire } from 'node:module'
import { type AddressInfo, type Server, connect, createServer } from 'node:net'
import type * as Koffi from 'koffi'
import t, { type Test } from 'tap'
import { silentLogger } from '#src/env/index.ts'
import { systemClock } from '#src/host/index.ts'
import { getFromMember, plainAgent, secureAgent } from '#src/net/index.ts'
import { SocketSink } from '#src/telemetry/audit/socket-sink.ts'
import { EndpointPool, PooledEndpoint } from '#src/tools/cli/tcp-gateway/endpoint-pool.ts'
import { TcpProxy } from '#src/tools/cli/tcp-gateway/tcp-proxy.ts'
import { seededRandom, until } from '#support/base.ts'
import { FAR_MS } from '#support/env.ts'
import { connected, join, startMember } from '#support/net/peer.ts'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'

const skip = process.platform !== 'linux' && 'needs Linux'
const [SOL_SOCKET, SO_KEEPALIVE, IPPROTO_TCP] = [1, 9, 6]
const [TCP_KEEPIDLE, TCP_KEEPINTVL, TCP_KEEPCNT] = [4, 5, 6]
const ETCD = '30/15/9'

/** Returns `idle seconds/interval seconds/count` for each socket of this process that sends probes. */
function probes(): string[] {
  const koffi = createRequire(import.meta.url)(`@koromix/koffi-linux-${process.arch}`) as typeof Koffi
  const getsockopt = koffi.load(null).func('int getsockopt(int, int, int, void *, void *)')
  const read = (fd: number, level: number, option: number): number => {
    const value = new Int32Array(1)
    getsockopt(fd, level, option, value, Uint32Array.of(value.byteLength))
    return value[0]!
  }
  return readdirSync('/proc/self/fd')
    .map(Number)
    .filter((fd) => read(fd, SOL_SOCKET, SO_KEEPALIVE) !== 0)
    .map((fd) => [TCP_KEEPIDLE, TCP_KEEPINTVL, TCP_KEEPCNT].map((option) => read(fd, IPPROTO_TCP, option)).join('/'))
}

/** The connections of this server send no probes. */
async function listen(t: Test, server: Server = createServer((socket) => socket.resume())): Promise<number> {
  server.on('connection', (socket) => socket.on('error', () => undefined))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close())
  return (server.address() as AddressInfo).port
}

if (skip === false) t.beforeEach(() => until(() => probes().length === 0))

t.test('accepted and dialled connections of members', { skip }, async (t) => {
  const [a, b] = [await startMember(1), await startMember(2)]
  t.teardown(() => Promise.all([a.close(), b.close()]))
  join(a, b)
  await connected(a, b)
  // Two lanes in each direction, with two ends each.
  await until(() => probes().length >= 8)
  t.same(new Set(probes()), new Set([ETCD]))
})

t.test('connections that an HTTP agent keeps', { skip: skip || missingOpenssl }, async (t) => {
  const lab = new CertificateLab()
  t.teardown(() => lab.close())
  lab.createCa('ca')
  lab.certificate('ca', 'server')
  const pair = { key: lab.read('server.key'), cert: lab.read('server.crt') }
  const kinds = [
    ['http', createHttpServer(), plainAgent(undefined, { keepAlive: true })],
    ['https', createHttpsServer(pair), secureAgent({ keepAlive: true, ca: lab.read('ca.crt') })],
  ] as const
  for (const [scheme, server, agent] of kinds) {
    server.keepAliveTimeout = FAR_MS
    server.on('request', (_request, response) => response.end())
    const url = `${scheme}://127.0.0.1:${await listen(t, server)}`
    t.teardown(() => agent.destroy())
    await getFromMember(url, '/', FAR_MS, { agent })
    await until(() => Object.keys(agent.freeSockets).length === 1)
  }
  t.same(probes(), [ETCD, ETCD])
})

t.test('both sides of the TCP gateway', { skip }, async (t) => {
  const pool = new EndpointPool([new PooledEndpoint('127.0.0.1', await listen(t), 'member')], seededRandom(1))
  const timeouts = { retryDelayMs: FAR_MS, dialTimeoutMs: FAR_MS, interval: '' }
  const proxy = new TcpProxy({ pool, connectionsMax: 1, clock: systemClock, logger: silentLogger, ...timeouts })
  const client = connect(await proxy.open('127.0.0.1', 0), '127.0.0.1').on('error', () => undefined)
  t.teardown(() => proxy.close())
  t.teardown(() => client.destroy())
  await until(() => probes().length === 2)
  t.same(probes(), ['15/15/9', '15/15/9'])
})

t.test("the audit log's connection", { skip }, async (t) => {
  const sink = new SocketSink({ host: '127.0.0.1', port: await listen(t) }, systemClock)
  t.teardown(() => sink.close())
  await sink.write([Buffer.from('\n')])
  t.same(probes(), [ETCD])
})
