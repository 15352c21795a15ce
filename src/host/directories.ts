// State of directories and free disk space, for the checks of a data directory.

import { close, fstat, open } from 'node:fs'
import { chmod, lchown, lstat, readdir, rm, stat, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { errorCode } from '../base/index.ts'
import { modeWithoutOthers, isOverQuota } from '../env/index.ts'
import { FileSystemSpace } from './file-system-space.ts'
import { lockShared } from './libc.ts'

type DirectoryState =
  | { readonly kind: 'missing' }
  | {
      readonly kind: 'directory'
      /** Names of the directory's entries, sorted. */
      readonly names: readonly string[]
      /** Permission bits in the format of `ls -l`, for example `drwx------`. */
      readonly permission: string
    }

interface DiskState {
  /** Device number, which is the same for all paths on one file system. */
  readonly device: number
  readonly totalBytes: number
  /** Free space that this process may use. */
  readonly freeBytes: number
  /** Size of the file at the path; 0 if there is none. */
  readonly fileBytes: number
}

/** A directory that stays open, so that the member can tell when it has been moved or deleted. */
export interface TrackedDirectory {
  /** Tells whether the path `at` still leads to this directory. The default is the path by which it was opened. */
  isInPlace(at?: string): Promise<boolean>
  /**
   * Takes a shared `flock` until `close`, so that systemd-tmpfiles does not delete old files in the directory. Does
   * nothing while another process has locked it, or if `flock` is unavailable.
   */
  lock(): void
  close(): Promise<void>
}

/** Tells whether a file or directory belongs to the member's data. `path` is relative, with slashes. */
type IsOwn = (path: string, isDirectory: boolean) => boolean

export interface Directories {
  /** Rejects with the system's message when the path exists and cannot be listed, for example because it is a file. */
  inspect(path: string): Promise<DirectoryState>
  /** Tests that a directory is writable by creating and removing a file. Rejects with the system's message if not. */
  probe(path: string): Promise<void>
  /** Returns the free space on the disk where the path is, or would be created. */
  freeBytes(path: string): Promise<number>
  /** Describes the disk where the path is, or would be created. */
  disk(path: string): Promise<DiskState>
  /** Yields each file below a directory with its relative path and allocated bytes. Skips what vanishes meanwhile. */
  files(path: string): AsyncIterable<{ readonly path: string; readonly bytes: number }>
  /**
   * Removes other users' permissions from the member's files below a directory, as far as this user may change them.
   * Does not follow symbolic links below the directory.
   */
  closeToOthers(path: string, isOwn: IsOwn): Promise<void>
  /** Opens a directory or file, to detect a later move or deletion. Undefined if it is missing or cannot be tracked. */
  hold(path: string): Promise<TrackedDirectory | undefined>
}

const PROBE_NAME = '.touch'
const STAT_BLOCK_BYTES = 512
const space = new FileSystemSpace()

export const nodeDirectories: Directories = {
  inspect: async (path) => {
    let names: string[]
    try {
      names = await readdir(path)
    } catch (error) {
      if (errorCode(error) === 'ENOENT') return { kind: 'missing' }
      throw inWords(error, 'open', path)
    }
    return { kind: 'directory', names: names.sort(), permission: permissionText((await stat(path)).mode) }
  },
  probe: async (path) => {
    const file = join(path, PROBE_NAME)
    try {
      await writeFile(file, '', { mode: 0o600 })
      await rm(file)
    } catch (error) {
      throw inWords(error, 'open', file)
    }
  },
  freeBytes: async (path) => (await nodeDirectories.disk(path)).freeBytes,
  disk: async (path) => {
    try {
      const found = await stat(path)
      const fileBytes = found.isFile() ? found.size : 0
      return { device: found.dev, ...(await space.measure(path, found.dev)), fileBytes }
    } catch (error) {
      if (errorCode(error) !== 'ENOENT' || dirname(path) === path) throw error
      return nodeDirectories.disk(dirname(path))
    }
  },
  async *files(directory) {
    for (const name of (await readdir(directory).catch(unlessGone)) ?? []) {
      const found = await lstat(join(directory, name)).catch(unlessGone)
      if (found?.isFile() === true) yield { path: name, bytes: found.blocks * STAT_BLOCK_BYTES }
      if (found?.isDirectory() !== true) continue
      for await (const { path, bytes } of nodeDirectories.files(join(directory, name)))
        yield { path: `${name}/${path}`, bytes }
    }
  },
  closeToOthers: async (directory, isOwn) => {
    if (process.platform === 'win32') return
    for (const name of (await readdir(directory).catch(unlessGone)) ?? []) {
      const path = join(directory, name)
      const found = await lstat(path).catch(unlessGone)
      if (found === undefined || found.isSymbolicLink() || !isOwn(name, found.isDirectory())) continue
      const mode = modeWithoutOthers(found.mode)
      // Ignore a failure: some volumes do not support file modes, or belong to another user.
      if (mode !== undefined) await chmod(path, mode).catch(() => undefined)
      if (found.isDirectory())
        await nodeDirectories.closeToOthers(path, (below, isDirectory) => isOwn(`${name}/${below}`, isDirectory))
    }
  },
  hold: async (path) => {
    // Not needed on Windows, where a directory with open files cannot be moved.
    const fd = process.platform === 'win32' ? undefined : await promisify(open)(path, 'r').catch(() => undefined)
    if (fd === undefined) return undefined
    const tracked: TrackedDirectory = {
      // The inode of the open descriptor is not cached, because some file systems renumber their inodes.
      isInPlace: async (at = path) => {
        const own = await promisify(fstat)(fd, { bigint: true })
        const found = await stat(at, { bigint: true }).catch(unlessGone)
        return found?.dev === own.dev && found.ino === own.ino
      },
      lock: () => lockShared(fd),
      close: () => promisify(close)(fd),
    }
    if (await tracked.isInPlace().catch(() => false)) return tracked
    await tracked.close()
    return undefined
  },
}

/** Ignores a missing or forbidden path, and rethrows other errors. Only root may read a volume's `lost+found`. */
const unlessGone = (error: unknown): undefined => {
  if (errorCode(error) !== 'ENOENT' && errorCode(error) !== 'EACCES') throw error
  return undefined
}

/**
 * When run as root, changes the owner of the files that `isOwn` selects to the owner of their directory. A server that
 * runs as that user could not read them otherwise. The server itself must not call this: a sandbox may kill it for
 * `chown`.
 */
export const chownToDirectoryOwner = async (path: string, isOwn: IsOwn): Promise<void> => {
  if (process.getuid?.() !== 0) return
  const { uid, gid } = await stat(path)
  if (uid === 0) return
  for (const name of await readdir(path)) if (isOwn(name, false)) await lchown(join(path, name), uid, gid)
  await nodeDirectories.closeToOthers(path, isOwn)
}

/** Formats a mode as `d` and nine letters. */
export const permissionText = (mode: number): string =>
  'd' + [...'rwxrwxrwx'].map((letter, i) => ((mode & (0o400 >> i)) !== 0 ? letter : '-')).join('')

const WORDS: Readonly<Record<string, string>> = {
  EACCES: 'permission denied',
  ENOTDIR: 'not a directory',
  EROFS: 'read-only file system',
  ENOSPC: 'no space left on device',
  EPERM: 'operation not permitted',
  EISDIR: 'is a directory',
}

const inWords = (error: unknown, operation: string, path: string): Error => {
  const words = isOverQuota(error) ? 'disk quota exceeded' : WORDS[errorCode(error) ?? '']
  return new Error(words === undefined ? String(error) : `${operation} ${path}: ${words}`, { cause: error })
}
