export { CANCEL_REASON } from './create.js'
export { DEFAULT_WATCH_LIMITS, WatchHub, type WatchHubLimits, type WatchHubOptions } from './hub.js'
export { type Change, type ChangedKey, COLD, type HistoryReader, type WatchSource } from './source.js'
export type { HubStream, WatchSink } from './stream.js'
