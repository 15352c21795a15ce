// Tracks the free space on the disks of the data directory and the WAL. If a write finds a disk full, it shrinks that
// disk's reserve file and retries (disk.ts). Some sizes are in "units": 1/32 of the disk, and at most 64 MiB.

import { NoRoomForCopy, snapDirIn } from '../../storage/index.ts'
import { EMPTY_BYTES, SerialQueue, errorCode, errorText } from '../../base/index.ts'
import { type ServerConfig, humanBytes } from '../config/index.ts'
import {
  type Backend,
  type BackendRow,
  type Clock,
  DISK_USES,
  type DiskUse,
  type FileHandle,
  type FileSystem,
  KEY_COPIES,
  LOG_RESERVE_FILE,
  RESERVE_FILE,
  STORE_DIRECTORIES,
  isDiskFull,
  isOverQuota,
  neededFilesOf,
  diskBytesAvailableFor,
} from '../../env/index.ts'
import type { Directories } from '../../host/index.ts'
import type { MeasuredDiskSpace, DiskShortage } from '../../member/index.ts'
import { Disk, type DiskSpaceParts } from './disk.ts'
import { DirectorySwapGuard } from './directory-swap-guard.ts'
import { FileWriteLimiter } from './file-write-limiter.ts'

/** Disk space to allow for one new directory entry. */
const NAME_BYTES = 16 * 1024
/** Size of the largest table into which LevelDB converts its log, when it opens or its write buffer is full. */
const TABLE_BYTES = 8 * 1024 * 1024
/** Safety margin of free space for each LevelDB call, as a fraction of `Disk.unitBytes`. */
const SLACK_UNITS = 1 / 64
/** A write without effect: it deletes a row that never exists. */
const NO_CHANGE: BackendRow = { bucket: 'meta', key: EMPTY_BYTES, value: undefined }
/** Advice for when the reserve is used up. The member exits then, so deleting keys is no longer an option. */
const REMEDY =
  'enlarge the disk or delete other files; of the data directory only *.broken, *.damaged and member/etcd may be deleted'

type DiskConfig = Pick<ServerConfig, 'memberDir' | 'walDir' | 'encryptionKeys'>

export class DiskSpace implements MeasuredDiskSpace {
  /** File system that retries a write to a full disk, after freeing space from the reserve file. */
  readonly fs: FileSystem
  /** Disk of the store, and of the log unless that has its own. */
  readonly data: Disk
  storeWrittenBytes = 0
  readonly #config: DiskConfig
  readonly #parts: DiskSpaceParts
  readonly #writeLimiter = new FileWriteLimiter()
  /**
   * Makes changes of LevelDB wait for each other before they take a write slot. One that meets a full disk needs a
   * second slot to shrink the reserve, and would never get it from a change that waits behind it.
   */
  readonly #catalogueQueue = new SerialQueue()
  readonly #swapGuard: DirectorySwapGuard
  #log: Disk
  #isOpen = false

