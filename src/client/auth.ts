// Implements `AuthApi`.

import { authpb, etcdserverpb } from '../proto/index.js'
import type { Access, AuthApi, Permission } from './admin-api.js'
import type { CallOptions, Keys } from './api.js'
import { type KeyRange, dataOf, one, prefixOf, rangeOf } from './data.js'
import type { MethodOf } from './link.js'
import type { Links } from './links.js'
import { OPTIONS_OF, checked } from './options.js'
import { requestFor } from './requests.js'

const { AuthService } = etcdserverpb
const { methods } = AuthService
const { PermissionType } = authpb

const ACCESSES: Readonly<Record<Access, number>> = {
  read: PermissionType.READ,
  write: PermissionType.WRITE,
  readwrite: PermissionType.READWRITE,
}

/**
 * Replaces lone surrogates in names, as every connection does. In the log they would become invalid UTF-8, which
 * crashes etcd 3.7 members.
 */
const sendable = <Req extends object>(request: Req): Req => {
  const fields = request as Record<string, unknown>
  for (const [name, value] of Object.entries(fields))
    if (typeof value === 'string') fields[name] = Buffer.from(value).toString()
  return request
}

export const authOf = (links: Links): AuthApi => {
  const read = async <Req extends object, Res>(
    method: MethodOf<Req, Res, 'unary'>,
    fields: NoInfer<Partial<Req>>,
    options?: CallOptions,
  ): Promise<Res> => {
    const request = sendable(requestFor(method, fields))
    return links.unary(AuthService, method, request, { ...checked(options, OPTIONS_OF.call), repeatable: true })
  }
  const change = async <Req extends object, Res>(
    method: MethodOf<Req, Res, 'unary'>,
    fields: NoInfer<Partial<Req>>,
    options?: CallOptions,
  ): Promise<void> => {
    await links.unary(AuthService, method, sendable(requestFor(method, fields)), checked(options, OPTIONS_OF.call))
  }

  const allow = (role: string, access: Access, keys: KeyRange, options?: CallOptions): Promise<void> => {
    const permType = ACCESSES[access]
    if (permType === undefined) throw new TypeError(`access is one of read, write and readwrite, not ${String(access)}`)
    const perm = Object.assign(new authpb.Permission(), { permType, ...keys })
    return change(methods.roleGrantPermission, { name: role, perm }, options)
  }
  const forbid = (role: string, keys: KeyRange, options?: CallOptions): Promise<void> =>
    change(methods.roleRevokePermission, { role, ...keys }, options)

  return {
    enable: (options) => change(methods.authEnable, {}, options),
    disable: (options) => change(methods.authDisable, {}, options),
    isEnabled: async (options) => (await read(methods.authStatus, {}, options)).enabled,
    users: async (options) => (await read(methods.userList, {}, options)).users,
    addUser: (name, password, options) => {
      const userOptions = Object.assign(new authpb.UserAddOptions(), { noPassword: password === undefined })
      return change(methods.userAdd, { name, password: password ?? '', options: userOptions }, options)
    },
    removeUser: (name, options) => change(methods.userDelete, { name }, options),
    setPassword: (name, password, options) => change(methods.userChangePassword, { name, password }, options),
    roles: async (user, options) => {
      if (user === undefined) return (await read(methods.roleList, {}, options)).roles
      return (await read(methods.userGet, { name: user }, options)).roles
    },
    addRole: (name, options) => change(methods.roleAdd, { name }, options),
    removeRole: (role, options) => change(methods.roleDelete, { role }, options),
    grantRole: (user, role, options) => change(methods.userGrantRole, { user, role }, options),
    revokeRole: (name, role, options) => change(methods.userRevokeRole, { name, role }, options),
    permissions: async (role, options) => (await read(methods.roleGet, { role }, options)).perm.map(permissionOf),
    allow: async (role, access, key, options) => allow(role, access, one(key), options),
    allowPrefix: async (role, access, prefix, options) => allow(role, access, prefixOf(prefix), options),
    allowAll: async (role, access, keys: Keys, options) => allow(role, access, rangeOf(keys), options),
    forbid: async (role, key, options) => forbid(role, one(key), options),
    forbidPrefix: async (role, prefix, options) => forbid(role, prefixOf(prefix), options),
    forbidAll: async (role, keys, options) => forbid(role, rangeOf(keys), options),
  }
}

const permissionOf = ({ permType, key, rangeEnd }: authpb.Permission): Permission => {
  const access = (Object.keys(ACCESSES) as Access[]).find((name) => ACCESSES[name] === permType) ?? 'read'
  if (rangeEnd.length === 0) return { access, key: dataOf(key) }
  // A range end of a single zero byte means up to the last key.
  const isOpen = rangeEnd.length === 1 && rangeEnd[0] === 0
  return { access, keys: { from: dataOf(key), ...(!isOpen && { to: dataOf(rangeEnd) }) } }
}
