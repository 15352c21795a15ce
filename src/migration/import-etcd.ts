// A data directory that etcd wrote, or its `snapshot restore`: the database becomes a store of ours, once. The log stays where it is, or goes
// to a new `--wal-dir` (log-move.ts), and what it holds behind the database's applied index is replayed as at every start.
//
//   look      the log, the database (or the one that a leader had sent and that etcd did not take over yet), nothing is changed
//   build     the store in the place `store`, by the way of a received snapshot: it does not count yet
//   move      copies of the log, then the database, to where the original is kept (original.ts)
//   complete  the store counts
//
// A crash before the database was moved leaves etcd's directory as it was, and the next start begins anew; after that the next start goes
// on.
//
// Beside a store that counts, the log tells which of the two it leads on from (two-states.ts). A newer database becomes a store beside the old
// one, and stays where it is: completing the store is the step that decides.

import { type AppliedPoint, readAppliedPoint } from '../apply/index.js'
import { type Index, NO_INDEX, NO_TERM } from '../base/index.js'
import {
  type Backend,
  type BackendFolders,
  type Clock,
  type FileLock,
  type FileSystem,
  type Logger,
  type RecoveredLog,
  StoreDamaged,
  type StoreFolder,
} from '../env/index.js'
import {
  type IndexBuilder,
  type OpenStore,
  buildStore,
  completeStore,
  isLowerVersion,
  isSamePoint,
  receivedPointOf,
} from '../member/index.js'
import { EtcdDatabase, fileSource, readWal, receivedDatabaseName } from '../storage/index.js'
import { membershipAt } from './etcd-membership.js'
import { takeLogAlong } from './log-move.js'
import { type EtcdDirectory, Original } from './original.js'
import { ImportRefused } from './refused.js'
import { StoreRows } from './store-rows.js'
import { type DatabasePoint, hasEntry, stateOfLog } from './two-states.js'

export type { EtcdDirectory } from './original.js'
export { ImportRefused } from './refused.js'

export interface ImportParts {
  readonly fs: FileSystem
  readonly folders: BackendFolders
  readonly logger: Logger
  readonly clock: Pick<Clock, 'monotonicMs'>
  /** Default: no memory limit. */
  readonly indexes?: IndexBuilder
  readonly learnersMax: number
  /** `major.minor.patch` of this server. */
  readonly serverVersion: string
  /** Called often while the import goes on. */
  readonly onProgress: () => void
}

const PROGRESS_MS = 5000

/**
 * Called at a start, before log and store are opened: does nothing unless the member's state is in a database of etcd.
 * @throws ImportRefused, BboltCorrupt, WalCorrupt; FileLocked when an etcd runs on the directory
 */
export async function importEtcd(directory: EtcdDirectory, parts: ImportParts): Promise<void> {
  const { fs, logger } = parts
  const original = new Original(fs, directory)
  for (const name of await fs.list(directory.snapDir)) {
    if (name.startsWith('tmp')) await fs.remove(`${directory.snapDir}/${name}`)
  }
  // A crash may have ended it, and an etcd may have been started since.
  if (await original.isMoved()) await finish(original, parts)
  const path = original.database
  if (!(await fs.exists(path))) return
  const locks: FileLock[] = []
  try {
    locks.push(await fs.lock(path))
    const stores = await storesIn(parts.folders)
    const own = countingStore(stores)
    if (own === undefined) await takeLogAlong(directory, parts)
    const segments = (await fs.list(directory.walDir)).filter((name) => name.endsWith('.wal'))
    for (const segment of segments) locks.push(await fs.lock(`${directory.walDir}/${segment}`))
    if (segments.length === 0) return await withoutSegments(directory, path, own, parts)
    if (own !== undefined) {
      if (await isNewer(directory, path, own, parts)) await takeOver(directory, path, own, parts)
      return
    }
    // The start repairs a damaged store from the log, or from the other members.
    if (stores.some(({ isDamaged }) => isDamaged) && !(await isInLog(directory, path, parts))) return
    const store = await build(directory, path, undefined, parts)
    await store.backend.close()
    await original.move()
  } finally {
    for (const lock of locks) await lock.release()
  }
  await finish(original, parts)
  logger.info('imported the data of etcd', { path })
}

/** @throws ImportRefused for a database with data */
async function withoutSegments(
  directory: EtcdDirectory,
  path: string,
  own: OwnStore | undefined,
  { fs }: ImportParts,
): Promise<void> {
  const applied = await withDatabase(path, fs, appliedIn)
  // This etcd never began: its flags were wrong, or its peers did not respond.
  if (applied === undefined) return
  throw new ImportRefused(
    own === undefined ? withoutLog(path, directory) : besideStore(path, applied, own.applied.index, directory),
  )
}

