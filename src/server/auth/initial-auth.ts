// Initial authentication of a new cluster (`--quorate-root-password-file`): creates the user root and enables
// authentication before clients are served.

import { errorText } from '../../base/index.js'
import { type AuthStore, FIRST_REVISION, ROOT } from '../../core/auth/index.js'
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
/** Auth revision after the last step. Any change of users or roles, or disabling authentication, raises it further. */
const LAST_REVISION = FIRST_REVISION + 2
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
 * Resolves when clients may be served: authentication is on, or the cluster has users or roles of its own, which stay
 * as they are. Waits while there is no quorum. Rejects only with the file's `refusal`, if root would need it.
 *
 * Every member with the flag takes the missing steps, which are idempotent: during a rolling update the leader may not
 * have the flag yet. While a member's release has no authentication, the cluster is open to everybody anyway, and the
 * update needs this member to be ready. It then resolves at once, and continues until the last such member is replaced.
 */
export const openInitialAuth = (parts: InitialAuthParts, file: RootPassword): Promise<void> =>
  new Promise((serve, refuse) => void settle(parts, file, serve).then(serve, refuse))

async function settle(parts: InitialAuthParts, file: RootPassword, serve: () => void): Promise<void> {
  const { member, authStore, clock, eventHistory } = parts
  let pauseMs = PAUSE_MS
  // Without a quorum, a member that knows the users and roles still serves the calls that need no quorum.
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
      // A learner joins a cluster that has settled this.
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
 * Returns false if a member does not support authentication.
 * @throws CallFailed, StartFailed
 */
async function takeSteps({ authStore, channel, eventHistory }: InitialAuthParts, file: RootPassword): Promise<boolean> {
  const { password, refusal } = file
  const { authStatus, userAdd, userGrantRole, authEnable } = AuthService.methods
  const call = <Req, Res>(method: MethodDescriptor<Req, Res, 'unary'>, request: Req): Promise<Res> =>
    channel.unary(AuthService, method, request, { origin: ORIGIN, caller: MEMBER })
  // The response comes through the log: after it, `authStore` is as new as the request.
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
  // Hashing the password takes long enough for another member to finish.
  if (isSettled(authStore)) return true
  if (!authStore.isRoot(ROOT))
    await call(userGrantRole, Object.assign(new etcdserverpb.AuthUserGrantRoleRequest(), { user: ROOT, role: ROOT }))
  await call(authEnable, new etcdserverpb.AuthEnableRequest())
  eventHistory.did('created the user root and switched authentication on')
  return true
}
