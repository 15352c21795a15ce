// Writes etcd's database into the data directory of a member that was killed, or that did not write it when it stopped.

import { NO_INDEX } from '../base/index.js'
import { type Clock, type FileSystem, silentLogger } from '../env/index.js'
import { type LeftDatabase, appliedIndexOf, catchUpStore, leaveDatabase, openNewest } from '../member/index.js'
import { outlineOf } from '../mvcc/index.js'
import { hasWal, isEncrypted, levelFolders, openDiskStore, planSnapshotFile, readWal } from '../storage/index.js'

/** The server must be stopped. Durable when it resolves. @throws Error without a store or a log, and BackendLocked */
export async function leaveDatabaseIn(
  fs: FileSystem,
  clock: Clock,
  dataDir: string,
  walDir: string,
): Promise<LeftDatabase> {
  const [memberDir, snapDir] = [`${dataDir}/member`, `${dataDir}/member/snap`]
  if (await isEncrypted(fs, memberDir)) {
    throw new Error(
      `${memberDir} is encrypted, so etcd cannot take it over: replace the member, or restore a snapshot of it`,
    )
  }
  const parts = {
    fs,
    folders: levelFolders(fs, memberDir, (path) => openDiskStore(path, { fs, clock, logger: silentLogger, outlineOf })),
    logger: silentLogger,
  }
  if ((await parts.folders.list()).length === 0) throw new Error(`${memberDir}: no store of quorate`)
  if (!(await hasWal(fs, walDir))) throw new Error(`${walDir}: no log`)
  const opened = await openNewest(parts)
  let { backend } = opened
  try {
    const { snapshot } = await readWal(fs, walDir, snapDir, parts, appliedIndexOf(backend))
    // As a start does: the member may have been killed while it took over the state of another one.
    backend = (await catchUpStore(parts, opened, snapshot)).backend
    if (appliedIndexOf(backend) === NO_INDEX) throw new Error(`${memberDir}: the store is empty`)
    return await leaveDatabase({ fs, planFile: planSnapshotFile }, snapDir, backend)
  } finally {
    await backend.close()
  }
}
