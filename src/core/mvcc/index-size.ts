// Estimates the memory that a store needs whatever its caches hold: keys, revisions, locators of values and leases. The
// figures are measured on 64-bit Node.js; index-size.test.ts compares them with real memory.
//
// The estimate counts what is in use. Pages of the index stay allocated after a compaction, and later keys reuse them.

import type { KeyIndex } from './key-index.js'
import type { RevisionLog } from './revision-log.js'

export interface IndexSize {
  readonly bytes: number
  /** Part of `bytes` in V8's heap, which has a limit of its own. */
  readonly heapBytes: number
}

export interface LeaseCounts {
  readonly size: number
  readonly attachedKeys: number
}

/** Header and padding of the key's string, and its slots in a page. */
const KEY_HEAP_BYTES = 34
/** The key's record, and its place in a leaf that is partly full. */
const KEY_PAGE_BYTES = 58
/** The objects of a deleted key until a compaction, and of each revision in them. */
const GENERATION_BYTES = 162
const GENERATION_REVISION_BYTES = 24
/** Growth of the index by the deletion of a key without history. */
export const DELETED_KEY_BYTES = GENERATION_BYTES + 2 * GENERATION_REVISION_BYTES
/** A chunk in the directory, and its row's locator in the backend. */
const CHUNK_HEAP_BYTES = 190
const LEASE_BYTES = 480
const LEASED_KEY_BYTES = 120

export function indexSize({ records }: KeyIndex, log: Pick<RevisionLog, 'chunkCount'>, leases: LeaseCounts): IndexSize {
  const heapBytes =
    records.keyBytes +
    records.size * KEY_HEAP_BYTES +
    records.endedGenerations * GENERATION_BYTES +
    records.endedRevisions * GENERATION_REVISION_BYTES +
    log.chunkCount * CHUNK_HEAP_BYTES +
    leases.size * LEASE_BYTES +
    leases.attachedKeys * LEASED_KEY_BYTES
  return { bytes: heapBytes + records.size * KEY_PAGE_BYTES + records.chains.usedBytes, heapBytes }
}
