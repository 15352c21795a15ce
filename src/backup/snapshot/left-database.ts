// Writes etcd's bbolt database into the data directory of a stopped member, so that etcd can take it over. quorate's
// stores are only read, never converted, because the release that wrote them must still be able to open them.

import { NO_INDEX } from '../../base/index.ts'
import { type Clock, type RowSource, silentLogger } from '../../env/index.ts'
import {
  type DatabaseWrite,
  type WrittenEtcdDatabase,
  SnapshotLost,
  appliedIndexOf,
  asCompletedStore,
  isSamePoint,
  writeDatabaseForEtcd,
  receivedPointOf,
} from '../../member/index.ts'
import { planPlainFile, readWal } from '../../storage/index.ts'
import { type StoppedMember, openStopped } from './stopped-member.ts'

export interface DatabaseExportParts extends Pick<DatabaseWrite, 'fs' | 'freeBytes'> {
  readonly clock: Clock
}

/**
 * Writes `member/snap/db` from the store, and resolves when it is durable. The server must be stopped.
 * @throws Error without a store, a log or space; BackendLocked and FileLocked while a server runs; SnapshotLost,
 * OriginMismatch
 */
export async function exportEtcdDatabaseIn(
  parts: DatabaseExportParts,
  dataDir: string,
  walDir: string,
): Promise<WrittenEtcdDatabase> {
  const { fs, clock, freeBytes } = parts
  await using member = await openStopped(dataDir, { fs, clock, walDir, access: 'export' })
  const rows = await stateForLog(member)
  if (rows === undefined) throw new Error(`${member.memberDir}: the store is empty`)
  return await writeDatabaseForEtcd({ fs, freeBytes, planFile: planPlainFile }, member.snapDir, rows)
}

/**
 * Returns the store to export; undefined if it is empty. It must include the log's last Raft snapshot, because etcd
 * replays the log only from there.
 * @throws SnapshotLost
 */
async function stateForLog({ fs, stores, current, walDir, snapDir }: StoppedMember): Promise<RowSource | undefined> {
  const applied = current === undefined ? NO_INDEX : appliedIndexOf(current)
  const { snapshot } = await readWal(fs, walDir, snapDir, { logger: silentLogger })
  if (snapshot === undefined || snapshot.index <= applied) return applied === NO_INDEX ? undefined : current
  // The member was killed while it installed the snapshot of a leader.
  const received = stores.find((store) => isSamePoint(snapshot, receivedPointOf(store)))
  if (received === undefined) throw new SnapshotLost(applied, snapshot.index)
  return asCompletedStore(received)
}
