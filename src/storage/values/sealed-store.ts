// Opens the store of an encrypted member. A plain one is first replaced by an encrypted copy:
//
//   DIRECTORY.sealing   the copy; whole once the plain store has been renamed
//   DIRECTORY.plain     the plain store, until the copy has its name
//
// The row SEALED_STORE_KEY marks a store as encrypted. Its value is the encrypted HMAC key that hides the names of
// users and roles.

import { randomBytes } from 'node:crypto'
import { dirname } from 'node:path'
import { EMPTY_BYTES } from '../../base/index.ts'
import { type Backend, BUCKETS, StoreFileCorrupt, sealerFor } from '../../env/index.ts'
import { SEALED_STORE_KEY, finishSealing } from '../encrypted-directory.ts'
import { DiskStore, type DiskStoreOptions } from './disk-store.ts'
import { KeyRenewal } from './renewal.ts'
import { SealedRows, sealedHintOf } from './sealed-rows.ts'

const NAMES_KEY_BYTES = 32
const SLICE_BYTES = 8 * 1024 * 1024

export type OpenCatalogue = (directory: string) => Promise<Backend>

/**
 * Like `openDiskStore`, for a file system with a sealer.
 * @throws KeyRefused too
 */
export async function openSealedStore(
  open: OpenCatalogue,
  directory: string,
  options: DiskStoreOptions,
): Promise<Backend> {
  const { fs, logger, keepsFormat = false } = options
  const isNew = (await fs.list(directory)).length === 0
  const catalogue = await open(directory)
  if (isNew || catalogue.get('meta', SEALED_STORE_KEY) !== undefined) return sealedOver(catalogue, directory, options)
  // Omit `onCorruption`, so that corruption found while copying is only thrown, and the start can repair it.
  const { onCorruption: _, ...quiet } = options
  const plain = await DiskStore.open(catalogue, directory, { ...quiet, keepsFormat: true })
  if (keepsFormat) return plain
  logger.info('encrypting the store', { path: directory })
  await copyStore(plain, open, `${directory}.sealing`, quiet).finally(() => plain.close())
  await fs.rename(directory, `${directory}.plain`)
  await fs.syncDirectory(dirname(directory))
  await finishSealing(fs, directory)
  return sealedOver(await open(directory), directory, options)
}

/** Writes a durable, encrypted copy of `from` to `directory`. Removes the copy if writing fails. */
async function copyStore(
  from: Backend,
  open: OpenCatalogue,
  directory: string,
  options: DiskStoreOptions,
): Promise<void> {
  const { fs, onProgress } = options
  await fs.removeTree(directory)
  await fs.makeDirectory(directory)
  const copy = await sealedOver(await open(directory), directory, options)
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
    await fs.removeTree(directory)
    throw error
  }
  await copy.close()
  await fs.syncDirectory(directory)
}

/** Opens an encrypted store on `catalogue`, which is empty or already encrypted. Closes `catalogue` on failure. */
async function sealedOver(catalogue: Backend, directory: string, options: DiskStoreOptions): Promise<Backend> {
  let store = catalogue
  try {
    const { clock, hintOf, onCorruption } = options
    const sealer = sealerFor(directory, options.fs.sealer)
    const renewal = new KeyRenewal({ clock, directory, sealer })
    // Open the store first, which checks the mark. A flipped bit in it could otherwise pass for a missing key.
    store = await DiskStore.open(catalogue, directory, { ...options, hintOf: sealedHintOf, renewal })
    let value = store.get('meta', SEALED_STORE_KEY)
    if (value === undefined) {
      value = sealer.seal(randomBytes(NAMES_KEY_BYTES), SEALED_STORE_KEY)
      await store.write([{ bucket: 'meta', key: SEALED_STORE_KEY, value }])
    }
    const namesKey = sealer.open(value, SEALED_STORE_KEY, directory)
    if (namesKey === undefined) throw new StoreFileCorrupt(directory, 'the mark of encryption fails authentication')
    sealer.noteStore?.(directory, value)
    return new SealedRows(store, { clock, hintOf, onCorruption, directory, sealer, namesKey })
  } catch (error) {
    await store.close()
    throw error
  }
}
