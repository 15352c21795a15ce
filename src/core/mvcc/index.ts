export { hashBackend } from './backend-hash.js'
export { Change } from './change.js'
export { ChunkBuilder, ChunkView, isDeadRowKey } from './chunk.js'
export { type CompactionObserver, FINISHED_COMPACT_KEY, SCHEDULED_COMPACT_KEY } from './compaction.js'
export { CorruptStore } from './corrupt-store.js'
export type { HashKvResult } from './hash.js'
export { DELETED_KEY_BYTES, type IndexSize, indexSize, type LeaseCounts } from './index-size.js'
export { LOST_PUTS_KEY } from './lost-puts.js'
export { FIRST_KEY, nextKey, OPEN_END, rangeEnd } from './key-index.js'
export type { KeyState } from './key-record.js'
export { encodingBytes, type PairEncoder } from './pair-encoder.js'
export type { PinnedView, RevokeCause, ViewHolder } from './pinned-view.js'
export { RangeQuery, SortOrder, SortTarget } from './range.js'
export type { RangeRead } from './range-read.js'
export { ChunkHint, hintOf, hintsOf } from './hint.js'
export type { RevisionView } from './revision-view.js'
export { awaitSteps, finish, SliceRunner, sortSteps, type Steps } from './slices.js'
export { Restore } from './restore.js'
export { mainOf } from './revision-key.js'
export { RowMemory } from './row-memory.js'
export { measureRevisions, type RevisionRow, RevisionRows, scanRevisions } from './revision-rows.js'
export {
  type CompactOutcome,
  type HashKvOutcome,
  Store,
  type StoreCounts,
  type StoreListener,
  type StoreOptions,
} from './store.js'
export type { WriteTxn } from './write-txn.js'

// The watch hub.
export {
  CANCEL_REASON,
  DEFAULT_WATCH_LIMITS,
  type HistoryReader as WatchHistory,
  type HubStream,
  WatchHub,
  type WatchHubLimits,
  type WatchHubOptions,
  type WatchSink,
  type WatchSource,
} from './watch/index.js'
