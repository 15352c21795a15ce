// Sets the data of a replaced member aside: one copy is kept as `*.damaged` if the disk also has room for the new
// data.

import type { ServerConfig } from '../../config/index.js'
import { type FileSystem, type Logger, STORE_DIRECTORIES } from '../../../env/index.js'
import type { Directories } from '../../../host/index.js'

/** The new data will be about as large as the old data, and grows. */
const ROOM_FACTOR = 2
/** This entry belongs to a volume that is mounted at the directory, so it is never removed. */
const LOST_AND_FOUND = 'lost+found'

export interface OldDataParts {
  readonly fs: FileSystem
  readonly directories: Pick<Directories, 'freeBytes'>
  readonly logger: Logger
}

/** Clears the directories of the log, the snapshots and the store. It can be repeated after an interruption. */
export async function setOldDataAside(
  { memberDir, snapDir, walDir }: Pick<ServerConfig, 'memberDir' | 'snapDir' | 'walDir'>,
  { fs, directories, logger }: OldDataParts,
): Promise<void> {
  const dirs = [...STORE_DIRECTORIES.map((directory) => `${memberDir}/${directory}`), snapDir, walDir]
  for (const dir of dirs) {
    if (!(await fs.exists(dir))) continue
    const kept = `${dir}.damaged`
    await fs.removeTree(kept)
    const hasRoom = (await directories.freeBytes(dir)) >= ROOM_FACTOR * (await sizeOf(fs, dir))
    const isKept = hasRoom && (await unlessMounted(fs.rename(dir, kept)))
    if (!isKept) await remove(fs, dir)
    await fs.syncDirectory(dir.slice(0, dir.lastIndexOf('/')))
    if (isKept) logger.warn('set old data aside', { path: kept })
    else logger.warn('removed old data, which could not be kept', { path: dir, 'has-room': hasRoom })
  }
}

async function remove(fs: FileSystem, dir: string): Promise<void> {
  const names = await fs.list(dir)
  for (const name of names) if (name !== LOST_AND_FOUND) await fs.removeTree(`${dir}/${name}`)
  if (!names.includes(LOST_AND_FOUND)) await unlessMounted(fs.removeTree(dir))
}

/** Returns false if a volume is mounted at the directory, which then cannot be moved. */
async function unlessMounted(change: Promise<void>): Promise<boolean> {
  try {
    await change
    return true
  } catch (error) {
    if ((error as { readonly code?: unknown }).code === 'EBUSY') return false
    throw error
  }
}

/** Size of the files directly in the directory. */
async function sizeOf(fs: FileSystem, directory: string): Promise<number> {
  let bytes = 0
  for (const name of await fs.list(directory)) {
    if (name.endsWith('.damaged')) continue
    const file = await fs.open(`${directory}/${name}`, 'read').catch(() => undefined)
    bytes += (await file?.sizeBytes()) ?? 0
    await file?.close()
  }
  return bytes
}
