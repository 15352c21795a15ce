// A snapshot as etcd sends it: the database in blobs of equal size, then its SHA-256.

import type { PlanDatabaseFile } from '../../env/index.ts'
import { planDatabase } from './plan.ts'
import { withSha256 } from './trailer.ts'
import { writeDatabase } from './writer.ts'

export const SNAPSHOT_BLOB_BYTES = 32 * 1024
/** Pages are made in chunks of several blobs: only a blob that spans two chunks is copied. */
const CHUNK_BYTES = 8 * SNAPSHOT_BLOB_BYTES

/** @throws RowsChanged while chunks are read, when the rows differ from those of the first pass */
export const planSnapshotFile: PlanDatabaseFile = async (buckets) => {
  const plan = await planDatabase(buckets)
  return {
    sizeBytes: plan.sizeBytes,
    chunks: () => withSha256(splitIntoBlobs(writeDatabase(plan, buckets, CHUNK_BYTES), SNAPSHOT_BLOB_BYTES)),
  }
}

/** Like `planSnapshotFile`, without the checksum: a database for a data directory. */
export const planPlainFile: PlanDatabaseFile = async (buckets) => {
  const plan = await planDatabase(buckets)
  return { sizeBytes: plan.sizeBytes, chunks: () => writeDatabase(plan, buckets, CHUNK_BYTES) }
}

/** Re-cuts the same bytes into blobs of `blobBytes`, of which only the last may be shorter. */
export async function* splitIntoBlobs(
  chunks: AsyncIterable<Uint8Array>,
  blobBytes: number,
): AsyncGenerator<Uint8Array, void, undefined> {
  let open = new Uint8Array(0)
  let filled = 0
  for await (const chunk of chunks) {
    let at = 0
    if (filled > 0) {
      at = Math.min(chunk.length, blobBytes - filled)
      open.set(chunk.subarray(0, at), filled)
      filled += at
      if (filled < blobBytes) continue
      yield open
      filled = 0
    }
    for (; at + blobBytes <= chunk.length; at += blobBytes) yield chunk.subarray(at, at + blobBytes)
    if (at === chunk.length) continue
    open = new Uint8Array(blobBytes)
    open.set(chunk.subarray(at))
    filled = chunk.length - at
  }
  if (filled > 0) yield open.subarray(0, filled)
}
