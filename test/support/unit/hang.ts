// Shared by unit tests and tests of processes. It is not in base.ts, whose poisoning of memory would slow benchmarks.

/** Limit that only ends a hang: no machine is so slow that a step of a test takes this long. */
export const HANG_MS = 120_000
