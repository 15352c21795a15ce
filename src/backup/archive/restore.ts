// Opens a point in time of an archive as a state that can be written to a data directory.

import {
  type PointInTime,
  cover,
  findPointInTime,
  NotInArchive,
  type LogPiece,
  type RecoveryTarget,
} from './point-in-time.js'
import type { Archive } from './archive.js'
import { readRun } from './log-scan.js'
import { HISTORY_BYTES_MAX, type MergedState, type MergeSource, mergeState } from './merge.js'
import type { FullFile } from './names.js'
import type { KeyChange } from './revisions.js'
import type { ArchiveFile, ArchiveReader, ArchiveSource } from './store.js'
import { openAhead } from './open-ahead.js'
import { BboltCorrupt, EtcdDatabase, openSnapshot } from '../../storage/index.js'

export interface OpenPointInTime extends PointInTime {
  /** Snapshot on which the state is based. */
  readonly base: FullFile
  readonly state: MergedState
  close(): Promise<void>
}

export interface OpenPointInTimeOptions {
  readonly archive: Archive
  readonly target: RecoveryTarget
  readonly timeline?: string | undefined
  readonly historyBytesMax?: number
  /** See `MergeSource`. */
  readonly bumpRevision: number | undefined
  /** Returns the source from which the state reads these files. Default: the store of the archive. */
  sourceFor?(fulls: readonly FullFile[], logs: readonly ArchiveFile[]): ArchiveSource
  /** Called for a corrupt file that another one can replace. */
  onCorruption(error: Error): void
}

/**
 * Falls back to older snapshots if one is corrupt. The state reads the archive's files until it is closed.
 * @throws NotInArchive, or the error of the last snapshot
 */
export const openPointInTime = async (options: OpenPointInTimeOptions): Promise<OpenPointInTime> => {
  const { archive, target, timeline, onCorruption, bumpRevision, historyBytesMax = HISTORY_BYTES_MAX } = options
  const point = await findPointInTime(archive, target, timeline)
  const { revision, leases, ttlOf } = point
  const wanted = { revision, leases, ttlOf, historyBytesMax, bumpRevision }
  for (const [i, base] of point.bases.entries()) {
    const pieces = await cover(archive, point.timeline, base, revision)
    const logs = pieces.map(({ log }) => log)
    const source = options.sourceFor?.([base], logs) ?? archive.store
    try {
      return { ...point, base, ...(await openState(source, base, pieces, wanted)) }
    } catch (error) {
      if (!(error instanceof BboltCorrupt) || i === point.bases.length - 1) throw error
      onCorruption(error)
    }
  }
  throw new NotInArchive(`${archive.store.location}: no full snapshot`)
}

export type StateOptions = Omit<MergeSource, 'database' | 'changes'>

/** Opens the state that a snapshot and these pieces of the logs give. It reads their files until it is closed. */
export const openState = async (
  store: ArchiveSource,
  base: FullFile,
  pieces: readonly LogPiece[],
  options: StateOptions,
): Promise<Pick<OpenPointInTime, 'state' | 'close'>> => {
  const file = await store.open(base.name)
  try {
    const database = await openFull(base, file)
    const state = await mergeState({ ...options, database, changes: () => changesOf(store, pieces) })
    return { state, close: () => file.close() }
  } catch (error) {
    await file.close()
    throw error
  }
}

/**
 * Reads the whole file once.
 * @throws BboltCorrupt
 */
export const openFull = async (full: FullFile, file: ArchiveReader): Promise<EtcdDatabase> => {
  const { database: bytes, checksum } = await openSnapshot(file)
  if (checksum !== 'good') throw new BboltCorrupt(file.path, 'the end', 'the SHA-256 there is not that of the file')
  const database = await EtcdDatabase.open(bytes)
  const revision = await database.currentRevision()
  if (revision !== full.revision)
    throw new BboltCorrupt(file.path, 'its name', `the content is of revision ${revision}`)
  return database
}

async function* changesOf(
  store: ArchiveSource,
  pieces: readonly LogPiece[],
): AsyncGenerator<readonly KeyChange[], void, undefined> {
  const files = pieces.map((piece) => ({ ...piece.log, piece }))
  for await (const { file, reader } of openAhead(store, files)) {
    const { run, after, to, earlier } = file.piece
    yield* readRun(reader, run, after, to, openAhead(store, earlier))
  }
}
