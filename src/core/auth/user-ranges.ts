// The ranges of keys that each user may read and write.
//
// The ranges of a role are sorted once, and all its users share them. Most checks are decided by asking each role of
// the user alone. Only two cases need the ranges of several roles together: a range that no role covers alone, and
// inverted ranges (range-tree.ts). Those unions are shared by all users with the same roles, in a cache of fixed size.
//
// Rejected: a union for each user. It takes memory, and after each change time, for users times permissions.

import { TextMap } from '../../base/index.ts'
import { type KeyAccess, authpb } from '../../proto/index.ts'
import type { AuthStore } from './auth-store.ts'
import { KeyRangeUnion, isInverted, singleKeyPermissionRange, toPermissionRange } from './key-ranges.ts'
import type { PermissionRange } from './range-tree.ts'

const { READ, WRITE, READWRITE } = authpb.PermissionType

/**
 * Ranges in all cached unions of several roles, at up to 250 bytes each. Beyond it the least recently used unions are
 * dropped, but never the newest.
 */
export const JOINED_RANGES_MAX = 32_768
/** A cached union counts as this many ranges more, so that small ones are bounded too. */
const UNION_RANGES = 2

export type PermittedRanges = Readonly<Record<KeyAccess, Pick<KeyRangeUnion, 'covers' | 'partsOf'>>>

/** The ranges that one version of a role permits for reading, or for writing. */
interface RoleRanges {
  readonly id: number
  readonly union: KeyRangeUnion
}

export class UserRanges {
  readonly #authStore: AuthStore
  /** A change replaces the role's object, so an entry never gets outdated, and survives changes of other roles. */
  readonly #roles = new WeakMap<authpb.Role, Readonly<Record<KeyAccess, RoleRanges>>>()
  /** Each user's roles. Cleared when the auth store changes. */
  readonly #users = new TextMap<string, PermittedRanges>()
  /** Unions by the IDs of their roles, the least recently used first. Cleared when `#ordersEnds` changes. */
  readonly #joined = new TextMap<string, KeyRangeUnion>()
  #joinedRanges = 0
  #nextId = 0
  #changes = -1
  #ordersEnds = true

  constructor(authStore: AuthStore) {
    this.#authStore = authStore
  }

  /** Size of the cached unions, in the unit of `JOINED_RANGES_MAX`. */
  get joinedRanges(): number {
    return this.#joinedRanges
  }

  /** Returns the combined permissions of a user's roles; missing roles allow nothing. `ordersEnds`: see `RangeTree`. */
  of(name: string, ordersEnds: boolean): PermittedRanges {
    if (this.#ordersEnds !== ordersEnds) {
      this.#ordersEnds = ordersEnds
      this.#joined.clear()
      this.#joinedRanges = 0
    }
    if (this.#changes !== this.#authStore.changes) {
      this.#changes = this.#authStore.changes
      this.#users.clear()
    }
    let permitted = this.#users.get(name)
    if (permitted === undefined) {
      const roles = (this.#authStore.user(name)?.roles ?? []).flatMap((role) => this.#rangesOf(role) ?? [])
      const unionFor = (access: KeyAccess) =>
        new RolesUnion(
          roles.map((role) => role[access]),
          this.#join,
        )
      permitted = { read: unionFor('read'), write: unionFor('write') }
      this.#users.set(name, permitted)
    }
    return permitted
  }

  #rangesOf(name: string): Readonly<Record<KeyAccess, RoleRanges>> | undefined {
    const role = this.#authStore.role(name)
    if (role === undefined) return undefined
    let ranges = this.#roles.get(role)
    if (ranges === undefined) {
      const granted: Record<KeyAccess, PermissionRange[]> = { read: [], write: [] }
      for (const { permType, key, rangeEnd } of role.keyPermission) {
        const range = toPermissionRange(key, rangeEnd)
        if (permType === READ || permType === READWRITE) granted.read.push(range)
        if (permType === WRITE || permType === READWRITE) granted.write.push(range)
      }
      ranges = {
        read: { id: this.#nextId++, union: new KeyRangeUnion(granted.read) },
        write: { id: this.#nextId++, union: new KeyRangeUnion(granted.write) },
      }
      this.#roles.set(role, ranges)
    }
    return ranges
  }

  readonly #join = (roles: readonly RoleRanges[]): KeyRangeUnion => {
    const ids = roles.map(({ id }) => id).join()
    let union = this.#joined.get(ids)
    if (union !== undefined) this.#joined.delete(ids)
    else {
      union = new KeyRangeUnion(
        roles.flatMap((role) => role.union.granted),
        this.#ordersEnds,
      )
      this.#joinedRanges += sizeOf(union)
      for (const [oldIds, old] of this.#joined) {
        if (this.#joinedRanges <= JOINED_RANGES_MAX) break
        this.#joined.delete(oldIds)
        this.#joinedRanges -= sizeOf(old)
      }
    }
    this.#joined.set(ids, union)
    return union
  }
}

const sizeOf = ({ granted }: KeyRangeUnion): number => granted.length + UNION_RANGES

/** Answers like the `KeyRangeUnion` of all ranges of some roles, and builds that only if it must. */
class RolesUnion {
  readonly #roles: readonly RoleRanges[]
  readonly #join: (roles: readonly RoleRanges[]) => KeyRangeUnion
  readonly #hasInverted: boolean

  constructor(roles: readonly RoleRanges[], join: (roles: readonly RoleRanges[]) => KeyRangeUnion) {
    this.#roles = roles.filter(({ union }) => union.granted.length > 0)
    this.#join = join
    this.#hasInverted = roles.some(({ union }) => union.hasInverted)
  }

  covers(range: PermissionRange): boolean {
    const roles = this.#roles
    if (this.#hasInverted) return this.#join(roles).covers(range)
    const isOrdinary = !isInverted(range)
    if (isOrdinary) for (const { union } of roles) if (union.covers(range)) return true
    // Even an inverted range needs a permission for its key.
    const first = singleKeyPermissionRange(range.lo)
    if (!roles.some(({ union }) => union.overlaps(first))) return false
    if (!isOrdinary) return this.#join(roles).covers(range)
    // Leave out the roles that cannot help, so that users who also have a role of their own share the union.
    const helping = roles.filter(({ union }) => union.overlaps(range))
    return helping.length > 1 && this.#join(helping).covers(range)
  }

  partsOf(range: PermissionRange): PermissionRange[] {
    return this.#join(this.#roles).partsOf(range)
  }
}
