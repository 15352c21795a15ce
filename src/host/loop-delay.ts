// Measures the delay of this process' event loop: how late a timer of `RESOLUTION_MS` would fire. No such timer runs,
// since it would be most of an idle member's wake-ups. Its samples follow from the time for which each turn was busy.

import { createHistogram, performance } from 'node:perf_hooks'
import type { LoopDelay } from '../env/index.js'
import { nextWakeUpMs } from './system-clock.js'

/** A stall may be measured shorter by up to this time. */
const RESOLUTION_MS = 5
const MICROSECONDS = 1e6

export const loopDelay = (): LoopDelay => new TurnDelay()

class TurnDelay implements LoopDelay {
  /** Samples above zero, in microseconds. */
  readonly #late = createHistogram({ figures: 2 })
  #lateMaxMs = 0
  #lateSumMs = 0
  #punctual = 0
  readonly #timing = performance.nodeTiming
  /** When the timer would fire next. */
  #dueMs = performance.now() + RESOLUTION_MS
  /** End of the last turn, and the loop's total time asleep then. */
  #endMs = performance.now()
  #sleptMs = this.#timing.idleTime
  #isClosed = false

  constructor() {
    setImmediate(this.#onTurn).unref()
  }

  get count(): number {
    return this.#punctual + this.#late.count
  }

  get meanSeconds(): number {
    return this.#lateSumMs / Math.max(this.count, 1) / 1000
  }

  get maxSeconds(): number {
    return this.#lateMaxMs / 1000
  }

  quantileSeconds(share: number): number {
    const lateRank = share * this.count - this.#punctual
    if (lateRank <= 0) return 0
    const percent = Math.min(100, (100 * lateRank) / this.#late.count)
    return Math.min(this.#late.percentile(percent) / MICROSECONDS, this.maxSeconds)
  }

  reset(): void {
    this.#late.reset()
    this.#lateMaxMs = this.#lateSumMs = this.#punctual = 0
  }

  close(): void {
    this.#isClosed = true
  }

  /** An immediate without a reference runs in the next turn, and does not keep the loop from sleeping until then. */
  readonly #onTurn = (): void => {
    if (this.#isClosed) return
    setImmediate(this.#onTurn).unref()
    const nowMs = performance.now()
    const sleptMs = this.#timing.idleTime
    // A process that was stopped or throttled in its sleep seems to have slept on, but its timers are overdue.
    if (nowMs >= this.#dueMs) this.#sample(Math.min(this.#endMs + sleptMs - this.#sleptMs, nextWakeUpMs()), nowMs)
    this.#endMs = nowMs
    this.#sleptMs = sleptMs
  }

  #sample(wokenMs: number, nowMs: number): void {
    const punctual = Math.max(0, Math.ceil((wokenMs - this.#dueMs) / RESOLUTION_MS))
    this.#punctual += punctual
    this.#dueMs += punctual * RESOLUTION_MS
    const lateMs = nowMs - this.#dueMs
    if (lateMs <= 0) return
    this.#late.record(Math.ceil(lateMs * 1000))
    this.#lateSumMs += lateMs
    this.#lateMaxMs = Math.max(this.#lateMaxMs, lateMs)
    this.#dueMs = nowMs + RESOLUTION_MS
  }
}
