// System clock that a test can advance, so that leases expire and elections start without waiting.

import type { Clock, Timer } from '../../env/index.ts'

/** `advance` begins with up to `STEPS` small steps, of half a heartbeat interval each. That covers a slow election. */
const STEP_MS = 50
const STEPS = 200
/** Event-loop turns per step: enough for a message, its response, and the effects of the response. */
const STEP_TURNS = 4

interface MovedTimer {
  dueMs: number
  readonly fire: () => void
  /** The timer on the real clock. It is rescheduled whenever `advance` moves the time. */
  real: Timer
}

export class AdvanceableClock implements Clock {
  readonly #clock: Clock
  readonly #timers = new Set<MovedTimer>()
  #aheadMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /**
   * Advances the clock, and resolves when everything due by then has started. The first seconds pass in small steps,
   * with time for messages in between. After one large jump, all members would time out together and elect no leader.
   * @throws RangeError unless `ms` is finite and not negative
   */
  async advance(ms: number, afterStep?: () => Promise<void>): Promise<void> {
    if (!(ms >= 0 && ms < Infinity)) throw new RangeError('the clock can only advance by 0 or more milliseconds')
    let leftMs = ms
    for (let step = 0; step < STEPS && leftMs > 0; step++) {
      const stepMs = Math.min(STEP_MS, leftMs)
      this.#jump(stepMs)
      leftMs -= stepMs
      for (let turn = 0; turn < STEP_TURNS; turn++) await this.#clock.yieldTurn()
      await afterStep?.()
    }
    this.#jump(leftMs)
    await this.#clock.yieldTurn()
  }

  #jump(ms: number): void {
    this.#aheadMs += ms
    const nowMs = this.monotonicMs()
    for (const timer of [...this.#timers].sort((a, b) => a.dueMs - b.dueMs)) {
      // An earlier timer may have cancelled this one.
      if (!this.#timers.has(timer)) continue
      if (timer.dueMs <= nowMs) timer.fire()
      else {
        timer.real.cancel()
        timer.real = this.#clock.after(timer.dueMs - nowMs, timer.fire)
      }
    }
  }

  monotonicMs(): number {
    return this.#clock.monotonicMs() + this.#aheadMs
  }

  skippedMs(): number {
    return this.#aheadMs
  }

  wallMs(): number {
    return this.#clock.wallMs() + this.#aheadMs
  }

  after(delayMs: number, callback: () => void): Timer {
    const fire = (): void => {
      this.#cancel(timer)
      callback()
    }
    const timer: MovedTimer = { dueMs: this.monotonicMs() + delayMs, fire, real: this.#clock.after(delayMs, fire) }
    this.#timers.add(timer)
    return { cancel: () => this.#cancel(timer) }
  }

  every(periodMs: number, callback: () => void): Timer {
    const tick = (): void => {
      timer.dueMs = this.monotonicMs() + periodMs
      callback()
    }
    const fire = (): void => {
      timer.real.cancel()
      timer.real = this.#clock.every(periodMs, tick)
      tick()
    }
    const timer: MovedTimer = { dueMs: this.monotonicMs() + periodMs, fire, real: this.#clock.every(periodMs, tick) }
    this.#timers.add(timer)
    return { cancel: () => this.#cancel(timer) }
  }

  #cancel(timer: MovedTimer): void {
    timer.real.cancel()
    this.#timers.delete(timer)
  }

  soon(callback: () => void): void {
    this.#clock.soon(callback)
  }

  afterCallback(callback: () => void): void {
    this.#clock.afterCallback(callback)
  }

  yieldTurn(): Promise<void> {
    return this.#clock.yieldTurn()
  }
}
