// Storage of a member's state: a directory on a disk (disk-data-dir.ts), or memory.

import type { HistoryClaim, Index, Origin } from '../../base/index.ts'
import type { BackendDirectories, FileSystem, LogProvider } from '../../env/index.ts'
import type {
  IncomingDatabaseFile,
  HeldVersionStorage,
  HistoryStorage,
  LogHasEntriesAfter,
} from '../../member/index.ts'
import type { MemberEncryption } from '../../storage/encryption/index.ts'
import type { DiskSpace } from '../disk/disk-space.ts'
import type { StateStorage } from '../environment.ts'
import type { ImportParts } from '../import/index.ts'
import type { Resources } from '../resources.ts'
import { EMPTY_DIRECTORY, type DirectorySurvey } from './survey.ts'

/** The means of the start-up steps that work on the directory. */
export interface DiskParts extends Omit<ImportParts, 'serverVersion'> {
  /** Set if encryption at rest is on. `fs` is then the encrypting file system. */
  readonly encryption: MemberEncryption | undefined
  readonly logReaches: LogHasEntriesAfter
  /** etcd's database stays in `member/snap` after an import. */
  readonly keepsDatabase: boolean
}

export interface DataDir {
  /** False if the data is only in memory, where no other program can read it, and no later process finds it. */
  readonly isOnDisk: boolean
  /** File system for the member's data. With encryption at rest, it encrypts and decrypts the files. */
  readonly fs: FileSystem
  /** The store directories. Their `sync` also records which log a store belongs to (storage/store-mark.ts). */
  readonly stores: BackendDirectories
  /** Tracks the free disk space and the reserve files; undefined if the data is in memory. */
  readonly space: DiskSpace | undefined
  /** Undefined if the data is in memory. */
  readonly disk: DiskParts | undefined
  /** Begins to receive a snapshot from an etcd member. Undefined for an in-memory member, which has no etcd peers. */
  readonly receiveDatabase: (() => Promise<IncomingDatabaseFile>) | undefined
  /** The state from which the cluster began, empty or restored. Set by `survey`, and when a log is created. */
  readonly origin: Origin
  /** Keeps the name of the history, which `survey` reads; undefined if the data is in memory. */
  readonly history: HistoryStorage | undefined
  /** Claim of the data that the last `survey` found, for queries before the member runs. */
  readonly claim: HistoryClaim
  /** True if the last `survey` found no data that a leader or a restore has written. */
  readonly wasBlank: boolean

  /** Creates missing directories, and checks that they are writable. */
  prepare(): Promise<void>
  hasLog(): Promise<boolean>
  survey(): Promise<DirectorySurvey>
  /**
   * Makes etcd and releases without encryption refuse the directory of an encrypted member. Call it before a step that
   * writes encrypted data (`writesData` in steps/row.ts).
   */
  guard(): Promise<void>

  /** Tells whether the log is complete from the index to its end. */
  logReaches(from: Index): Promise<boolean>
  /** Returns the means to open or create the WAL. `startMax` is passed to `openWal`; a new WAL records `origin`. */
  log(startMax: Index | undefined, origin: Origin): LogProvider
  /** Ends the conversion to encryption, and watches the key file from then on. Store and log must be open. */
  watchKeys(resources: Resources): Promise<void>
  /** Removes other users' permissions from the data files. etcd and earlier releases leave some of them accessible. */
  closeToOthers(): Promise<void>
  openVersionMark(): Promise<HeldVersionStorage | undefined>
}

const nothing = async (): Promise<undefined> => undefined

export const memoryDataDir = (fs: FileSystem, { stores, log }: StateStorage): DataDir => ({
  isOnDisk: false,
  fs,
  stores,
  space: undefined,
  disk: undefined,
  receiveDatabase: undefined,
  origin: 'unknown',
  history: undefined,
  claim: 'unnamed-0',
  wasBlank: true,
  prepare: nothing,
  hasLog: () => log.exists(),
  survey: async () => ({ ...EMPTY_DIRECTORY, log: (await log.exists()) ? 'present' : 'missing' }),
  guard: nothing,
  logReaches: () => log.exists(),
  log: () => log,
  watchKeys: nothing,
  closeToOthers: nothing,
  openVersionMark: nothing,
})
