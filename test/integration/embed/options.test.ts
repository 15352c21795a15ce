// Every call refuses options that would select other data, and values that would silently mean something else, by the
// name of the option. Only writes refuse the options of other calls, and all unknown ones.
import t from 'tap'
import { type Condition, type Operation, connect, startEtcd } from '#src/index.ts'
import { matches, rejects } from '#support/match.ts'

t.test('options', async (t) => {
  const etcd = await startEtcd()
  t.teardown(() => etcd.close())
  const { client } = etcd
  const warnings: string[] = []
  process.on('warning', ({ message }) => message.includes('etcd client') && warnings.push(message))
  const first = async (values: AsyncIterable<unknown>): Promise<void> => {
    for await (const _ of values) return
  }
  /** Each call, with all its options and a value for each. */
  const call = { signal: new AbortController().signal, timeoutMs: 60_000 }
  const get = { ...call, revision: 0, serializable: true }
  const { auth, cluster } = client
  const calls: Record<string, [(options: never) => unknown, Record<string, unknown>]> = {
    get: [(options) => client.get('a', options), get],
    getAll: [
      (options) => client.getAll('a', options),
      { ...get, limit: 3, keysOnly: false, sortBy: 'version', descending: true },
    ],
    count: [(options) => client.count('a', options), get],
    scan: [(options) => first(client.scan('a', options)), { ...get, keysOnly: true, pageSize: 3 }],
    getJson: [(options) => client.getJson('none', options), get],
    getPrefix: [(options) => client.getPrefix('a', options), { ...get, limit: 3, keysOnly: false }],
    put: [
      (options) => client.put('a', '1', options),
      { ...call, lease: 0n, keepLease: false, keepValue: false, previous: true },
    ],
    putJson: [(options) => client.putJson('a', 1, options), { ...call, lease: 0n, previous: true }],
    delete: [(options) => client.delete('b', options), { ...call, previous: true }],
    deleteAll: [(options) => client.deleteAll('b', options), { ...call, previous: true }],
    deletePrefix: [(options) => client.deletePrefix('b', options), { ...call, previous: true, everything: true }],
    atomically: [(options) => client.atomically(() => 1, options), call],
    follow: [async (options) => (await client.follow('a', options)).close(), { ...call, onChange: () => undefined }],
    leases: [(options) => client.leases(options), call],
    leaseStatus: [(options) => client.leaseStatus(5n, options), { ...call, keys: true }],
    revokeLease: [(options) => client.revokeLease(5n, options), call],
    'namespace.close': [(options) => client.namespace('a').close(options), { revokeLeases: true }],
    txn: [(options) => client.txn(options), call],
    watch: [
      (options) => client.watch('a', options).close(),
      { signal: call.signal, from: 1, previous: true, only: 'put' },
    ],
    watchAll: [(options) => client.watchAll('a', options).close(), { signal: call.signal, from: 1, previous: true }],
    lease: [async (options) => (await client.lease(60, options)).revoke(), { ...call, keepAlive: true }],
    lock: [async (options) => (await client.lock('l', options)).release(), { ...call, ttl: 60 }],
    tryLock: [async (options) => (await client.tryLock('l', options))?.release(), { ...call, ttl: 60 }],
    elect: [async (options) => (await client.elect('e', '1', options)).resign(), { ...call, ttl: 60 }],
    leader: [(options) => client.leader('e', options), call],
    observe: [(options) => void client.observe('e', options).return(), { signal: call.signal }],
    compact: [(options) => client.compact(1, options).catch(onlyEtcds), call],
    'auth.users': [(options) => auth.users(options), call],
    'auth.addRole': [(options) => auth.addRole(`r${++roles}`, options), call],
    'cluster.members': [(options) => cluster.members(options), call],
    'cluster.status': [(options) => cluster.status(options), call],
    'cluster.disarm': [(options) => cluster.disarm(options), call],
    'cluster.defragment': [(options) => cluster.defragment(options), call],
    'cluster.removeMember': [(options) => cluster.removeMember(1n, options).catch(onlyEtcds), call],
    'cluster.addMember': [(options) => cluster.addMember([], options).catch(onlyEtcds), { ...call, isLearner: true }],
    'cluster.snapshot': [(options) => first(cluster.snapshot(options)), { signal: call.signal }],
  }
  let roles = 0
  const onlyEtcds = (error: Error): void => {
    if (error.name !== 'EtcdError') throw error
  }
  for (const [name, [run, options]] of Object.entries(calls)) {
    const problemOf = async (given: unknown): Promise<string> => {
      try {
        await run(given as never)
        return ''
      } catch (error) {
        return (error as Error).message
      }
    }
    t.equal(await problemOf(options), '', `${name} takes all of its options`)
    const none = Object.fromEntries(Object.keys(options).map((option) => [option, undefined]))
    t.equal(await problemOf(none), '', `${name} takes undefined for none`)
    const foreign = Object.entries({ timeoutMs: 60_000, pageSize: NaN, isLearner: 'x', keys: 1 })
    const shared = { ...Object.fromEntries(foreign), ...options }
    const isWrite = /^(put|delete|atomically|txn)/.test(name)
    t.equal(
      await problemOf(shared),
      isWrite ? 'there is no option isLearner' : '',
      `${name} with options of other calls`,
    )
    const ofReads = { serializable: true, pageSize: 100, previous: true }
    t.equal(await problemOf({ ...ofReads, ...options }), '', `${name} shares harmless options with reads`)
    const takesRange = ['getAll', 'count', 'scan', 'deleteAll', 'watchAll'].includes(name)
    if (takesRange) t.match(await problemOf('key'), /a range is \{ from, to \}/, `${name} refuses a second key`)
    for (const index of takesRange ? [0] : [0, 'key']) {
      if (name !== 'txn') t.equal(await problemOf(index), '', `${name} as a callback`)
    }
    if (name === 'observe') continue
    t.match(await problemOf({ ...options, rangeEnd: 'b' }), /^there is no option rangeEnd/, `${name} refuses a range`)
    t.equal(await problemOf({ ...options, comment: 'a' }), isWrite ? 'there is no option comment' : '', name)
    for (const option of Object.keys(options)) {
      if (option === 'only') continue
      for (const wrong of [NaN, 'x']) {
        t.match(
          await problemOf({ [option]: wrong }),
          new RegExp(`^${option}: .* is not `),
          `${name} ${option} ${wrong}`,
        )
      }
    }
  }
  await t.rejects(first(client.observe('e', { rangeEnd: 'b' } as never)), /^there is no option rangeEnd/)
  await t.rejects(client.put('a', '1', { leese: 1n } as never), /did you mean lease/)
  t.strictSame(warnings, ['the etcd client ignores an option: there is no option comment'])
  await client.lead('e', (leadership) =>
    t.rejects(leadership.proclaim(...(['2', { fence: 1 }] as unknown as ['2'])), /^there is no option fence/),
  )
  await t.resolves(client.txn({ then: [{ put: 'a', value: '1', ...call }] }), 'an operation may have CallOptions')

  const txn = async (parts: { if?: object; then?: object }): Promise<unknown> => {
    const begun = parts.if === undefined ? client.txn() : client.txn().if(parts.if as Condition)
    return await begun.then((parts.then ?? { get: 'a' }) as Operation)
  }
  await rejects(
    t,
    txn({ if: { key: 'a', modRevision: NaN } }),
    new RangeError('modRevision: NaN is not a whole number'),
  )
  await t.rejects(txn({ if: { key: 'a', version: { '>': 1.5 } } }), /^version: 1.5 is not/)
  await t.rejects(txn({ if: { key: 'a', lease: 3 } }), /^lease: 3 is not/)
  await t.rejects(txn({ if: { key: 'a', modrevision: 3 } }), /no option modrevision; did you mean modRevision/)
  await t.rejects(txn({ then: { put: 'a', value: '1', expires: 3 } }), /no option expires/)
  await t.rejects(txn({ if: { key: 'a', exists: true, revision: 3 } }), /no option revision/)
  await t.rejects(client.put('a', '1', 5n as never), /options are an object, not a bigint/)
  await t.rejects(client.get('a', (() => undefined) as never), /options are an object, not a function/)
  await t.rejects(client.getAll('a', { limit: 0.5 }), /^limit: 0.5 is not/)
  await t.rejects(txn({ then: { get: 'a', revision: NaN } }), /^revision: NaN is not/)
  await t.rejects(client.lock('l', { lease: 5n } as never), /^lease: 5 is not a lease of a client/)
  await t.rejects(client.compact(NaN), /^revision: NaN is not/)

  const { endpoint } = etcd
  await t.rejects(connect({ endpoints: endpoint, timeoutMs: NaN }), /^timeoutMs: NaN is not/)
  await t.rejects(connect({ endpoints: endpoint, onCall: 'x' } as never), /^onCall: "x" is not a function/)
  await t.rejects(connect({ endpoints: endpoint, user: { name: 'a', pasword: 'b' } } as never), /did you mean password/)
  const several = await connect({ endpoints: `127.0.0.1:1 , ${endpoint}` })
  await several.close()
})

t.test('writes obey `if` and `ttl`', async (t) => {
  const etcd = await startEtcd()
  t.teardown(() => etcd.close())
  const { client } = etcd
  const lock = await client.lock('job', { ttl: 600 })
  await client.put('a', '1', { if: lock, ttl: 600 })
  matches(t, await client.leaseStatus((await client.get('a'))!.lease), { ttl: 600 })
  await client.atomically((store) => store.put('a', '2'), { if: lock })
  const [reason] = await Promise.all([lock.ended(), lock.release()])
  matches(t, reason, { code: 'CANCELLED' })
  const refused = { code: 'FAILED_PRECONDITION' }
  await rejects(t, client.put('a', '3', { if: lock }), refused)
  for (const misplaced of [{ lock }, lock]) await t.rejects(client.put('a', '3', misplaced as never), TypeError)
  await rejects(t, client.deletePrefix('a', { if: [{ key: 'a', value: '1' }] }), refused)
  await rejects(
    t,
    client.atomically((store) => store.put('a', '3'), { if: lock }),
    refused,
  )
  matches(t, await client.delete('a', { if: { key: 'a', value: '2' } }), { deleted: 1 })
})
