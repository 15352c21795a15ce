// Applies the requests of etcdserverpb.Auth to users and roles, with etcd's checks in etcd's order
// (server/auth/store.go). The caller has checked the permission.
//
// Every change raises the auth revision, except enabling authentication, so that earlier tokens stay valid.

import { copyBytes, equalBytes } from '../../base/index.js'
import type { Status } from '../../env/index.js'
import { authpb, bytesOfText, errors, type etcdserverpb } from '../../proto/index.js'
import { type Accounts, ROOT, inByteOrder } from './accounts.js'
import { goSorted } from './go-sort.js'
import { isTurnedAround, rangeOf } from './key-ranges.js'

/** Undefined on success, also when there was nothing to do. */
type Refusal = Status | undefined

/** Hashes a password synchronously with bcrypt: only for logs of etcd 3.4, which contain plain passwords. */
export type HashNow = (password: string) => Uint8Array

export function enableAuth(accounts: Accounts): Refusal {
  if (accounts.enabled) return undefined
  if (accounts.user(ROOT) === undefined) return errors.rootUserMissing
  if (!accounts.isRoot(ROOT)) return errors.rootRoleMissing
  accounts.setEnabled(true)
  return undefined
}

export function disableAuth(accounts: Accounts): void {
  if (!accounts.enabled) return
  accounts.setEnabled(false)
  accounts.raiseRevision()
}

// Users

export function addUser(accounts: Accounts, request: etcdserverpb.AuthUserAddRequest, hashNow: HashNow): Refusal {
  if (request.name === '') return errors.userNameEmpty
  if (accounts.user(request.name) !== undefined) return errors.userExists
  const user = new authpb.User()
  user.name = bytesOfText(request.name)
  user.options = request.options ?? new authpb.UserAddOptions()
  return storePassword(accounts, user, request, hashNow)
}

export function deleteUser(accounts: Accounts, name: string): Refusal {
  if (accounts.enabled && name === ROOT) return errors.invalidAuthManagement
  if (accounts.user(name) === undefined) return errors.userNotFound
  accounts.deleteUser(name)
  accounts.raiseRevision()
  return undefined
}

export function changePassword(
  accounts: Accounts,
  request: etcdserverpb.AuthUserChangePasswordRequest,
  hashNow: HashNow,
): Refusal {
  const user = accounts.user(request.name)
  return user === undefined ? errors.userNotFound : storePassword(accounts, copyOf(user), request, hashNow)
}

/** Stores a password; `user` is owned. A user without password gets none. */
function storePassword(
  accounts: Accounts,
  user: authpb.User,
  { password, hashedPassword }: { readonly password: string; readonly hashedPassword: string },
  hashNow: HashNow,
): Refusal {
  if (user.options?.noPassword !== true) {
    if (hashedPassword === '' && password !== '') user.password = hashNow(password)
    else if (BASE64.test(hashedPassword)) user.password = Buffer.from(hashedPassword, 'base64')
    else return errors.noPasswordUser
  }
  accounts.putUser(user)
  accounts.raiseRevision()
  return undefined
}

const BASE64 = /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$/

/** The role root needs no role object: its rights are not stored. */
export function grantRole(accounts: Accounts, { user: name, role }: etcdserverpb.AuthUserGrantRoleRequest): Refusal {
  const user = accounts.user(name)
  if (user === undefined) return errors.userNotFound
  if (role !== ROOT && accounts.role(role) === undefined) return errors.roleNotFound
  if (user.roles.includes(role)) return undefined
  putRoles(accounts, user, inByteOrder([...user.roles, role]))
  accounts.raiseRevision()
  return undefined
}

export function revokeRole(accounts: Accounts, { name, role }: etcdserverpb.AuthUserRevokeRoleRequest): Refusal {
  if (accounts.enabled && name === ROOT && role === ROOT) return errors.invalidAuthManagement
  const user = accounts.user(name)
  if (user === undefined) return errors.userNotFound
  if (!user.roles.includes(role)) return errors.roleNotGranted
  putRoles(
    accounts,
    user,
    user.roles.filter((granted) => granted !== role),
  )
  accounts.raiseRevision()
  return undefined
}

function putRoles(accounts: Accounts, user: authpb.User, roles: string[]): void {
  const changed = copyOf(user)
  changed.roles = roles
  accounts.putUser(changed)
}

const copyOf = (user: authpb.User): authpb.User => Object.assign(new authpb.User(), user)

// Roles

export function addRole(accounts: Accounts, name: string): Refusal {
  if (name === '') return errors.roleNameEmpty
  if (accounts.role(name) !== undefined) return errors.roleExists
  putPermissions(accounts, bytesOfText(name), [])
  accounts.raiseRevision()
  return undefined
}

