// The pause between two automatic hand-overs. The cluster has one, which travels with the beats.
//
// It doubles with each hand-over, and starts afresh only after the longest pause without any. A new leader restarts
// every lease, so however links flap, there comes a time in which all leases below that length can end.

import type { Beat } from '../../env/index.js'

/** In election timeouts. */
export const FIRST_REST = 10
export const LONGEST_REST = 7200

type Told = Pick<Beat, 'movedTerm' | 'restMs' | 'restedMs'>

export class Rest {
  readonly #electionMs: number
  #movedTerm = 0
  #restMs = 0
  #movedMs = -Infinity

  constructor(electionMs: number) {
    this.#electionMs = electionMs
  }

  isOver(nowMs: number): boolean {
    return nowMs - this.#movedMs >= this.#restMs
  }

  /** The leader of `term` hands over. */
  begin(term: number, nowMs: number): void {
    const { restMs } = this.told(nowMs)
    this.#restMs = Math.min(Math.max(2 * restMs, FIRST_REST * this.#electionMs), LONGEST_REST * this.#electionMs)
    this.#movedTerm = term
    this.#movedMs = nowMs
  }

  told(nowMs: number): Told {
    const restedMs = Math.round(nowMs - this.#movedMs)
    if (restedMs > LONGEST_REST * this.#electionMs) return { movedTerm: 0, restMs: 0, restedMs: 0 }
    return { movedTerm: this.#movedTerm, restMs: this.#restMs, restedMs }
  }

  /** Adopts a later hand-over. The same one is never adopted again: the delay of each beat would prolong its rest. */
  learn({ movedTerm, restMs, restedMs }: Told, nowMs: number): void {
    const boundedMs = Math.min(restMs, LONGEST_REST * this.#electionMs)
    if ((movedTerm - this.#movedTerm || boundedMs - this.#restMs) <= 0) return
    this.#movedTerm = movedTerm
    this.#restMs = boundedMs
    this.#movedMs = nowMs - restedMs
  }
}
