import { getEventListeners } from 'node:events'
import t from 'tap'
import { fakeCluster } from '#support/client/links.ts'
import type { Key } from '../base/index.ts'
import { Code } from '../env/index.ts'
import { encodeDeletion, etcdserverpb } from '../proto/index.ts'
import type { EtcdClient } from './api.ts'
import { etcdErrorFromCode } from './link/link.ts'

t.test('a lease that was granted after its TTL is granted anew', async (t) => {
  const { members, client, clock, timed } = fakeCluster(1)
  members[0].isDown = true
  clock.after(6000, () => (members[0].isDown = false))
  const { result: lease } = await timed(client.lease(5))
  await clock.advance(100)
  t.notOk(lease.signal.aborted)
})

t.test('a lease that has run out reads as aborted before any timer', async (t) => {
  const { client, clock, timed } = fakeCluster(1)
  const { result: lease } = await timed(client.lease(5))
  const laterMs = clock.monotonicMs() + 5000
  clock.monotonicMs = () => laterMs
  t.ok(lease.signal.aborted)
})

t.test('a close with a time limit does not wait longer for a revocation that is already in flight', async (t) => {
  const { members, client, timed } = fakeCluster(1)
  const { result: lease } = await timed(client.lease(5))
  members[0].hang()
  lease.revoke().catch(() => undefined)
  t.equal((await timed(client.closeWithin({ revokeLeases: true }, 2000))).ms, 2000)
})

t.test('inner calls have the timeout of their caller', async (t) => {
  const long = { timeoutMs: 50_000 }
  const calls: Record<string, (client: EtcdClient) => Promise<unknown>> = {
    follow: (client) => client.follow('a', long),
    atomically: (client) => client.atomically((store) => store.get('a'), long),
    commit: (client) => client.atomically((store) => store.put('a', ''), long),
    lock: (client) => client.lock('a', long),
    tryLock: (client) => client.tryLock('a', long),
    elect: (client) => client.elect('a', '', long),
  }
  for (const [name, call] of Object.entries(calls)) {
    const { members, client, timed } = fakeCluster(1)
    members[0].isDown = true
    const { ms } = await timed(call(client).catch(() => undefined))
    t.ok(ms > 49_000, `${name} tries for ${ms} ms`)
  }
})

t.test('a timeout has one error, also if the link notices it first', async (t) => {
  const errorAfter = async (ms: number, call: (client: EtcdClient) => Promise<unknown>): Promise<unknown> => {
    const { members, client, clock, timed } = fakeCluster(1)
    const late = etcdErrorFromCode(Code.deadlineExceeded, 'from the link')
    Object.assign(members[0], { unary: () => new Promise((_, reject) => clock.after(ms, () => reject(late))) })
    return (await timed(call(client).catch((error: Error) => error.message))).result
  }
  const limit = { timeoutMs: 100 }
  t.equal(await errorAfter(99, (client) => client.get('a', limit)), 'no answer within 100 ms')
  t.equal(await errorAfter(99, (client) => client.lock('a', limit)), 'no answer within 100 ms')
  t.equal(await errorAfter(50, (client) => client.get('a', limit)), 'from the link', 'a proxy with a shorter limit')
})

t.test('closing withdraws the key of a claim that does not hold the lock', async (t) => {
  for (const isInner of [false, true]) {
    const { members, client, clock, timed } = fakeCluster(1)
    members[0].delayMs = (method) => (method === 'Txn' ? 500 : 1)
    const waiting = (isInner ? client.namespace('a/') : client).lock('job').catch((error: Error) => error.message)
    await clock.advance(100)
    await timed(client.close())
    t.strictSame([(await timed(waiting)).result, members[0].count('LeaseRevoke')], ['the client is closed', 1])
  }
})

t.test('an option that would change the data is refused before any request', async (t) => {
  const { members, client, timed } = fakeCluster(1)
  const calls = [
    () => client.deletePrefix('a', { limit: 1 } as never),
    () => client.deleteAll('a', { limit: 1 } as never),
    () => client.atomically((store) => store.put('a', ''), { ttl: 5 } as never),
    () => client.txn({ then: [{ put: 'a', value: '', ttl: 5 } as never] }),
    () => client.txn({ then: [{ put: 'a', value: '' }], ttl: 5 } as never),
    () => client.txn({ then: [{ getPrefix: 'a', from: 'ab' } as never] }),
    () => client.watch('a', { revision: 5 } as never),
    () => client.follow('a', { only: 'put' } as never),
    () => client.scan('a', { descending: true } as never).next(),
    () => client.leader('a', { revision: 5 } as never),
    () => client.observe('a', { from: 5 } as never).next(),
    () => client.revokeLease(1n, { if: { key: 'a', exists: true } } as never),
  ]
  for (const call of calls)
    await t.rejects(
      timed(Promise.resolve().then((): unknown => call())),
      /no option (limit|ttl|from|revision|only|desc|if)/,
    )
  t.strictSame(members[0].calls, [])
})

