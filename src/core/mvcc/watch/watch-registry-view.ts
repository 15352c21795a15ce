// The interface through which streams, scans and the catch-up use the watcher registry (registry.ts) that owns them.

import type { TaskQueue } from '../../../env/index.ts'
import type { etcdserverpb } from '../../../proto/index.ts'
import type { WatchOutputBacklog } from './backlog.ts'
import type { StepCost } from './cost.ts'
import type { RetainedHistory } from './retained-history.ts'
import type { Watcher } from './watcher.ts'

export interface WatchRegistryView {
  /** Newest published revision. */
  readonly revision: number
  /** Revision up to which the synced watchers have received their events. */
  readonly sentRevision: number
  readonly fragmentBytes: number
  readonly history: RetainedHistory
  readonly backlog: WatchOutputBacklog
  /** Runs the work that grows with the number of watchers or events. */
  readonly tasks: TaskQueue
  readonly cost: StepCost
  /** Returns a response header with this revision. It may be shared, and must not be modified. */
  headerAt(revision: number): etcdserverpb.ResponseHeader
  /**
   * Makes a watcher synced if it has all revisions, and otherwise passes it to the catch-up. The caller has removed it
   * from the collection of its previous state.
   */
  place(watcher: Watcher): void
}
