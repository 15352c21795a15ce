// Helpers for `Steps`: generators that yield wherever a long task may pause (env/scheduler.ts). Writes happen during
// the pauses, so such a task must read at a fixed revision.

import { invariant } from '../../base/index.ts'
import type { Steps } from '../../env/index.ts'

export type { Steps }

/** Runs `steps` to completion synchronously. They must not yield a promise. */
export const runStepsToEnd = <T>(steps: Steps<T>): T => {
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
