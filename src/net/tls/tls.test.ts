import { Client, credentials } from '@grpc/grpc-js'
import { spawn } from 'node:child_process'
import { copyFileSync, rmSync, writeFileSync } from 'node:fs'
import http2 from 'node:http2'
import https from 'node:https'
import { connect } from 'node:net'
import tls from 'node:tls'
import t from 'tap'
import { until } from '#support/base.ts'
import type { LogFields, Logger } from '../../env/index.ts'
import { silentLogger } from '../../env/index.ts'
import { FAR_MS } from '#support/env.ts'
import { matches } from '#support/match.ts'
import { listenSpecs } from '../address.ts'
import { ServicePort } from '../service-port.ts'
import { createGrpcServer } from '../grpc/index.ts'
import { echoService, exchange, grpcOptions, realClock, say } from '#support/net.ts'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import { RevocationFile } from './revocation-file.ts'
import { trustedCas, tlsFiles } from './tls-files.ts'
import type { TlsSettings } from './tls-settings.ts'

const lab = new CertificateLab()
t.teardown(() => lab.close())
const file = (name: string): string => lab.path(name)
const read = (name: string): Buffer => lab.read(name)

lab.createCa('ca')
lab.createCa('other-ca')
lab.certificate('ca', 'server', { usage: 'serverAuth' })
lab.certificate('ca', 'server2', { usage: 'serverAuth' })
lab.certificate('ca', 'client', { usage: 'clientAuth' })
lab.certificate('other-ca', 'stranger', { usage: 'clientAuth' })
copyFileSync(file('server.crt'), file('current.crt'))
copyFileSync(file('server.key'), file('current.key'))

class LogProbe implements Logger {
  readonly debugEnabled = true
  readonly lines: string[] = []
  readonly fields: LogFields[] = []
  debug(message: string, fields?: LogFields): void {
    this.#add('debug', message, fields)
  }
  info = silentLogger.info
  warn(message: string, fields?: LogFields): void {
    this.#add('warn', message, fields)
  }
  error = silentLogger.error

  #add(level: string, message: string, fields: LogFields | undefined): void {
    this.lines.push(`${level} ${message}: ${String(fields?.error)}`)
    this.fields.push(fields ?? {})
  }
}

async function serveTls(overrides: Partial<TlsSettings> = {}, urls = ['https://127.0.0.1:0']) {
  const logger = new LogProbe()
  const echo = echoService()
  const settings: TlsSettings = {
    material: tlsFiles(file('current.crt'), file('current.key')),
    clientCas: undefined,
    requireClientCert: false,
    minVersion: 'TLSv1.2',
    maxVersion: 'TLSv1.3',
    ciphers: undefined,
    allowedCommonNames: [],
    allowedHostnames: [],
    revoked: undefined,
    clientNames: undefined,
    ...overrides,
  }
  const specs = listenSpecs(urls)
  const port = new ServicePort({
    specs,
    tls: settings,
    clock: realClock,
    logger,
    endpoint: 'client',
    connectionsMax: 100,
  })
  await port.open()
  const http = (request: { url?: string | undefined }, response: { end(text: string): unknown }): void =>
    void response.end(`you want ${request.url}`)
  const grpc = createGrpcServer({ ...grpcOptions([echo.service]), http })
  port.serve({ grpc, http })
  return { port, grpc, echo, logger, tcpPort: port.listeners[0]!.port }
}

const grpcClient = (tcpPort: number, cert?: string): Client =>
  new Client(
    `localhost:${tcpPort}`,
    cert === undefined
      ? credentials.createSsl(read('ca.crt'))
      : credentials.createSsl(read('ca.crt'), read(`${cert}.key`), read(`${cert}.crt`)),
    { 'grpc.use_local_subchannel_pool': 1 },
  )

const getHttps = (tcpPort: number, options: https.RequestOptions = {}): Promise<string> =>
  new Promise((resolve) => {
    const request = https.get(
      { host: '127.0.0.1', port: tcpPort, path: '/health', ca: read('ca.crt'), agent: false, ...options },
      (response) => {
        let body = ''
        response.on('data', (chunk) => (body += String(chunk)))
        response.on('end', () => resolve(`${response.statusCode} ${body}`))
      },
    )
    request.on('error', (error: NodeJS.ErrnoException) => resolve(`error ${error.code}`))
  })

