// Opens the store of an encrypted member. A plain one is first replaced by an encrypted copy:
//
//   FOLDER.sealing   the copy; whole once the plain store has been renamed
//   FOLDER.plain     the plain store, until the copy has its name
//
// The row SEALED_STORE_KEY marks an encrypted store, and holds the sealed key that hides its names.

import { randomBytes } from 'node:crypto'
import { dirname } from 'node:path'
import { EMPTY_BYTES } from '../../base/index.js'
import { type Backend, BUCKETS, StoreDamaged, sealerFor } from '../../env/index.js'
import { SEALED_STORE_KEY, finishSealing } from '../encrypted-directory.js'
import { DiskStore, type DiskStoreOptions } from './disk-store.js'
import { Renewal } from './renewal.js'
import { SealedRows, sealedOutlineOf } from './sealed-rows.js'

const NAMES_KEY_BYTES = 32
const SLICE_BYTES = 8 * 1024 * 1024

export type OpenCatalogue = (folder: string) => Promise<Backend>

/** Like `openDiskStore`, for a file system with a sealer. @throws KeyRefused too */
export async function openSealedStore(
  open: OpenCatalogue,
  folder: string,
  options: DiskStoreOptions,
): Promise<Backend> {
  const { fs, logger, keepsFormat = false } = options
  const isNew = (await fs.list(folder)).length === 0
  const catalogue = await open(folder)
  if (isNew || catalogue.get('meta', SEALED_STORE_KEY) !== undefined) return sealedOver(catalogue, folder, options)
  // Damage that the copying finds is thrown, so that the start can repair it.
  const { onDamage: _, ...quiet } = options
  const plain = await DiskStore.open(catalogue, folder, { ...quiet, keepsFormat: true })
  if (keepsFormat) return plain
  logger.info('encrypting the store', { path: folder })
  await copyStore(plain, open, `${folder}.sealing`, quiet).finally(() => plain.close())
  await fs.rename(folder, `${folder}.plain`)
  await fs.syncDirectory(dirname(folder))
  await finishSealing(fs, folder)
  return sealedOver(await open(folder), folder, options)
}

/** Durable when it resolves; gives the space back when it fails. */
async function copyStore(from: Backend, open: OpenCatalogue, folder: string, options: DiskStoreOptions): Promise<void> {
  const { fs, onProgress } = options
  await fs.removeTree(folder)
  await fs.makeDirectory(folder)
  const copy = await sealedOver(await open(folder), folder, options)
  try {
    for (const bucket of BUCKETS) {
      for await (const slice of from.scan(bucket, EMPTY_BYTES, undefined, SLICE_BYTES)) {
        await copy.write(slice.map(({ key, value }) => ({ bucket, key, value })))
        onProgress?.()
      }
    }
    await copy.sync()
  } catch (error) {
    await copy.close()
    await fs.removeTree(folder)
    throw error
  }
  await copy.close()
  await fs.syncDirectory(folder)
}

/** Owns `catalogue`, which is empty or encrypted, also when it fails. */
async function sealedOver(catalogue: Backend, folder: string, options: DiskStoreOptions): Promise<Backend> {
  try {
    const sealer = sealerFor(folder, options.fs.sealer)
    let value = catalogue.get('meta', SEALED_STORE_KEY)
    if (value === undefined) {
      value = sealer.seal(randomBytes(NAMES_KEY_BYTES), SEALED_STORE_KEY)
      await catalogue.write([{ bucket: 'meta', key: SEALED_STORE_KEY, value }])
    }
    const namesKey = sealer.open(value, SEALED_STORE_KEY, folder)
    if (namesKey === undefined) throw new StoreDamaged(folder, 'the mark of encryption fails authentication')
    const renewal = new Renewal({ clock: options.clock, folder, sealer })
    const store = await DiskStore.open(catalogue, folder, { ...options, outlineOf: sealedOutlineOf, renewal })
    sealer.noteStore?.(folder, value)
    return new SealedRows(store, { ...options, folder, sealer, namesKey })
  } catch (error) {
    await catalogue.close()
    throw error
  }
}
