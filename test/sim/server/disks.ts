// The disks of a simulated machine, as one process sees them: every operation takes time, and none ends once the
// process has.

import { dirname } from 'node:path/posix'
import type { SeededRandom } from '#support/base.ts'
import type { MemoryBackend } from '#support/core/mvcc.ts'
import type { Backend, FileHandle, FileSystem } from '#src/env/index.ts'
import type { Directories } from '#src/host/index.ts'
import { simCatalogues } from '../../support/sim-catalogues.ts'
import { SimFileSystem } from '../../support/sim-file-system.ts'
import type { ProcessClock } from '../client/clock.ts'

export const DATA_DIR = '/data'
export const USUAL_WAL_DIR = `${DATA_DIR}/member/wal`
export const WAL_DIR = '/log/wal'
export const SYNC_MS = 2

export class Disks {
  /** Checksums of the entries that a member has applied on these disks, by index (sent-entries.ts). */
  readonly applied = new Map<number, number>()
  readonly data: SimFileSystem
  /** Disk of `WAL_DIR`, which may be the same. */
  readonly log: SimFileSystem
  /** Longest time of a sync; other operations take a tenth. */
  syncMs = SYNC_MS
  /** Added to each drawn time. */
  syncMsMin = 0
  /** Added to each sync, and to no other operation. */
  flushMs = 0
  /** Bandwidth for the data of files. A sync waits for its own bytes, and for those of all syncs before it. */
  bytesPerMs = Infinity
  /** Operations that a slow disk holds up: those that have begun, and those that last. */
  readonly delays = { begun: 0, open: 0 }
  /** Called while a write of several sectors is in the cache and not durable yet. */
  onLongWrite: (() => void) | undefined
  /** Called for each blocking read. */
  onReadNow: (() => void) | undefined
  /** Ends of the operations that a stall holds up. */
  #stalled: (() => void)[] | undefined
  readonly #random: SeededRandom
  readonly #catalogues: MemoryBackend[] = []
  readonly #openCatalogue: (directory: string) => Promise<Backend>

  constructor(random: SeededRandom, capacityBytes: number, hasLogDisk: boolean) {
    const disk = (): SimFileSystem => Object.assign(new SimFileSystem({ random }), { capacityBytes })
    this.#random = random
    this.data = disk()
    this.log = hasLogDisk ? disk() : this.data
    this.#openCatalogue = simCatalogues(this.data, this.#catalogues)
  }

  get all(): readonly SimFileSystem[] {
    return [...new Set([this.data, this.log])]
  }

  of(path: string): SimFileSystem {
    return path.startsWith('/log') ? this.log : this.data
  }

