import { once } from 'node:events'
import { existsSync, readdirSync, renameSync, writeFileSync } from 'node:fs'
import http from 'node:http'
import { type Socket, connect, createServer } from 'node:net'
import { join } from 'node:path'
import { Client, credentials } from '@grpc/grpc-js'
import t from 'tap'
import { seededRandom, until } from '#support/base.ts'
import { silentLogger } from '../env/index.ts'
import { temporaryDirectory } from '#support/host.ts'
import { listenSpecs } from './address.ts'
import { ServicePort, type ServicePortOptions } from './service-port.ts'
import { IdleConnections } from './idle-connections.ts'
import { ListenFailed } from './listener.ts'
import { createGrpcServer } from './grpc/index.ts'
import { HandClock } from '#support/env.ts'
import { chat, echoService, exchange, grpcOptions, realClock, say, serve } from '#support/net.ts'
import { lacks } from '#support/host/platform.ts'
import { rejects } from '#support/match.ts'

const get = (options: http.RequestOptions): Promise<string> =>
  new Promise((resolve, reject) => {
    const request = http.get(options, (response) => {
      let body = ''
      response.setEncoding('utf8')
      response.on('data', (text: string) => (body += text))
      response.on('end', () => resolve(`${response.statusCode} ${body}`))
    })
    request.on('error', reject)
  })

const opened = (port: number): Promise<Socket> =>
  new Promise((resolve) => {
    const socket = connect({ port, host: '127.0.0.1', allowHalfOpen: true }, () => resolve(socket))
    socket.on('error', () => undefined)
  })

const closed = (socket: Socket): Promise<void> =>
  new Promise((resolve) => {
    const done = (): void => {
      socket.destroy()
      resolve()
    }
    if (socket.destroyed || socket.readableEnded) done()
    else socket.once('end', done).once('close', done)
  })

const bare = (urls: string[], { connectionsMax = 100, ...options }: Partial<ServicePortOptions> = {}): ServicePort =>
  new ServicePort({
    specs: listenSpecs(urls),
    tls: undefined,
    clock: realClock,
    logger: silentLogger,
    endpoint: 'client',
    connectionsMax,
    ...options,
  })

t.test('only the peer port closes an idle connection, and none with an open response', async (t) => {
  for (const endpoint of ['client', 'metrics', 'peer'] as const) {
    const [clock, idle] = [new HandClock({ turns: 'process' }), new IdleConnections(() => undefined)]
    const port = bare(['http://127.0.0.1:0'], { endpoint, clock, idle })
    await port.open()
    const responses: http.ServerResponse[] = []
    port.serve({ http: (_request, response) => responses.push(response) })
    const socket = await opened(port.listeners[0]!.port)
    for (const [i, idleMs] of [299_000, 300_000].entries()) {
      socket.write('GET / HTTP/1.1\r\nHost: h\r\n\r\n')
      await until(() => responses.length > i)
      const accepted = responses[i]!.socket!
      clock.tick(600_000)
      t.same([accepted.destroyed, idle.bytes], [false, 0])
      await once(responses[i]!.end(), 'close')
      const inUseMs = i === 0 ? 5000 : 300_000
      clock.tick(inUseMs - 1)
      t.equal(idle.bytes, 0, 'it may still be in use')
      clock.tick(1)
      t.ok(idle.bytes > 0)
      clock.tick(idleMs - inUseMs)
      t.equal(accepted.destroyed, endpoint === 'peer' && i === 1, `${endpoint} after ${idleMs} ms`)
    }
    socket.destroy()
    await port.close(0)
    t.equal(idle.bytes, 0)
  }
})

t.test('gRPC and HTTP/1.1 share a port', async (t) => {
  const served = await serve()
  t.teardown(() => served.close())
  const responses = await Promise.all([
    say(served.client, 'Say', 'hello'),
    get({ host: '127.0.0.1', port: served.tcpPort, path: '/health' }),
    say(served.client, 'Say', 'again'),
  ])
  t.same(responses, ['hello', '200 you want /health', 'again'])
  const upgrade = await get({
    host: '127.0.0.1',
    port: served.tcpPort,
    path: '/v',
    headers: { connection: 'Upgrade, HTTP2-Settings', upgrade: 'h2c', 'http2-settings': 'AAMAAABkAAQAAP__' },
  })
  t.equal(upgrade, '200 you want /v', 'an offer of h2c is ignored')
})

