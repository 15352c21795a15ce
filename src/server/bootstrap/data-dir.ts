// Storage of a member's state: a directory on a disk (disk-data-dir.ts), or memory.

import { type Index, type Origin, invariant } from '../../base/index.js'
import type { BackendDirectories, FileSystem, LogProvider } from '../../env/index.js'
import type { DatabaseReceipt, VersionMark } from '../../member/index.js'
import type { DiskSpace } from '../disk/disk-space.js'
import type { StateStorage } from '../environment.js'
import type { Resources } from '../resources.js'
import type { Needs } from './disk-steps.js'
import type { DiskStep, StartStep } from './plan.js'
import { EMPTY_DIRECTORY, type DirectorySurvey } from './survey.js'

export interface DataDir {
  /** The data is on a disk. No other program reads data in memory, and no later process finds it. */
  readonly isOnDisk: boolean
  /** File system for the member's data. It seals the data of an encrypted member. */
  readonly fs: FileSystem
  /** Their `sync` also ties a store to the log (storage/store-mark.ts). */
  readonly stores: BackendDirectories
  /** Disk space and its reserves; undefined in memory. */
  readonly space: DiskSpace | undefined
  /** Begins to receive a snapshot from an etcd member. Undefined in memory, which has no such members beside it. */
  readonly receiveDatabase: (() => Promise<DatabaseReceipt>) | undefined
  /** Origin of the data, as the last survey has found it, or as a new log has recorded it. */
  readonly origin: Origin
  /** The last survey has found nothing that a leader or a restore has written. */
  readonly wasBlank: boolean

  /** Creates missing directories, and checks that they are writable. */
  prepare(): Promise<void>
  hasLog(): Promise<boolean>
  survey(): Promise<DirectorySurvey>
  /** Returns the space that a step needs, and the free space there. Undefined if it needs none to speak of. */
  needs(step: StartStep, survey: DirectorySurvey): Promise<(Needs & { readonly freeBytes: number }) | undefined>
  /**
   * Keeps programs without encryption out of an encrypted member's directory. Call it before a step that writes sealed
   * data (`seals` in plan.ts).
   */
  guard(): Promise<void>
  change(step: DiskStep, survey: DirectorySurvey): Promise<void>

  /** Tells whether the log is complete from the index to its end. */
  logReaches(from: Index): Promise<boolean>
  /** `startMax`: see `openWal`. `origin` is for a log that has to be created. */
  log(startMax: Index | undefined, origin: Origin): LogProvider
  /** Ends the conversion to encryption, and watches the key file from then on. Store and log must be open. */
  watchKeys(resources: Resources): Promise<void>
  /** Closes the files to other users: etcd and earlier releases leave some open. */
  closeToOthers(): Promise<void>
  openVersionMark(): Promise<VersionMark | undefined>
}

const nothing = async (): Promise<undefined> => undefined

export const memoryDataDir = (fs: FileSystem, { stores, log }: StateStorage): DataDir => ({
  isOnDisk: false,
  fs,
  stores,
  space: undefined,
  receiveDatabase: undefined,
  origin: 'unknown',
  wasBlank: true,
  prepare: nothing,
  hasLog: () => log.exists(),
  survey: async () => ({ ...EMPTY_DIRECTORY, log: (await log.exists()) ? 'present' : 'missing' }),
  needs: nothing,
  guard: nothing,
  change: async ({ kind }) => invariant(false, 'memory needs no step %', kind),
  logReaches: () => log.exists(),
  log: () => log,
  watchKeys: nothing,
  closeToOthers: nothing,
  openVersionMark: nothing,
})
