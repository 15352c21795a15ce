import t from 'tap'
import { type Key, type LeaseId, NO_LEASE } from '../../base/index.ts'
import { op, request, txnRequest } from '#support/core/apply.ts'
import { runStepsToEnd } from '../../core/mvcc/index.ts'
import { MemoryBackend, openStore } from '#support/core/mvcc.ts'
import { type Caller, type LogFields, silentLogger } from '../../env/index.ts'
import { HandClock } from '#support/env.ts'
import { compressed, inCbor } from '#support/kubernetes.ts'
import { containing, matches } from '#support/match.ts'
import { errors, etcdserverpb as pb } from '../../proto/index.ts'
import { MetricsRegistry } from '../../telemetry/metrics/index.ts'
import { CLIENTS_MAX } from './client-limits.ts'
import { DECOMPRESSED_BYTES_MAX } from './kubernetes-writes.ts'
import { REACHED_MS } from './limit.ts'
import { CHECK_EVERY_MS, Limits } from './limits.ts'
import { GRANTS_PER_SHARE, ALLOWANCE_SHARE_PER_KEY, SETTLE_MS, ALLOWANCE_SHARE_MIN } from './prefix-allowance.ts'
import { KEY_WRITES_MAX } from './write-rate.ts'

async function open(text: string) {
  const file: { text: string | undefined } = { text }
  const fs = {
    readOperatorFile: async () =>
      file.text === undefined ? Promise.reject(new Error('ENOENT')) : Buffer.from(file.text),
  }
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
  const waits = new Map<string, string>()
  limits.open(store, { waits: (task, why) => void (why === undefined ? waits.delete(task) : waits.set(task, why)) })
  const caller = { isPermitted: true }
  const refusalOf = (fields: Partial<pb.InternalRaftRequest>): string | undefined => {
    const check = limits.admit(Object.assign(new pb.InternalRaftRequest(), fields), function* () {
      yield
      return caller.isPermitted ? undefined : errors.permissionDenied
    })
    return check && runStepsToEnd(check)?.message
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
    const who: Caller = user === '' ? { kind: 'anonymous' } : { kind: 'user', name: user, authRevision: 1 }
    const from = { metadata: { get: () => 'agent' }, peer: `${address}:1`, deadlineMs: undefined }
    return limits.limiter({ service: '', method, kind: 'unary' }, body, from, who) === undefined
  }
  const passed = (count: number, ...args: Parameters<typeof call>): number =>
    Array.from({ length: count }).filter(() => call(...args)).length
  const seconds = async (count: number): Promise<void> => {
    for (let i = 0; i < count; i++) {
      clock.tick(CHECK_EVERY_MS)
      await clock.turn()
    }
  }
  /** Writes without a check, as through another member. */
  const force = (key: string, value: string | undefined): void => {
    const txn = store.beginWrite()
    if (value === undefined) txn.deleteKey(key as Key)
    else txn.put(key as Key, Buffer.from(value), NO_LEASE)
    txn.end()
  }
  return { limits, waits, caller, force, file, lines, clock, metrics, store, refusalOf, put, call, passed, seconds }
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
    ['a soft limit is exceeded', { rule: 'k', resource: 'keys', used: 2, limit: 1, event: 'setting' }],
    [
      'a soft limit is exceeded',
      { rule: 'r', resource: 'requests-per-second', used: 20, limit: 5, client: 'user=a', event: 'setting' },
    ],
    ['a hard limit refuses requests', { rule: 'k', resource: 'keys', used: 2, limit: 2, refused: 1, event: 'setting' }],
  ])
  await seconds(55)
  t.equal(lines.length, 4)
  const text = metrics.render()
  for (const line of [
    'quorate_limit_used{resource="keys",rule="k"} 2',
    'quorate_limit_soft{resource="keys",rule="k"} 1',
    'quorate_limit_hard{resource="keys",rule="k"} 2',
    'quorate_limit_reached{resource="keys",rule="k"} 1',
    'quorate_limit_refused_total{resource="keys",rule="k"} 1',
  ])
    t.match(text, containing(`${line}\n`))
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
    t.match(metrics.render(), /quorate_limits_file_valid 0\n/)
  }
  t.equal(lines.filter(([message]) => message.startsWith('failed to reload')).length, 2)
  file.text = 'new: { prefix: /b, keys: { hard: 0 } }'
  await seconds(2)
  t.same([put('/a'), put('/b')], [undefined, 'etcdserver: limit "new" exceeded: at most 0 keys'])
  t.match(metrics.render(), /quorate_limits_file_valid 1\n/)
  t.notMatch(metrics.render(), 'rule="old"')
})

