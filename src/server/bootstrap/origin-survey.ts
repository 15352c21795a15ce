// Finds the origin of a data directory, and whether its store, its log and etcd's database share it. Changes nothing.
//
// A marked store needs the log that its mark names; `verify`, a salvage and the way back to etcd check that too. A
// freshly restored database needs a log with its origin and one of its members, in which no leader has written yet.
// etcd's tools record no origin: the first start computes it from the database, and only the mark keeps it.

import { type MemberId, NO_INDEX, type Origin, originsDiffer } from '../../base/index.js'
import { type FileSystem, STORE_DIRECTORIES, type StoreDirectory } from '../../env/index.js'
import {
  BboltCorrupt,
  EtcdDatabase,
  OriginMismatch,
  WRITTEN_TXID,
  databaseIn,
  emptyBeginningOf,
  isMarkOf,
  partText,
  readMarks,
  storeMismatch,
  withSource,
} from '../../storage/index.js'
import type { EtcdDirectory } from '../import/index.js'
import type { FoundLog, ReadLog } from './log-survey.js'

/** `originOf`, perhaps with a remembered result. */
export type OriginOf = (database: EtcdDatabase) => Promise<Origin>

interface Surveyed {
  /** The member's store, if entries were applied to one. */
  readonly store: StoreDirectory | undefined
  readonly log: FoundLog | undefined
  /** quorate has run on this data directory. */
  readonly hasRun: boolean
  /** etcd has run since, so an import will replace the store. */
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

/** Such a copy replaces all of etcd's data, but leaves the old store. */
const IF_COPIED = 'If you have copied a restored member over this one'

export async function surveyOrigin(
  fs: FileSystem,
  { memberDir, snapDir, walDir }: EtcdDirectory,
  { store, log, hasRun, isLeftBehind }: Surveyed,
  originOf: OriginOf,
): Promise<Origin | OriginMismatch> {
  if (log === undefined) return 'unknown'
  // An interrupted import has marked a store that does not count yet.
  const slots = store === undefined ? STORE_DIRECTORIES : [store]
  const marks = (await Promise.all(slots.map((slot) => readMarks(fs, `${memberDir}/${slot}`)))).flat()
  if (log.kind === 'corrupt') return marks[0]?.origin ?? 'unknown'
  const [storePath, databasePath] = [`${memberDir}/${slots[0]}`, databaseIn(snapDir)]
  const advice = (await fs.exists(databasePath))
    ? `${IF_COPIED}, or etcd last ran on this log and ${databasePath}, move only ${storePath} away, and keep it. Otherwise correct --data-dir or --wal-dir, or mount the right disk`
    : undefined
  const mismatch = store && (await storeMismatch(fs, storePath, walDir, log, advice))
  // The member may have joined its cluster again under etcd, with a new ID and a log without an origin.
  const hasRejoined = isLeftBehind && marks.every((mark) => mark.log.clusterId === log.clusterId)
  if (mismatch !== undefined && !hasRejoined) return mismatch

  const marked = marks.find((mark) => mark.origin !== 'unknown' && isMarkOf(mark, log))?.origin ?? 'unknown'
  const emptyUntil = await emptyBeginningOf(fs, walDir)
  const restored = await findRestored(fs, databasePath, log, emptyUntil, originOf)
  const origin = restored?.origin ?? marked
  const state = partText(restored === undefined ? storePath : databasePath, origin)
  if (store !== undefined && originsDiffer(origin, marked)) {
    const remedy =
      `${IF_COPIED}, with its log, move only ${storePath} away, and keep it. ` +
      'Otherwise, to keep the store, move that database away; to use the database, restore into empty directories'
    return new OriginMismatch(state, partText(storePath, marked), remedy)
  }
  // Restored data needs the log of a restore, even if that records no origin.
  const logged = log.origin ?? (emptyUntil === NO_INDEX ? 'unknown' : 'empty')
  if (originsDiffer(origin, logged) || restored?.memberIds?.includes(log.memberId) === false)
    return new OriginMismatch(state, partText(walDir, logged, log))
  // The log of an earlier restore may have the same IDs, and the same origin or none.
  if (restored?.isUnopened === true && !hasRun && log.lastWriter === 'leader')
    return new OriginMismatch(`${state} and was never used`, `${walDir} holds the log of a cluster that has run`)
  return log.origin ?? origin
}

/** `emptyUntil` is the result of `emptyBeginningOf`. */
async function findRestored(
  fs: FileSystem,
  path: string,
  log: ReadLog,
  emptyUntil: number,
  originOf: OriginOf,
): Promise<Restored | undefined> {
  if (!(await fs.exists(path))) return undefined
  return withSource(fs, path, async (source) => {
    const database = await EtcdDatabase.open(source)
    const [{ consistentIndex: index = NO_INDEX }, members] = [await database.meta(), await database.members()]
    const hasNewMembers = index === members.length && members.every(({ clientUrls }) => clientUrls.length === 0)
    const isBeforeWrites = index <= emptyUntil || (log.first === index && log.lastWriter === 'bootstrap')
    if (index === NO_INDEX || !(hasNewMembers || isBeforeWrites)) return undefined
    const origin = await originOf(database)
    // An etcd that was killed during its bootstrap leaves such a database too.
    if (origin === 'empty' && log.first !== index) return undefined
    const memberIds = hasNewMembers ? members.map(({ id }) => id) : undefined
    return { origin, memberIds, isUnopened: database.file.meta.txid === WRITTEN_TXID }
  }).catch((error: unknown) => {
    // The survey of the database, or its import, reports that.
    if (error instanceof BboltCorrupt) return undefined
    throw error
  })
}
