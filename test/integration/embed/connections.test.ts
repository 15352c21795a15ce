// Hooks of `connect`, endpoints from the member list, the end of a client, and maps that outlast lost history.
import { once } from 'node:events'
import { type ServerHttp2Stream, createServer } from 'node:http2'
import type { AddressInfo } from 'node:net'
import t from 'tap'
import {
  type Call,
  type ClientEvent,
  type WatchEvent,
  connect,
  startCluster,
  startEtcd,
  testEtcd,
  testNamespace,
} from '#src/index.ts'
import { matches, rejects } from '#support/match.ts'
import { freePort } from '../../support/ports.ts'
import { waitFor } from '../../support/wait.ts'
import { relayTo } from './relay.ts'
import { repeated } from './subjects.ts'

t.test('reports connections and failed attempts', async (t) => {
  const etcd = await startEtcd()
  const refusing = `http://127.0.0.1:${await freePort()}`
  const relay = await relayTo(etcd.endpoint)
  const events: ClientEvent[] = []
  const client = await connect({ endpoints: [refusing, relay.endpoint], onEvent: (event) => events.push(event) })
  matches(t, events[0], { type: 'retry', endpoint: refusing, service: 'etcdserverpb.Maintenance', method: 'Status' })
  t.ok(events.some((event) => event.type === 'connected' && event.endpoint === relay.endpoint))
  const watch = client.watch('a')
  await watch.ready
  events.length = 0
  relay.cut()
  await repeated(() => client.put('a', '1'))
  matches(t, await watch.next(), { value: { value: '1' } })
  const types = events.filter(({ type }) => type !== 'retry').map((event) => event.type)
  t.same(types, ['disconnected', 'connected'])
  matches(
    t,
    events.find((event) => event.type === 'retry' && event.method === 'Watch'),
    { service: 'etcdserverpb.Watch' },
  )
  await client.close()
  relay.close()
  await etcd.close()
})

t.test('a hook runs around each call', async (t) => {
  const etcd = await startEtcd()
  const calls: string[] = []
  let failures = 0
  const onCall = async <T>(call: Call, run: () => Promise<T>): Promise<T> => {
    calls.push(`${call.method} begins`)
    try {
      return await run()
    } catch (error) {
      failures++
      throw error
    } finally {
      calls.push(`${call.method} ends`)
    }
  }
  const client = await connect({ endpoints: etcd.endpoint, onCall })
  calls.length = 0
  await client.put('a', '1')
  await rejects(t, client.put('a', '1', { lease: 5n }), { code: 'NOT_FOUND' })
  t.same(calls.splice(0), ['Put begins', 'Put ends', 'Put begins', 'Put ends'])
  t.equal(failures, 1)
  const watch = client.watch('a')
  await watch.ready
  t.same(calls, ['Watch begins'])
  watch.close()
  await waitFor('two calls', () => calls.length === 2)
  t.equal(calls[1], 'Watch ends')
  await client.namespace('b/').get('a')
  t.same(calls.slice(2), ['Range begins', 'Range ends'])
  await client.close()

  const refusing = await connect({
    endpoints: etcd.endpoint,
    onCall: (call, run) => (call.method === 'Watch' ? Promise.reject(new Error('no watches')) : run()),
  })
  await rejects(t, refusing.watch('a').ready, new Error('no watches'))
  await refusing.close()
  await etcd.close()
})

