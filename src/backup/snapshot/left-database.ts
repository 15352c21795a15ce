// Writes etcd's bbolt database into the data directory of a stopped member, so that etcd can take it over. quorate's
// stores are only read, never converted, because the release that wrote them must still be able to open them.

import { NO_INDEX } from '../../base/index.ts'
import { type Backend, type Clock, type FileSystem, type RowSource, silentLogger } from '../../env/index.ts'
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
import { hintOf } from '../../core/mvcc/index.ts'
import {
  databaseIn,
  hasWal,
  isEncrypted,
  levelDirectories,
  memberDirIn,
  openDiskStore,
  planPlainFile,
  readWal,
  snapDirIn,
  storeMismatch,
  salvageLogIdentity,
} from '../../storage/index.ts'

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
  const [memberDir, snapDir] = [memberDirIn(dataDir), snapDirIn(memberDirIn(dataDir))]
  if (await isEncrypted(fs, memberDir)) {
    throw new Error(
      `${memberDir} is encrypted, so etcd cannot take it over: replace the member, or restore a snapshot of it`,
    )
  }
  const open = (path: string): Promise<Backend> =>
    openDiskStore(path, { fs, clock, logger: silentLogger, hintOf, keepsFormat: true })
  const directories = await levelDirectories(fs, memberDir, open).list()
  if (directories.length === 0) throw new Error(`${memberDir}: no store of quorate`)
  if (!(await hasWal(fs, walDir))) throw new Error(`${walDir}: no log`)
  const stores: Backend[] = []
  try {
    for (const directory of directories) stores.push(await open(`${memberDir}/${directory}`))
    const { identity } = await salvageLogIdentity(fs, walDir, snapDir)
    for (const directory of directories) {
      const mismatch = identity && (await storeMismatch(fs, `${memberDir}/${directory}`, walDir, identity))
      if (mismatch !== undefined) throw mismatch
    }
    // Fail if a running etcd holds the lock of its database: it would go on writing to the replaced file.
    if (await fs.exists(databaseIn(snapDir))) await (await fs.lock(databaseIn(snapDir))).release()
    const rows = await stateForLog(fs, stores, walDir, snapDir)
    if (rows === undefined) throw new Error(`${memberDir}: the store is empty`)
    return await writeDatabaseForEtcd({ fs, freeBytes, planFile: planPlainFile }, snapDir, rows)
  } finally {
    for (const store of stores) await store.close()
  }
}

/**
 * Returns the store to export; undefined if it is empty. It must include the log's last Raft snapshot, because etcd
 * replays the log only from there.
 * @throws SnapshotLost
 */
async function stateForLog(
  fs: FileSystem,
  stores: readonly Backend[],
  walDir: string,
  snapDir: string,
): Promise<RowSource | undefined> {
  const newest = stores.reduce((a, b) => (appliedIndexOf(b) > appliedIndexOf(a) ? b : a))
  const applied = appliedIndexOf(newest)
  const { snapshot } = await readWal(fs, walDir, snapDir, { logger: silentLogger })
  if (snapshot === undefined || snapshot.index <= applied) return applied === NO_INDEX ? undefined : newest
  // The member was killed while it installed the snapshot of a leader.
  const received = stores.find((store) => isSamePoint(snapshot, receivedPointOf(store)))
  if (received === undefined) throw new SnapshotLost(applied, snapshot.index)
  return asCompletedStore(received)
}
