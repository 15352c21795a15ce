// An exception at the edge costs one call or connection, on every port; one behind the edge stops the process.
// Preloaded code plants the bugs: it makes built-in functions throw for certain values.
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { type OutgoingHttpHeaders, connect } from 'node:http2'
import { join } from 'node:path'
import { status } from '@grpc/grpc-js'
import t from 'tap'
import { WebSocket } from 'ws'
import { matches, rejects } from '#support/match.ts'
import { cleanEnvironment } from '../../support/child.ts'
import { GrpcClient } from '../../support/grpc-client.ts'
import { expectOutput } from '../../support/log-check.ts'
import { freePort } from '../../support/ports.ts'
import { PACKAGE } from '../../support/program.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const BUGS = `
  const plant = (owner, name, isHit) => {
    const original = owner[name]
    const buggy = function (...args) {
      if (isHit(this, args[0])) throw new TypeError('planted bug')
      return original.apply(this, args)
    }
    owner[name] = Object.setPrototypeOf(buggy, original)
  }
  // Answering over HTTP.
  plant(require('node:http').ServerResponse.prototype, 'writeHead', ({ req }) => 'x-bug' in req.headers)
  // Checking a call's metadata.
  plant(RegExp.prototype, 'test', (_, text) => text === 'buggy-version')
  // Parsing JSON, and encoding it.
  plant(globalThis, 'BigInt', (_, text) => text === '6660000000000000000')
  // The member also logs the role, and an exception there would rightly stop it.
  plant(JSON, 'stringify', (_, text) => text === 'buggy-role' && !new Error().stack.includes('asString'))
  // Routing a gRPC call, and the member's table of leases.
  plant(Map.prototype, 'get', (_, key) => key === '/buggy/Route' || key === 666n)`
const CONTAINED = 'internal error; the log of the server has the cause'
const KEY = Buffer.from('key')

function withBugs(workbench: Workbench): Record<string, string> {
  const path = join(workbench.directory(), 'bugs.cjs')
  writeFileSync(path, BUGS)
  return { ...cleanEnvironment(), NODE_OPTIONS: `--require ${JSON.stringify(path)}` }
}

const countAt = async (url: string): Promise<number> =>
  Number(/^quorate_contained_exceptions_total (\d+)$/m.exec(await (await fetch(url)).text())?.[1])

/** Resolves with the status of one HTTP/2 request, or with the code of its reset. */
function overHttp2(session: ReturnType<typeof connect>, headers: OutgoingHttpHeaders): Promise<string> {
  const stream = session.request(headers).end().resume()
  return new Promise((resolve) => {
    stream.on('response', (fields) => resolve(String(fields[':status'])))
    stream.on('error', () => undefined).on('close', () => resolve(`reset ${stream.rstCode}`))
  })
}

t.test('a member, its proxy and its archiver outlive bugs at the edge', async (t) => {
  expectOutput(t, /contained an exception.*planted bug/)
  const workbench = new Workbench(t)
  const env = withBugs(workbench)
  const [metrics, proxy, proxyMetrics, archiver] = await Promise.all(
    [1, 2, 3, 4].map(async () => `127.0.0.1:${await freePort()}`),
  )
  const flags = [`--listen-metrics-urls=http://${metrics}`]
  const server = await workbench.start('quorate', { command: PACKAGE, env, flags })
  const run = (...args: string[]) =>
    workbench.spawn(PACKAGE[0], [PACKAGE[1]!, ...args, `--endpoints=${server.url}`], { env })
  run('grpc-proxy', 'start', `--listen-addr=${proxy}`, `--metrics-addr=http://${proxyMetrics}`)
  run('backup', 'run', `--to=${workbench.directory()}`, `--metrics-listen=${archiver}`)
  const client = workbench.own(new GrpcClient(server.endpoint))
  const watch = client.stream<{ events: unknown[] }>('Watch/Watch')
  watch.send({ create_request: { key: KEY } })
  await watch.next()

  /** Runs `act`, and checks that it is counted once. */
  const counted = async (name: string, act: () => Promise<unknown>, page = `${server.url}/metrics`): Promise<void> => {
    await waitFor(page, () => countAt(page).then(Number.isInteger, () => false))
    const before = await countAt(page)
    await act()
    t.equal(await countAt(page), before + 1, name)
  }
  const failing = (url: string) => () => rejects(t, fetch(url, { headers: { 'x-bug': '1' } }), { message: /failed/ })
  for (const path of ['/version', '/health', '/readyz', '/metrics', '/ui/'])
    await counted(path, failing(server.url + path))
  await counted('the metrics port', failing(`http://${metrics}/livez`))
  for (const path of ['/members', '/downgrade/enabled', '/raft/probing'])
    await counted(path, failing(`http://127.0.0.1:${server.peerPort}${path}`))
  for (const url of [`${proxy}/health`, `${proxy}/metrics`, `${proxyMetrics}/unknown`])
    await counted('the proxy', failing(`http://${url}`), `http://${proxy}/proxy/metrics`)
  await counted('the archiver', failing(`http://${archiver}/readyz`), `http://${archiver}/metrics`)

  const metadata = { 'client-api-version': 'buggy-version' }
  const internal = { code: status.INTERNAL, details: CONTAINED }
  await counted('a unary call', () => rejects(t, client.call('KV/Range', { key: KEY }, { metadata }), internal))
  await counted('a stream', () => rejects(t, client.stream('Watch/Watch', { metadata }).next(), internal))

  await counted('routing, which costs the connection', async () => {
    const session = connect(server.url).on('error', () => undefined)
    const closed = new Promise((resolve) => session.on('close', resolve))
    await overHttp2(session, { ':method': 'POST', ':path': '/buggy/Route', 'content-type': 'application/grpc' })
    await closed
  })

  const post = async (path: string, body: string): Promise<void> => {
    const response = await fetch(server.url + path, { method: 'POST', body })
    matches(t, [response.status, await response.json()], [500, { code: status.INTERNAL, message: CONTAINED }])
  }
  await counted('parsing JSON', () => post('/v3/lease/timetolive', '{"ID":"6660000000000000000"}'))
  await client.call('Auth/RoleAdd', { name: 'buggy-role' })
  await counted('encoding JSON', () => post('/v3/auth/role/list', '{}'))
  await counted('a websocket', async () => {
    const socket = new WebSocket(`ws://${server.endpoint}/v3/lease/keepalive`)
    await once(socket, 'open')
    socket.send('{"ID":"6660000000000000000"}')
    t.ok(String((await once(socket, 'message'))[0]).includes(CONTAINED))
    await once(socket, 'close')
  })

  await client.call('KV/Put', { key: KEY })
  t.equal((await watch.next())?.events.length, 1, 'the watch on the connection of the failed calls goes on')
  t.match(
    server.log,
    /"level":"error".*"msg":"contained an exception","remote-addr":"127\.0\.0\.1:\d+".*planted bug.*src\/api/,
  )
})

