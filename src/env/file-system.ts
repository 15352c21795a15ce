// File operations of the log, the snapshots and the value files, behind an interface so that a simulator can lose, tear
// and delay writes.

import { dirname } from 'node:path'
import { errorCode } from '../base/index.js'
import type { Sealer } from './sealer.js'

export interface FileSystem {
  /** Set for an encrypted member: log, snapshot files and store seal their content with it. */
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
  /** Creates an empty file unless it exists, and blocks meanwhile: for a process that is about to end. */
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
   * Reads up to `length` bytes; shorter only at the end of the file. The result may lie in `scratch`, which has that
   * length.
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

/** A file that the next start reads. Its first bytes are not all zero. */
export interface NeededFile {
  readonly path: string
  /** Bytes that are written, and no longer change. Undefined: all that the file has ever had. */
  readonly sizeBytes: number | undefined
  /** The running member reads it too, through a descriptor that outlives its name. */
  readonly isRead?: true
  /** The member appends to it through a descriptor, so a copy under its name misses later writes. */
  readonly isAppended?: boolean
  /** Its owner knows that it was deleted during the appending. Unlike `isAppended`, this delays no release of space. */
  readonly isUnlinked?: boolean
  /** Path of a file that can stand in for it. */
  readonly copy?: string
  /** Replaces the file from memory. */
  readonly renew?: () => Promise<void>
}

export interface FileOwner {
  /** Lists no file that the owner has begun to remove, and no bytes that it has begun to cut. Absent without a disk. */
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
      // On a full disk a durable write is repeated with space from the reserve. A failed sync is final.
      if (content instanceof Uint8Array) await file.writeDurably(content, 0)
      else await content(file).then(() => file.syncData())
    } finally {
      await file.close()
    }
    await fs.rename(temporary, path)
  } catch (error) {
    // The first error names the cause, and the next call removes what is left.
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
 * Returns the mode that closes a file or directory to other users; undefined if it is closed. The group keeps its
 * access only if it may write: then it shares the data on purpose, as with Kubernetes' `fsGroup`.
 */
export const closedMode = (mode: number): number | undefined =>
  (mode & 0o007) === 0 ? undefined : mode & ((mode & 0o020) === 0 ? 0o7700 : 0o7770)

export class FileLocked extends Error {
  override readonly name = 'FileLocked'
  constructor(path: string, byWhom = '') {
    super(`${path}: file already locked${byWhom}`)
  }
}

/** Name of the reserve in `member/`, a file without data that holds disk space. */
export const RESERVE_FILE = 'reserve'
/** Name of the reserve beside a log on its own disk. etcd warns of names with other endings there. */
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
