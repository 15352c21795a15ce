// The rows of the bucket `key` in append-only value files (docs/internals/storage.md). A batch has three stages:
//
//   append   new records go to the newest file, which is synced. After a crash here they are beyond its stored extent.
//   commit   one atomic batch of the catalogue holds the rows of all files that changed, and those of other buckets.
//   show     readers get the new locators, in one turn.
//
// Invariant: the catalogue describes only durable records, and exactly one live record for each key
// (value-files-crash.test.ts).
//
// In its own bucket `key` the catalogue has, after all revisions of format 1:
//
//   0xfe, u48 number   the row of a value file
//   26 times 0xff      the format row (checked-catalogue.ts). Releases of format 1 take it for a malformed row and
//                      refuse to start; without it they would see a store without an applied index, and remove it.

import { EMPTY_BYTES, type Key, SerialQueue, concatBytes, keyOf } from '../../base/index.ts'
import { type Backend, type BackendRow, type Bucket, type NeededFile } from '../../env/index.ts'
import { bufferOf, type Row } from './file-format.ts'
import { Locators } from './locators.ts'
import { fileNumberOf, ValueFile, type ValueFileParts } from './value-file.ts'
import { THRESHOLDS } from '../thresholds.ts'

export const VERSION_KEY = new Uint8Array(26).fill(0xff)
export const FILE_ROW_PREFIX = Uint8Array.of(0xfe)

/** Files whose indexes a start reads at the same time. */
const LOADS_MAX = 4
/** Bytes of the catalogue's rows that `renew` reads between two batches of the writers. */
const RENEW_SLICE_BYTES = 16 * 1024

/** A live row that moves out of its file. */
export interface MovedRow {
  readonly row: Row
  readonly record: number
}

/** Appended rows that readers do not see yet. */
interface Staged {
  readonly file: ValueFile
  readonly first: number
  readonly keys: readonly Key[]
}

export class ValueLog {
  readonly locators = new Locators()
  /** Counts the bytes of the rows that `write` has appended. */
  writtenBytes = 0
  readonly #catalogue: Backend
  readonly #parts: ValueFileParts
  readonly #fileBytes: number
  /** The file that takes the next records, unless it is full. */
  #newest: ValueFile | undefined
  /**
   * Files that somebody deleted while they were being appended to. A copy put back in their place lacks later records.
   */
  readonly #unlinked = new WeakSet<ValueFile>()
  #lastNumber = 0
  #isTidy = false
  /** Files whose catalogue rows the next commit must update. */
  readonly #changed = new Set<ValueFile>()
  readonly #queue = new SerialQueue()
  #failure: { readonly error: unknown } | undefined

  /** `fileBytes`: size from which a file takes no further batch. */
  constructor(catalogue: Backend, parts: ValueFileParts, fileBytes: number) {
    this.#catalogue = catalogue
    this.#parts = parts
    this.#fileBytes = fileBytes
  }

