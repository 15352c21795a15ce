// The source of time: only the I/O shell reads a clock or sets a timer itself.

export interface Timer {
  /** Idempotent; the callback does not run afterwards. */
  cancel(): void
}

export interface Clock {
  /** Milliseconds since an arbitrary start, never decreasing, with fractions. */
  monotonicMs(): number
  /** The part of `monotonicMs` that a program has skipped on purpose, which is not a stall of its process. */
  skippedMs?(): number
  /** Milliseconds since 1970-01-01 UTC; may jump. */
  wallMs(): number
  /** `delayMs` in 0..2^31-1; the timer does not keep the process alive. */
  after(delayMs: number, callback: () => void): Timer
  /** A call may be moved by up to 100 ms, so that timers share their wake-ups. Calls missed in a pause are dropped. */
  every(periodMs: number, callback: () => void): Timer
  /** Runs after the I/O events of this turn, when everything that arrived in the turn has been read. */
  soon(callback: () => void): void
  /** Runs when the current callback has ended, in order with the promises that it settles, before any other event. */
  afterCallback(callback: () => void): void
  /** Resolves in a later turn, after pending I/O and timers: long loops yield with it. */
  yieldTurn(): Promise<void>
}
