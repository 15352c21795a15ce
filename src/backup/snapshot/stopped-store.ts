// Hashes and defragments the store of a stopped member, with the code of a running one.
//
// Both hold the store's lock. So they wait for a running member to stop, and a starting member waits for them.

import { asError, untilAborted } from '../../base/index.ts'
import { collectBatch } from '../../core/apply/index.ts'
import type { Backend } from '../../env/index.ts'
import { type LoadedState, loadState } from '../../member/index.ts'
import { type KvHash, unavailableRevisionError } from './snapshot-hash.ts'
import { type StoppedOptions, openStopped } from './stopped-member.ts'
import { offlineLoadOptions } from './verify.ts'

export interface StoppedStoreOptions extends Omit<StoppedOptions, 'access'> {
  readonly dataDir: string
}

/**
 * Computes HashKV of the store. Returns undefined if the member's state is in etcd's database instead.
 * @throws BackendLocked, FileLocked, KeyRefused, and etcd's errors for a revision that the store lacks
 */
export async function hashStoppedMember(options: StoppedStoreOptions, revision: number): Promise<KvHash | undefined> {
  await using member = await openStopped(options.dataDir, { ...options, access: 'read' })
  if (member.current === undefined) return undefined
  return await withState(options, member.current, undefined, async ({ store }) => {
    const outcome = await store.hashKv(revision)
    if (outcome.kind !== 'ok') throw unavailableRevisionError(outcome.kind)
    return outcome
  })
}

/**
 * Returns the space of compacted revisions to the file system, by the steps of `Lifecycle.reclaim`. Each of them is an
 * atomic batch that keeps the applied index, so it may be interrupted anywhere. Returns false, and changes nothing, if
 * the member's state is in etcd's database.
 * @throws BackendLocked, FileLocked, KeyRefused, Error when the disk has no room for the next step
 */
export async function defragmentStoppedMember(options: StoppedStoreOptions): Promise<boolean> {
  await using member = await openStopped(options.dataDir, { ...options, access: 'write' })
  const backend = member.current
  if (backend === undefined) return false
  let written = Promise.resolve()
  const commit = (state: LoadedState): Promise<void> =>
    (written = written.then(async () => {
      const { rows, token } = collectBatch(state, state.store, state.rows)
      await backend.write(rows)
      state.store.flushed(token)
    }))
  await withState(options, backend, commit, async (state) => {
    await state.store.defragment()
    await commit(state)
    await backend.reclaim()
  })
  return true
}

/** Runs `work` on the state in `backend`. `commit` writes the rows of background work. */
async function withState<T>(
  { clock, signal }: StoppedStoreOptions,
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
