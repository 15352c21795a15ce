// Reads as much as possible of a corrupt WAL, to salvage its data. Changes no file.

import { type Index, errorCode } from '../../base/index.ts'
import { type FileSystem, type RecoveredLog, silentLogger } from '../../env/index.ts'
import type { raftpb } from '../../proto/index.ts'
import { WalCorrupt } from '../format/errors.ts'
import { RecordType } from './frame.ts'
import { decodeEntry } from '../format/messages.ts'
import { readWal } from './open.ts'
import { segmentsOf } from '../format/segment-name.ts'
import { readSegment } from './segment-reader.ts'

export interface SalvagedLog {
  /** Readable part of the log; undefined if there is none. */
  readonly log: RecoveredLog<raftpb.Entry> | undefined
  /** Corruption after which entries may be missing. */
  readonly corruption: WalCorrupt | undefined
}

/**
 * Like `readWal`. Returns the part of a corrupt log before the corruption.
 * @throws KeyRefused
 */
export async function salvageLog(
  fs: FileSystem,
  directory: string,
  snapDirectory: string,
  startMax: Index,
): Promise<SalvagedLog> {
  const reading: FileSystem = { ...fs, rename: async () => undefined }
  const read = (from: FileSystem): Promise<RecoveredLog<raftpb.Entry> | WalCorrupt> =>
    readWal(from, directory, snapDirectory, { logger: silentLogger }, startMax).catch((error: unknown) =>
      corruptionOf(error, directory),
    )
  const whole = await read(reading)
  if (!(whole instanceof WalCorrupt)) return { log: whole, corruption: undefined }
  const part = await read(cutAt(reading, directory, whole))
  return { log: part instanceof WalCorrupt ? undefined : part, corruption: whole }
}

/**
 * Visits all entries of each segment up to its first corruption, even overwritten ones. `visit` must not retain them.
 */
export async function visitEntries(
  fs: FileSystem,
  directory: string,
  visit: (entry: raftpb.Entry) => void,
): Promise<void> {
  for (const { name } of segmentsOf(await fs.list(directory))) {
    await readSegment(fs, `${directory}/${name}`, true, 0, {
      visit: (type, bytes, start, end) =>
        type === RecordType.entry ? visit(decodeEntry(bytes, start, end)) : undefined,
    }).catch((error: unknown) => corruptionOf(error, directory))
  }
}

/** Returns `error` as a WalCorrupt if it is corruption or an I/O error, and rethrows it otherwise. */
function corruptionOf(error: unknown, directory: string): WalCorrupt {
  if (error instanceof WalCorrupt) return error
  if (errorCode(error) === 'EIO') return new WalCorrupt(directory, 'input/output error')
  throw error
}

/** Wraps the file system so that the WAL appears to end just before the corruption. */
const cutAt = (fs: FileSystem, directory: string, { path, offset = 0 }: WalCorrupt): FileSystem => ({
  ...fs,
  list: async (dir) => (await fs.list(dir)).filter((name) => dir !== directory || `${dir}/${name}` <= path),
  open: async (name, how) => {
    const file = await fs.open(name, how)
    return name === path ? Object.assign(file, { sizeBytes: async () => offset }) : file
  },
})