  /**
   * Reads the indexes of all files. `close` must follow, also when it fails.
   * @throws StoreFileCorrupt
   */
  async open(onProgress: () => void): Promise<void> {
    const { locators } = this
    for await (const slice of this.#catalogue.scan('key', FILE_ROW_PREFIX, VERSION_KEY)) {
      for (const { key, value } of slice) {
        this.#lastNumber = bufferOf(key).readUIntBE(1, 6)
        this.#newest = await ValueFile.open(this.#parts, this.#lastNumber, value)
        locators.files.set(this.#lastNumber, this.#newest)
      }
    }
    for (const left = [...locators.files.values()]; left.length > 0; onProgress()) {
      const files = left.splice(0, LOADS_MAX)
      const loads = await Promise.allSettled(files.map((file) => file.load()))
      for (const [i, load] of loads.entries()) {
        if (load.status === 'rejected') throw load.reason
        const file = files[i]!
        load.value.forEach((key, record) => file.isDead(record) || locators.set(key, file, record))
      }
    }
  }

  /** Like `Backend.write`. */
  write(rows: readonly BackendRow[]): Promise<void> {
    return this.#inOrder(() => this.#orFail(this.#write(rows)))
  }

  /** Appends rows with new keys, which the next `write` commits. */
  add(rows: readonly Row[]): Promise<void> {
    return this.#inOrder(async () => this.#show(await this.#append(rows)))
  }

  /** Stops appending to `file`, so that it can be emptied. */
  async retire(file: ValueFile): Promise<void> {
    // An older file never becomes the newest again, so it need not wait for the writes in flight.
    if (file !== this.#newest) return
    await this.#inOrder(async () => {
      if (file !== this.#newest) return
      this.#newest = undefined
      await file.finish()
    })
  }

  /** Moves rows of a retired file to the newest one, unless they died meanwhile. A full disk fails only this call. */
  move(from: ValueFile, moved: readonly MovedRow[]): Promise<void> {
    return this.#inOrder(async () => {
      const staged = await this.#append(moved.filter(({ record }) => !from.isDead(record)).map(({ row }) => row))
      await this.#orFail(this.#commit(staged, [], []))
    })
  }

  /** Frees the records of a retired file from `count` on. They are dead, and no reader needs them. */
  async cut(file: ValueFile, count: number): Promise<void> {
    await this.#inOrder(async () => {
      if (!this.locators.files.has(file.number)) return
      await file.dropTail(count)
      await this.#orFail(this.#catalogue.write([fileRow(file, file.row)]))
      // Sync before truncating, or a repair of the catalogue could return to a state that needs these records.
      await this.#orFail(this.#catalogue.sync())
    })
    await file.trim()
  }

  /** Rewrites a bucket of the catalogue slice by slice. `renewed` returns the rows that change. */
  async renew(bucket: Bucket, renewed: (rows: readonly Row[]) => Promise<readonly Row[]>): Promise<void> {
    let from: Uint8Array | undefined = EMPTY_BYTES
    const step = async (lo: Uint8Array): Promise<void> => {
      from = undefined
      for await (const slice of this.#catalogue.scan(bucket, lo, undefined, RENEW_SLICE_BYTES)) {
        const rows = (await renewed(slice)).map(({ key, value }) => ({ bucket, key, value }))
        if (rows.length > 0) await this.#orFail(this.#catalogue.write(rows))
        from = concatBytes([slice.at(-1)!.key, Uint8Array.of(0)])
        break
      }
    }
    while ((from as Uint8Array | undefined) !== undefined) await this.#inOrder(() => step(from!))
  }

  /** Resolves when readers see all batches so far. */
  shown(): Promise<void> {
    return this.#inOrder(async () => undefined)
  }

  /** Removes the uncommitted files and records that a crash has left. The first write does this too. */
  tidy(): Promise<void> {
    return this.#inOrder(() => this.#tidy())
  }

  /** Files that have no live records and are no longer appended to. */
  get deadFiles(): ValueFile[] {
    return [...this.locators.files.values()].filter((file) => file.liveBytes === 0 && file !== this.#newest)
  }

  /** Takes all dead files out of the store for good, with one batch. The caller removes them. */
  async dropDead(): Promise<ValueFile[]> {
    let files: ValueFile[] = []
    await this.#inOrder(async () => {
      files = this.deadFiles
      if (files.length === 0) return
      await this.#orFail(this.#catalogue.write(files.map((file) => fileRow(file, undefined))))
      // Sync before the files are removed, or a repair of the catalogue could return to a state that needs them.
      await this.#catalogue.sync()
      for (const file of files) this.locators.files.delete(file.number)
    })
    return files
  }

  /**
   * Lists the files that a restart needs. Omits indexes, which it can rebuild, and empty files, which have no row yet.
   */
  async neededFiles(): Promise<NeededFile[]> {
    const newest = this.#newest
    if (newest !== undefined && (await newest.isUnlinked())) this.#unlinked.add(newest)
    return [...this.locators.files.values()]
      .filter(({ sizeBytes }) => sizeBytes > 0)
      .map((file) => ({
        path: file.path,
        sizeBytes: file.sizeBytes,
        isRead: true,
        isUnlinked: this.#unlinked.has(file),
      }))
  }

  /** Fails all later writes. */
  fail(error: unknown): void {
    this.#failure ??= { error }
  }

  /** Waits for the writes so far, and closes all files. */
  async close(): Promise<void> {
    await this.#queue.run(() => this.fail(new Error('the store is closed')))
    // Ignore failures: only the sync of an index can fail, and the next start rebuilds a bad index.
    await Promise.allSettled([...this.locators.files.values()].map((file) => file.close()))
  }

  #inOrder(work: () => Promise<void>): Promise<void> {
    return this.#queue.run(() => {
      if (this.#failure !== undefined) throw this.#failure.error
      return work()
    })
  }

  /** Fails all later writes if `work` fails, because committing them would leave a gap in the stored state. */
  async #orFail(work: Promise<void>): Promise<void> {
    try {
      await work
    } catch (error) {
      this.fail(error)
      throw error
    }
  }

  async #write(rows: readonly BackendRow[]): Promise<void> {
    const others: BackendRow[] = []
    const last = new Map<Key, BackendRow>()
    for (const row of rows) {
      if (row.bucket === 'key') last.set(keyOf(row.key), row)
      else others.push(row)
    }
    const puts: Row[] = []
    const deleted: Key[] = []
    for (const [name, { key, value, valueCrc }] of last) {
      if (value === undefined) deleted.push(name)
      else puts.push({ key, value, valueCrc })
      this.writtenBytes += value?.length ?? 0
    }
    await this.#commit(await this.#append(puts), deleted, others)
  }

  #isFull(file: ValueFile): boolean {
    return (
      file.sizeBytes >= this.#fileBytes ||
      file.indexBytes >= THRESHOLDS.fileIndexBytes ||
      file.count >= THRESHOLDS.fileRecords
    )
  }

  async #append(rows: readonly Row[]): Promise<Staged | undefined> {
    if (!this.#isTidy) await this.#tidy()
    if (rows.length === 0) return undefined
    let file = this.#newest
    if (file === undefined || this.#isFull(file)) {
      await file?.finish()
      // Sync the catalogue at each new file. A repair of the catalogue then loses the batches of one file at most,
      // which the WAL usually still has.
      if (file !== undefined) await this.#catalogue.sync()
      file = this.#newest = await ValueFile.create(this.#parts, ++this.#lastNumber)
      this.locators.files.set(file.number, file)
    }
    const first = file.count
    const keys = await file.append(rows)
    this.#changed.add(file)
    return { file, first, keys }
  }

  async #commit(staged: Staged | undefined, deleted: readonly Key[], others: readonly BackendRow[]): Promise<void> {
    for (const key of [...(staged?.keys ?? []), ...deleted]) {
      const old = this.locators.get(key)
      if (old === undefined) continue
      old.file.markDead(old.record)
      this.#changed.add(old.file)
    }
    await this.#catalogue.write([...others, ...[...this.#changed].map((file) => fileRow(file, file.row))])
    this.#changed.clear()
    this.#show(staged)
    for (const key of deleted) this.locators.delete(key)
  }

  #show(staged: Staged | undefined): void {
    staged?.keys.forEach((key, i) => this.locators.set(key, staged.file, staged.first + i))
  }

  /**
   * Removes the uncommitted files and records that a crash has left. This is not done in `open`, because a start that
   * is refused must leave the directory unchanged.
   */
  async #tidy(): Promise<void> {
    if (this.#isTidy) return
    const { fs, directory } = this.#parts
    for (const name of await fs.list(directory)) {
      const number = fileNumberOf(name)
      if (number !== undefined && !this.locators.files.has(number)) await fs.remove(`${directory}/${name}`)
    }
    for (const file of this.locators.files.values()) if (file.hasRemains) await file.trim()
    // Never append to a file that a hard-linked copy of the store shares: both stores would write at the same offset.
    if ((await this.#newest?.isShared()) === true) this.#newest = undefined
    this.#isTidy = true
  }
}

const fileRow = ({ number }: ValueFile, value: Uint8Array | undefined): BackendRow => {
  const key = Buffer.alloc(7, FILE_ROW_PREFIX)
  key.writeUIntBE(number, 1, 6)
  return { bucket: 'key', key, value }
}
