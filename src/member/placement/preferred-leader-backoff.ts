// Decides when a voter of higher priority has run long enough to get the leadership.
//
// Each change of leader restarts all leases, so a preferred member that keeps failing must lead less and less often.
// Its required uptime doubles whenever it loses the leadership or fails to take it. Every member counts these failures
// itself, since all see the changes of leader. The wait is separate from cooldown.ts, so that a transfer for priority
// never delays one for bad links.

import type { MemberId } from '../../base/index.ts'
import { FIRST_COOLDOWN, LONGEST_COOLDOWN } from './cooldown.ts'

interface Failures {
  readonly count: number
  readonly lastMs: number
}

export class PreferredLeaderBackoff {
  readonly #electionMs: number
  /** Failures by member. Entries older than `LONGEST_COOLDOWN` are removed, which bounds the map. */
  readonly #failures = new Map<MemberId, Failures>()

  constructor(electionMs: number) {
    this.#electionMs = electionMs
  }

  onFailed(id: MemberId, nowMs: number): void {
    for (const [each, { lastMs }] of this.#failures)
      if (nowMs - lastMs > LONGEST_COOLDOWN * this.#electionMs) this.#failures.delete(each)
    this.#failures.set(id, { count: (this.#failures.get(id)?.count ?? 0) + 1, lastMs: nowMs })
  }

  /** Reports whether `id` has been up long enough to lead. `linkedMs` is the time since which it has been connected. */
  isDue(id: MemberId, linkedMs: number, nowMs: number): boolean {
    const { count = 0, lastMs = -Infinity } = this.#failures.get(id) ?? {}
    const isForgotten = nowMs - lastMs > LONGEST_COOLDOWN * this.#electionMs
    const elections = isForgotten ? FIRST_COOLDOWN : Math.min(FIRST_COOLDOWN * 2 ** count, LONGEST_COOLDOWN)
    return nowMs - Math.max(linkedMs, lastMs) >= elections * this.#electionMs
  }
}