/** Replaces the store by one of the newer database, which stays where it is. */
async function takeOver(directory: EtcdDirectory, path: string, own: OwnStore, parts: ImportParts): Promise<void> {
  const { folders, logger } = parts
  const store = await build(directory, path, own.folder, parts)
  // From now on it counts: its applied index is higher than that of the old one.
  await completeStore(folders, store)
  await store.backend.close()
  await folders.remove(own.folder)
  logger.info('imported the data of etcd', { path })
}

/** Tells whether the database counts, and not the store beside it. @throws ImportRefused when the log does not tell */
async function isNewer(
  directory: EtcdDirectory,
  path: string,
  { applied, received }: OwnStore,
  { fs, logger }: ImportParts,
): Promise<boolean> {
  const log = await readWal(fs, directory.walDir, directory.snapDir, { logger }, applied.index)
  const { snapshot } = log
  // The start completes the store that another member has sent.
  if (snapshot !== undefined && isSamePoint(snapshot, received)) return false
  const there = await withDatabase(path, fs, pointOf)
  const hasReceived =
    snapshot !== undefined && (await fs.exists(`${directory.snapDir}/${receivedDatabaseName(snapshot.index)}`))
  const state = stateOfLog(log, applied, there, hasReceived)
  if (state === undefined) {
    throw new ImportRefused(besideStore(path, there?.index ?? NO_INDEX, applied.index, directory))
  }
  const facts = { path, 'database-index': there?.index ?? NO_INDEX, 'store-index': applied.index }
  if (state === 'database') logger.info('etcd has run on this directory since the last start; its data is newer', facts)
  return state === 'database'
}

/** Tells whether the log leads on from the database. */
async function isInLog(
  { walDir, snapDir }: EtcdDirectory,
  path: string,
  { fs, logger }: ImportParts,
): Promise<boolean> {
  const there = await withDatabase(path, fs, pointOf)
  if (there === undefined) return false
  return hasEntry(await readWal(fs, walDir, snapDir, { logger }, there.index), there)
}

async function pointOf(database: EtcdDatabase): Promise<DatabasePoint | undefined> {
  const index = await appliedIn(database)
  return index === undefined ? undefined : { index, term: (await database.meta()).term }
}

/** Returns the index of the last entry in the database; undefined when it is empty. */
async function appliedIn(database: EtcdDatabase): Promise<Index | undefined> {
  const { consistentIndex = NO_INDEX } = await database.meta()
  return consistentIndex === NO_INDEX && (await database.lastRevision()) === undefined ? undefined : consistentIndex
}

/** Builds a store that does not count yet, beside the one in the folder `old`. The caller closes its backend. */
async function build(
  directory: EtcdDirectory,
  path: string,
  old: StoreFolder | undefined,
  parts: ImportParts,
): Promise<OpenStore> {
  const { fs, logger } = parts
  const log = await readWal(fs, directory.walDir, directory.snapDir, { logger })
  const appliedThere = await withDatabase(path, fs, appliedIn)
  const first = log.snapshot?.index ?? NO_INDEX
  const isBehind = first > (appliedThere ?? NO_INDEX)
  const source = isBehind ? `${directory.snapDir}/${receivedDatabaseName(first)}` : path
  if (isBehind && !(await fs.exists(source))) {
    throw new ImportRefused(
      `the log begins after entry ${first}, but ${path} ends at entry ${appliedThere ?? 0}, and ${source} is missing`,
    )
  }
  return withDatabase(source, fs, async (database) => {
    const applied = pointIn(log, (await appliedIn(database)) ?? NO_INDEX, source)
    const membership = await membershipAt(applied.index, log, database, parts.learnersMax)
    if (membership === undefined) {
      throw new ImportRefused(`neither ${source} nor the log says which members the cluster has`)
    }
    const { clusterVersion } = membership
    if (clusterVersion !== undefined && isLowerVersion(parts.serverVersion, clusterVersion)) {
      throw new ImportRefused(
        `the cluster is at version ${clusterVersion}, which is newer than this server, ${parts.serverVersion}`,
      )
    }
    // Read all users and roles, so that damage is found before the store is built.
    await database.auth()
    const revision = await database.lastRevision()
    logger.info('importing the data of etcd', {
      path: source,
      'size-bytes': database.file.sizeBytes,
      'consistent-index': applied.index,
      revision: revision?.main ?? 1,
    })
    const rows = new StoreRows(database, membership, applied, logProgress(revision?.main ?? 1, parts))
    for (const folder of await parts.folders.list()) if (folder !== old) await parts.folders.remove(folder)
    const header = { clusterId: log.clusterId, ...applied }
    return buildStore(parts, old === 'store' ? 'store.next' : 'store', rows, header)
  })
}

