// Faults between client and servers: proxies that end streams, servers that hang, and connections that are lost after a
// compaction.
import { once } from 'node:events'
import {
  type IncomingHttpHeaders,
  type OutgoingHttpHeaders,
  type ServerHttp2Stream,
  connect as connectHttp2,
  createServer,
} from 'node:http2'
import type { AddressInfo } from 'node:net'
import t from 'tap'
import { HandClock } from '#support/env.ts'
import { matches, rejects } from '#support/match.ts'
import { type ClientEvent, type ConnectOptions, type Etcd, type EtcdClient, connect, startEtcd } from '#src/index.ts'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import { HANG_MS, waitFor, within } from '../../support/wait.ts'
import { connectOn } from './hand-client.ts'
import { type Relay, relayTo } from './relay.ts'
import { eventsOf } from './subjects.ts'

type End = (stream: ServerHttp2Stream, status: (code: number) => void) => void

const WAYS: Readonly<Record<string, End>> = {
  'RST CANCEL': (stream) => stream.close(8),
  'RST INTERNAL_ERROR': (stream) => stream.close(2),
  'RST NO_ERROR': (stream) => stream.close(0),
  'RST ENHANCE_YOUR_CALM': (stream) => stream.close(11),
  'DEADLINE_EXCEEDED, as Envoy': (_, status) => status(4),
  UNAVAILABLE: (_, status) => status(14),
  INTERNAL: (_, status) => status(13),
  'an end without a status': (stream) => stream.end(),
  GOAWAY: (stream) => {
    stream.session?.goaway(0)
    setTimeout(() => stream.session?.destroy(), 20)
  },
}

