// File operations of the log, the snapshots and the value files, behind an interface so that a simulator can lose, tear
// and delay writes.

import { dirname } from 'node:path'
import { errorCode } from '../base/index.ts'
import type { Sealer } from './sealer.ts'

export interface FileSystem {
  /** Set with encryption at rest. The log, the snapshot files and the store encrypt their content with it. */
  readonly sealer?: Sealer
  /** Creates a directory with missing parents; mode 0700. Durable when it resolves. */
  makeDirectory(path: string): Promise<void>
  /** Returns the names in the directory, sorted; none when it does not exist. */
  list(path: string): Promise<string[]>
  exists(path: string): Promise<boolean>
  readFile(path: string): Promise<Uint8Array>
  /** Reads a file that an operator supplies: see `readOperatorFile` of files/. */
  readOperatorFile(path: string, bytesMax?: number): Promise<Uint8Array>
  /** `create` fails when the file exists, `edit` when it does not. Mode 0600. */
  open(path: string, how: 'create' | 'edit' | 'read'): Promise<FileHandle>
  /** Creates an empty file unless it exists. Synchronous, for a process that is about to exit. */
  touchNow(path: string): void
  rename(from: string, to: string): Promise<void>
  /** Does nothing when the file does not exist. */
  remove(path: string): Promise<void>
  removeTree(path: string): Promise<void>
  /** Creates or replaces `to`, with mode 0600, and syncs it. A failure leaves no part of the copy. */
  copy(from: string, to: string): Promise<void>
  /** Makes creations, renames and removals in the directory durable. */
  syncDirectory(path: string): Promise<void>
  /**
   * Locks the whole file exclusively until `release` or the end of the process, however it ends.
   * @throws FileLocked when another process holds it.
   */
  lock(path: string): Promise<FileLock>
}

export interface FileHandle {
  /** Writes all of `bytes` (borrowed until the promise settles) at `position`. */
  write(bytes: Uint8Array, position: number): Promise<void>
  /**
   * Writes all of `bytes` (borrowed until the promise settles) and resolves once they, and a resulting change of the
   * file size, are on stable storage. Gives no guarantee for earlier writes to other parts of the file. Takes one trip
   * to the disk instead of two.
   */
  writeDurably(bytes: Uint8Array, position: number): Promise<void>
  /**
   * Reads `length` bytes, or fewer at the end of the file. The result may point into `scratch`, which must have
   * `length` bytes.
   */
  read(position: number, length: number, scratch?: Uint8Array): Promise<Uint8Array>
  /** Fills `target` and blocks meanwhile. Returns the number of bytes, which is smaller only at the end of the file. */
  readNow(target: Uint8Array, position: number): number
  /** fdatasync: the data and the size are on stable storage when it resolves. */
  syncData(): Promise<void>
  /** Cuts the file or extends it with zeros. */
  truncate(sizeBytes: number): Promise<void>
  /** Reserves blocks so that later writes need no new ones; they read as zeros. May only extend the file. */
  preallocate(sizeBytes: number): Promise<void>
  sizeBytes(): Promise<number>
  /** Returns the number of names that the file has: 0 once it is removed, more than 1 with a hard-linked copy. */
  linkCount(): Promise<number>
  close(): Promise<void>
}

/** A file that the member needs in order to restart, and checks for loss. Its first bytes are never all zero. */
export interface NeededFile {
  readonly path: string
  /** Number of bytes that are written and final. Undefined means the largest size that the file has had. */
  readonly sizeBytes: number | undefined
  /** The running member also reads the file, through an open descriptor that keeps working if the file is deleted. */
  readonly isRead?: true
  /** The member appends through an open descriptor. If a copy replaces the file, that copy misses later writes. */
  readonly isAppended?: boolean
  /**
   * The owner has noticed that the file was deleted while it appended. Unlike the check for `isAppended`, this holds no
   * extra descriptor, which would delay freeing the file's space.
   */
  readonly isUnlinked?: boolean
  /** Path of another file that a restart can use if this one is lost. */
  readonly copy?: string
  /** Recreates the file from memory after it was lost. */
  readonly renew?: () => Promise<void>
}