t.test('a prefix with a * and a network limit what they mean', async (t) => {
  const { put, passed } = await open(`
    star: { prefix: /events/*, keys: { hard: 0 } }
    v4: { address: 127.0.0.0/8, requests-per-second: { hard: 1 } }
    v6: { address: 'fd00::/8', requests-per-second: { hard: 2 } }`)
  matches(t, [put('/events/a'), put('/eventsa')], [/limit "star"/, undefined])
  const from = (address: string): number => passed(9, '', 'Put', undefined, address)
  t.same(['127.0.0.1', '127.1.1.1', '[fd12::1]', '10.0.0.1', '[::1]'].map(from), [1, 1, 2, 9, 9])
})

t.test('warns of rules that match nothing', async (t) => {
  const { lines, put, call, seconds } = await open(`
    host: { address: localhost, requests-per-second: { hard: 1 } }
    slash: { prefix: events/, keys: { hard: 5 } }
    used: { prefix: /events/, keys: { hard: 5 } }
    all: { address: '*', requests-per-second: { hard: 5 } }`)
  put('/events/a')
  call('')
  await seconds(90)
  matches(t, lines, [
    [/may match nothing/, { rule: 'host', cause: /host names/ }],
    [/has matched nothing/, { rule: 'slash', cause: /no key has its prefix/ }],
    [/has matched nothing/, { rule: 'host', cause: /no such client/ }],
  ])
  t.equal(lines.length, 3)
})

t.test('a limit counts as reached from its refusal until its remedy', async (t) => {
  const { waits, metrics, put, force, passed, seconds } = await open(`
    size: { prefix: /a/, bytes: { hard: 100 } }
    closed: { prefix: /b/, keys: { hard: 0 } }
    rate: { user: u, requests-per-second: { hard: 1 } }`)
  const reached = (): string[] => String(metrics.render()).match(/(?<=_reached.*rule=")\w+(?="\} 1)/g) ?? []
  put('/a/1', 'x'.repeat(70))
  await seconds(1)
  t.same([[...waits], reached()], [[], []])
  put('/a/2', 'x'.repeat(70))
  passed(2, 'u')
  await seconds(5)
  matches(t, Object.fromEntries(waits), {
    'accept more data': /^limit "size" of 100 bytes is reached; delete keys/,
    'accept more requests': /^limit "rate" of 1 requests per second is reached/,
  })
  t.same(reached().sort(), ['rate', 'size'])
  force('/a/1', undefined)
  await seconds(1)
  t.same(reached(), ['rate'])
  await seconds(REACHED_MS / 1000)
  t.same([[...waits], reached()], [[], []])
  force('/a/1', 'x'.repeat(200))
  await seconds(1)
  t.same(reached(), ['size'], 'also without a refusal')
})

/** Values of `bytes` more than an empty object, as the API server stores them. */
const FORMS = {
  protobuf: (bytes: number, isDeleting = false): string => {
    // The text must be ASCII, so the padding is a run of unknown fields whose lengths take one byte.
    const metadata = `\n\x01a${isDeleting ? '\x4a\x02\x08\x01' : ''}`
    const raw = `\n${String.fromCharCode(metadata.length)}${metadata}`
    const field = (length: number): string => `\x7a${String.fromCharCode(length)}${'x'.repeat(length)}`
    const padding = field(98).repeat(Math.floor(bytes / 100)) + field(bytes % 100)
    return `k8s\0\n\x09\n\x02v1\x12\x03Pod\x12${String.fromCharCode(raw.length)}${raw}${padding}`
  },
  json: (bytes: number, isDeleting = false): string => {
    const metadata = { name: 'a', ...(isDeleting && { deletionTimestamp: '2030-01-01T00:00:00Z' }) }
    return JSON.stringify({ apiVersion: 'a/v1', kind: 'A', metadata, spec: 'x'.repeat(bytes) })
  },
  encrypted: (bytes: number, isDeleting = false): string =>
    `k8s:enc:aescbc:v1:key:${'x'.repeat(bytes + (isDeleting ? 16 : 0))}`,
}
const [POD, NAMESPACE, CLAIM] = ['/r/pods/n/p', '/r/namespaces/n', '/r/persistentvolumeclaims/n/c']
const LEASES = [
  '/r/leases/kube-system/scheduler',
  '/r/leases/kube-node-lease/n',
  '/r/leases/a/b',
  '/r/masterleases/::1',
]

