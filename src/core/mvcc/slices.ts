// Long work in slices. A step function is a generator that yields wherever it may be interrupted; its runner decides
// how long a slice lasts. It must read a fixed state (a revision), since writes happen between its slices.

import { invariant } from '../../base/index.js'
import type { Clock } from '../../env/index.js'

/** Yields undefined where it may be paused, or a promise to wait for; a rejection is thrown at the `yield`. */
export type Steps<T> = Generator<Promise<unknown> | undefined, T, undefined>

/** Runs `steps` that never wait to the end, without a pause. */
export const finish = <T>(steps: Steps<T>): T => {
  for (;;) {
    const { done, value } = steps.next()
    if (done === true) return value
    invariant(value === undefined, 'steps that run without a pause wait for nothing')
  }
}

/** Waits for `promise` within steps. */
export function* awaitSteps<T>(promise: Promise<T>): Steps<T> {
  let result: T | undefined
  yield promise.then((value) => (result = value))
  return result as T
}

/** Duration of a slice. Steps yield about every 100 us, so a slice ends close to its budget. */
const SLICE_MS = 5
/** Duration of a short task's slice while other tasks wait. */
const CROWDED_SLICE_MS = 0.5
/** A task that has run for this long is a long one. */
const SHORT_TASK_MS = 1
/** First slices of this duration in all are carried into the next turn, which saves small requests a callback. */
const UNNOTICED_MS = 0.25

interface Task<T = unknown> {
  readonly steps: Steps<T>
  done(result: T): void
  fail(error: unknown): void
  /** Rejection of the promise that the steps waited for. */
  failure: { readonly error: unknown } | undefined
  spentMs: number
}

/**
 * Runs sliced work in rotation, one slice per turn of the event loop. Short tasks go first, for up to half of the
 * slice, so that they never wait behind long ones. Callers bound the number of tasks, since each holds a request.
 */
export class SliceRunner {
  readonly #clock: Clock
  readonly #onFailure: (error: unknown) => void
  readonly #short: Task[] = []
  readonly #long: Task[] = []
  #running: Promise<void> | undefined
  /** Waits of the tasks that are out of the rotation. They never reject. */
  readonly #waits = new Set<Promise<void>>()
  /** Time that first slices have taken in this turn. They share one slice; further tasks get one step each. */
  #startsMs = 0

  /** `onFailure` receives errors of later slices, where no caller is left to catch them; the task is dropped. */
  constructor(clock: Clock, onFailure: (error: unknown) => void) {
    this.#clock = clock
    this.#onFailure = onFailure
  }

  get waiting(): number {
    return this.#queued + this.#waits.size
  }

