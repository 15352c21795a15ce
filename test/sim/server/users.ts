// A user other than root, whose permissions change. A change that was acknowledged holds at every member.
//
// A change that timed out may be applied at any later time, so each visit has a user and a prefix of its own, and ends there.

import { authpb, etcdserverpb, messageOf } from '#src/proto/index.ts'
import type { KeyRange } from '../../stress/chaos/history.ts'
import { AUTH, Client, type Rpc } from './client.ts'
import { execute, get, prefix, put } from './kv.ts'
import { WATCH, bytesOf, eventOf } from './ledger.ts'
import { type Machine, ROOT_PASSWORD as password } from './machine.ts'
import type { World } from './world.ts'

const { READ, WRITE, READWRITE } = authpb.PermissionType

export class Guest {
  readonly #world: World
  readonly #admin: Client
  readonly #name: string
  readonly #client: Client

  constructor(world: World, admin: Client) {
    this.#world = world
    this.#admin = admin
    this.#name = `guest${world.nextId()}`
    this.#client = new Client(world, world.ledger.clock, 'guest', this.#name)
  }

  /** Grants a permission and takes it away, and tries a read and a write before, between and after. */
  async visit(): Promise<void> {
    const [world, name] = [this.#world, this.#name]
    const { random } = world
    const exists =
      (await this.#change(AUTH.roleAdd, messageOf(etcdserverpb.AuthRoleAddRequest, { name }))) &&
      (await this.#change(AUTH.userAdd, messageOf(etcdserverpb.AuthUserAddRequest, { name, password }))) &&
      (await this.#change(
        AUTH.userGrantRole,
        messageOf(etcdserverpb.AuthUserGrantRoleRequest, { user: name, role: name }),
      ))
    if (!exists) return
    const keys = prefix(`${name}/`)
    const permType = random.pick([READ, WRITE, READWRITE])
    await this.#try(keys, undefined)
    // Permissions that touch or overlap count as one.
    const parts = random.pick([
      [keys],
      ...['m', 'n'].map((end) => [
        { ...keys, end: keys.key + end },
        { ...keys, key: `${keys.key}m` },
      ]),
    ])
    for (const part of parts) {
      const perm = messageOf(authpb.Permission, { ...bytesOf(part), permType })
      const request = messageOf(etcdserverpb.AuthRoleGrantPermissionRequest, { name, perm })
      if (!(await this.#change(AUTH.roleGrantPermission, request))) return
    }
    const watched = this.#watch(keys, `${keys.key}secret`)
    await this.#try(keys, permType)
    await this.#try({ key: `${keys.key}~`, end: `${keys.key}~~` }, undefined)
    if (!(await this.#revoke(parts))) return
    await execute(world, this.#admin, this.#anyMember(), { steps: [put(world, `${keys.key}secret`)] })
    await this.#try(keys, undefined)
    await watched
  }

  async #revoke(parts: readonly KeyRange[]): Promise<boolean> {
    const name = this.#name
    switch (this.#world.random.pick(['permissions', 'permissions', 'grant', 'role', 'user'] as const)) {
      case 'permissions':
        for (const part of parts) {
          const request = messageOf(etcdserverpb.AuthRoleRevokePermissionRequest, { role: name, ...bytesOf(part) })
          if (!(await this.#change(AUTH.roleRevokePermission, request))) return false
        }
        return true
      case 'grant':
        return this.#change(
          AUTH.userRevokeRole,
          messageOf(etcdserverpb.AuthUserRevokeRoleRequest, { name, role: name }),
        )
      case 'role':
        return this.#change(AUTH.roleDelete, messageOf(etcdserverpb.AuthRoleDeleteRequest, { role: name }))
      case 'user':
        return this.#change(AUTH.userDelete, messageOf(etcdserverpb.AuthUserDeleteRequest, { name }))
    }
  }

  async #change<Req>(rpc: Rpc<Req, object>, request: Req): Promise<boolean> {
    const outcome = await this.#admin.call(this.#anyMember(), rpc, request)
    if (typeof outcome === 'string' && /not found|not granted|already exists/.test(outcome))
      this.#world.violate('permission', `${rpc.path} of ${this.#name}: ${outcome}`)
    return typeof outcome !== 'string'
  }

  async #try(keys: KeyRange, permType: authpb.PermissionType | undefined): Promise<void> {
    const world = this.#world
    const key = keys.key + world.random.pick(['', 'm', 'z'])
    for (const step of [put(world, key), get(world.random.pick([{ key }, keys]))]) {
      const needsRead = step.type !== 'put' || step.isBlind !== true
      const isAllowed =
        permType === READWRITE || (step.type === 'put' ? permType === WRITE && !needsRead : permType === READ)
      const to = this.#anyMember()
      const outcome = await execute(world, this.#client, to, { steps: [step] })
      if (typeof outcome === 'string' ? isAllowed && /permission denied/.test(outcome) : !isAllowed)
        world.violate('permission', `${to.name} ${isAllowed ? 'refuses' : 'serves'} a ${step.type} of ${key}`)
    }
  }

  /** `secret` is written after the revocation. */
  async #watch(keys: KeyRange, secret: string): Promise<void> {
    const world = this.#world
    const createRequest = messageOf(etcdserverpb.WatchCreateRequest, bytesOf(keys))
    const request = messageOf(etcdserverpb.WatchRequest, { createRequest })
    await this.#client.stream(this.#anyMember(), WATCH.watch, request, { patienceMs: 5000 }, (response) => {
      if (response.events.some((event) => eventOf(event).kv.key === secret))
        world.violate('permission', `a watcher gets ${secret} after the revocation`)
      if (!response.created && /permission denied/.test(response.cancelReason)) world.count('watch: permission lost')
      return !response.canceled
    })
  }

  #anyMember(): Machine {
    return this.#world.random.pick(this.#world.machines)
  }
}