t.test('reassembles a request that arrives byte by byte', async (t) => {
  const served = await serve()
  t.teardown(() => served.close())
  const socket = await opened(served.tcpPort)
  const reply = new Promise<string>((resolve) => {
    let text = ''
    socket.on('data', (chunk) => (text += String(chunk)))
    socket.on('end', () => resolve(text))
  })
  socket.setNoDelay(true)
  for (const byte of 'GET /slow HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n') {
    socket.write(byte)
    await realClock.yieldTurn()
  }
  t.match(await reply, /^HTTP\/1\.1 200 OK[\s\S]*you want \/slow/)
  socket.destroy()
})

t.test('closes connections with garbage without a response', async (t) => {
  const served = await serve()
  t.teardown(() => served.close())
  for (const bytes of ['\0\0\0\0', 'hello\r\n', 'PRI * HTTP/3\r\n', 'get / http/1.1\r\n\r\n', '\x16\x03\x01\0\0']) {
    t.equal((await exchange(served.tcpPort, Buffer.from(bytes, 'latin1'))).length, 0, JSON.stringify(bytes))
  }
  await until(() => served.port.listeners[0]!.unclaimedCount === 0)
})

t.test('survives random bytes', async (t) => {
  const served = await serve()
  t.teardown(() => served.close())
  const next = seededRandom().below
  const starts = ['', 'GET ', 'POST /', 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n', 'PRI * ']
  await Promise.all(
    Array.from({ length: 60 }, async () => {
      const tail = Buffer.from(Array.from({ length: next(60) }, () => next(256)))
      const socket = await opened(served.tcpPort)
      socket.resume()
      socket.end(Buffer.concat([Buffer.from(starts[next(starts.length)]!), tail]))
      await closed(socket)
    }),
  )
  t.equal(await say(served.client, 'Say', 'alive'), 'alive')
  await until(() => served.port.listeners[0]!.unclaimedCount === 0 && served.grpc.connectionCount === 1)
})

t.test('closes silent connections after the header timeout', async (t) => {
  const clock = new HandClock({ turns: 'process' })
  const port = bare(['http://127.0.0.1:0'], { clock, headerTimeoutMs: 30 })
  await port.open()
  t.teardown(() => port.close(1000))
  port.serve({ grpc: createGrpcServer(grpcOptions([echoService().service])), http: (_, response) => response.end() })
  const [listener] = port.listeners
  const client = new Client(`127.0.0.1:${listener!.port}`, credentials.createInsecure())
  t.teardown(() => client.close())
  const silent = await opened(listener!.port)
  const trickling = await opened(listener!.port)
  trickling.write('GE')
  silent.resume()
  trickling.resume()
  await until(() => listener!.unclaimedCount === 2)
  clock.tick(29)
  t.equal(await say(client, 'Say', 'I speak'), 'I speak')
  t.equal(listener!.unclaimedCount, 2, 'the time is not over')
  clock.tick(1)
  await Promise.all([closed(silent), closed(trickling)])
  // On Windows the clients may see the close first.
  await until(() => listener!.unclaimedCount === 0)
  t.equal(await say(client, 'Say', 'I go on'), 'I go on')
  // Once the protocol is known, the HTTP server of Node.js enforces the timeout, with its own clock.
  const halfRequest = await opened(listener!.port)
  halfRequest.resume()
  halfRequest.write('GET / HTTP/1.1\r\nhos')
  await closed(halfRequest)
})

t.test('closes half-open connections', async (t) => {
  const served = await serve()
  t.teardown(() => served.close())
  const mute = await opened(served.tcpPort)
  mute.resume()
  mute.end()
  await closed(mute)
  const partial = await opened(served.tcpPort)
  partial.resume()
  partial.end('PRI')
  await closed(partial)

  const preface = await opened(served.tcpPort)
  preface.resume()
  preface.end('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0')
  await closed(preface)
  await until(() => served.grpc.connectionCount === 0)

  const asking = await opened(served.tcpPort)
  const reply = new Promise<string>((resolve) => {
    let text = ''
    asking.on('data', (chunk) => (text += String(chunk)))
    asking.on('end', () => resolve(text))
  })
  asking.end('GET /half HTTP/1.0\r\n\r\n')
  t.match(await reply, /you want \/half/, 'HTTP/1 clients may close their side after the request')
  await closed(asking)
  t.equal(served.port.listeners[0]!.unclaimedCount, 0)
})

t.test('closes connections beyond the limit, and keeps serving the others', async (t) => {
  const served = await serve({ connectionsMax: 2 })
  t.teardown(() => served.close())
  t.equal(await say(served.client, 'Say', 'one'), 'one')
  const second = await opened(served.tcpPort)
  const third = await opened(served.tcpPort)
  third.resume()
  await closed(third)
  t.equal(await say(served.client, 'Say', 'two'), 'two')
  second.destroy()
  await until(() => served.port.listeners[0]!.unclaimedCount === 0)
  const free = await opened(served.tcpPort)
  free.write('GET / HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n')
  free.resume()
  await closed(free)
})

t.test('clients may connect before the server serves, and get their response then', async (t) => {
  const port = bare(['http://127.0.0.1:0'])
  await port.open()
  const reply = get({ host: '127.0.0.1', port: port.listeners[0]!.port, path: '/early' })
  await until(() => port.listeners[0]!.unclaimedCount === 1)
  await realClock.yieldTurn()
  port.serve({ http: (request, response) => response.end(`at last ${request.url}`) })
  t.equal(await reply, '200 at last /early')
  await port.close(1000)
})

t.test('closes connections of a protocol without a server', async (t) => {
  const served = await serve({ withoutHttp: true })
  t.teardown(() => served.close())
  t.equal((await exchange(served.tcpPort, 'GET / HTTP/1.1\r\nhost: a\r\n\r\n')).length, 0)
  t.equal(await say(served.client, 'Say', 'hello'), 'hello')
})

t.test('0.0.0.0 includes IPv6, localhost prefers IPv4', async (t) => {
  for (const [url, hosts] of [
    ['http://0.0.0.0:0', ['127.0.0.1', '::1']],
    ['http://localhost:0', ['127.0.0.1']],
  ] as const) {
    const port = bare([url])
    await port.open()
    port.serve({ http: (request, response) => response.end(`you want ${request.url}`) })
    for (const host of hosts) {
      if (host === '::1' && !(await hasIpv6())) {
        t.comment('no IPv6 on this machine')
        continue
      }
      t.equal(await get({ host, port: port.listeners[0]!.port, path: '/x' }), '200 you want /x', `${url} ${host}`)
    }
    await port.close(1000)
  }
})

const hasIpv6 = (): Promise<boolean> =>
  new Promise((resolve) => {
    const probe = createServer()
    probe.on('error', () => resolve(false))
    probe.listen(0, '::1', () => probe.close(() => resolve(true)))
  })

t.test('unix sockets: replaces a stale file, and removes it at close', { skip: lacks.socketFiles }, async (t) => {
  const path = join(temporaryDirectory(t), 'e.sock')
  // The server's own close finds no file to remove, as if it had crashed before.
  const stale = createServer()
  await new Promise<void>((resolve) => stale.listen(`${path}.old`, resolve))
  renameSync(`${path}.old`, path)
  stale.close()
  const port = bare([`unix://${path}`])
  await port.open()
  t.equal(port.listeners[0]!.address, path)
  port.serve({ http: (request, response) => response.end(`you want ${request.url}`) })
  t.equal(await get({ socketPath: path, path: '/u' }), '200 you want /u')
  await t.rejects(bare([`unix://${path}`]).open(), /address already in use/, 'one in use is left to its owner')
  t.equal(await get({ socketPath: path, path: '/u' }), '200 you want /u')
  await port.close(1000)
  t.notOk(existsSync(path))
  writeFileSync(path, 'not a socket')
  await t.rejects(bare([`unix://${path}`]).open(), /address already in use/, 'other files are never removed')
  t.ok(existsSync(path))
})

t.test('unix sockets: refuses a path that the system would cut', { skip: lacks.socketFiles }, async (t) => {
  const directory = temporaryDirectory(t)
  const max = process.platform === 'linux' ? 107 : 103
  const longest = join(directory, 'ä').padEnd(max - 1, 's')
  t.equal(Buffer.byteLength(longest), max)
  const port = bare([`unix://${longest}`])
  await port.open()
  t.same(readdirSync(directory), [longest.slice(directory.length + 1)])
  await port.close(1000)
  const path = `${longest}s`
  await rejects(t, bare([`unix://${path}`]).open(), {
    message: `listen unix ${path}: bind: invalid argument`,
    code: 'EINVAL',
  })
  t.same(readdirSync(directory), [])
})

t.test("reports a port in use with Go's text, and leaves nothing open", async (t) => {
  const first = bare(['http://127.0.0.1:0'])
  await first.open()
  t.teardown(() => first.close(1000))
  const taken = first.listeners[0]!.port
  const second = bare(['http://127.0.0.1:0', `http://127.0.0.1:${taken}`])
  const error = await second.open().then(
    () => undefined,
    (reason: unknown) => reason,
  )
  t.ok(error instanceof ListenFailed)
  t.equal((error as Error).message, `listen tcp 127.0.0.1:${taken}: bind: address already in use`)
  t.equal(second.listeners[0]!.port, 0, 'the one that was bound is closed again')
})

t.test('close ends idle HTTP connections at once, lets pending requests finish, and closes the rest', async (t) => {
  const waiting: http.ServerResponse[] = []
  const clock = new HandClock({ turns: 'process' })
  const port = bare(['http://127.0.0.1:0'], { clock })
  await port.open()
  port.serve({
    http: (request, response) => (request.url === '/wait' ? void waiting.push(response) : response.end('ok')),
  })
  const tcpPort = port.listeners[0]!.port
  const idle = await opened(tcpPort)
  idle.resume()
  idle.write('GET / HTTP/1.1\r\nhost: a\r\n\r\n')
  const unspoken = await opened(tcpPort)
  unspoken.resume()
  const first = get({ host: '127.0.0.1', port: tcpPort, path: '/wait' })
  const second = get({ host: '127.0.0.1', port: tcpPort, path: '/wait' })
  second.catch(() => undefined)
  await until(() => waiting.length === 2)
  const closing = port.close(50)
  await Promise.all([closed(idle), closed(unspoken)])
  waiting[0]!.end('done')
  t.equal(await first, '200 done')
  clock.tick(50)
  await closing
  await t.rejects(second)
  // Without an agent, which would try the connection of the first request again.
  await t.rejects(get({ host: '127.0.0.1', port: tcpPort, path: '/', agent: false }), /ECONNREFUSED/)
  t.equal(port.close(1), port.close(2), 'closing twice is closing once')
})

t.test('a port can be closed before it serves, and before it opens', async (t) => {
  const unopened = bare(['http://127.0.0.1:0'])
  await unopened.close(10)
  const port = bare(['http://127.0.0.1:0'])
  await port.open()
  const tcpPort = port.listeners[0]!.port
  const early = await opened(tcpPort)
  early.resume()
  await port.close(10)
  await closed(early)
  await t.rejects(get({ host: '127.0.0.1', port: tcpPort, path: '/' }), /ECONNREFUSED/)
})

t.test('an open chat keeps the port open until the time limit', async (t) => {
  const served = await serve()
  const stream = chat(served.client)
  stream.on('error', () => undefined)
  stream.write(Buffer.from('stay'))
  await served.echo.events.until('chat stay')
  await served.port.close(40)
  await served.echo.events.until('chat shutdown')
  served.client.close()
  t.equal(served.grpc.connectionCount, 0)
})

t.test('serves HTTP while gRPC waits for its server', async (t) => {
  const clock = new HandClock({ turns: 'process' })
  const port = bare(['http://127.0.0.1:0'], { clock })
  await port.open()
  const [listener] = port.listeners
  const client = new Client(listener!.address, credentials.createInsecure())
  const early = say(client, 'Say', 'early')
  port.serve({ grpc: 'later', http: (_request, response) => response.end('alive') })
  const livez = { host: '127.0.0.1', port: listener!.port, path: '/livez' }
  t.equal(await get(livez), '200 alive')
  const forgotten = await opened(listener!.port)
  forgotten.write('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')
  await until(() => listener!.unclaimedCount === 2)
  t.equal(await get(livez), '200 alive', 'beside two that wait')

  const { service } = echoService()
  port.serve({ grpc: createGrpcServer(grpcOptions([service])), http: (_request, response) => response.end('serves') })
  t.equal(await early, 'early')
  t.equal(await get(livez), '200 serves')
  client.close()
  forgotten.destroy()
  await port.close(1000)
})
