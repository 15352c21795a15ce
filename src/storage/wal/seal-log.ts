// Encrypts a log that was written without keys.
//
// The running checksum spans all segments, so they cannot be replaced one by one. Instead all records go into one new
// segment, whose sequence number skips one. Readers ignore the segments before such a gap, so a single rename replaces
// the whole log.

import type { Index } from '../../base/index.ts'
import { type FileHandle, type FileLock, type FileSystem, type Sealer, replaceFile } from '../../env/index.ts'
import { listSnapFiles, loadSnapFile, removeCheckpoints, saveSnapFile } from '../snap/snap-directory.ts'
import { WalCorrupt } from '../format/errors.ts'
import { RecordType } from './frame.ts'
import { decodeEntry } from '../format/messages.ts'
import { RecordBuffer } from './record-buffer.ts'
import { recover } from './recover.ts'
import { SealedEntries } from './sealed-entries.ts'
import {
  SEALED_SEGMENT,
  type SegmentName,
  newestConsecutiveSegments,
  segmentName,
  segmentsOf,
} from '../format/segment-name.ts'
import { readSegment } from './segment-reader.ts'
import type { WalOptions } from './wal.ts'

/**
 * Encrypts the log and its snapshot files, and drops a torn tail. Durable when it resolves; can be repeated after a
 * crash. Corrupt segments are dropped if they precede a snapshot at or below `applied`, the store's applied index.
 * @throws WalCorrupt and FileLocked before anything is replaced
 */
export async function sealLog(
  fs: FileSystem & { readonly sealer: Sealer },
  directory: string,
  snapDirectory: string,
  { logger }: Pick<WalOptions, 'logger'>,
  applied: Index,
): Promise<void> {
  const all = segmentsOf(await fs.list(directory))
  const run = newestConsecutiveSegments(all)
  if (run.length === 0) return
  const pathOf = ({ name }: SegmentName): string => `${directory}/${name}`
  const copy = async (segments: readonly SegmentName[]): Promise<void> => {
    const path = `${directory}/${segmentName(run.at(-1)!.sequence + 2, segments[0]!.index)}`
    try {
      await replaceFile(
        fs,
        path,
        (file) => copyRecords(fs, segments.map(pathOf), file),
        `${directory}/${SEALED_SEGMENT}`,
      )
    } catch (error) {
      if (!(error instanceof WalCorrupt)) throw error
      const later = segments.filter((segment) => pathOf(segment) > error.path)
      if (later.length === 0 || later[0]!.index > applied) throw error
      const { snapshot } = (await recover(fs, directory, later, snapDirectory, logger, applied)).log
      if (snapshot === undefined || snapshot.index > applied) throw error
      logger.warn('dropping corrupt segments that the log no longer needs', { error, event: 'data-at-risk' })
      return copy(later)
    }
  }
  const locks: FileLock[] = []
  try {
    for (const segment of run) locks.push(await fs.lock(pathOf(segment)))
    await copy(run)
  } finally {
    for (const lock of locks) await lock.release()
  }
  for (const segment of all) await fs.remove(pathOf(segment))
  await fs.syncDirectory(directory)
  await removeCheckpoints(fs, snapDirectory)
  for (const name of await listSnapFiles(fs, snapDirectory)) {
    const snapshot = await loadSnapFile(fs, snapDirectory, name, logger)
    if (snapshot !== undefined) await saveSnapFile(fs, snapDirectory, snapshot)
  }
}

/** Copies the records of all segments into `file` and encrypts the entries, with one segment in memory at a time. */
async function copyRecords(
  fs: FileSystem & { readonly sealer: Sealer },
  paths: readonly string[],
  file: FileHandle,
): Promise<void> {
  const records = new RecordBuffer(0)
  const entries = new SealedEntries(fs.sealer, records)
  records.addCrc()
  let [crc, offset] = [0, 0]
  for (const path of paths) {
    const types = new Set<number>()
    const end = await readSegment(fs, path, path === paths.at(-1), crc, {
      visit: (type, bytes, start, end) => {
        if (type === RecordType.entry) return entries.addEntry(decodeEntry(bytes, start, end))
        types.add(type)
        entries.flush()
        if (type !== RecordType.crc) records.addRaw(type, bytes.subarray(start, end))
      },
    })
    // Detect an emptied segment now. Once the segments are merged, recovery could no longer notice it.
    if (!types.has(RecordType.metadata)) throw new WalCorrupt(path, 'no metadata record', end.offset)
    crc = end.crc
    entries.flush()
    await file.write(records.view(), offset)
    offset += records.length
    records.clear()
  }
}
