// Hash over all buckets of a backend (CRC-32C), for Maintenance.Hash.

import { crc32c } from '@node-rs/crc32'
import { EMPTY_BYTES } from '../../../base/index.ts'
import { BUCKETS, type Clock, type RowSource, schedulerOf } from '../../../env/index.ts'
import { STEP_BYTES, STEP_REVISIONS } from './hash.ts'
import { LOST_PUTS_KEY } from '../keys/lost-puts.ts'
import { scanRevisions } from '../log/revision-row-packer.ts'

/** Rows of `meta` whose values may differ between members, or that etcd does not have. */
const IGNORED = new Set(['consistent_index', 'term', 'storageVersion', LOST_PUTS_KEY.toString()])
/** Bytes scanned at a time. Small, because the scan creates an object for each revision in them. */
const SLICE_BYTES = 64 * 1024

/**
 * Hashes each bucket's name, then its keys and values in order. `source` does not change meanwhile. Chunk rows count as
 * the revisions in them.
 */
export const hashBackend = async (source: RowSource, clock: Clock): Promise<number> => {
  let crc = 0
  let stepRows = 0
  let stepBytes = 0
  for (const bucket of BUCKETS) {
    crc = crc32c(bucket, crc)
    const slices =
      bucket === 'key' ? scanRevisions(source, SLICE_BYTES) : source.scan(bucket, EMPTY_BYTES, undefined, SLICE_BYTES)
    for await (const slice of slices) {
      for (const { key, value } of slice) {
        if (bucket === 'meta' && IGNORED.has(Buffer.from(key).toString('latin1'))) continue
        crc = crc32c(value, crc32c(key, crc))
        stepBytes += key.length + value.length
        if (++stepRows < STEP_REVISIONS && stepBytes < STEP_BYTES) continue
        stepRows = stepBytes = 0
        await schedulerOf(clock).pause('background')
      }
    }
  }
  return crc
}