t.test('serves gRPC, HTTP/1.1 and HTTP/2 on one TLS port', async (t) => {
  const served = await serveTls()
  t.teardown(() => served.port.close(1000))
  const client = grpcClient(served.tcpPort)
  t.teardown(() => client.close())
  t.equal(await say(client, 'Say', 'hello'), 'hello')
  t.equal(await getHttps(served.tcpPort), '200 you want /health')

  const session = http2.connect(`https://127.0.0.1:${served.tcpPort}`, { ca: read('ca.crt') })
  for (const method of ['GET', 'PATCH', 'FOO']) {
    const stream = session.request({ ':path': '/version', ':method': method })
    let body = ''
    stream.on('data', (chunk) => (body += String(chunk)))
    await new Promise((resolve) => stream.on('end', resolve).end())
    t.equal(body, 'you want /version', `curl asks for h2 by itself: ${method}`)
  }
  session.close()
})

t.test('closing lets calls over TLS finish, and aborts handshakes', async (t) => {
  const served = await serveTls()
  const client = grpcClient(served.tcpPort)
  const unary = say(client, 'Hang', 'x')
  await served.echo.events.until('hang')
  const shaking = connect(served.tcpPort, '127.0.0.1', () => shaking.write(Buffer.from([0x16, 0x03, 0x01])))
  const broken = new Promise((resolve) => shaking.on('close', resolve))
  shaking.on('error', () => undefined)
  shaking.resume()
  await until(() => served.port.listeners[0]!.unclaimedCount === 1)
  const closing = served.port.close(FAR_MS)
  await broken
  served.echo.hanging[0]!.respond('done')
  t.equal(await unary, 'done')
  await closing
  t.equal(served.grpc.connectionCount, 0)
  client.close()
})

t.test('ALPN offers h2 and http/1.1, accepts clients without it, and refuses other protocols', async (t) => {
  const served = await serveTls()
  t.teardown(() => served.port.close(1000))
  const shake = (ALPNProtocols: string[] | undefined): Promise<string> =>
    new Promise((resolve) => {
      const socket = tls.connect(
        { host: '127.0.0.1', port: served.tcpPort, ca: read('ca.crt'), ...(ALPNProtocols && { ALPNProtocols }) },
        () => {
          resolve(String(socket.alpnProtocol))
          socket.destroy()
        },
      )
      socket.on('error', () => resolve('error'))
    })
  t.equal(await shake(['http/1.1', 'h2']), 'h2')
  t.equal(await shake(['http/1.1']), 'http/1.1')
  t.equal(await shake(undefined), 'false')
  t.equal(await shake(['spdy/3']), 'error')

  const session = http2.connect('https://127.0.0.1', {
    createConnection: () => tls.connect({ host: '127.0.0.1', port: served.tcpPort, ca: read('ca.crt') }),
  })
  const stream = session.request({ ':path': '/prior' })
  let body = ''
  stream.on('data', (chunk) => (body += String(chunk)))
  await new Promise((resolve) => stream.on('close', resolve))
  t.equal(body, 'you want /prior', 'HTTP/2 without ALPN')
  session.destroy()
})

t.test('health checks get HTTP/1.1 while gRPC waits', async (t) => {
  const served = await serveTls()
  t.teardown(() => served.port.close(1000))
  const chosen = (ALPNProtocols: string[]): Promise<string> =>
    new Promise((resolve, reject) => {
      const socket = tls.connect({ host: '127.0.0.1', port: served.tcpPort, ca: read('ca.crt'), ALPNProtocols }, () => {
        resolve(String(socket.alpnProtocol))
        socket.destroy()
      })
      socket.on('error', reject)
    })
  served.port.serve({ grpc: 'later', http: (_request, response) => response.end('alive') })
  t.equal(await chosen(['h2', 'http/1.1']), 'http/1.1')
  t.equal(await chosen(['h2']), 'h2')
  const client = grpcClient(served.tcpPort)
  const early = say(client, 'Say', 'early')
  await until(() => served.port.listeners[0]!.unclaimedCount === 1)
  served.port.serve({ grpc: createGrpcServer(grpcOptions([echoService().service])) })
  t.equal(await early, 'early')
  t.equal(await chosen(['h2', 'http/1.1']), 'h2')
  client.close()
})

