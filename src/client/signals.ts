import { setMaxListeners } from 'node:events'
import type { Clock } from '../env/index.js'

/**
 * Removes the limit of ten listeners, above which Node.js warns of leaks: many calls may share a signal. `fetch` does
 * the same.
 */
export const shared = <T extends AbortSignal | undefined>(signal: T): T => {
  if (signal !== undefined) setMaxListeners(0, signal)
  return signal
}

/**
 * Runs `run` with a signal that aborts with the first of `signals`. Unlike `AbortSignal.any`, it leaves nothing at
 * signals that outlive the call.
 */
export const untilFirstOf = async <T>(
  signals: readonly AbortSignal[],
  run: (signal: AbortSignal) => Promise<T>,
): Promise<T> => {
  const over = new AbortController()
  const stop = (): void => over.abort(signals.find(({ aborted }) => aborted)?.reason)
  for (const signal of signals) shared(signal).addEventListener('abort', stop)
  if (signals.some(({ aborted }) => aborted)) stop()
  try {
    return await run(over.signal)
  } finally {
    for (const signal of signals) signal.removeEventListener('abort', stop)
  }
}

export interface Waiting {
  readonly clock: Pick<Clock, 'after'>
  /** Keeps the process alive until the returned function is called. */
  readonly stayAwake: () => () => void
}

/** Resolves after `ms`, or early when a signal aborts. Keeps the process alive. */
export const pause = async (
  { clock, stayAwake }: Waiting,
  ms: number,
  ...given: readonly (AbortSignal | undefined)[]
): Promise<void> => {
  const sleep = stayAwake()
  const signals = given.filter((signal) => signal !== undefined)
  await new Promise<void>((resolve) => {
    const over = (): void => {
      timer.cancel()
      for (const each of signals) each.removeEventListener('abort', over)
      resolve()
    }
    const timer = clock.after(ms, over)
    for (const each of signals) each.addEventListener('abort', over)
    if (signals.some(({ aborted }) => aborted)) over()
  })
  sleep()
}