t.test('headers of the hook reach the server', async (t) => {
  const seen: unknown[] = []
  const server = createServer().on('stream', (stream: ServerHttp2Stream, headers) => {
    seen.push([headers[':path'], headers['traceparent']])
    // PERMISSION_DENIED, which `connect` accepts from servers that restrict their status.
    stream.respond({ ':status': 200, 'content-type': 'application/grpc', 'grpc-status': 7 }, { endStream: true })
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const client = await connect({
    endpoints: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    onCall: (call, run) => {
      call.headers['traceparent'] = call.method
      return run()
    },
  })
  await rejects(t, client.put('a', '1'), { code: 'PERMISSION_DENIED' })
  await rejects(t, client.watch('a').ready, { code: 'PERMISSION_DENIED' })
  t.same(seen, [
    ['/etcdserverpb.Maintenance/Status', 'Status'],
    ['/etcdserverpb.KV/Put', 'Put'],
    ['/etcdserverpb.Watch/Watch', 'Watch'],
  ])
  await client.close()
  server.close()
})

t.test('discovers the members, balances over them, and follows membership changes', async (t) => {
  const cluster = await startCluster(3)
  const other = await startEtcd()
  const used = new Set<string>()
  for (let i = 0; i < 12; i++) {
    const events: ClientEvent[] = []
    const client = await connect({
      endpoints: cluster.endpoints[0]!,
      discoverMembers: true,
      onEvent: (event) => events.push(event),
    })
    await waitFor('the members', () => events.some(({ type }) => type === 'members'))
    matches(
      t,
      events.filter(({ type }) => type === 'members'),
      [{ endpoints: [...cluster.endpoints].sort() }],
    )
    used.add(String((await client.cluster.status()).id))
    if (i === 0) {
      await cluster.members[0]!.kill()
      await cluster.clock.advance(3_000)
      await repeated(() => client.put('a', '1'))
      t.equal((await client.get('a'))?.value, '1', 'the endpoint given may be gone')
      await cluster.members[0]!.start()
    }
    await client.close()
  }
  t.ok(used.size > 1, `${used.size} members were used`)

  // An address that leads elsewhere from here.
  const port = await freePort()
  const strange = await startEtcd({ port, advertiseClientUrls: other.endpoint })
  const listening = await connect({ endpoints: `127.0.0.1:${port}`, discoverMembers: true })
  await listening.put('mine', '1')
  t.same([(await strange.client.get('mine'))?.value, await other.client.get('mine')], ['1', undefined])
  await listening.close()
  await Promise.all([cluster.close(), other.close(), strange.close()])
})

t.test('a closed client leaves its leases to expire, or revokes them', async (t) => {
  const etcd = await startEtcd()
  for (const revokeLeases of [false, true]) {
    const client = await connect({ endpoints: etcd.endpoint })
    const lock = await client.lock('job')
    const inner = await client.namespace('a/').lock('job')
    await client.close({ revokeLeases })
    t.ok(lock.signal.aborted && inner.signal.aborted)
    t.equal((await etcd.client.leases()).length, revokeLeases ? 0 : 2)
    await etcd.reset()
  }
  await etcd.close()
})

t.test('a live map catches up after its history was compacted', async (t) => {
  const etcd = await startEtcd()
  const relay = await relayTo(etcd.endpoint)
  const client = await connect({ endpoints: relay.endpoint })
  await etcd.load({ 'a/kept': '1', 'a/changed': '1', 'a/gone': '1' })
  const changes: WatchEvent[] = []
  const map = await client.follow('a/', { onChange: (change) => changes.push(change) })
  const nowhere = `http://127.0.0.1:${await freePort()}`
  relay.lead(nowhere)
  relay.cut()
  await etcd.client.put('a/changed', '2')
  await etcd.client.put('a/new', '1')
  const { revision } = await etcd.client.delete('a/gone')
  await etcd.client.put('b', '1')
  await etcd.client.compact(revision + 1)
  relay.lead(etcd.endpoint)
  await waitFor('the new key', () => map.has('a/new'))
  t.same([...map.keys()].sort(), ['a/changed', 'a/kept', 'a/new'])
  matches(t, changes, [
    { type: 'delete', key: 'a/gone', previous: { value: '1' } },
    { type: 'put', key: 'a/changed', value: '2', previous: { value: '1' } },
    { type: 'put', key: 'a/new', previous: undefined },
  ])
  await repeated(() => client.put('a/kept', '2'))
  await waitFor('the new value', () => map.get('a/kept')?.value === '2')
  t.notOk(map.signal.aborted)
  await client.close()
  matches(t, map.signal.reason, { code: 'CANCELLED' })
  relay.close()
  await etcd.close()
})

t.test('a server on a given port, and clients for the tests of a file', async (t) => {
  const port = await freePort()
  const hooks = { before: [] as (() => Promise<void>)[], after: [] as (() => Promise<void>)[] }
  const runner = {
    beforeEach: (run: () => Promise<void>) => hooks.before.push(run),
    after: (run: () => Promise<void>) => hooks.after.push(run),
  }
  const etcd = await testEtcd(runner, { port })
  t.equal(etcd.endpoint, `http://127.0.0.1:${port}`)
  const shared = await startEtcd()
  const first = await testNamespace(runner, { endpoints: shared.endpoint })
  const second = await testNamespace(runner, { endpoints: shared.endpoint })
  await Promise.all([etcd.client.put('a', '1'), first.put('a', '1'), second.put('b', '1')])
  t.equal(await first.count(''), 1)
  t.equal(await shared.client.count(''), 2)
  for (const run of hooks.before) await run()
  t.same([await etcd.client.count(''), await shared.client.count('')], [0, 0])
  await second.put('b', '1')
  await first.lock('held')
  for (const run of hooks.after) await run()
  t.same(await shared.dump(), {})
  await shared.close()
  await t.rejects(testEtcd({} as never), /hooks are those of a test runner/)
  await rejects(t, startEtcd({ port: 70_000 }), new RangeError('port: 70000 is not a port'))
  await t.rejects(startEtcd({ port: 1, listenClientUrls: 'http://127.0.0.1:0' }), TypeError)
})
