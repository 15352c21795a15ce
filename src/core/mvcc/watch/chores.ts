// Runs the hub's work that grows with the number of watchers or events, within a budget for each turn.

import { RingQueue } from '../../../base/index.js'

/**
 * Yields the cost of each piece of work in units, or a promise to wait for. One unit takes about 1.5 us: reading one
 * change, or sending one response.
 */
export type Chore<T = void> = Generator<number | Promise<void>, T, undefined>

/** Cost of collecting one event for one watcher, or of looking at a watcher. */
export const UNITS_PER_EVENT = 0.1
export const UNITS_PER_BYTE = 1 / 8192

export class Chores {
  readonly #allowance: number
  readonly #onWork: () => void
  readonly #ready = new RingQueue<Chore>(16)
  #left: number
  #failure: { readonly error: unknown } | undefined

  /** `allowance` is the work that may be done at once between two calls of `run`. */
  constructor(allowance: number, onWork: () => void) {
    this.#allowance = allowance
    this.#onWork = onWork
    this.#left = allowance
  }

  /** Units that may still be spent in this turn. */
  get left(): number {
    return this.#left
  }

  get hasWork(): boolean {
    return this.#ready.length > 0
  }

  /** Counts work that was done outside a chore. */
  spend(units: number): void {
    this.#left -= units
    // Asking early for the `run` that renews the allowance leaves at least half of it to every turn.
    if (this.#left < this.#allowance / 2) this.#onWork()
  }

  /** Runs `chore` as far as the allowance reaches, and the rest in later turns. */
  start(chore: Chore): void {
    this.#advance(chore)
    this.spend(0)
  }

  /** Runs `chore` in later turns. */
  queue(chore: Chore): void {
    this.#ready.push(chore)
    this.#onWork()
  }

  /**
   * Continues the chores in rotation, and renews the allowance.
   * @throws the rejection of an awaited promise.
   */
  run(budget: number): void {
    if (this.#failure !== undefined) throw this.#failure.error
    this.#left = budget
    while (this.#left > 0 && this.#ready.length > 0) this.#advance(this.#ready.shift()!)
    this.#left = this.#allowance
  }

  /** Calls `resume` and asks for a turn when `promise` resolves. */
  after(promise: Promise<void>, resume: () => void): void {
    void promise.then(resume, (error: unknown) => (this.#failure = { error })).then(this.#onWork)
  }

  #advance(chore: Chore): void {
    while (this.#left > 0) {
      const { done, value } = chore.next()
      if (done === true) return
      if (typeof value !== 'number') return this.after(value, () => this.#ready.push(chore))
      this.#left -= value
    }
    this.#ready.push(chore)
  }
}
