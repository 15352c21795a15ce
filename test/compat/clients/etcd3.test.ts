// The npm client `etcd3`, unmodified, on our server: typical uses in Node.js programs.
import { once } from 'node:events'
import { type AddressInfo, type Socket, connect, createServer } from 'node:net'
import { Etcd3, type IOptions } from 'etcd3'
import t, { type Test } from 'tap'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const open = async (t: Test, options: Partial<IOptions> = {}) => {
  const workbench = new Workbench(t)
  const server = await workbench.start('quorate')
  const client = workbench.own(new Etcd3({ hosts: server.endpoint, ...options }))
  return { workbench, server, client }
}

t.test('puts, gets, lists and deletes keys, and runs transactions', async (t) => {
  const { client } = await open(t)
  await client.put('a').value('1')
  await client.put('b').value(2)
  t.equal(await client.get('a').string(), '1')
  t.equal(await client.get('b').number(), 2)
  t.equal(await client.get('none').string(), null)
  t.same(await client.getAll().strings(), { a: '1', b: '2' })
  t.same(await client.getAll().prefix('a').keys(), ['a'])
  t.equal(await client.getAll().count(), 2)
  const touched = await client
    .if('a', 'Value', '==', '1')
    .then(client.put('a').value('3'))
    .else(client.get('a'))
    .commit()
  t.equal(touched.succeeded, true)
  const refused = await client
    .if('a', 'Version', '==', 1)
    .then(client.put('a').value('4'))
    .else(client.get('a'))
    .commit()
  t.equal(refused.succeeded, false)
  t.equal(refused.responses[0]?.response_range?.kvs[0]?.value.toString(), '3')
  await client.delete().key('a')
  t.equal(
    await client
      .delete()
      .all()
      .then(({ deleted }) => deleted),
    '1',
  )
})

t.test('namespaces see only their own keys', async (t) => {
  const { client } = await open(t)
  const inner = client.namespace('users/')
  await inner.put('ann').value('x')
  await client.put('other').value('y')
  t.same(await inner.getAll().strings(), { ann: 'x' })
  t.equal(await client.get('users/ann').string(), 'x')
  await inner.delete().all()
  t.same(await client.getAll().keys(), ['other'])
})

t.test('bursts of large values reach watchers that accept 4 MiB, live and from the history', async (t) => {
  const { client } = await open(t)
  const watch = async (prefix: string, startRevision: string) => {
    const seen: { events: number; error?: Error } = { events: 0 }
    const watcher = client.watch().prefix(prefix).startRevision(startRevision).watcher()
    watcher.on('put', () => seen.events++).on('disconnected', (error) => (seen.error ??= error))
    await new Promise((connected) => watcher.once('connected', connected))
    return { seen, watcher }
  }
  for (const count of [8, 120]) {
    const [prefix, value] = [`${count}/`, Buffer.alloc(Math.floor(8_000_000 / count))]
    const live = await watch(prefix, '0')
    await Promise.all(
      Array.from({ length: count }, (_, i) =>
        client
          .put(prefix + i)
          .value(value)
          .exec(),
      ),
    )
    for (const { seen, watcher } of [live, await watch(prefix, '1')]) {
      await waitFor('the events', () => seen.events === count || seen.error !== undefined)
      t.same(seen, { events: count })
      await watcher.cancel()
    }
  }
})

t.test('a watcher continues through a restart of the server and misses nothing', async (t) => {
  const { server, client } = await open(t)
  const seen: string[] = []
  const watcher = await client.watch().prefix('w/').create()
  watcher.on('put', (kv) => seen.push(kv.value.toString()))
  watcher.on('delete', (kv) => seen.push(`-${kv.key.toString()}`))
  await client.put('w/1').value('one')
  await waitFor('the first event', () => seen.length === 1)
  await server.kill()
  await server.restart()
  await waitFor('a write after the restart', async () => {
    try {
      await client.put('w/2').value('two')
      return true
    } catch {
      return false // The client has yet to notice that its connection is gone.
    }
  })
  await client.delete().key('w/1')
  await waitFor('the events after the restart', () => seen.includes('-w/1'))
  t.same([...new Set(seen)], ['one', 'two', '-w/1'])
  await watcher.cancel()
})