  constructor(
    config: DiskConfig,
    { fs, directories, logger }: DiskSpaceParts & { readonly directories: Pick<Directories, 'hold'> },
  ) {
    this.#config = config
    this.#swapGuard = new DirectorySwapGuard(directories, logger)
    const limited = this.#writeLimiter.limit(this.#swapGuard.guard(fs), (path) =>
      this.#isOfLog(path) ? 'log' : 'other',
    )
    this.#parts = { directories, logger, fs: limited }
    this.data = this.#log = new Disk(`${config.memberDir}/${RESERVE_FILE}`, this.#parts)
    this.fs = this.#guardFiles(this.#parts.fs)
  }

  /**
   * Measures the disks, and frees the little space that a start needs. The reserve files are not touched before this.
   */
  async open(): Promise<void> {
    const { memberDir, walDir } = this.#config
    const deviceOf = async (path: string): Promise<number | undefined> =>
      (await this.#parts.directories.disk(path).catch(() => undefined))?.device
    if ((await deviceOf(walDir)) !== (await deviceOf(memberDir))) {
      this.#log = new Disk(`${walDir}/${LOG_RESERVE_FILE}`, this.#parts)
    }
    await this.#swapGuard.hold(memberDir)
    this.#isOpen = true
    for (const disk of this.disks) await disk.ensureFree(NAME_BYTES)
  }

  /** Stops using the reserve files, and waits for any change to them that is under way. */
  async close(): Promise<void> {
    this.#isOpen = false
    for (const disk of this.disks) await disk.idle()
    await this.#swapGuard.close()
  }

  /** Watches these directories. While one is moved or replaced, `fs` changes no files (directory-swap-guard.ts). */
  async hold(paths: readonly string[]): Promise<void> {
    for (const path of paths) await this.#swapGuard.hold(path)
  }

  lockDirectories(): void {
    this.#swapGuard.lock()
  }

  isReplaced(): Promise<boolean> {
    return this.#swapGuard.isReplaced()
  }

  /** Tells whether all data was moved away, as for a restore: either `member`, or both `snap` and the WAL directory. */
  async isWhollyReplaced(): Promise<boolean> {
    const [{ memberDir, walDir }, swapGuard] = [this.#config, this.#swapGuard]
    if (await swapGuard.hasMoved(memberDir)) return true
    return (await swapGuard.hasMoved(snapDirIn(memberDir))) && swapGuard.hasMoved(walDir)
  }

  get log(): Disk {
    return this.#log
  }

  get disks(): readonly Disk[] {
    return this.#log === this.data ? [this.data] : [this.data, this.#log]
  }

  get unitBytes(): number {
    return Math.min(this.data.unitBytes, this.#log.unitBytes)
  }

  get isLogTight(): boolean {
    return this.#log.isTight
  }

  get logWrittenUnits(): number {
    return this.#log.writtenBytes / this.#log.unitBytes
  }

  roomBytes(unflushedBytes: number, use: DiskUse = 'data'): number {
    return Math.min(diskBytesAvailableFor(use, this.data) - unflushedBytes, diskBytesAvailableFor(use, this.#log))
  }

  shortage(): DiskShortage {
    const { path, freeBytes, reserveBytes, neededBytes } = this.disks.reduce((a, b) =>
      a.headroomBytes <= b.headroomBytes ? a : b,
    )
    return { path, 'free-bytes': freeBytes, 'reserve-bytes': reserveBytes, 'needed-bytes': neededBytes }
  }

  isContested(clock: Pick<Clock, 'after'>): Promise<boolean> {
    return this.data.isContested(this.data.unitBytes * SLACK_UNITS, clock)
  }

  async measure(): Promise<void> {
    for (const disk of this.disks) await disk.measure()
  }

  async refill(dataBytes: number): Promise<void> {
    for (const disk of this.disks) await disk.refill(dataBytes)
  }

  /** Factor from the size of a tombstone's row to the disk space that it takes. */
  get tombstoneGrowth(): number {
    return KEY_COPIES[this.#config.encryptionKeys === '' ? 'plain' : 'encrypted']
  }

  reserveTombstones(rowBytes: number): void {
    this.data.tombstoneBytes = rowBytes * this.tombstoneGrowth
  }

  noteUnflushed(bytes: number): void {
    this.data.unflushedBytes = bytes
  }

  /**
   * Returns the free space that writes of the kind `use` must leave on the disk of `path`, besides the reserve file.
   */
  keptFreeBytes(use: DiskUse, path: string): number {
    const disk = this.#diskOf(path)
    return Math.max(0, DISK_USES[use].leaves(disk) - disk.reserveBytes)
  }

  /**
   * Opens the LevelDB database of a store, and wraps it to free disk space before each write. LevelDB bypasses `fs`,
   * and a retry after ENOSPC needs a reopening, which is not always possible.
   */
  async openCatalogue(openWith: (onDiskFull: (error: unknown) => Promise<void>) => Promise<Backend>): Promise<Backend> {
    const { data } = this
    const ensureFree = async (bytes: number): Promise<void> => {
      if (this.#isOpen) await data.ensureFree(bytes + data.unitBytes * SLACK_UNITS)
    }
    const tableBytesMax = Math.min(TABLE_BYTES, data.unitBytes / 2)
    const open = (): Promise<Backend> =>
      openWith(async (error) => {
        if (!this.#isOpen) throw error
        await data.release(tableBytesMax, isOverQuota(error))
      })
    await ensureFree(tableBytesMax)
    const catalogue = await open().catch((error: unknown) => {
      if (error instanceof NoRoomForCopy) return this.#repeat(error, data.path, error.neededBytes, open)
      // A user's disk quota does not show in the free space, so `ensureFree` could not foresee that error.
      if (!isOverQuota(error)) throw error
      return this.#repeat(error, data.path, tableBytesMax, open)
    })
    /** Upper bound of the bytes in LevelDB's log that it has yet to copy into a table. */
    let loggedBytes = 0
    const sync = async (): Promise<void> => {
      await ensureFree(loggedBytes)
      loggedBytes = 0
      await this.#changeCatalogue(async () => {
        await catalogue.sync()
        // Make LevelDB's new log allocate its first block now. By the next commit, another program may have taken all
        // free blocks.
        if (data.isTight) await catalogue.write([NO_CHANGE])
      })
    }
    return {
      get: (bucket, key, scratch) => catalogue.get(bucket, key, scratch),
      scan: (bucket, lo, hi, sliceBytes) => catalogue.scan(bucket, lo, hi, sliceBytes),
      view: () => catalogue.view(),
      write: async (rows) => {
        const bytes = rows.reduce((sum, { key, value }) => sum + key.length + (value?.length ?? 0), 0)
        loggedBytes = Math.min(tableBytesMax, loggedBytes + bytes)
        await ensureFree(bytes + loggedBytes)
        await this.#changeCatalogue(() => catalogue.write(rows))
      },
      sync,
      neededFiles: async () =>
        (await neededFilesOf(catalogue)).map((file) => (file.renew ? { ...file, renew: sync } : file)),
      reclaim: async () => {
        await ensureFree(tableBytesMax)
        // Leave the queue once it has begun: it can take long, and is never repeated.
        await this.#changeCatalogue((leaveQueue) => {
          leaveQueue()
          return catalogue.reclaim()
        })
      },
      close: () => catalogue.close(),
    }
  }

  /**
   * Runs a change of LevelDB, unless an operator has put another store in the place of this one. LevelDB creates and
   * removes files by path, so it would destroy that store.
   */
  async #changeCatalogue(change: (leaveQueue: () => void) => Promise<void>): Promise<void> {
    const leaveQueue = await new Promise<() => void>((enter) => {
      void this.#catalogueQueue.run(() => new Promise<void>((leave) => enter(leave)))
    })
    const changed = this.#writeLimiter.run('other', async () => {
      for (const name of (await this.#swapGuard.isReplaced()) ? STORE_DIRECTORIES : []) {
        const path = `${this.#config.memberDir}/${name}`
        if (await this.fs.exists(path)) throw this.#swapGuard.refusal(path)
      }
      await change(leaveQueue)
    })
    await changed.finally(leaveQueue)
  }

  #isOfLog(path: string): boolean {
    return `${path}/`.startsWith(`${this.#config.walDir}/`)
  }

  #diskOf(path: string): Disk {
    return this.#isOfLog(path) ? this.#log : this.data
  }

  /**
   * Wraps `fs` to retry changes that find the disk full. A sync is never retried, because the data may be lost once one
   * has failed. Neither is a copy, which is never urgent.
   */
  #guardFiles(fs: FileSystem): FileSystem {
    const named = <T>(path: string, work: () => Promise<T>): Promise<T> =>
      work().catch((error: unknown) => this.#repeat(error, path, NAME_BYTES, work))
    return {
      makeDirectory: (path) => named(path, () => fs.makeDirectory(path)),
      list: (path) => fs.list(path),
      exists: (path) => fs.exists(path),
      readFile: (path) => fs.readFile(path),
      readOperatorFile: (path, bytesMax) => fs.readOperatorFile(path, bytesMax),
      open: async (path, how) =>
        how === 'read' ? fs.open(path, how) : this.#guardFile(path, await named(path, () => fs.open(path, how))),
      touchNow: (path) => fs.touchNow(path),
      rename: (from, to) => named(to, () => fs.rename(from, to)),
      remove: (path) => fs.remove(path),
      removeTree: (path) => fs.removeTree(path),
      copy: (from, to) => fs.copy(from, to),
      syncDirectory: (path) => fs.syncDirectory(path),
      lock: (path) => named(path, () => fs.lock(path)),
    }
  }

  /** Wraps a file to count and retry its writes. A retry writes all bytes again, so a partial write does no harm. */
  #guardFile(path: string, file: FileHandle): FileHandle {
    const [disk, isOfLog] = [this.#diskOf(path), this.#isOfLog(path)]
    const guarded =
      (how: 'write' | 'writeDurably') =>
      (bytes: Uint8Array, position: number): Promise<void> => {
        const written = file[how](bytes, position)
        if (this.#isOpen) disk.noteWritten(bytes.length)
        if (!isOfLog) this.storeWrittenBytes += bytes.length
        return written.catch((error: unknown) =>
          this.#repeat(error, path, bytes.length, () => file[how](bytes, position)),
        )
      }
    return {
      write: guarded('write'),
      writeDurably: guarded('writeDurably'),
      read: (position, length, scratch) => file.read(position, length, scratch),
      readNow: (target, position) => file.readNow(target, position),
      syncData: () => file.syncData(),
      truncate: (sizeBytes) => file.truncate(sizeBytes),
      preallocate: (sizeBytes) => file.preallocate(sizeBytes),
      sizeBytes: () => file.sizeBytes(),
      linkCount: () => file.linkCount(),
      close: () => file.close(),
    }
  }

  /**
   * Retries `work`, which has failed with `error`, with more space from the reserve each time, until that is used up.
   */
  async #repeat<T>(error: unknown, path: string, bytes: number, work: () => Promise<T>): Promise<T> {
    const disk = this.#diskOf(path)
    for (let hasReserve = true; this.#isOpen && isDiskFull(error);) {
      if (!hasReserve) {
        const [code, message] = [errorCode(error), errorText(error)]
        const state = `${humanBytes(disk.freeBytes)} are free, and the reserve does not suffice: ${isOverQuota(error) ? 'raise the disk quota' : REMEDY}`
        throw Object.assign(new Error(`${message}: ${path} needs ${bytes} bytes, ${state}`, { cause: error }), { code })
      }
      // Try once more even if the reserve is empty: a concurrent write may have just freed the last of it.
      hasReserve = await disk.release(bytes, isOverQuota(error))
      try {
        return await work()
      } catch (next) {
        error = next
      }
    }
    throw error
  }
}
