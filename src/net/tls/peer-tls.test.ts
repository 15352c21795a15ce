import { copyFileSync, rmSync, writeFileSync } from 'node:fs'
import t, { type Test } from 'tap'
import { matches } from '#support/match.ts'
import { type CallFailure, GrpcChannel } from '../../client/index.ts'
import { handshakeCredentials } from '../../client/grpc/credentials.ts'
import { silentLogger } from '../../env/index.ts'
import { listenSpecs } from '../address.ts'
import { opensslCiphers } from './cipher-suites.ts'
import { ServicePort } from '../service-port.ts'
import { createGrpcServer } from '../grpc/index.ts'
import { IoBatcher } from '../http2/index.ts'
import { getFromMember, secureAgent } from '../http-client.ts'
import { DialedCall } from '../grpc/dialed-call.ts'
import { DialedChannel } from '../grpc/dialed-channel.ts'
import { type PeerDialTls, peerRequestOptions, startPeerTls } from './peer-tls.ts'
import { selfSignedPair } from './self-signed.ts'
import { CertificateLab } from '#support/net/tls/certificates.ts'
import { echoService, grpcOptions, path, realClock, textCodec } from '#support/net.ts'
import { trustedCas, tlsFiles } from './tls-files.ts'
import type { TlsSettings } from './tls-settings.ts'

const lab = new CertificateLab()
t.teardown(() => lab.close())
lab.createCa('ca')
lab.createCa('other-ca')
for (const name of ['one', 'two']) lab.certificate('ca', name)
lab.certificate('other-ca', 'stranger')
const pair = (name: string) => tlsFiles(lab.path(`${name}.crt`), lab.path(`${name}.key`))

const common = { minVersion: 'TLSv1.2', maxVersion: 'TLSv1.3', ciphers: opensslCiphers([]) } as const
const listening = (overrides: Partial<TlsSettings> = {}): TlsSettings => ({
  ...common,
  material: pair('one'),
  clientCas: () => [lab.text('ca.crt')],
  requireClientCert: true,
  allowedCommonNames: [],
  allowedHostnames: [],
  revoked: undefined,
  clientNames: undefined,
  ...overrides,
})
const dialing = (overrides: Partial<PeerDialTls> = {}): PeerDialTls => ({
  ...common,
  material: pair('two'),
  cas: () => [lab.text('ca.crt')],
  verifyServer: true,
  serverName: undefined,
  allowedCommonNames: [],
  allowedHostnames: [],
  ...overrides,
})

const serve = async (t: Test, tls: TlsSettings) => {
  const specs = listenSpecs(['https://127.0.0.1:0'])
  const port = new ServicePort({
    specs,
    tls,
    clock: realClock,
    logger: silentLogger,
    endpoint: 'peer',
    connectionsMax: 100,
  })
  t.teardown(() => port.close(1000))
  await port.open()
  const http = (_request: unknown, response: { end(text: string): unknown }): void => void response.end('a page')
  port.serve({ grpc: createGrpcServer({ ...grpcOptions([echoService().service]), http }), http })
  return port.listeners[0]!.port
}

/** Makes a call as members do, and returns the response or the error. */
const sayAsMember = (url: string, tls: PeerDialTls): Promise<string> => {
  const channel = new DialedChannel(url, { clock: realClock, batcher: new IoBatcher(realClock), tls }, 100).open()
  return new Promise<string>((resolve) => {
    const listener = { onReply: resolve, onWritable: () => undefined, onEnd: resolve }
    new DialedCall(channel, path('Say'), textCodec, listener).write(Buffer.from('hello'), true)
  }).finally(() => channel.cut())
}

/** Returns a channel of grpc-js as discovery makes it. */
const channelTo = (host: string, tcpPort: number, tls: PeerDialTls, backoffMs: number): GrpcChannel =>
  new GrpcChannel({
    clock: realClock,
    endpoint: { target: `${host}:${tcpPort}`, secure: true },
    credentials: handshakeCredentials((socket) => startPeerTls(socket, tls, host)),
    settings: { 'grpc.initial_reconnect_backoff_ms': backoffMs, 'grpc.max_reconnect_backoff_ms': backoffMs },
  })

const say = (channel: GrpcChannel): Promise<string> =>
  channel
    .unary(
      path('Say').split('/')[1]!,
      { name: 'Say', kind: 'unary', request: textCodec, response: textCodec },
      'hello',
      {},
    )
    .catch(({ code, details }: CallFailure) => `${code} ${details}`)

/** Makes a gRPC call and an HTTPS request, and returns both responses or errors. */
const dial = async (tcpPort: number, tls: PeerDialTls, host = '127.0.0.1'): Promise<string> => {
  const client = channelTo(host, tcpPort, tls, 60_000)
  const call = await say(client)
  client.close()
  const own = await sayAsMember(`https://${host}:${tcpPort}`, tls)
  if ((own === 'hello') !== (call === 'hello')) throw new Error(`a member got "${own}", grpc-js "${call}"`)
  const https = await getFromMember(`https://${host}:${tcpPort}`, '/', 10_000, peerRequestOptions(tls)).then(
    ({ body }) => body,
    (error: Error) => error.message,
  )
  return `${call} | ${https}`
}

const WELCOME = 'hello | a page'