t.test('serves http and https on the same port', async (t) => {
  const probe = new ServicePort({
    specs: listenSpecs(['http://127.0.0.1:0']),
    tls: undefined,
    clock: realClock,
    logger: silentLogger,
    endpoint: 'client',
    connectionsMax: 1,
  })
  await probe.open()
  const free = probe.listeners[0]!.port
  await probe.close(10)
  const served = await serveTls({}, [`http://127.0.0.1:${free}`, `https://127.0.0.1:${free}`])
  t.teardown(() => served.port.close(1000))
  const secure = grpcClient(free)
  const plain = new Client(`127.0.0.1:${free}`, credentials.createInsecure())
  t.teardown(() => {
    secure.close()
    plain.close()
  })
  t.equal(await say(secure, 'Say', 'secure'), 'secure')
  t.equal(await say(plain, 'Say', 'plain'), 'plain')
  t.equal(await getHttps(free), '200 you want /health')
})

t.test('a TLS port closes plain connections without a byte, and logs them', async (t) => {
  const served = await serveTls()
  t.teardown(() => served.port.close(1000))
  t.equal((await exchange(served.tcpPort, 'GET / HTTP/1.1\r\nhost: a\r\n\r\n')).length, 0)
  t.same(served.logger.lines, [
    'warn rejected connection on client endpoint: tls: first record does not look like a TLS handshake',
  ])
  const hello = Buffer.concat([Buffer.from([0x16, 0x03, 0x01, 0x00, 0x05]), Buffer.alloc(5)])
  await exchange(served.tcpPort, hello)
  t.equal(served.logger.lines.length, 2, 'a broken handshake too')
  const socket = connect(served.tcpPort, '127.0.0.1', () => socket.end(Buffer.from([0x16])))
  socket.on('error', () => undefined)
  await until(() => served.logger.lines.length === 3)
  await until(() => served.port.listeners[0]!.unclaimedCount === 0)
})

t.test('requires and verifies a client certificate', async (t) => {
  const served = await serveTls({ requireClientCert: true, clientCas: () => [read('ca.crt').toString()] })
  t.teardown(() => served.port.close(1000))
  const known = grpcClient(served.tcpPort, 'client')
  t.teardown(() => known.close())
  t.equal(await say(known, 'Say', 'hello'), 'hello')
  for (const [name, options, logged] of [
    ['none', {}, "tls: client didn't provide a certificate"],
    [
      'of an unknown authority',
      { key: read('stranger.key'), cert: read('stranger.crt') },
      'tls: failed to verify certificate: x509: certificate signed by unknown authority',
    ],
    [
      'made for servers',
      { key: read('server.key'), cert: read('server.crt') },
      'tls: failed to verify certificate: x509: certificate specifies an incompatible key usage',
    ],
  ] as const) {
    served.logger.lines.length = 0
    t.match(await getHttps(served.tcpPort, options), /^error /, name)
    await until(() => served.logger.lines.length === 1)
    t.equal(served.logger.lines[0], `warn rejected connection on client endpoint: ${logged}`, name)
  }
  t.equal(await say(known, 'Say', 'still'), 'still')
})

t.test('refuses old versions', async (t) => {
  const served = await serveTls({ minVersion: 'TLSv1.3' })
  t.teardown(() => served.port.close(1000))
  t.match(await getHttps(served.tcpPort, { maxVersion: 'TLSv1.2' }), /^error /)
  t.equal(await getHttps(served.tcpPort), '200 you want /health')
  t.match(served.logger.lines[0], /tls: client offered only unsupported versions/)
})

t.test('admits only allowed names', async (t) => {
  const ask = async (settings: Partial<TlsSettings>): Promise<string> => {
    const served = await serveTls({
      requireClientCert: true,
      clientCas: () => [read('ca.crt').toString()],
      ...settings,
    })
    const reply = await getHttps(served.tcpPort, { key: read('client.key'), cert: read('client.crt') })
    await served.port.close(1000)
    return `${reply} ${served.logger.lines.join()}`
  }
  t.match(await ask({ allowedCommonNames: ['nobody', 'client'] }), /^200/)
  t.match(await ask({ allowedCommonNames: ['nobody'] }), /^error .*client certificate authentication failed/)
  t.match(await ask({ allowedHostnames: ['client.example'] }), /^200/)
  t.match(await ask({ allowedHostnames: ['client'] }), /^error/, 'the common name is no host name')
})

t.test('checks names only where certificates are required', async (t) => {
  const served = await serveTls({ allowedHostnames: ['nobody'] })
  t.teardown(() => served.port.close(1000))
  t.equal(await getHttps(served.tcpPort), '200 you want /health')
})

