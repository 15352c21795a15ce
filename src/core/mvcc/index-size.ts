// Estimates the memory that a store needs whatever its caches hold: keys, revisions, locators of values and leases. The
// figures are measured on 64-bit Node.js; index-size.test.ts compares them with real memory.
//
// The estimate counts what is in use. A page goes back to the system when it is empty; later keys reuse the gaps of the
// others. A deletion does not raise the estimate: each live key is charged for the chunks of its tombstone.

import { SURVIVOR_COUNT_BYTES } from './compaction/survivor-counts.ts'
import { CHUNK_BYTES } from './log/chunk.ts'
import type { KeyIndex } from './keys/key-index.ts'
import type { RevisionLog } from './log/revision-log.ts'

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
const KEY_PAGE_BYTES = 70
/** Sizes of one `EndedGeneration` (keys/key-record.ts), and of a key's array of them. */
const GENERATION_BYTES = 76
const GENERATIONS_BYTES = 52
/** Extra size of an `EndedGeneration` once its two revisions exceed V8's small integers and become heap objects. */
const BOXED_REVISIONS_BYTES = 2 * 16
/** Size of a tombstone in a chunk, without its key: offset entry, revision key, and the key's tag and length. */
export const TOMBSTONE_BYTES = 4 + 18 + 3
/** Offset of a chunk's row in its value file, and its part in the objects of pages. */
const CHUNK_HEAP_BYTES = 14
/** A chunk's record, its slot in the directory, and the backend's locator of its row. */
const CHUNK_PAGE_BYTES = 32 + 14 + 30
const LEASE_BYTES = 480
const LEASED_KEY_BYTES = 120

/** Size of the rows that deleting all keys writes. One request holds them in memory until the next commit. */
export const deletionBytes = (records: KeyIndex['records']): number =>
  records.liveKeyBytes + records.liveCount * TOMBSTONE_BYTES

export function indexSize({ records }: KeyIndex, log: Pick<RevisionLog, 'chunkCount'>, leases: LeaseCounts): IndexSize {
  const chunks = log.chunkCount + deletionBytes(records) / CHUNK_BYTES
  const heapBytes =
    records.keyBytes +
    records.size * KEY_HEAP_BYTES +
    records.endedGenerations * (GENERATION_BYTES + (records.hasBoxedRevisions ? BOXED_REVISIONS_BYTES : 0)) +
    records.recreatedKeys * GENERATIONS_BYTES +
    Math.ceil(chunks * CHUNK_HEAP_BYTES) +
    leases.size * LEASE_BYTES +
    leases.attachedKeys * LEASED_KEY_BYTES
  // Always include the memory of a compaction's `SurvivorCounts`, so that it can run when the index is at its limit.
  const bufferBytes =
    records.size * KEY_PAGE_BYTES +
    records.chains.usedBytes +
    Math.ceil(chunks * (CHUNK_PAGE_BYTES + SURVIVOR_COUNT_BYTES))
  return { bytes: heapBytes + bufferBytes, heapBytes }
}
