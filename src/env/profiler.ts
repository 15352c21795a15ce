// The profiler of the process, for `--enable-pprof`.

/** `cpu`: where the main thread spends its time. `heap`: objects that were allocated meanwhile and still live. */
export type ProfileKind = 'cpu' | 'heap'

export interface Profiler {
  /**
   * Estimates the longest time for which such a profile would block the thread now. That pause grows with the heap: a
   * CPU profile has it in `start`, a heap profile in `stop`. The estimate itself blocks briefly.
   */
  estimatePauseMs(kind: ProfileKind): number
  start(kind: ProfileKind): ProfileRecording
}

export interface ProfileRecording {
  /** Blocks until the samples are collected. Resolves with the profile in pprof's format, compressed. */
  stop(): Promise<Uint8Array>
  /**
   * Releases the profiler, whether or not `stop` was called. It collects no samples, and so avoids the pause of `stop`.
   */
  close(): void
}
