export { exportEtcdDatabaseIn } from './left-database.js'
export { type RestoreTarget, restoreSnapshot, checkRestoreDirectories, restoreState } from './restore.js'
export { bucketOf, withBumpedRevision, type StoredState, storedState, withRows } from './restored-database.js'
export { type SalvageFinding, salvageDataDir } from './salvage/salvage.js'
export {
  type SnapshotPart,
  verifySnapshotStream,
  copySnapshot,
  outputSnapshot,
  asSnapshotStream,
  saveSnapshot,
} from './save.js'
export { type KvHash, snapshotHash } from './snapshot-hash.js'
export { type SnapshotChange, snapshotHistory } from './snapshot-history.js'
export { type SnapshotStatus, snapshotStatus } from './snapshot-status.js'
export { snapshotUsage } from './snapshot-usage.js'
export { type StoppedMember, defragmentStoppedMember, hashStoppedMember } from './stopped-store.js'
export { type VerifyFinding, type VerifiedDir, runVerifyCheck, dirsWithNewestLog, verifyDataDir } from './verify.js'
