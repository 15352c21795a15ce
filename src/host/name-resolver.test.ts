import { writeFileSync } from 'node:fs'
import { isIP } from 'node:net'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { seededRandom, until } from '#support/base.ts'
import { TestNameServer, type Zone } from '#support/host/dns.ts'
import { matches, rejects } from '#support/match.ts'
import { whileUnreadable } from '#support/host/unreadable.ts'
import { NameResolver } from './name-resolver.ts'
import { dnsSearchNames, parseDnsSettings, parseHostSources, parseHosts } from './resolver-files.ts'

const serve = async (t: Test, zone: Partial<Zone>) => {
  const server = new TestNameServer({ services: {}, hosts: {}, ...zone })
  const address = `127.0.0.1:${await server.open()}`
  t.teardown(() => server.close())
  return { server, address }
}

/** `before`: servers that are asked first. The C library knows every name, as 192.0.2.99. */
const open = async (t: Test, zone: Partial<Zone>, settings = '', before: readonly string[] = []) => {
  const { server, address } = await serve(t, zone)
  const directory = t.testdir()
  const write = (name: string, text: string): void => writeFileSync(join(directory, name), text)
  write('resolv.conf', `search\n${settings}`)
  const lookupWithLibc = async () => ['192.0.2.99']
  const resolver = new NameResolver({ directory, servers: [...before, address], hostName: 'm1', lookupWithLibc })
  const outcome = (name: string): Promise<string> =>
    resolver.addresses(name).then(String, ({ code, message }: NodeJS.ErrnoException) => `${code} ${message}`)
  return { server, address, directory, resolver, write, outcome, lookup: (name: string) => resolver.services(name) }
}

const IMPATIENT = 'options timeout:1 attempts:1\n'

t.test('names that get no response hold up no other', async (t) => {
  const zone = { hosts: { 'near.test': '192.0.2.1' }, silentDomain: 'away.test' }
  const { server, write, outcome } = await open(t, zone, 'options timeout:30 attempts:5')
  write('hosts', '192.0.2.2 listed.test\n')
  const ended: string[] = []
  const silent = Array.from({ length: 8 }, (_, i) => outcome(`m${i}.away.test`).then((text) => ended.push(text)))
  await until(() => new Set(server.asked).size === silent.length)
  t.same(await Promise.all(['near.test', 'listed.test'].map(outcome)), ['192.0.2.1', '192.0.2.2'])
  t.same(ended, [])
  server.release()
  await Promise.all(silent)
})

t.test("reads the hosts file by Go's rules, again after each change", async (t) => {
  const { server, resolver, write, outcome } = await open(t, { hosts: { 'a.test': '192.0.2.9' } })
  write('hosts', '# 192.0.2.7 no\n::1 a.test\n192.0.2.1\tA.test short # nor\nbad worse\n192.0.2.1 dotted.test.\r\n')
  for (const name of ['a.test', 'a.test.', 'A.TEST.']) t.equal(await outcome(name), '192.0.2.1,::1', name)
  for (const name of ['short', 'dotted.test', 'dotted.test.']) t.equal(await outcome(name), '192.0.2.1', name)
  t.equal(await outcome('2001:db8::1'), '2001:db8::1')
  t.same(server.asked, [])
  for (const name of ['short.', 'no', 'nor', 'worse', 'a..b', ''])
    t.equal(await outcome(name), `ENOTFOUND lookup ${name}: no such host`)
  t.same(resolver.listedNames('192.0.2.1'), ['A.test', 'short', 'dotted.test.'])
  write('hosts', '')
  t.equal(await outcome('a.test'), '192.0.2.9')
})

t.test('a hosts file that could not be read is read as soon as it can be', async (t) => {
  const { directory, resolver, write } = await open(t, {})
  write('hosts', '192.0.2.1 a.test\n')
  const names = (): readonly string[] => resolver.listedNames('192.0.2.1')
  t.same([whileUnreadable(join(directory, 'hosts'), names), names()], [[], ['a.test']])
})

