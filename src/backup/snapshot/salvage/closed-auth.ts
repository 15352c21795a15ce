// Keeps a salvaged cluster closed. Authentication is on only while its row says so, and can be administered only by the
// user root. If a salvage may have lost either, it turns authentication on, and gives root a new password.
//
// The password is new also where root's row is intact: if authentication was in fact off, nobody may know the old one.

import { EMPTY_BYTES, type Index } from '../../../base/index.ts'
import { RowBuffer } from '../../../core/apply/index.ts'
import { AuthStore, ROOT } from '../../../core/auth/index.ts'
import type { Bucket, FileSystem } from '../../../env/index.ts'
import { authpb, messageOf } from '../../../proto/index.ts'
import { visitEntries } from '../../../storage/index.ts'
import { loggedRequestOf } from './requests.ts'
import type { SalvagedRows } from './salvaged-rows.ts'

/** What a salvage knows about its losses. */
export interface AuthLosses {
  /** The store's state of authentication is lost, or was guessed by `closeBeforeReplay`. */
  readonly isUnknown: boolean
  /** A user is lost, so that a replayed `auth enable` may have failed. */
  readonly lacksUsers: boolean
  /** Entries after `appliedIndex` may be missing. */
  readonly lacksEntries: boolean
  readonly appliedIndex: Index
}

/**
 * Turns authentication on if it may have been on, but lacks one of its rows. Returns whether it did. This precedes the
 * replay, which would otherwise apply the requests that the member had denied, such as a stranger's `user add`.
 */
export async function closeBeforeReplay(rows: SalvagedRows, damaged: ReadonlySet<Bucket>): Promise<boolean> {
  const auth = await readAuth(rows)
  const hasRoot = auth.isRoot(ROOT)
  const isNeeded = auth.enabled ? !hasRoot : damaged.has('auth') && (hasRoot || damaged.has('authUsers'))
  if (isNeeded) await closeAuth(rows, undefined)
  return isNeeded
}

/** Tells whether the cluster may have had users, and the replayed `rows` cannot be trusted to keep others out. */
export async function needsClosing(
  rows: SalvagedRows,
  { isUnknown, lacksUsers, lacksEntries, appliedIndex }: AuthLosses,
  { fs, walDir }: { readonly fs: FileSystem; readonly walDir: string },
): Promise<boolean> {
  const auth = await readAuth(rows)
  if (isUnknown || auth.enabled) return isUnknown
  if (lacksUsers || !lacksEntries) return lacksUsers
  let hasUsers = auth.userNames().length > 0
  await visitEntries(fs, walDir, (entry) => {
    const request = entry.index > appliedIndex ? loggedRequestOf(entry) : undefined
    hasUsers ||= (request?.authUserAdd ?? request?.authenticate) !== undefined || Boolean(request?.header?.username)
  })
  return hasUsers
}

/** Turns authentication on, with a root that has its role. Without `hash`, no password is valid for it. */
export async function closeAuth(rows: SalvagedRows, hash: Uint8Array | undefined): Promise<void> {
  const changes = new RowBuffer()
  const auth = await readAuth(rows, changes)
  const roles = [...new Set([...(auth.user(ROOT)?.roles ?? []), ROOT])].sort()
  const options = new authpb.UserAddOptions()
  auth.putUser(messageOf(authpb.User, { name: Buffer.from(ROOT), password: hash ?? EMPTY_BYTES, roles, options }))
  auth.setEnabled(true)
  // Before the replay, a higher revision would deny the rightful requests in the log.
  if (hash !== undefined) auth.raiseRevision()
  await rows.write(changes.take())
}

async function readAuth(rows: SalvagedRows, changes = new RowBuffer()): Promise<AuthStore> {
  const auth = new AuthStore(changes)
  for await (const slice of rows.scan('auth', EMPTY_BYTES, undefined))
    for (const { key, value } of slice) auth.load(key, value)
  for await (const slice of rows.scan('authUsers', EMPTY_BYTES, undefined))
    for (const { value } of slice) auth.loadUser(value)
  return auth
}
