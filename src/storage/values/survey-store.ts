// Describes a store on disk from its catalogue, without upgrading it, encrypting it or reading a value file.

import { EMPTY_BYTES, equalBytes } from '../../base/index.js'
import type { Backend, FileSystem } from '../../env/index.js'
import { SEALED_STORE_KEY } from '../encrypted-directory.js'
import type { DiskStoreOptions } from './disk-store.js'
import { HEAD_BYTES, type Row, bufferOf, endOf } from './file-format.js'
import { formatOf, surveyFormat1 } from './format-1.js'
import { openCatalogue } from './open-store.js'
import { SealedRows } from './sealed-rows.js'

/** Amount of revisions in a store or a database, from which the size of a new store follows. */
export interface StoreVolume {
  readonly rows: number
  readonly valueBytes: number
  readonly outlineBytes: number
}

export interface StoreSurvey {
  /** True for format 1, and while an interrupted upgrade has left rows of it. */
  readonly needsUpgrade: boolean
  readonly isSealed: boolean
  /** Reads a row of the bucket `meta`. An encrypted store shows none without its keys. */
  readonly meta: (key: Uint8Array) => Uint8Array | undefined
  /** Revisions that an upgrade or the encryption has to copy; none if neither is due. */
  readonly volume: StoreVolume
}

export const NO_VOLUME: StoreVolume = { rows: 0, valueBytes: 0, outlineBytes: 0 }

/** Bytes beside a row's value and outline: the heads and keys of its record and its index entry. */
const ROW_BYTES = 2 * (HEAD_BYTES + 17)
/** The same for three sealed messages: the value, and the outline in both files. */
const SEALING_BYTES = 170

/** Returns the size of the value files and indexes for a volume. */
export const storeBytesOf = ({ rows, valueBytes, outlineBytes }: StoreVolume, isSealed: boolean): number =>
  rows * ROW_BYTES + valueBytes + outlineBytes + (isSealed ? rows * SEALING_BYTES + outlineBytes : 0)

/** `folder` must hold a store. @throws BackendLocked, BackendNotOpened, StoreDamaged, CorruptStore, KeyRefused */
export async function surveyStore(folder: string, options: DiskStoreOptions): Promise<StoreSurvey> {
  const { fs, outlineOf, onProgress = () => undefined } = options
  const catalogue = await openCatalogue(folder, options)
  try {
    const isSealed = catalogue.get('meta', SEALED_STORE_KEY) !== undefined
    const { version, hasOldRows } = await formatOf(catalogue, folder)
    const found = (rows: readonly Row[], volume: StoreVolume): StoreSurvey => ({
      needsUpgrade: hasOldRows,
      isSealed,
      meta: (key) => rows.find((row) => equalBytes(row.key, key))?.value,
      volume,
    })
    if (version === 1) {
      const { meta, volume } = await surveyFormat1(catalogue, outlineOf, onProgress)
      return found(meta, volume)
    }
    const { sealer } = fs
    if (!isSealed) return found(await metaOf(catalogue), sealer === undefined ? NO_VOLUME : await volumeOf(fs, folder))
    if (sealer === undefined) return found([], NO_VOLUME)
    // The bucket `meta` hides no names, so it needs no key for them.
    const parts = { folder, sealer, namesKey: EMPTY_BYTES, clock: options.clock, outlineOf }
    return found(await metaOf(new SealedRows(catalogue, parts)), NO_VOLUME)
  } finally {
    await catalogue.close()
  }
}

async function metaOf(backend: Backend): Promise<Row[]> {
  const rows: Row[] = []
  for await (const slice of backend.scan('meta', EMPTY_BYTES, undefined)) rows.push(...slice)
  return rows
}

/** Adds up the indexes of the value files. Dead records count too. */
async function volumeOf(fs: FileSystem, folder: string): Promise<StoreVolume> {
  let [rows, valueBytes, outlineBytes] = [0, 0, 0]
  for (const name of await fs.list(folder)) {
    if (!name.endsWith('.val')) continue
    const file = await fs.open(`${folder}/${name}`, 'read')
    valueBytes += await file.sizeBytes().finally(() => file.close())
    const path = `${folder}/${name.replace(/val$/, 'idx')}`
    const index = bufferOf((await fs.exists(path)) ? await fs.readFile(path) : EMPTY_BYTES)
    outlineBytes += index.length
    for (let at = 0; at + HEAD_BYTES <= index.length; at = endOf(index, at)) rows++
  }
  return { rows, valueBytes, outlineBytes }
}