/** Logs the progress, for operators of large databases. */
export function logProgress(last: number, { clock, logger, onProgress }: ImportParts): (main: number) => void {
  let toldMs = clock.monotonicMs()
  return (main) => {
    onProgress()
    if (clock.monotonicMs() - toldMs < PROGRESS_MS) return
    toldMs = clock.monotonicMs()
    logger.info('still importing the data of etcd', { revision: main, 'last-revision': last })
  }
}

/**
 * Returns the position of the applied entry according to the log. @throws ImportRefused when it is missing there: log
 * and database belong to different members.
 */
function pointIn({ snapshot, entries }: RecoveredLog, index: Index, path: string): AppliedPoint {
  const first = snapshot?.index ?? NO_INDEX
  if (index === first) return { index, term: snapshot?.term ?? NO_TERM }
  const entry = entries[index - first - 1]
  if (entry !== undefined) return { index, term: entry.term }
  const last = entries.at(-1)?.index ?? first
  throw new ImportRefused(
    `${path} contains everything up to entry ${index}, but the log holds entries ${first} to ${last}`,
  )
}

/** Called after the database was moved: marks the new store as valid. */
async function finish(original: Original, { folders, logger }: ImportParts): Promise<void> {
  for (const folder of await folders.list()) {
    const store: OpenStore = { folder, backend: await folders.open(folder) }
    if (receivedPointOf(store.backend) !== undefined) await completeStore(folders, store)
    await store.backend.close()
  }
  const path = await original.keep()
  logger.info('kept the files of etcd as they were', { path })
  // It would be the same member without its promises.
  logger.warn('do not start etcd on the kept files while other members of the cluster go on', { path })
}

interface FoundStore {
  readonly folder: StoreFolder
  /** Undefined: the store does not count. */
  readonly applied: AppliedPoint | undefined
  /** Snapshot for which the store was built or received, while it does not count. */
  readonly received: AppliedPoint | undefined
  readonly isDamaged: boolean
}

/** The store that counts, and the snapshot that waits beside it. */
interface OwnStore extends FoundStore {
  readonly applied: AppliedPoint
}

async function storesIn(folders: BackendFolders): Promise<FoundStore[]> {
  const stores: FoundStore[] = []
  for (const folder of await folders.list()) {
    let backend: Backend
    try {
      backend = await folders.open(folder)
    } catch (error) {
      if (!(error instanceof StoreDamaged)) throw error
      stores.push({ folder, applied: undefined, received: undefined, isDamaged: true })
      continue
    }
    const applied = readAppliedPoint((key) => backend.get('meta', key))
    const received = applied === undefined ? receivedPointOf(backend) : undefined
    await backend.close()
    stores.push({ folder, applied, received, isDamaged: false })
  }
  return stores
}

function countingStore(stores: readonly FoundStore[]): OwnStore | undefined {
  const received = stores.find((store) => store.received !== undefined)?.received
  let newest: OwnStore | undefined
  for (const store of stores) {
    const { applied } = store
    if (applied !== undefined && applied.index >= (newest?.applied.index ?? NO_INDEX)) {
      newest = { ...store, applied, received }
    }
  }
  return newest
}

async function withDatabase<T>(path: string, fs: FileSystem, use: (database: EtcdDatabase) => Promise<T>): Promise<T> {
  const file = await fs.open(path, 'read')
  try {
    return await use(await EtcdDatabase.open(await fileSource(path, file)))
  } finally {
    await file.close()
  }
}

const withoutLog = (path: string, { memberDir, walDir }: EtcdDirectory): string =>
  `${path} holds data, but there is no log in ${walDir}${walDir === `${memberDir}/wal` ? '' : ` or ${memberDir}/wal`}. ` +
  `If the member had its log in another directory, start it with that --wal-dir. If the log is lost, restore the database into a new ` +
  `data directory: quorate snapshot restore --skip-hash-check ${path} --data-dir NEW_DIRECTORY`

const besideStore = (path: string, applied: Index, own: Index, { memberDir }: EtcdDirectory): string =>
  `two states of this member: ${memberDir}/store contains everything up to entry ${own}, ${path}, which etcd has made since, ` +
  `everything up to entry ${applied}. Move one of them away: without the store, etcd's data is imported; ` +
  `without the database, the store goes on with the log`
