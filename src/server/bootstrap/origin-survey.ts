// Finds the origin of a data directory, and whether its store, its log and etcd's database share it. Changes nothing.

import { type MemberId, NO_INDEX, type Origin, originsDiffer } from '../../base/index.js'
import { type FileSystem, STORE_DIRECTORIES, type StoreDirectory } from '../../env/index.js'
import {
  BboltCorrupt,
  EtcdDatabase,
  OriginMismatch,
  beganWithoutRestore,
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

/** `store` is the member's store, if entries were applied to one. */
export async function surveyOrigin(
  fs: FileSystem,
  { memberDir, snapDir, walDir }: EtcdDirectory,
  store: StoreDirectory | undefined,
  log: FoundLog | undefined,
  originOf: OriginOf,
): Promise<Origin | OriginMismatch> {
  if (log === undefined) return 'unknown'
  // An interrupted import has marked a store that does not count yet.
  const slots = store === undefined ? STORE_DIRECTORIES : [store]
  const marks = (await Promise.all(slots.map((slot) => readMarks(fs, `${memberDir}/${slot}`)))).flat()
  if (log.kind === 'corrupt') return marks[0]?.origin ?? 'unknown'
  const [storePath, databasePath] = [`${memberDir}/${slots[0]}`, `${snapDir}/db`]
  const mismatch = store && (await storeMismatch(fs, storePath, walDir, log))
  if (mismatch !== undefined) return mismatch

  const marked = marks.find((mark) => mark.origin !== 'unknown' && isMarkOf(mark, log))?.origin ?? 'unknown'
  const restored = await findRestored(fs, databasePath, log, originOf)
  const origin = restored?.origin ?? marked
  const state = partText(restored === undefined ? storePath : databasePath, origin)
  // Restored data needs the log of a restore, even if that records no origin.
  const logged = log.origin ?? (origin !== 'unknown' && (await beganWithoutRestore(fs, walDir)) ? 'empty' : 'unknown')
  if (originsDiffer(origin, logged) || restored?.memberIds?.includes(log.memberId) === false)
    return new OriginMismatch(state, partText(walDir, logged, log))
  if (store !== undefined && originsDiffer(origin, marked))
    return new OriginMismatch(state, partText(storePath, marked))
  return log.origin ?? origin
}

/** Describes etcd's database if it is still as a restore has written it. */
async function findRestored(
  fs: FileSystem,
  path: string,
  log: ReadLog,
  originOf: OriginOf,
): Promise<{ readonly origin: Origin; readonly memberIds: readonly MemberId[] | undefined } | undefined> {
  if (!(await fs.exists(path))) return undefined
  return withSource(fs, path, async (source) => {
    const database = await EtcdDatabase.open(source)
    const [{ consistentIndex: index = NO_INDEX }, members] = [await database.meta(), await database.members()]
    const hasNewMembers = index === members.length && members.every(({ clientUrls }) => clientUrls.length === 0)
    // A restore by etcd 3.4 leaves the old members in the database.
    const hasNewLog = log.first === index && log.end.term === 1
    if (index === NO_INDEX || !(hasNewMembers || hasNewLog)) return undefined
    const origin = await originOf(database)
    // An etcd that was killed during its bootstrap leaves such a database too.
    if (origin === 'empty' && log.first !== index) return undefined
    return { origin, memberIds: hasNewMembers ? members.map(({ id }) => id) : undefined }
  }).catch((error: unknown) => {
    // The survey of the database, or its import, reports that.
    if (error instanceof BboltCorrupt) return undefined
    throw error
  })
}
