// Tracks whether a member's log is still "blank": as bootstrap or join created it, with nothing from the cluster.
//
// Invariant: a member publishes its name and client URLs only after something from the cluster is durable in its log.
// So if the cluster knows these attributes while the log is blank, the member has lost an earlier log
// (test/sim/lost-disk.test.ts).

import type { Term } from '../../base/index.ts'
import type { LogEntry, RecoveredLog } from '../../env/index.ts'
import { logEndOf } from '../state/log-end.ts'

/** Term of the entries that initial members write themselves. Leaders have later ones. */
export const BOOTSTRAP_TERM = 1

export class BlankLogTracker {
  /** Resolves at the first durable write from the cluster into a blank log. */
  readonly made: Promise<void>
  #resolve!: () => void
  /**
   * Kind of write after which the log is no longer blank; undefined if it is not blank. An initial member can raise its
   * term by itself, so only a leader's `entry` counts. A joining member cannot, so any `term` counts. That lets it
   * publish its name while its first snapshot is still arriving.
   */
  #awaited: 'entry' | 'term' | undefined

  /**
   * `revision` is the store's revision. A member restored from a snapshot with keys never counts as blank. Members of
   * the old cluster may know its ID as one that has served, which would look like a lost disk.
   */
  constructor(recovered: RecoveredLog, revision: number) {
    this.made = new Promise((resolve) => (this.#resolve = resolve))
    const { index, term, commit } = logEndOf(recovered)
    const isOneOfSeveral = term === BOOTSTRAP_TERM && commit > 1
    if (index === 0 && recovered.hardState.term === 0) this.#awaited = 'term'
    else if (isOneOfSeveral && revision <= 1) this.#awaited = 'entry'
  }

  get isBlank(): boolean {
    return this.#awaited !== undefined
  }

  /** A write of `term` and `entries` to the log has started. */
  onAppend(term: Term, entries: readonly LogEntry[], written: Promise<void>): void {
    if (this.#awaited === undefined) return
    const isAwaited = this.#awaited === 'term' ? term > 0 : (entries.at(-1)?.term ?? 0) > BOOTSTRAP_TERM
    // A failed write is ignored here, because the Raft driver reports it.
    if (isAwaited) written.then(this.onStored, () => undefined)
  }

  /** Ends the blank state. Called when the awaited write, or a leader's snapshot, is durable. */
  readonly onStored = (): void => {
    this.#awaited = undefined
    this.#resolve()
  }
}
