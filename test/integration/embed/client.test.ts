// The client behaves the same with real etcd, with quorate in this process, and with quorate by URL: one suite, three
// subjects, each with three members.
import t from 'tap'
import type { WatchEvent } from '#src/index.ts'
import { matches, rejects } from '#support/match.ts'
import { waitFor } from '../../support/wait.ts'
import { everyday } from './everyday.ts'
import { leading } from './leading.ts'
import { sharedState } from './shared-state.ts'
import { SUBJECTS, eventsOf, repeated, revokeBehindItsBack } from './subjects.ts'

t.jobs = SUBJECTS.length
for (const [name, open, skip] of SUBJECTS) {
  t.test(name, { skip, buffered: true }, async (t) => {
    const subject = await open(t)
    const { client } = subject

    t.test('puts, gets, lists and deletes pairs, as text and bytes', async (t) => {
      const first = await client.put('p/a', '1')
      matches(t, await client.put('p/a', 'é', { previous: true }), {
        revision: first.revision + 1,
        previous: { key: 'p/a', value: '1', version: 1, createRevision: first.revision },
      })
      const bytes = Uint8Array.of(0, 255, 1)
      await client.put(Uint8Array.of(0x70, 0x2f, 0xff), bytes)
      matches(t, await client.get('p/a'), { value: 'é', version: 2, lease: 0n })
      t.same((await client.get(Uint8Array.of(0x70, 0x2f, 0xff)))?.valueBytes, bytes)
      t.equal(await client.get('p/'), undefined)
      t.equal((await client.get('p/a', { revision: first.revision }))?.value, '1')

      const all = await client.getAll('p/', { limit: 1, descending: true })
      t.same([all.length, all.count, all.revision], [1, 2, first.revision + 2])
      t.same(all[0]?.keyBytes, Uint8Array.of(0x70, 0x2f, 0xff))
      t.same(
        (await client.getAll({ from: 'p/a', to: 'p/b' })).map(({ key }) => key),
        ['p/a'],
      )
      matches(t, await client.delete('p/'), { deleted: 0 })
      matches(t, await client.deleteAll('p/', { previous: true }), { deleted: 2, previous: [{ key: 'p/a' }, {}] })
      t.equal((await client.getAll('')).length, 0)
    })

    t.test('a transaction is built by chained calls, and sent when it is awaited', async (t) => {
      const create = client.txn().if({ key: 't', exists: false }).then({ put: 't', value: '1' }).else({ get: 't' })
      const first = await create
      t.ok(first.ok)
      t.equal(await create, first, 'once')
      const second = await client
        .txn()
        .if({ key: 't', value: '1', version: { '<': 2 } }, { key: 't', modRevision: { '>': first.revision } })
        .then({ delete: 't' })
        .else({ get: 't' }, { getAll: 't' }, { put: 't', value: '2', previous: true }, { deleteAll: 'p/' })
      if (second.ok) throw new Error('the second condition does not hold')
      const [one, all, put, gone] = second.results
      t.equal(one?.value, '1')
      t.equal(all.length, 1)
      t.equal(put.previous?.value, '1')
      t.equal(gone.deleted, 0)
      matches(t, (await client.txn().then({ get: 't' }, { get: 'u' })).results, [{ value: '2' }, undefined])
      await t.rejects(async () => client.txn().if({ key: 't' }), TypeError)
    })

    t.test("errors have etcd's codes and texts", async (t) => {
      await rejects(t, client.put('', '1'), { code: 'INVALID_ARGUMENT', message: 'etcdserver: key is not provided' })
      await rejects(t, client.put('a', '1', { lease: 5n }), {
        name: 'EtcdError',
        code: 'NOT_FOUND',
        message: 'etcdserver: requested lease not found',
      })
      await rejects(t, client.get('a', { revision: 1_000_000 }), { code: 'OUT_OF_RANGE' })
      const stopped = AbortSignal.abort(new Error('enough'))
      await rejects(t, client.put('stopped', '1', { signal: stopped }), new Error('enough'))
      await rejects(t, client.get('a', { signal: stopped }), new Error('enough'))
      t.equal(await client.get('stopped'), undefined)
    })

    t.test('a watch continues through lost connections, without lost or repeated events', async (t) => {
      const watch = client.watchAll('w/')
      t.ok((await watch.ready) > 1)
      const rounds = 60
      const writing = (async () => {
        for (let i = 0; i < rounds; i++) {
          // An interrupted write may have been applied: repeating it makes another event, which the watch must return
          // too.
          await repeated(() => client.put(`w/${i % 7}`, `${i}`))
          if (i % 15 === 7) subject.cut()
        }
        await repeated(() => client.delete('w/0'))
      })()
      const seen: WatchEvent[] = []
      for await (const event of watch) {
        seen.push(event)
        if (event.type === 'delete') break
      }
      await writing
      const revisions = seen.map(({ modRevision }) => modRevision)
      const first = revisions[0]!
      t.same(
        revisions,
        Array.from(revisions, (_, i) => first + i),
        'every revision once, in order',
      )
      t.same([...new Set(seen.map(({ value }) => value))], [...Array.from({ length: rounds }, (_, i) => `${i}`), ''])
      t.same(await watch.next(), { done: true, value: undefined })
    })

    t.test('a watch reports when a compaction removed events that it still needed', async (t) => {
      const first = await client.put('c', '1')
      const { revision } = await client.put('c', '2')
      await client.compact(revision)
      const watch = client.watch('c', { from: first.revision })
      await rejects(t, watch.next(), { code: 'OUT_OF_RANGE', compactRevision: revision, message: /compacted/ })
      const [event] = await eventsOf(client.watch('c', { from: revision, previous: true }), 1)
      matches(t, event, { type: 'put', key: 'c', value: '2' })
      const stop = new AbortController()
      const other = client.watch('c', { signal: stop.signal })
      const next = other.next()
      stop.abort(new Error('enough'))
      await rejects(t, next, new Error('enough'))
    })

    t.test('keeps a lease alive, and reports its loss', async (t) => {
      const lease = await client.lease(10)
      await client.put('l', '1', { lease })
      const idle = await client.lease(10, { keepAlive: false })
      const { revision } = await client.put('idle', '1', { lease: idle })
      await eventsOf(client.watch('idle', { from: revision + 1 }), 1)
      t.equal((await client.get('l'))?.lease, lease.id, 'it lives longer than it was granted for')
      t.notOk(lease.signal.aborted)
      const lost = new Promise((resolve) => lease.signal.addEventListener('abort', resolve))
      await revokeBehindItsBack(client, lease.id)
      await lost
      matches(t, lease.signal.reason, { code: 'NOT_FOUND', message: 'etcdserver: requested lease not found' })
      t.equal(await client.get('l'), undefined)
    })

    t.test('locks and elections have one holder at a time, also when the leader dies', async (t) => {
      const lock = await client.lock('job')
      const leader = await client.elect('boss', 'a')
      const waiting = client.lock('job', { timeoutMs: Infinity })
      const next = client.elect('boss', 'b')
      const gaveUp = new AbortController()
      const given = client.lock('job', { signal: gaveUp.signal, timeoutMs: Infinity })
      await waitFor('3 keys in the queue', async () => (await client.getAll('job/')).length >= 3)
      gaveUp.abort(new Error('enough'))
      await rejects(t, given, new Error('enough'))
      await waitFor('the end of the aborted wait', async () => (await client.count('job/')) === 2)

      await subject.killLeader()
      await repeated(() => leader.proclaim('c'))
      t.equal((await client.leader('boss'))?.value, 'c')
      t.notOk(lock.signal.aborted)
      await lock.release()
      t.ok(lock.signal.aborted)
      const second = await waiting
      t.ok(second.revision > lock.revision)
      await leader.resign()
      t.equal((await client.leader('boss'))?.key, (await next).key)
      await rejects(t, leader.proclaim('d'), { code: 'FAILED_PRECONDITION' })
      await second.release()
      await (await next).resign()
      t.equal((await client.getAll('')).filter(({ key }) => /^(job|boss)/.test(key)).length, 0)
    })
    everyday(t, subject)
    sharedState(t, subject)
    leading(t, subject)
    t.end()
  })
}
