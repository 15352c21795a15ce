// Applies the requests of etcdserverpb.Auth in the log.

import {
  type AuthStore,
  type TokenGrant,
  type HashPasswordSync,
  type AuthTokenProvider,
  ROOT,
  addRole,
  addUser,
  changePassword,
  deleteRole,
  deleteUser,
  disableAuth,
  enableAuth,
  grantPermission,
  grantRole,
  noTokens,
  revokePermission,
  revokeRole,
} from '../auth/index.ts'
import { EMPTY_BYTES, type Index } from '../../base/index.ts'
import type { Logger, Status } from '../../env/index.ts'
import { authpb, errors, etcdserverpb } from '../../proto/index.ts'
import { applyAndLogAuthChange } from './auth-log.ts'
import { type ApplyOutcome, type AppliedResponse, refusedOutcome, successOutcome } from './outcome.ts'
import { headerAt } from './txn.ts'

/** Is told of logins and of changed users, to create and invalidate tokens. It never changes replicated state. */
export type TokenListener = Pick<AuthTokenProvider, 'assign' | 'applied' | 'forgetUser' | 'forgetAll'>

export const NO_TOKENS: TokenListener = noTokens

export interface AuthRequestsParts {
  readonly authStore: AuthStore
  readonly tokens: TokenListener
  readonly hashNow: HashPasswordSync
  readonly logger: Logger
  /** Returns the store's current revision, for response headers. */
  readonly revision: () => number
}

export class AuthRequests {
  readonly #parts: AuthRequestsParts

  constructor(parts: AuthRequestsParts) {
    this.#parts = parts
  }

  /**
   * Applies the message of `request` that concerns users and roles; undefined when there is none. The permission is
   * already checked.
   */
  apply(request: etcdserverpb.InternalRaftRequest, index: Index): ApplyOutcome | undefined {
    if (request.authenticate !== undefined) return this.#authenticate(request.authenticate, index)
    const change = () => this.#changeUser(request) ?? this.#changeRole(request) ?? this.#switch(request)
    return this.#read(request) ?? applyAndLogAuthChange(request, this.#parts, change)
  }