  get #queued(): number {
    return this.#short.length + this.#long.length
  }

  /** Calls `done` before it returns when one slice is enough; errors of the first slice reach the caller. */
  run<T>(steps: Steps<T>, done: (result: T) => void): void {
    this.#start({ steps, done, fail: this.#onFailure, failure: undefined, spentMs: 0 })
  }

  /** Like `run`; errors of any slice reject the promise. */
  runAsync<T>(steps: Steps<T>): Promise<T> {
    return new Promise((done, fail) => this.#start({ steps, done, fail, failure: undefined, spentMs: 0 }))
  }

  /** Like `run`, for one part of long work: it begins at once only if no other task waits. */
  runLong<T>(steps: Steps<T>, done: (result: T) => void): void {
    const task = { steps, done, fail: this.#onFailure, failure: undefined, spentMs: SHORT_TASK_MS }
    if (this.#queued > 0 || this.#startsMs >= SLICE_MS) this.#enqueue(task)
    else this.#start(task)
  }

  /** Resolves when no work is left. */
  async idle(): Promise<void> {
    while (this.#running !== undefined || this.#waits.size > 0) await Promise.all([this.#running, ...this.#waits])
  }

  #start<T>(task: Task<T>): void {
    const tookMs = this.#advance(
      task,
      Math.min(SLICE_MS - this.#startsMs, this.#queued > 0 ? CROWDED_SLICE_MS : SLICE_MS),
    )
    if (this.#startsMs <= UNNOTICED_MS && this.#startsMs + tookMs > UNNOTICED_MS) this.#clock.soon(this.#endTurn)
    this.#startsMs += tookMs
  }

  readonly #endTurn = (): void => {
    this.#startsMs = 0
  }

  /** Runs at least one step, and returns the time taken. */
  #advance(task: Task, budgetMs: number): number {
    const { steps, failure } = task
    const startedMs = this.#clock.monotonicMs()
    task.failure = undefined
    for (let step = failure === undefined ? steps.next() : steps.throw(failure.error); ; step = steps.next()) {
      if (step.done === true) task.done(step.value)
      const tookMs = this.#clock.monotonicMs() - startedMs
      if (step.done === true) return tookMs
      if (step.value === undefined && tookMs < budgetMs) continue
      task.spentMs += tookMs
      if (step.value === undefined) this.#enqueue(task)
      else this.#wait(task, step.value)
      return tookMs
    }
  }

  #wait(task: Task, promise: Promise<unknown>): void {
    const wait = promise
      .catch((error: unknown) => (task.failure = { error }))
      .then(() => {
        this.#waits.delete(wait)
        this.#enqueue(task)
      })
    this.#waits.add(wait)
  }

  #enqueue(task: Task): void {
    const queue = task.spentMs < SHORT_TASK_MS ? this.#short : this.#long
    queue.push(task)
    this.#running ??= this.#drain()
  }

  async #drain(): Promise<void> {
    while (this.#queued > 0) {
      await this.#clock.yieldTurn()
      let spentMs = 0
      for (let left = this.#short.length; left > 0 && spentMs < SLICE_MS / 2; left--)
        spentMs += this.#resume(this.#short.shift()!, CROWDED_SLICE_MS)
      // One long task runs in any case.
      for (let left = this.#long.length; left > 0; left--) {
        spentMs += this.#resume(this.#long.shift()!, SLICE_MS - spentMs)
        if (spentMs >= SLICE_MS) break
      }
    }
    this.#running = undefined
  }

  #resume(task: Task, budgetMs: number): number {
    try {
      return this.#advance(task, budgetMs)
    } catch (error) {
      task.fail(error)
      return 0
    }
  }
}

/** Longest run that is sorted at once: about 2 ms. */
const RUN_LENGTH = 4096
const YIELD_EVERY = 1024

/** Sorts the positions in `order` by `compare`, which never returns 0: short runs first, then merges that pause. */
export function* sortSteps(order: Uint32Array, compare: (a: number, b: number) => number): Steps<Uint32Array> {
  for (let lo = 0; lo < order.length; lo += RUN_LENGTH) {
    order.subarray(lo, lo + RUN_LENGTH).sort(compare)
    yield
  }
  let source: Uint32Array = order
  let target: Uint32Array = new Uint32Array(source.length > RUN_LENGTH ? source.length : 0)
  for (let width = RUN_LENGTH; width < source.length; width *= 2) {
    for (let lo = 0; lo < source.length; lo += 2 * width) yield* mergeSteps(source, target, lo, width, compare)
    const swap = source
    source = target
    target = swap
  }
  return source
}

/** Merges source[lo, lo+width) with source[lo+width, lo+2*width) into the same positions of `target`. */
function* mergeSteps(
  source: Uint32Array,
  target: Uint32Array,
  lo: number,
  width: number,
  compare: (a: number, b: number) => number,
): Steps<void> {
  const mid = Math.min(lo + width, source.length)
  const hi = Math.min(lo + 2 * width, source.length)
  let left = lo
  let right = mid
  for (let at = lo; at < hi; at++) {
    const takeLeft = left < mid && (right >= hi || compare(source[left]!, source[right]!) < 0)
    target[at] = takeLeft ? source[left++]! : source[right++]!
    if (at % YIELD_EVERY === 0) yield
  }
}
