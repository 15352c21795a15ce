import type { Clock, Timer } from '../env/index.ts'

/** Maximum delay of Node.js timers; longer ones would fire at once. */
const DELAY_MAX_MS = 2 ** 31 - 1
/** Grids that align periodic timers. A timer fires at multiples of the largest grid that divides its period. */
const GRIDS_MS = [100, 50, 10, 1]
/** Node.js counts whole milliseconds, so its timers may fire this much before their time. */
const EARLY_MS = 1
const RESOLVED = Promise.resolve()

class SystemTimer implements Timer {
  readonly #handle: NodeJS.Timeout

  constructor(delayMs: number, callback: () => void) {
    // A time that has passed gives a negative delay, of which Node.js would warn.
    this.#handle = setTimeout(callback, delayMs > 0 ? Math.min(delayMs, DELAY_MAX_MS) : 0).unref()
  }

  cancel(): void {
    clearTimeout(this.#handle)
  }
}

interface Periodic {
  readonly periodMs: number
  readonly gridMs: number
  readonly callback: () => void
  dueMs: number
}

/**
 * Runs all periodic timers on one timer of Node.js. Waking up the process costs more than most callbacks, so the timers
 * are aligned to fire together. With the default heartbeat interval, they fire with Raft's tick.
 */
class PeriodicTimers {
  readonly #all = new Set<Periodic>()
  #timer: Timer | undefined
  #dueMs = Infinity

  get dueMs(): number {
    return this.#dueMs
  }

  add(periodMs: number, callback: () => void): Timer {
    const gridMs = GRIDS_MS.find((ms) => periodMs % ms === 0) ?? 1
    const dueMs = Math.ceil((performance.now() + periodMs) / gridMs) * gridMs
    const periodic = { periodMs, gridMs, callback, dueMs }
    this.#all.add(periodic)
    this.#wakeAt(dueMs)
    return {
      cancel: () => {
        this.#all.delete(periodic)
        if (this.#all.size === 0) this.#disarm()
      },
    }
  }

  #wakeAt(dueMs: number): void {
    if (dueMs >= this.#dueMs) return
    this.#timer?.cancel()
    this.#dueMs = dueMs
    this.#timer = new SystemTimer(Math.ceil(dueMs - performance.now()), this.#fire)
  }

  #disarm(): void {
    this.#timer?.cancel()
    this.#dueMs = Infinity
  }

  readonly #fire = (): void => {
    this.#dueMs = Infinity
    const nowMs = performance.now()
    // If a callback throws, `nextMs` keeps this value, so the remaining callbacks run without delay.
    let nextMs = nowMs
    try {
      let earliestMs = Infinity
      for (const periodic of this.#all) {
        if (periodic.dueMs <= nowMs + EARLY_MS) {
          // Count the period from now, not from the due time. After a stall, the timer would otherwise fire twice in a
          // row.
          periodic.dueMs = Math.round((nowMs + periodic.periodMs) / periodic.gridMs) * periodic.gridMs
          periodic.callback()
        }
        if (periodic.dueMs < earliestMs) earliestMs = periodic.dueMs
      }
      nextMs = earliestMs
    } finally {
      if (this.#all.size > 0) this.#wakeAt(nextMs)
    }
  }
}

const periodicTimers = new PeriodicTimers()

/** Returns the time at which the next periodic timer wakes the event loop; Infinity if there is none. */
export const nextWakeUpMs = (): number => periodicTimers.dueMs

/** The machine's clock. Its timers never keep the process alive: listeners and open files do. */
export const systemClock: Clock = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  after: (delayMs, callback) => new SystemTimer(delayMs, callback),
  every: (periodMs, callback) => periodicTimers.add(periodMs, callback),
  soon: (callback) => {
    setImmediate(callback)
  },
  // A resolved promise is cheaper than `queueMicrotask`, which creates an async resource for each call.
  afterCallback: (callback) => void RESOLVED.then(callback),
  // Resolves in the next check phase: timers and the I/O of one poll run in between.
  yieldTurn: () => new Promise((resolve) => setImmediate(resolve)),
}
