// A lock on a store's directory. Unlike LevelDB's own lock, it lasts while LevelDB is closed to be reopened.

import { mkdir, realpath } from 'node:fs/promises'
import { type FileLock, FileLocked, type FileSystem } from '../../env/index.ts'
import { BackendLocked } from './level-backend.ts'

/** Real paths of the directories that this process has locked, or is locking. */
const LOCKED_HERE = new Set<string>()

/**
 * Locks the directory, and creates it if it is missing. Resolves with undefined where directories cannot be locked.
 * @throws BackendLocked
 */
export async function lockDirectory(fs: Pick<FileSystem, 'lock'>, path: string): Promise<FileLock | undefined> {
  // Only on Linux: elsewhere `fs.lock` would leave a lock file beside the directory.
  if (process.platform !== 'linux') return undefined
  await mkdir(path, { recursive: true, mode: 0o700 })
  const directory = await realpath(path)
  if (LOCKED_HERE.has(directory)) throw new BackendLocked(path)
  LOCKED_HERE.add(directory)
  try {
    const lock = await fs.lock(directory)
    return { ...lock, release: () => lock.release().finally(() => LOCKED_HERE.delete(directory)) }
  } catch (error) {
    LOCKED_HERE.delete(directory)
    if (error instanceof FileLocked) throw new BackendLocked(path, error)
    return undefined
  }
}
