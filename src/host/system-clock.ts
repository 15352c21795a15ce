import type { Clock, Timer } from '../env/index.js'

/** Maximum delay of Node.js timers; longer ones would fire at once. */
const DELAY_MAX_MS = 2 ** 31 - 1
/** A periodic timer fires at multiples of the first of these that divides its period. */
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
 * All periodic timers on one timer of Node.js. Waking up costs more than most of their callbacks, so they fire on a
 * common grid: with the default heartbeat, together with Raft's tick.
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
    // If a callback throws, the others follow at once.
    let nextMs = nowMs
    try {
      let earliestMs = Infinity
      for (const periodic of this.#all) {
        if (periodic.dueMs <= nowMs + EARLY_MS) {
          // Counts from now, so that a check after a stall does not follow the last one at once.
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

/** Returns the time until which the event loop sleeps at most; Infinity without a periodic timer. */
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
  // `queueMicrotask` would create an async resource for each call.
  afterCallback: (callback) => void RESOLVED.then(callback),
  // Resolves in the next check phase: timers and the I/O of one poll run in between.
  yieldTurn: () => new Promise((resolve) => setImmediate(resolve)),
}
