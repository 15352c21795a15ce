// Reads what is left of a store, plain or encrypted, for a salvage. Changes no file. Holds one value file in memory at
// a time.

import { EMPTY_BYTES, copyBytes, errorCode } from '../../base/index.ts'
import { type Backend, type Bucket, type FileHandle, KeyRefused, StoreFileCorrupt, sealerFor } from '../../env/index.ts'
import { SEALED_STORE_KEY } from '../encrypted-directory.ts'
import { BackendNotOpened, openLevelCopy } from '../leveldb/index.ts'
import { CheckedCatalogue } from './checked-catalogue.ts'
import type { DiskStoreOptions } from './disk-store.ts'
import {
  type FileExtent,
  type Row,
  bufferOf,
  decodeFileRow,
  putRecord,
  readRecord,
  recordBytesOf,
  checksumSeedAt,
} from './file-format.ts'
import { readFormat1 } from './format-1.ts'
import { type SalvagedRecordOrGap, salvageRecords } from './salvage-file.ts'
import { SealedRows, sealedHintOf } from './sealed-rows.ts'
import { fileNumberOf } from './value-file.ts'
import { FILE_ROW_PREFIX, VERSION_KEY } from './value-log.ts'
import { THRESHOLDS } from '../thresholds.ts'

/** Size of a disk block. A read that fails is retried block by block, to save the readable ones. */
const BLOCK_BYTES = 4096

/** A row of the bucket `key`, intact or corrupt, or a gap of unknown rows. `where` names the file and the offset. */
export type FoundRow =
  | {
      readonly kind: 'intact'
      readonly key: Uint8Array
      /** Borrowed until the next row. */
      readonly value: Uint8Array
      /**
       * Reads the value again, until the store is closed.
       * @throws StoreFileCorrupt
       */
      readonly read: () => Uint8Array
      /**
       * Whether the row may have been deleted or replaced. That is uncertain after `unknown` rows, or without the
       * catalogue.
       */
      readonly isDoubtful: boolean
    }
  | {
      readonly kind: 'corrupt'
      readonly where: string
      readonly key: Uint8Array
      readonly hint: Uint8Array
      /**
       * The corrupt value, borrowed until the next row, and a function that tests a repaired value against the record's
       * checksum. Undefined if the store is encrypted or the file is missing.
       */
      readonly remains: { readonly value: Uint8Array; readonly isOriginal: (value: Uint8Array) => boolean } | undefined
    }
  | { readonly kind: 'unknown'; readonly where: string }

interface FileRow {
  readonly number: number
  readonly extent: FileExtent | undefined
  readonly dead: readonly number[]
}

export type SalvageStoreOptions = Pick<DiskStoreOptions, 'fs' | 'clock' | 'hintOf'> & {
  /** Opens the catalogue without changing its files. Default: opens a copy of the LevelDB. */
  readonly openCatalogue?: ((directory: string) => Promise<Backend>) | undefined
}

export class SalvagedStore {
  /** All buckets but `key`, or the reason why they cannot be read. */
  readonly others: Backend | Error
  /** The bucket of each row that `others` has left out so far, by the message that describes it. */
  readonly lostRows: ReadonlyMap<string, Bucket>
  readonly #directory: string
  readonly #options: SalvageStoreOptions
  readonly #catalogue: Backend | undefined
  readonly #isFormat1: boolean
  readonly #isSealed: boolean
  readonly #handles: FileHandle[] = []

  private constructor(
    directory: string,
    options: SalvageStoreOptions,
    catalogue: Backend | Error,
    isFormat1 = false,
    lostRows = new Map<string, Bucket>(),
  ) {
    this.lostRows = lostRows
    this.#directory = directory
    this.#options = options
    this.#catalogue = catalogue instanceof Error ? undefined : catalogue
    this.#isFormat1 = isFormat1
    this.#isSealed =
      catalogue instanceof Error
        ? options.fs.sealer !== undefined
        : catalogue.get('meta', SEALED_STORE_KEY) !== undefined
    this.others = catalogue instanceof Error || !this.#isSealed ? catalogue : this.#unsealed(catalogue)
  }

