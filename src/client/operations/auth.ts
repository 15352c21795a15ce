// Implements `AuthApi`.

import { authpb, etcdserverpb } from '../../proto/index.ts'
import type { Access, AuthApi, Permission } from '../api/admin-api.ts'
import type { CallOptions, Keys } from '../api.ts'
import { type KeyRange, textOrBytes, singleKeyRange, prefixToKeyRange, toKeyRange } from '../requests/data.ts'
import type { TypedMethod } from '../link/link.ts'
import type { Channel } from '../channel/channel.ts'
import { checkText, describe } from '../requests/arguments.ts'
import { OPTIONS_BY_CALL, checkedOptions } from '../requests/options.ts'

const { AuthService } = etcdserverpb
const { methods } = AuthService
const { PermissionType } = authpb

const ACCESSES: Readonly<Record<Access, number>> = {
  read: PermissionType.READ,
  write: PermissionType.WRITE,
  readwrite: PermissionType.READWRITE,
}

/**
 * Replaces lone surrogates in a request's strings, as sending it over a network would. Passed unchanged to an
 * in-process server, they would become invalid UTF-8 in the Raft log, which crashes etcd 3.7 members.
 * @throws TypeError for a name or password that is no string
 */
const sendable = <Req>(request: Req): Req => {
  const fields = request as Record<string, unknown>
  for (const name of ['name', 'user', 'role', 'password'].filter((each) => each in fields)) {
    checkText(name, fields[name])
    fields[name] = Buffer.from(fields[name] as string).toString()
  }
  return request
}

export const createAuthApi = (channel: Channel): AuthApi => {
  const read = async <Req, Res>(
    method: TypedMethod<Req, Res, 'unary'>,
    request: Req,
    options?: CallOptions,
  ): Promise<Res> =>
    channel.unary(AuthService, method, sendable(request), {
      ...checkedOptions(options, OPTIONS_BY_CALL.call),
      repeatable: true,
    })
  const change = async <Req, Res>(
    method: TypedMethod<Req, Res, 'unary'>,
    request: Req,
    options?: CallOptions,
  ): Promise<void> =>
    void (await channel.unary(AuthService, method, sendable(request), checkedOptions(options, OPTIONS_BY_CALL.call)))

  const allow = (role: string, access: Access, keys: KeyRange, options?: CallOptions): Promise<void> => {
    if (typeof access !== 'string' || !Object.hasOwn(ACCESSES, access))
      throw new TypeError(`access is one of read, write and readwrite, not ${describe(access)}`)
    const permType = ACCESSES[access]
    const perm = Object.assign(new authpb.Permission(), { permType, ...keys })
    const request = Object.assign(new etcdserverpb.AuthRoleGrantPermissionRequest(), { name: role, perm })
    return change(methods.roleGrantPermission, request, options)
  }
  const forbid = (role: string, keys: KeyRange, options?: CallOptions): Promise<void> => {
    const request = Object.assign(new etcdserverpb.AuthRoleRevokePermissionRequest(), { role, ...keys })
    return change(methods.roleRevokePermission, request, options)
  }

  return {
    enable: (options) => change(methods.authEnable, new etcdserverpb.AuthEnableRequest(), options),
    disable: (options) => change(methods.authDisable, new etcdserverpb.AuthDisableRequest(), options),
    isEnabled: async (options) =>
      (await read(methods.authStatus, new etcdserverpb.AuthStatusRequest(), options)).enabled,
    users: async (options) => (await read(methods.userList, new etcdserverpb.AuthUserListRequest(), options)).users,
    addUser: (name, password, options) => {
      const request = Object.assign(new etcdserverpb.AuthUserAddRequest(), {
        name,
        password: password === undefined ? '' : password,
      })
      request.options = Object.assign(new authpb.UserAddOptions(), { noPassword: password === undefined })
      return change(methods.userAdd, request, options)
    },
    removeUser: (name, options) =>
      change(methods.userDelete, Object.assign(new etcdserverpb.AuthUserDeleteRequest(), { name }), options),
    setPassword: (name, password, options) => {
      const request = Object.assign(new etcdserverpb.AuthUserChangePasswordRequest(), { name, password })
      return change(methods.userChangePassword, request, options)
    },
    roles: async (user, options) => {
      if (user === undefined)
        return (await read(methods.roleList, new etcdserverpb.AuthRoleListRequest(), options)).roles
      const request = Object.assign(new etcdserverpb.AuthUserGetRequest(), { name: user })
      return (await read(methods.userGet, request, options)).roles
    },
    addRole: (name, options) =>
      change(methods.roleAdd, Object.assign(new etcdserverpb.AuthRoleAddRequest(), { name }), options),
    removeRole: (role, options) =>
      change(methods.roleDelete, Object.assign(new etcdserverpb.AuthRoleDeleteRequest(), { role }), options),
    grantRole: (user, role, options) =>
      change(
        methods.userGrantRole,
        Object.assign(new etcdserverpb.AuthUserGrantRoleRequest(), { user, role }),
        options,
      ),
    revokeRole: (name, role, options) =>
      change(
        methods.userRevokeRole,
        Object.assign(new etcdserverpb.AuthUserRevokeRoleRequest(), { name, role }),
        options,
      ),
    permissions: async (role, options) => {
      const request = Object.assign(new etcdserverpb.AuthRoleGetRequest(), { role })
      return (await read(methods.roleGet, request, options)).perm.map(permissionOf)
    },
    allow: async (role, access, key, options) => allow(role, access, singleKeyRange(key), options),
    allowPrefix: async (role, access, prefix, options) => allow(role, access, prefixToKeyRange(prefix), options),
    allowAll: async (role, access, keys: Keys, options) => allow(role, access, toKeyRange(keys), options),
    forbid: async (role, key, options) => forbid(role, singleKeyRange(key), options),
    forbidPrefix: async (role, prefix, options) => forbid(role, prefixToKeyRange(prefix), options),
    forbidAll: async (role, keys, options) => forbid(role, toKeyRange(keys), options),
  }
}

const permissionOf = ({ permType, key, rangeEnd }: authpb.Permission): Permission => {
  const access = (Object.keys(ACCESSES) as Access[]).find((name) => ACCESSES[name] === permType) ?? 'read'
  if (rangeEnd.length === 0) return { access, key: textOrBytes(key) }
  // A range end of a single zero byte means up to the last key.
  const isOpen = rangeEnd.length === 1 && rangeEnd[0] === 0
  return { access, keys: { from: textOrBytes(key), ...(!isOpen && { to: textOrBytes(rangeEnd) }) } }
}
