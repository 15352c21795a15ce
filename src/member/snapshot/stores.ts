// Chooses between a member's two store directories. One is in use, and a snapshot is received into the other
// (store-build.ts). These steps, in this order, make the switch safe against crashes:
//
//   receive   Write the rows, and sync each batch. Write the snapshot's index last, under the key RECEIVED_INDEX, so
//             that the new store has no applied index yet. Sync the directory, then pass the snapshot message to Raft.
//   log       Make the snapshot file and its WAL record durable.
//   complete  Rename RECEIVED_INDEX to CONSISTENT_INDEX, the key of the applied index, in one batch. Then switch to the
//             new store, and remove the old one.
//
// If a store has lost its latest commits to corruption (docs/internals/storage.md), they are replayed from the log,
// provided it still has them. A store that cannot be opened is rebuilt from scratch if the log holds every entry.
//
// Invariants (stores.test.ts):
// - The member's store is the one with the highest applied index.
// - If the log starts from a snapshot beyond that index, the other store holds that snapshot.
// - Entries are applied only to the state that precedes them, so never to a store with RECEIVED_INDEX.

import { type AppliedPoint, CONSISTENT_INDEX, readAppliedPoint } from '../../core/apply/index.ts'
import { EMPTY_BYTES, type Index, NO_INDEX } from '../../base/index.ts'
import {
  type Backend,
  type BackendDirectories,
  BUCKETS,
  type Logger,
  StoreFileCorrupt,
  type StoreDirectory,
} from '../../env/index.ts'

export interface OpenStore {
  readonly directory: StoreDirectory
  readonly backend: Backend
}

interface StoreParts {
  readonly directories: BackendDirectories
  readonly logger: Logger
}

/** Thrown when the log starts from a snapshot whose state is in neither store. */
export class SnapshotLost extends Error {
  override readonly name = 'SnapshotLost'
  constructor(applied: Index, at: Index) {
    super(
      `the store holds everything up to index ${applied}, but the log starts after index ${at}, ` +
        `and the state of the snapshot there is missing`,
    )
  }
}

/** Key in the bucket `meta` that holds a received store's applied index, until the WAL has recorded its snapshot. */
export const RECEIVED_INDEX = Buffer.from('received_index')

export const appliedIndexOf = (backend: Backend): Index =>
  readAppliedPoint((key) => backend.get('meta', key))?.index ?? NO_INDEX

/** Returns the snapshot for which the store was received; undefined when the store is incomplete. */
export const receivedPointOf = (backend: Pick<Backend, 'get'>): AppliedPoint | undefined =>
  readAppliedPoint((key) => backend.get('meta', CONSISTENT_INDEX.equals(key) ? RECEIVED_INDEX : key))

/**
 * Chooses the member's store: the one with the highest index. `stores` are in the order of `STORE_DIRECTORIES`. Two tie
 * only if neither has an applied index. The first is then a new store and wins, since the second is an incomplete one.
 */
export function currentStoreOf<Store>(stores: readonly Store[], indexOf: (store: Store) => number): Store | undefined {
  return stores.toSorted((a, b) => indexOf(b) - indexOf(a))[0]
}

export const otherDirectory = (directory: StoreDirectory): StoreDirectory =>
  directory === 'store' ? 'store.next' : 'store'

/** Reports whether the log holds every entry after an index. */
export type LogHasEntriesAfter = (from: Index) => Promise<boolean>

/**
 * Opens the member's store, or creates one. Removes other stores, unless they were received and wait for the log.
 * @throws StoreFileCorrupt when a store cannot be opened and the log cannot replace it.
 */
export async function openNewestStore(
  { directories, logger }: StoreParts,
  logReaches: LogHasEntriesAfter = async () => false,
): Promise<OpenStore> {
  const stores: OpenStore[] = []
  try {
    await openAll(stores, directories, logger, logReaches)
    return await keepNewest(stores, directories, logger)
  } catch (error) {
    // The lock of an open store would refuse the next start in the same process.
    for (const { backend } of stores) await backend.close()
    throw error
  }
}

async function keepNewest(
  stores: readonly OpenStore[],
  directories: BackendDirectories,
  logger: Logger,
): Promise<OpenStore> {
  const newest = currentStoreOf(stores, ({ backend }) => appliedIndexOf(backend))!
  for (const store of stores) {
    if (store === newest) continue
    if (receivedPointOf(store.backend) === undefined) await discardStore(directories, store)
    else await store.backend.close()
  }
  if (!(await isRemnant(newest.backend))) return newest
  logger.warn('set a store without an applied index aside', { directory: newest.directory })
  await newest.backend.close()
  await directories.setAside(newest.directory)
  return { directory: newest.directory, backend: await directories.open(newest.directory) }
}

