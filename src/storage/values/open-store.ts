// Opens a store on disk, plain or encrypted.

import { type Backend, missingKeyringError } from '../../env/index.ts'
import { SEALED_STORE_KEY } from '../encrypted-directory.ts'
import { ReopeningBackend } from '../leveldb/index.ts'
import { DiskStore, type DiskStoreOptions } from './disk-store.ts'

export const openCatalogue = (directory: string, options: DiskStoreOptions): Promise<Backend> =>
  options.openCatalogue?.(directory) ?? ReopeningBackend.open(directory, options)

/**
 * Opens the store in `directory`, which is created if it is missing.
 * @throws BackendLocked, BackendNotOpened, StoreFileCorrupt, KeyRefused
 */
export async function openDiskStore(directory: string, options: DiskStoreOptions): Promise<Backend> {
  const open = (path: string): Promise<Backend> => openCatalogue(path, options)
  if (options.fs.sealer !== undefined)
    return (await import('./sealed-store.ts')).openSealedStore(open, directory, options)
  const catalogue = await open(directory)
  if (catalogue.get('meta', SEALED_STORE_KEY) === undefined) return DiskStore.open(catalogue, directory, options)
  await catalogue.close()
  throw missingKeyringError(directory)
}
