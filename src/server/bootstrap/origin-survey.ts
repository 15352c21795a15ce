// Finds the origin of a data directory, which is the state from which its cluster began. Checks that the store, the WAL
// and etcd's database agree on it, since entries must not be applied to another state. Changes nothing.
//
// A store names its WAL in a marker file, its "mark", and needs that WAL; `verify`, a salvage and a rollback to etcd
// check that too. A freshly restored database needs a WAL that has its origin, belongs to one of its members, and has
// no entries of a leader yet. etcd's tools record no origin, so the first start computes it from the database, and only
// the mark stores it.

import { type HistoryName, type MemberId, NO_INDEX, type Origin, namesDiffer, originsDiffer } from '../../base/index.ts'
import { type FileSystem, STORE_DIRECTORIES, type StoreDirectory } from '../../env/index.ts'
import {
  BboltCorrupt,
  EtcdDatabase,
  OriginMismatch,
  WRITTEN_TXID,
  databaseIn,
  emptyBootstrapEndIndex,
  isMarkOf,
  describePathOrigin,
  readHistories,
  readMarks,
  storeMismatch,
  withSource,
} from '../../storage/index.ts'
import type { EtcdDirectory } from '../import/index.ts'
import type { WalInspection, WalSummary } from './log-survey.ts'

/** Computes the origin of an etcd database, like `originOf`. It may return a cached result. */
export type DatabaseOriginReader = (database: EtcdDatabase) => Promise<Origin>

interface Surveyed {
  /** The member's store, if entries were applied to one. */
  readonly store: StoreDirectory | undefined
  readonly log: WalInspection | undefined
  /** quorate has run on this data directory. */
  readonly hasRun: boolean
  /** etcd has run on the directory after quorate, so an import will replace the store. */
  readonly isLeftBehind: boolean
}

/** etcd's database, as a restore has written it. */
interface Restored {
  readonly origin: Origin
  /** Members of the new cluster. A restore by etcd 3.4 leaves the old ones in the database. */
  readonly memberIds: readonly MemberId[] | undefined
  /** quorate has written the file, and no etcd has opened it. */
  readonly isUnopened: boolean
}

/**
 * First words of the advice for an operator who may have copied a restored member over the data directory. Such a copy
 * replaces etcd's files, but leaves quorate's old store.
 */
const IF_COPIED = 'If you have copied a restored member over this one'

export async function surveyOrigin(
  fs: FileSystem,
  { memberDir, snapDir, walDir }: EtcdDirectory,
  { store, log, hasRun, isLeftBehind }: Surveyed,
  originOf: DatabaseOriginReader,
): Promise<Origin | OriginMismatch> {
  if (log === undefined) return 'unknown'
  // Without a usable store, look in all store directories: an interrupted import may have recorded the origin in one.
  const slots = store === undefined ? STORE_DIRECTORIES : [store]
  const marks = (await Promise.all(slots.map((slot) => readMarks(fs, `${memberDir}/${slot}`)))).flat()
  if (log.kind === 'corrupt') return marks[0]?.origin ?? 'unknown'
  const [storePath, databasePath] = [`${memberDir}/${slots[0]}`, databaseIn(snapDir)]
  const advice = (await fs.exists(databasePath))
    ? `${IF_COPIED}, or etcd last ran on this log and ${databasePath}, move only ${storePath} away, and keep it. Otherwise correct --data-dir or --wal-dir, or mount the right disk`
    : undefined
  const mismatch = store && (await storeMismatch(fs, storePath, walDir, log, advice))
  // Tolerate a mismatch if the member has rejoined the same cluster while it ran etcd. It then has a new ID, and a log
  // without an origin.
  const hasRejoined = isLeftBehind && marks.every((mark) => mark.log.clusterId === log.clusterId)
  if (mismatch !== undefined && !hasRejoined) return mismatch

  const marked = marks.find((mark) => mark.origin !== 'unknown' && isMarkOf(mark, log))?.origin ?? 'unknown'
  const emptyUntil = await emptyBootstrapEndIndex(fs, walDir)
  const restored = await findRestored(fs, databasePath, log, emptyUntil, originOf)
  const origin = restored?.origin ?? marked
  const state = describePathOrigin(restored === undefined ? storePath : databasePath, origin)
  if (store !== undefined && originsDiffer(origin, marked)) {
    const remedy =
      `${IF_COPIED}, with its log, move only ${storePath} away, and keep it. ` +
      'Otherwise, to keep the store, move that database away; to use the database, restore into empty directories'
    return new OriginMismatch(state, describePathOrigin(storePath, marked), remedy)
  }
  // A log that records no origin may still show that its cluster began empty. Restored data must not use such a log.
  const logged = log.origin ?? (emptyUntil === NO_INDEX ? 'unknown' : 'empty')
  if (originsDiffer(origin, logged) || restored?.memberIds?.includes(log.memberId) === false)
    return new OriginMismatch(state, describePathOrigin(walDir, logged, log))
  // A database that was never opened cannot belong to a log that a leader has written. This catches the log of an
  // earlier restore, which may have the same IDs, and the same origin or none.
  if (restored?.isUnopened === true && !hasRun && log.lastWriter === 'leader')
    return new OriginMismatch(`${state} and was never used`, `${walDir} holds the log of a cluster that has run`)
  return log.origin ?? origin
}

