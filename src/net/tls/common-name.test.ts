// The common name of a client's certificate, as services get it.

import { Client, credentials } from '@grpc/grpc-js'
import { type AddressInfo } from 'node:net'
import tls from 'node:tls'
import t from 'tap'
import { until } from '#support/base.ts'
import { silentLogger } from '../../env/index.ts'
import { listenSpecs } from '../address.ts'
import { createGrpcServer } from '../grpc/index.ts'
import { ServicePort } from '../service-port.ts'
import { echoService, grpcOptions, realClock, say } from '#support/net.ts'
import { CertificateLab } from '#support/net/tls/certificates.ts'
import { tlsFiles } from './tls-files.ts'
import { verifiedCommonName } from './tls-settings.ts'

const lab = new CertificateLab()
t.teardown(() => lab.close())

lab.createCa('ca')
lab.certificate('ca', 'server', { usage: 'serverAuth' })
lab.certificate('ca', 'ann', { usage: 'clientAuth' })
lab.certificate('ca', 'two', { usage: 'clientAuth', commonName: 'first/CN=last' })
lab.certificate('ca', 'nameless', { usage: 'clientAuth', commonName: '/O=company' })

const serve = async (t: { teardown(close: () => Promise<void>): void }, requireClientCert: boolean) => {
  const port = new ServicePort({
    specs: listenSpecs(['https://127.0.0.1:0']),
    tls: {
      material: tlsFiles(lab.path('server.crt'), lab.path('server.key')),
      clientCas: requireClientCert ? () => [lab.text('ca.crt')] : undefined,
      requireClientCert,
      minVersion: 'TLSv1.2',
      maxVersion: 'TLSv1.3',
      ciphers: undefined,
      allowedCommonNames: [],
      allowedHostnames: [],
      revoked: undefined,
      clientNames: undefined,
    },
    clock: realClock,
    logger: silentLogger,
    endpoint: 'client',
    connectionsMax: 100,
  })
  await port.open()
  t.teardown(() => port.close(0))
  const echo = echoService()
  const http = (_request: unknown, response: { end(text: string): unknown }): void => void response.end('')
  port.serve({ grpc: createGrpcServer({ ...grpcOptions([echo.service]), http }), http })
  const connect = (name: string): Client => {
    const pair = [lab.read(`${name}.key`), lab.read(`${name}.crt`)] as const
    const address = `localhost:${port.listeners[0]!.port}`
    return new Client(address, credentials.createSsl(lab.read('ca.crt'), ...pair), {
      'grpc.use_local_subchannel_pool': 1,
    })
  }
  /** Starts a call that the service does not respond to. */
  const hang = async (client: Client) => {
    const count = echo.hanging.length
    const ended = say(client, 'Hang', 'x').catch(() => undefined)
    await until(() => echo.hanging.length > count)
    return { call: echo.hanging[count]!, ended }
  }
  return { connect, hang }
}

t.test('a verified certificate identifies its client by the last of several common names', async (t) => {
  const { connect, hang } = await serve(t, true)
  for (const [certificate, name] of [
    ['ann', 'ann'],
    ['two', 'last'],
    ['nameless', ''],
  ] as const) {
    const client = connect(certificate)
    const { call, ended } = await hang(client)
    t.equal(call.commonName, name)
    call.respond('')
    await ended
    client.close()
  }
})

t.test('a certificate that was not requested identifies no client', async (t) => {
  const { connect, hang } = await serve(t, false)
  const client = connect('ann')
  const { call, ended } = await hang(client)
  t.equal(call.commonName, undefined)
  call.respond('')
  await ended
  client.close()
})

t.test('a closed connection identifies no client', async (t) => {
  const files = { ca: lab.read('ca.crt'), cert: lab.read('server.crt'), key: lab.read('server.key') }
  const names: (string | undefined)[] = []
  const server = tls.createServer({ ...files, requestCert: true }, (socket) => {
    socket.destroy()
    names.push(verifiedCommonName(socket))
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const pair = { ca: files.ca, cert: lab.read('ann.crt'), key: lab.read('ann.key') }
  const client = tls.connect({ ...pair, host: '127.0.0.1', port: (server.address() as AddressInfo).port })
  client.on('error', () => undefined)
  await new Promise((resolve) => client.on('close', resolve).resume())
  t.same(names, [undefined])
  await new Promise((resolve) => server.close(resolve))
})

t.test('a resumed session has the common name of the original one', async (t) => {
  const ca = lab.read('ca.crt')
  for (const version of ['TLSv1.2', 'TLSv1.3'] as const) {
    const names: (string | undefined)[] = []
    const options = { ca, cert: lab.read('server.crt'), key: lab.read('server.key'), requestCert: true }
    const server = tls.createServer({ ...options, maxVersion: version }, (socket) => {
      names.push(`${verifiedCommonName(socket)}`)
      socket.end('x')
    })
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    const { port } = server.address() as AddressInfo
    const client = { ca, cert: lab.read('ann.crt'), key: lab.read('ann.key'), host: '127.0.0.1', port }
    const connect = (session?: Buffer): Promise<{ session: Buffer | undefined; isReused: boolean }> =>
      new Promise((resolve, reject) => {
        let last: Buffer | undefined
        const socket = tls.connect(session === undefined ? client : { ...client, session })
        socket.on('session', (next) => (last = next))
        socket.on('error', reject).on('close', () => resolve({ session: last, isReused }))
        let isReused = false
        socket.on('secureConnect', () => (isReused = socket.isSessionReused())).resume()
      })
    const { session } = await connect()
    t.equal((await connect(session)).isReused, true, version)
    t.same(names, ['ann', 'ann'], version)
    await new Promise((resolve) => server.close(resolve))
  }
})
