// The whole state machine: alarms, quota, leases, compaction, exactly-once application, and atomic batches for the
// backend.
import t from 'tap'
import type { MemberId } from '../../base/index.ts'
import { MemoryBackend } from '#support/core/mvcc.ts'
import { quickClock } from '#support/env.ts'
import { quotaCostOf, errors, etcdserverpb, membershippb, raftpb } from '../../proto/index.ts'
import { readAppliedPoint } from './applied-point.ts'
import {
  MIN_TTL_SECONDS,
  type MachineOptions,
  TestMachine,
  account,
  dump,
  entry,
  make,
  op,
  plain,
  request,
} from '#support/core/apply.ts'
import { throws } from '#support/match.ts'

const { AlarmAction: Action, AlarmType: Type } = etcdserverpb
const open = (options?: MachineOptions, backend = new MemoryBackend()): Promise<TestMachine> =>
  TestMachine.open(backend, quickClock(), options)
const alarm = (action: number, memberId: bigint, type: number) =>
  request.alarm({ action, memberId: memberId as MemberId, alarm: type })

t.test('estimates the quota cost of requests', async (t) => {
  const put = op.put({ key: 'key', value: 'value' })
  const rows = [
    [request.put({ key: 'key', value: 'value' }), 256 + 3 + 5],
    [request.grant(1n, 60), 64],
    [request.delete({ key: 'key' }), 0],
    [request.range({ key: 'key' }), 0],
    [request.compact(5), 0],
    [request.revoke(1n), 0],
    [request.txn({}), 0],
    [request.txn({ success: [op.delete({ key: 'a' }), op.range({ key: 'a' })] }), 0],
    [request.txn({ success: [put], failure: [put, put] }), 2 * 264],
    [
      request.txn({
        success: [put, op.txn({ failure: [put, op.txn({ success: [put] })], success: [put] })],
        failure: [put],
      }),
      3 * 264,
    ],
  ] as const
  for (const [one, cost] of rows) t.equal(quotaCostOf(one), cost)
})

/** Every kind of request, and whether a NOSPACE and a CORRUPT alarm refuse it. */
const KINDS: readonly (readonly [string, () => etcdserverpb.InternalRaftRequest, boolean, boolean])[] = [
  ['put', () => request.put({ key: 'k' }), true, true],
  ['txn with a put', () => request.txn({ success: [op.put({ key: 'k' })] }), true, true],
  ['txn with a put in the other branch', () => request.txn({ failure: [op.put({ key: 'k' })] }), true, true],
  ['txn with a nested put', () => request.txn({ success: [op.txn({ success: [op.put({ key: 'k' })] })] }), true, true],
  ['txn with a delete', () => request.txn({ success: [op.delete({ key: 'none' })] }), false, true],
  [
    'txn with a nested range',
    () => request.txn({ success: [op.txn({ success: [op.range({ key: 'k' })] })] }),
    false,
    true,
  ],
  ['delete', () => request.delete({ key: 'none' }), false, true],
  ['lease grant', () => request.grant(100n, 60), true, true],
  ['lease revoke', () => request.revoke(7n), false, true],
  ['compaction', () => request.compact(1), false, true],
  ['alarm', () => alarm(Action.GET, 0n, Type.NONE), false, false],
]

t.test('a NOSPACE alarm of any member refuses requests that add data, a CORRUPT alarm all writes', async (t) => {
  for (const [name, make, byNoSpace, byCorrupt] of KINDS) {
    for (const active of [[], [Type.NOSPACE], [Type.CORRUPT], [Type.NOSPACE, Type.CORRUPT]]) {
      const machine = await open()
      machine.apply(request.grant(7n, 60))
      for (const type of active) machine.apply(alarm(Action.ACTIVATE, 4711n, type))
      const corrupt = active.includes(Type.CORRUPT) && byCorrupt
      const noSpace = active.includes(Type.NOSPACE) && byNoSpace
      const expected = corrupt ? errors.corrupt : noSpace ? errors.noSpace : undefined
      const revision = machine.store.revision
      t.equal(machine.apply(make()).status, expected, `${name} with alarms ${active}`)
      if (expected !== undefined) t.equal(machine.store.revision, revision)
    }
  }
})

