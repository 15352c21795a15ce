// Everyday uses of the client besides pairs, watches and locks.
import type { Test } from 'tap'
import type { EtcdClient, KeyValue } from '#src/index.ts'
import { matches, rejects } from '#support/match.ts'
import { waitFor } from '../../support/wait.ts'
import { type Subject, eventsOf, revokeBehindItsBack } from './subjects.ts'

/** Adds its tests to `t`. */
export const everyday = (t: Test, subject: Subject): void => {
  const { client } = subject

  t.test('reads many keys in pages of one revision, counts them, and handles JSON', async (t) => {
    const names = Array.from({ length: 25 }, (_, i) => `page/${String(i).padStart(2, '0')}`)
    await Promise.all(names.map((name, i) => client.putJson(name, { i })))
    const seen: string[] = []
    for await (const { key, value } of client.scan('page/', { pageSize: 10 })) {
      if (seen.push(key) === 5) await client.deleteAll({ from: 'page/10', to: 'page/20' })
      t.same(JSON.parse(value), { i: seen.length - 1 })
    }
    t.same(seen, names, 'concurrent changes are not seen')
    t.equal(await client.count('page/'), 15)
    t.equal(await client.count({ from: 'page/05', to: 'page/21' }), 6)
    const keys = []
    for await (const { key, value } of client.scan('page/2', { keysOnly: true, pageSize: 5 })) keys.push(key + value)
    t.same(keys, names.slice(20))

    t.same(await client.getJson<{ i: number }>('page/03'), { i: 3 })
    t.equal(await client.getJson('page/none'), undefined)
    await client.put('page/bad', '{')
    await rejects(t, client.getJson('page/bad'), {
      name: 'SyntaxError',
      message: /^the value of page\/bad is no JSON: /,
    })
    await rejects(t, client.putJson('page/bad', undefined), new TypeError('JSON has no undefined'))
    await client.deleteAll('page/')
  })

  t.test('a watch filters events, and another one continues from its position', async (t) => {
    const watch = client.watchAll('only/', { only: 'delete' })
    const first = await watch.ready
    t.equal(watch.revision, first - 1)
    await client.put('only/a', '1')
    const { revision } = await client.delete('only/a')
    matches(t, await watch.next(), { value: { type: 'delete', modRevision: revision } })
    t.equal(watch.revision, revision)
    watch.close()

    const { results } = await client.txn().then({ put: 'only/b', value: '1' }, { put: 'only/c', value: '1' })
    const changes = client.watchAll('only/', { from: revision + 1 })
    matches(t, await changes.next(), { value: { key: 'only/b' } })
    t.equal(changes.revision, revision, 'half of a transaction does not count')
    changes.close()
    t.equal(changes.revision, revision)
    const others = client.watchAll('only/', { from: changes.revision + 1 })
    t.same(
      (await eventsOf(others, 2)).map(({ key }) => key),
      ['only/b', 'only/c'],
    )
    t.equal(others.revision, results[0]!.revision)
    const stray = client.watch('only/a', { only: 'both' as 'put' })
    await t.rejects(stray.next(), TypeError)
  })

  t.test('results are JSON, with ids and bytes as in the gateway', async (t) => {
    const lease = await client.lease(60)
    const { revision } = await client.put('json', 'é', { lease })
    const expected = {
      key: 'json',
      value: 'é',
      keyBytes: 'anNvbg==',
      valueBytes: 'w6k=',
      createRevision: revision,
      modRevision: revision,
      version: 1,
      lease: String(lease.id),
    }
    const inJson = (value: unknown): unknown => JSON.parse(JSON.stringify(value))
    t.same(inJson(await client.get('json')), expected)
    t.same(inJson(await client.getAll('json')), [expected])
    t.same(inJson(await client.put('json', '', { previous: true })), { revision: revision + 1, previous: expected })
    matches(t, inJson(await eventsOf(client.watch('json', { from: revision }), 1)), [
      { type: 'put', lease: expected.lease },
    ])
    t.same(inJson(lease), { id: expected.lease, ttl: 60 })
    const [[member], status] = [await client.cluster.members(), await client.cluster.status()]
    matches(t, inJson(member), { id: String(member!.id) })
    matches(t, inJson(status), { id: String(status.id), leader: String(status.leader) })
    await lease.revoke()
  })

  t.test('a transaction given as one object is sent without being awaited', async (t) => {
    const sent = client.txn({
      if: [{ key: 'whole', exists: false }],
      then: [{ put: 'whole', value: '1' }],
      timeoutMs: 60_000,
    })
    t.ok(sent instanceof Promise)
    await waitFor('the key', () => client.get('whole'))
    t.ok((await sent).ok)
    const second = await client.txn({
      if: [{ key: 'whole', exists: false }],
      else: [{ get: 'whole' }, { delete: 'whole' }],
    })
    if (second.ok) throw new Error('the condition does not hold')
    const [found, gone] = second.results
    t.same([found?.value, gone.deleted], ['1', 1])
  })

  t.test('the error names a key that would block a lock or election forever', async (t) => {
    await client.put('users/ann', '{}')
    const problem = { code: 'FAILED_PRECONDITION', message: /^the key users\/ann is in the way/ }
    await rejects(t, client.lock('users'), problem)
    await rejects(t, client.elect('users', 'me'), problem)
    await rejects(t, client.leader('users'), problem)
    t.equal((await client.deleteAll('users/')).deleted, 1, 'the queue is empty')
  })

  t.test('a lease can be renewed manually', async (t) => {
    const lease = await client.lease(600, { keepAlive: false })
    await client.put('leased', '1', { lease })
    const remaining = async (): Promise<number> => (await client.leaseStatus(lease))!.remaining
    await waitFor('three seconds of its life', async () => (await remaining()) < 597, { intervalMs: 200 })
    const startMs = performance.now()
    await lease.renew()
    t.ok((await remaining()) >= Math.floor(600 - (performance.now() - startMs) / 1000), 'its life begins anew')
    await revokeBehindItsBack(client, lease.id)
    t.equal(await client.get('leased'), undefined)
    await rejects(t, lease.renew(), { code: 'NOT_FOUND', message: 'etcdserver: requested lease not found' })
    t.ok(lease.signal.aborted)
  })

  t.test('a wait that times out leaves no key; an election can be observed', async (t) => {
    const lock = await client.lock('busy')
    await rejects(t, client.lock('busy', { timeoutMs: 100 }), {
      code: 'DEADLINE_EXCEEDED',
      // A busy machine may not have read the queue by then.
      message: /^(the lock busy is still held after|no answer within) 100 ms$/,
    })
    await waitFor('the end of the wait', async () => (await client.count('busy/')) === 1)
    await lock.release()
    await t.rejects(client.get('a', { timeoutMs: -1 }), RangeError)

    const told: string[] = []
    const stop = new AbortController()
    const observing = (async () => {
      for await (const { value } of client.observe('chief', { signal: stop.signal })) told.push(value)
    })()
    const observed = (count: number): Promise<boolean> => waitFor(`${count} leaders`, () => told.length >= count)
    const first = await client.elect('chief', 'a')
    await observed(1)
    // The next leader is older than the last value of this one.
    const next = client.elect('chief', 'c')
    await waitFor('2 keys in the queue', async () => (await client.count('chief/')) >= 2)
    await first.proclaim('b')
    await observed(2)
    await first.resign()
    await observed(3)
    t.same(told, ['a', 'b', 'c'])
    await (await next).resign()
    stop.abort(new Error('enough'))
    await rejects(t, observing, new Error('enough'))
  })

  t.test('returns members, their state, and a snapshot', async (t) => {
    const { cluster } = client
    const members = await cluster.members()
    t.equal(members.length, 3)
    t.ok(members.every(({ id, clientUrls, isLearner }) => id > 0n && clientUrls.length === 1 && !isLearner))
    const { revision } = await client.put('snapped', '1')
    const status = await cluster.status()
    t.ok(members.some(({ id }) => id === status.leader) && members.some(({ id }) => id === status.id))
    t.ok(status.sizeBytes > 0 && status.raftTerm > 0 && /^3\.\d+\.\d+/.test(status.version))
    await client.compact(revision)
    await rejects(t, cluster.removeMember(1n), { code: 'NOT_FOUND', message: 'etcdserver: member not found' })
    const parts: Uint8Array[] = []
    for await (const part of cluster.snapshot()) parts.push(part)
    // Pages of 4 KiB, then a checksum.
    const sizeBytes = parts.reduce((sum, { length }) => sum + length, 0)
    t.equal(sizeBytes % 4096, 32)
    t.ok(Buffer.concat(parts).includes('snapped'))
  })

  t.test('permissions take effect at once, and earlier clients continue', async (t) => {
    const { auth } = client
    await auth.addRole('root')
    await auth.addRole('half \udc80')
    t.same(await auth.roles(), ['half \ufffd', 'root'], 'half a character arrives as over every connection')
    await auth.removeRole('half \udc80')
    await auth.addUser('root', 'secret')
    await auth.grantRole('root', 'root')
    await auth.addRole('reader')
    await auth.allowAll('reader', 'read', 'public/')
    await auth.allow('reader', 'readwrite', 'own')
    await auth.allow('reader', 'write', Uint8Array.of(255))
    t.same(await auth.permissions('reader'), [
      { access: 'readwrite', key: 'own' },
      { access: 'read', keys: { from: 'public/', to: 'public0' } },
      { access: 'write', key: Uint8Array.of(255) },
    ])
    await auth.forbid('reader', Uint8Array.of(255))
    await auth.addUser('ann', 'first')
    await auth.addUser('certified')
    await auth.grantRole('ann', 'reader')
    t.same(
      [await auth.roles('ann'), await auth.roles(), await auth.isEnabled()],
      [['reader'], ['reader', 'root'], false],
    )

    const root = await subject.login({ name: 'root', password: 'secret' })
    const clients: EtcdClient[] = [root]
    try {
      await auth.enable()
      await root.put('public/a', '1')
      await root.auth.setPassword('ann', 'second')
      await rejects(t, subject.login({ name: 'ann', password: 'first' }), {
        code: 'INVALID_ARGUMENT',
        message: 'etcdserver: authentication failed, invalid user ID or password',
      })
      const ann = await subject.login({ name: 'ann', password: 'second' })
      clients.push(ann)
      const found: KeyValue | undefined = await ann.get('public/a')
      t.equal(found?.value, '1')
      await rejects(t, ann.put('public/a', '2'), { code: 'PERMISSION_DENIED' })
      const watch = ann.watchAll('public/')
      await watch.ready
      // Earlier tokens are refused.
      await root.auth.addRole('another')
      await root.auth.forbidAll('reader', 'public/')
      await ann.put('own', '1')
      await rejects(t, ann.get('public/a'), { code: 'PERMISSION_DENIED' })
      await root.put('public/a', '3')
      // etcd checks the permission of a watch only when it is created.
      if (subject.isEtcd) matches(t, await eventsOf(watch, 1), [{ value: '3' }])
      else await rejects(t, eventsOf(watch, 1), { code: 'PERMISSION_DENIED' })
    } finally {
      await root.auth.disable()
      for (const each of clients) await each.close()
    }
    for (const name of ['root', 'ann', 'certified']) await auth.removeUser(name)
    for (const name of await auth.roles()) await auth.removeRole(name)
    t.same([await auth.users(), await auth.roles()], [[], []])
  })
}
