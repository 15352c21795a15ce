// Gives each argument of each public call odd values, and those that users of Redis, Redlock and Deno KV write by
// habit. A value that the argument can mean is accepted. Any other gives a clear error before it is sent.
import { inspect } from 'node:util'
import t from 'tap'
import { seededRandom, seedsToRun } from '#support/base.ts'
import { matches, rejects } from '#support/match.ts'
import { type EtcdClient, EtcdError, connect, startEtcd } from '#src/index.ts'

const [BYTES, NAMED, ONE] = [Buffer.from('text'), { toString: () => 'text' }, ['text']]
const NOTHING = (): undefined => undefined
const ODD: readonly unknown[] = [
  ...[undefined, null, true, false, 0, 7, -1, 1.5, NaN, Infinity, 1e300, 7n, 2n ** 70n, Symbol('odd'), NOTHING],
  ...['text', 'constructor', 'EX', BYTES, NAMED, ONE, [], ['a', 'b'], ['users', 7], [undefined], [{}], {}],
  ...[Object.create(null), new Map(), Promise.resolve('text'), { id: 7 }, { aborted: false }],
]

/** A usual value of an argument, and the test for the odd values that it may accept. */
type Kind = readonly [usual: unknown, canMean: (value: unknown) => boolean]
const isText = (value: unknown): boolean => typeof value === 'string'
const isData = (value: unknown): boolean => isText(value) || value === BYTES
const among =
  (...values: unknown[]) =>
  (value: unknown) =>
    values.includes(value)

const DATA: Kind = ['key', isData]
const TEXT: Kind = ['someone', isText]
const OPTIONAL_TEXT: Kind = ['someone', (value) => value === undefined || isText(value)]
const NAME: Kind = [
  'job',
  (value) => isData(value) || Number.isFinite(value) || typeof value === 'bigint' || among(NAMED, ONE)(value),
]
const WORK: Kind = [NOTHING, among(NOTHING)]
const ID: Kind = [7n, among(7n)]
const MEMBER: Kind = [7n, among(7n, 0, 7, -1)]
const WHOLE: Kind = [60, among(0, 7, -1)]
const URLS: Kind = [[], (value) => value instanceof Map || (Array.isArray(value) && value.every(isText))]
const ACCESS: Kind = ['read', among()]
const JSON_VALUE: Kind = [1, (value) => !['undefined', 'function', 'symbol', 'bigint'].includes(typeof value)]
/** Calls are passed to `map` and `forEach`, so they ignore an index or a key, and objects without known options. */
const OPTIONS: Kind = [undefined, (value) => !['boolean', 'symbol', 'function'].includes(typeof value)]
const PUT_OPTIONS: Kind = [
  undefined,
  (value) => OPTIONS[1](value) && value !== 'EX' && !(typeof value === 'number' && value > 0),
]

