// Test tools of embedded servers, as their clients see them.
import { type AddressInfo, type Socket, createServer } from 'node:net'
import { Etcd3 } from 'etcd3'
import t from 'tap'
import { openEndpoints } from '#src/tools/cli/common/connection.ts'
import { HandClock } from '#support/env.ts'
import { matches, rejects } from '#support/match.ts'
import { systemClock } from '#src/host/index.ts'
import { connect, startCluster, startEtcd } from '#src/index.ts'
import { etcdserverpb } from '#src/proto/index.ts'
import { freePort } from '../../support/ports.ts'
import { HANG_MS, waitFor } from '../../support/wait.ts'
import { connectOn } from './hand-client.ts'

t.test('uses one server for many tests', async (t) => {
  const etcd = await startEtcd()
  t.teardown(() => etcd.close())
  const { client, faults } = etcd

  t.test('restores fixtures, including bytes', async (t) => {
    const fixture = {
      'a/1': 'é',
      'a/2': '',
      'base64:YmFzZTY0Og==': 'base64:YmFzZTY0OiE=',
      'base64:/w==': 'base64:gAA=',
    }
    await etcd.load(fixture)
    t.same(await etcd.dump(), fixture)
    t.same(await etcd.dump('a/'), { 'a/1': 'é', 'a/2': '' })
    t.equal((await client.get('base64:'))?.value, 'base64:!')
    t.same((await client.get(Uint8Array.of(255)))?.valueBytes, Uint8Array.of(128, 0))
    await rejects(t, etcd.load({ ok: '1', bad: 'base64:?' }), new TypeError('invalid base64: base64:?'))
    t.equal(await client.get('ok'), undefined, 'all or nothing of a bad fixture')
    await t.rejects(etcd.load({ bad: 1 } as unknown as Record<string, string>), TypeError)
    const many = Object.fromEntries(Array.from({ length: 1200 }, (_, i) => [`many/${i}`, `${i}`]))
    await etcd.load(many)
    t.same(await etcd.dump('many/'), many)
  })

  t.test('reset removes keys, history, leases, users, roles and alarms, and the server continues', async (t) => {
    const remote = new Etcd3({ hosts: etcd.endpoint })
    const lease = await client.lease(60)
    const { revision } = await client.put('a', '1', { lease })
    const role = remote.role('root')
    await role.create()
    const user = remote.user('root')
    await user.create('secret')
    await user.addRole('root')
    const reader = remote.role('reader')
    await reader.create()
    await reader.grant({ permission: 'Read', range: remote.range({ prefix: 'a' }) })
    await remote.user('ann').create('pass')
    await remote.user('ann').addRole('reader')
    await remote.auth.authEnable()

    const ann = await connect({ endpoints: etcd.endpoint, user: { name: 'ann', password: 'pass' } })
    t.equal((await ann.get('a'))?.value, '1')
    await rejects(t, ann.put('a', '2'), { code: 'PERMISSION_DENIED', message: 'etcdserver: permission denied' })
    await rejects(t, ann.watch('b').next(), { code: 'PERMISSION_DENIED' })
    await rejects(t, connect({ endpoints: etcd.endpoint, user: { name: 'ann', password: 'x' } }), {
      code: 'INVALID_ARGUMENT',
      message: 'etcdserver: authentication failed, invalid user ID or password',
    })
    await t.rejects(remote.get('a').string(), /user name is empty/)
    await client.put('a', '2')

    await faults.noSpace()
    await etcd.reset()
    matches(t, lease.signal.reason, { code: 'NOT_FOUND' })
    t.same(await etcd.dump(), {})
    await rejects(t, client.get('a', { revision }), { code: 'OUT_OF_RANGE' })
    await remote.put('a').value('3')
    t.same(await remote.getRoles(), [])
    t.same(await remote.getUsers(), [])
    await etcd.reset()
    await etcd.reset()
    remote.close()
    await ann.close()
  })

  t.test('simulates a full store, lost watches and a slow disk', async (t) => {
    const remote = await connect({ endpoints: etcd.endpoint })
    await faults.noSpace()
    for (const each of [client, remote]) {
      await rejects(t, each.put('a', '1'), {
        code: 'RESOURCE_EXHAUSTED',
        message: 'etcdserver: mvcc: database space exceeded',
      })
    }
    await faults.noSpace(false)
    const watch = remote.watch('a')
    await watch.ready
    faults.dropWatches()
    await remote.put('a', '1')
    matches(t, await watch.next(), { value: { value: '1' } })
    watch.close()

    faults.slowDisk(150)
    const startMs = performance.now()
    await remote.put('a', '2')
    t.ok(performance.now() - startMs >= 149)
    t.throws(() => faults.slowDisk(-1), RangeError)
    faults.slowDisk(0)
    await remote.close()
  })

  t.test('advancing the clock expires leases and locks, and notifies their holders', async (t) => {
    const lock = await client.lock('job', { ttl: 100 })
    const waiting = client.lock('job', { ttl: 1000 })
    await waitFor('2 keys in the queue', async () => (await client.getAll('job/')).length >= 2)
    await etcd.clock.advance(101_000)
    const next = await waiting
    t.ok(lock.signal.aborted)
    t.notOk(next.signal.aborted)
    await next.release()
  })
  t.end()
})

