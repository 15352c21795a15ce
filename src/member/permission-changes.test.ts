// Effects of changed permissions beyond etcd's: a narrowed one is gone, and so are the watchers that needed it.
import t from 'tap'
import { RowBuffer } from '../core/apply/index.js'
import {
  Accounts,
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
} from '../core/auth/index.js'
import { EMPTY_BYTES, NO_LEASE } from '../base/index.js'
import { seededRandom } from '../base/testing.js'
import { MEMBER, silentLogger } from '../env/index.js'
import { HandClock } from '../env/testing.js'
import { MemoryBackend, key, openStore, value } from '../core/mvcc/testing.js'
import { authpb, errors, etcdserverpb as pb } from '../proto/index.js'
import { AccountCalls } from './accounts.js'
import { CheckedWatches, WatchPump } from './watch-pump.js'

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
function newAccounts(): Accounts {
  const accounts = new Accounts(new RowBuffer())
  addRole(accounts, 'r')
  for (const [name, role] of [
    ['root', 'root'],
    ['ann', 'r'],
  ] as const) {
    addUser(accounts, make(pb.AuthUserAddRequest, { name }), () => EMPTY_BYTES)
    grantRole(accounts, make(pb.AuthUserGrantRoleRequest, { user: name, role }))
  }
  enableAuth(accounts)
  return accounts
}

/** Grants through a log that applies each batch of proposals in a later turn, between the calls of `others`. */
function granting(others: { before?: (accounts: Accounts) => void; after?: (accounts: Accounts) => void } = {}) {
  const accounts = newAccounts()
  const batches: string[][] = []
  const pending: (() => string)[] = []
  const flush = (): void => {
    others.before?.(accounts)
    batches.push(pending.splice(0).map((apply) => apply()))
    others.after?.(accounts)
  }
  const calls = new AccountCalls({
    accounts,
    login: undefined,
    clock: new HandClock(),
    logger: silentLogger,
    requestTimeoutMs: 7000,
    barrier: { passed: async () => undefined },
    cluster: { whyNot: async () => undefined, hasEtcd: false },
    member: {
      propose: ({ authRoleGrantPermission: grant, authRoleRevokePermission: revoke }, _caller, waiter) => {
        const apply = (): string => {
          const status = grant ? grantPermission(accounts, grant) : revokePermission(accounts, revoke!)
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
    accounts
      .role('r')!
      .keyPermission.map(({ permType, key, rangeEnd }) => `${Buffer.concat([key, rangeEnd]).toString()} ${permType}`)
  return { accounts, batches, grant, permissions }
}

t.test('after any grants, each range has exactly the rights of its last one', async (t) => {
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
  const widen = (accounts: Accounts): void => {
    for (const end of ['', 'b']) grantPermission(accounts, grantOf(READWRITE, 'a', end))
  }
  const stale = granting({ before: (accounts) => void (stale.batches.length === 0 && widen(accounts)) })
  t.equal(await stale.grant(grantOf(READ, 'a', 'b')), undefined)
  t.same(stale.permissions(), [`a ${READWRITE}`, `ab ${READ}`])
  const contested = granting({ before: widen, after: widen })
  t.equal(await contested.grant(grantOf(READ, 'a', 'b')), errors.authRevisionOld)
})

async function watching() {
  const clock = new HandClock()
  const accounts = newAccounts()
  grantPermission(accounts, grantOf(READ, 'a', 'c'))
  grantPermission(accounts, grantOf(READ, 'c', '\0'))
  const permissions = new Permissions(accounts, { keysOf: () => [], ids: () => [] }, () => 7)
  const store = await openStore(new MemoryBackend())
  const header = (revision: number) => make(pb.ResponseHeader, { revision })
  const watch = { fragmentBytes: 1e6, progressIntervalMs: 600_000 }
  const pump = new WatchPump({ store, accounts, permissions, clock, random: seededRandom(), header, watch })
  pump.open()
  /** Opens a stream with a watcher for each range, and returns what it gets after their creation. */
  const open = (name: string, ranges: readonly (readonly [string, string])[], startRevision = 0): string[] => {
    const told: string[] = []
    const send = ({ created, canceled, cancelReason, watchId }: pb.WatchResponse): boolean => {
      if (!created || canceled) told.push(`${watchId} ${canceled ? cancelReason : 'events'}`)
      return true
    }
    const sink = { send, bufferedBytes: 0, onOverflow: () => told.push('overflow') }
    const caller = { kind: 'user', name, authRevision: accounts.revision } as const
    const stream = new CheckedWatches(permissions, caller, (permission) => pump.openStream(sink, permission))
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
  return { clock, accounts, pump, open, write }
}

const LOSSES: Readonly<Record<string, (accounts: Accounts) => unknown>> = {
  'a deleted user': (accounts) => deleteUser(accounts, 'ann'),
  'a deleted role': (accounts) => deleteRole(accounts, 'r'),
  'a revoked role': (accounts) => revokeRole(accounts, make(pb.AuthUserRevokeRoleRequest, { name: 'ann', role: 'r' })),
  'a revoked permission': (accounts) => revokePermission(accounts, revocationOf('a', 'c')),
  'a narrowed permission': (accounts) => grantPermission(accounts, grantOf(WRITE, 'a', 'c')),
  'a snapshot without the user': (accounts) => {
    const next = newAccounts()
    deleteUser(next, 'ann')
    accounts.adopt(next)
  },
}

for (const [title, lose] of Object.entries(LOSSES)) {
  t.test(`${title} ends watchers, which get no later event`, async (t) => {
    // No write; and revisions for the fast path, for a round, and for a large response.
    for (const count of [0, 1, 5, 2100]) {
      const { clock, accounts, pump, open, write } = await watching()
      write()
      const ranges = [
        ['b', ''],
        ['a', 'd'],
        ['b', '\0'],
      ] as const
      const [ann, behind, root] = [open('ann', ranges), open('ann', ranges, 1), open('root', ranges)]
      lose(accounts)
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
  const { clock, accounts, open, write } = await watching()
  const told = open('ann', [
    ['b', ''],
    ['a', 'd'],
  ])
  revokePermission(accounts, revocationOf('c', '\0'))
  await clock.advance(300)
  revokePermission(accounts, revocationOf('a', 'c'))
  await clock.advance(100)
  grantPermission(accounts, grantOf(READ, 'a', 'c'))
  await clock.advance(300)
  disableAuth(accounts)
  deleteUser(accounts, 'ann')
  write()
  await clock.advance(300)
  t.same(told.splice(0), [`1 ${DENIED}`, '0 events'])
  enableAuth(accounts)
  await clock.advance(300)
  t.same(told, [`0 ${DENIED}`])
})

t.test('very many watchers end in slices, also while users keep changing', async (t) => {
  const { clock, accounts, pump, open } = await watching()
  const told = open(
    'ann',
    Array.from({ length: 20_000 }, (_, i) => [`b${i}`, '']),
  )
  let most = 0
  const catchUp = pump.hub.catchUp.bind(pump.hub)
  pump.hub.catchUp = (budget) => {
    const before = told.length
    const hasWork = catchUp(budget)
    most = Math.max(most, told.length - before)
    return hasWork
  }
  deleteUser(accounts, 'ann')
  for (let i = 0; i < 15; i++) {
    addRole(accounts, `r${i}`)
    await clock.advance(100)
  }
  t.same([told.length, pump.hub.watcherCount], [20_000, 0])
  t.ok(most > 0 && most <= 1000, `${most} in one turn`)
})
