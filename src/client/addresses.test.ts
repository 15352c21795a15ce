import t from 'tap'
import { EndpointAddresses } from './addresses.ts'
import { FakeMember, fakeCluster } from '#support/client/links.ts'

const setUp = async (endpoint: string, first: readonly string[] | Error | 'never') => {
  const cluster = fakeCluster(1, [endpoint])
  const dns = { found: first, hosts: [] as string[] }
  const made = new Map<string | undefined, FakeMember>([[undefined, cluster.members[0]]])
  const lookup = async (host: string): Promise<readonly string[]> => {
    dns.hosts.push(host)
    if (dns.found instanceof Error) throw dns.found
    return dns.found === 'never' ? new Promise(() => undefined) : dns.found
  }
  const linkTo = (name: string, address: string | undefined): FakeMember =>
    made.set(address, new FakeMember(name, cluster.clock)).get(address)!
  const { ms } = await cluster.timed(new EndpointAddresses({ channel: cluster.channel, lookup, linkTo }).start(10_000))
  const inUse = () => [...made].filter(([, { isClosed }]) => !isClosed).map(([address]) => address)
  return { ...cluster, dns, made, inUse, ms }
}

t.test('a hung address does not delay the calls to its name', async (t) => {
  const { made, client, timed, inUse } = await setUp('http://etcd.test:2379', ['192.0.2.1', '192.0.2.2'])
  t.strictSame(inUse(), ['192.0.2.1', '192.0.2.2'])
  made.get('192.0.2.1')?.hang()
  t.equal((await timed(client.get('a'))).ms, 401)
})

t.test('names are resolved again every 30 s, and when a server is lost', async (t) => {
  const { made, client, clock, timed, dns, inUse } = await setUp('etcd.test:2379', ['192.0.2.1', '192.0.2.2'])
  dns.found = ['192.0.2.3', '192.0.2.2']
  await clock.advance(30_000)
  t.strictSame(inUse(), ['192.0.2.2', '192.0.2.3'])
  dns.found = new Error('server misbehaving')
  await clock.advance(30_000)
  t.strictSame(inUse(), ['192.0.2.2', '192.0.2.3'], 'a failure of DNS changes nothing')
  dns.found = ['192.0.2.4']
  for (const member of made.values()) member.isDown = true
  t.ok((await timed(client.put('a', ''))).ms < 2000)
  t.strictSame(inUse(), ['192.0.2.4'])
  await client.close()
  t.equal(clock.timers, 0)
})

t.test('one server is dialed by its name', async (t) => {
  for (const found of [['192.0.2.1'], ['::1', '127.0.0.1'], new Error('no such host')]) {
    t.strictSame((await setUp('etcd.test:2379', found)).inUse(), [undefined])
  }
  const slow = await setUp('etcd.test:2379', 'never')
  await slow.clock.advance(120_000)
  t.strictSame([slow.ms, slow.dns.hosts], [1000, ['etcd.test']], 'lookups that hang do not pile up')
})

t.test('addresses, socket files and names behind a proxy are not looked up', async (t) => {
  for (const endpoint of ['192.0.2.1:2379', 'http://[::1]:2379', 'unix://etcd.sock:0', 'dns:///etcd.test:2379']) {
    t.strictSame((await setUp(endpoint, [])).dns.hosts, [], endpoint)
  }
  const before = process.env
  t.teardown(() => void (process.env = before))
  process.env = { HTTPS_PROXY: 'http://127.0.0.1:1', NO_PROXY: 'direct.test' }
  t.strictSame((await setUp('etcd.test:2379', [])).dns.hosts, [])
  t.strictSame((await setUp('direct.test:2379', [])).dns.hosts, ['direct.test'])
})