  #switch({ authEnable, authDisable }: etcdserverpb.InternalRaftRequest): ApplyOutcome | undefined {
    const { authStore, tokens } = this.#parts
    if (authEnable !== undefined) return this.#done(enableAuth(authStore), new etcdserverpb.AuthEnableResponse())
    if (authDisable === undefined) return undefined
    disableAuth(authStore)
    tokens.forgetAll()
    return this.#done(undefined, new etcdserverpb.AuthDisableResponse())
  }

  #changeUser(request: etcdserverpb.InternalRaftRequest): ApplyOutcome | undefined {
    const { authStore, tokens, hashNow } = this.#parts
    const { authUserAdd, authUserDelete, authUserChangePassword, authUserGrantRole, authUserRevokeRole } = request
    if (authUserAdd !== undefined) {
      return this.#done(addUser(authStore, authUserAdd, hashNow), new etcdserverpb.AuthUserAddResponse())
    }
    if (authUserDelete !== undefined) {
      const refusal = deleteUser(authStore, authUserDelete.name)
      if (refusal === undefined) tokens.forgetUser(authUserDelete.name)
      return this.#done(refusal, new etcdserverpb.AuthUserDeleteResponse())
    }
    if (authUserChangePassword !== undefined) {
      const refusal = changePassword(authStore, authUserChangePassword, hashNow)
      if (refusal === undefined) tokens.forgetUser(authUserChangePassword.name)
      return this.#done(refusal, new etcdserverpb.AuthUserChangePasswordResponse())
    }
    if (authUserGrantRole !== undefined) {
      return this.#done(grantRole(authStore, authUserGrantRole), new etcdserverpb.AuthUserGrantRoleResponse())
    }
    if (authUserRevokeRole === undefined) return undefined
    return this.#done(revokeRole(authStore, authUserRevokeRole), new etcdserverpb.AuthUserRevokeRoleResponse())
  }

  #changeRole(request: etcdserverpb.InternalRaftRequest): ApplyOutcome | undefined {
    const { authStore } = this.#parts
    const { authRoleAdd, authRoleDelete, authRoleGrantPermission, authRoleRevokePermission } = request
    if (authRoleAdd !== undefined) {
      return this.#done(addRole(authStore, authRoleAdd.name), new etcdserverpb.AuthRoleAddResponse())
    }
    if (authRoleDelete !== undefined) {
      return this.#done(deleteRole(authStore, authRoleDelete.role), new etcdserverpb.AuthRoleDeleteResponse())
    }
    if (authRoleGrantPermission !== undefined) {
      const response = new etcdserverpb.AuthRoleGrantPermissionResponse()
      return this.#done(grantPermission(authStore, authRoleGrantPermission), response)
    }
    if (authRoleRevokePermission === undefined) return undefined
    const response = new etcdserverpb.AuthRoleRevokePermissionResponse()
    return this.#done(revokePermission(authStore, authRoleRevokePermission), response)
  }

  #read(request: etcdserverpb.InternalRaftRequest): ApplyOutcome | undefined {
    const { authStore } = this.#parts
    if (request.authStatus !== undefined) {
      const response = new etcdserverpb.AuthStatusResponse()
      response.enabled = authStore.enabled
      response.authRevision = authStore.revision
      return this.#done(undefined, response)
    }
    if (request.authUserList !== undefined) {
      const response = new etcdserverpb.AuthUserListResponse()
      response.users = authStore.userNames()
      return this.#done(undefined, response)
    }
    if (request.authRoleList !== undefined) {
      const response = new etcdserverpb.AuthRoleListResponse()
      response.roles = authStore.roleNames()
      return this.#done(undefined, response)
    }
    if (request.authUserGet !== undefined) {
      const user = authStore.user(request.authUserGet.name)
      const response = new etcdserverpb.AuthUserGetResponse()
      response.roles = [...(user?.roles ?? [])]
      return this.#done(user === undefined ? errors.userNotFound : undefined, response)
    }
    if (request.authRoleGet === undefined) return undefined
    const role = authStore.role(request.authRoleGet.role)
    const response = new etcdserverpb.AuthRoleGetResponse()
    response.perm = request.authRoleGet.role === ROOT ? [everything()] : [...(role?.keyPermission ?? [])]
    return this.#done(role === undefined ? errors.roleNotFound : undefined, response)
  }

  /**
   * Applies a login. The entry holds no password: the member that received the call verified it before proposing, and
   * that member also checks that nothing has changed in between.
   */
  #authenticate({ name, simpleToken }: etcdserverpb.InternalAuthenticateRequest, index: Index): ApplyOutcome {
    const { authStore, tokens, revision } = this.#parts
    if (!authStore.enabled) return refusedOutcome(errors.authNotEnabled)
    const user = authStore.user(name)
    if (user === undefined || user.options?.noPassword === true) return refusedOutcome(errors.authFailed)
    const grant: TokenGrant = { user: name, authRevision: authStore.revision, prefix: simpleToken, index }
    tokens.assign(grant)
    const response = new etcdserverpb.AuthenticateResponse()
    response.header = headerAt(revision())
    return { response, status: undefined, swept: undefined, grant }
  }

  #done(refusal: Status | undefined, response: AppliedResponse): ApplyOutcome {
    if (refusal !== undefined) return refusedOutcome(refusal)
    response.header = headerAt(this.#parts.revision())
    return successOutcome(response)
  }
}

/** Returns the permission shown for the role root, whatever was granted to it. */
function everything(): authpb.Permission {
  const permission = new authpb.Permission()
  permission.permType = authpb.PermissionType.READWRITE
  permission.key = EMPTY_BYTES
  permission.rangeEnd = new Uint8Array([0])
  return permission
}