for (const [form, value] of Object.entries(FORMS)) {
  /** Opens limits that are far exceeded, with `count` objects for a flood. */
  const openFull = async (limit: string, count: number, kind = 'configmaps') => {
    const world = await open(`all: { prefix: '', ${limit} }`)
    const flooded = Array.from({ length: count }, (_, i) => `/r/${kind}/n/${i}`)
    for (const key of [POD, NAMESPACE, CLAIM, ...LEASES, ...flooded]) world.force(key, value(0))
    world.force('/r/large', 'x'.repeat(2_000_000))
    await world.seconds(1)
    const refusedOfKubernetes = (): string[] =>
      [
        ...[POD, NAMESPACE, CLAIM].map((key) => [key, value(0, true)] as const),
        [NAMESPACE, value(1500, true)] as const,
        ...LEASES.map((key) => [key, value(16)] as const),
        ['/r/masterleases/10.0.0.2', value(0)] as const,
        ['/r/leases/kube-system/apiserver-2', value(0)] as const,
        ['compact_rev_key', '9'] as const,
        ['compact_rev_key', '10'] as const,
      ].flatMap(([key, text]) => (world.put(key, text) === undefined ? [] : key))
    return { ...world, flooded, refusedOfKubernetes }
  }

  t.test(`${form}: at a hard limit Kubernetes deletes and renews, and creates nothing else`, async (t) => {
    for (const limit of ['bytes', 'keys', 'writes-per-second']) {
      const { put, refusedOfKubernetes } = await openFull(`${limit}: { hard: 0 }`, 0)
      t.same(refusedOfKubernetes(), [], limit)
      const created = ['/r/events/n/e', '/r/pods/n/q', '/r/leases/n/l'].map((key) => put(key, value(0, true)))
      matches(t, created, [/limit "all"/, /limit "all"/, /limit "all"/], limit)
      if (limit !== 'keys') t.match(put(POD, 'x'.repeat(200)), /limit "all"/, 'a value of another client')
    }
  })

  t.test(`${form}: a flood that grows keys in steps ends, and leaves room for deletions`, async (t) => {
    for (const [count, step] of [
      [1, 100],
      [300, 100],
      [300, 3000],
    ] as const) {
      const { store, put, seconds, flooded, refusedOfKubernetes } = await openFull('bytes: { hard: 1000 }', count)
      const used = (): number => store.meterOf('' as Key)!.bytes
      const before = used()
      const sizes = flooded.map(() => 0)
      let rounds = 0
      for (let last = 0; used() > last && rounds < 500; rounds++) {
        last = used()
        for (const [i, key] of flooded.entries()) if (put(key, value(sizes[i]! + step)) === undefined) sizes[i]! += step
        await seconds(SETTLE_MS / 1000 + 1)
      }
      const grown = used() - before
      t.ok(
        rounds < 500 && grown <= Math.min(count * ALLOWANCE_SHARE_PER_KEY, ALLOWANCE_SHARE_MIN.bytes + 8 * count),
        `${grown} bytes`,
      )
      t.equal(put(flooded[0]!, value(sizes[0]!, true)), undefined, 'a flooded object can be deleted')
      t.same(refusedOfKubernetes(), [])
    }
  })

  t.test(`${form}: a flood of updates is held to the rate`, async (t) => {
    const { put, seconds, flooded, refusedOfKubernetes } = await openFull(
      'writes-per-second: { hard: 20 }',
      500,
      'jobs',
    )
    const written = (keys: readonly string[]): number => keys.filter((key) => put(key, value(0)) === undefined).length
    t.equal(written(flooded.map((key) => `${key}-new`)), 20)
    t.same(refusedOfKubernetes(), [])
    await seconds(1)
    t.equal(written(flooded), form === 'encrypted' ? 40 : 20)
    t.equal(put(POD, value(0, true)), undefined)
    t.equal(written(flooded.map(() => LEASES[2]!)), KEY_WRITES_MAX, 'so is a loop on one lease')
    t.equal(written([LEASES[0]!]), 1)
  })
}

t.test('compressed objects are read within a budget; beyond it, and in CBOR, they count as encrypted', async (t) => {
  const { clock, force, refusalOf, seconds } = await open('all: { prefix: /r/, writes-per-second: { hard: 0 } }')
  const keys = Array.from({ length: 30 }, (_, i) => `/r/a.example/widgets/n/${i}`)
  for (const key of [NAMESPACE, ...keys]) force(key, '')
  const passes = (key: string, value: Uint8Array): boolean =>
    refusalOf({ put: Object.assign(new pb.PutRequest(), { key: Buffer.from(key), value }) }) === undefined
  const passed = (value: Uint8Array): number => keys.filter((key) => passes(key, value)).length
  const large = compressed(FORMS.json(DECOMPRESSED_BYTES_MAX / 4 - 1000, true))
  for (const [name, value, count] of [
    ['deletions', compressed(FORMS.json(2000, true)), keys.length],
    ['in protobuf', compressed(FORMS.protobuf(2000, true)), keys.length],
    ['updates', compressed(FORMS.json(2000)), 0],
    ['four are read, the others share the second rate', large, 4 + KEY_WRITES_MAX],
    ['too large to be read', compressed(FORMS.json(DECOMPRESSED_BYTES_MAX)), KEY_WRITES_MAX],
    ['a corrupt frame', compressed(FORMS.json(2000)).subarray(0, -1), KEY_WRITES_MAX],
    ['CBOR', inCbor(''), KEY_WRITES_MAX],
  ] as const) {
    await seconds(1)
    t.equal(passed(value), count, name)
  }
  passed(large)
  t.ok(passes(NAMESPACE, large), 'a flood does not stop the deletion of a namespace')
  clock.tick(32)
  t.equal(passed(large), 1, 'the budget returns with time')
})