t.test('a client skips servers that refuse or do not respond, and explains why none is left', async (t) => {
  const etcd = await startEtcd()
  t.teardown(() => etcd.close())
  const taken: Socket[] = []
  const silent = createServer((socket) => taken.push(socket.on('error', () => undefined)))
  await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve))
  t.teardown(() => {
    silent.close()
    for (const socket of taken) socket.destroy()
  })
  const mute = `127.0.0.1:${(silent.address() as AddressInfo).port}`
  const refusing = `http://127.0.0.1:${await freePort()}`
  const client = await connect({ endpoints: [mute, refusing, etcd.endpoint] })
  await client.put('a', '1')
  await client.close()
  const ended: number[] = []
  const giveUp = async (timeoutMs: number): Promise<void> => {
    await rejects(t, connect({ endpoints: mute, timeoutMs }), { code: /^(UNAVAILABLE|DEADLINE_EXCEEDED)$/ })
    ended.push(timeoutMs)
  }
  await Promise.all([giveUp(2000), giveUp(300)])
  t.same(ended, [300, 2000], 'the shorter timeout ends first, although it began later')
  await rejects(
    t,
    connect({ endpoint: mute } as never),
    new TypeError('there is no option endpoint; did you mean endpoints?'),
  )
  await rejects(t, connectOn(new HandClock({ turns: 'process', isQuick: true }), { endpoints: refusing }), {
    code: 'UNAVAILABLE',
    message: `no connection to ${refusing}: connect ECONNREFUSED ${refusing.slice(7)}`,
  })
  await t.rejects(connect({ endpoints: [] }), TypeError)
})

t.test('a hundred watches, leases and locks of one client cause no warning', async (t) => {
  const warnings: Error[] = []
  const onWarning = (warning: Error): void => void warnings.push(warning)
  process.on('warning', onWarning)
  const etcd = await startEtcd()
  const client = await connect({ endpoints: etcd.endpoint })
  for (const each of [client, etcd.client]) {
    const stop = new AbortController()
    const watches = Array.from({ length: 100 }, () => each.watch('a', { signal: stop.signal }))
    await Promise.all(watches.map(({ ready }) => ready))
    await Promise.all(watches.map(() => each.lease(60)))
    const { revision } = await each.put('a', '1')
    const events = await Promise.all(watches.map((watch) => watch.next()))
    t.ok(events.every(({ value }) => value?.modRevision === revision))
    stop.abort()
  }
  await client.close()
  await etcd.close()
  process.off('warning', onWarning)
  t.same(warnings, [])
})

t.test('users and roles survive a restart, tokens do not, and clients continue', async (t) => {
  const cluster = await startCluster(1)
  t.teardown(() => cluster.close())
  const remote = new Etcd3({ hosts: [...cluster.endpoints] })
  await remote.role('root').create()
  await remote.user('root').create('secret')
  await remote.user('root').addRole('root')
  await remote.auth.authEnable()
  remote.close()
  const user = { name: 'root', password: 'secret' }
  const client = await connect({ endpoints: cluster.endpoints, user })
  // The clients of commands log in the same way.
  const plain = openEndpoints(cluster.endpoints, { user, clock: systemClock, dialTimeoutMs: HANG_MS }, HANG_MS)
  t.teardown(() => plain.close())
  const { KVService, RangeRequest, MaintenanceService, SnapshotRequest, StatusRequest } = etcdserverpb
  await plain.any(MaintenanceService, MaintenanceService.methods.status, new StatusRequest())
  const watch = client.watch('a')
  await watch.ready
  const [member] = cluster.members
  await member!.stop()
  await rejects(t, cluster.client.put('a', '0', { signal: AbortSignal.timeout(50) }), { name: 'TimeoutError' })
  await member!.start()
  const all = Object.assign(new RangeRequest(), { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) })
  t.equal((await plain.any(KVService, KVService.methods.range, all)).count, 0)
  await client.put('a', '1')
  matches(t, await watch.next(), { value: { value: '1' } })
  await client.auth.addRole('changes everything')
  await member!.stop()
  await member!.start()
  let parts = 0
  await plain.follow(async (at) => {
    for await (const { blob } of at.stream(
      MaintenanceService,
      MaintenanceService.methods.snapshot,
      new SnapshotRequest(),
    ))
      parts += blob.length && 1
  })
  t.ok(parts > 0, 'a stream is opened anew as well')
  await client.close()
  t.same(await watch.next(), { done: true, value: undefined })
  await rejects(t, client.get('a'), { code: 'CANCELLED', message: 'the client is closed' })
})
