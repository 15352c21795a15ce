// Runs the start-up steps that need only the data directory, and estimates their disk space. Each step is durable when
// it resolves. After a crash at any of its writes, plan.ts can tell from the directory how to continue.

import { SERVER_VERSION } from '../config/index.ts'
import type { MemberEncryption } from '../../storage/encryption/index.ts'
import { type FileSystem, STORE_DIRECTORIES, moveFile } from '../../env/index.ts'
import { type LogHasEntriesAfter, appliedIndexOf, openNewestStore } from '../../member/index.ts'
import {
  type EtcdDirectory,
  type ImportParts,
  finishImport,
  importEtcd,
  measureDatabase,
  importSourcePath,
  moveLog,
} from '../import/index.ts'
import {
  BboltCorrupt,
  FIRST_STATE_FILE,
  cutTail,
  databaseIn,
  finishSealing,
  hasWal,
  isSnapTemporary,
  listFiles,
  movingLogIn,
  removeKeyring,
  storeBytesOf,
  walDirIn,
  withSource,
  writeTextAtomically,
} from '../../storage/index.ts'
import { type DiskStep, FLAG_ORDER, FORCE_AGAIN, type StartStep } from './plan.ts'
import { removeReplacementRecord } from './replacement-record.ts'
import type { DirectorySurvey } from './survey.ts'

export interface DiskParts extends Omit<ImportParts, 'serverVersion'> {
  /** Set if encryption at rest is on. `fs` is then the encrypting file system. */
  readonly encryption: MemberEncryption | undefined
  readonly logReaches: LogHasEntriesAfter
  /** etcd's database stays in `member/snap` after an import. */
  readonly keepsDatabase: boolean
}

export async function runDiskStep(
  step: DiskStep,
  { store, database, wal }: DirectorySurvey,
  directory: EtcdDirectory,
  parts: DiskParts,
): Promise<void> {
  const { fs, clock, directories, encryption, indexes, keepsDatabase, learnersMax, logger, onProgress } = parts
  const { memberDir, snapDir } = directory
  const path = databaseIn(snapDir)
  const serverVersion = SERVER_VERSION
  const importParts = {
    fs,
    clock,
    directories,
    learnersMax,
    logger,
    onProgress,
    serverVersion,
    ...(indexes && { indexes }),
  }
  switch (step.kind) {
    case 'record order':
      if (step.ignoredBecause !== undefined) {
        const flag = step.name === FLAG_ORDER ? '--force-new-cluster' : '--quorate-force-once'
        logger.warn(`ignored ${flag}, because ${step.ignoredBecause}`, { 'to-force': FORCE_AGAIN })
      }
      return writeTextAtomically(fs, memberDir, step.name, '')
    case 'forget order':
      await fs.remove(`${memberDir}/${FLAG_ORDER}`)
      return fs.syncDirectory(memberDir)
    case 'cut tail':
      return wal?.kind === 'read' && wal.tail !== undefined ? cutTail(fs, wal.tail, parts) : undefined
    case 'clean up':
      for (const name of await listFiles(fs, snapDir, isSnapTemporary)) await fs.remove(`${snapDir}/${name}`)
      for (const dir of STORE_DIRECTORIES) await finishSealing(fs, `${memberDir}/${dir}`)
      return
    case 'create keyring':
      return encryption!.create()
    case 'remove keyring':
      await removeKeyring(fs, memberDir)
      return logger.warn('removed a keyring that had encrypted nothing; the data of this member stays plain', {
        event: 'setting',
      })
    case 'cancel replacement':
      return removeReplacementRecord(fs, memberDir)
    case 'set database aside': {
      const to = `${memberDir}/db.${database.kind === 'corrupt' ? 'broken' : 'unused'}`
      await whileLocked(fs, path, () => moveFile(fs, path, to))
      for (const dir of [memberDir, snapDir]) await fs.syncDirectory(dir)
      if (database.kind !== 'corrupt') return logger.info('set an unused database of etcd aside', { path: to })
      return logger.warn('set a corrupt database of etcd aside', {
        path: to,
        error: database.error,
        event: 'data-at-risk',
      })
    }
    case 'move log':
      return whileLocked(fs, path, () => moveLog(directory, parts))
    case 'import': {
      if (store.kind !== 'found' || database.kind !== 'newer') {
        return importEtcd(directory, { replaces: undefined, keepsDatabase }, importParts)
      }
      const facts = { path, 'database-index': database.index, 'store-index': store.index }
      logger.info('etcd has run on this directory since the last start; its data is newer', facts)
      return importEtcd(directory, { replaces: store.directory, keepsDatabase }, importParts)
    }
    case 'finish import':
      return finishImport(directory, keepsDatabase, importParts)
    case 'upgrade':
    case 'encrypt': {
      // Opening the store upgrades or encrypts it. It stays open while the WAL is converted, because its lock keeps
      // other processes away.
      const { backend, directory: slot } = await openNewestStore(parts, parts.logReaches)
      try {
        // A newly encrypted store lacks the file that names its WAL (storage/store-mark.ts). `sync` writes it.
        await directories.sync(slot)
        await encryption?.convertLog(appliedIndexOf(backend))
      } finally {
        await backend.close()
      }
    }
  }
}

