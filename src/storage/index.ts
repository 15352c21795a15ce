// The store on disk.
export { BackendLocked, LevelLogMissing, levelDirectories, NoRoomForCopy, openLevelCopy } from './leveldb/index.js'
export { type DiskStoreOptions, valueFilesMaxOf } from './values/disk-store.js'
export { type FoundRow, SalvagedStore } from './values/salvage-store.js'
export { openCatalogue, openDiskStore } from './values/open-store.js'
export {
  NO_ROW_TOTALS,
  type StoreSurvey,
  type StoreRowTotals,
  storeBytesOf,
  surveyStore,
} from './values/survey-store.js'

// etcd's log and snapshot files.
export { WalCorrupt, MalformedRecord } from './format/errors.js'
export { createWal, cutTail, hasWal, inspectWal, openWal, readWal } from './wal/open.js'
export type { TornTail } from './wal/recover.js'
export { salvageLog, visitEntries } from './wal/salvage.js'
export { sealLog } from './wal/seal-log.js'
export { emptyBootstrapEndIndex, salvageLogIdentity } from './wal/survey.js'
export { SEGMENT_BYTES, type Wal, type WalOptions } from './wal/wal.js'

export { isBrokenSegment, isSegment } from './format/segment-name.js'
export {
  ARRIVING_DATABASE,
  isAbandonedDatabase,
  isReceivedDatabase,
  isSnapFile,
  isSnapTemporary,
  TICKET_FILE,
  TICKET_TEMPORARY,
  listSnapFiles,
  readSnapFile,
  receivedDatabaseName,
} from './snap/snap-directory.js'
export { decodeV2Store, encodeV2Store } from './snap/v2-store.js'

// etcd's database files.
export * from './bbolt/index.js'

// Small files of a member.
export { ENCRYPTION_GUARD, KEYRING_FILES, finishSealing, isEncrypted, removeKeyring } from './encrypted-directory.js'
export {
  OriginMismatch,
  type StoreOriginMark,
  isMarkOf,
  describePathOrigin,
  readHistories,
  readMarks,
  storeMismatch,
  writeMark,
} from './store-mark.js'
export { writeTextAtomically } from './whole-file.js'

// The names of a member's files, as opposed to the operator's.
export * from './member-files.js'

// Storage in memory, for members without a disk.
export * from './memory/index.js'
export { replaceOutput } from './output-file.js'
