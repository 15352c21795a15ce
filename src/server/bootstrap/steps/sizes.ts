// Measures files, for the estimates of the disk space that start-up steps need.

import type { FileSystem } from '../../../env/index.ts'
import { BboltCorrupt, hasWal, movingLogIn, storeBytesOf, walDirIn, withSource } from '../../../storage/index.ts'
import { measureDatabase } from '../../import/index.ts'
import type { DiskContext, NeededBytes } from './row.ts'

/** Adds up the files in a directory whose names match. */
export async function totalFileBytes(fs: FileSystem, dir: string, names: RegExp): Promise<number> {
  let bytes = 0
  for (const name of (await fs.list(dir)).filter((name) => names.test(name))) {
    // Ignore errors: a running server may have removed the file since it was listed.
    bytes += await withSource(fs, `${dir}/${name}`, async ({ sizeBytes }) => sizeBytes).catch(() => 0)
  }
  return bytes
}

/** `verify --plan` asks without having run the step `move log`, so the log may still be in its old directory. */
export async function logBytes({
  directory: { memberDir, walDir },
  disk: { fs },
  survey,
}: DiskContext): Promise<number> {
  const dir =
    survey.log === 'moving' ? movingLogIn(memberDir) : (await hasWal(fs, walDir)) ? walDir : walDirIn(memberDir)
  return totalFileBytes(fs, dir, /\.wal$/)
}

/**
 * Estimates the size of a store that is built from the etcd database at `source`.
 * @throws BboltCorrupt
 */
export async function newStoreBytes(source: string, { disk, survey }: DiskContext): Promise<number> {
  try {
    return storeBytesOf(await measureDatabase(disk.fs, source, disk.onProgress), disk.encryption !== undefined)
  } catch (error) {
    if (!(error instanceof BboltCorrupt) || survey.inUse === undefined) throw error
    // The database of a running etcd can look corrupt, because etcd reuses pages while they are read here. Use the
    // file's size as an upper bound.
    return withSource(disk.fs, source, async ({ sizeBytes }) => sizeBytes)
  }
}

/** Returns the need of a step that builds a store of that size, and keeps nothing else. */
export const toBuildStore = (bytes: number): NeededBytes | undefined =>
  bytes === 0 ? undefined : { spaceBytes: bytes, workBytes: bytes }
