// The crowds of each method. The type checker demands a row for each one in the table of methods.
import type { ClientMethod } from '#src/proto/index.ts'
import { type DoneWith, LARGE } from './crowd.ts'

export interface Shape {
  /** Tells the crowds of one method apart. */
  readonly title?: string
  /** Fields of the request, or of that of call `i`. */
  readonly request?: object | ((i: number) => object)
  readonly calls?: number
  readonly connections?: number
  /** Least size of each response. Without it, the request is made large. */
  readonly responseBytes?: number
  readonly isCompressed?: boolean
  /** Value of the header `grpc-timeout`. */
  readonly timeout?: string
  readonly doneWith?: DoneWith
  /** The status of all calls that do not succeed. */
  readonly fails?: RegExp
}

/** Stored values by prefix: their number and size. Together they are far larger than the caches. */
export const STORED = { large: [200, LARGE.length], medium: [64, 240_000], small: [512, 15_000] } as const
export const LEASES = 200

const bytes = (text: string): Buffer => Buffer.from(text)
export const keyOf = (prefix: keyof typeof STORED, i: number): Buffer =>
  bytes(`${prefix}/${String(i % STORED[prefix][0]).padStart(3, '0')}`)
const large = (i: number): object => ({ key: keyOf('large', i) })
const list = (prefix: keyof typeof STORED, limit: number) => (i: number) => ({
  key: keyOf(prefix, i % (STORED[prefix][0] - limit)),
  range_end: bytes(`${prefix}0`),
  limit,
})

const key = bytes('key')
const PLAIN: readonly Shape[] = [{}]
const failing = (fails: RegExp, request: object = {}): Shape[] => [{ request, fails }]
const NO_USER = failing(/user name not found/, { name: 'nobody', user: 'nobody', hashedPassword: 'eA==' })
const NO_ROLE = failing(/role name not found/, { name: 'none', role: 'none', perm: { key } })
/** Raft drops a change of membership while another is pending, and its caller waits in vain. */
const NO_MEMBER = [
  {
    request: { ID: 1, peerURLs: ['http://127.0.0.1:2380'] },
    timeout: '2S',
    fails: /member not found|deadline|timed out/,
  },
]
const ONE_LARGE = { calls: 200, responseBytes: LARGE.length }
/** Requests of these calls cannot wait at their clients. */
const NO_MEMORY = /incomplete requests|no memory for another|too many requests/
const IDLE = { calls: 200, doneWith: 'response' } as const
const WAITING = { calls: LEASES, doneWith: 'request', fails: NO_MEMORY } as const
const leader = { name: key, key, rev: 1, lease: 1 }

type Method = ClientMethod | `Health${'Check' | 'List' | 'Watch'}`

export interface StalledShape {
  readonly protocol: 'gRPC' | 'JSON'
  readonly watchers: number
  /** Number and size of the values that one revision deletes. */
  readonly values: readonly [number, number]
  /** A crowd of ranges that arrives while they are stalled. */
  readonly ranges?: Shape
}

const medium = (i: number): object => ({ key: keyOf('medium', i) })

/** Watchers that stop reading within a huge revision. Each crowd wants more than the memory for responses. */
export const STALLED_WATCHERS: readonly StalledShape[] = [
  {
    protocol: 'gRPC',
    watchers: 42,
    values: [5, LARGE.length],
    ranges: { title: 'one on each connection', request: medium, calls: 800, connections: 800, responseBytes: 240_000 },
  },
  { protocol: 'gRPC', watchers: 1000, values: [512, 15_000] },
  { protocol: 'JSON', watchers: 150, values: [512, 15_000] },
]

