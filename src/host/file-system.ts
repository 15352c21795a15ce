// The real disk. Uses the callback functions of node:fs on bare descriptors: the promise versions cost about 20 us more
// per call.

import * as fs from 'node:fs'
import { mkdir, readdir, readFile, rename, rm } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import { promisify } from 'node:util'
import { errorCode } from '../base/index.ts'
import type { FileHandle, FileSystem } from '../env/index.ts'
import { readOperatorFile } from '../files/index.ts'
import { lockFile } from './file-lock.ts'

const open = promisify(fs.open)
const close = promisify(fs.close)
const fstat = promisify(fs.fstat)
const fsync = promisify(fs.fsync)
const fdatasync = promisify(fs.fdatasync)
const ftruncate = promisify(fs.ftruncate)

export const nodeFileSystem = (): FileSystem => ({
  makeDirectory,
  list: async (path) => {
    try {
      return (await readdir(path)).sort()
    } catch (error) {
      if (isMissing(error)) return []
      throw error
    }
  },
  exists: (path) =>
    new Promise((resolve, reject) => {
      fs.stat(path, (error) => {
        if (error === null) resolve(true)
        else if (isMissing(error)) resolve(false)
        else reject(error)
      })
    }),
  readFile: (path) => readFile(path),
  readOperatorFile,
  open: openFile,
  touchNow: (path) => fs.closeSync(fs.openSync(path, 'a', 0o600)),
  rename,
  remove: (path) => rm(path, { force: true }),
  removeTree: (path) => rm(path, { force: true, recursive: true }),
  copy,
  syncDirectory,
  lock: lockFile,
})

/**
 * On Linux O_DSYNC is equivalent to fdatasync and makes a durable write a single system call. Measured on this
 * project's ext4 machines with 11 KB batches: p50 0.13 ms against 0.20 ms for write and fdatasync, 70 us of CPU against
 * 123 us. On macOS the flag does not flush the drive's cache, as libuv's fdatasync does.
 */
const DSYNC = process.platform === 'linux' ? fs.constants.O_DSYNC : undefined

const openFile = async (path: string, how: 'create' | 'edit' | 'read'): Promise<FileHandle> => {
  const { O_RDWR, O_CREAT, O_EXCL } = fs.constants
  if (how === 'read') return new NodeFile(path, await openForReads(path), undefined)
  const fd = await openDescriptor(path, how === 'edit' ? O_RDWR : O_RDWR | O_CREAT | O_EXCL)
  if (DSYNC === undefined) return new NodeFile(path, fd, undefined)
  try {
    return new NodeFile(path, fd, await openDescriptor(path, O_RDWR | DSYNC))
  } catch (error) {
    await close(fd)
    throw error
  }
}

/**
 * Opens a file for reading, with O_NOATIME if possible; Linux allows that to the file's owner. Updating the access time
 * can wait for the file system's journal, so a stalled disk would block even reads from the page cache.
 */
const openForReads = (path: string): Promise<number> => {
  const { O_RDONLY, O_NOATIME } = fs.constants
  const openPlainly = (): Promise<number> => openDescriptor(path, O_RDONLY)
  return process.platform === 'linux' ? openDescriptor(path, O_RDONLY | O_NOATIME).catch(openPlainly) : openPlainly()
}

/** Longer reads are cut to the file's size before their buffer is allocated: a length may come from corrupt data. */
const UNCHECKED_BYTES_MAX = 1024 * 1024

class NodeFile implements FileHandle {
  readonly #path: string
  readonly #fd: number
  /** A second descriptor of the same file, whose writes are durable when they return. */
  readonly #durableFd: number | undefined
  #closed: Promise<void> | undefined

  constructor(path: string, fd: number, durableFd: number | undefined) {
    this.#path = path
    this.#fd = fd
    this.#durableFd = durableFd
  }