t.test('a CA file without certificates trusts no client', async (t) => {
  const served = await serveTls({ requireClientCert: true, clientCas: () => [] })
  t.teardown(() => served.port.close(1000))
  t.match(await getHttps(served.tcpPort, { key: read('client.key'), cert: read('client.crt') }), /^error /)
  await until(() => served.logger.lines.length === 1)
  t.match(served.logger.lines[0], /certificate signed by unknown authority/)
})

t.test('refuses revoked certificates, and reads the list again when it changes', async (t) => {
  lab.certificate('ca', 'lost', { usage: 'clientAuth' })
  lab.revoke('ca')
  const served = await serveTls({
    requireClientCert: true,
    clientCas: () => [read('ca.crt').toString()],
    revoked: new RevocationFile(file('ca.crl')),
  })
  t.teardown(() => served.port.close(1000))
  const ask = async (name: string): Promise<string> => {
    served.logger.lines.length = 0
    const reply = await getHttps(served.tcpPort, { key: read(`${name}.key`), cert: read(`${name}.crt`) })
    return `${reply}${served.logger.lines.join().replace('warn rejected connection on client endpoint', '')}`
  }
  t.equal(await ask('lost'), '200 you want /health')
  lab.revoke('ca', 'lost')
  t.match(await ask('lost'), /^error .*: transport: certificate serial [0-9a-f]+ revoked$/)
  t.equal(await ask('client'), '200 you want /health')
  writeFileSync(file('ca.crl'), read('ca.crl.pem'))
  t.match(await ask('lost'), /^error .*: transport: certificate serial [0-9a-f]+ revoked$/)
  writeFileSync(file('ca.crl'), 'no list')
  t.match(await ask('client'), /^error .*: x509: malformed crl$/)
  rmSync(file('ca.crl'))
  t.match(await ask('client'), /^error .*: open .*ca\.crl: no such file or directory$/)
})

t.test('accepts a certificate only from an address that belongs to its names', async (t) => {
  lab.certificate('ca', 'afar', { names: 'IP:10.9.8.7' })
  lab.certificate('ca', 'named', { names: 'DNS:a.example,DNS:*.b.example' })
  lab.certificate('ca', 'nameless', { names: '' })
  const lookups = { reverse: ['x.b.example.'], addresses: ['10.1.1.1'] }
  const served = await serveTls({
    requireClientCert: true,
    clientCas: () => [read('ca.crt').toString()],
    clientNames: { reverse: async () => lookups.reverse, addresses: async () => lookups.addresses },
  })
  t.teardown(() => served.port.close(1000))
  const ask = async (name: string): Promise<string> => {
    served.logger.lines.length = 0
    const reply = await getHttps(served.tcpPort, { key: read(`${name}.key`), cert: read(`${name}.crt`) })
    return `${reply}${served.logger.lines.join().replace('warn rejected connection on client endpoint', '')}`
  }
  t.match(await ask('nameless'), /^200/)
  t.match(await ask('client'), /^200/)
  t.match(await ask('afar'), /^error .*: x509: certificate is valid for 10\.9\.8\.7, not 127\.0\.0\.1$/)
  t.match(await ask('named'), /^200/)
  lookups.reverse = []
  t.match(
    await ask('named'),
    /^error .*: tls: "127\.0\.0\.1" does not match any of DNSNames \["a\.example" "\*\.b\.example"\]$/,
  )
})

t.test('a client can be closed during the lookup of its names', async (t) => {
  let asked = 0
  const served = await serveTls({
    requireClientCert: true,
    clientCas: () => [read('ca.crt').toString()],
    clientNames: { reverse: () => (asked++, new Promise(() => undefined)), addresses: async () => [] },
  })
  lab.certificate('ca', 'slow', { names: 'DNS:slow.example' })
  const reply = getHttps(served.tcpPort, { key: read('slow.key'), cert: read('slow.crt') })
  await until(() => asked === 1)
  await served.port.close(1000)
  t.match(await reply, /^error/)
  // The server's end of the socket closes a little later.
  const [listener] = served.port.listeners
  await until(() => listener!.unclaimedCount === 0)
  t.equal(listener!.unclaimedCount, 0, 'nothing is left')
})