const CALLS: Readonly<Record<string, readonly Kind[]>> = {
  ...Object.fromEntries(
    'get getJson getPrefix getAll scan count delete deletePrefix deleteAll watch watchPrefix watchAll follow'
      .split(' ')
      .map((name) => [name, [DATA, OPTIONS]]),
  ),
  ...Object.fromEntries(['lock', 'tryLock', 'leader'].map((name) => [name, [NAME, OPTIONS]])),
  put: [DATA, DATA, PUT_OPTIONS],
  putJson: [DATA, JSON_VALUE, PUT_OPTIONS],
  txn: [[{ then: [] }, (value) => value === undefined || (typeof value === 'object' && !Array.isArray(value))]],
  atomically: [WORK, OPTIONS],
  lease: [WHOLE, OPTIONS],
  leases: [OPTIONS],
  leaseStatus: [ID, OPTIONS],
  revokeLease: [ID, OPTIONS],
  elect: [NAME, DATA, OPTIONS],
  lead: [NAME, WORK, OPTIONS],
  observe: [['led', NAME[1]], OPTIONS],
  namespace: [DATA],
  compact: [[1, among(0, 7)], OPTIONS],
  ...Object.fromEntries(['disable', 'enable', 'isEnabled', 'users'].map((name) => [`auth.${name}`, [OPTIONS]])),
  ...Object.fromEntries(
    ['removeUser', 'addRole', 'removeRole', 'permissions'].map((name) => [`auth.${name}`, [TEXT, OPTIONS]]),
  ),
  ...Object.fromEntries(['setPassword', 'grantRole', 'revokeRole'].map((name) => [`auth.${name}`, [TEXT, TEXT]])),
  ...Object.fromEntries(['allow', 'allowPrefix', 'allowAll'].map((name) => [`auth.${name}`, [TEXT, ACCESS, DATA]])),
  ...Object.fromEntries(['forbid', 'forbidPrefix', 'forbidAll'].map((name) => [`auth.${name}`, [TEXT, DATA]])),
  'auth.addUser': [TEXT, [undefined, OPTIONAL_TEXT[1]]],
  'auth.roles': [OPTIONAL_TEXT],
  ...Object.fromEntries(
    ['members', 'status', 'disarm', 'defragment', 'snapshot'].map((name) => [`cluster.${name}`, [OPTIONS]]),
  ),
  ...Object.fromEntries(['removeMember', 'promoteMember', 'moveLeader'].map((name) => [`cluster.${name}`, [MEMBER]])),
  'cluster.addMember': [URLS, OPTIONS],
  'cluster.updateMember': [MEMBER, URLS],
  // Calls on results, and parts of arguments.
  renew: [OPTIONS],
  revoke: [OPTIONS],
  proclaim: [DATA],
  storeGet: [DATA],
  storePut: [DATA, DATA, PUT_OPTIONS],
  operation: [[{ get: 'key' }, among()]],
  guard: [[{ key: 'key', exists: false }, (value) => Array.isArray(value) && value.length === 0]],
  signal: [[undefined, among(undefined)]],
  session: [[undefined, among(undefined)]],
  timeoutMs: [[undefined, among(undefined, 0, 7, 1.5, Infinity, 1e300)]],
}

type Loose = Record<string, (...args: unknown[]) => unknown>

const callsOn = (client: EtcdClient): Loose => ({
  renew: async (options) => (await client.lease(60)).renew(options as never),
  revoke: async (options) => (await client.lease(60)).revoke(options as never),
  proclaim: (value) => client.lead('job', (leadership) => leadership.proclaim(value as never)),
  storeGet: (key) => client.atomically((store) => store.get(key as never)),
  storePut: (...args) => client.atomically((store) => store.put(...(args as [never, never]))),
  operation: (operation) => client.txn({ then: [operation as never] }),
  guard: (guard) => client.put('key', '', { if: guard as never }),
  signal: (signal) => client.get('key', { signal: signal as never }),
  session: (lease) => client.lock('job', { lease: lease as never }),
  timeoutMs: (timeoutMs) => client.get('key', { timeoutMs: timeoutMs as never }),
  // An election without a leader would be observed for ever.
  observe: (name, options) => {
    const leaders = client.observe(name as never, options as never)
    return client.lead(name as never, () => leaders.next().finally(() => leaders.return()))
  },
})

/** Messages of the engine or of Node.js, which name no argument. */
const UNCLEAR = /Cannot (read|use|convert|destructure|mix)|is not (a function|iterable)|argument must be|Received /

/** Returns what is wrong with the outcome of a call. */
const problemOf = async (root: EtcdClient, name: string, args: readonly unknown[]): Promise<string | undefined> => {
  const client = root.namespace('odd/')
  const [group, method = ''] = name.includes('.') ? name.split('.') : [undefined, name]
  const owner = group === undefined ? (method in callsOn(client) ? callsOn(client) : client) : client[group as 'auth']
  const canMean = CALLS[name]!.every(([usual, accepts], i) => args[i] === usual || accepts(args[i]))
  try {
    const result = await (owner as unknown as Loose)[method]!(...args)
    if (name === 'scan' || method === 'snapshot') for await (const _ of result as AsyncIterable<unknown>) break
    if (name.startsWith('watch')) await (result as { ready: Promise<number> }).ready
    return canMean ? undefined : 'is accepted'
  } catch (error) {
    if (error instanceof EtcdError) return canMean ? undefined : `is sent: ${error.message}`
    const isClear = error instanceof TypeError || error instanceof RangeError || error instanceof SyntaxError
    if (!isClear || UNCLEAR.test(error.message.replace(/^\w+: .* is not a function$/, ''))) return String(error)
    // Options and JSON values may be refused for their contents.
    const isFree = CALLS[name]!.some(
      (kind, i) => [OPTIONS, PUT_OPTIONS, JSON_VALUE].includes(kind) && args[i] !== kind[0],
    )
    return canMean && !isFree && name !== 'txn' && name !== 'getJson' ? `is refused: ${error.message}` : undefined
  } finally {
    await client.close({ revokeLeases: true })
  }
}

