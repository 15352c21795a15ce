// Writes the file that a command was asked for. Unlike a member's files, it may have several writers at once.

import { randomBytes } from 'node:crypto'
import { basename, dirname } from 'node:path'
import { type FileHandle, FileLocked, type FileSystem, replaceFile } from '../env/index.js'

/** Without the run, it is the ending that etcdctl and releases up to 0.7.0 use. */
const PART_ENDING = /^(?:\.run-[\da-f]{8})?\.part$/

/**
 * Like `replaceFile`, through a part whose name no other run has, so that `path` only ever gets a complete file. It
 * first removes the parts of killed runs. Where locks do not work, that can make a run in progress fail.
 */
export async function replaceOutput(
  fs: FileSystem,
  path: string,
  write: (file: FileHandle) => Promise<void>,
): Promise<void> {
  const name = basename(path)
  // The directory may be one that this user can only write to.
  for (const other of await fs.list(dirname(path)).catch(() => [])) {
    const ending = other.slice(name.length)
    // A part stays if it is in use, or another user's.
    if (other.startsWith(name) && PART_ENDING.test(ending))
      await whileLocked(fs, path + ending, () => fs.remove(path + ending)).catch(() => undefined)
  }
  const part = `${path}.run-${randomBytes(4).toString('hex')}.part`
  // The sync can take long, so the lock covers it.
  await replaceFile(fs, path, (file) => whileLocked(fs, part, () => write(file).then(() => file.syncData())), part)
}

/** @throws FileLocked; after any other failure to lock, `work` runs all the same */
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
