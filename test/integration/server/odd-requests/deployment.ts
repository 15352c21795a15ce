// The processes that get odd requests: a member, a gRPC proxy and an archiver, with all their ports.
import { once } from 'node:events'
import { existsSync, readdirSync, readlinkSync, writeFileSync } from 'node:fs'
import http from 'node:http'
import https from 'node:https'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { type SecureContext, createSecureContext } from 'node:tls'
import { CertificateLab } from '#support/net/tls/certificates.ts'
import type { Child } from '../../../support/child.ts'
import { freePort } from '../../../support/ports.ts'
import { PACKAGE, programWith } from '../../../support/program.ts'
import { LONG_REQUEST_TIMEOUT } from '../../../support/server.ts'
import { HANG_MS, waitFor } from '../../../support/wait.ts'
import type { Workbench } from '../../../support/workbench.ts'
import { ARCHIVER_ROUTES, CLIENT_ROUTES, METRICS_ROUTES, PROXY_ROUTES, type Routes, peerRoutes } from './routes.ts'

export interface Subject {
  readonly name: string
  readonly child: Child
  /** Makes a cheap request. Rejects unless the process responds. */
  ping(): Promise<unknown>
  /** Waits until the process holds no more for its clients than at its start. */
  released(): Promise<void>
}

export interface Port {
  readonly name: string
  readonly subject: Subject
  readonly number: number
  readonly tls: SecureContext | undefined
  readonly routes: Routes
  /** Share of the connections. */
  readonly weight: number
}

export interface Deployment {
  /** The member comes last, because the others are its clients. */
  readonly subjects: readonly Subject[]
  readonly ports: readonly Port[]
  /** Writes a key, and reads through the proxy. Rejects unless both succeed. */
  serve(): Promise<void>
}

/** Holders of the member's ledger that keep data for later, not for a client. */
const CACHES = /^(runtime|unflushed|key_index|raft_log|row_cache|row_slots|leveldb)$/
/**
 * The proxy's health checks have deadlines of 1 and 3 s, which a busy machine can miss. This preloaded code raises them.
 * Repeating a late check instead would hide a call that hangs.
 */
const PATIENT_CHECKS = `
  const timeout = AbortSignal.timeout.bind(AbortSignal)
  AbortSignal.timeout = (ms) => timeout(Math.max(ms, 20_000))`

