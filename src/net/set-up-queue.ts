// Spreads the set-up of connections over turns. A TLS handshake takes about a millisecond, so a crowd that connects at
// once would otherwise stop heartbeats for seconds.

import { CONNECT_MS, type Clock, type TaskQueue, schedulerOf } from '../env/index.js'

export class SetUpQueue {
  readonly #clock: Clock
  readonly #tasks: TaskQueue
  /** Oldest first; at most one for each open connection. */
  readonly #steps = new Set<() => void>()
  #isDue = false

  constructor(clock: Clock) {
    this.#clock = clock
    this.#tasks = schedulerOf(clock).queue('request')
  }

  add(step: () => void): void {
    this.#steps.add(step)
    if (!this.#isDue) this.#schedule()
  }

  delete(step: () => void): void {
    this.#steps.delete(step)
  }

  #schedule(): void {
    this.#isDue = true
    this.#tasks.soon(() => process.nextTick(() => this.#runUntil(this.#clock.monotonicMs() + CONNECT_MS)))
  }

  #runUntil(endMs: number): void {
    const [step] = this.#steps
    this.#isDue = step !== undefined
    if (step === undefined) return
    this.#steps.delete(step)
    step()
    // Node.js does the work of a handshake in the next tick, where the scheduler cannot count it.
    process.nextTick(() => (this.#clock.monotonicMs() < endMs ? this.#runUntil(endMs) : this.#schedule()))
  }
}
