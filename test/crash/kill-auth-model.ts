// A model of users and roles: draws random changes that must succeed, and predicts what the server shows.
import type { SeededRandom } from '#support/base.ts'

export const PASSWORDS = ['first', 'second', 'third']
/** No client writes the first four; the last one belongs to the writers and is granted to no user here. */
export const KEYS = ['vault/0', 'vault/1', 'vault/2', 'vault/3', 'own/0/0']
const GRANTED_KEYS = 4

/** Values of the protocol. */
const READ = 0
const WRITE = 1
const READWRITE = 2

export interface Permission {
  readonly permType: number
  readonly key: Buffer
  /** End of the range; empty for a single key. */
  readonly range_end: Buffer
}

export interface AuthChange {
  readonly method: string
  readonly request: object
  /** Applies the change to the model. */
  readonly apply: () => void
}

interface User {
  password: string
  readonly roles: Set<string>
}

/** The visible state of a user. */
export interface ShownUser {
  readonly roles: readonly string[]
  readonly passwords: readonly string[]
  readonly readable: readonly string[]
  readonly writable: readonly string[]
}

export class AuthModel {
  readonly userNames: readonly string[]
  readonly roleNames: readonly string[]
  readonly #users = new Map<string, User>()
  /** Permissions by range, since a second one for a range replaces the first. */
  readonly #roles = new Map<string, Map<string, Permission>>()

  /** `prefix` starts all names. */
  constructor(prefix: string) {
    this.userNames = [0, 1, 2].map((i) => `${prefix}-user${i}`)
    this.roleNames = [0, 1, 2].map((i) => `${prefix}-role${i}`)
  }

  /** Draws a change that the server has to accept. */
  nextChange(random: SeededRandom): AuthChange {
    const name = random.pick(this.userNames)
    const role = random.pick(this.roleNames)
    const user = this.#users.get(name)
    const permissions = this.#roles.get(role)
    const password = random.pick(PASSWORDS)
    if (user === undefined) {
      const apply = (): unknown => this.#users.set(name, { password, roles: new Set() })
      return { method: 'Auth/UserAdd', request: { name, password }, apply }
    }
    if (permissions === undefined) {
      return { method: 'Auth/RoleAdd', request: { name: role }, apply: () => this.#roles.set(role, new Map()) }
    }
    const change = random.weighted([
      [25, () => passwordChange(name, user, password)],
      [30, () => membershipChange(name, user, role)],
      [35, () => permissionChange(role, permissions, random)],
      [5, () => this.#userDeletion(name)],
      [5, () => this.#roleDeletion(role)],
    ])
    return change()
  }

  /** Returns one line for each existing user and role. */
  describe(): string[] {
    const users = [...this.#users].map(([name, { password, roles }]) =>
      describeUser(name, {
        roles: [...roles],
        passwords: [password],
        readable: KEYS.filter((key) => this.#allows(roles, READ, key)),
        writable: KEYS.filter((key) => this.#allows(roles, WRITE, key)),
      }),
    )
    const roles = [...this.#roles].map(([name, permissions]) => describeRole(name, [...permissions.values()]))
    return [...users, ...roles].sort()
  }

  #allows(roles: ReadonlySet<string>, right: number, key: string): boolean {
    const permissions = [...roles].flatMap((role) => [...(this.#roles.get(role)?.values() ?? [])])
    return permissions.some(({ permType, key: first, range_end: end }) => {
      if (permType !== right && permType !== READWRITE) return false
      return end.length === 0 ? key === String(first) : key >= String(first) && key < String(end)
    })
  }

  #userDeletion(name: string): AuthChange {
    return { method: 'Auth/UserDelete', request: { name }, apply: () => this.#users.delete(name) }
  }

  #roleDeletion(role: string): AuthChange {
    const apply = (): void => {
      this.#roles.delete(role)
      for (const { roles } of this.#users.values()) roles.delete(role)
    }
    return { method: 'Auth/RoleDelete', request: { role }, apply }
  }
}

const passwordChange = (name: string, user: User, password: string): AuthChange => ({
  method: 'Auth/UserChangePassword',
  request: { name, password },
  apply: () => (user.password = password),
})

const membershipChange = (name: string, { roles }: User, role: string): AuthChange =>
  roles.has(role)
    ? { method: 'Auth/UserRevokeRole', request: { name, role }, apply: () => roles.delete(role) }
    : { method: 'Auth/UserGrantRole', request: { user: name, role }, apply: () => roles.add(role) }

const permissionChange = (role: string, permissions: Map<string, Permission>, random: SeededRandom): AuthChange => {
  const first = random.below(GRANTED_KEYS)
  const end = first + random.below(GRANTED_KEYS + 1 - first)
  const key = Buffer.from(`vault/${first}`)
  const range_end = Buffer.from(end === first ? '' : `vault/${end}`)
  const range = `${first}-${end}`
  if (permissions.has(range)) {
    const request = { role, key, range_end }
    return { method: 'Auth/RoleRevokePermission', request, apply: () => permissions.delete(range) }
  }
  const perm = { permType: random.below(READWRITE + 1), key, range_end }
  return {
    method: 'Auth/RoleGrantPermission',
    request: { name: role, perm },
    apply: () => permissions.set(range, perm),
  }
}

export const describeUser = (name: string, { roles, passwords, readable, writable }: ShownUser): string =>
  `${name}: roles ${[...roles].sort().join()}; logs in with ${passwords.join()}; ` +
  `reads ${readable.join()}; writes ${writable.join()}`

export const describeRole = (name: string, permissions: readonly Permission[]): string =>
  `${name}: ${permissions
    .map(({ permType, key, range_end }) => `${String(key)}-${String(range_end)} ${permType}`)
    .sort()
    .join()}`
