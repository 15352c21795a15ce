// Describes etcd's database in a data directory, and its relation to the log and to a store beside it. Changes nothing.

import type { AppliedPoint } from '../../core/apply/index.js'
import { type Index, NO_INDEX } from '../../base/index.js'
import type { FileSystem, RecoveredLog } from '../../env/index.js'
import { isSamePoint } from '../../member/index.js'
import { KeyValueView } from '../../proto/index.js'
import {
  BboltCorrupt,
  BboltReader,
  EtcdDatabase,
  type StoreVolume,
  databaseIn,
  listSnapFiles,
  receivedDatabaseIn,
  withSource,
} from '../../storage/index.js'
import type { EtcdDirectory } from './original.js'
import { type DatabasePoint, hasEntry, stateOfLog } from './two-states.js'

export type DatabaseSurvey =
  | { readonly kind: 'missing' }
  /** No entry was ever applied to it: a refused start of etcd or `etcdutl defrag` made it. */
  | { readonly kind: 'unused' }
  /** `isSpare`: the log leads on from the store, so nothing needs this file. */
  | { readonly kind: 'corrupt'; readonly error: BboltCorrupt; readonly isSpare: boolean }
  /** The store has all of it. `isInLog`: it could replace a corrupt store. */
  | { readonly kind: 'older'; readonly index: Index; readonly isInLog: boolean }
  /** It is the member's state: there is no store, or etcd has run since. */
  | { readonly kind: 'newer'; readonly index: Index; readonly isInLog: boolean }
  /** The log does not tell whether it or the store is the member's state, or there is no log. */
  | { readonly kind: 'unrelated'; readonly index: Index }

/** Positions of the member's store, and of a received one that waits beside it. */
export interface StorePoints {
  readonly applied: AppliedPoint | undefined
  readonly received: AppliedPoint | undefined
}

/** Bytes that a chunk and its hint hold for each revision, beside its KeyValue and its key. */
const CHUNK_ENTRY_BYTES = 22
const HINT_ENTRY_BYTES = 12
const CHUNK_BYTES = 16 * 1024

/** Position of a database, or the reason why it has none. */
type FoundDatabase = Awaited<ReturnType<typeof readPoint>> | BboltCorrupt

/** Returns undefined if there is no database. */
export async function findDatabase(fs: FileSystem, { snapDir }: EtcdDirectory): Promise<FoundDatabase | undefined> {
  const path = databaseIn(snapDir)
  if (!(await fs.exists(path))) return undefined
  return readPoint(fs, path).catch((error: unknown) => {
    if (error instanceof BboltCorrupt) return error
    throw error
  })
}

/** Relates the database to the log, if there is one, and to the stores. */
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
  // Opening completes a store that another member has sent. One that an interrupted import has left is built again.
  const isSent = applied !== undefined || (!hasReceived && index < (snapshot?.index ?? NO_INDEX))
  const isReceived = isSent && snapshot !== undefined && isSamePoint(snapshot, received)
  if (found instanceof Error) {
    return { kind: 'corrupt', error: found, isSpare: isReceived || (applied !== undefined && hasEntry(log, applied)) }
  }
  // An etcd that has only begun its log has buckets, and nothing in them yet.
  const alone = found !== 'blank' || hasReceived ? 'database' : undefined
  const state = isReceived ? 'store' : applied === undefined ? alone : stateOfLog(log, applied, there, hasReceived)
  if (state === 'database') return { kind: 'newer', index, isInLog: there !== undefined && hasEntry(log, there) }
  if (there === undefined) return { kind: 'unused' }
  if (state === undefined) return { kind: 'unrelated', index }
  // The log before a checkpoint is kept from its last snapshot on (kept-database.ts).
  const isKept = log.isCheckpoint === true && ((await listSnapFiles(fs, snapDir))[0]?.index ?? NO_INDEX) <= index
  return { kind: 'older', index, isInLog: isKept || hasEntry(log, there) }
}

/** Returns the last applied entry of a database. `blank`: the file has no buckets; `empty`: they hold no entry. */
export function readPoint(fs: FileSystem, path: string): Promise<DatabasePoint | 'blank' | 'empty'> {
  return withSource(fs, path, async (source) => {
    if (source.sizeBytes === 0 || (await BboltReader.open(source)).bucket('key') === undefined) return 'blank'
    const database = await EtcdDatabase.open(source)
    const { consistentIndex: index = NO_INDEX, term } = await database.meta()
    return index === NO_INDEX && (await database.lastRevision()) === undefined ? 'empty' : { index, term }
  })
}

/**
 * Reads all revisions of a database: its file may consist mostly of free pages.
 * @throws BboltCorrupt
 */
export function measureDatabase(fs: FileSystem, path: string, onProgress: () => void): Promise<StoreVolume> {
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