/**
 * Finds the name of the history in the log or the store, and checks that both agree. Two bootstraps with equal flags
 * have equal marks, so only this keeps the log of one from being replayed on the store of the other.
 */
export async function surveyHistory(
  fs: FileSystem,
  { memberDir, walDir }: EtcdDirectory,
  { store, log, isLeftBehind }: Surveyed,
): Promise<HistoryName | OriginMismatch | undefined> {
  if (log === undefined || (log.kind === 'read' && log.lastWriter !== 'leader')) return undefined
  const logged = log.kind === 'read' ? log.history : undefined
  // etcd may have replaced the log, and an import will replace the store.
  if (isLeftBehind && logged !== undefined) return logged
  const slots = store === undefined ? STORE_DIRECTORIES : [store]
  const names = (await Promise.all(slots.map((slot) => readHistories(fs, `${memberDir}/${slot}`)))).flat()
  const other = names.find((name) => namesDiffer(name, logged))
  if (other === undefined) return logged ?? (new Set(names).size === 1 ? names[0] : undefined)
  return new OriginMismatch(
    describePathOrigin(`${memberDir}/${slots[0]}`, undefined, undefined, other),
    describePathOrigin(walDir, undefined, undefined, logged),
  )
}

/** Describes etcd's database if it is freshly restored. `emptyUntil` is the result of `emptyBootstrapEndIndex`. */
async function findRestored(
  fs: FileSystem,
  path: string,
  log: WalSummary,
  emptyUntil: number,
  originOf: DatabaseOriginReader,
): Promise<Restored | undefined> {
  if (!(await fs.exists(path))) return undefined
  return withSource(fs, path, async (source) => {
    const database = await EtcdDatabase.open(source)
    const [{ consistentIndex: index = NO_INDEX }, members] = [await database.meta(), await database.members()]
    const hasNewMembers = index === members.length && members.every(({ clientUrls }) => clientUrls.length === 0)
    const isBeforeWrites = index <= emptyUntil || (log.first === index && log.lastWriter === 'bootstrap')
    if (index === NO_INDEX || !(hasNewMembers || isBeforeWrites)) return undefined
    const origin = await originOf(database)
    // An etcd that was killed during its bootstrap leaves an empty database that only looks restored.
    if (origin === 'empty' && log.first !== index) return undefined
    const memberIds = hasNewMembers ? members.map(({ id }) => id) : undefined
    return { origin, memberIds, isUnopened: database.file.meta.txid === WRITTEN_TXID }
  }).catch((error: unknown) => {
    // Corruption is reported elsewhere: by `surveyDatabase`, or by the import.
    if (error instanceof BboltCorrupt) return undefined
    throw error
  })
}