t.test('a watcher that loses its connection while it reads the history misses nothing', async (t) => {
  const { workbench, server, client } = await open(t)
  const keys = Array.from({ length: 30 }, (_, i) => `h/${i}`)
  for (const key of keys) await client.put(key).value(Buffer.alloc(100_000))
  // The first connection carries the first response, which has up to 2 MiB, and not all of the second.
  const sockets: Socket[] = []
  const relay = createServer((near) => {
    const far = connect(Number(server.endpoint.split(':').at(-1)), '127.0.0.1')
    let leftBytes = sockets.push(near, far) === 2 ? 2_500_000 : Infinity
    for (const socket of [near, far]) socket.on('error', () => undefined)
    near.pipe(far).on('data', (chunk: Buffer) => (leftBytes -= chunk.length) > 0 && near.write(chunk))
  })
  const cut = (): void => sockets.forEach((socket) => socket.destroy())
  await once(relay.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => {
    relay.close()
    cut()
  })
  const reader = workbench.own(new Etcd3({ hosts: `127.0.0.1:${(relay.address() as AddressInfo).port}` }))
  const seen: string[] = []
  let connections = 0
  const watcher = reader.watch().prefix('h/').startRevision('1').watcher()
  watcher.on('put', ({ key }) => seen.push(key.toString())).on('connected', () => connections++)
  watcher.once('data', cut)
  await waitFor('the second connection', () => connections === 2)
  await client.put('h/end').value('')
  await waitFor('the last event', () => seen.includes('h/end'))
  t.same(seen, [...keys, 'h/end'])
  await watcher.cancel()
})

t.test('keys exist while their lease is kept alive, and are deleted when it is revoked', async (t) => {
  const { client } = await open(t)
  const lease = client.lease(5)
  await lease.put('leased').value('x')
  // This lease is younger, so it expires later unless the first is renewed.
  await client.lease(5, { autoKeepAlive: false }).put('short').value('x')
  await waitFor('expiry', async () => (await client.get('short').string()) === null, { intervalMs: 100 })
  t.equal(await client.get('leased').string(), 'x', 'kept alive beyond its TTL')
  await lease.revoke()
  t.equal(await client.get('leased').string(), null)
})

t.test('a lock has one holder and is passed on', async (t) => {
  const { client } = await open(t)
  const first = client.lock('resource').ttl(60)
  await first.acquire()
  await t.rejects(client.lock('resource').ttl(60).acquire(), /lock/i)
  await first.release()
  const second = client.lock('resource').ttl(60)
  await second.acquire()
  await second.release()
  t.equal(await client.getAll().count(), 0, 'nothing is left behind')
})

t.test('an election has one leader, and the next candidate follows', async (t) => {
  const { client } = await open(t)
  const election = client.election('job', 60)
  const first = election.campaign('one')
  await new Promise<void>((resolve, reject) => first.on('elected', resolve).on('error', reject))
  const second = election.campaign('two')
  let secondElected = false
  second.on('elected', () => (secondElected = true)).on('error', (error) => t.fail(error.message))
  await waitFor('the leader', async () => (await election.leader()) === 'one')
  t.equal(secondElected, false)
  await first.resign()
  await waitFor('the second leader', () => secondElected)
  t.equal(await election.leader(), 'two')
  await second.resign()
})

t.test('software transactional memory retries until there is no conflict', async (t) => {
  const { client } = await open(t)
  await client.put('counter').value(0)
  const increment = () =>
    client.stm({ retries: 50 }).transact(async (tx) => {
      const value = Number(await tx.get('counter').string())
      await tx.put('counter').value(value + 1)
    })
  await Promise.all(Array.from({ length: 8 }, increment))
  t.equal(await client.get('counter').number(), 8)
})