t.test('follows nsswitch.conf, and leaves its other sources to the C library', async (t) => {
  const zone = { hosts: { 'both.test': '192.0.2.1', 'm.local': '192.0.2.3' }, silentDomain: 'away.test' }
  const { write, outcome } = await open(t, zone)
  write('hosts', '192.0.2.2 both.test listed.test\n')
  // Each text has another length than the one before: the time of a file may be too coarse to show the change.
  const cases = [
    ['files dns', 'both.test', '192.0.2.2'],
    ['dns  files', 'both.test', '192.0.2.1'],
    ['dns files', 'listed.test', '192.0.2.2'],
    ['dns', 'listed.test', 'ENOTFOUND'],
    ['files', 'm.local', 'ENOTFOUND'],
    ['files myhostname dns', 'm.local', '192.0.2.3'],
    ['files mdns4_minimal [NOTFOUND=return] dns', 'm.local', '192.0.2.99'],
    ['files nis dns', 'other.test', '192.0.2.99'],
  ] as const
  for (const [sources, name, expected] of cases) {
    write('nsswitch.conf', `passwd: files\nhosts: ${sources} # comment\n`)
    t.equal((await outcome(name)).split(' ')[0], expected, `${sources}: ${name}`)
  }
  write('resolv.conf', `search\n${IMPATIENT}`)
  t.match(await outcome('m.away.test'), /^EAI_AGAIN lookup m.away.test on 127.0.0.1:\d+: i\/o timeout$/)
})

t.test('searches the domains, except for a name with a final dot', async (t) => {
  const { server, address, outcome } = await open(t, { hosts: { 'm.b.test': '192.0.2.1' } }, 'search a.test b.test')
  t.equal(await outcome('m'), '192.0.2.1')
  t.equal(await outcome('m.'), 'ENOTFOUND lookup m.: no such host')
  t.same([...new Set(server.asked)], ['m.a.test', 'm.b.test', 'm'])
  server.broken.add('n.a.test')
  t.equal(await outcome('n'), `EAI_AGAIN lookup n on ${address}: server misbehaving`, 'such a name may exist')
})

t.test('asks the next server after one that fails', async (t) => {
  const first = await serve(t, {})
  first.server.broken.add('a.test')
  const { outcome } = await open(t, { hosts: { 'a.test': '192.0.2.1', 'b.test': '192.0.2.2' } }, '', [first.address])
  t.equal(await outcome('a.test'), '192.0.2.1')
  t.match(await outcome('b.test'), /^ENOTFOUND/, 'but not after one that knows of no such name')
})

t.test('asks the next server after an empty referral, but not after a name without such records', async (t) => {
  const first = await serve(t, { services: { 'a.test': [] } })
  const zone = { hosts: { 'a.test': '192.0.2.1' }, services: { 's.test': [{ host: 'a.test', port: 1 }] } }
  const { outcome, lookup, server, address } = await open(t, zone, '', [first.address])
  t.match(await outcome('a.test'), /^ENOTFOUND/)
  t.same(server.asked, [])
  first.server.isLame = true
  t.equal(await outcome('a.test'), '192.0.2.1')
  matches(t, await lookup('s.test'), [{ host: 'a.test' }])
  server.isLame = true
  t.equal(await outcome('b.test'), `EAI_AGAIN lookup b.test on ${address}: lame referral`)
})

t.test('returns records by priority', async (t) => {
  const services = {
    '_x._tcp.a.test': [
      { host: 'two.a.test', port: 2, priority: 20, weight: 5 },
      { host: 'one.a.test', port: 1, priority: 10 },
    ],
  }
  const { lookup } = await open(t, { services, hosts: {} })
  t.same(await lookup('_x._tcp.a.test'), [
    { host: 'one.a.test', port: 1, priority: 10, weight: 0 },
    { host: 'two.a.test', port: 2, priority: 20, weight: 5 },
  ])
})

t.test("reports failures with Go's texts", async (t) => {
  const { lookup, server, address, write } = await open(t, { hosts: { 'a.test': '127.0.0.1' } })
  await rejects(t, lookup('_x._tcp.a.test'), { message: `lookup _x._tcp.a.test on ${address}: no such host` })
  await rejects(t, lookup('a.test'), { message: `lookup a.test on ${address}: no such host` }, 'no record of the kind')
  server.answers = false
  write('resolv.conf', `search\n${IMPATIENT}`)
  await rejects(t, lookup('b.test'), { message: `lookup b.test on ${address}: i/o timeout` })
})