/** Fixes the cluster version, and the target of a downgrade. */
const decide = (machine: TestMachine, ver: string, target?: string): void => {
  const version = new etcdserverpb.InternalRaftRequest()
  version.clusterVersionSet = make(membershippb.ClusterVersionSetRequest, { ver })
  machine.apply(version)
  const downgrade = new etcdserverpb.InternalRaftRequest()
  downgrade.downgradeInfoSet = make(membershippb.DowngradeInfoSetRequest, {
    enabled: target !== undefined,
    ver: target ?? '',
  })
  machine.apply(downgrade)
}

/** Cluster version and target of a downgrade, and the release that decides. */
const RELEASES: readonly (readonly [version: string | undefined, target: string | undefined, release: number])[] = [
  [undefined, undefined, 7],
  ['3.0.0', undefined, 7],
  ['3.5.0', undefined, 5],
  ['3.5.0', '3.5.0', 6],
  ['3.6.0', undefined, 6],
  ['3.6.0', '3.6.0', 7],
  ['3.7.0', undefined, 7],
  ['3.7.0', '3.6.0', 7],
  ['3.9.0', undefined, 7],
]

t.test('the release that decides how entries apply is replicated state', async (t) => {
  for (const [version, target, release] of RELEASES) {
    const backend = new MemoryBackend()
    const machine = await open({}, backend)
    if (version !== undefined) decide(machine, version, target)
    t.equal(machine.membership.etcdMinorVersion, release, `${version} to ${target}`)
    await machine.commit()
    t.equal((await open({}, backend)).membership.etcdMinorVersion, release, 'after a restart')
    const next = (await open()).membership
    next.adopt(machine.membership)
    t.equal(next.etcdMinorVersion, release, 'after a snapshot')
  }
})

t.test('a NOSPACE alarm refuses nested puts from 3.6 on', async (t) => {
  const put = op.put({ key: 'k' })
  const nested = op.txn({ success: [put] })
  for (const version of ['3.5.0', '3.6.0', '3.7.0']) {
    const machine = await open()
    decide(machine, version)
    machine.apply(alarm(Action.ACTIVATE, 5n, Type.NOSPACE))
    const refusal = version === '3.5.0' ? undefined : errors.noSpace
    t.equal(machine.apply(request.txn({ success: [nested] })).status, refusal, version)
    t.equal(machine.store.revision, refusal === undefined ? 2 : 1)
    t.equal(machine.apply(request.txn({ success: [nested], failure: [put] })).status, errors.noSpace)
  }
})

t.test('ranges that cannot be read stop the writes of their transaction from 3.7 on, nested ones always', async (t) => {
  const put = op.put({ key: 'k' })
  const future = op.range({ key: 'k', revision: 99 })
  const compacted = op.range({ key: 'k', revision: 1 })
  for (const version of ['3.5.0', '3.6.0', '3.7.0']) {
    const machine = await open()
    decide(machine, version)
    for (const key of ['a', 'a']) machine.apply(request.put({ key }))
    machine.apply(request.compact(3))
    for (const range of [future, compacted]) {
      const { revision } = machine.store
      machine.apply(request.txn({ success: [put, range] }))
      t.equal(machine.store.revision - revision, version === '3.7.0' ? 0 : 1, version)
      machine.apply(request.txn({ success: [put, op.txn({ success: [range] })] }))
      machine.apply(request.txn({ success: [range, op.put({ key: 'k', lease: 404n as never })] }))
      t.equal(machine.store.revision - revision, version === '3.7.0' ? 0 : 1, `nested, ${version}`)
    }
  }
})

t.test('permissions to ranges stop the writes of their transaction from 3.7 on', async (t) => {
  for (const version of ['3.6.0', '3.7.0']) {
    const machine = await open()
    decide(machine, version)
    for (const name of ['root', 'bob']) machine.apply(account.addUser(name, 'hash'))
    for (const role of ['root', 'r']) machine.apply(account.addRole(role))
    machine.apply(account.grantRole('root', 'root'))
    machine.apply(account.grantRole('bob', 'r'))
    machine.apply(account.grant('r', 2, 'b'))
    machine.apply(account.enable())
    const bob = ['bob', machine.authStore.revision] as const
    const put = op.put({ key: 'b' })
    const range = op.range({ key: 'a' })
    const outcome = machine.apply(request.txn({ success: [range, put] }), 1, bob)
    t.equal(outcome.status, version === '3.7.0' ? errors.permissionDenied : errors.timeout, 'and nothing is shown')
    t.equal(machine.store.revision, version === '3.7.0' ? 1 : 2)
    machine.apply(request.txn({ success: [put], failure: [op.txn({ success: [range] })] }), 1, bob)
    t.equal(machine.store.revision, version === '3.7.0' ? 1 : 2, 'nested ranges always count')
  }
})

