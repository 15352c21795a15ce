export { hashBackend } from './compaction/backend-hash.js'
export { StoredChange } from './change.js'
export { ChunkBuilder, ChunkView, isDeadRowKey } from './log/chunk.js'
export { type CompactionObserver, FINISHED_COMPACT_KEY, SCHEDULED_COMPACT_KEY } from './compaction/compaction.js'
export { CorruptStore } from './corrupt-store.js'
export type { HashKvResult } from './compaction/hash.js'
export { type IndexSize, indexSize, type LeaseCounts } from './index-size.js'
export { LOST_PUTS_KEY } from './keys/lost-puts.js'
export { IndexReader, type KeyInterval } from './read/index-reader.js'
export { KeyIndex, nextKey, OPEN_END, rangeEnd } from './keys/key-index.js'
export type { KeyState } from './keys/key-record.js'
export { encodingBytes, type PairEncoder } from './read/pair-encoder.js'
export type { PinnedView, RevokeCause, ViewHolder } from './read/pinned-view.js'
export type { PrefixMeter } from './keys/prefix-meters.js'
export { RangeQuery } from './read/range.js'
export type { RangeRead } from './read/range-read.js'
export { ChunkHint, hintOf, hintsOf } from './log/hint.js'
export type { RevisionView } from './read/revision-view.js'
export { awaitSteps, runStepsToEnd, sortSteps, type Steps } from './slices.js'
export { IndexRebuilder } from './index-rebuilder.js'
export { readMainRevision, revisionKey } from './revision-key.js'
export { RowMemory } from './log/row-memory.js'
export { measureRevisions, RevisionRowPacker, scanRevisions } from './log/revision-row-packer.js'
export { Store, type StoreOptions } from './store.js'
export { Usage, UsageReport } from './read/usage-report.js'
export type { WriteTxn } from './write-txn.js'

// The watch hub.
export {
  type HubStream,
  type StreamLag,
  WatchHub,
  type WatchHubOptions,
  type WatchMemory,
  type WatchSink,
} from './watch/index.js'
