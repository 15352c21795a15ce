import t from 'tap'
import { type Key, type LeaseId, NO_LEASE } from '../../base/index.js'
import { op, request, txnRequest } from '#support/core/apply.js'
import { finish } from '../../core/mvcc/index.js'
import { MemoryBackend, openStore } from '#support/core/mvcc.js'
import { type Caller, type FileHandle, type LogFields, silentLogger } from '../../env/index.js'
import { HandClock } from '#support/env.js'
import { etcdserverpb as pb } from '../../proto/index.js'
import { MetricsRegistry } from '../../telemetry/metrics/index.js'
import { CLIENTS_MAX } from './client-limits.js'
import { CHECK_EVERY_MS, Limits } from './limits.js'

async function open(text: string) {
  const file: { text: string | undefined } = { text }
  const handle = { read: async () => Buffer.from(file.text!), close: async () => undefined } as unknown as FileHandle
  const fs = { open: () => (file.text === undefined ? Promise.reject(new Error('ENOENT')) : Promise.resolve(handle)) }
  const lines: [string, LogFields | undefined][] = []
  const log = (message: string, fields?: LogFields): void => void lines.push([message, fields])
  const [clock, metrics, store] = [
    new HandClock(),
    new MetricsRegistry(new Map()),
    await openStore(new MemoryBackend()),
  ]
  const read = await Limits.read('limits.yaml', {
    fs,
    clock,
    metrics,
    logger: { ...silentLogger, warn: log, error: log },
  })
  if (!read.ok) throw new Error(read.error)
  const limits = read.value
  limits.open(store)
  const refusalOf = (fields: Partial<pb.InternalRaftRequest>): string | undefined => {
    const check = limits.admit(Object.assign(new pb.InternalRaftRequest(), fields))
    return check && finish(check)?.message
  }
  /** Writes the key unless it is refused. */
  const put = (key: string, value = '', lease = NO_LEASE): string | undefined => {
    const refusal = refusalOf({ put: op.put({ key, value, lease }).requestPut })
    const txn = store.beginWrite()
    if (refusal === undefined) txn.put(key as Key, Buffer.from(value), lease)
    txn.end()
    return refusal
  }
  const call = (user: string, method = 'Put', body: unknown = undefined, address = '10.0.0.1'): boolean => {
    const caller: Caller = user === '' ? { kind: 'anonymous' } : { kind: 'user', name: user, authRevision: 1 }
    const from = { metadata: { get: () => 'agent' }, peer: `${address}:1`, deadlineMs: undefined }
    return limits.limiter({ service: '', method, kind: 'unary' }, body, from, caller) === undefined
  }
  const passed = (count: number, ...args: Parameters<typeof call>): number =>
    Array.from({ length: count }).filter(() => call(...args)).length
  const seconds = async (count: number): Promise<void> => {
    for (let i = 0; i < count; i++) {
      clock.tick(CHECK_EVERY_MS)
      await clock.turn()
    }
  }
  return { file, lines, clock, metrics, store, refusalOf, put, call, passed, seconds }
}

t.test('a full prefix refuses growth only, and names the rule', async (t) => {
  const { store, put, refusalOf } = await open(`
    outer: { prefix: /a/, bytes: { hard: 400 } }
    inner: { prefix: /a/b/, keys: { hard: 2 } }`)
  const [KEYS, BYTES] = ['limit "inner" exceeded: at most 2 keys', 'limit "outer" exceeded: at most 400 bytes'].map(
    (text) => `etcdserver: ${text}`,
  )
  t.same(
    [put('/a/b/1'), put('/a/b/2'), put('/a/b/3'), put('/a/c'), put('/b')],
    [undefined, undefined, KEYS, undefined, undefined],
  )
  t.equal(put('/a/b/1', 'x'.repeat(400)), BYTES, 'an outer rule counts too')
  let length = 400
  while (put('/a/b/1', 'x'.repeat(length)) !== undefined) length--
  t.equal(store.meterOf('/a/' as Key)!.bytes, 400, 'the limit is exact')
  const updates = Array.from({ length: 300 }, () => put('/a/b/1', 'y'.repeat(length)))
  t.same(new Set(updates), new Set([undefined]), 'an equal size passes while revisions grow')
  t.equal(put('/a/b/1', 'y'.repeat(length), 5n as LeaseId), BYTES)
  t.equal(refusalOf({ put: op.put({ key: '/a/b/1', ignoreValue: true }).requestPut }), undefined)
  t.equal(refusalOf(request.delete({ key: '/a/b/1' })), undefined)
  t.equal(put('/a/b/1'), undefined)

  const txn = store.beginWrite()
  txn.deleteKey('/a/b/2' as Key)
  txn.end()
  const [three, four] = [op.put({ key: '/a/b/3' }), op.put({ key: '/a/b/4' })]
  t.equal(refusalOf({ txn: txnRequest({ success: [three], failure: [three] }) }), undefined, 'a key counts once')
  t.equal(refusalOf({ txn: txnRequest({ success: [three, op.txn({ failure: [four] })] }) }), KEYS)
})

