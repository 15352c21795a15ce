import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { seededRandom } from '#support/base.js'
import { candidatesOf, lookupServices, searchSettings } from './service-lookup.js'
import { TestNameServer, type Zone } from '#support/host/dns.js'

const open = async (t: Test, zone: Zone, settings = '') => {
  const server = new TestNameServer(zone)
  const port = await server.open()
  t.teardown(() => server.close())
  const settingsPath = join(t.testdir(), 'resolv.conf')
  writeFileSync(settingsPath, settings)
  const options = { servers: [`127.0.0.1:${port}`], settingsPath, timeoutMs: 50 }
  return { server, address: `127.0.0.1:${port}`, lookup: (name: string) => lookupServices(name, options) }
}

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
  const { lookup, server, address } = await open(t, { services: {}, hosts: { 'a.test': '127.0.0.1' } })
  await t.rejects(lookup('_x._tcp.a.test'), { message: `lookup _x._tcp.a.test on ${address}: no such host` })
  await t.rejects(lookup('a.test'), { message: `lookup a.test on ${address}: no such host` }, 'no record of the kind')
  server.answers = false
  await t.rejects(lookup('b.test'), { message: `lookup b.test on ${address}: i/o timeout` })
})

t.test('completes short names', async (t) => {
  const services = { '_x._tcp.a.svc.test': [{ host: 'h.test', port: 1 }] }
  const { lookup, server } = await open(t, { services, hosts: {} }, 'search other.test svc.test\noptions ndots:5\n')
  t.match(await lookup('_x._tcp.a'), [{ host: 'h.test' }])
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
  t.match(await lookup('_x._tcp.a'), [{ host: 'h.test' }])
  server.broken.add('_x._tcp.b')
  await t.rejects(lookup('_x._tcp.b'), { message: `lookup _x._tcp.b on ${address}: server misbehaving` })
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
  for (const [text, expected] of cases) t.same(candidatesOf('a.b', searchSettings(text)), expected, text)
  t.same(candidatesOf('a.', searchSettings('search x')), ['a.'])
})

t.test('with any settings the candidates include the name itself', async (t) => {
  const { below } = seededRandom()
  const parts = [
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
    const candidates = candidatesOf('a.b', searchSettings(text))
    const isWhole = candidates.every((name) => name === 'a.b' || /^a\.b\.\S/.test(name))
    if (!candidates.includes('a.b') || !isWhole) t.fail(JSON.stringify({ text, candidates }))
  }
})