  write(bytes: Uint8Array, position: number): Promise<void> {
    return writeAll(this.#fd, bytes, position).catch(this.#fail)
  }

  writeDurably(bytes: Uint8Array, position: number): Promise<void> {
    if (this.#durableFd !== undefined) return writeAll(this.#durableFd, bytes, position).catch(this.#fail)
    return this.write(bytes, position).then(() => this.syncData())
  }

  async read(position: number, length: number, scratch?: Uint8Array): Promise<Uint8Array> {
    const size = length > UNCHECKED_BYTES_MAX ? await this.sizeBytes() : Infinity
    const bytes = scratch ?? Buffer.allocUnsafeSlow(Math.max(0, Math.min(length, size - position)))
    const count = await readAll(this.#fd, bytes, position).catch(this.#fail)
    return count === bytes.length ? bytes : bytes.subarray(0, count)
  }

  readNow(target: Uint8Array, position: number): number {
    let end = 0
    while (end < target.length) {
      const count = fs.readSync(this.#fd, target, end, target.length - end, position + end)
      if (count === 0) break
      end += count
    }
    return end
  }

  syncData(): Promise<void> {
    return fdatasync(this.#fd).catch(this.#fail)
  }

  truncate(sizeBytes: number): Promise<void> {
    return ftruncate(this.#fd, sizeBytes).catch(this.#fail)
  }

  /**
   * Node.js has no fallocate, so this only extends the file. To allocate blocks, write zeros
   * (storage/wal/next-segment.ts).
   */
  async preallocate(sizeBytes: number): Promise<void> {
    const { size } = await fstat(this.#fd)
    if (size < sizeBytes) await this.truncate(sizeBytes)
  }

  async sizeBytes(): Promise<number> {
    return (await fstat(this.#fd)).size
  }

  async linkCount(): Promise<number> {
    return (await fstat(this.#fd)).nlink
  }

  close(): Promise<void> {
    this.#closed ??= this.#close()
    return this.#closed
  }

  /** Rethrows an error with the file's path added. Node.js omits the path when a call on a descriptor fails. */
  readonly #fail = (error: Error): never => {
    error.message += ` '${this.#path}'`
    throw error
  }

  async #close(): Promise<void> {
    try {
      if (this.#durableFd !== undefined) await close(this.#durableFd)
    } finally {
      await close(this.#fd)
    }
  }
}

/** A write may be cut short (signals, quotas): continue until everything is written or the kernel reports an error. */
const writeAll = (fd: number, bytes: Uint8Array, position: number): Promise<void> =>
  new Promise((resolve, reject) => {
    const step = (start: number): void => {
      fs.write(fd, bytes, start, bytes.length - start, position + start, (error, count) => {
        if (error !== null) reject(error)
        else if (start + count >= bytes.length) resolve()
        else if (count === 0) reject(new Error('write made no progress'))
        else step(start + count)
      })
    }
    step(0)
  })

const readAll = (fd: number, bytes: Uint8Array, position: number): Promise<number> =>
  new Promise((resolve, reject) => {
    const step = (start: number): void => {
      if (start === bytes.length) {
        resolve(start)
        return
      }
      fs.read(fd, bytes, start, bytes.length - start, position + start, (error, count) => {
        if (error !== null) reject(error)
        else if (count === 0) resolve(start)
        else step(start + count)
      })
    }
    step(0)
  })

const COPY_BLOCK_BYTES = 1024 * 1024

/**
 * Copies a file without `fs.copyFile`. In newer versions of Node.js that calls `fchown`, for which systemd's
 * `SystemCallFilter=~@privileged` kills the process.
 */
const copy = async (from: string, to: string): Promise<void> => {
  const { O_RDONLY, O_WRONLY, O_CREAT, O_TRUNC } = fs.constants
  const source = await openDescriptor(from, O_RDONLY)
  try {
    const target = await openDescriptor(to, O_WRONLY | O_CREAT | O_TRUNC)
    try {
      await copyBlocks(source, target).finally(() => close(target))
    } catch (error) {
      await rm(to, { force: true }).catch(() => undefined)
      if (error instanceof Error) error.message += ` '${from}' -> '${to}'`
      throw error
    }
  } finally {
    await close(source)
  }
}

/** Reads each block while the one before is written, and syncs the target. */
const copyBlocks = async (source: number, target: number): Promise<void> => {
  let [block, next] = [Buffer.allocUnsafeSlow(COPY_BLOCK_BYTES), Buffer.allocUnsafeSlow(COPY_BLOCK_BYTES)]
  for (let position = 0, count = await readAll(source, block, 0); count > 0; [block, next] = [next, block]) {
    const writing = writeAll(target, block.subarray(0, count), position)
    position += count
    const reading = readAll(source, next, position)
    // Wait for both calls even if one fails, so that the caller does not close a descriptor that is still in use.
    await Promise.allSettled([writing, reading])
    await writing
    count = await reading
  }
  await fsync(target)
}

const makeDirectory = async (path: string): Promise<void> => {
  const first = await makeDirectories(path)
  if (first === undefined) return
  const top = dirname(resolve(first))
  for (let at = dirname(resolve(path)); at.length >= top.length; at = dirname(at)) {
    await syncDirectory(at)
    if (at === dirname(at)) break
  }
}

/** Creates `path` and its parents. Returns the topmost directory that it created, if any. */
const makeDirectories = async (path: string): Promise<string | undefined> => {
  const options = { recursive: true, mode: 0o700 } as const
  try {
    return await mkdir(path, options)
  } catch (error) {
    if (!isMissing(error)) throw error
    // On a read-only file system, a recursive `mkdir` reports ENOENT. A non-recursive one reports the real cause.
    let missing = resolve(path)
    while (!fs.existsSync(dirname(missing))) missing = dirname(missing)
    await mkdir(missing, options.mode)
    await mkdir(path, options)
    return missing
  }
}

/** Some systems cannot open or sync a directory (Windows): renames are not made durable there. */
const syncDirectory = async (path: string): Promise<void> => {
  if (process.platform === 'win32') return
  const fd = await openDescriptor(path, fs.constants.O_RDONLY)
  try {
    await fsync(fd)
  } finally {
    await close(fd)
  }
}

const openDescriptor = (path: string, flags: number): Promise<number> => open(path, flags, 0o600)

const isMissing = (error: unknown): boolean => errorCode(error) === 'ENOENT'
