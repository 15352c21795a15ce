// Calls of the JSON gateway for both servers, in this order: each topic uses the state left by the earlier ones.

export interface GatewayCall {
  readonly path: string
  /** Sent unchanged. */
  readonly body: string
  readonly method?: string
  readonly headers?: readonly string[]
}

export const base64 = (text: string): string => Buffer.from(text, 'latin1').toString('base64')

const call = (path: string, body: unknown = {}, more: Omit<GatewayCall, 'path' | 'body'> = {}): GatewayCall => ({
  path: `/v3/${path}`,
  body: typeof body === 'string' ? body : JSON.stringify(body),
  ...more,
})

const [a, b, c, z] = ['a', 'b', 'c', 'z'].map(base64)
/** All keys from `a` up to `z`. */
const all = { key: a, range_end: z }
const compare = { key: a, target: 'VERSION', result: 'GREATER', version: '0' }

const reads = [
  call('kv/range', { key: a }),
  call('kv/range', { key: base64('missing') }),
  call('kv/range', all),
  call('kv/range', { key: a, rangeEnd: z, limit: '1' }),
  call('kv/range', { ...all, limit: 2, sort_order: 'DESCEND', sort_target: 'MOD' }),
  call('kv/range', { ...all, sortOrder: 1, sortTarget: 4 }),
  call('kv/range', { ...all, count_only: true }),
  call('kv/range', { ...all, keys_only: true, serializable: true }),
  call('kv/range', { ...all, revision: 3 }),
  call('kv/range', { ...all, revision: '1000000' }),
  call('kv/range', { ...all, min_mod_revision: '4', max_create_revision: 5 }),
  call('kv/range', { key: base64('\0'), range_end: base64('\0'), count_only: true }),
  call('kv/range'),
  call('kv/range', ''),
]

const writes = [
  call('kv/put', { key: a, value: base64('1') }),
  call('kv/put', { key: a, value: base64('2'), prev_kv: true }),
  call('kv/put', { key: b, value: base64('<&>\xff\0'), prevKv: true }),
  call('kv/put', { key: c }),
  call('kv/put', { key: base64('ab'), value: null }),
  call('kv/put', { value: a }),
  call('kv/put', { key: a, lease: '999' }),
  call('kv/put', { key: a, ignore_value: true }),
  call('kv/put', { key: a, value: a, ignore_value: true }),
  call('kv/put', { key: base64('missing'), ignore_lease: true }),
]

const transactions = [
  call('kv/txn', { compare: [compare], success: [{ request_range: { key: a } }], failure: [] }),
  call('kv/txn', {
    compare: [{ key: base64('new'), target: 'CREATE', create_revision: 0 }],
    success: [{ requestPut: { key: base64('new'), value: a } }],
    failure: [{ request_delete_range: { key: base64('new'), prev_kv: true } }],
  }),
  call('kv/txn', {
    compare: [{ key: base64('new'), target: 'CREATE', create_revision: '0' }],
    success: [{ requestPut: { key: base64('new'), value: a } }],
    failure: [{ request_delete_range: { key: base64('new'), prev_kv: true } }],
  }),
  call('kv/txn', {
    compare: [{ ...compare, result: 'LESS' }],
    failure: [{ request_txn: { compare: [compare], success: [{ request_range: all }] } }],
  }),
  call('kv/txn', { compare: [{ key: a, target: 'VALUE', value: base64('2'), result: 3 }] }),
  call('kv/txn', { compare: [{ key: a, target: 3, value: base64('2') }], success: [{}] }),
  call('kv/txn', { success: [{ request_put: { key: a } }, { request_put: { key: a } }] }),
  call('kv/txn', { success: Array.from({ length: 129 }, () => ({ request_range: { key: a } })) }),
  call('kv/txn'),
]

const leases = [
  call('lease/grant', { TTL: 600, ID: 77 }),
  call('lease/grant', { TTL: '600', ID: '77' }),
  call('lease/grant', { ID: '9223372036854775807', TTL: '700' }),
  call('lease/grant', { ID: 5, TTL: '9000000001' }),
  call('kv/put', { key: base64('leased'), value: a, lease: '77' }),
  call('kv/range', { key: base64('leased') }),
  call('lease/timetolive', { ID: 77, keys: true }),
  call('lease/timetolive', { ID: '78' }),
  call('kv/lease/timetolive', { ID: 77 }),
  call('lease/leases'),
  call('kv/lease/leases'),
  call('lease/keepalive', { ID: 77 }),
  call('lease/keepalive', '{"ID":77}{"ID":"78"}\n {"ID": 77}'),
  call('lease/keepalive', { ID: 78 }),
  call('lease/revoke', { ID: 77 }),
  call('kv/lease/revoke', { ID: 77 }),
  call('lease/revoke', { ID: '9223372036854775807' }),
]

/**
 * A write that passes through the log and changes nothing. etcd 3.5 answers a change of members before its Raft knows
 * that it is applied, and drops a second one that comes in between: that call never returns.
 */
const settle = call('kv/put', { key: a, lease: '999' })

