// Remembers that a directory has held an archive. If its disk is not mounted at a later start, the archiver would
// otherwise begin a second archive on the disk below, which the mount then hides.
//
// The record is an empty file in the state directory that systemd gives a service. Without one, nothing is remembered.

import { createHash } from 'node:crypto'
import { join, resolve } from 'node:path'
import { DirectoryStore } from '../../../backup/archive/index.ts'
import { EMPTY_BYTES } from '../../../base/index.ts'
import { type Logger, replaceFile } from '../../../env/index.ts'
import { nodeFileSystem } from '../../../host/index.ts'
import { isDirectory } from '../common/file-error.ts'
import { CommandFailed } from '../common/run.ts'

/** Returns undefined for a bucket, and for the state directory itself, which is always there. */
function recordOf(location: string): string | undefined {
  const state = process.env['STATE_DIRECTORY']?.split(':')[0]
  const path = resolve(location)
  if (!state || location.includes('://') || resolve(state) === path) return undefined
  return join(state, `archive-${createHash('sha256').update(path).digest('hex').slice(0, 16)}`)
}

/** @throws CommandFailed if `location` has held an archive, and holds none now */
export async function refuseVanishedArchive(location: string): Promise<void> {
  const [fs, record] = [nodeFileSystem(), recordOf(location)]
  if (record === undefined || !(await fs.exists(record))) return
  if ((await isDirectory(location)) && (await new DirectoryStore({ fs, path: location }).list()).length > 0) return
  throw new CommandFailed(`the archive in ${location} is gone: mount its disk, or remove ${record} to begin a new one`)
}

/** Never rejects: a full root disk must not stop the backup. */
export async function rememberArchive(location: string, logger: Logger): Promise<void> {
  const [fs, record] = [nodeFileSystem(), recordOf(location)]
  try {
    if (record !== undefined && !(await fs.exists(record))) await replaceFile(fs, record, EMPTY_BYTES)
  } catch (error) {
    logger.warn('backup: cannot record where the archive is', { file: record, error })
  }
}
