// Random changes of users, roles and permissions, and the users in whose name requests are in the log.
import { account } from '#support/core/apply.ts'
import { ROOT } from '#src/core/auth/index.ts'
import type { SeededRandom } from '#support/base.ts'
import type { LoadedState } from '#src/member/index.ts'
import { etcdserverpb } from '#src/proto/index.ts'
import type { KeyspaceRequests } from './keyspace.ts'

type Request = etcdserverpb.InternalRaftRequest

const USERS = ['ann', 'bob', 'eve']
const ROLES = ['r1', 'r2', 'r3']
const HASH = '$2a$04$abcdefghijklmnopqrstuuMTrTmlL0R6BSLGeYl0cWvsf2mCCAY1W'

export class AuthRequests {
  readonly #random: SeededRandom
  readonly #keys: KeyspaceRequests

  constructor(random: SeededRandom, keys: KeyspaceRequests) {
    this.#random = random
    this.#keys = keys
  }

  /** Requests that authentication can be switched on after. */
  first(): Request[] {
    return [account.addUser(ROOT, HASH), account.addRole(ROOT), account.grantRole(ROOT, ROOT)]
  }

  next(): Request {
    const random = this.#random
    const user = (): string => (random.chance(10) ? ROOT : random.pick(USERS))
    const role = (): string => (random.chance(10) ? ROOT : random.pick(ROLES))
    const name = (): string => (random.chance(3) ? '' : user())
    return random.weighted<() => Request>([
      [10, () => this.#addUser(name())],
      [4, () => account.deleteUser(user())],
      [4, () => account.changePassword({ name: user(), hashedPassword: Buffer.from(HASH).toString('base64') })],
      [15, () => account.grantRole(user(), role())],
      [5, () => account.revokeRole(user(), role())],
      [10, () => account.addRole(random.chance(3) ? '' : role())],
      [3, () => account.deleteRole(role())],
      [40, () => account.grant(role(), random.below(3), this.#keys.key(), this.#keys.end())],
      [10, () => account.revoke(role(), this.#keys.key(), this.#keys.end())],
      [8, () => account.enable()],
      [2, () => account.disable()],
      [2, () => account.login(user(), 'AAAAAAAAAAAAAAAA')],
      [1, () => random.pick([account.status(), account.users(), account.roles(), account.user(user())])],
      [1, () => account.role(role())],
    ])()
  }

  #addUser(name: string): Request {
    const request = account.addUser(name, this.#random.chance(70) ? HASH : undefined)
    // Old clients know no options.
    if (this.#random.chance(10)) request.authUserAdd!.options = undefined
    return request
  }

  /** Adds the user who sent a request, with the auth revision of the member that received it. */
  sign(request: Request, { authStore }: LoadedState): Request {
    if (!authStore.enabled) return request
    const random = this.#random
    const isAdministration = Object.entries(request).some(
      ([field, value]) => field.startsWith('auth') && value !== undefined,
    )
    const header = new etcdserverpb.RequestHeader()
    request.header = header
    if (random.chance(4)) return request
    header.username = random.chance(isAdministration ? 90 : 30) ? ROOT : random.pick(USERS)
    header.authRevision = Math.max(1, authStore.revision - (random.chance(4) ? 1 : 0))
    return request
  }
}
