// Measures the event loop's delay: how late a timer with a period of `RESOLUTION_MS` would fire. A real timer would
// cause most of an idle member's wake-ups, so this one is simulated from the time for which each turn was busy.

import { createHistogram, performance } from 'node:perf_hooks'
import type { LoopDelay } from '../env/index.ts'
import { nextWakeUpMs } from './system-clock.ts'

/** Period of the simulated timer. A stall of the event loop may be underestimated by up to this time. */
const RESOLUTION_MS = 5
const MICROSECONDS = 1e6

export const loopDelay = (): LoopDelay => new TurnDelay()

class TurnDelay implements LoopDelay {
  /** Histogram of the delays above zero, in microseconds. `#punctual` counts the others. */
  readonly #late = createHistogram({ figures: 2 })
  #lateMaxMs = 0
  #lateSumMs = 0
  #punctual = 0
  readonly #timing = performance.nodeTiming
  /** Time at which the simulated timer is due next. */
  #dueMs = performance.now() + RESOLUTION_MS
  /** Time at which the last turn ended. `#sleptMs` is the event loop's total idle time at that moment. */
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

  /**
   * Runs once in each turn. Its `setImmediate` is unreferenced, so that the event loop can still sleep between turns.
   */
  readonly #onTurn = (): void => {
    if (this.#isClosed) return
    setImmediate(this.#onTurn).unref()
    const nowMs = performance.now()
    const sleptMs = this.#timing.idleTime
    // If the process is stopped or throttled while it sleeps, Node.js counts that as idle time. To report it as a
    // delay, take the sleep to have ended when the next periodic timer was due, at the latest.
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
