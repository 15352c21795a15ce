import { setMaxListeners } from 'node:events'
import type { Clock } from '../../env/index.ts'

/**
 * Removes the limit of ten listeners, above which Node.js warns of leaks: many calls may share a signal. `fetch` does
 * the same.
 */
export const withoutListenerLimit = <T extends AbortSignal | undefined>(signal: T): T => {
  if (signal !== undefined) setMaxListeners(0, signal)
  return signal
}

/**
 * Callbacks of `onAbort`, by signal. They share one listener, because adding or removing a listener scans all others.
 */
const callbacksOf = new WeakMap<AbortSignal, Callbacks>()

class Callbacks extends Set<() => void> {
  readonly run = (): void => this.forEach((callback) => callback())
}

/**
 * Calls `listener` once, with the reason of the first of the signals to abort; at once if one already has. Returns a
 * function that removes the listener from all signals.
 */
export const onAbort = (
  given: readonly (AbortSignal | undefined)[],
  listener: (reason: unknown) => void,
): (() => void) => {
  const signals = given.filter((signal) => signal !== undefined)
  const stop = (): void => {
    for (const signal of signals) {
      const callbacks = callbacksOf.get(signal)
      if (callbacks?.delete(callback) && callbacks.size === 0) signal.removeEventListener('abort', callbacks.run)
    }
  }
  const callback = (): void => {
    stop()
    listener(signals.find(({ aborted }) => aborted)?.reason)
  }
  for (const signal of signals) {
    const callbacks = callbacksOf.get(signal) ?? new Callbacks()
    if (callbacks.size === 0) signal.addEventListener('abort', callbacks.run)
    callbacksOf.set(signal, callbacks.add(callback))
  }
  if (signals.some(({ aborted }) => aborted)) callback()
  return stop
}

/** Runs `run` with a signal that aborts when any of `signals` does. `AbortSignal.any` leaks on long-lived signals. */
export const withCombinedSignal = async <T>(
  signals: readonly (AbortSignal | undefined)[],
  run: (signal: AbortSignal) => Promise<T>,
): Promise<T> => {
  const over = new AbortController()
  const stop = onAbort(signals, (reason) => over.abort(reason))
  try {
    return await run(over.signal)
  } finally {
    stop()
  }
}

/**
 * Tells whether a timeout counts as none. Timers of Node.js end after 24 days, and grpc-js throws an uncaught error for
 * a deadline that is too far away.
 */
export const isEndless = (timeoutMs: number): boolean => timeoutMs >= 2 ** 31

export interface PauseEnvironment {
  readonly clock: Pick<Clock, 'after'>
  /** Keeps the process alive until the returned function is called. */
  readonly stayAwake: () => () => void
}

/** Resolves after `ms`, or early when a signal aborts. Keeps the process alive. */
export const pause = async (
  { clock, stayAwake }: PauseEnvironment,
  ms: number,
  ...signals: readonly (AbortSignal | undefined)[]
): Promise<void> => {
  const sleep = stayAwake()
  let resume!: () => void
  const resumed = new Promise<void>((resolve) => (resume = resolve))
  const [timer, stop] = [clock.after(ms, resume), onAbort(signals, () => resume())]
  await resumed
  timer.cancel()
  stop()
  sleep()
}