t.test('members accept each other with a common CA', async (t) => {
  const tcpPort = await serve(t, listening())
  t.equal(await dial(tcpPort, dialing()), WELCOME)
  t.equal(await dial(tcpPort, dialing(), 'localhost'), WELCOME, 'by name')
  t.equal(await dial(tcpPort, dialing({ minVersion: 'TLSv1.3' })), WELCOME)
  t.equal(await dial(tcpPort, dialing({ maxVersion: 'TLSv1.2' })), WELCOME)
})

t.test('a dial fails without a certificate, or with a foreign one', async (t) => {
  const tcpPort = await serve(t, listening())
  t.notMatch(await dial(tcpPort, dialing({ material: undefined })), /hello|https/)
  t.notMatch(await dial(tcpPort, dialing({ material: pair('stranger') })), /hello|https/)
})

t.test('verifies CA, name and allowed names of the other side', async (t) => {
  const tcpPort = await serve(t, listening())
  const failed = async (overrides: Partial<PeerDialTls>, why: RegExp): Promise<void> => {
    const response = await dial(tcpPort, dialing(overrides))
    matches(t, response, why)
    t.notMatch(response, /hello|https/)
  }
  await failed({ cas: () => [lab.text('other-ca.crt')] }, /x509: certificate signed by unknown authority/)
  await failed({ cas: () => [] }, /x509: certificate signed by unknown authority/)
  await failed({ cas: undefined }, /x509: certificate signed by unknown authority/)
  await failed({ serverName: 'two.example' }, /two\.example/)
  await failed({ serverName: 'two.example', otherName: 'three.example' }, /two\.example/)
  t.equal(await dial(tcpPort, dialing({ serverName: 'two.example', otherName: 'one.example' })), WELCOME)
  t.equal(await dial(tcpPort, dialing({ serverName: 'one.example' })), WELCOME)
  t.equal(await dial(tcpPort, dialing({ allowedCommonNames: ['x', 'one'] })), WELCOME)
  t.equal(await dial(tcpPort, dialing({ allowedHostnames: ['one.example'] })), WELCOME)
  await failed({ allowedCommonNames: ['two'] }, /client certificate authentication failed/)
  await failed({ allowedHostnames: ['two.example'] }, /client certificate authentication failed/)
})

t.test('replaced CA files take effect for new dials', async (t) => {
  const trusted = lab.path('trusted.crt')
  copyFileSync(lab.path('other-ca.crt'), trusted)
  const tls = dialing({ cas: trustedCas(trusted) })
  const tcpPort = await serve(t, listening())
  t.notMatch(await dial(tcpPort, tls), /hello|https/)
  writeFileSync(trusted, lab.text('other-ca.crt') + lab.text('ca.crt'))
  t.equal(await dial(tcpPort, tls), WELCOME)
})

t.test('accepts any self-signed certificates when verification is off', async (t) => {
  const parts = { clock: realClock, logger: silentLogger }
  const base = { allowedCommonNames: [], allowedHostnames: [], ...common }
  const request = { directory: lab.path('fixtures'), hosts: ['10.0.0.1'], validityYears: 1 }
  const { certFile, keyFile } = await selfSignedPair(request, parts)
  const own = tlsFiles(certFile, keyFile)
  const unchecked = {
    clientCas: undefined,
    requireClientCert: false,
    revoked: undefined,
    clientNames: undefined,
  }
  const tcpPort = await serve(t, { ...base, ...unchecked, material: own })
  const tls: PeerDialTls = {
    ...base,
    material: own,
    cas: undefined,
    verifyServer: false,
    serverName: undefined,
  }
  t.equal(await dial(tcpPort, tls), WELCOME)
  t.notMatch(await dial(tcpPort, { ...tls, verifyServer: true }), /hello|https/)
  t.notMatch(
    await dial(tcpPort, { ...tls, allowedCommonNames: ['one'] }),
    /hello|https/,
    'an unverified certificate has no allowed name',
  )
})

t.test('replaced files are used for the next connection of the same channel', async (t) => {
  const tcpPort = await serve(t, listening())
  for (const end of ['crt', 'key']) copyFileSync(lab.path(`stranger.${end}`), lab.path(`own.${end}`))
  const tls = dialing({ material: pair('own') })
  const client = channelTo('127.0.0.1', tcpPort, tls, 10)
  t.teardown(() => client.close())
  t.match(await say(client), /^14 /)
  rmSync(lab.path('own.key'))
  t.match(await say(client), /^14 /)
  for (const end of ['crt', 'key']) copyFileSync(lab.path(`two.${end}`), lab.path(`own.${end}`))
  // The channel dials again after its backoff. The limit only ends a hang.
  for (let attempt = 0; ; attempt++) {
    const response = await say(client)
    if (response === 'hello') break
    if (attempt === 6000) throw new Error(response)
    await new Promise((resolve) => setTimeout(resolve, 10))
  }
  t.throws(() => peerRequestOptions(dialing({ material: pair('none') })), /open .*none\.crt: no such file or directory/)
})

t.test('requests to a member share a kept connection', async (t) => {
  const url = `https://127.0.0.1:${await serve(t, listening())}`
  const agent = secureAgent({ keepAlive: true })
  t.teardown(() => agent.destroy())
  const sockets = new Set()
  agent.on('free', (socket) => sockets.add(socket))
  for (let i = 0; i < 5; i++) {
    await getFromMember(url, '/', 30_000, { ...peerRequestOptions(dialing()), agent })
    await new Promise(setImmediate)
  }
  t.equal(sockets.size, 1)
  t.notOk('checkServerIdentity' in peerRequestOptions(dialing()), 'on every version of Node.js')
})
