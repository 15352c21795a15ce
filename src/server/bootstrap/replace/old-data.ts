// Sets the data of a replaced member aside: one copy is kept as `*.damaged` if the disk also has room for the new
// data.
//
// A store directory is renamed as a whole. The WAL and snap directories stay, and their files move one by one, because
// such a directory may be a mount point or a link, have a parent that belongs to root, or hold the operator's files.

import { dirname } from 'node:path'
import { errorCode } from '../../../base/index.ts'
import type { ServerConfig } from '../../config/index.ts'
import { type FileSystem, LOG_RESERVE_FILE, type Logger, STORE_DIRECTORIES } from '../../../env/index.ts'
import type { Directories } from '../../../host/index.ts'
import {
  SETTING_ASIDE_FILE,
  damagedDataDirs,
  usesDefaultWalDir,
  isOwnPath,
  listFiles,
  removeOwnFiles,
} from '../../../storage/index.ts'

/**
 * Old data is kept only if the free space is this multiple of its size: the new data will be as large, and will grow.
 */
const ROOM_FACTOR = 2

export interface OldDataParts {
  readonly fs: FileSystem
  readonly directories: Pick<Directories, 'freeBytes'>
  readonly logger: Logger
}

interface OldFiles {
  readonly dir: string
  readonly kind: 'wal' | 'snap'
  /** Possible destinations for the old files. The first one on the same file system is used. */
  readonly places: readonly string[]
}

/** Clears the directories of the log, the snapshots and the store. It can be repeated after an interruption. */
export async function setOldDataAside(
  config: Pick<ServerConfig, 'memberDir' | 'snapDir' | 'walDir'>,
  parts: OldDataParts,
): Promise<void> {
  const { memberDir, snapDir, walDir } = config
  const { fs } = parts
  for (const name of STORE_DIRECTORIES) await moveStore(`${memberDir}/${name}`, parts)
  const [snap, wal] = [damagedDataDirs(snapDir, 'snap'), damagedDataDirs(walDir, 'wal')]
  const all: OldFiles[] = [
    { dir: snapDir, kind: 'snap', places: [snap.beside, snap.inside] },
    { dir: walDir, kind: 'wal', places: usesDefaultWalDir(config) ? [wal.beside, wal.inside] : [wal.inside] },
  ]
  // This marker file says that the copy of an earlier replacement is already deleted. Without it, a retry after a crash
  // would mistake the files that were just moved for that copy, and delete them.
  const mark = `${memberDir}/${SETTING_ASIDE_FILE}`
  if (!(await fs.exists(mark))) {
    for (const old of all) if ((await namesOf(fs, old)).length > 0) await removeOlderCopy(fs, old)
    await (await fs.open(mark, 'create')).close()
  }
  await fs.syncDirectory(memberDir)
  for (const old of all) await moveFiles(old, parts)
  await fs.remove(mark)
  await fs.syncDirectory(memberDir)
}

async function moveStore(dir: string, parts: OldDataParts): Promise<void> {
  const { fs, logger } = parts
  if (!(await fs.exists(dir))) return
  const kept = `${dir}.damaged`
  await fs.removeTree(kept)
  await fs.syncDirectory(dirname(dir))
  const hasRoom = await hasRoomFor(dir, await fs.list(dir), parts)
  // The rename fails with EBUSY if the directory is a mount point. Its files are deleted then.
  const isKept = hasRoom && (await unless('EBUSY', fs.rename(dir, kept)))
  if (!isKept && !(await unless('EBUSY', removeOwnFiles(fs, dir, 'store')))) await fs.syncDirectory(dir)
  await fs.syncDirectory(dirname(dir))
  report(logger, dir, isKept ? kept : undefined, hasRoom)
}

async function removeOlderCopy(fs: FileSystem, { kind, places }: OldFiles): Promise<void> {
  for (const place of places) {
    await removeOwnFiles(fs, place, kind)
    await fs.syncDirectory(dirname(place))
  }
}

async function moveFiles(old: OldFiles, parts: OldDataParts): Promise<void> {
  const { fs, logger } = parts
  const { dir, kind, places } = old
  const names = await namesOf(fs, old)
  if (names.length === 0) return
  // Go from the oldest WAL segment to the newest, and sync after each. In another order, a crash could leave a log
  // without its end, which would look complete.
  const forEach = async (change: (name: string) => Promise<void>): Promise<void> => {
    for (const name of names) await change(name).then(() => fs.syncDirectory(dir))
  }
  const hasRoom = await hasRoomFor(dir, names, parts)
  for (const place of hasRoom ? places : []) {
    await fs.makeDirectory(place)
    const move = (name: string): Promise<void> =>
      fs.rename(`${dir}/${name}`, `${place}/${name}`).then(() => fs.syncDirectory(place))
    if (await unless('EXDEV', forEach(move))) return report(logger, dir, place, hasRoom)
    await removeOwnFiles(fs, place, kind)
  }
  await forEach((name) => fs.remove(`${dir}/${name}`))
  report(logger, dir, undefined, hasRoom)
}

/** Lists the files to move. The disk reserve stays: it holds no data, and the new log needs it too. */
const namesOf = (fs: FileSystem, { dir, kind }: OldFiles): Promise<string[]> =>
  listFiles(fs, dir, (name) => name !== LOG_RESERVE_FILE && isOwnPath(kind, name))

function report(logger: Logger, dir: string, kept: string | undefined, hasRoom: boolean): void {
  if (kept !== undefined) logger.warn('set old data aside', { path: kept, event: 'data-at-risk' })
  else
    logger.warn('removed old data, which could not be kept', { path: dir, 'has-room': hasRoom, event: 'data-at-risk' })
}

/** Returns false if the change fails with `code`. */
async function unless(code: string, change: Promise<void>): Promise<boolean> {
  try {
    await change
    return true
  } catch (error) {
    if (errorCode(error) === code) return false
    throw error
  }
}

async function hasRoomFor(dir: string, names: readonly string[], { fs, directories }: OldDataParts): Promise<boolean> {
  let bytes = 0
  for (const name of names) {
    const file = await fs.open(`${dir}/${name}`, 'read').catch(() => undefined)
    bytes += (await file?.sizeBytes()) ?? 0
    await file?.close()
  }
  return (await directories.freeBytes(dir)) >= ROOM_FACTOR * bytes
}