const etcd = await startEtcd({ bcryptCost: 4 })
const remote = await connect({ endpoints: etcd.endpoint })
t.teardown(() => remote.close().then(() => etcd.close()))
t.capture(process, 'emitWarning', () => undefined)

t.test('the list has every call', async (t) => {
  const { client } = etcd
  const internal = ['constructor', 'close', 'closeWithin', 'probe', 'unary', 'renewLeases']
  const names = [
    ...Object.getOwnPropertyNames(Object.getPrototypeOf(client)).filter((name) => !internal.includes(name)),
    ...(['auth', 'cluster'] as const).flatMap((group) => Object.keys(client[group]).map((name) => `${group}.${name}`)),
  ]
  t.strictSame(
    names.filter((name) => !(name in CALLS)),
    [],
  )
})

const problemsOf = async (client: EtcdClient, cases: readonly (readonly [string, unknown[]])[]): Promise<string[]> => {
  const problems = []
  for (const [name, args] of cases) {
    const problem = await problemOf(client, name, args)
    if (problem !== undefined)
      problems.push(`${name}(${args.map((arg) => inspect(arg).split('\n')[0]).join(', ')}) ${problem}`)
  }
  return problems
}

t.test('each odd value in each place', async (t) => {
  const cases = Object.entries(CALLS).flatMap(([name, kinds]) =>
    kinds.flatMap((_, at) =>
      ODD.map((odd) => [name, kinds.map(([usual], i) => (i === at ? odd : usual))] as [string, unknown[]]),
    ),
  )
  t.strictSame(await problemsOf(etcd.client, cases), [])
})

t.test('several odd values at once, over gRPC', async (t) => {
  for (const seed of seedsToRun(1)) {
    const random = seededRandom(seed)
    const cases = Array.from({ length: 600 }, () => {
      const [name, kinds] = random.pick(Object.entries(CALLS))
      return [name, kinds.map(([usual]) => (random.chance(60) ? ODD[random.below(ODD.length)] : usual))] as [
        string,
        unknown[],
      ]
    })
    t.strictSame(await problemsOf(remote, cases), [], `seed ${seed}`)
  }
})

t.test('the habits of other libraries write nothing', async (t) => {
  const client = remote.namespace('habits/')
  const put = client.put.bind(client) as (...args: unknown[]) => Promise<unknown>
  const lease = await client.lease(60)
  const habits = [
    ...[['EX', 60], ['px', 60_000], ['NX'], ['KEEPTTL'], [['EX', 60]], [60], [lease]],
    ...[{ EX: 60 }, { PX: 1 }, { NX: true }, { TTL: 60 }, { condition: 'NX' }, { expireIn: 1 }].map((each) => [each]),
  ]
  for (const habit of habits) await rejects(t, put('key', '', ...habit), { name: 'TypeError' })
  await rejects(t, client.lock(['a', 'b'] as never), { name: 'TypeError', message: /^name: .* one lock for each/ })
  t.equal(await client.count(''), 0)
  await Promise.all(['a', 'b'].map(put.bind(undefined, 'key')))
  matches(t, await client.get('key'), { version: 2 })
  for (const name of [7, 7n, ['7'], { toString: () => '7' }])
    matches(t, await client.lead(name as never, ({ key }) => key), /^7\//)
})

t.test("a member's ID may be text, as in its JSON form", async (t) => {
  const { id, peerUrls } = (await remote.cluster.members())[0]!
  for (const text of [String(id), `0x${id.toString(16)}`])
    await t.resolves(remote.cluster.updateMember(text as never, peerUrls), text)
})

t.test('a timeout may be very long', async (t) => {
  for (const timeoutMs of [2 ** 31, Number.MAX_SAFE_INTEGER, Infinity]) {
    const client = await connect({ endpoints: etcd.endpoint, timeoutMs })
    await client.put('patient', '', { ttl: 60 })
    await (await client.lock('patient', { timeoutMs })).release()
    matches(t, await client.get('patient'), { value: '' })
    await client.close()
  }
})
