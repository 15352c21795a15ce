import t from 'tap'
import { matches } from '#support/match.ts'
import { parseListenUrl } from '../config/index.ts'
import type { Resolver, ServiceRecord } from '../../env/index.ts'
import { recordingLogger } from '#support/server.ts'
import { clusterFromSrv } from './srv-cluster.ts'

type Zone = Readonly<Record<string, readonly (string | ServiceRecord)[]>>

/** Resolves hosts to addresses, and service names (with underscores) to `host:port`. */
const resolverOf = (zone: Zone): Resolver => {
  const find = (name: string): readonly (string | ServiceRecord)[] => {
    const found = zone[name]
    if (found === undefined) throw new Error(`lookup ${name}: no such host`)
    return found
  }
  return {
    addresses: async (hostname) => find(hostname) as string[],
    services: async (name) =>
      (find(name) as string[]).map((text) => {
        const [host = '', port] = text.split(':')
        return { host, port: Number(port), priority: 0, weight: 0 }
      }),
  }
}

const find = async (zone: Zone, advertised: string[], overrides: { serviceName?: string; ownName?: string } = {}) => {
  const { logger, lines } = recordingLogger()
  const urls = advertised.map((text) => {
    const url = parseListenUrl(text)
    if (!url.ok) throw new Error(url.error)
    return url.value
  })
  const query = { domain: 'x.test', serviceName: '', ownName: 'me', advertised: urls, ...overrides }
  const cluster = await clusterFromSrv(query, resolverOf(zone), logger).catch((error: Error) => error.message)
  return { cluster, lines }
}

const HOSTS: Zone = { 'a.test': ['10.0.0.1'], 'b.test': ['10.0.0.2', 'fd00::2'], 'c.test': ['10.0.0.3'] }
const NONE = 'error querying DNS SRV records for _etcd-server lookup _etcd-server._tcp.x.test: no such host'
const NONE_SSL = 'error querying DNS SRV records for _etcd-server-ssl lookup _etcd-server-ssl._tcp.x.test: no such host'

t.test('finds this member by its address and numbers the others', async (t) => {
  const zone = { ...HOSTS, '_etcd-server._tcp.x.test': ['a.test:1', 'b.test:1', 'c.test:1'] }
  for (const own of ['http://b.test:1', 'http://10.0.0.2:1', 'http://[fd00:0::2]:1']) {
    t.equal((await find(zone, [own])).cluster, '0=http://a.test:1,me=http://b.test:1,1=http://c.test:1', own)
  }
  const nobody = await find(zone, ['http://10.0.0.2:7'])
  t.equal(nobody.cluster, '0=http://a.test:1,1=http://b.test:1,2=http://c.test:1', 'another port')
  const unnamed = await find(zone, ['http://10.0.0.2:1'], { ownName: '' })
  t.equal(unnamed.cluster, '0=http://a.test:1,1=http://b.test:1,2=http://c.test:1')
})

t.test('uses both services and numbers each separately', async (t) => {
  const zone = {
    ...HOSTS,
    '_etcd-server-ssl-s._tcp.x.test': ['a.test:1', 'b.test:1'],
    '_etcd-server-s._tcp.x.test': ['c.test:1', 'b.test:1'],
  }
  const { cluster, lines } = await find(zone, ['https://b.test:1'], { serviceName: 's' })
  t.equal(cluster, '0=https://a.test:1,me=https://b.test:1,0=http://c.test:1', 'not under the other scheme')
  t.same(
    lines.map(({ message }) => message),
    [
      'get cluster for etcd-server-ssl SRV',
      'get cluster for etcd-server SRV',
      ...Array.from({ length: 3 }, () => 'got bootstrap from DNS for etcd-server'),
    ],
  )
  t.same(lines[0]?.fields, {
    'service-scheme': 'https',
    'service-name': 'etcd-server-ssl-s',
    'server-name': 'me',
    'discovery-srv': 'x.test',
    'advertise-peer-urls': ['https://b.test:1'],
    'found-cluster': ['0=https://a.test:1', 'me=https://b.test:1'],
  })
})

t.test('skips records that cannot be used', async (t) => {
  const zone = { ...HOSTS, '_etcd-server._tcp.x.test': ['gone.test:1', 'a.test:1'] }
  const { cluster, lines } = await find(zone, ['http://a.test:1'])
  t.equal(cluster, 'me=http://a.test:1')
  matches(t, lines[2], {
    level: 'warn',
    message: 'failed to resolve during SRV discovery',
    fields: { error: NONE_SSL },
  })
})

t.test('reports the reasons of both services when neither has a member', async (t) => {
  t.equal((await find(HOSTS, ['http://a.test:1'])).cluster, `${NONE_SSL}\n${NONE}`)
  const gone = { ...HOSTS, '_etcd-server._tcp.x.test': ['gone.test:1'] }
  t.match((await find(gone, ['http://a.test:1'])).cluster, /_etcd-server lookup gone.test: no such host$/)
  const mismatch = { ...HOSTS, '_etcd-server._tcp.x.test': ['a.test:1'] }
  t.equal(
    (await find(mismatch, ['https://a.test:1'])).cluster,
    `${NONE_SSL}\nerror querying DNS SRV records for _etcd-server bootstrap at http://a.test:1 from DNS for etcd-server ` +
      'has scheme mismatch with expected peer https://a.test:1',
  )
  t.match((await find(gone, ['http://unknown.test:1'])).cluster, /^lookup unknown.test: no such host\n/)
})
