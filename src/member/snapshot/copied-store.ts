// Builds a store from existing rows, in the same way as from a received snapshot.

import type { BackendDirectories, BackendView, Logger, StoreDirectory } from '../../env/index.ts'
import { type RowStreamHeader, encodeRows } from './row-stream.ts'
import { type IndexBuilder, StoreBuild, unlimitedIndexes } from './store-build.ts'
import type { OpenStore } from './stores.ts'

/**
 * Copies all rows of `view` into a new store in `directory`. `header` must name the view's applied index. The store is
 * durable when this resolves, but not valid until `completeStore`. On failure it is removed.
 */
export async function buildStore(
  {
    directories,
    logger,
    indexes = unlimitedIndexes(logger),
  }: { readonly directories: BackendDirectories; readonly logger: Logger; readonly indexes?: IndexBuilder },
  directory: StoreDirectory,
  view: Pick<BackendView, 'scan'>,
  header: RowStreamHeader,
): Promise<OpenStore> {
  const build = await StoreBuild.begin(directories, directory, indexes)
  try {
    for await (const chunk of encodeRows(view, header)) await build.add(chunk)
    const { backend } = await build.finish(header.clusterId, header)
    return { directory, backend }
  } catch (error) {
    await build.abort()
    throw error
  }
}
