// Decides when a voter of higher priority has run long enough to get the leadership.
//
// Each change of leader restarts all leases, so a preferred member that keeps failing must get it ever more rarely. The
// time that it must have run doubles whenever it loses the leadership or fails to take it. Every member keeps its own
// count, since it sees the changes of leader itself. This wait is apart from the cooldown between transfers, which would
// otherwise delay a transfer from bad links.

import type { MemberId } from '../../base/index.js'
import { FIRST_COOLDOWN, LONGEST_COOLDOWN } from './cooldown.js'

interface Failures {
  readonly count: number
  readonly lastMs: number
}

export class Preference {
  readonly #electionMs: number
  /** Bound: the members that have failed within the longest wait. */
  readonly #failures = new Map<MemberId, Failures>()

  constructor(electionMs: number) {
    this.#electionMs = electionMs
  }

  onFailed(id: MemberId, nowMs: number): void {
    for (const [each, { lastMs }] of this.#failures)
      if (nowMs - lastMs > LONGEST_COOLDOWN * this.#electionMs) this.#failures.delete(each)
    this.#failures.set(id, { count: (this.#failures.get(id)?.count ?? 0) + 1, lastMs: nowMs })
  }

  /** `linkedMs`: time since which the member has been connected without a break. */
  isDue(id: MemberId, linkedMs: number, nowMs: number): boolean {
    const { count = 0, lastMs = -Infinity } = this.#failures.get(id) ?? {}
    const isForgotten = nowMs - lastMs > LONGEST_COOLDOWN * this.#electionMs
    const elections = isForgotten ? FIRST_COOLDOWN : Math.min(FIRST_COOLDOWN * 2 ** count, LONGEST_COOLDOWN)
    return nowMs - Math.max(linkedMs, lastMs) >= elections * this.#electionMs
  }
}
