// Compares the shared ranges of roles with a plain model: etcd's tree, built anew from all permissions of the user.
import t from 'tap'
import { forSeeds, seedsToRun } from '#support/base.ts'
import { authpb, messageOf } from '../../proto/index.ts'
import { AuthStore } from './auth-store.ts'
import { KeyRangeUnion, isInverted, toPermissionRange } from './key-ranges.ts'
import { type PermissionRange, RangeTree } from './range-tree.ts'
import { JOINED_RANGES_MAX, UserRanges } from './user-ranges.ts'

const { READ, WRITE, READWRITE } = authpb.PermissionType

const permission = (key: string, end: string, permType: number = READWRITE) =>
  messageOf(authpb.Permission, { permType, key: Buffer.from(key), rangeEnd: Buffer.from(end) })
const rangeOf = ({ key, rangeEnd }: authpb.Permission): PermissionRange => toPermissionRange(key, rangeEnd)
const range = (key: string, end = ''): PermissionRange => rangeOf(permission(key, end))

function world() {
  const store = new AuthStore({ put: () => undefined, delete: () => undefined })
  return {
    store,
    ranges: new UserRanges(store),
    putRole: (name: string, keyPermission: authpb.Permission[]) =>
      store.putRole(messageOf(authpb.Role, { name: Buffer.from(name), keyPermission })),
    putUser: (name: string, roles: string[]) =>
      store.putUser(messageOf(authpb.User, { name: Buffer.from(name), roles })),
  }
}

t.test('gives the verdicts of the tree of all permissions, while roles and users change', async (t) => {
  const seen = { onlyTogether: 0, invertedAllowed: 0, denied: 0 }
  await forSeeds(seedsToRun(40), (random, seed) => {
    const pick = <T>(values: readonly T[]): T => values[random.below(values.length)]!
    const keys = ['a', 'a\0', ...'bcdefghij']
    const [roles, users] = [[...'pqrs'], [...'uvw']]
    const any = (mayInvert: boolean): authpb.Permission => {
      const one = permission(pick(['', ...keys]), pick([...keys, '', '\0']), pick([READ, WRITE, READWRITE, 7]))
      return !mayInvert && isInverted(rangeOf(one)) ? any(mayInvert) : one
    }
    const { store, ranges, putRole, putUser } = world()
    let ordersEnds = true
    for (let step = 0; step < 1500; step++) {
      const change = random.below(40)
      const granted = () => any(seed % 4 === 0 && random.below(8) === 0)
      const held = () => roles.filter(() => random.below(3) > 0)
      if (change < 4) putRole(pick(roles), Array.from({ length: random.below(6) }, granted))
      else if (change === 4) putUser(pick(users), held())
      else if (change === 5) store.deleteRole(pick(roles))
      else if (change === 6) ordersEnds = !ordersEnds
      const [user, access, asked] = [pick(users), pick(['read', 'write'] as const), rangeOf(any(true))]
      const types: number[] = [READWRITE, access === 'read' ? READ : WRITE]
      const byRole = (store.user(user)?.roles ?? []).map((role) =>
        (store.role(role)?.keyPermission ?? []).filter(({ permType }) => types.includes(permType)).map(rangeOf),
      )
      const covers = (all: PermissionRange[]): boolean => new RangeTree(all, ordersEnds).covers(asked)
      const expected = [covers(byRole.flat()), new KeyRangeUnion(byRole.flat(), ordersEnds).partsOf(asked)]
      const permitted = ranges.of(user, ordersEnds)[access]
      const found = [permitted.covers(asked), permitted.partsOf(asked)]
      if (JSON.stringify(found) !== JSON.stringify(expected)) throw new Error(JSON.stringify({ byRole, asked, found }))
      if (expected[0] === false) seen.denied++
      else if (isInverted(asked)) seen.invertedAllowed++
      else if (!byRole.some(covers)) seen.onlyTogether++
    }
  })
  t.ok(Math.min(...Object.values(seen)) > 0, JSON.stringify(seen))
})

/** 600 users who each have a role of their own, and two roles of 1,000 permissions that alternate without a gap. */
function crowd() {
  const parts = world()
  const counts = { permissionsRead: 0 }
  for (const odd of [0, 1]) {
    const permissions = Array.from({ length: 1000 }, (_, i) => {
      const one = permission(`k${10_000 + 2 * i + odd}`, `k${10_001 + 2 * i + odd}`)
      const { key } = one
      return Object.defineProperty(one, 'key', { get: () => (counts.permissionsRead++, key) })
    })
    parts.putRole(`large${odd}`, permissions)
  }
  const users = Array.from({ length: 600 }, (_, i) => `user${i}`)
  for (const user of users) {
    parts.putRole(user, [permission(user, '')])
    parts.putUser(user, ['large0', 'large1', user])
  }
  counts.permissionsRead = 0
  return { ...parts, users, counts }
}

t.test('the users of large roles share their ranges, also after a change of another role', async (t) => {
  const { ranges, users, counts, putRole } = crowd()
  const allowed = (asked: PermissionRange) => users.filter((user) => ranges.of(user, true).read.covers(asked)).length
  t.same([allowed(range('k10001')), allowed(range('user7')), allowed(range('a', 'z'))], [600, 1, 0])
  t.equal(ranges.joinedRanges, 0, 'single roles decide these')
  putRole('other', [])
  t.same([allowed(range('k10000', 'k12000')), allowed(range('k10000', 'k12001'))], [600, 0])
  t.equal(ranges.joinedRanges, 2002, 'one union for all')
  t.equal(counts.permissionsRead, 2000)
})

t.test('the unions that users cannot share are bounded', async (t) => {
  const { ranges, users } = crowd()
  for (const user of users.slice(0, 40)) ranges.of(user, true).read.covers(range('k10001', 'k10001'))
  t.ok(ranges.joinedRanges > JOINED_RANGES_MAX / 2 && ranges.joinedRanges <= JOINED_RANGES_MAX)
})