  /** @throws KeyRefused, and Error for the format of a later release */
  static async open(directory: string, options: SalvageStoreOptions): Promise<SalvagedStore> {
    const lostRows = new Map<string, Bucket>()
    const onCorruption = ({ message }: Error, bucket: Bucket): 'skip' | undefined => {
      // Without the applied index or the extent of a value file, the other rows would not match the revisions.
      if (bucket === 'meta' || bucket === 'key') return undefined
      lostRows.set(message, bucket)
      return 'skip'
    }
    let catalogue: CheckedCatalogue | undefined
    try {
      const stored = await (options.openCatalogue?.(directory) ?? openLevelCopy(directory, { mayLoseLog: false }))
      catalogue = new CheckedCatalogue(stored, { directory, clock: options.clock, onCorruption })
      await catalogue.open()
      if (catalogue.format === 1) return new SalvagedStore(directory, options, await readFormat1(catalogue), true)
      const hasValues = (await options.fs.list(directory)).some((name) => name.endsWith('.val'))
      if (hasValues && stored.get('key', VERSION_KEY) === undefined)
        throw new StoreFileCorrupt(directory, 'LevelDB has lost all its rows')
      return new SalvagedStore(directory, options, catalogue, false, lostRows)
    } catch (error) {
      await catalogue?.close()
      const isCorrupt =
        error instanceof StoreFileCorrupt || (error instanceof BackendNotOpened && /corrupt/i.test(error.message))
      if (!isCorrupt && errorCode(error) !== 'EIO') throw error
      return new SalvagedStore(directory, options, error as Error)
    }
  }

  /**
   * Yields the live rows of the bucket `key`, in the order in which they were written.
   * @throws KeyRefused
   */
  async *rows(): AsyncGenerator<FoundRow> {
    if (this.#isFormat1) yield* rowsOfFormat1(this.#catalogue!)
    else for (const file of await this.#files()) yield* this.#rowsOf(file)
  }

  async close(): Promise<void> {
    for (const handle of this.#handles.splice(0)) await handle.close()
    await this.#catalogue?.close()
  }

  async #files(): Promise<FileRow[]> {
    const files: FileRow[] = []
    if (this.#catalogue === undefined) {
      for (const name of await this.#options.fs.list(this.#directory)) {
        const number = fileNumberOf(name)
        if (number !== undefined && name.endsWith('.val')) files.push({ number, extent: undefined, dead: [] })
      }
      return files
    }
    for await (const slice of this.#catalogue.scan('key', FILE_ROW_PREFIX, VERSION_KEY)) {
      for (const { key, value } of slice)
        files.push({ number: bufferOf(key).readUIntBE(1, 6), ...decodeFileRow(value) })
    }
    return files
  }

  async *#rowsOf({ number, extent, dead }: FileRow): AsyncGenerator<FoundRow> {
    const stem = `${this.#directory}/${String(number).padStart(8, '0')}`
    const [file, indexFile] = [await this.#openFile(`${stem}.val`), await this.#openFile(`${stem}.idx`)]
    if (file !== undefined) this.#handles.push(file)
    const index = await readAll(indexFile, extent?.indexBytes).finally(() => indexFile?.close())
    const values = await readAll(file, extent?.valueBytes)
    const isDead = (record: number): boolean => ((dead[record >> 3] ?? 0) & (1 << (record & 7))) !== 0
    const areDead = ([lo, hi]: readonly [number, number]): boolean =>
      Array.from({ length: hi - lo }, (_, i) => lo + i).every(isDead)
    const hintOf = this.#isSealed ? sealedHintOf : this.#options.hintOf
    for (const piece of salvageRecords({ number, values, index, extent }, hintOf)) {
      const { start, end, records } = piece
      if (records !== undefined && areDead(records)) continue
      const where = file === undefined ? `${stem}.val: missing` : `${stem}.val: ${end - start} bytes at offset ${start}`
      const seed = checksumSeedAt(number, start)
      const isDoubtful = records === undefined || extent === undefined
      const row = readRecord(values, start, end, seed)
      const value = row && this.#valueOf(row, isDoubtful)
      if (row !== undefined && value !== undefined) {
        const read = this.#reader(file!, stem, number, start, end)
        yield { kind: 'intact', key: copyBytes(row.key), value, read, isDoubtful }
      } else yield await this.#corrupt(piece, where, file && values.subarray(start, end), seed)
    }
  }

  /**
   * Returns a function that reads a record again. Created here, as a closure in `#rowsOf` would retain the whole file.
   */
  #reader(file: FileHandle, stem: string, number: number, start: number, end: number): () => Uint8Array {
    return () => {
      const bytes = Buffer.allocUnsafe(end - start)
      const row = readRecord(
        bytes.subarray(0, file.readNow(bytes, start)),
        0,
        bytes.length,
        checksumSeedAt(number, start),
      )
      const value = row && this.#valueOf(row, false)
      if (value === undefined)
        throw new StoreFileCorrupt(`${stem}.val`, `the record at offset ${start} has just changed`)
      return value
    }
  }

  async #corrupt(
    { entry }: SalvagedRecordOrGap,
    where: string,
    record: Buffer | undefined,
    seed: number,
  ): Promise<FoundRow> {
    const hint = entry && (await this.#hintOf(entry))
    if (entry === undefined || hint === undefined) return { kind: 'unknown', where }
    const key = copyBytes(entry.key)
    if (record === undefined || this.#isSealed) return { kind: 'corrupt', where, key, hint, remains: undefined }
    const value = record.subarray(recordBytesOf({ key, value: EMPTY_BYTES }))
    const remains = { value, isOriginal: testOf(key, record.readUInt32BE(), seed) }
    return { kind: 'corrupt', where, key, hint, remains }
  }

  /**
   * Returns the decrypted value; undefined if it fails authentication. With `mayBeDead`, a missing data key also gives
   * undefined, since a key that only dead rows use may have been dropped.
   */
  #valueOf({ key, value }: Row, mayBeDead: boolean): Uint8Array | undefined {
    if (!this.#isSealed) return value
    try {
      return this.#unsealed({ get: () => value }).get('key', key)
    } catch (error) {
      if (error instanceof StoreFileCorrupt || (mayBeDead && error instanceof KeyRefused)) return undefined
      throw error
    }
  }

  async #hintOf({ value }: Row): Promise<Uint8Array | undefined> {
    if (!this.#isSealed) return copyBytes(value)
    async function* hints(): AsyncGenerator<Uint8Array[]> {
      yield [value]
    }
    try {
      for await (const [hint] of this.#unsealed({ hints }).hints()) return hint
    } catch (error) {
      if (!(error instanceof StoreFileCorrupt)) throw error
    }
    return undefined
  }

  /**
   * Wraps `source` to decrypt its rows. It needs only the methods that get called. `namesKey` is empty, because scans
   * do not use it.
   */
  #unsealed(source: Partial<Backend>): SealedRows {
    const [directory, { fs, clock, hintOf }] = [this.#directory, this.#options]
    const sealer = sealerFor(directory, fs.sealer)
    return new SealedRows(source as Backend, { directory, sealer, namesKey: EMPTY_BYTES, clock, hintOf })
  }

  #openFile(path: string): Promise<FileHandle | undefined> {
    return this.#options.fs.open(path, 'read').catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT' || error.code === 'EIO') return undefined
      throw error
    })
  }
}