  /** Lets no operation end until the returned function is called. Blocking reads still find the page cache. */
  stall(): () => void {
    const stalled: (() => void)[] = (this.#stalled = [])
    return () => {
      this.#stalled = undefined
      for (const end of stalled) end()
    }
  }

  /** Returns the parts of a server's environment for the process with this clock. */
  mount(clock: ProcessClock): {
    fs: FileSystem
    directories: Directories
    openCatalogue: (path: string) => Promise<Backend>
  } {
    const { delays } = this
    delays.open = 0
    let busyUntilMs = 0
    const transferMs = (sizeBytes: number): number => {
      if (this.bytesPerMs === Infinity) return 0
      const nowMs = clock.monotonicMs()
      busyUntilMs = Math.max(busyUntilMs, nowMs) + sizeBytes / this.bytesPerMs
      return busyUntilMs - nowMs
    }
    const wait = (share: number, sizeBytes: number): Promise<void> =>
      new Promise((resolve) => {
        const addedMs = share === 1 ? this.flushMs + transferMs(sizeBytes) : 0
        const waitMs = (this.syncMsMin + this.#random.fraction() * this.syncMs) * share + addedMs
        const delayed = waitMs > SYNC_MS ? 1 : 0
        delays.begun += delayed
        delays.open += delayed
        clock.after(waitMs, () => {
          delays.open -= delayed
          if (this.#stalled === undefined) resolve()
          else this.#stalled.push(() => clock.after(0, resolve))
        })
      })
    const slow = <T>(work: () => Promise<T>, share = 0.1, sizeBytes = 0): Promise<T> =>
      wait(share, sizeBytes).then(work)
    const handleOf = (file: FileHandle, unsyncedBytes = 0): FileHandle => ({
      write: (bytes, position) => {
        unsyncedBytes += bytes.length
        return slow(() => file.write(bytes, position))
      },
      // The bytes are in the cache before they are durable, so a power loss can tear them.
      writeDurably: (bytes, position) =>
        slow(() => file.write(bytes, position)).then(() => {
          if (bytes.length > 1024) this.onLongWrite?.()
          return slow(() => file.writeDurably(bytes, position), 1, bytes.length)
        }),
      read: (position, length) => slow(() => file.read(position, length)),
      readNow: (target, position) => {
        if (clock.isEnded) return 0
        this.onReadNow?.()
        return file.readNow(target, position)
      },
      syncData: () => {
        const synced = slow(() => file.syncData(), 1, unsyncedBytes)
        unsyncedBytes = 0
        return synced
      },
      truncate: (sizeBytes) => slow(() => file.truncate(sizeBytes)),
      preallocate: (sizeBytes) => slow(() => file.preallocate(sizeBytes)),
      sizeBytes: () => slow(() => file.sizeBytes()),
      linkCount: () => slow(() => file.linkCount()),
      close: () => slow(() => file.close()),
    })
    const onOneDisk = (from: string, to: string): SimFileSystem => {
      if (this.of(from) === this.of(to)) return this.of(from)
      throw Object.assign(new Error(`EXDEV: ${from} and ${to} are on different disks`), { code: 'EXDEV' })
    }
    const fs: FileSystem = {
      makeDirectory: (path) => slow(() => this.of(path).makeDirectory(path), 1),
      list: (path) => slow(() => this.of(path).list(path)),
      exists: (path) => slow(() => this.of(path).exists(path)),
      readFile: (path) => slow(() => this.of(path).readFile(path)),
      readOperatorFile: (path) => slow(() => this.of(path).readOperatorFile(path)),
      open: (path, how) => slow(() => this.of(path).open(path, how)).then(handleOf),
      touchNow: (path) => void (clock.isEnded || this.of(path).touchNow(path)),
      rename: (from, to) => slow(() => onOneDisk(from, to).rename(from, to)),
      remove: (path) => slow(() => this.of(path).remove(path)),
      removeTree: (path) => slow(() => this.of(path).removeTree(path)),
      copy: (from, to) => slow(async () => this.put(to, await this.of(from).readFile(from)), 1),
      syncDirectory: (path) => slow(() => this.of(path).syncDirectory(path), 1),
      lock: (path) => slow(() => this.of(path).lock(path)),
    }
    const directories: Directories = {
      ...this.data.directories,
      freeBytes: (path) => slow(() => this.of(path).directories.freeBytes(path)),
      disk: (path) =>
        slow(async () => ({
          ...(await this.of(path).directories.disk(path)),
          device: this.all.indexOf(this.of(path)),
        })),
      hold: (path) => this.of(path).directories.hold(path),
      files: (path) => this.of(path).directories.files(path),
    }
    const openCatalogue = async (path: string): Promise<Backend> => {
      const catalogue = await slow(() => this.#openCatalogue(path), 1)
      return {
        ...catalogue,
        write: (rows) => slow(() => catalogue.write(rows), 1),
        sync: () => slow(catalogue.sync, 1),
      }
    }
    return { fs, directories, openCatalogue }
  }

  /** Returns a durable copy of the disks of a stopped member. */
  async copy(): Promise<Disks> {
    const copy = new Disks(this.#random, Infinity, this.log !== this.data)
    copy.#catalogues.push(...this.#catalogues.map((rows) => rows.crashed(Infinity)))
    for (const root of [DATA_DIR, WAL_DIR]) {
      const files: [string, Uint8Array][] = []
      for await (const { path } of this.of(root).directories.files(root))
        files.push([`${root}/${path}`, this.of(root).content(`${root}/${path}`)])
      for (const [path, bytes] of files) {
        await copy.of(root).makeDirectory(dirname(path))
        await copy.put(path, bytes)
        await copy.of(root).syncDirectory(dirname(path))
      }
    }
    for (const root of [DATA_DIR, WAL_DIR])
      copy.of(root).capacityBytes = Math.max(this.of(root).capacityBytes, copy.of(root).usedBytes)
    return copy
  }

  /** Copies the segments in `from` of any disks to `WAL_DIR`, durably. */
  async takeLog(disks: Disks, from = WAL_DIR): Promise<void> {
    await this.log.makeDirectory(WAL_DIR)
    for (const name of (await disks.of(from).list(from)).filter((name) => name.endsWith('.wal'))) {
      const bytes = disks.of(from).content(`${from}/${name}`)
      this.log.capacityBytes += bytes.length
      await this.put(`${WAL_DIR}/${name}`, bytes)
    }
    await this.log.syncDirectory(WAL_DIR)
  }

  /** Creates or replaces a file at once. Its content is durable, its name not yet. */
  async put(path: string, bytes: Uint8Array): Promise<void> {
    await this.of(path).remove(path)
    const file = await this.of(path).open(path, 'create')
    await file.writeDurably(bytes, 0)
    await file.close()
  }
}
