export { type ByteSource, fileSource, memorySource, withSource } from './byte-source.js'
export { BitSet } from './bit-set.js'
export { BboltCorrupt } from './errors.js'
export { KeyTable } from './key-table.js'
export { LiveKeySum, computeDatabaseOrigin, originWith } from './origin.js'
export { type LeafRow } from './page.js'
export { BboltReader } from './reader.js'
export { snapshotProblem } from './snapshot-problem.js'

export { type BucketRows, planDatabase } from './plan.js'
export { WRITTEN_TXID, writeDatabase } from './writer.js'
export { planPlainFile, planSnapshotFile } from './snapshot-file.js'
export { openSnapshot, withSha256 } from './trailer.js'
export { EtcdDatabase } from './etcd-database.js'
export {
  decodeRevisionRow,
  encodeMemberRow,
  encodeMetaRows,
  encodeRemovedRow,
  encodeRevisionKey,
  type EtcdMeta,
  isTombstoneKey,
} from './etcd-rows.js'
