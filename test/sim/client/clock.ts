// Simulated time: a queue of events, and a clock for each simulated process.
//
// `HandClock` spends two iterations of the real event loop on each timer. This queue runs many events in one,
// each in an immediate of its own: Node.js drains promises and ticks between them.

import type { Clock, Timer } from '#src/env/index.ts'

interface Event {
  readonly dueMs: number
  readonly owner: ProcessClock | undefined
  run: (() => void) | undefined
}

const START_WALL_MS = Date.UTC(2030, 0, 1)
/** Events at one instant, above which the work is considered endless. */
const EVENTS_AT_ONCE_MAX = 200_000

/** Events in one iteration of the real event loop. */
const EVENTS_PER_ITERATION = 256

export class Timeline {
  nowMs = 0
  /** The process whose code runs in the current event. */
  running: ProcessClock | undefined
  /** The next event is the last one. Events of one instant run in the order in which they were added. */
  #events: Event[] = []

  after(delayMs: number, run: () => void, owner?: ProcessClock): Timer {
    const event: Event = { dueMs: this.nowMs + Math.max(0, delayMs), owner, run }
    const events = this.#events
    let at = 0
    for (let end = events.length; at < end;) {
      const middle = (at + end) >> 1
      if (events[middle]!.dueMs > event.dueMs) at = middle + 1
      else end = middle
    }
    events.splice(at, 0, event)
    return { cancel: () => void (event.run = undefined) }
  }

  dropEventsOf(owner: ProcessClock): void {
    this.#events = this.#events.filter((event) => event.owner !== owner)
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
    const state: { isOver: boolean; failure?: Error } = { isOver: false }
    const ended = work.finally(() => (state.isOver = true))
    ended.catch(() => undefined)
    let atOnce = 0
    const step = (): void => {
      if (state.isOver) return
      try {
        let event = this.#events.pop()
        while (event !== undefined && event.run === undefined) event = this.#events.pop()
        if (event === undefined || event.dueMs > limitMs) throw new Error('the simulation does not end')
        atOnce = event.dueMs === this.nowMs ? atOnce + 1 : 0
        if (atOnce > EVENTS_AT_ONCE_MAX) throw new Error('work that never ends')
        this.nowMs = Math.max(this.nowMs, event.dueMs)
        this.running = undefined
        event.run!()
      } catch (error) {
        state.isOver = true
        state.failure = error as Error
      }
    }
    while (!state.isOver) {
      for (let i = 0; i < EVENTS_PER_ITERATION; i++) setImmediate(step)
      await new Promise((resolve) => setImmediate(resolve))
    }
    return state.failure === undefined ? ended : Promise.reject(state.failure)
  }
}

/** Clock of one process, which can hang as under SIGSTOP, or end. */
export class ProcessClock implements Clock {
  /** Number of timers that are set. */
  timers = 0
  /** Error of the wall clock. */
  skewMs = 0
  /** Monotonic time at the start of the timeline. */
  uptimeMs = 0
  /** Time that each look at the clock takes, so that long work ends its slices. */
  lookMs = 0
  /** Receives what the process does not catch. Without it that ends the simulation. */
  onUncaught: ((error: unknown) => void) | undefined
  readonly #timeline: Timeline
  #state: 'running' | 'hung' | 'ended' = 'running'
  #held: (() => void)[] = []

  constructor(timeline: Timeline) {
    this.#timeline = timeline
  }

  get isEnded(): boolean {
    return this.#state === 'ended'
  }

  /** Runs `work` now, or after all that was held while the process hung. */
  run(work: () => void): void {
    if (this.#state === 'running' && this.#held.length === 0) this.#execute(work)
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
      if (work !== undefined) this.#execute(work)
    })
  }

  #execute(work: () => void): void {
    this.#timeline.running = this
    try {
      work()
    } catch (error) {
      if (this.onUncaught === undefined) throw error
      this.onUncaught(error)
    }
  }

  end(): void {
    this.#state = 'ended'
    this.#held = []
    // Its timers would keep the process in memory, with its disks, until they are due.
    this.#timeline.dropEventsOf(this)
  }

  monotonicMs(): number {
    return this.uptimeMs + (this.#timeline.nowMs += this.lookMs)
  }

  wallMs(): number {
    return Math.floor(START_WALL_MS + this.skewMs + this.#timeline.nowMs)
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
    const timer = this.#timeline.after(delayMs, () => this.run(fire), this)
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