t.test('compactions and changes of alarms apply, whatever permissions their caller has by then', async (t) => {
  const machine = await open()
  for (const key of ['a', 'b', 'c']) machine.apply(request.put({ key }))
  for (const name of ['root', 'bob']) machine.apply(account.addUser(name, 'hash'))
  machine.apply(account.addRole('root'))
  machine.apply(account.grantRole('root', 'root'))
  machine.apply(account.enable())
  // Bob was root when he asked.
  const bob = ['bob', machine.authStore.revision - 1] as const
  t.equal(machine.apply(request.compact(3), 1, bob).status, undefined)
  t.equal(machine.store.compactRevision, 3)
  for (const action of [Action.ACTIVATE, Action.DEACTIVATE]) {
    t.equal(machine.apply(alarm(action, 5n, Type.NOSPACE), 1, bob).status, undefined)
    t.equal(machine.alarms.has(Type.NOSPACE), action === Action.ACTIVATE)
  }
})

t.test('activates, lists and deactivates alarms like etcd', async (t) => {
  const machine = await open()
  const rows: readonly (readonly [etcdserverpb.InternalRaftRequest, readonly string[]])[] = [
    [alarm(Action.GET, 0n, Type.NONE), []],
    [alarm(Action.ACTIVATE, 5n, Type.NONE), []],
    [alarm(Action.ACTIVATE, 5n, Type.NOSPACE), ['5/1']],
    [alarm(Action.ACTIVATE, 5n, Type.NOSPACE), ['5/1']],
    [alarm(Action.ACTIVATE, 0n, Type.CORRUPT), ['0/2']],
    [alarm(Action.ACTIVATE, 2n ** 64n - 1n, Type.NOSPACE), ['18446744073709551615/1']],
    // The member in a query is ignored.
    [alarm(Action.GET, 5n, Type.NONE), ['0/2', '18446744073709551615/1', '5/1']],
    [alarm(Action.GET, 0n, Type.NOSPACE), ['18446744073709551615/1', '5/1']],
    [alarm(Action.GET, 0n, Type.CORRUPT), ['0/2']],
    // Neither member 0 nor type NONE is a wildcard.
    [alarm(Action.DEACTIVATE, 0n, Type.NOSPACE), []],
    [alarm(Action.DEACTIVATE, 5n, Type.NONE), []],
    [alarm(Action.DEACTIVATE, 5n, Type.CORRUPT), []],
    [alarm(Action.DEACTIVATE, 5n, Type.NOSPACE), ['5/1']],
    [alarm(Action.DEACTIVATE, 5n, Type.NOSPACE), []],
    [alarm(17, 0n, Type.CORRUPT), []],
    [alarm(Action.GET, 0n, Type.NONE), ['0/2', '18446744073709551615/1']],
  ]
  for (const [request, expected] of rows) {
    const answer = plain(machine.apply(request)) as { revision: number; alarms: string[] }
    t.same(answer.alarms.sort(), expected)
    t.equal(answer.revision, 1)
  }
  t.equal(machine.apply(request.put({ key: 'k' })).status, errors.corrupt)
  machine.apply(alarm(Action.DEACTIVATE, 0n, Type.CORRUPT))
  t.equal(machine.apply(request.put({ key: 'k' })).status, errors.noSpace)
  machine.apply(alarm(Action.DEACTIVATE, 2n ** 64n - 1n, Type.NOSPACE))
  t.equal(machine.apply(request.put({ key: 'k' })).status, undefined)
})

t.test('alarms and their deactivation survive a restart', async (t) => {
  const backend = new MemoryBackend()
  const machine = await open({}, backend)
  machine.apply(alarm(Action.ACTIVATE, 5n, Type.NOSPACE))
  machine.apply(alarm(Action.ACTIVATE, 6n, Type.CORRUPT))
  await machine.commit()
  const again = await open({}, backend)
  t.same(
    again.alarms.list().map(({ memberId }) => memberId),
    [5n, 6n],
  )
  again.apply(alarm(Action.DEACTIVATE, 5n, Type.NOSPACE))
  await again.commit()
  t.same(
    (await open({}, backend)).alarms.list().map(({ memberId }) => memberId),
    [6n],
  )
})

