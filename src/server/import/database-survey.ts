// Describes etcd's database in a data directory, and its relation to the log and to a store beside it. Changes nothing.

import type { AppliedPoint } from '../../core/apply/index.ts'
import { type Index, NO_INDEX } from '../../base/index.ts'
import type { FileSystem, RecoveredLog } from '../../env/index.ts'
import { isSamePoint } from '../../member/index.ts'
import { KeyValueView } from '../../proto/index.ts'
import {
  BboltCorrupt,
  BboltReader,
  EtcdDatabase,
  type StoreRowTotals,
  databaseIn,
  listSnapFiles,
  receivedDatabaseIn,
  withSource,
} from '../../storage/index.ts'
import type { EtcdDirectory } from './original.ts'
import { type DatabasePoint, hasEntry, chooseStoreOrDatabase } from './two-states.ts'

export type DatabaseSurvey =
  | { readonly kind: 'missing' }
  /** No entry was ever applied to the database. A refused start of etcd, or `etcdutl defrag`, leaves such a file. */
  | { readonly kind: 'unused' }
  /** The database is unreadable. `isSpare`: the store and the log are complete, so nothing needs this file. */
  | { readonly kind: 'corrupt'; readonly error: BboltCorrupt; readonly isSpare: boolean }
  /** The store is at least as new. `isInLog`: the log continues the database, so it could replace a corrupt store. */
  | { readonly kind: 'older'; readonly index: Index; readonly isInLog: boolean }
  /** The database is the member's current state: there is no store, or etcd has run since the store was written. */
  | { readonly kind: 'newer'; readonly index: Index; readonly isInLog: boolean }
  /** There is no log, or it does not show whether the database or the store is the member's current state. */
  | { readonly kind: 'unrelated'; readonly index: Index }

/** Applied index and term of the member's store, and of a store from a snapshot that is not installed yet. */
export interface StorePoints {
  readonly applied: AppliedPoint | undefined
  readonly received: AppliedPoint | undefined
}

/** Overhead per revision in the store: in a chunk, beyond the KeyValue, and in the chunk's hint, beyond the key. */
const CHUNK_ENTRY_BYTES = 22
const HINT_ENTRY_BYTES = 12
const CHUNK_BYTES = 16 * 1024

/** The last applied entry of a database, or the reason why it has none. */
type FoundDatabase = Awaited<ReturnType<typeof readDatabasePoint>> | BboltCorrupt

/** Reads the last applied entry of etcd's database. Returns undefined if there is no such file. */
export async function findDatabase(fs: FileSystem, { snapDir }: EtcdDirectory): Promise<FoundDatabase | undefined> {
  const path = databaseIn(snapDir)
  if (!(await fs.exists(path))) return undefined
  return readDatabasePoint(fs, path).catch((error: unknown) => {
    if (error instanceof BboltCorrupt) return error
    throw error
  })
}

/** Decides whether etcd's database or the store is the member's current state, by finding both in the log. */
export async function surveyDatabase(
  fs: FileSystem,
  { snapDir }: EtcdDirectory,
  found: FoundDatabase,
  log: RecoveredLog | undefined,
  { applied, received }: StorePoints,
): Promise<DatabaseSurvey> {
  const there = typeof found === 'string' || found instanceof Error ? undefined : found
  const index = there?.index ?? NO_INDEX
  if (log === undefined) {
    if (found instanceof Error) return { kind: 'corrupt', error: found, isSpare: false }
    return there === undefined ? { kind: 'unused' } : { kind: 'unrelated', index }
  }
  const { snapshot } = log
  const hasReceived = snapshot !== undefined && (await fs.exists(receivedDatabaseIn(snapDir, snapshot.index)))
  // An unfinished store comes from a leader's snapshot, or from an interrupted import. The first kind is completed when
  // it is opened. The second is built again, so it does not count here.
  const isSent = applied !== undefined || (!hasReceived && index < (snapshot?.index ?? NO_INDEX))
  const isReceived = isSent && snapshot !== undefined && isSamePoint(snapshot, received)
  if (found instanceof Error) {
    return { kind: 'corrupt', error: found, isSpare: isReceived || (applied !== undefined && hasEntry(log, applied)) }
  }
  // A database with empty buckets still counts: etcd leaves one if it stops right after it has begun its log.
  const alone = found !== 'blank' || hasReceived ? 'database' : undefined
  const state = isReceived
    ? 'store'
    : applied === undefined
      ? alone
      : chooseStoreOrDatabase(log, applied, there, hasReceived)
  if (state === 'database') return { kind: 'newer', index, isInLog: there !== undefined && hasEntry(log, there) }
  if (there === undefined) return { kind: 'unused' }
  if (state === undefined) return { kind: 'unrelated', index }
  // A log that was read from a checkpoint still has older entries on disk, back to its last snapshot (kept-log.ts).
  const isKept = log.isCheckpoint === true && ((await listSnapFiles(fs, snapDir))[0]?.index ?? NO_INDEX) <= index
  return { kind: 'older', index, isInLog: isKept || hasEntry(log, there) }
}

/** Returns the last applied entry of a database. `blank`: the file has no buckets; `empty`: they hold no entry. */
export function readDatabasePoint(fs: FileSystem, path: string): Promise<DatabasePoint | 'blank' | 'empty'> {
  return withSource(fs, path, async (source) => {
    if (source.sizeBytes === 0 || (await BboltReader.open(source)).bucket('key') === undefined) return 'blank'
    const database = await EtcdDatabase.open(source)
    const { consistentIndex: index = NO_INDEX, term } = await database.meta()
    return index === NO_INDEX && (await database.lastRevision()) === undefined ? 'empty' : { index, term }
  })
}

/**
 * Estimates the size of the store that an import would build. It reads all revisions, because the size of the file says
 * little: it may consist mostly of free pages.
 * @throws BboltCorrupt
 */
export function measureDatabase(fs: FileSystem, path: string, onProgress: () => void): Promise<StoreRowTotals> {
  return withSource(fs, path, async (source) => {
    const view = new KeyValueView()
    let [valueBytes, hintBytes] = [0, 0]
    for await (const slice of (await EtcdDatabase.open(source)).revisions()) {
      for (const { keyValue } of slice) {
        const { keyStart, keyEnd } = view.load(keyValue)
        valueBytes += CHUNK_ENTRY_BYTES + keyValue.length
        hintBytes += HINT_ENTRY_BYTES + keyEnd - keyStart
      }
      onProgress()
    }
    return { rows: Math.ceil(valueBytes / CHUNK_BYTES), valueBytes, hintBytes }
  })
}