t.test('replaced files take effect for new connections; the last good pair serves meanwhile', async (t) => {
  const served = await serveTls()
  t.teardown(() => served.port.close(1000))
  const name = (): Promise<string> =>
    new Promise((resolve) => {
      const socket = tls.connect({ host: '127.0.0.1', port: served.tcpPort, ca: read('ca.crt') }, () => {
        resolve(String(socket.getPeerCertificate().subject.CN))
        socket.destroy()
      })
      socket.on('error', (error: NodeJS.ErrnoException) => resolve(String(error.code)))
    })
  t.equal(await name(), 'server')
  copyFileSync(file('server2.crt'), file('current.crt'))
  copyFileSync(file('server2.key'), file('current.key'))
  t.equal(await name(), 'server2')
  copyFileSync(file('server.key'), file('current.key'))
  t.equal(await name(), 'server2', 'a pair that does not match')
  writeFileSync(file('current.crt'), 'nonsense')
  t.equal(await name(), 'server2')
  rmSync(file('current.crt'))
  t.equal(await name(), 'server2')
  copyFileSync(file('server.crt'), file('current.crt'))
  t.equal(await name(), 'server')
})

t.test('replaced CA files take effect for new connections, for resumed sessions too', async (t) => {
  const trusted = file('trusted.crt')
  copyFileSync(file('ca.crt'), trusted)
  const served = await serveTls({ requireClientCert: true, clientCas: trustedCas(trusted) })
  t.teardown(() => served.port.close(1000))
  const ask = (name: string): Promise<string> =>
    getHttps(served.tcpPort, { key: read(`${name}.key`), cert: read(`${name}.crt`) })
  t.match(await ask('client'), /^200/)
  t.match(await ask('stranger'), /^error/)
  let session: Buffer | undefined
  const resumed = (): Promise<string> =>
    new Promise((resolve) => {
      const options = { ca: read('ca.crt'), key: read('client.key'), cert: read('client.crt') }
      const socket = tls.connect({
        host: '127.0.0.1',
        port: served.tcpPort,
        ...options,
        ...(session !== undefined && { session }),
      })
      socket.on('session', (ticket: Buffer) => (session = ticket))
      let reply = ''
      socket.on('secureConnect', () => {
        reply = `${socket.isSessionReused()} `
        socket.write('GET / HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n')
      })
      socket.on('data', (chunk) => (reply += String(chunk)))
      socket.on('error', () => undefined)
      socket.on('close', () => resolve(reply.slice(0, 17).trim()))
    })
  t.equal(await resumed(), 'false HTTP/1.1 20')
  t.equal(await resumed(), 'false HTTP/1.1 20', 'a client that offers its session makes a whole handshake')
  writeFileSync(trusted, Buffer.concat([read('ca.crt'), read('other-ca.crt')]))
  t.match(await ask('client'), /^200/)
  t.match(await ask('stranger'), /^200/)
  copyFileSync(file('other-ca.crt'), trusted)
  t.match(await ask('client'), /^error/)
  t.notMatch(await resumed(), /200/)
  t.match(await ask('stranger'), /^200/)
})

t.test("a refused client is named by its address, and alerts by Go's texts", async (t) => {
  const served = await serveTls({ requireClientCert: true, clientCas: () => [read('ca.crt').toString()] })
  t.teardown(() => served.port.close(1000))
  for (const [options, error] of [
    [{ key: read('stranger.key'), cert: read('stranger.crt') }, /x509: certificate signed by unknown authority$/],
    [{}, /^tls: client didn't provide a certificate$/],
    [{ ecdhCurve: 'secp256k1', maxVersion: 'TLSv1.2' }, /^tls: [a-z ]+$/],
  ] as const) {
    for (let i = 0; i < 5; i++) {
      served.logger.fields.length = 0
      await getHttps(served.tcpPort, options)
      await until(() => served.logger.fields.length === 1)
      matches(t, served.logger.fields[0], { 'remote-addr': /^127\.0\.0\.1:\d+$/, error })
    }
  }
  await t.test('with an alert, which Node.js does not send', { skip: missingOpenssl }, async (t) => {
    served.logger.fields.length = 0
    const options = ['-verify_return_error', '-CAfile', file('other-ca.crt')]
    const client = spawn('openssl', ['s_client', '-connect', `127.0.0.1:${served.tcpPort}`, ...options])
    client.stdin.on('error', () => undefined).end()
    await until(() => served.logger.fields.length === 1)
    matches(t, served.logger.fields[0], {
      'remote-addr': /^127\.0\.0\.1:\d+$/,
      error: /^remote error: tls: unknown certificate authority$/,
    })
  })
})
