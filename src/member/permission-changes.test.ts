// Effects of changed permissions beyond etcd's: a narrowed one is gone, and so are the watchers that needed it.
import t from 'tap'
import { RowBuffer } from '../core/apply/index.ts'
import {
  AuthStore,
  Permissions,
  addRole,
  addUser,
  deleteRole,
  deleteUser,
  disableAuth,
  enableAuth,
  grantPermission,
  grantRole,
  revokePermission,
  revokeRole,
} from '../core/auth/index.ts'
import type { LoginParts } from './member-parts.ts'
import { EMPTY_BYTES, NO_LEASE } from '../base/index.ts'
import { seededRandom } from '#support/base.ts'
import { MEMBER, silentLogger } from '../env/index.ts'
import { HandClock } from '#support/env.ts'
import { MemoryBackend, key, openStore, value } from '#support/core/mvcc.ts'
import { authpb, errors, etcdserverpb as pb } from '../proto/index.ts'
import { AuthCalls } from './auth-calls.ts'
import { AuthorizedWatchStream, WatchPump } from './watch-pump.ts'

const { READ, WRITE, READWRITE } = authpb.PermissionType
const DENIED = 'rpc error: code = PermissionDenied desc = etcdserver: permission denied'

const make = <T extends object>(type: new () => T, fields: Partial<T>): T => Object.assign(new type(), fields)
const grantOf = (permType: authpb.PermissionType, from: string, end: string): pb.AuthRoleGrantPermissionRequest =>
  make(pb.AuthRoleGrantPermissionRequest, {
    name: 'r',
    perm: make(authpb.Permission, { permType, key: value(from), rangeEnd: value(end) }),
  })
const revocationOf = (from: string, end: string): pb.AuthRoleRevokePermissionRequest =>
  make(pb.AuthRoleRevokePermissionRequest, { role: 'r', key: value(from), rangeEnd: value(end) })

/** Returns the users root and ann, who has the role `r`. */
function newAuthStore(): AuthStore {
  const authStore = new AuthStore(new RowBuffer())
  addRole(authStore, 'r')
  for (const [name, role] of [
    ['root', 'root'],
    ['ann', 'r'],
  ] as const) {
    addUser(authStore, make(pb.AuthUserAddRequest, { name }), () => EMPTY_BYTES)
    grantRole(authStore, make(pb.AuthUserGrantRoleRequest, { user: name, role }))
  }
  enableAuth(authStore)
  return authStore
}

/** Grants through a log that applies each batch of proposals in a later turn, between the calls of `others`. */
function granting(others: { before?: (authStore: AuthStore) => void; after?: (authStore: AuthStore) => void } = {}) {
  const authStore = newAuthStore()
  const batches: string[][] = []
  const pending: (() => string)[] = []
  const flush = (): void => {
    others.before?.(authStore)
    batches.push(pending.splice(0).map((apply) => apply()))
    others.after?.(authStore)
  }
  const calls = new AuthCalls({
    authStore,
    login: {} as LoginParts,
    clock: new HandClock(),
    logger: silentLogger,
    requestTimeoutMs: 7000,
    barrier: { passed: async () => undefined },
    member: {
      check: () => undefined,
      propose: ({ authRoleGrantPermission: grant, authRoleRevokePermission: revoke }, _caller, waiter) => {
        const apply = (): string => {
          const status = grant ? grantPermission(authStore, grant) : revokePermission(authStore, revoke!)
          waiter.onApplied({ response: undefined, status, swept: undefined })
          return grant ? 'grant' : 'revoke'
        }
        if (pending.push(apply) === 1) queueMicrotask(flush)
      },
    },
  })
  const grant = async (authRoleGrantPermission: pb.AuthRoleGrantPermissionRequest) =>
    (await calls.submit(make(pb.InternalRaftRequest, { authRoleGrantPermission }), MEMBER)).status
  const permissions = (): string[] =>
    authStore
      .role('r')!
      .keyPermission.map(({ permType, key, rangeEnd }) => `${Buffer.concat([key, rangeEnd]).toString()} ${permType}`)
  return { authStore, batches, grant, permissions }
}

t.test('after any grants, each range has exactly the permissions of its last one', async (t) => {
  const random = seededRandom()
  const { grant, batches, permissions } = granting()
  const last = new Map<string, number>()
  for (let i = 0; i < 500; i++) {
    const [type, from, end] = [
      random.pick([READ, WRITE, READWRITE]),
      random.pick(['a', 'b']),
      random.pick(['', 'c', 'd', '\0']),
    ]
    if ((await grant(grantOf(type, from, end))) !== undefined) return void t.fail('refused')
    last.set(from + end, type)
    const found = permissions()
    const isRight = ([range, type]: [string, number]): boolean =>
      found.includes(`${range} ${type}`) &&
      (type === READWRITE || found.every((one) => !one.startsWith(`${range} `) || one.endsWith(`${type}`)))
    if (![...last].every(isRight)) return void t.fail(found.join())
  }
  t.same([...new Set(batches.map(String))].sort(), ['grant', 'revoke,grant'])
  t.equal(batches.length, 500, 'a revocation shares the batch of its grant')
})

t.test('narrows a permission that this member did not know yet, and fails while others keep widening it', async (t) => {
  const widen = (authStore: AuthStore): void => {
    for (const end of ['', 'b']) grantPermission(authStore, grantOf(READWRITE, 'a', end))
  }
  const stale = granting({ before: (authStore) => void (stale.batches.length === 0 && widen(authStore)) })
  t.equal(await stale.grant(grantOf(READ, 'a', 'b')), undefined)
  t.same(stale.permissions(), [`a ${READWRITE}`, `ab ${READ}`])
  const contested = granting({ before: widen, after: widen })
  t.equal(await contested.grant(grantOf(READ, 'a', 'b')), errors.authRevisionOld)
})

