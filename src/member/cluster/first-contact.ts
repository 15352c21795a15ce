// Follows whether a member's log is still blank: as a bootstrap or a join has created it.
//
// Invariant: a member publishes its attributes only once its log is durably not blank. So published attributes beside a
// blank log prove that an earlier log was lost (test/sim/lost-disk.test.ts).

import type { Term } from '../../base/index.js'
import type { LogEntry, RecoveredLog } from '../../env/index.js'
import { logEndOf } from '../state/log-end.js'

/** Term of the entries that initial members write themselves. Leaders have later ones. */
const BOOTSTRAP_TERM = 1

export class FirstContact {
  /** Resolves when a blank log has ceased to be one. */
  readonly made: Promise<void>
  #resolve!: () => void
  /**
   * Write that ends the blank log. An initial member raises its term by itself, so it needs a leader's entry. A joining
   * one cannot, and should be listed by name while its first snapshot arrives.
   */
  #awaited: 'entry' | 'term' | undefined

  /** `revision` is the store's. A restored member has data, and may meet members of the cluster that it succeeds. */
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
    // The driver reports a failed write.
    if (isAwaited) written.then(this.onStored, () => undefined)
  }

  /** The awaited write, or a leader's snapshot, is durable. */
  readonly onStored = (): void => {
    this.#awaited = undefined
    this.#resolve()
  }
}
