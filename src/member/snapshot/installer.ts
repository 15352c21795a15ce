// Replaces the state of a running member by that of a received snapshot: takes the store built from it, loads the state
// and exchanges everything in one turn. Reads continue throughout; those running at the exchange finish on the old
// state.
//
// That needs two key indexes at once. If they do not fit, the server closes and opens again: a start finds the received
// store, as after a crash at this point, and builds only its index. Rejected: freeing the old index in place, which
// every reader of the store would have to wait for.

import { untilAborted } from '../../base/index.ts'
import type { AppliedPoint } from '../../core/apply/index.ts'
import type { AuthTokenProvider } from '../../core/auth/index.ts'
import type { IndexRebuilder } from '../../core/mvcc/index.ts'
import type { Backend, BackendDirectories, Logger, StoreDirectory } from '../../env/index.ts'
import type { BackendCommitter } from '../state/backend-committer.ts'
import type { LoadedState } from '../state/load-state.ts'
import type { SnapshotInstallation } from './installation.ts'
import type { ReceivedStore } from './store-build.ts'
import { type OpenStore, discardStore, otherDirectory } from './stores.ts'
import type { RetiredBackend, SwitchedBackend } from './switched-backend.ts'

/** The parts of a running member whose state a snapshot replaces. */
export interface ReplaceableMemberState extends Omit<LoadedState, 'applied'> {
  readonly machine: { readonly applied: AppliedPoint; adopt(point: AppliedPoint): void }
  readonly tokens: Pick<AuthTokenProvider, 'forgetUser'> | undefined
}

export interface InstallerOptions {
  readonly directories: BackendDirectories
  readonly logger: Logger
  readonly installation: SnapshotInstallation
  /** Makes the received store of a snapshot valid, and returns it. */
  readonly take: (point: AppliedPoint) => Promise<ReceivedStore>
  /** The store that the member started with. Its backend is used through `switched`. */
  readonly store: OpenStore
  readonly switched: SwitchedBackend
  /** Loads the whole state from a received store, in slices and without metrics. */
  readonly load: (backend: Backend, rebuilder: IndexRebuilder) => Promise<LoadedState>
  /** Closes the server and opens it again. */
  readonly reopen: () => void
  readonly state: ReplaceableMemberState
  readonly committer: Pick<BackendCommitter, 'pause' | 'resume'>
  /**
   * Called in the same turn in which the state was replaced, to update what depends on it, such as watches and peers.
   */
  readonly onInstalled: (point: AppliedPoint) => void
}

export class PeerSnapshotInstaller {
  readonly #options: InstallerOptions
  readonly #abort = new AbortController()
  #store: OpenStore
  /** Removal of the store that the last installation replaced. Never rejects. */
  #cleaning: Promise<void> | undefined

  constructor(options: InstallerOptions) {
    this.#options = options
    this.#store = options.store
  }

  get isCleaning(): boolean {
    return this.#cleaning !== undefined
  }

  /**
   * Returns the directory for the next received store, after the old store in it has lost its readers and is removed.
   */
  async freeSlot(): Promise<StoreDirectory> {
    await this.#cleaning
    return otherDirectory(this.#store.directory)
  }

  /**
   * Installs the snapshot at `at`, once it is durably recorded in the WAL. No entry is applied meanwhile. Resolves when
   * the member has the new state.
   * @throws SnapshotLost, CorruptStore: the member cannot continue.
   */
  async install(at: AppliedPoint): Promise<void> {
    const { installation } = this.#options
    try {
      await this.#install(at)
    } finally {
      if (installation.stage === 'switching') installation.enter('idle')
    }
  }

  /** Aborts the running installation, which rejects. Resolves when the last replaced store is removed. */
  async close(): Promise<void> {
    this.#abort.abort(new Error('the member is closing'))
    await this.#cleaning
  }

  async #install(at: AppliedPoint): Promise<void> {
    const { take, logger, load, reopen, committer, state, switched, onInstalled } = this.#options
    const { signal } = this.#abort
    const applied = state.machine.applied.index
    const incoming = { 'incoming-leader-snapshot-index': at.index, 'incoming-leader-snapshot-term': at.term }
    logger.info('applying snapshot', {
      ...incoming,
      'current-applied-index': applied,
      'incoming-snapshot-index': at.index,
    })
    const next = await take(at)
    let loaded: LoadedState | undefined
    try {
      if (next.rebuilder === undefined) {
        logger.warn('reopening the member to install a snapshot: two key indexes do not fit into its memory')
        reopen()
        return await untilAborted(signal, new Promise<never>(() => undefined))
      }
      loaded = await load(next.backend, next.rebuilder)
      await committer.pause()
      signal.throwIfAborted()
    } catch (error) {
      // The old state stays in use and may need commits. The new store may already be compacting, so close it before
      // its backend.
      committer.resume()
      await loaded?.store.close()
      await next.backend.close()
      throw error
    }
    // No await from here on: the exchange must happen in one turn.
    const old = this.#store
    this.#store = next
    const drained = adoptState(state, loaded)
    const retired = switched.switchTo(next.backend)
    committer.resume(loaded.applied)
    onInstalled(loaded.applied)
    logger.info('applied snapshot', { ...incoming, 'current-applied-index': at.index })
    this.#cleaning = this.#clean(old, retired, drained)
      // A failure is harmless: the next start removes what is left of the old store.
      .catch((error: unknown) => logger.warn('failed to remove the replaced store', { error }))
      .finally(() => (this.#cleaning = undefined))
  }

  async #clean(old: OpenStore, retired: RetiredBackend, drained: Promise<void>): Promise<void> {
    await drained
    await retired.idle()
    await discardStore(this.#options.directories, old)
  }
}

/** Exchanges the state in one turn. Resolves when the old one has no readers. */
function adoptState(state: ReplaceableMemberState, next: LoadedState): Promise<void> {
  // Discard the rows that were not committed yet: they belong to the old state.
  state.rows.take()
  state.lessor.adopt(next.lessor)
  state.alarms.adopt(next.alarms)
  state.membership.adopt(next.membership)
  for (const name of state.authStore.loggedOutIn(next.authStore)) state.tokens?.forgetUser(name)
  state.authStore.adopt(next.authStore)
  state.machine.adopt(next.applied)
  return state.store.adopt(next.store)
}
