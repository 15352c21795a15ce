// Removes all data by a few writes, without restarting the server.

import type { MemberId } from '../../base/index.ts'
import { EtcdError, type LinkedClient } from '../../client/index.ts'
import { etcdserverpb } from '../../proto/index.ts'

export async function reset(client: LinkedClient): Promise<void> {
  await Promise.all([resetAuth(client), revokeAll(client), client.cluster.disarm()])
  await client.renewLeases()
  const { revision } = await client.deleteAll('')
  await client.compact(revision).catch((error: unknown) => {
    // OUT_OF_RANGE is harmless: nothing was written since the last compaction.
    if (!(error instanceof EtcdError && error.code === 'OUT_OF_RANGE')) throw error
  })
}

/** Raises the NOSPACE alarm as if this member had exceeded its quota, or clears it. */
export async function setNoSpace(client: LinkedClient, memberId: MemberId, isFull: boolean): Promise<void> {
  if (!isFull) return client.cluster.disarm()
  const { MaintenanceService, AlarmRequest, AlarmAction, AlarmType } = etcdserverpb
  const alarm = { action: AlarmAction.ACTIVATE, memberId, alarm: AlarmType.NOSPACE }
  await client.unary(MaintenanceService, MaintenanceService.methods.alarm, Object.assign(new AlarmRequest(), alarm))
}

async function revokeAll(client: LinkedClient): Promise<void> {
  await Promise.all((await client.leases()).map((id) => client.revokeLease(id)))
}

async function resetAuth({ auth }: LinkedClient): Promise<void> {
  const [isEnabled, users, roles] = await Promise.all([auth.isEnabled(), auth.users(), auth.roles()])
  // `root` cannot be removed while authentication is enabled.
  if (isEnabled) await auth.disable()
  for (const name of users) await auth.removeUser(name)
  for (const name of roles) await auth.removeRole(name)
}
