// Builds a store from existing rows, in the same way as from a received snapshot.

import type { BackendFolders, BackendView, Logger, StoreFolder } from '../../env/index.js'
import { type RowStreamHeader, encodeRows } from './row-stream.js'
import { type IndexBuilder, StoreBuild, unlimitedIndexes } from './store-build.js'
import type { OpenStore } from './stores.js'

/**
 * Builds a new store in `folder` with all rows of `view`, whose applied index is that of `header`. Durable when it
 * resolves; not valid until `completeStore`. Removes everything when it fails.
 */
export async function buildStore(
  {
    folders,
    logger,
    indexes = unlimitedIndexes(logger),
  }: { readonly folders: BackendFolders; readonly logger: Logger; readonly indexes?: IndexBuilder },
  folder: StoreFolder,
  view: Pick<BackendView, 'scan'>,
  header: RowStreamHeader,
): Promise<OpenStore> {
  const build = await StoreBuild.begin(folders, folder, indexes)
  try {
    for await (const chunk of encodeRows(view, header)) await build.add(chunk)
    const { backend } = await build.finish(header.clusterId, header)
    return { folder, backend }
  } catch (error) {
    await build.abort()
    throw error
  }
}