t.test('a rate refuses the one client, and never a deletion or a renewal', async (t) => {
  const { clock, call, passed } = await open(`
    each: { user: '*', requests-per-second: { hard: 10 } }
    lab: { address: 10.9.*, user: lab, requests-per-second: { hard: 2 } }`)
  t.same(
    [passed(50, 'a'), passed(50, 'a', 'Range', undefined, '10.0.0.2'), passed(50, 'b'), passed(50, '')],
    [10, 0, 10, 50],
  )
  clock.tick(500)
  t.equal(passed(50, 'a'), 5)
  t.ok(
    ['DeleteRange', 'LeaseRevoke', 'LeaseKeepAlive', 'Unlock', 'Compact', 'Activity'].every((method) =>
      call('a', method),
    ),
  )
  const remove = op.delete({ key: 'k' })
  t.ok(call('a', 'Txn', txnRequest({ success: [remove], failure: [op.range({ key: 'k' })] })))
  t.notOk(call('a', 'Txn', txnRequest({ success: [remove, op.put({ key: 'l' })] })))
  t.same([passed(50, 'lab', 'Put', undefined, '10.9.0.1'), passed(50, 'lab')], [2, 8], 'a refusal takes no token')
  clock.tick(60_000)
  t.equal(passed(50, 'a'), 10, 'an idle client saves up one second')
})

t.test('beyond the number of clients, new ones share a bucket until idle ones are forgotten', async (t) => {
  const { call, seconds } = await open('each: { user: "*", requests-per-second: { hard: 3 } }')
  const newcomers = (name: string, count: number): number =>
    Array.from({ length: count }).filter((_, i) => call(name + i)).length
  t.equal(newcomers('a', CLIENTS_MAX + 100), CLIENTS_MAX + 3)
  await seconds(2)
  t.equal(newcomers('b', 100), 100)
})

t.test('warns once a minute for each level, and has metrics without prefixes', async (t) => {
  const { lines, metrics, put, passed, seconds } = await open(`
    k: { prefix: /secret/, keys: { soft: 1, hard: 2 } }
    r: { user: '*', requests-per-second: { soft: 5 } }`)
  for (const key of ['/secret/1', '/secret/2']) put(key)
  t.equal(passed(20, 'a'), 20)
  await seconds(5)
  put('/secret/3')
  await seconds(5)
  t.same(lines, [
    ['a soft limit is exceeded', { rule: 'k', resource: 'keys', used: 2, limit: 1 }],
    ['a soft limit is exceeded', { rule: 'r', resource: 'requests-per-second', used: 20, limit: 5, client: 'user=a' }],
    ['a hard limit refuses requests', { rule: 'k', resource: 'keys', used: 2, limit: 2, refused: 1 }],
  ])
  await seconds(55)
  t.equal(lines.length, 4)
  const text = metrics.render()
  for (const line of [
    'used{resource="keys",rule="k"} 2',
    'hard{resource="keys",rule="k"} 2',
    'refused_total{resource="keys",rule="k"} 1',
  ])
    t.match(text, `quorate_limit_${line}\n`)
  t.notMatch(text, /secret|Inf/)
})

t.test('reloads a steady file, and keeps the rules while it is wrong or missing', async (t) => {
  const FULL = 'old: { prefix: /, keys: { hard: 0 } }'
  const { file, lines, metrics, put, seconds } = await open(FULL)
  file.text = ''
  await seconds(1)
  file.text = FULL
  t.ok(put('/a'), 'a file that an editor has just emptied does not count')
  for (const text of ['old: {', undefined]) {
    file.text = text
    await seconds(5)
    t.ok(put('/a'))
    t.match(metrics.render(), 'quorate_limits_file_valid 0')
  }
  t.equal(lines.filter(([message]) => message.startsWith('failed to reload')).length, 2)
  file.text = 'new: { prefix: /b, keys: { hard: 0 } }'
  await seconds(2)
  t.same([put('/a'), put('/b')], [undefined, 'etcdserver: limit "new" exceeded: at most 0 keys'])
  t.match(metrics.render(), 'quorate_limits_file_valid 1')
  t.notMatch(metrics.render(), 'rule="old"')
})
