export { type DatabaseReceipt, type ReceiveDatabase, SnapshotUnusable } from './arriving-rows.js'
export { buildStore } from './copied-store.js'
export { ClientSnapshots, ClientSnapshotEnded, databaseBuckets } from './client-snapshots.js'
export { PeerSnapshotInstaller, type MemberState } from './installer.js'
export { PeerSnapshotReceiver } from './receiver.js'
export { MalformedRows } from './row-stream.js'
export { PeerSnapshotSender } from './sender.js'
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
