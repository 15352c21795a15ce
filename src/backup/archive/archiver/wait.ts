import { type Clock, sleep } from '../../../env/index.js'

/** Resolves after `delayMs`, or at once when `signal` aborts; never rejects. */
export const pause = (clock: Clock, delayMs: number, signal: AbortSignal): Promise<void> =>
  sleep(clock, delayMs, signal).catch(() => undefined)
