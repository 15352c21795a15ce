// Simulated time: a queue of events, and a clock for each simulated process.
//
// `HandClock` spends two iterations of the real event loop on each timer. This queue only drains the promises between
// two events, which is what makes thousands of seeds affordable.

import type { Clock, Timer } from '#src/env/index.js'

interface Event {
  readonly dueMs: number
  run: (() => void) | undefined
}

const START_WALL_MS = Date.UTC(2030, 0, 1)
/** Events at one instant, above which the work is considered endless. */
const EVENTS_AT_ONCE_MAX = 200_000

/** A tick that is requested by a microtask runs when no microtask is left. */
const drained = (): Promise<void> => new Promise((resolve) => process.nextTick(resolve))

export class Timeline {
  nowMs = 0
  /** The next event is the last one. Events of one instant run in the order in which they were added. */
  readonly #events: Event[] = []

  after(delayMs: number, run: () => void): Timer {
    const event: Event = { dueMs: this.nowMs + Math.max(0, delayMs), run }
    const events = this.#events
    let at = events.length
    while (at > 0 && events[at - 1]!.dueMs <= event.dueMs) at--
    events.splice(at, 0, event)
    return { cancel: () => void (event.run = undefined) }
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.after(ms, resolve))
  }

  /** Resolves with true as soon as `holds` does, and with false after `limitMs`. */
  async until(holds: () => boolean, limitMs: number): Promise<boolean> {
    const endMs = this.nowMs + limitMs
    while (!holds()) {
      if (this.nowMs >= endMs) return false
      await this.sleep(100)
    }
    return true
  }

  /**
   * Runs events until `work` has settled.
   * @throws Error after `limitMs`
   */
  async run(work: Promise<void>, limitMs: number): Promise<void> {
    const state = { isOver: false }
    const ended = work.finally(() => (state.isOver = true))
    ended.catch(() => undefined)
    await Promise.resolve()
    await drained()
    for (let atOnce = 0; !state.isOver;) {
      const event = this.#events.pop()
      if (event === undefined || event.dueMs > limitMs) throw new Error('the simulation does not end')
      if (event.run === undefined) continue
      atOnce = event.dueMs === this.nowMs ? atOnce + 1 : 0
      if (atOnce > EVENTS_AT_ONCE_MAX) throw new Error('work that never ends')
      this.nowMs = event.dueMs
      event.run()
      await drained()
    }
    return ended
  }
}

/** Clock of one process, which can hang as under SIGSTOP, or end. */
export class ProcessClock implements Clock {
  /** Number of timers that are set. */
  timers = 0
  readonly #timeline: Timeline
  #state: 'running' | 'hung' | 'ended' = 'running'
  #held: (() => void)[] = []

  constructor(timeline: Timeline) {
    this.#timeline = timeline
  }

  /** Runs `work` now, or after all that was held while the process hung. */
  run(work: () => void): void {
    if (this.#state === 'running' && this.#held.length === 0) work()
    else if (this.#state !== 'ended') this.#held.push(work)
  }

  hang(): void {
    if (this.#state === 'running') this.#state = 'hung'
  }

  resume(): void {
    if (this.#state !== 'hung') return
    this.#state = 'running'
    this.#runHeld()
  }

  #runHeld(): void {
    this.#timeline.after(0, () => {
      if (this.#state !== 'running') return
      const work = this.#held.shift()
      if (this.#held.length > 0) this.#runHeld()
      work?.()
    })
  }

  end(): void {
    this.#state = 'ended'
    this.#held = []
  }

  monotonicMs(): number {
    return this.#timeline.nowMs
  }

  wallMs(): number {
    return START_WALL_MS + this.#timeline.nowMs
  }

  after(delayMs: number, callback: () => void): Timer {
    let isSet = true
    this.timers++
    const cancel = (): void => {
      if (isSet) this.timers--
      isSet = false
      timer.cancel()
    }
    const fire = (): void => {
      if (!isSet) return
      cancel()
      callback()
    }
    const timer = this.#timeline.after(delayMs, () => this.run(fire))
    return { cancel }
  }

  every(periodMs: number, callback: () => void): Timer {
    const fire = (): void => {
      timer = this.after(periodMs, fire)
      callback()
    }
    let timer = this.after(periodMs, fire)
    return { cancel: () => timer.cancel() }
  }

  soon(callback: () => void): void {
    this.#timeline.after(0, () => this.run(callback))
  }

  afterCallback(callback: () => void): void {
    void Promise.resolve().then(callback)
  }

  yieldTurn(): Promise<void> {
    return new Promise((resolve) => this.soon(resolve))
  }
}
