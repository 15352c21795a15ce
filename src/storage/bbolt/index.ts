export { type ByteSource, fileSource, memorySource, withSource } from './byte-source.js'
export { BboltCorrupt } from './errors.js'
export { type Row } from './page.js'
export { BboltReader } from './reader.js'
export { snapshotProblem } from './snapshot-problem.js'
export { type BboltBucket } from './bucket.js'
export { type BucketRows, type DatabasePlan, DatabaseSizer, planDatabase } from './plan.js'
export { RowsChanged, writeDatabase } from './writer.js'
export { SNAPSHOT_BLOB_BYTES, planPlainFile, planSnapshotFile } from './snapshot-file.js'
export { openSnapshot, type SavedSnapshot, withSha256 } from './trailer.js'
export { EtcdDatabase } from './etcd-database.js'
export {
  decodeRevisionRow,
  encodeConfState,
  encodeCounter,
  encodeMemberRow,
  encodeMetaRows,
  encodeRemovedRow,
  encodeRevisionKey,
  type EtcdAuth,
  type EtcdClusterRows,
  type EtcdMeta,
  type EtcdRevisionRow,
} from './etcd-rows.js'
