// A user other than root, whose permissions change. A change that was acknowledged holds at every member.
//
// A change that timed out may be applied at any later time, so each visit has a prefix of its own, and ends there.

import { authpb, etcdserverpb, messageOf } from '#src/proto/index.js'
import { AUTH, Client, type Rpc } from './client.js'
import { execute, get, prefix, put } from './kv.js'
import { WATCH, bytes, eventOf } from './ledger.js'
import { type Machine, ROOT_PASSWORD } from './machine.js'
import type { World } from './world.js'

const NAME = 'guest'
const { READ, WRITE, READWRITE } = authpb.PermissionType

export class Guest {
  readonly #world: World
  readonly #client: Client
  #exists = false

  constructor(world: World) {
    this.#world = world
    this.#client = new Client(world, world.ledger.clock, NAME, NAME)
  }

  /** Grants a permission and revokes it, and tries a read and a write before, between and after. */
  async visit(admin: Client): Promise<void> {
    const world = this.#world
    const change = async <Req>(rpc: Rpc<Req, object>, request: Req): Promise<boolean> => {
      const outcome = await admin.call(this.#anyMember, rpc, request)
      return typeof outcome !== 'string' || /already exists/.test(outcome)
    }
    this.#exists ||=
      (await change(AUTH.roleAdd, messageOf(etcdserverpb.AuthRoleAddRequest, { name: NAME }))) &&
      (await change(
        AUTH.userAdd,
        messageOf(etcdserverpb.AuthUserAddRequest, { name: NAME, password: ROOT_PASSWORD }),
      )) &&
      (await change(AUTH.userGrantRole, messageOf(etcdserverpb.AuthUserGrantRoleRequest, { user: NAME, role: NAME })))
    if (!this.#exists) return
    const keys = prefix(`guest/${world.nextId()}/`)
    const range = { key: bytes(keys.key), rangeEnd: bytes(keys.end!) }
    const permType = world.random.pick([READ, WRITE, READWRITE])
    const perm = messageOf(authpb.Permission, { ...range, permType })
    await this.#try(keys.key, undefined)
    if (
      !(await change(
        AUTH.roleGrantPermission,
        messageOf(etcdserverpb.AuthRoleGrantPermissionRequest, { name: NAME, perm }),
      ))
    )
      return
    const watched = this.#watch(range, `${keys.key}secret`)
    await this.#try(keys.key, permType)
    if (
      !(await change(
        AUTH.roleRevokePermission,
        messageOf(etcdserverpb.AuthRoleRevokePermissionRequest, { role: NAME, ...range }),
      ))
    )
      return
    await execute(world, admin, this.#anyMember, { steps: [put(world, `${keys.key}secret`)] })
    await this.#try(keys.key, undefined)
    await watched
    await admin.sleep(world.random.below(3000))
  }

  async #try(key: string, permType: authpb.PermissionType | undefined): Promise<void> {
    const world = this.#world
    for (const step of [put(world, key), get({ key })]) {
      const needsRead = step.type !== 'put' || step.isBlind !== true
      const isAllowed =
        permType === READWRITE || (step.type === 'put' ? permType === WRITE && !needsRead : permType === READ)
      const to = this.#anyMember
      const outcome = await execute(world, this.#client, to, { steps: [step] })
      if (typeof outcome === 'string' ? isAllowed && /permission denied/.test(outcome) : !isAllowed)
        world.violate('permission', `${to.name} ${isAllowed ? 'refuses' : 'serves'} a ${step.type} of ${key}`)
    }
  }

  /** `secret` is written after the revocation. */
  async #watch(range: { key: Uint8Array; rangeEnd: Uint8Array }, secret: string): Promise<void> {
    const world = this.#world
    const createRequest = messageOf(etcdserverpb.WatchCreateRequest, range)
    const request = messageOf(etcdserverpb.WatchRequest, { createRequest })
    await this.#client.stream(this.#anyMember, WATCH.watch, request, { patienceMs: 5000 }, (response) => {
      if (response.events.some((event) => eventOf(event).kv.key === secret))
        world.violate('permission', `a watcher gets ${secret} after the revocation`)
      if (!response.created && /permission denied/.test(response.cancelReason)) world.count('watch: permission lost')
      return !response.canceled
    })
  }

  get #anyMember(): Machine {
    return this.#world.random.pick(this.#world.machines)
  }
}