t.test('a write refuses every option that it lacks, whatever its value', async (t) => {
  const { members, client, timed } = fakeCluster(1)
  const writes: Record<string, (options: never) => unknown> = {
    put: (options) => client.put('a', '', options),
    putJson: (options) => client.putJson('a', 1, options),
    delete: (options) => client.delete('a', options),
    deletePrefix: (options) => client.deletePrefix('a', options),
    deleteAll: (options) => client.deleteAll('a', options),
    builder: (options) => client.txn(options).then({ delete: 'a' }),
    txn: (options: object) => client.txn({ then: [{ delete: 'a' }], ...options }),
    atomically: (options) => client.atomically((store) => store.delete('a'), options),
    'store.put': (options) => client.atomically((store) => store.put('a', '', options)),
    'store.delete': (options) => client.atomically((store) => store.delete(...(['a', options] as unknown as ['a']))),
    '{ put }': (options: object) => client.txn({ then: [{ put: 'a', value: '', ...options }] }),
    '{ delete }': (options: object) => client.txn({ else: [{ delete: 'a', ...options }] }),
    '{ deletePrefix }': (options: object) => client.txn({ then: [{ deletePrefix: 'a', ...options }] }),
    '{ deleteAll }': (options: object) => client.txn({ then: [{ deleteAll: 'a', ...options }] }),
  }
  // Names of no call, an option of another call, and fields of a condition. `tryLock` may return undefined.
  const strays = Object.entries({ lock: undefined, fence: 7, keepAlive: true, exists: false, modRevision: 0 })
  for (const [call, write] of Object.entries(writes)) {
    for (const [name, value] of strays) {
      const outcome = Promise.resolve().then(() => write({ [name]: value } as never))
      t.equal((await timed(outcome.then(String, String))).result, `TypeError: there is no option ${name}`, call)
    }
  }
  t.strictSame(members[0].calls, [])
})

t.test('a transaction takes one `then` and one `else`', async (t) => {
  const { members, client, timed } = fakeCluster(1)
  const begun = client.txn().if({ key: 'a', exists: true })
  const [a, b] = [{ delete: 'a' }, { delete: 'b' }]
  const whole = begun.then(a).else(b)
  for (const txn of [whole, begun.then(), begun.then(a).if({ key: 'b', exists: true })])
    t.throws(() => (txn as typeof begun).then(b), /^a transaction has one then\(\); give it all operations/)
  t.throws(() => whole.else(a), TypeError)
  t.strictSame(members[0].calls, [])
  const sent: number[][] = []
  const unary = async (...given: unknown[]) => {
    const { success, failure } = given.find((each) => each instanceof etcdserverpb.TxnRequest)!
    sent.push([success.length, failure.length])
    return { succeeded: true, header: { clusterId: 1n, revision: 1 }, responses: [] }
  }
  Object.assign(members[0], { unary })
  await timed(Promise.all([whole, begun.then(a, b), begun.else(a).then(b)]))
  t.strictSame(sent.join(' '), '1,1 2,0 1,1', 'a part can still be completed in several ways')
})

t.test('a lock that was not acquired is no condition', async (t) => {
  const { members, client, timed } = fakeCluster(1)
  const none = undefined as never
  const calls = [
    client.put('a', '', { if: none }),
    client.put('a', '', { if: none, ttl: 5 }),
    client.delete('a', { if: none }),
    client.deletePrefix('a', { if: none }),
    client.deleteAll('a', { if: [none] }),
    client.atomically((store) => store.put('a', ''), { if: none }),
    client.txn({ if: [none], then: [{ delete: 'a' }] }),
  ]
  const { result } = await timed(Promise.all(calls.map((call) => call.then(() => 'written', String))))
  t.strictSame([...new Set(result)], ['TypeError: if: undefined is not a lock, a condition or an array of them'])
  t.strictSame(members[0].calls, [])
})

t.test('leases and watches share one listener at the signal of their client', async (t) => {
  const { client, channel, timed } = fakeCluster(1)
  const leases = (await timed(Promise.all([client.lease(600), client.lease(600)]))).result
  const watches = [client.watch('a'), client.watch('b')]
  const listeners = (): number => getEventListeners(channel.closed, 'abort').length
  t.equal(listeners(), 1)
  for (const watch of watches) watch.close()
  await timed(Promise.all(leases.map((lease) => lease.revoke())))
  t.equal(listeners(), 0)
})

t.test('a turn starts over if its key gets a revision that a late deletion may name', async (t) => {
  const { members, client, timed } = fakeCluster(1)
  const { result: lease } = await timed(client.lease(600))
  // The first turn joins and reads. A restore precedes its deletion, so the second turn joins at the same revision.
  const revisions = [10, 10, 5, 10, 11, 12, 12]
  const responses = [{ responseRange: new etcdserverpb.RangeResponse() }]
  const unary = async () => ({ succeeded: true, header: { clusterId: 1n, revision: revisions.shift() }, responses })
  Object.assign(members[0], { unary })
  await (await client.lock('job', { lease })).release()
  t.equal((await client.lock('job', { lease })).revision, 12)
})

t.test('a scan reads all pages at one revision, also if it is given 0', async (t) => {
  for (const [revision, expected] of [
    [undefined, [0, 11, 11]],
    [0, [0, 11, 11]],
    [5, [5, 5, 5]],
  ] as const) {
    const { members, client } = fakeCluster(1)
    const asked: number[] = []
    const unary = async (...given: unknown[]) => {
      const page = asked.push(given.find((each) => each instanceof etcdserverpb.RangeRequest)!.revision)
      return { header: { clusterId: 1n, revision: 10 + page }, kvs: [encodeDeletion('a' as Key, 1)], more: page < 3 }
    }
    Object.assign(members[0], { unary })
    for await (const { key } of client.scan('a', { revision })) t.equal(key, 'a')
    t.same(asked, expected)
  }
})