t.test('the reserve comes back, however long a limit is exceeded', async (t) => {
  const { put, force, seconds } = await open('all: { prefix: /r/, bytes: { hard: 1 } }')
  const value = FORMS.encrypted
  force(LEASES[0]!, value(0))
  const renewals = Array.from({ length: 10_000 }, (_, i) => put(LEASES[0]!, value(16 * (i % 2))))
  t.same(new Set(renewals), new Set([undefined]), 'a lease whose size varies')
  const pods = Array.from({ length: 2 * GRANTS_PER_SHARE + 100 }, (_, i) => POD + i)
  for (const key of pods) force(key, value(0))
  const refused = pods.filter((key) => put(key, value(0, true)) !== undefined)
  t.equal(refused.length, 101, 'the number of grants is bounded')
  t.equal(put(LEASES[0]!, value(32)), undefined)
  for (const key of pods.slice(0, -refused.length)) force(key, undefined)
  await seconds(30)
  t.same(new Set(refused.map((key) => put(key, value(1000, true)))), new Set([undefined]))
})

t.test('a write rate counts each put that passes, and no deletion', async (t) => {
  const { caller, metrics, put, refusalOf, seconds } = await open(`
    rate: { prefix: /a/, writes-per-second: { hard: 5 } }
    full: { prefix: /a/full/, keys: { hard: 0 } }`)
  const written = (key: string): number => Array.from({ length: 10 }).filter(() => put(key) === undefined).length
  caller.isPermitted = false
  written('/a/denied')
  caller.isPermitted = true
  t.same(['/a/full/k', '/a/k', '/b/k'].map(written), [0, 5, 10])
  t.equal(put('/a/k'), 'etcdserver: limit "rate" exceeded: at most 5 writes per second')
  t.equal(refusalOf({ txn: txnRequest({ success: [op.delete({ key: '/a/k' })] }) }), undefined)
  await seconds(1)
  t.match(metrics.render(), containing('quorate_limit_used{resource="writes-per-second",rule="rate"} 21\n'))
  const large = { txn: txnRequest({ success: Array.from({ length: 12 }, (_, i) => op.put({ key: `/a/${i}` })) }) }
  t.equal(refusalOf(large), undefined, 'a transaction above the rate passes')
  await seconds(1)
  t.equal(written('/a/k'), 0, 'and is paid for afterwards')
  await seconds(1)
  t.equal(written('/a/k'), 3)
})

t.test('where a limit would refuse, a denial comes first and is not counted', async (t) => {
  const { caller, put, metrics, seconds } = await open(`
    size: { prefix: /a/, bytes: { hard: 100 } }
    rate: { prefix: /b/, writes-per-second: { hard: 1 } }`)
  put('/b/k')
  caller.isPermitted = false
  const { message } = errors.permissionDenied
  t.same([put('/a/k', 'x'.repeat(100)), put('/b/k')], [message, message])
  await seconds(1)
  t.notMatch(metrics.render(), /^quorate_limit_(reached|refused_total).* [1-9]/m)
  t.equal(put('/b/k'), undefined, 'within the limits the log decides')
})

t.test('lists exceeded limits and a wrong file as problems, without the prefix', async (t) => {
  const { limits, put, file, clock } = await open('a: { prefix: /secret/, keys: { soft: 1, hard: 3 } }')
  const namesAfter = async (key: string): Promise<string[]> => {
    put(`/secret/${key}`)
    for (let i = 0; i < 3; i++) await clock.advance(CHECK_EVERY_MS)
    return limits.problems.map(({ name }) => name)
  }
  t.same(await namesAfter('1'), [])
  t.same(await namesAfter('2'), ['soft-limit-exceeded'])
  file.text = '/secret/ {'
  t.same(await namesAfter('3'), ['limits-file-invalid', 'limit-reached'])
  t.notMatch(JSON.stringify(limits.problems), /secret/)
})
