// Initial authentication of a new cluster (`--quorate-root-password-file`): creates the user root and enables
// authentication before clients are served.

import { errorText } from '../../base/index.js'
import { type AuthStore, FIRST_AUTH_REVISION, ROOT } from '../../core/auth/index.js'
import { CallFailed, type LocalChannel, type MethodDescriptor } from '../../api/invoker/index.js'
import { type ServerCall, type Clock, type EventHistory, MEMBER, type Status, sleep } from '../../env/index.js'
import type { Member } from '../../member/index.js'
import { errors, etcdserverpb } from '../../proto/index.js'
import type { PasswordFile } from './password-file.js'

const { AuthService } = etcdserverpb
const ORIGIN: ServerCall = { metadata: { get: () => undefined }, peer: 'member', deadlineMs: undefined }
const PAUSE_MS = 100
/** Pause while waiting for members whose release has no authentication. Each attempt adds a log entry. */
const UPGRADE_PAUSE_MS = 1000
/**
 * Auth revision after root is created and has its role. A higher one shows that somebody else has changed users or
 * roles, or has disabled authentication.
 */
const LAST_REVISION = FIRST_AUTH_REVISION + 2
const TASK = 'create the user root'

type RootPassword = Pick<PasswordFile, 'password' | 'refusal'>

export interface InitialAuthParts {
  readonly member: Pick<Member, 'isClosing'>
  readonly authStore: Pick<AuthStore, 'enabled' | 'isRoot' | 'revision' | 'userNames'>
  readonly channel: Pick<LocalChannel, 'unary'>
  readonly clock: Clock
  readonly eventHistory: EventHistory
}

/**
 * Creates the user root and enables authentication, unless the cluster has users or roles of its own. Resolves when
 * clients may be served, and waits while there is no quorum. Rejects only with `file.refusal`, if root would have to be
 * created with an unusable password.
 *
 * Every member with the flag takes the missing steps, which are idempotent, because during a rolling update the leader
 * may not have the flag yet. If some member runs a release without authentication, this resolves early and retries in
 * the background: the cluster is open to everybody anyway, and the rolling update waits for this member to be ready.
 */
export const openInitialAuth = (parts: InitialAuthParts, file: RootPassword): Promise<void> =>
  new Promise((serve, refuse) => void settle(parts, file, serve).then(serve, refuse))

async function settle(parts: InitialAuthParts, file: RootPassword, serve: () => void): Promise<void> {
  const { member, authStore, clock, eventHistory } = parts
  let pauseMs = PAUSE_MS
  // Check the local state first. If authentication is already set up, the member must not wait for a quorum here, since
  // it can serve some calls without one.
  while (!member.isClosing && !isSettled(authStore)) {
    try {
      if (await takeSteps(parts, file)) break
      eventHistory.waits(
        TASK,
        'a member runs a release without authentication; until it is upgraded, clients need no user',
      )
      pauseMs = UPGRADE_PAUSE_MS
      serve()
    } catch (error) {
      if (error === file.refusal) throw error
      // A learner may not make these calls. It need not either: the cluster that it joined has set up authentication.
      if (isRefusal(error, errors.notSupportedForLearner) || isSettled(authStore)) break
      eventHistory.waits(TASK, errorText(error))
    }
    await sleep(clock, pauseMs)
  }
  eventHistory.waits(TASK, undefined)
}

const isSettled = (authStore: InitialAuthParts['authStore']): boolean =>
  authStore.enabled || authStore.revision > LAST_REVISION || authStore.userNames().some((name) => name !== ROOT)

const isRefusal = (error: unknown, status: Status): boolean => error instanceof CallFailed && error.status === status

/**
 * Creates root, grants its role and enables authentication. Returns false if a member does not support authentication.
 * @throws CallFailed, StartFailed
 */
async function takeSteps({ authStore, channel, eventHistory }: InitialAuthParts, file: RootPassword): Promise<boolean> {
  const { password, refusal } = file
  const { authStatus, userAdd, userGrantRole, authEnable } = AuthService.methods
  const call = <Req, Res>(method: MethodDescriptor<Req, Res, 'unary'>, request: Req): Promise<Res> =>
    channel.unary(AuthService, method, request, { origin: ORIGIN, caller: MEMBER })
  // AuthStatus goes through the Raft log, so `authStore` is up to date once the call returns.
  await call(authStatus, new etcdserverpb.AuthStatusRequest())
  if (isSettled(authStore)) return true
  if (refusal !== undefined && authStore.userNames().length === 0) throw refusal
  try {
    if (authStore.userNames().length === 0)
      await call(userAdd, Object.assign(new etcdserverpb.AuthUserAddRequest(), { name: ROOT, password }))
  } catch (error) {
    if (isRefusal(error, errors.notCapable)) return false
    if (!isRefusal(error, errors.userExists)) throw error
  }
  // Check again: another member may have finished the setup while the password was hashed.
  if (isSettled(authStore)) return true
  if (!authStore.isRoot(ROOT))
    await call(userGrantRole, Object.assign(new etcdserverpb.AuthUserGrantRoleRequest(), { user: ROOT, role: ROOT }))
  await call(authEnable, new etcdserverpb.AuthEnableRequest())
  eventHistory.did('created the user root and switched authentication on')
  return true
}
