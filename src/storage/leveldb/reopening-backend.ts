// Reopens LevelDB periodically, because its MANIFEST and LOG files shrink only then. Each `sync` adds about 600 bytes
// to them. At a thousand writes a second they would reach 2 GB in a year, and a start reads the whole MANIFEST.
//
// A crash during the reopening is like one during a start. While LevelDB is closed, a lock on the directory keeps other
// processes out. So LevelDB is never reopened without that lock, nor on NFS, where the lock does not stop other hosts.

import { EMPTY_BYTES, equalBytes } from '../../base/index.js'
import type {
  Backend,
  BackendRow,
  BackendSlice,
  BackendView,
  Bucket,
  FileLock,
  FileSystem,
  NeededFile,
} from '../../env/index.js'
import { lockDirectory } from './directory-lock.js'
import { LevelBackend, type LevelBackendOptions } from './level-backend.js'
import { checkStore } from './store-check.js'

const SYNCS_MAX = 1000

export class ReopeningBackend implements Backend {
  readonly #path: string
  readonly #options: LevelBackendOptions
  readonly #syncsMax: number
  readonly #lock: FileLock | undefined
  #level: LevelBackend
  #closing: Promise<void> | undefined
  #syncs = 0
  /** Number of running calls, scans and views. LevelDB is reopened only when it is 0. */
  #uses = 0
  /** Operations that wait for the reopening to finish, in order; undefined unless one is in progress. */
  #waiting: (() => void)[] | undefined
  /**
   * Copy of the bucket `meta`, from which the synchronous `get` is served while LevelDB is closed. A running member
   * calls `get` on no other bucket.
   */
  #meta: BackendSlice | undefined

  private constructor(
    path: string,
    options: LevelBackendOptions,
    syncsMax: number,
    level: LevelBackend,
    lock?: FileLock,
  ) {
    this.#path = path
    this.#options = options
    this.#syncsMax = syncsMax
    this.#level = level
    this.#lock = lock
  }

  /** See `LevelBackend.open`. */
  static async open(
    path: string,
    options: LevelBackendOptions & { readonly fs: Pick<FileSystem, 'lock'> },
    syncsMax = SYNCS_MAX,
  ): Promise<ReopeningBackend> {
    // A memory meter cannot be unregistered, so register just one, which follows the current LevelDB instance.
    let heldBytes: () => number
    const own: LevelBackendOptions = { ...options, meter: (newest) => void (heldBytes = newest) }
    const lock = await lockDirectory(options.fs, path)
    const level = await LevelBackend.open(path, own).catch(async (error: unknown) => {
      await lock?.release()
      throw error
    })
    options.meter?.(() => heldBytes())
    const mayReopen = lock !== undefined && lock.missesOtherHosts !== true
    return new ReopeningBackend(path, own, mayReopen ? syncsMax : Infinity, level, lock)
  }

  get(bucket: Bucket, key: Uint8Array): Uint8Array | undefined {
    if (this.#meta === undefined || bucket !== 'meta') return this.#level.get(bucket, key)
    return this.#meta.find((row) => equalBytes(row.key, key))?.value
  }

  scan(bucket: Bucket, lo: Uint8Array, hi: Uint8Array | undefined, sliceBytes?: number): AsyncIterable<BackendSlice> {
    const slices = this.#begin(() => this.#level.scan(bucket, lo, hi, sliceBytes))
    return slicesOf(slices, () => this.#uses--)
  }

  view(): BackendView {
    const view = this.#begin(() => this.#level.view())
    let closing: Promise<void> | undefined
    return {
      scan: (...range) => {
        if (closing !== undefined) throw new Error('the view is closed')
        return slicesOf(view.then((opened) => opened.scan(...range)))
      },
      close: () => (closing ??= view.then((opened) => opened.close()).finally(() => this.#uses--)),
    }
  }

  write(rows: readonly BackendRow[]): Promise<void> {
    return this.#call(() => this.#level.write(rows))
  }

  async sync(): Promise<void> {
    await this.#call(() => this.#level.sync())
    if (++this.#syncs < this.#syncsMax || this.#uses > 0 || this.#waiting !== undefined) return
    const waiting: (() => void)[] = (this.#waiting = [])
    try {
      await this.#reopen()
    } finally {
      this.#waiting = this.#meta = undefined
      for (const begin of waiting) begin()
    }
  }

  reclaim(): Promise<void> {
    return this.#call(() => this.#level.reclaim())
  }

  neededFiles(): Promise<readonly NeededFile[]> {
    return this.#call(() => this.#level.neededFiles())
  }

  /** Closes LevelDB. `#uses` is never decremented for this call, so nothing reopens a closed store. */
  close(): Promise<void> {
    return (this.#closing ??= this.#begin(() => this.#level.close()).finally(() => this.#lock?.release()))
  }

  async #reopen(): Promise<void> {
    // Reset the count first, so that a failed check, which is costly, is not repeated at every sync.
    this.#syncs = 0
    // Flush any write since the last sync. With all rows in tables, nothing is lost if LevelDB's log is deleted now.
    await this.#level.sync()
    // Stay open unless the files are sound: a store that has lost a file still works, but could not be opened again. A
    // background compaction of LevelDB can fail this check too.
    const repairs = await checkStore(this.#path).catch(() => undefined)
    if (repairs?.length !== 0) return
    const meta: BackendSlice[] = []
    for await (const slice of this.#level.scan('meta', EMPTY_BYTES, undefined)) meta.push(slice)
    this.#meta = meta.flat()
    await this.#level.close()
    this.#level = await LevelBackend.open(this.#path, { ...this.#options, mayLoseJournal: true })
  }

  #call<T>(call: () => Promise<T>): Promise<T> {
    return this.#begin(call).finally(() => this.#uses--)
  }

  /** Runs `use` now, or right after the reopening in progress. The caller must decrement `#uses` when it is done. */
  #begin<T>(use: () => T | Promise<T>): Promise<T> {
    this.#uses++
    const [waiting, begin] = [this.#waiting, async (): Promise<T> => use()]
    const begun = waiting === undefined ? begin() : new Promise<T>((resolve) => waiting.push(() => resolve(begin())))
    // Avoid an unhandled rejection. The user of a view gets the error when it reads.
    begun.catch(() => undefined)
    return begun
  }
}

function slicesOf(begun: Promise<AsyncIterable<BackendSlice>>, onEnd?: () => void): AsyncIterable<BackendSlice> {
  begun.catch(() => undefined)
  return (async function* () {
    try {
      yield* await begun
    } finally {
      onEnd?.()
    }
  })()
}
