export { type DatabaseReceipt, SnapshotUnusable } from './arriving-rows.js'
export { buildStore } from './copied-store.js'
export { ClientSnapshotEnded, databaseBuckets } from './client-snapshots.js'

export type { IndexBuilder, ReceivedStore } from './store-build.js'
export {
  type LogReaches,
  type OpenStore,
  SnapshotLost,
  appliedIndexOf,
  catchUpStore,
  logStartMax,
  openNewest,
  completeStore,
  isSamePoint,
  receivedPointOf,
} from './stores.js'
export { SwitchedBackend } from './switched-backend.js'
