// Writes the output file of a command. Unlike a member's files, it may be written by several processes at once.

import { randomBytes } from 'node:crypto'
import { basename, dirname } from 'node:path'
import { type FileHandle, FileLocked, type FileSystem, replaceFile } from '../env/index.ts'

/** Suffix of an unfinished output file: `.run-ID.part`, or just `.part` from etcdctl and releases up to 0.7.0. */
const PART_ENDING = /^(?:\.run-[\da-f]{8})?\.part$/

/**
 * Like `replaceFile`, but with a temporary name that is unique to this run, so that concurrent runs cannot mix their
 * output. It first removes the temporary files of killed runs, which are those without a lock. Where locks do not work,
 * that can make a concurrent run fail.
 */
export async function replaceOutput(
  fs: FileSystem,
  path: string,
  write: (file: FileHandle) => Promise<void>,
): Promise<void> {
  const name = basename(path)
  // Ignore a failed listing: the user may be allowed to write to the directory, but not to read it.
  for (const other of await fs.list(dirname(path)).catch(() => [])) {
    const ending = other.slice(name.length)
    // Ignore failures: the file is locked by a running command, or belongs to another user.
    if (other.startsWith(name) && PART_ENDING.test(ending))
      await whileLocked(fs, path + ending, () => fs.remove(path + ending)).catch(() => undefined)
  }
  const part = `${path}.run-${randomBytes(4).toString('hex')}.part`
  // Hold the lock during the sync too. It can take long, and another run would remove an unlocked file.
  await replaceFile(fs, path, (file) => whileLocked(fs, part, () => write(file).then(() => file.syncData())), part)
}

/** Runs `work` with `path` locked. Throws FileLocked if it is in use; after other lock errors, runs it unlocked. */
async function whileLocked(fs: FileSystem, path: string, work: () => Promise<void>): Promise<void> {
  const lock = await fs.lock(path).catch((error: unknown) => {
    if (error instanceof FileLocked) throw error
  })
  try {
    await work()
  } finally {
    await lock?.release()
  }
}