const cluster = [
  call('cluster/member/list'),
  call('cluster/member/list', { linearizable: true }),
  call('cluster/member/add', { peerURLs: ['nonsense'] }),
  call('cluster/member/remove', { ID: '1' }),
  settle,
  call('cluster/member/update', { ID: '1', peerURLs: ['http://127.0.0.1:1'] }),
  settle,
  call('cluster/member/promote', { ID: '1' }),
]

const maintenance = [
  call('maintenance/status'),
  call('maintenance/alarm'),
  call('maintenance/alarm', { action: 'ACTIVATE', alarm: 'NOSPACE', memberID: '1' }),
  call('maintenance/alarm', { action: 0, alarm: 0 }),
  call('kv/put', { key: a }),
  call('maintenance/alarm', { action: 'DEACTIVATE', alarm: 'NOSPACE', memberID: '1' }),
  call('maintenance/hash'),
  call('maintenance/hashkv', { revision: 0 }),
  call('maintenance/defragment'),
  call('maintenance/transfer-leadership', { targetID: '1' }),
]

const deletions = [
  call('kv/deleterange', { key: c, prev_kv: true }),
  call('kv/deleterange', { key: c }),
  call('kv/deleterange'),
  call('kv/compaction', { revision: 6, physical: true }),
  call('kv/compaction', { revision: 6 }),
  call('kv/compaction', { revision: '100000' }),
  call('kv/range', { key: a, revision: 3 }),
]

const coordination = [
  call('lock/lock', { name: base64('lock'), lease: '1' }),
  call('lock/unlock', { key: base64('nobody') }),
  call('election/leader', { name: base64('election') }),
  call('election/campaign', { name: base64('election'), lease: '1' }),
  call('election/resign', {}),
]

const authStore = [
  call('auth/status'),
  call('auth/enable'),
  call('auth/disable'),
  call('auth/authenticate', { name: 'root', password: 'x' }),
  call('auth/user/get', { name: 'nobody' }),
  call('auth/user/list'),
  call('auth/role/list'),
  call('auth/role/get', { role: 'nobody' }),
  call('auth/user/add', {}),
  call('auth/user/changepw', { name: 'nobody', password: 'x' }),
  call('auth/user/grant', { user: 'nobody', role: 'root' }),
  call('auth/user/revoke', { name: 'nobody', role: 'root' }),
  call('auth/user/delete', { name: 'nobody' }),
  call('auth/role/delete', { role: 'nobody' }),
  call('auth/role/grant', { name: 'nobody', perm: { permType: 'READWRITE', key: a, range_end: b } }),
  call('auth/role/revoke', { role: 'nobody', key: a }),
]

/** Creates two users, with permissions for one of them, then enables authentication. */
export const ACCOUNTS: readonly GatewayCall[] = [
  call('auth/user/add', { name: 'root', password: 'root' }),
  call('auth/user/grant', { user: 'root', role: 'root' }),
  call('auth/user/add', { name: 'ann', password: 'ann' }),
  call('auth/role/add', { name: 'reader' }),
  call('auth/role/grant', { name: 'reader', perm: { key: a, range_end: b } }),
  call('auth/user/grant', { user: 'ann', role: 'reader' }),
  call('auth/role/get', { role: 'reader' }),
  call('auth/user/get', { name: 'ann' }),
  call('auth/enable'),
]

export const LOGINS: readonly GatewayCall[] = [
  call('auth/authenticate', { name: 'root', password: 'root' }),
  call('auth/authenticate', { name: 'ann', password: 'ann' }),
  call('auth/authenticate', { name: 'ann', password: 'wrong' }),
]

/** Made by every user while authentication is on. */
export const CHECKED: readonly GatewayCall[] = [
  call('kv/range', { key: a }),
  call('kv/range', { key: b }),
  call('kv/put', { key: a, value: a }),
  call('kv/txn', { success: [{ request_put: { key: c } }] }),
  call('lease/leases'),
  call('lease/keepalive', { ID: 78 }),
  call('auth/user/list'),
  call('auth/role/list'),
  call('kv/compaction', { revision: 7 }),
  call('cluster/member/remove', { ID: 1 }),
]

const mistakes = [
  call('kv/range', '{"key":'),
  call('kv/range', 'no JSON'),
  call('kv/range', '[]'),
  call('kv/range', '"text"'),
  call('kv/range', { key: 5 }),
  call('kv/range', { key: 'no base64!' }),
  call('kv/range', { key: a, limit: 'many' }),
  call('kv/range', { key: a, limit: 1.5 }),
  call('kv/range', { key: a, serializable: 'yes' }),
  call('kv/txn', { success: [{ request_range: { key: a }, request_put: { key: a } }] }),
  call('kv/range', `${JSON.stringify({ key: a })} trailing`),
  call('nothing/here'),
  call('kv/range', {}, { method: 'GET' }),
  call('kv/put', { key: a }, { headers: ['Grpc-Timeout: 5x'] }),
  call('kv/range', { key: a }, { headers: ['Grpc-Timeout: 500S', 'Grpc-Metadata-hasleader: true'] }),
  { ...call('kv/range', { key: a }), path: '/v3beta/kv/range' },
]

export const CALLS: readonly GatewayCall[] = [
  ...[...writes, ...reads, ...transactions, ...leases, ...cluster, ...maintenance, ...deletions],
  ...[...coordination, ...authStore, ...mistakes],
]
