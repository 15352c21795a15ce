// Hashes and defragments the store of a stopped member, with the code of a running one.
//
// Both hold the store's lock. So they wait for a running member to stop, and a starting member waits for them.

import { type Index, NO_INDEX, asError, untilAborted } from '../../base/index.ts'
import { collectBatch } from '../../core/apply/index.ts'
import { hintOf } from '../../core/mvcc/index.ts'
import { type Backend, type Clock, FileLocked, type FileSystem, silentLogger, sleep } from '../../env/index.ts'
import { type LoadedState, appliedIndexOf, loadState } from '../../member/index.ts'
import { Keyring, type SecretKey, sealedFileSystem } from '../../storage/encryption/index.ts'
import {
  BackendLocked,
  type DiskStoreOptions,
  EtcdDatabase,
  databaseIn,
  levelDirectories,
  openDiskStore,
  snapDirIn,
  surveyStore,
  withSource,
} from '../../storage/index.ts'
import { type KvHash, unavailableRevisionError } from './snapshot-hash.ts'
import { offlineLoadOptions } from './verify.ts'

const LOCK_RETRY_MS = 100

export interface StoppedMember extends Pick<DiskStoreOptions, 'fileBytes' | 'freeBytes' | 'openCatalogue'> {
  readonly fs: FileSystem
  readonly clock: Clock
  readonly memberDir: string
  readonly keys: readonly SecretKey[]
  /** Longest wait for a running member to unlock the directory; may be `Infinity`. */
  readonly lockWaitMs: number
  readonly signal?: AbortSignal
}

/**
 * Computes HashKV of the store. Returns undefined if the member's state is in etcd's database instead.
 * @throws BackendLocked, FileLocked, KeyRefused, and etcd's errors for a revision that the store lacks
 */
export const hashStoppedMember = (member: StoppedMember, revision: number): Promise<KvHash | undefined> =>
  withStore(member, 'read', (backend) =>
    withState(member, backend, undefined, async ({ store }) => {
      const outcome = await store.hashKv(revision)
      if (outcome.kind !== 'ok') throw unavailableRevisionError(outcome.kind)
      return outcome
    }),
  )

/**
 * Returns the space of compacted revisions to the file system, by the steps of `Lifecycle.reclaim`. Each of them is an
 * atomic batch that keeps the applied index, so it may be interrupted anywhere. Returns false, and changes nothing, if
 * the member's state is in etcd's database.
 * @throws BackendLocked, FileLocked, KeyRefused, Error when the disk has no room for the next step
 */
export async function defragmentStoppedMember(member: StoppedMember): Promise<boolean> {
  const isDone = await withStore(member, 'write', (backend) => {
    let written = Promise.resolve()
    const commit = (state: LoadedState): Promise<void> =>
      (written = written.then(async () => {
        const { rows, token } = collectBatch(state, state.store, state.rows)
        await backend.write(rows)
        state.store.flushed(token)
      }))
    return withState(member, backend, commit, async (state) => {
      await state.store.defragment()
      await commit(state)
      await backend.reclaim()
      return true
    })
  })
  return isDone ?? false
}

/** Runs `work` on the state in `backend`. `commit` writes the rows of background work. */
async function withState<T>(
  { clock, signal }: StoppedMember,
  backend: Backend,
  commit: ((state: LoadedState) => Promise<void>) | undefined,
  work: (state: LoadedState) => Promise<T>,
): Promise<T> {
  const over = new AbortController()
  const fail = (error: unknown): void => over.abort(asError(error))
  // Defer the commit: the store calls `onRows` in the middle of its work, possibly before `loadState` has resolved.
  const onRows = (): void =>
    clock.soon(() => void loading.then((state) => (over.signal.aborted ? undefined : commit?.(state))).catch(fail))
  const loading = loadState(backend, { ...offlineLoadOptions(clock, 1, fail), onRows })
  const state = await loading
  try {
    return await untilAborted(signal, untilAborted(over.signal, work(state)))
  } finally {
    over.abort()
    await state.store.close()
  }
}

/**
 * Locks all stores of the member, and runs `work` on the newest. Returns undefined if no store has the current state.
 */
function withStore<T>(
  member: StoppedMember,
  access: 'read' | 'write',
  work: (backend: Backend) => Promise<T>,
): Promise<T | undefined> {
  const { memberDir, keys } = member
  return whenUnlocked(member, async () => {
    const keyring = await Keyring.read(member.fs, memberDir, keys)
    const fs = keyring === undefined ? member.fs : sealedFileSystem(member.fs, keyring)
    const options = { ...member, fs, logger: silentLogger, hintOf, keepsFormat: true }
    const directories = levelDirectories(fs, memberDir, async (path) => {
      // Leave conversions to a member's start, which checks the disk space first. An older release may also still need
      // the store in its present format.
      const found = access === 'write' ? await surveyStore(path, options) : undefined
      if (found !== undefined && (found.format === 1 || found.isSealed !== (keyring !== undefined)))
        throw new Error(`${path} has to be converted first: start the member once`)
      return openDiskStore(path, options)
    })
    const databaseIndex = keyring === undefined ? await databaseIndexIn(fs, memberDir) : NO_INDEX
    const stores: Backend[] = []
    try {
      for (const directory of await directories.list()) stores.push(await directories.open(directory))
      const [newest] = stores.toSorted((a, b) => appliedIndexOf(b) - appliedIndexOf(a))
      if (newest === undefined || appliedIndexOf(newest) < databaseIndex) return undefined
      // A member may have changed the keyring just before it stopped, and not have made that durable.
      await keyring?.reread()
      if (access === 'write') await keyring?.guard()
      return await work(newest)
    } finally {
      for (const store of stores) await store.close()
    }
  })
}

/**
 * Returns the applied index of etcd's database, which is ahead of the store after etcd has taken over.
 * @throws FileLocked while etcd runs
 */
async function databaseIndexIn(fs: FileSystem, memberDir: string): Promise<Index> {
  const path = databaseIn(snapDirIn(memberDir))
  if (!(await fs.exists(path))) return NO_INDEX
  try {
    await (await fs.lock(path)).release()
  } catch (error) {
    // A copy on a read-only file system cannot be locked, and no etcd runs on it.
    if (error instanceof FileLocked) throw error
  }
  const meta = withSource(fs, path, async (source) => (await EtcdDatabase.open(source)).meta())
  // A database that cannot be read holds no state.
  return (await meta.catch(() => undefined))?.consistentIndex ?? NO_INDEX
}

async function whenUnlocked<T>({ clock, lockWaitMs, signal }: StoppedMember, attempt: () => Promise<T>): Promise<T> {
  for (const endMs = clock.monotonicMs() + lockWaitMs; ; await sleep(clock, LOCK_RETRY_MS, signal)) {
    try {
      return await attempt()
    } catch (error) {
      if (!(error instanceof BackendLocked || error instanceof FileLocked) || clock.monotonicMs() >= endMs) throw error
    }
  }
}