export interface FileOwner {
  /** Lists the files that a restart needs, except for what is being removed or truncated. Absent without a disk. */
  neededFiles?(): Promise<readonly NeededFile[]>
}

export const neededFilesOf = async (owner: FileOwner): Promise<readonly NeededFile[]> => owner.neededFiles?.() ?? []

export interface FileLock {
  /** Other hosts may use the same files, and do not see this lock. */
  readonly missesOtherHosts?: boolean
  release(): Promise<void>
}

/**
 * Creates or replaces the file at `path` atomically and durably: after a crash it has the old content or the new one.
 * `content` is the bytes, or a function that writes them. They go to `temporary` first, which must be in the same
 * directory; a failure removes it.
 */
export async function replaceFile(
  fs: FileSystem,
  path: string,
  content: Uint8Array | ((file: FileHandle) => Promise<void>),
  temporary = `${path}.tmp`,
): Promise<void> {
  await fs.remove(temporary)
  const file = await fs.open(temporary, 'create')
  try {
    try {
      // Prefers `writeDurably`: on a full disk it is retried with space from the reserve, while a failed sync is not.
      if (content instanceof Uint8Array) await file.writeDurably(content, 0)
      else await content(file).then(() => file.syncData())
    } finally {
      await file.close()
    }
    await fs.rename(temporary, path)
  } catch (error) {
    // Ignores a failed cleanup: the first error is the one to report, and the next call removes the leftover.
    await fs.remove(temporary).catch(() => undefined)
    throw error
  }
  await fs.syncDirectory(dirname(path))
}

/**
 * Moves a file, also to another disk. There a crash can leave it under both names, but never under neither. The caller
 * syncs both directories.
 */
export async function moveFile(fs: FileSystem, from: string, to: string): Promise<void> {
  try {
    await fs.rename(from, to)
  } catch (error) {
    if (errorCode(error) !== 'EXDEV') throw error
    await fs.copy(from, `${to}.part`)
    await fs.rename(`${to}.part`, to)
    await fs.syncDirectory(dirname(to))
    await fs.remove(from)
  }
}

/**
 * Returns `mode` without access for other users; undefined if they have none already. The group keeps its access only
 * if it may write: then the data is shared with it on purpose, as with Kubernetes' `fsGroup`.
 */
export const modeWithoutOthers = (mode: number): number | undefined =>
  (mode & 0o007) === 0 ? undefined : mode & ((mode & 0o020) === 0 ? 0o7700 : 0o7770)

export class FileLocked extends Error {
  override readonly name = 'FileLocked'
  constructor(path: string, byWhom = '') {
    super(`${path}: file already locked${byWhom}`)
  }
}

/** Name of the reserve in `member/`, a file without data that holds disk space. */
export const RESERVE_FILE = 'reserve'
/** Name of the reserve file for a WAL on a separate disk. It ends in `.tmp`, since etcd warns of other names there. */
export const LOG_RESERVE_FILE = 'reserve.tmp'

/** `errno` of an exceeded quota on Linux and on macOS. Node.js has no name for it. */
const QUOTA_ERRNOS: readonly unknown[] = [-122, -69]

/** Reports whether an error or its cause is an exceeded disk quota. */
export const isOverQuota = (error: unknown): boolean =>
  error instanceof Error &&
  (QUOTA_ERRNOS.includes((error as { readonly errno?: unknown }).errno) ||
    /: (?:dis[ck] )?quota exceeded/i.test(error.message) ||
    isOverQuota(error.cause))

/** Reports whether an error or its cause is a lack of disk space. LevelDB gives no code, only the system's words. */
export const isDiskFull = (error: unknown): boolean =>
  error instanceof Error &&
  (/ENOSPC|no space left on device|not enough space on the disk/i.test(error.message) ||
    isOverQuota(error) ||
    isDiskFull(error.cause))
