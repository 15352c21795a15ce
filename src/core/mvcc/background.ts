// Runs background work with a share of the event loop's time. A fixed slice per turn would give it less and less as
// writers and readers make the turns longer, just when it has the most to do.

import type { Clock } from '../../env/index.js'
import type { Steps } from './slices.js'

/** Length of a slice relative to the rest of its turn: a quarter of the loop, and half of it for urgent work. */
const SHARE = 1 / 3
const URGENT_SHARE = 1
const SLICE_MS_MAX = 20

/** Gives one slice per turn to its tasks, in rotation. A slice has at least one step, of about a millisecond. */
export class BackgroundRunner {
  readonly #clock: Clock
  readonly #isUrgent: () => boolean
  readonly #tasks = new Set<Promise<unknown>>()
  /** The last slice that was asked for. */
  #lastSlice: Promise<unknown> = Promise.resolve()

  constructor(clock: Clock, isUrgent: () => boolean) {
    this.#clock = clock
    this.#isUrgent = isUrgent
  }

  /** Runs the first step before it returns. */
  run<T>(steps: Steps<T>): Promise<T> {
    const task = this.#run(steps)
    const forget = (): boolean => this.#tasks.delete(task)
    this.#tasks.add(task)
    task.then(forget, forget)
    return task
  }

  /** Resolves when the tasks started so far have ended. */
  async idle(): Promise<void> {
    await Promise.allSettled(this.#tasks)
  }

  async #run<T>(steps: Steps<T>): Promise<T> {
    let step = steps.next()
    while (step.done !== true) {
      const failure = step.value === undefined ? undefined : await failureOf(step.value)
      const endMs = await this.#nextSlice()
      step = failure === undefined ? steps.next() : steps.throw(failure.error)
      while (step.done !== true && step.value === undefined && this.#clock.monotonicMs() < endMs) step = steps.next()
    }
    return step.value
  }

  /** Resolves in a turn in which no other task has a slice, with the time at which the slice ends. */
  #nextSlice(): Promise<number> {
    const slice = this.#lastSlice.then(async () => {
      const yieldedMs = this.#clock.monotonicMs()
      await this.#clock.yieldTurn()
      const nowMs = this.#clock.monotonicMs()
      return nowMs + Math.min(SLICE_MS_MAX, (nowMs - yieldedMs) * (this.#isUrgent() ? URGENT_SHARE : SHARE))
    })
    this.#lastSlice = slice
    return slice
  }
}

const failureOf = (promise: Promise<unknown>): Promise<{ readonly error: unknown } | undefined> =>
  promise.then(
    () => undefined,
    (error: unknown) => ({ error }),
  )