/** Calls that meet an empty store. Stored values would make some of them slow, but not a crowd larger. */
export const ON_EMPTY_STORE = {
  Compact: failing(/future revision/, { revision: 1e9 }),

  LeaseGrant: [{ request: { TTL: 3600 } }],
  LeaseRevoke: failing(/lease not found/, { ID: LEASES + 1 }),
  LeaseKeepAlive: [{ request: { ID: 1 }, ...IDLE }],
  LeaseTimeToLive: [{ request: { ID: 1, keys: true } }],
  LeaseLeases: PLAIN,

  MemberAdd: failing(/URLs are invalid/),
  MemberRemove: NO_MEMBER,
  MemberUpdate: NO_MEMBER,
  MemberPromote: NO_MEMBER,
  MemberList: PLAIN,

  Alarm: PLAIN,
  Status: PLAIN,
  MoveLeader: failing(/bad leader transferee/),
  Downgrade: failing(/version/),

  Authenticate: failing(/not enabled/),
  AuthStatus: PLAIN,
  AuthEnable: failing(/root user does not exist/),
  AuthDisable: PLAIN,
  UserAdd: failing(/already exists/, { name: 'user', password: 'secret' }),
  UserGet: NO_USER,
  UserList: PLAIN,
  UserDelete: NO_USER,
  UserChangePassword: NO_USER,
  UserGrantRole: NO_USER,
  UserRevokeRole: NO_USER,
  RoleAdd: failing(/already exists/, { name: 'role' }),
  RoleGet: NO_ROLE,
  RoleList: PLAIN,
  RoleDelete: NO_ROLE,
  RoleGrantPermission: NO_ROLE,
  RoleRevokePermission: NO_ROLE,

  Usage: PLAIN,
  Keys: PLAIN,
  History: failing(/key is not provided/),
  Activity: PLAIN,
  HealthCheck: PLAIN,
  HealthList: PLAIN,
  HealthWatch: [{ ...IDLE, fails: NO_MEMORY }],

  Defragment: PLAIN,
  Hash: PLAIN,
  HashKV: PLAIN,
} satisfies Partial<Record<Method, readonly Shape[]>>

/** All other calls, in the order in which they are sent. */
export const ON_FILLED_STORE: Record<Exclude<Method, keyof typeof ON_EMPTY_STORE>, readonly Shape[]> = {
  Range: [
    { request: { key } },
    { title: 'compressed', request: { key }, calls: 300, isCompressed: true },
    { title: 'large values', request: large, ...ONE_LARGE },
    { title: 'medium values', request: medium, calls: 1500, responseBytes: 240_000 },
    { title: 'short lists', request: list('small', 4), calls: 3000, responseBytes: 60_000 },
    { title: 'long lists', request: list('small', 70), ...ONE_LARGE },
  ],
  RangeStream: [
    { request: { key }, fails: NO_MEMORY },
    { title: 'long lists', request: list('small', 70), ...ONE_LARGE },
  ],
  Txn: [
    { request: { failure: [{ request_put: { key, value: LARGE } }] } },
    { title: 'gets', request: (i) => ({ success: [{ request_range: large(i) }] }), ...ONE_LARGE },
    {
      title: 'compares',
      request: (i) => ({ compare: [{ ...large(i), target: 3, value: key }] }),
      calls: 300,
      responseBytes: 1,
    },
    {
      title: 'writes and gets',
      request: (i) => ({ success: [{ request_put: { key } }, { request_range: large(i) }] }),
      ...ONE_LARGE,
    },
  ],
  Watch: [{ request: { create_request: { key } }, ...IDLE }],
  Leader: [{ request: { name: bytes('large') }, ...ONE_LARGE }],
  Observe: [
    { request: { name: key }, ...WAITING },
    { title: 'large values', request: { name: bytes('large') }, ...IDLE, responseBytes: 1 },
  ],
  Lock: [{ request: (i) => ({ name: bytes('lock'), lease: i + 1 }), ...WAITING }],
  Campaign: [
    { request: (i) => ({ name: bytes('election'), lease: i + 1, value: LARGE }), ...WAITING },
    {
      title: 'behind a large value',
      request: (i) => ({ name: bytes('large'), lease: i + 1 }),
      ...WAITING,
      responseBytes: 0,
    },
  ],
  Unlock: [{ request: { key } }],
  Proclaim: failing(/not leader/, { leader, value: LARGE }),
  Resign: [{ request: { leader } }],
  Snapshot: [{ ...IDLE, calls: 32, fails: /too many/ }],
  Put: [
    { title: 'previous values', request: (i) => ({ ...large(i), prev_kv: true }), ...ONE_LARGE },
    { request: (i) => ({ ...large(i), value: LARGE }), calls: 200 },
    { title: 'compressed', request: { key, value: LARGE }, calls: 200, isCompressed: true, fails: NO_MEMORY },
  ],
  DeleteRange: [
    { title: 'previous values', request: (i) => ({ ...large(i), prev_kv: true }), ...ONE_LARGE },
    { request: { key } },
  ],
}
