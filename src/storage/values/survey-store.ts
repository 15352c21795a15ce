// Describes a store on disk from its catalogue, without upgrading it, encrypting it or reading a value file.

import { EMPTY_BYTES, equalBytes } from '../../base/index.ts'
import type { Backend, FileSystem } from '../../env/index.ts'
import { SEALED_STORE_KEY } from '../encrypted-directory.ts'
import { CheckedCatalogue, FORMAT_VERSION } from './checked-catalogue.ts'
import type { DiskStoreOptions } from './disk-store.ts'
import { HEAD_BYTES, type Row, bufferOf, recordOrEntryEnd } from './file-format.ts'
import { surveyFormat1 } from './format-1.ts'
import { openCatalogue } from './open-store.ts'
import { SealedRows } from './sealed-rows.ts'

/** Number and size of the rows of revisions in a store or an etcd database, for estimating a new store's size. */
export interface StoreRowTotals {
  readonly rows: number
  readonly valueBytes: number
  readonly hintBytes: number
}

export interface StoreSurvey {
  readonly format: number
  readonly needsUpgrade: boolean
  readonly isSealed: boolean
  /** Reads a row of the bucket `meta`. An encrypted store shows none without its keys. */
  readonly meta: (key: Uint8Array) => Uint8Array | undefined
  /** Revisions that an upgrade or the encryption has to copy; none if neither is due. */
  readonly rowTotals: StoreRowTotals
}

export const NO_ROW_TOTALS: StoreRowTotals = { rows: 0, valueBytes: 0, hintBytes: 0 }

/** Bytes beside a row's value and hint: the heads and keys of its record and its index entry. */
const ROW_BYTES = 2 * (HEAD_BYTES + 17)
/** Overhead of three sealed messages: the value, and the hint in both files. */
const SEALING_BYTES = 170

/** Returns the size of the value files and indexes for these rows. */
export const storeBytesOf = ({ rows, valueBytes, hintBytes }: StoreRowTotals, isSealed: boolean): number =>
  rows * ROW_BYTES + valueBytes + hintBytes + (isSealed ? rows * SEALING_BYTES + hintBytes : 0)

/**
 * Describes the store in `directory`, which must exist.
 * @throws BackendLocked, BackendNotOpened, StoreFileCorrupt, CorruptStore, KeyRefused
 */
export async function surveyStore(directory: string, options: DiskStoreOptions): Promise<StoreSurvey> {
  const { fs, hintOf, onProgress = () => undefined } = options
  const catalogue = new CheckedCatalogue(await openCatalogue(directory, options), { directory, clock: options.clock })
  try {
    await catalogue.open()
    const isSealed = catalogue.get('meta', SEALED_STORE_KEY) !== undefined
    const { format } = catalogue
    const found = (rows: readonly Row[], rowTotals: StoreRowTotals): StoreSurvey => ({
      format,
      needsUpgrade: format < FORMAT_VERSION,
      isSealed,
      meta: (key) => rows.find((row) => equalBytes(row.key, key))?.value,
      rowTotals,
    })
    if (format === 1) {
      const { meta, rowTotals } = await surveyFormat1(catalogue, hintOf, onProgress)
      return found(meta, rowTotals)
    }
    const { sealer } = fs
    if (!isSealed)
      return found(await metaOf(catalogue), sealer === undefined ? NO_ROW_TOTALS : await volumeOf(fs, directory))
    if (sealer === undefined) return found([], NO_ROW_TOTALS)
    // `namesKey` is needed only for users and roles, not for the bucket `meta`.
    const parts = { directory, sealer, namesKey: EMPTY_BYTES, clock: options.clock, hintOf }
    return found(await metaOf(new SealedRows(catalogue, parts)), NO_ROW_TOTALS)
  } finally {
    await catalogue.close()
  }
}

async function metaOf(backend: Backend): Promise<Row[]> {
  const rows: Row[] = []
  for await (const slice of backend.scan('meta', EMPTY_BYTES, undefined)) rows.push(...slice)
  return rows
}

/** Estimates a store's row totals from the sizes and indexes of its value files. Includes dead records. */
async function volumeOf(fs: FileSystem, directory: string): Promise<StoreRowTotals> {
  let [rows, valueBytes, hintBytes] = [0, 0, 0]
  for (const name of await fs.list(directory)) {
    if (!name.endsWith('.val')) continue
    const file = await fs.open(`${directory}/${name}`, 'read')
    valueBytes += await file.sizeBytes().finally(() => file.close())
    const path = `${directory}/${name.replace(/val$/, 'idx')}`
    const index = bufferOf((await fs.exists(path)) ? await fs.readFile(path) : EMPTY_BYTES)
    hintBytes += index.length
    for (let at = 0; at + HEAD_BYTES <= index.length; at = recordOrEntryEnd(index, at)) rows++
  }
  return { rows, valueBytes, hintBytes }
}