t.test('beyond the quota a write is applied, and its response is "no space"', async (t) => {
  const machine = await open({ quotaBytes: 40 * 1024 })
  const big = 'x'.repeat(8 * 1024)
  let refusedAt: number | undefined
  for (let i = 0; i < 6 && refusedAt === undefined; i++) {
    const size = machine.store.allocatedBytes
    const outcome = machine.apply(request.put({ key: `k${i}`, value: big }))
    // The size before the write counts, as in etcd.
    t.equal(outcome.status, size + 256 + 2 + big.length < 40 * 1024 ? undefined : errors.noSpace, `at ${size} bytes`)
    if (outcome.status !== undefined) refusedAt = i
    t.equal(machine.store.revision, i + 2, 'written in any case')
  }
  t.ok(refusedAt !== undefined && refusedAt > 0, 'some fitted, then one did not')
  t.equal(machine.apply(request.grant(1n, 60)).status, errors.noSpace)
  t.ok(machine.lessor.has(1n as never), 'the lease is there')
  t.equal(machine.apply(request.delete({ key: 'k0' })).status, undefined, 'what costs nothing passes')
  t.equal(
    machine.apply(request.put({ key: 'q', ignoreValue: true })).status,
    errors.keyNotFound,
    'a refusal stays what it is',
  )
})

t.test('accepts lease ids and TTLs at their limits', async (t) => {
  const machine = await open()
  const rows = [
    [0n, 60, errors.leaseNotFound.message],
    [1n, 9_000_000_001, errors.leaseTtlTooLarge.message],
    [1n, 9_000_000_000, { revision: 1, id: 1n, ttl: 9_000_000_000 }],
    [1n, 60, errors.leaseExists.message],
    [1n, 9_000_000_001, errors.leaseTtlTooLarge.message],
    [-1n, 0, { revision: 1, id: -1n, ttl: MIN_TTL_SECONDS }],
    [-(2n ** 63n), -5, { revision: 1, id: -(2n ** 63n), ttl: MIN_TTL_SECONDS }],
    [2n ** 63n - 1n, 60, { revision: 1, id: 2n ** 63n - 1n, ttl: 60 }],
  ] as const
  for (const [id, ttl, expected] of rows) t.same(plain(machine.apply(request.grant(id, ttl))), expected)
  t.equal(machine.apply(request.put({ key: 'k', lease: -(2n ** 63n) as never })).status, undefined)
})

t.test('stores and resets lease checkpoints, and ignores them for unknown leases', async (t) => {
  const backend = new MemoryBackend()
  const machine = await open({ checkpointIntervalMs: 300_000 }, backend)
  machine.apply(request.grant(1n, 1000))
  const checkpoint = (id: bigint, remainingTtl: number) => {
    const made = new etcdserverpb.InternalRaftRequest()
    made.leaseCheckpoint = new etcdserverpb.LeaseCheckpointRequest()
    made.leaseCheckpoint.checkpoints = [make(etcdserverpb.LeaseCheckpoint, { id: id as never, remainingTtl })]
    return made
  }
  const ttlAfterRestart = async () => {
    await machine.commit()
    const { lessor } = await open({ checkpointIntervalMs: 300_000 }, backend)
    lessor.promote(0, 0)
    const left = lessor.timeToLive(1n as never, 0)
    return left.kind === 'ok' ? [left.ttlSeconds, left.grantedTtlSeconds] : undefined
  }
  t.equal(machine.apply(checkpoint(1n, 400)).status, undefined)
  t.same(await ttlAfterRestart(), [400, 1000])
  t.equal(machine.apply(checkpoint(2n, 400)).status, undefined)
  machine.apply(checkpoint(1n, 0))
  t.same(await ttlAfterRestart(), [1000, 1000])
})

t.test('compaction returns errors and the header', async (t) => {
  const machine = await open()
  for (const value of ['a', 'b', 'c']) machine.apply(request.put({ key: 'k', value }))
  const rows = [
    [-1, errors.compacted.message],
    [5, errors.futureRevision.message],
    [0, { revision: 4 }],
    [0, errors.compacted.message],
    [3, { revision: 4 }],
    [2, errors.compacted.message],
    [3, errors.compacted.message],
    [4, { revision: 4 }],
  ] as const
  for (const [revision, expected] of rows) {
    const outcome = machine.apply(request.compact(revision))
    t.same(plain(outcome), expected)
    t.ok(
      outcome.swept instanceof Promise || expected === errors.futureRevision.message,
      'whoever asks may wait for the sweep',
    )
  }
})

