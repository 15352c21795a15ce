// Turns for a hub, which run without waiting for promises. Time passes only with the steps of its work.

import { REQUEST_BUDGET_MS, schedulerOf } from '#src/env/index.ts'
import { HandClock } from '#support/env.ts'

export class HubTurns extends HandClock {
  readonly scheduler = schedulerOf(this)
  /** Number of times that the scheduler has asked for a turn. */
  asked = 0
  readonly #due: (() => void)[] = []

  /** Between two turns, calls of the hub have time for about `callSteps` steps. */
  constructor(callSteps = Infinity) {
    super()
    this.lookMs = REQUEST_BUDGET_MS / callSteps
  }

  override soon(callback: () => void): void {
    this.asked++
    this.#due.push(callback)
  }

  /** Runs a turn in which requests have time for about `steps` steps. True while more work is ready. */
  run(steps: number): boolean {
    const { lookMs } = this
    this.lookMs = REQUEST_BUDGET_MS / steps
    for (const callback of this.#due.splice(0)) callback()
    this.lookMs = lookMs
    return this.#due.length > 0
  }
}
