// Logs changes of users and roles with etcd's messages and fields, which audits search for.

import { type AuthStore, ROOT } from '../auth/index.ts'
import type { Logger } from '../../env/index.ts'
import { authpb, errors, type etcdserverpb } from '../../proto/index.ts'
import type { ApplyOutcome } from './outcome.ts'

/**
 * Runs `apply` for `request` and logs the resulting changes. Reads are not logged. A refused request is logged only if
 * it tried to delete the root user or role, or to revoke that role from root.
 */
export function applyAndLogAuthChange(
  request: etcdserverpb.InternalRaftRequest,
  { authStore, logger }: { readonly authStore: AuthStore; readonly logger: Logger },
  apply: () => ApplyOutcome | undefined,
): ApplyOutcome | undefined {
  const wasEnabled = authStore.enabled
  const rolesBefore = rolesOf(authStore, userOf(request))
  const outcome = apply()
  if (outcome === undefined) return undefined
  if (outcome.status === errors.invalidAuthManagement) logProtectedRoot(request, logger)
  if (outcome.status !== undefined) return outcome
  if (request.authEnable !== undefined) {
    logger.info(
      wasEnabled ? 'authentication is already enabled; ignored auth enable request' : 'enabled authentication',
    )
  } else if (request.authDisable !== undefined) {
    if (wasEnabled) logger.info('disabled authentication')
  } else {
    logUserChange(request, logger, rolesBefore, rolesOf(authStore, userOf(request)))
    logRoleChange(request, logger)
  }
  return outcome
}

const userOf = (request: etcdserverpb.InternalRaftRequest): string | undefined =>
  request.authUserDelete?.name ??
  request.authUserChangePassword?.name ??
  request.authUserGrantRole?.user ??
  request.authUserRevokeRole?.name

const rolesOf = (authStore: AuthStore, user: string | undefined): readonly string[] =>
  (user === undefined ? undefined : authStore.user(user)?.roles) ?? []

function logUserChange(
  request: etcdserverpb.InternalRaftRequest,
  logger: Logger,
  before: readonly string[],
  after: readonly string[],
): void {
  const { authUserAdd, authUserDelete, authUserChangePassword, authUserGrantRole, authUserRevokeRole } = request
  if (authUserAdd !== undefined) logger.info('added a user', { 'user-name': authUserAdd.name })
  else if (authUserDelete !== undefined) {
    logger.info('deleted a user', { 'user-name': authUserDelete.name, 'user-roles': before })
  } else if (authUserChangePassword !== undefined) {
    logger.info('changed a password of a user', { 'user-name': authUserChangePassword.name, 'user-roles': before })
  } else if (authUserGrantRole !== undefined) {
    const { user, role } = authUserGrantRole
    const fields = { 'user-name': user, 'user-roles': after }
    if (before.includes(role)) {
      logger.warn('ignored grant role request to a user', { ...fields, 'duplicate-role-name': role })
    } else logger.info('granted a role to a user', { ...fields, 'added-role-name': role })
  } else if (authUserRevokeRole !== undefined) {
    logger.info('revoked a role from a user', {
      'user-name': authUserRevokeRole.name,
      'old-user-roles': before,
      'new-user-roles': after,
      'revoked-role-name': authUserRevokeRole.role,
    })
  }
}

function logRoleChange(request: etcdserverpb.InternalRaftRequest, logger: Logger): void {
  const { authRoleAdd, authRoleDelete, authRoleGrantPermission, authRoleRevokePermission } = request
  if (authRoleAdd !== undefined) logger.info('created a role', { 'role-name': authRoleAdd.name })
  else if (authRoleDelete !== undefined) logger.info('deleted a role', { 'role-name': authRoleDelete.role })
  else if (authRoleGrantPermission?.perm !== undefined) {
    const { name, perm } = authRoleGrantPermission
    // The permission goes to a role, but etcd's message and field say "user", and ours must match them.
    logger.info('granted/updated a permission to a user', {
      'user-name': name,
      'permission-name': PERMISSION_NAMES.get(perm.permType) ?? '',
      ...rangeFields(perm),
    })
  } else if (authRoleRevokePermission !== undefined) {
    const { role } = authRoleRevokePermission
    logger.info('revoked a permission on range', { 'role-name': role, ...rangeFields(authRoleRevokePermission) })
  }
}

const PERMISSION_NAMES = new Map<number, string>(
  Object.entries(authpb.PermissionType).map(([name, value]) => [value, name]),
)

const rangeFields = ({ key, rangeEnd }: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array }) => ({
  key: Buffer.from(key).toString(),
  'range-end': Buffer.from(rangeEnd).toString(),
})

function logProtectedRoot(request: etcdserverpb.InternalRaftRequest, logger: Logger): void {
  if (request.authUserDelete !== undefined) logger.error("cannot delete 'root' user", { 'user-name': ROOT })
  else if (request.authRoleDelete !== undefined) logger.error("cannot delete 'root' role", { 'role-name': ROOT })
  else if (request.authUserRevokeRole !== undefined) {
    logger.error("'root' user cannot revoke 'root' role", { 'user-name': ROOT, 'role-name': ROOT })
  }
}
