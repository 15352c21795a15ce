export type { WatchMemory } from './backlog.js'
export { type StreamLag, WatchHub, type WatchHubOptions } from './hub.js'
export { type ChangedKey, COLD, type HistoryReader, type KeyFilter, type WatchSource } from './source.js'
export type { HubStream, WatchSink } from './stream.js'