/**
 * Runs `work` with etcd's database locked, so that no files are moved away from a running etcd.
 * @throws FileLocked
 */
async function whileLocked(fs: FileSystem, path: string, work: () => Promise<void>): Promise<void> {
  const lock = (await fs.exists(path)) ? await fs.lock(path) : undefined
  await work().finally(() => lock?.release())
}

/** Free space that a step needs at its peak, and bytes that it processes. */
export interface StepSpaceEstimate {
  readonly path: string
  readonly spaceBytes: number
  readonly workBytes: number
}

/** Adds a margin to an estimated size: for the LevelDB files of a new store, and for errors of the estimate. */
const withSlack = (bytes: number): number => Math.ceil(bytes * 1.02) + 1024 * 1024

/**
 * Estimates the disk space that a start-up step needs; undefined if it is negligible. Changes nothing. `isSnapApart`
 * says that `member/snap` is on another disk than the store.
 * @throws BboltCorrupt
 */
export async function estimateStepSpace(
  { kind }: StartStep,
  { store, database, log, inUse }: DirectorySurvey,
  directory: EtcdDirectory,
  { fs, encryption, keepsDatabase, onProgress }: Pick<DiskParts, 'fs' | 'encryption' | 'keepsDatabase' | 'onProgress'>,
  isSnapApart: boolean,
): Promise<StepSpaceEstimate | undefined> {
  const { memberDir, snapDir, walDir } = directory
  // `verify --plan` asks without having run the step `move log`, so the log may still be in its old directory.
  const logBytes = async (): Promise<number> =>
    totalFileBytes(
      fs,
      log === 'moving' ? movingLogIn(memberDir) : (await hasWal(fs, walDir)) ? walDir : walDirIn(memberDir),
      /\.wal$/,
    )
  const newStoreBytes = (source: string): Promise<number> =>
    measureDatabase(fs, source, onProgress).then(
      (rowTotals) => storeBytesOf(rowTotals, encryption !== undefined),
      (error: unknown) => {
        if (!(error instanceof BboltCorrupt) || inUse === undefined) throw error
        // The database of a running etcd can look corrupt, because etcd reuses pages while they are read here. Use the
        // file's size as an upper bound.
        return withSource(fs, source, async ({ sizeBytes }) => sizeBytes)
      },
    )
  const needs = (spaceBytes: number, workBytes: number, path = memberDir): StepSpaceEstimate => ({
    path,
    spaceBytes: withSlack(spaceBytes),
    workBytes,
  })
  switch (kind) {
    case 'move log':
      return needs(await logBytes(), 0, walDir)
    case 'import': {
      const bytes = await newStoreBytes(await importSourcePath(fs, directory))
      if (store.kind === 'found' && database.kind === 'newer') return needs(bytes, bytes)
      const copiesDatabase = keepsDatabase || isSnapApart
      const keptBytes =
        (await logBytes()) + (await totalFileBytes(fs, snapDir, copiesDatabase ? /\.snap$|db$/ : /\.snap$/))
      return needs(bytes + keptBytes, bytes)
    }
    case 'restore': {
      const path = `${memberDir}/${FIRST_STATE_FILE}`
      const bytes = (await fs.exists(path)) ? await newStoreBytes(path) : 0
      return bytes === 0 ? undefined : needs(bytes, bytes)
    }
    case 'upgrade': {
      // Only format 1 has revisions to copy. A store of format 2 is upgraded as far as the disk allows.
      const bytes = store.kind === 'found' ? storeBytesOf(store.rowTotals, false) : 0
      return bytes === 0 ? undefined : needs(bytes, bytes)
    }
    case 'encrypt': {
      // The store, the WAL and the other files are encrypted one after the other, and each original is deleted once it
      // is copied. So the peak is less than their sum.
      const isPlain = store.kind === 'found' && !store.isSealed
      const bytes = isPlain ? storeBytesOf(store.rowTotals, true) : 0
      const freedBytes = isPlain ? await totalFileBytes(fs, `${memberDir}/${store.directory}`, /./) : 0
      const restBytes = Math.max(await logBytes(), await encryption!.keptBytesMax())
      return needs(Math.max(bytes, bytes - freedBytes + restBytes), bytes)
    }
    default:
      return undefined
  }
}

/** Adds up the files in a directory whose names match. */
export async function totalFileBytes(fs: FileSystem, dir: string, names: RegExp): Promise<number> {
  let bytes = 0
  for (const name of (await fs.list(dir)).filter((name) => names.test(name))) {
    // Ignore errors: a running server may have removed the file since it was listed.
    bytes += await withSource(fs, `${dir}/${name}`, async ({ sizeBytes }) => sizeBytes).catch(() => 0)
  }
  return bytes
}
