// The minimum wait between two automatic leadership transfers. It applies to the whole cluster: members pass it on in
// their link probes. A transfer for priority does not start it, and one for a hanging disk need not wait for it.
//
// A new leader restarts every lease, so frequent transfers over flapping links would keep leases from ever expiring.
// The cooldown therefore doubles with each transfer, and is reset only after `LONGEST_COOLDOWN` without one. Every
// lease shorter than that eventually gets the time to expire.

import type { LinkProbe } from '../../env/index.ts'

/** Lengths of the first and of the longest cooldown, in election timeouts. */
export const FIRST_COOLDOWN = 10
export const LONGEST_COOLDOWN = 7200

type Told = Pick<LinkProbe, 'transferTerm' | 'cooldownMs' | 'sinceTransferMs'>

export class TransferCooldown {
  readonly #electionMs: number
  #transferTerm = 0
  #cooldownMs = 0
  #transferMs = -Infinity

  constructor(electionMs: number) {
    this.#electionMs = electionMs
  }

  isOver(nowMs: number): boolean {
    return nowMs - this.#transferMs >= this.#cooldownMs
  }

  /** Starts the next, doubled cooldown. Called when the leader of `term` begins a transfer. */
  begin(term: number, nowMs: number): void {
    const { cooldownMs } = this.told(nowMs)
    this.#cooldownMs = Math.min(
      Math.max(2 * cooldownMs, FIRST_COOLDOWN * this.#electionMs),
      LONGEST_COOLDOWN * this.#electionMs,
    )
    this.#transferTerm = term
    this.#transferMs = nowMs
  }

  told(nowMs: number): Told {
    const sinceTransferMs = Math.round(nowMs - this.#transferMs)
    if (sinceTransferMs > LONGEST_COOLDOWN * this.#electionMs)
      return { transferTerm: 0, cooldownMs: 0, sinceTransferMs: 0 }
    return { transferTerm: this.#transferTerm, cooldownMs: this.#cooldownMs, sinceTransferMs }
  }

  /**
   * Adopts the cooldown in a link probe if it belongs to a later transfer. That of a known transfer is ignored, because
   * the transit time of each probe would prolong it.
   */
  learn({ transferTerm, cooldownMs, sinceTransferMs }: Told, nowMs: number): void {
    const boundedMs = Math.min(cooldownMs, LONGEST_COOLDOWN * this.#electionMs)
    if ((transferTerm - this.#transferTerm || boundedMs - this.#cooldownMs) <= 0) return
    this.#transferTerm = transferTerm
    this.#cooldownMs = boundedMs
    this.#transferMs = nowMs - sinceTransferMs
  }
}