/** Deletes a role and revokes it from all users. */
export function deleteRole(accounts: Accounts, role: string): Refusal {
  if (accounts.enabled && role === ROOT) return errors.invalidAuthManagement
  if (accounts.role(role) === undefined) return errors.roleNotFound
  accounts.deleteRole(role)
  for (const name of accounts.userNames()) {
    const user = accounts.user(name)
    if (user?.roles.includes(role) !== true) continue
    putRoles(
      accounts,
      user,
      user.roles.filter((granted) => granted !== role),
    )
  }
  accounts.raiseRevision()
  return undefined
}

/**
 * Grants a permission. If the first permission with the same key has the same range, its type is replaced. Otherwise a
 * new one is added. Of several with the same key, Go's sort decides which is the first, and later grants replace it.
 */
export function grantPermission(
  accounts: Accounts,
  { name, perm }: etcdserverpb.AuthRoleGrantPermissionRequest,
): Refusal {
  if (perm === undefined) return errors.permissionNotGiven
  if (!isValid(perm)) return errors.invalidAuthManagement
  const role = accounts.role(name)
  if (role === undefined) return errors.roleNotFound
  const granted = new authpb.Permission()
  granted.permType = perm.permType
  granted.key = copyBytes(perm.key)
  granted.rangeEnd = copyBytes(perm.rangeEnd)
  const permissions = withPermission(role.keyPermission, granted)
  putPermissions(accounts, role.name, permissions)
  accounts.raiseRevision()
  return undefined
}

function withPermission(permissions: readonly authpb.Permission[], granted: authpb.Permission): authpb.Permission[] {
  const first = permissions.findIndex(({ key }) => Buffer.compare(key, granted.key) >= 0)
  return first !== -1 && isSameRange(permissions[first]!, granted)
    ? permissions.with(first, granted)
    : goSorted([...permissions, granted], (a, b) => Buffer.compare(a.key, b.key) < 0)
}

/** Tells whether the role has a permission for exactly the range of a grant that allows more than the grant. */
export function hasWiderPermission(
  accounts: Accounts,
  { name, perm }: etcdserverpb.AuthRoleGrantPermissionRequest,
): boolean {
  return perm !== undefined && isAnyWider(accounts.role(name)?.keyPermission ?? [], perm)
}

/** Tells whether the role would still have such a permission after the grant, which is valid. */
export function keepsWiderPermission(
  accounts: Accounts,
  { name, perm }: etcdserverpb.AuthRoleGrantPermissionRequest,
): boolean {
  return (
    perm !== undefined &&
    isValid(perm) &&
    isAnyWider(withPermission(accounts.role(name)?.keyPermission ?? [], perm), perm)
  )
}

const isAnyWider = (permissions: readonly authpb.Permission[], granted: authpb.Permission): boolean =>
  granted.permType !== authpb.PermissionType.READWRITE &&
  permissions.some((other) => other.permType !== granted.permType && isSameRange(other, granted))

const isValid = ({ key, rangeEnd }: Ranged): boolean => key.length > 0 && !isTurnedAround(rangeOf(key, rangeEnd))

/**
 * Tells whether a grant leaves permissions with the same key in another order than that of their grants. Members of
 * earlier releases keep that order. `isRevokedFirst`: the range is revoked before the grant.
 */
export function reordersPermissions(
  accounts: Accounts,
  { name, perm }: etcdserverpb.AuthRoleGrantPermissionRequest,
  isRevokedFirst: boolean,
): boolean {
  const role = accounts.role(name)
  if (role === undefined || perm === undefined) return false
  const before = role.keyPermission.filter((permission) => !isRevokedFirst || !isSameRange(permission, perm))
  const permissions = withPermission(before, perm)
  const inOrder = [...before, perm].sort((a, b) => Buffer.compare(a.key, b.key))
  return permissions.length === inOrder.length && permissions.some((permission, i) => permission !== inOrder[i])
}

/** Revokes the permission with exactly this range, not with a part of it. */
export function revokePermission(accounts: Accounts, request: etcdserverpb.AuthRoleRevokePermissionRequest): Refusal {
  const role = accounts.role(request.role)
  if (role === undefined) return errors.roleNotFound
  const left = role.keyPermission.filter((permission) => !isSameRange(permission, request))
  if (left.length === role.keyPermission.length) return errors.permissionNotGranted
  putPermissions(accounts, role.name, left)
  accounts.raiseRevision()
  return undefined
}

function putPermissions(accounts: Accounts, name: Uint8Array, permissions: authpb.Permission[]): void {
  const role = new authpb.Role()
  role.name = name
  role.keyPermission = permissions
  accounts.putRole(role)
}

interface Ranged {
  readonly key: Uint8Array
  readonly rangeEnd: Uint8Array
}

const isSameRange = (a: Ranged, b: Ranged): boolean => equalBytes(a.key, b.key) && equalBytes(a.rangeEnd, b.rangeEnd)