async function watching() {
  const clock = new HandClock()
  const authStore = newAuthStore()
  grantPermission(authStore, grantOf(READ, 'a', 'c'))
  grantPermission(authStore, grantOf(READ, 'c', '\0'))
  const permissions = new Permissions(authStore, { keysOf: () => [], ids: () => [] }, () => 7)
  const store = await openStore(new MemoryBackend())
  const header = (revision: number) => make(pb.ResponseHeader, { revision })
  const watch = { fragmentBytes: 1e6, progressIntervalMs: 600_000 }
  const pump = new WatchPump({ store, authStore, permissions, clock, random: seededRandom(), header, watch })
  /** Opens a stream with a watcher for each range, and returns what it gets after their creation. */
  const open = (name: string, ranges: readonly (readonly [string, string])[], startRevision = 0): string[] => {
    const told: string[] = []
    const send = ({ created, canceled, cancelReason, watchId }: pb.WatchResponse): boolean => {
      if (!created || canceled) told.push(`${watchId} ${canceled ? cancelReason : 'events'}`)
      return true
    }
    const sink = { send, bufferedBytes: 0, onOverflow: () => told.push('overflow') }
    const caller = { kind: 'user', name, authRevision: authStore.revision } as const
    const stream = new AuthorizedWatchStream(permissions, caller, pump.openStream(sink))
    for (const [from, end] of ranges) {
      const createRequest = make(pb.WatchCreateRequest, { key: value(from), rangeEnd: value(end), startRevision })
      stream.onRequest(make(pb.WatchRequest, { createRequest }))
    }
    return told
  }
  const write = (count = 1): void => {
    const txn = store.beginWrite()
    for (let i = 0; i < count; i++) txn.put(key(i === 0 ? 'b' : `b${i}`), value('v'), NO_LEASE)
    txn.end()
  }
  return { clock, authStore, pump, open, write }
}

const LOSSES: Readonly<Record<string, (authStore: AuthStore) => unknown>> = {
  'a deleted user': (authStore) => deleteUser(authStore, 'ann'),
  'a deleted role': (authStore) => deleteRole(authStore, 'r'),
  'a revoked role': (authStore) =>
    revokeRole(authStore, make(pb.AuthUserRevokeRoleRequest, { name: 'ann', role: 'r' })),
  'a revoked permission': (authStore) => revokePermission(authStore, revocationOf('a', 'c')),
  'a narrowed permission': (authStore) => grantPermission(authStore, grantOf(WRITE, 'a', 'c')),
  'a snapshot without the user': (authStore) => {
    const next = newAuthStore()
    deleteUser(next, 'ann')
    authStore.adopt(next)
  },
}

for (const [title, lose] of Object.entries(LOSSES)) {
  t.test(`${title} ends watchers, which get no later event`, async (t) => {
    // No write; and revisions for the fast path, for a round, and for a large response.
    for (const count of [0, 1, 5, 2100]) {
      const { clock, authStore, pump, open, write } = await watching()
      write()
      const ranges = [
        ['b', ''],
        ['a', 'd'],
        ['b', '\0'],
      ] as const
      const [ann, behind, root] = [open('ann', ranges), open('ann', ranges, 1), open('root', ranges)]
      lose(authStore)
      write(count)
      await clock.advance(300)
      const canceled = [0, 1, 2].map((id) => `${id} ${DENIED}`)
      t.same(ann.sort(), canceled)
      t.same(behind.filter((text) => count > 0 || !text.endsWith('events')).sort(), canceled)
      t.same(root.sort(), count === 0 ? [] : ['0 events', '1 events', '2 events'])
      t.equal(pump.hub.watcherCount, 3)
    }
  })
}

t.test('watchers outlive changes that leave their permission, and the time without authentication', async (t) => {
  const { clock, authStore, open, write } = await watching()
  const told = open('ann', [
    ['b', ''],
    ['a', 'd'],
  ])
  revokePermission(authStore, revocationOf('c', '\0'))
  await clock.advance(300)
  revokePermission(authStore, revocationOf('a', 'c'))
  await clock.advance(100)
  grantPermission(authStore, grantOf(READ, 'a', 'c'))
  await clock.advance(300)
  disableAuth(authStore)
  deleteUser(authStore, 'ann')
  write()
  await clock.advance(300)
  t.same(told.splice(0), [`1 ${DENIED}`, '0 events'])
  enableAuth(authStore)
  await clock.advance(300)
  t.same(told, [`0 ${DENIED}`])
})

t.test('very many watchers end in slices, also while users keep changing', async (t) => {
  const { clock, authStore, pump, open } = await watching()
  const told = open(
    'ann',
    Array.from({ length: 20_000 }, (_, i) => [`b${i}`, '']),
  )
  let most = 0
  // Each step looks at the clock, and takes as long as on a real machine.
  clock.lookMs = 0.1
  const turn = clock.turn.bind(clock)
  clock.turn = async () => {
    const before = told.length
    const hasWork = await turn()
    most = Math.max(most, told.length - before)
    return hasWork
  }
  deleteUser(authStore, 'ann')
  for (let i = 0; i < 15; i++) {
    addRole(authStore, `r${i}`)
    await clock.advance(100)
  }
  t.same([told.length, pump.hub.watcherCount], [20_000, 0])
  t.ok(most > 0 && most <= 1000, `${most} in one turn`)
})