/** Adds all stores to `stores`, and sets corrupt ones aside if the log can replace them. Creates one if none is left. */
async function openAll(
  stores: OpenStore[],
  directories: BackendDirectories,
  logger: Logger,
  logReaches: LogHasEntriesAfter,
): Promise<void> {
  const found = await directories.list()
  const corrupt: { readonly directory: StoreDirectory; readonly error: StoreFileCorrupt }[] = []
  for (const directory of found) {
    try {
      stores.push({ directory, backend: await openChecked(directories, directory) })
    } catch (error) {
      if (!(error instanceof StoreFileCorrupt)) throw error
      corrupt.push({ directory, error })
    }
  }
  const applied = Math.max(NO_INDEX, ...stores.map(({ backend }) => appliedIndexOf(backend))) as Index
  if (corrupt.length > 0 && !(await logReaches(applied))) throw corrupt[0]!.error
  for (const { directory, error } of corrupt) {
    logger.warn('set a damaged store aside; its state is made again from the log', {
      error,
      'applied-index': applied,
      event: 'data-at-risk',
    })
    await directories.setAside(directory)
  }
  if (stores.length === 0) stores.push({ directory: 'store', backend: await directories.open('store') })
}

/**
 * Opens a store. One with both a received and an applied index is corrupt: releases up to 0.8.0 could apply entries to
 * a received store that already contained them.
 * @throws StoreFileCorrupt
 */
async function openChecked(directories: BackendDirectories, directory: StoreDirectory): Promise<Backend> {
  const backend = await directories.open(directory)
  if (receivedPointOf(backend) === undefined || appliedIndexOf(backend) === NO_INDEX) return backend
  await backend.close()
  throw new StoreFileCorrupt(directory, 'the store is corrupt: entries were applied to a snapshot that held them')
}

/** Reports whether the store is the remainder of an incomplete snapshot: it has rows, but no index of either kind. */
async function isRemnant(backend: Backend): Promise<boolean> {
  if (appliedIndexOf(backend) !== NO_INDEX || receivedPointOf(backend) !== undefined) return false
  for (const bucket of BUCKETS) for await (const _ of backend.scan(bucket, EMPTY_BYTES, undefined)) return true
  return false
}

/**
 * Returns the highest index at which the log may start for the opened store. Undefined while a received store waits,
 * since the log may begin with its snapshot.
 */
export async function logStartMax(directories: BackendDirectories, { backend }: OpenStore): Promise<Index | undefined> {
  const waits = receivedPointOf(backend) !== undefined || (await directories.list()).length > 1
  return waits ? undefined : appliedIndexOf(backend)
}

/**
 * At start-up, returns the store on which the log can be replayed, and closes the other. If the log's snapshot is ahead
 * of the opened store, a crash interrupted that snapshot's installation, which is completed now.
 * @throws SnapshotLost
 */
export async function catchUpStore(
  { directories, logger }: StoreParts,
  opened: OpenStore,
  snapshot: AppliedPoint | undefined,
): Promise<OpenStore> {
  const directory = otherDirectory(opened.directory)
  const received = (await directories.list()).includes(directory)
    ? { directory, backend: await directories.open(directory) }
    : undefined
  const applied = appliedIndexOf(opened.backend)
  if (snapshot === undefined || snapshot.index <= applied) {
    // The log has not recorded the received store's snapshot, so that store is not needed.
    if (received !== undefined) await discardStore(directories, received)
    if (receivedPointOf(opened.backend) === undefined) return opened
    // Only a received store was left; the member's own is lost. Replay the whole log on an empty store.
    await discardStore(directories, opened)
    return { directory: opened.directory, backend: await directories.open(opened.directory) }
  }
  if (isSamePoint(snapshot, receivedPointOf(opened.backend))) {
    // The opened store holds this snapshot, but has lost the batch that `completeStore` wrote. Write it again.
    await received?.backend.close()
    await completeStore(directories, opened)
    return opened
  }
  const incoming = { 'incoming-leader-snapshot-index': snapshot.index, 'incoming-leader-snapshot-term': snapshot.term }
  logger.info('applying snapshot', {
    ...incoming,
    'current-applied-index': applied,
    'incoming-snapshot-index': snapshot.index,
  })
  if (received === undefined || !isSamePoint(snapshot, receivedPointOf(received.backend))) {
    await received?.backend.close()
    await opened.backend.close()
    throw new SnapshotLost(applied, snapshot.index)
  }
  try {
    await completeStore(directories, received)
    await discardStore(directories, opened)
  } catch (error) {
    // The caller knows only `opened`. The lock of this store would refuse the next start in the same process.
    await received.backend.close()
    throw error
  }
  return received
}

/**
 * Makes a received store valid by giving it its applied index. Call it once the WAL has recorded its snapshot. Durable
 * when it resolves.
 */
export async function completeStore(directories: BackendDirectories, { directory, backend }: OpenStore): Promise<void> {
  await backend.write([
    { bucket: 'meta', key: CONSISTENT_INDEX, value: backend.get('meta', RECEIVED_INDEX)! },
    { bucket: 'meta', key: RECEIVED_INDEX, value: undefined },
  ])
  await backend.sync()
  await directories.sync(directory)
}

export async function discardStore(directories: BackendDirectories, { directory, backend }: OpenStore): Promise<void> {
  await backend.close()
  await directories.remove(directory)
}

export const isSamePoint = (point: AppliedPoint, other: AppliedPoint | undefined): boolean =>
  point.index === other?.index && point.term === other.term