export async function deploy(workbench: Workbench): Promise<Deployment> {
  const lab = workbench.own(new CertificateLab())
  lab.createCa('ca')
  lab.certificate('ca', 'server')
  const [cert, key] = [lab.path('server.crt'), lab.path('server.key')]
  const ca = lab.read('ca.crt')
  const secureContext = createSecureContext({ ca })
  const free = async (scheme: string): Promise<URL> => new URL(`${scheme}://127.0.0.1:${await freePort()}`)
  const pair = async (): Promise<[URL, URL]> => [await free('http'), await free('https')]
  const list = (urls: readonly URL[]): string => urls.map(({ origin }) => origin).join()
  const [client, peer, metrics, proxied, archive] = [
    await pair(),
    await pair(),
    await pair(),
    await pair(),
    await free('http'),
  ]
  const agent = new http.Agent({ keepAlive: true })
  workbench.own({ close: () => agent.destroy() })
  const send = (url: URL, path: string, body?: string): Promise<http.IncomingMessage> =>
    new Promise((resolve, reject) => {
      const method = body === undefined ? 'GET' : 'POST'
      const options = { path, method, signal: AbortSignal.timeout(HANG_MS) }
      // The archiver closes idle connections, which could fail a request that is on its way.
      const request =
        url.protocol === 'http:'
          ? http.request(url, { ...options, agent: url !== archive && agent })
          : https.request(url, { ...options, ca, agent: false })
      request.on('response', resolve).on('error', reject).end(body)
    })
  const call = async (url: URL, path: string, body?: string): Promise<string> => {
    const response = await send(url, path, body)
    const page = await text(response)
    if (response.statusCode !== 200) throw new Error(`${url.origin}${path}: status ${response.statusCode}, ${page}`)
    return page
  }
  /** `pages` are asked until they succeed, so that the process has its own connections; the last is the cheapest. */
  const start = async (name: string, command: [string, string[]], url: URL, pages: string[]): Promise<Subject> => {
    const child = workbench.spawn(...command)
    for (const page of pages)
      await waitFor(`${page} of the ${name}`, () => {
        if (!child.running) throw new Error(`the ${name} ended instead of starting:\n${child.stderr}`)
        return call(url, page).then(Boolean, () => false)
      })
    const gauges = async () => ({
      ...(name === 'member' && ledgerOf(await call(url, '/metrics'))),
      sockets: socketCount(child),
    })
    const atStart = await gauges()
    return { name, child, ping: () => call(url, pages.at(-1)!), released: () => returnOf(name, gauges, atStart) }
  }
  const directory = workbench.directory()

  const memberFlags = [
    ...['--data-dir', join(directory, 'data'), '--initial-cluster', `default=${peer[0].origin}`],
    ...['--listen-client-urls', list(client), '--advertise-client-urls', client[0].origin],
    ...['--listen-peer-urls', list(peer), '--initial-advertise-peer-urls', peer[0].origin],
    ...['--listen-metrics-urls', list(metrics), '--enable-pprof', '--bcrypt-cost=4', ...LONG_REQUEST_TIMEOUT],
    ...['--cert-file', cert, '--key-file', key, '--peer-cert-file', cert, '--peer-key-file', key],
  ]
  const member = await start('member', programWith(memberFlags), client[0], ['/health', '/version'])
  const proxyFlags = [
    ...['grpc-proxy', 'start', '--endpoints', client[0].origin, '--cert-file', cert, '--key-file', key],
    ...['--listen-addr', proxied[1].host, '--metrics-addr', proxied[0].origin],
  ]
  const archiverFlags = [
    ...['backup', 'run', '--endpoints', client[0].origin],
    ...['--to', join(directory, 'archive'), '--metrics-listen', archive.host],
  ]
  // The executable preloads nothing, so the proxy runs from the package.
  const preload = join(directory, 'patient-checks.cjs')
  writeFileSync(preload, PATIENT_CHECKS)
  const [proxy, archiver] = await Promise.all([
    start('proxy', [process.execPath, ['--require', preload, ...PACKAGE.slice(1), ...proxyFlags]], proxied[0], [
      '/proxy/health',
      '/health',
    ]),
    start('archiver', programWith(archiverFlags), archive, ['/readyz', '/metrics']),
  ])

  const put = (): Promise<string> => call(client[0], '/v3/kv/put', '{"key":"YQ=="}')
  const { header } = JSON.parse(await put()) as { header: { cluster_id: string; member_id: string } }
  const identity = { clusterId: BigInt(header.cluster_id), memberId: BigInt(header.member_id) }
  const toPeer = peerRoutes({ ...identity, strangerUrl: await startStranger(workbench) })
  const portsAt = (name: string, subject: Subject, urls: URL[], routes: Routes, weights: number[]): Port[] =>
    urls.map(({ protocol, port }, i) => {
      const tls = protocol === 'https:' ? secureContext : undefined
      return { name: tls ? `${name} with TLS` : name, subject, number: Number(port), tls, routes, weight: weights[i]! }
    })
  return {
    subjects: [proxy, archiver, member],
    ports: [
      ...portsAt('client port', member, client, CLIENT_ROUTES, [20, 30]),
      ...portsAt('peer port', member, peer, toPeer, [12, 12]),
      ...portsAt('metrics port', member, metrics, METRICS_ROUTES, [3, 5]),
      ...portsAt('proxy', proxy, proxied, PROXY_ROUTES, [3, 12]),
      ...portsAt('archiver', archiver, [archive], ARCHIVER_ROUTES, [3]),
    ],
    async serve() {
      await put()
      await call(proxied[1], '/health')
      await call(proxied[1], '/proxy/health')
    },
  }
}

/** Returns the URL of a listener that closes every connection. */
async function startStranger(workbench: Workbench): Promise<string> {
  const server = workbench.own(createServer((socket) => socket.destroy()))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

type Gauges = Readonly<Record<string, number>>

async function returnOf(subject: string, gauges: () => Promise<Gauges>, atStart: Gauges): Promise<void> {
  let excess: string[] = []
  const haveReturned = async (): Promise<boolean> => {
    excess = Object.entries(await gauges())
      .filter(([name, value]) => value > (atStart[name] ?? 0))
      .map(([name, value]) => `${name} rose from ${atStart[name]} to ${value}`)
    return excess.length === 0
  }
  await waitFor(`return of the ${subject}'s gauges`, haveReturned, { detail: () => excess.join(', ') })
}

function ledgerOf(metrics: string): Gauges {
  const sum = (name: string): number =>
    [...metrics.matchAll(new RegExp(`^${name}\\{.*\\} (.*)$`, 'gm'))].reduce((total, [, n]) => total + Number(n), 0)
  const rows = [...metrics.matchAll(/^quorate_memory_used_bytes\{holder="(\w+)"\} (.*)$/gm)]
  return {
    ...Object.fromEntries(rows.filter(([, holder]) => !CACHES.test(holder!)).map(([, name, n]) => [name, Number(n)])),
    calls: sum('grpc_server_started_total') - sum('grpc_server_handled_total'),
  }
}

/** Returns 0 where /proc does not show them. */
function socketCount({ pid }: Child): number {
  const directory = `/proc/${pid}/fd`
  if (!existsSync(directory)) return 0
  return readdirSync(directory).filter((name) => {
    try {
      return readlinkSync(join(directory, name)).startsWith('socket:')
    } catch {
      // The process has closed it meanwhile.
      return false
    }
  }).length
}