const testOf =
  (key: Uint8Array, checksum: number, seed: number) =>
  (value: Uint8Array): boolean => {
    const record = Buffer.allocUnsafe(recordBytesOf({ key, value }))
    putRecord(record, 0, { key, value }, seed)
    return record.readUInt32BE() === checksum
  }

async function* rowsOfFormat1(store: Backend): AsyncGenerator<FoundRow> {
  const reader = (key: Uint8Array) => (): Uint8Array => store.get('key', key)!
  for await (const slice of store.scan('key', EMPTY_BYTES, FILE_ROW_PREFIX)) {
    for (const { key: borrowed, value } of slice) {
      const key = copyBytes(borrowed)
      yield { kind: 'intact', key, value, read: reader(key), isDoubtful: false }
    }
  }
}

/** Returns `sizeBytes`, by default all of the file, with zeros for blocks that are unreadable or missing. */
async function readAll(file: FileHandle | undefined, sizeBytes: number | undefined): Promise<Buffer> {
  const bytes = Buffer.alloc(sizeBytes ?? (await file?.sizeBytes()) ?? 0)
  const fill = async (start: number, end: number, stepBytes: number): Promise<void> => {
    for (let at = start; at < end; at += stepBytes) {
      const length = Math.min(stepBytes, end - at)
      try {
        bytes.set(await file!.read(at, length), at)
      } catch (error) {
        if (errorCode(error) !== 'EIO') throw error
        if (stepBytes > BLOCK_BYTES) await fill(at, at + length, BLOCK_BYTES)
      }
    }
  }
  if (file !== undefined) await fill(0, bytes.length, THRESHOLDS.ioCallBytes)
  return bytes
}
