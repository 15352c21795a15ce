// The source of time: only the I/O shell reads a clock or sets a timer itself.

export interface Timer {
  /** Idempotent; the callback does not run afterwards. */
  cancel(): void
}

export interface Clock {
  /** Milliseconds since an arbitrary start, never decreasing, with fractions. */
  monotonicMs(): number
  /** Time by which an embedding program has advanced `monotonicMs` on purpose. It must not be mistaken for a stall. */
  skippedMs?(): number
  /**
   * Reports whether, since the last call, the thread has waited for a core and for nothing else. False if the system
   * does not tell. Each call is a system call.
   */
  wasOnlyPreempted?(): boolean
  /** Milliseconds since 1970-01-01 UTC; may jump. */
  wallMs(): number
  /** Runs `callback` once after `delayMs`, in 0..2^31-1. The timer does not keep the process alive. */
  after(delayMs: number, callback: () => void): Timer
  /**
   * Runs `callback` periodically. A run may shift by up to 100 ms, so that timers share their wake-ups. Runs that are
   * missed while the process is paused are dropped.
   */
  every(periodMs: number, callback: () => void): Timer
  /** Runs after the I/O events of this turn, when everything that arrived in the turn has been read. */
  soon(callback: () => void): void
  /** Runs `callback` like a microtask: after the current callback, in order with promises, before any other event. */
  afterCallback(callback: () => void): void
  /** Resolves in a later turn, after pending I/O and timers: long loops yield with it. */
  yieldTurn(): Promise<void>
}
