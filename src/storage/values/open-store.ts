// Opens a store on disk, plain or encrypted.

import { type Backend, withoutKeyring } from '../../env/index.js'
import { SEALED_STORE_KEY } from '../encrypted-directory.js'
import { LevelBackend } from '../leveldb/index.js'
import { DiskStore, type DiskStoreOptions } from './disk-store.js'

export const openCatalogue = (folder: string, options: DiskStoreOptions): Promise<Backend> =>
  options.openCatalogue?.(folder) ?? LevelBackend.open(folder, options)

/** Creates `folder` if it is missing. @throws BackendLocked, BackendNotOpened, StoreDamaged, KeyRefused */
export async function openDiskStore(folder: string, options: DiskStoreOptions): Promise<Backend> {
  const open = (path: string): Promise<Backend> => openCatalogue(path, options)
  if (options.fs.sealer !== undefined) return (await import('./sealed-store.js')).openSealedStore(open, folder, options)
  const catalogue = await open(folder)
  if (catalogue.get('meta', SEALED_STORE_KEY) === undefined) return DiskStore.open(catalogue, folder, options)
  await catalogue.close()
  throw withoutKeyring(folder)
}
