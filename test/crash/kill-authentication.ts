// The kill test with authentication on: the clients' users, changes of users and roles under load, and their check
// after a kill.
import type { SeededRandom } from '#support/base.ts'
import { GrpcClient } from '../support/grpc-client.ts'
import { delay } from '../support/wait.ts'
import {
  type AuthChange,
  AuthModel,
  describeRole,
  describeUser,
  KEYS,
  PASSWORDS,
  type Permission,
} from './kill-auth-model.ts'
import { type Fate, untilGone } from './kill-load.ts'
import { type Caller, Session, UserClient } from './kill-session.ts'

export type ClientName = 'root' | 'writer'

const PASSWORD = 'secret'
/** Key ranges that the writers of the load may use. */
const WRITERS_KEYS = [
  ['own/', 'own0'],
  ['shared/', 'shared0'],
] as const
/** Each change invalidates all tokens until they are renewed, so writers need some time in between. */
const PAUSE_MS = { least: 10, spread: 60 }
const REFUSALS = new Set(['etcdserver: permission denied', 'etcdserver: user name is empty'])
const NO_LOGIN = 'etcdserver: authentication failed, invalid user ID or password'

export class Authentication {
  readonly #sessions = { root: new Session('root', PASSWORD), writer: new Session('writer', PASSWORD) }
  readonly #administrators = ['a', 'b'].map((prefix) => new Administrator(prefix))

  get acknowledged(): number {
    return this.#administrators.reduce((sum, { acknowledged }) => sum + acknowledged, 0)
  }

  get forgottenTokens(): number {
    return this.#sessions.root.forgotten + this.#sessions.writer.forgotten
  }

  async enable(endpoint: string): Promise<void> {
    const client = new GrpcClient(endpoint)
    for (const name of ['root', 'writer']) {
      await client.call('Auth/UserAdd', { name, password: PASSWORD })
      await client.call('Auth/RoleAdd', { name })
      await client.call('Auth/UserGrantRole', { user: name, role: name })
    }
    for (const [first, end] of WRITERS_KEYS) {
      const perm = { permType: 'READWRITE', key: Buffer.from(first), range_end: Buffer.from(end) }
      await client.call('Auth/RoleGrantPermission', { name: 'writer', perm })
    }
    await client.call('Auth/AuthEnable')
    client.close()
    const root = this.connect(endpoint, 'root')
    await root.call('Auth/UserList')
    root.close()
  }

  connect(endpoint: string, name: ClientName): Caller {
    return new UserClient(new GrpcClient(endpoint), this.#sessions[name])
  }

  /** Changes users and roles until the server has exited. */
  async load(root: Caller, random: SeededRandom, fate: Fate): Promise<void> {
    const changing = this.#administrators.map((administrator) => {
      const own = random.fork()
      return untilGone(fate, async () => {
        // Setting the same password again makes the writers log in again.
        if (own.chance(10)) await root.call('Auth/UserChangePassword', { name: 'writer', password: PASSWORD })
        else await administrator.change(root, own)
        await delay(PAUSE_MS.least + own.below(PAUSE_MS.spread))
      })
    })
    await Promise.all(changing)
  }

  /** @throws when a user or role differs, or a user can do more than was granted. */
  async verify(endpoint: string, root: Caller): Promise<void> {
    const client = new GrpcClient(endpoint)
    try {
      const nobody = await accessOf(client, undefined, KEYS)
      if (nobody.readable.length + nobody.writable.length > 0) throw new Error('keys are open to everybody')
      const vault = KEYS.filter((key) => key.startsWith('vault/'))
      const writer = await accessOf(client, await login(client, 'writer', PASSWORD), vault)
      if (writer.readable.length + writer.writable.length > 0) throw new Error('the writers may use keys of others')
      for (const administrator of this.#administrators) await administrator.verify(root, client)
    } finally {
      client.close()
    }
  }
}

/** Changes its own users and roles, one change at a time. */
class Administrator {
  readonly #model: AuthModel
  /** A change without a response: it may have been applied or not. */
  #open: AuthChange | undefined
  acknowledged = 0

  constructor(prefix: string) {
    this.#model = new AuthModel(prefix)
  }

  async change(root: Caller, random: SeededRandom): Promise<void> {
    const change = this.#model.nextChange(random)
    this.#open = change
    await root.call(change.method, change.request)
    change.apply()
    this.#open = undefined
    this.acknowledged++
  }

  /**
   * Compares users and roles, and determines whether the change without a response was applied.
   * @throws with the difference.
   */
  async verify(root: Caller, client: GrpcClient): Promise<void> {
    const found = (await this.#read(root, client)).join('\n')
    const expected = [this.#model.describe().join('\n')]
    if (found !== expected[0] && this.#open !== undefined) {
      this.#open.apply()
      expected.push(this.#model.describe().join('\n'))
    }
    if (!expected.includes(found))
      throw new Error(`accounts differ: found\n${found}\nexpected\n${expected.join('\nor\n')}`)
    this.#open = undefined
  }

  async #read(root: Caller, client: GrpcClient): Promise<string[]> {
    const { userNames, roleNames } = this.#model
    const { users } = await root.call<{ users: string[] }>('Auth/UserList')
    const { roles } = await root.call<{ roles: string[] }>('Auth/RoleList')
    const lines: string[] = []
    for (const name of userNames) {
      const tokens = await Promise.all(PASSWORDS.map((password) => login(client, name, password)))
      const passwords = PASSWORDS.filter((_, i) => tokens[i] !== undefined)
      if (!users.includes(name)) {
        if (passwords.length > 0) throw new Error(`${name} does not exist and logs in`)
        continue
      }
      const access = await accessOf(
        client,
        tokens.find((token) => token !== undefined),
        KEYS,
      )
      const { roles } = await root.call<{ roles: string[] }>('Auth/UserGet', { name })
      lines.push(describeUser(name, { roles, passwords, ...access }))
    }
    for (const role of roleNames.filter((name) => roles.includes(name))) {
      const { perm } = await root.call<{ perm: Permission[] }>('Auth/RoleGet', { role })
      lines.push(describeRole(role, perm))
    }
    return lines.sort()
  }
}

/** Returns a token; undefined when the password is wrong. */
const login = async (client: GrpcClient, name: string, password: string): Promise<string | undefined> => {
  const answer = await client.attempt<{ token: string }>('Auth/Authenticate', { name, password })
  if (answer.ok) return answer.value.token
  if (answer.failure.details !== NO_LOGIN) throw answer.failure
  return undefined
}

interface Access {
  readonly readable: readonly string[]
  readonly writable: readonly string[]
}

/**
 * Tries which of the keys the server lets a user read and write. Without a token: the access of unauthenticated
 * clients.
 */
const accessOf = async (client: GrpcClient, token: string | undefined, keys: readonly string[]): Promise<Access> => {
  const options = { metadata: token === undefined ? {} : { token } }
  const allowed = async (method: string): Promise<string[]> => {
    const answers = await Promise.all(keys.map((key) => client.attempt(method, { key: Buffer.from(key) }, options)))
    return keys.filter((_, i) => {
      const answer = answers[i]!
      if (!answer.ok && !REFUSALS.has(answer.failure.details)) throw answer.failure
      return answer.ok
    })
  }
  return { readable: await allowed('KV/Range'), writable: await allowed('KV/DeleteRange') }
}