/** Forwards calls one by one, so that it can end each of them. */
const proxyTo = async (endpoint: string, end: End) => {
  const open = new Set<() => void>()
  const server = createServer()
  server.on('session', (session) => session.on('error', () => undefined))
  server.on('stream', (down: ServerHttp2Stream, headers) => {
    const session = connectHttp2(endpoint)
    session.on('error', () => undefined)
    const up = session.request(headers)
    let trailers: OutgoingHttpHeaders = {}
    up.on('response', ({ ':status': _, ...others }) => {
      if (!down.closed && !down.destroyed) down.respond(others, { waitForTrailers: true })
    })
    up.on('trailers', (sent: IncomingHttpHeaders) => void (trailers = sent))
    down.on('wantTrailers', () => down.sendTrailers(trailers))
    down.pipe(up)
    up.pipe(down)
    for (const stream of [down, up]) stream.on('error', () => undefined)
    const cut = (): void => {
      up.unpipe(down)
      end(down, (code) => {
        trailers = { 'grpc-status': String(code), 'grpc-message': 'stream timeout' }
        down.end()
      })
    }
    open.add(cut)
    down.on('close', () => {
      open.delete(cut)
      session.destroy()
    })
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  return {
    endpoint: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    endAll: () => {
      for (const cut of open) cut()
    },
    close: () => void server.close(),
  }
}

t.test('a watch resumes however a proxy ends its stream', async (t) => {
  const etcd = await startEtcd()
  t.teardown(() => etcd.close())
  for (const [name, end] of Object.entries(WAYS)) {
    const proxy = await proxyTo(etcd.endpoint, end)
    const client = await connect({ endpoints: proxy.endpoint })
    const watch = client.watchAll(`${name}/`)
    await watch.ready
    const values: unknown[] = []
    for (let i = 0; i < 12; i++) {
      await etcd.client.put(`${name}/${i}`, String(i))
      if (i % 3 !== 2) continue
      // Once the events have arrived, there is a stream to end.
      while (values.length <= i) values.push((await within(name, HANG_MS, watch.next())).value?.value)
      if (i < 11) proxy.endAll()
    }
    t.equal(values.join(''), '01234567891011', name)
    await client.close()
    proxy.close()
  }
})

t.test('only the server itself ends a watch', async (t) => {
  const etcd = await startEtcd()
  t.teardown(() => etcd.close())
  for (const [status, code] of [
    [7, 'PERMISSION_DENIED'],
    [12, 'UNIMPLEMENTED'],
  ] as const) {
    const proxy = await proxyTo(etcd.endpoint, (_, end) => end(status))
    const client = await connect({ endpoints: proxy.endpoint })
    const watch = client.watch('a')
    await watch.ready
    const next = watch.next()
    proxy.endAll()
    await rejects(t, next, { code })
    await client.close()
    proxy.close()
  }
})

t.test('calls in flight get their responses when the client is closed', async (t) => {
  const etcd = await startEtcd()
  const other = await startEtcd()
  const puts = (client: EtcdClient, name: string) =>
    Array.from({ length: 20 }, (_, i) => client.put(`${name}${i}`, '1').then(() => 'ok', String))
  for (const isWarm of [false, true]) {
    const client = await connect({ endpoints: etcd.endpoint })
    if (isWarm) await client.get('a')
    const calls = puts(client, String(isWarm))
    await client.close()
    t.same([...new Set(await Promise.all(calls))], ['ok'])
    await rejects(t, client.get('a'), { code: 'CANCELLED' })
  }
  t.equal(await etcd.client.count(''), 40)
  const embedded = puts(other.client, 'a')
  await other.close()
  t.same([...new Set(await Promise.all(embedded))], ['ok'])
  await etcd.close()
})

t.test('lock() uses the default call timeout', async (t) => {
  const etcd = await startEtcd()
  const clock = new HandClock()
  const client = await connectOn(clock, { endpoints: etcd.endpoint, timeoutMs: 1000 })
  const held = await client.lock('job', { ttl: 600 })
  const refused = rejects(t, client.lock('job', { ttl: 600 }), { code: 'DEADLINE_EXCEEDED' })
  await waitFor('2 keys in the queue', async () => (await etcd.client.count('job/')) === 2)
  clock.tick(1000)
  await refused
  await held.release()
  await client.close()
  await etcd.close()
})

t.test('slow member discovery does not delay a new client, and continues in the background', async (t) => {
  const etcd = await startEtcd()
  const relay = await relayTo(etcd.endpoint)
  const found: ClientEvent[] = []
  let isHeld = true
  const client = await connect({
    endpoints: relay.endpoint,
    discoverMembers: true,
    onEvent: (event) => event.type === 'members' && found.push(event),
    // Holds the call, as a cluster without a quorum does.
    onCall: async (call, run) => {
      if (call.method === 'MemberList') await waitFor('the release', () => !isHeld)
      return run()
    },
  })
  await client.put('a', '1')
  t.same(found, [])
  isHeld = false
  await waitFor('the members', () => found.length > 0)
  matches(t, found, [{ endpoints: [etcd.endpoint] }])
  relay.close()
  t.equal((await client.get('a'))?.value, '1')
  await client.close()
  await etcd.close()
})

/** Time after which the client tries another server too. */
const ATTEMPT_MS = 400

const relaysTo = (etcd: Etcd, count: number): Promise<Relay[]> =>
  Promise.all(Array.from({ length: count }, () => relayTo(etcd.endpoint)))

t.test(
  'when one server hangs, the others respond within a second of its clock, and the client avoids it',
  async (t) => {
    const lab = new CertificateLab()
    const subjects: [string, number, Parameters<typeof startEtcd>[0], ConnectOptions['tls']][] = [
      ['of three', 3, {}, undefined],
      ['of five', 5, {}, undefined],
    ]
    if (missingOpenssl === false) {
      lab.createCa('ca')
      lab.certificate('ca', 'server')
      const options = {
        listenClientUrls: 'https://127.0.0.1:0',
        certFile: lab.path('server.crt'),
        keyFile: lab.path('server.key'),
      }
      subjects.push(['of three, with TLS', 3, options, { caFile: lab.path('ca.crt') }])
    }
    t.teardown(() => lab.close())
    for (const [name, count, options, tls] of subjects) {
      const etcd = await startEtcd(options)
      const relays = await relaysTo(etcd, count)
      const scheme = new URL(etcd.endpoint).protocol
      const endpoints = relays.map(({ endpoint }) => endpoint.replace('http:', scheme))
      const clock = new HandClock()
      const client = await connectOn(clock, { endpoints, tls })
      const lease = await client.lease(600)
      await client.put('a', '1', { lease })
      await lease.renew()
      relays[0]!.hang()
      const gets = Promise.all(Array.from({ length: 5 }, () => client.get('a')))
      await clock.advance(ATTEMPT_MS)
      matches(t, await gets, Array(5).fill({ value: '1' }), name)
      await clock.advance(ATTEMPT_MS)
      // The clock stands still from here on: a call that went to the hanging server would never end.
      for (let i = 0; i < 20; i++) {
        await client.get('a')
        await client.put('b', '1')
        await client.watch('a').ready
      }
      await t.resolves(lease.renew(), 'leases are renewed by the others')
      for (const relay of relays) relay.close()
      await client.close()

      // Also the first connection, with a server that accepts it and says nothing.
      const others = await relaysTo(etcd, count)
      others[0]!.hang()
      const own = others.map(({ endpoint }) => endpoint.replace('http:', scheme))
      const connecting = connectOn(clock, { endpoints: own, tls })
      await waitFor('the dial', () => others[0]!.accepted() > 0)
      await clock.advance(ATTEMPT_MS)
      const second = await connecting
      await t.resolves(second.put('b', '2'), `${name}: connected`)
      await second.close()
      for (const relay of others) relay.close()
      await etcd.close()
    }
  },
)

t.test('a lost lease reports why it was not renewed', async (t) => {
  const etcd = await startEtcd()
  const relay = await relayTo(etcd.endpoint)
  const clock = new HandClock()
  const events: ClientEvent[] = []
  const client = await connectOn(clock, { endpoints: relay.endpoint, onEvent: (event) => events.push(event) })
  const lock = await client.lock('job', { ttl: 60 })
  relay.close()
  const isRefused = (event: ClientEvent): boolean => event.type === 'retry' && /ECONNREFUSED/.test(event.error.message)
  await waitFor('a refused dial', () => (clock.tick(1), events.some(isRefused)))
  await waitFor('the loss', () => (clock.tick(250), lock.signal.aborted), { intervalMs: 1 })
  matches(t, lock.signal.reason, { code: 'UNAVAILABLE', message: /no connection to .*ECONNREFUSED/ })
  await client.close()
  await etcd.close()
})

t.test('an idle watch resumes after a compaction and a lost connection', async (t) => {
  const etcd = await startEtcd()
  const [relay] = await relaysTo(etcd, 1)
  const client = await connect({ endpoints: relay!.endpoint })
  t.teardown(async () => {
    await client.close()
    relay!.close()
    await etcd.close()
  })
  const { revision } = await client.put('quiet', '1')
  const watch = client.watch('quiet', { from: revision + 1 })
  const event = eventsOf(watch, 1)
  const busy = async (): Promise<number> => {
    for (let i = 0; i < 50; i++) await etcd.client.put('other', String(i))
    return (await etcd.client.put('other', '')).revision
  }
  // The client's own compaction waits for its watches.
  await client.compact(await busy())
  relay!.cut()
  const last = await busy()
  // The watch asks by itself how far the store is.
  await waitFor(`revision ${last}`, () => watch.revision >= last)
  await etcd.client.compact(last)
  relay!.cut()
  await busy()
  await etcd.client.put('quiet', '2')
  matches(t, await event, [{ key: 'quiet', value: '2', version: 2 }])
})

t.test('gives up a dial that a load balancer has sent to a vanished server', async (t) => {
  const etcd = await startEtcd()
  const relay = await relayTo(etcd.endpoint)
  const events: string[] = []
  const client = await connect({ endpoints: relay.endpoint, onEvent: ({ type }) => events.push(type) })
  t.teardown(() => client.close().then(() => (relay.close(), etcd.close())))
  await client.put('a', '1')
  relay.hang()
  relay.cut()
  await waitFor('the loss', () => events.includes('disconnected'))
  // A timeout of the call itself would end at the same time as the wait for the dial, with another code.
  await rejects(t, client.get('a'), { code: 'UNAVAILABLE', message: /no connection to .*: no answer/ })
  relay.admit()
  t.equal((await client.get('a', { timeoutMs: HANG_MS }))?.value, '1')
  t.same(events.filter((type) => type.endsWith('connected')).slice(-2), ['disconnected', 'connected'])
})