t.test('completes short names', async (t) => {
  const services = { '_x._tcp.a.svc.test': [{ host: 'h.test', port: 1 }] }
  const { lookup, server } = await open(t, { services, hosts: {} }, 'search other.test svc.test\noptions ndots:5\n')
  matches(t, await lookup('_x._tcp.a'), [{ host: 'h.test' }])
  t.same(server.asked, ['_x._tcp.a.other.test', '_x._tcp.a.svc.test'])
})

t.test('a domain whose name server fails does not end the search', async (t) => {
  const services = { '_x._tcp.a.svc.test': [{ host: 'h.test', port: 1 }] }
  const { lookup, server, address } = await open(
    t,
    { services, hosts: {} },
    'search other.test svc.test\noptions ndots:5',
  )
  server.broken.add('_x._tcp.a.other.test')
  matches(t, await lookup('_x._tcp.a'), [{ host: 'h.test' }])
  server.broken.add('_x._tcp.b')
  await rejects(t, lookup('_x._tcp.b'), { message: `lookup _x._tcp.b on ${address}: server misbehaving` })
})

t.test('parses the search settings', async (t) => {
  const cases: [string, string[]][] = [
    ['', ['a.b']],
    ['search x y.', ['a.b', 'a.b.x', 'a.b.y']],
    ['domain x y\n', ['a.b', 'a.b.x']],
    ['search x\nsearch z', ['a.b', 'a.b.z']],
    ['search x\noptions rotate ndots:2', ['a.b.x', 'a.b']],
    ['# search x\n; domain y\nsearch .\noptions ndots:x', ['a.b']],
  ]
  for (const [text, expected] of cases) t.same(dnsSearchNames('a.b', parseDnsSettings(text)), expected, text)
  t.same(dnsSearchNames('a.', parseDnsSettings('search x')), ['a.'])
  for (const text of ['', 'search .', 'search y\nsearch', 'domain'])
    t.same(parseDnsSettings(text, 'm1.x.test').domains, ['x.test'], text)
  t.same(parseDnsSettings('domain .', 'm1.x.test').domains, [])
  const servers = ['192.0.2.1', 'name', '::1', '192.0.2.2', '192.0.2.3'].map((server) => `nameserver ${server}\n`)
  const settings = parseDnsSettings(`${servers.join('')}options timeout:0 attempts:3 no-aaaa`)
  t.same(settings.servers, ['192.0.2.1', '::1', '192.0.2.2'])
  matches(t, settings, { timeoutMs: 1000, attempts: 3, asksIpv6: false })
})

t.test('any text gives usable settings, hosts and sources', async (t) => {
  const { below } = seededRandom()
  const parts = [
    ...['nameserver', 'timeout:', 'hosts:', '[', ']', '::1', '192.0.2.1'],
    'search',
    'domain',
    'options',
    'ndots:',
    'ndots:3',
    ' ',
    '\t',
    '\n',
    '.',
    'a.test',
    '9',
    '#',
    'é',
    '\0',
  ]
  for (let round = 0; round < 3000; round++) {
    const text = Array.from({ length: below(12) }, () => parts[below(parts.length)]!).join('')
    const candidates = dnsSearchNames('a.b', parseDnsSettings(text))
    const isWhole = candidates.every((name) => name === 'a.b' || /^a\.b\.\S/.test(name))
    if (!candidates.includes('a.b') || !isWhole) t.fail(JSON.stringify({ text, candidates }))
    const { servers, timeoutMs } = parseDnsSettings(text)
    const addresses = [...servers, ...[...parseHosts(text).addresses.values()].flat()]
    const areWords = parseHostSources(text).every((source) => /^[^\s[#]+$/.test(source))
    if (!addresses.every(isIP) || !(timeoutMs >= 1000) || !areWords) t.fail(JSON.stringify(text))
  }
})