t.test('HTTP/2 requests that are not gRPC', async (t) => {
  expectOutput(t, /contained an exception.*planted bug/)
  const workbench = new Workbench(t)
  const options = { command: PACKAGE, env: withBugs(workbench), flags: ['--auto-tls'], clientScheme: 'https' } as const
  const server = await workbench.start('quorate', options)
  const session = workbench.own(connect(server.url, { rejectUnauthorized: false }))

  t.equal(await overHttp2(session, { ':path': '/health?exclude=NOSPACE CORRUPT' }), '200', 'a blank in the query')
  t.equal(await overHttp2(session, { ':path': '/hea lth' }), '404', 'a blank in the path')
  const trailer = { ':path': '/version', ':method': 'POST', 'content-length': 0, trailer: 'x' }
  t.equal(await overHttp2(session, trailer), '405', 'a trailer field beside a length')
  t.equal(await overHttp2(session, { ':path': '/version', 'x-bug': 1 }), 'reset 2', 'a bug costs one stream')
  t.equal(await overHttp2(session, { ':path': '/version' }), '200')
})

t.test('an exception of the member stops the process, although a request has caused it', async (t) => {
  const workbench = new Workbench(t)
  const server = await workbench.start('quorate', { command: PACKAGE, env: withBugs(workbench) })
  const client = workbench.own(new GrpcClient(server.endpoint))
  client.stream('Lease/LeaseKeepAlive').send({ ID: '666' })
  t.equal((await server.exited).code, 1)
  t.match(server.log, /"msg":"fatal error; shutting down".*planted bug/)
})
