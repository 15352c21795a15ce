import { type AddressInfo } from 'node:net'
import { createServer } from 'node:tls'
import t, { type Test } from 'tap'
import { matches, rejects } from '#support/match.ts'
import type { Resolver } from '../../../env/index.ts'
import { recordingLogger } from '#support/server.ts'
import { CertificateLab } from '#support/net/tls/certificates.ts'
import { type DiscoveryOptions, discoverEndpoints } from './discover.ts'

/** Discovers ports on 127.0.0.1 by service name. */
const find = async (services: Readonly<Record<string, readonly number[]>>, options: Partial<DiscoveryOptions> = {}) => {
  const { logger, lines } = recordingLogger()
  const resolver: Resolver = {
    addresses: async () => ['127.0.0.1'],
    services: async (name) => {
      const ports = services[name]
      if (ports === undefined) throw new Error(`lookup ${name}: no such host`)
      return ports.map((port) => ({ host: 'localhost', port, priority: 0, weight: 0 }))
    },
  }
  const all = { domain: 'x.test', serviceName: '', insecure: false, caFile: '', ...options }
  const found = await discoverEndpoints(all, { resolver, logger })
  return { ports: found.map(({ port }) => port), lines }
}

const listen = async (t: Test, lab: CertificateLab, name: string): Promise<number> => {
  const server = createServer({ cert: lab.read(`${name}.crt`), key: lab.read(`${name}.key`) })
  server.on('tlsClientError', () => undefined)
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => server.close())
  return (server.address() as AddressInfo).port
}

t.test('insecure discovery uses the endpoints of both services', async (t) => {
  const services = { '_etcd-client-ssl-a._tcp.x.test': [1], '_etcd-client-a._tcp.x.test': [2, 3] }
  t.same((await find(services, { insecure: true, serviceName: 'a' })).ports, [1, 2, 3])
  await rejects(t, find(services), {
    message:
      'dns lookup errors: lookup _etcd-client-ssl._tcp.x.test: no such host and lookup _etcd-client._tcp.x.test: no such host',
  })
})

t.test('secure discovery needs certificates for the domain', async (t) => {
  const lab = new CertificateLab()
  t.teardown(() => lab.close())
  lab.createCa('ca')
  lab.certificate('ca', 'good', { names: 'DNS:x.test' })
  lab.certificate('ca', 'other', { names: 'DNS:localhost' })
  const [good, other] = [await listen(t, lab, 'good'), await listen(t, lab, 'other')]
  const services = { '_etcd-client-ssl._tcp.x.test': [good, other], '_etcd-client._tcp.x.test': [2] }
  const { ports, lines } = await find(services, { caFile: lab.path('ca.crt') })
  t.same(ports, [good])
  matches(t, lines.at(-1), { level: 'warn', message: 'failed to validate discovered endpoints' })
  t.match(
    lines.at(-1)?.fields.error,
    /^"https:\/\/localhost:\d+" failed to dial \(.*\),"http:\/\/localhost:2" is insecure$/,
  )
  t.same((await find(services)).ports, [], 'of an authority that nobody knows')
  t.same((await find(services, { caFile: lab.path('none') })).ports, [])
})