t.test('reads in the log, and requests of unsupported parts, change nothing and have no response', async (t) => {
  const machine = await open()
  const others: etcdserverpb.InternalRaftRequest[] = [
    request.range({ key: 'k' }),
    new etcdserverpb.InternalRaftRequest(),
  ]
  const version = new etcdserverpb.InternalRaftRequest()
  version.downgradeVersionTest = Object.assign(new membershippb.DowngradeInfoSetRequest(), {})
  for (const one of [...others, version])
    t.same(machine.apply(one), { response: undefined, status: undefined, swept: undefined })
  await machine.commit()
  t.same(await dump(machine.backend), [
    'meta ' + hexText('consistent_index') + ' 0000000000000003',
    'meta ' + hexText('term') + ' 0000000000000001',
  ])
})

const hexText = (text: string): string => Buffer.from(text).toString('hex')

t.test('the id of a request may be outside its header; without any id no result is reported', async (t) => {
  const machine = await open()
  const put = request.put({ key: 'k' })
  put.id = 77n
  machine.applyBytes(etcdserverpb.InternalRaftRequestCodec.encode(put))
  t.ok(machine.results.has(77n))
  put.id = 0n
  machine.applyBytes(etcdserverpb.InternalRaftRequestCodec.encode(put))
  t.same([...machine.results.keys()], [77n])
  t.equal(machine.store.revision, 3)
})

t.test('applies entries exactly once; a gap stops the process', async (t) => {
  const machine = await open()
  const put = etcdserverpb.InternalRaftRequestCodec.encode(request.put({ key: 'k' }))
  machine.machine.applyAll([entry(1, put), entry(2, put)])
  machine.machine.applyAll([entry(1, put), entry(2, put), entry(3, put)])
  machine.machine.applyAll([entry(2, put)])
  t.equal(machine.store.revision, 4)
  t.same(machine.machine.applied, { index: 3, term: 1 })
  t.throws(() => machine.machine.applyAll([entry(5, put)]), /entry 5 does not follow applied index 3/)
  throws(t, () => machine.machine.applyAll([entry(4, Buffer.from([0xff]))]), { name: 'MalformedMessage' })
})

t.test('an empty entry starts a term', async (t) => {
  const machine = await open()
  machine.machine.applyAll([entry(1, new Uint8Array(0), 4)])
  t.same(machine.terms, [4])
  t.same(machine.machine.applied, { index: 1, term: 4 })
  await machine.commit()
  t.same(
    readAppliedPoint((key) => machine.backend.get('meta', key)),
    { index: 1, term: 4 },
  )
})

t.test('an entry type that etcd never logs stops the process', async (t) => {
  const machine = await open()
  const odd = entry(1, new Uint8Array(0))
  odd.type = raftpb.EntryType.EntryConfChangeV2
  t.throws(() => machine.machine.applyAll([odd]), /entry 1 has type 2/)
})

t.test('writes the applied index in the same batch as the effects that it covers', async (t) => {
  const backend = new MemoryBackend()
  const machine = await open({}, backend)
  t.same(
    readAppliedPoint((key) => backend.get('meta', key)),
    undefined,
  )
  t.same(await machine.commit(), [], 'nothing is applied: no index')
  machine.apply(request.grant(1n, 60))
  machine.apply(request.put({ key: 'k', lease: 1n as never }))
  machine.apply(alarm(Action.ACTIVATE, 5n, Type.CORRUPT), 3)
  const rows = await machine.commit()
  t.equal(backend.batches.length, 2)
  t.same(rows.map(({ bucket, key }) => (bucket === 'meta' ? Buffer.from(key).toString() : bucket)).sort(), [
    'alarm',
    'consistent_index',
    'key',
    'lease',
    'term',
  ])
  t.same(
    readAppliedPoint((key) => backend.get('meta', key)),
    { index: 3, term: 3 },
  )
  t.equal(machine.rows.bytes, 0)
})

t.test('changes of one row between two commits leave the last state', async (t) => {
  const backend = new MemoryBackend()
  const machine = await open({}, backend)
  machine.apply(request.grant(1n, 60))
  machine.apply(request.revoke(1n))
  machine.apply(request.grant(1n, 70))
  machine.apply(alarm(Action.ACTIVATE, 5n, Type.NOSPACE))
  machine.apply(alarm(Action.DEACTIVATE, 5n, Type.NOSPACE))
  await machine.commit()
  const lines = await dump(backend)
  t.equal(lines.filter((line) => line.startsWith('alarm')).length, 0)
  t.equal(lines.filter((line) => line.startsWith('lease')).length, 1)
})
