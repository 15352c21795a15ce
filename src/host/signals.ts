// Handles stop signals, and ends the process.

import type { Logger } from '../env/index.js'

/** The parts of `process` needed here, so that tests can replace them. */
export interface ProcessControl {
  readonly pid: number
  on(signal: NodeJS.Signals, listener: () => void): unknown
  removeListener(signal: NodeJS.Signals, listener: () => void): unknown
  kill(pid: number, signal: NodeJS.Signals): unknown
  exit(code: number): void
}

const NAMES = { SIGINT: 'interrupt', SIGTERM: 'terminated' } as const
type StopSignal = keyof typeof NAMES

/**
 * Makes SIGINT and SIGTERM run `shutdown` once; signals during it are ignored. Then the signal is raised again with its
 * default effect, so that the parent sees it; as process 1, where that has no effect, the exit code is 0. Returns a
 * function that undoes it.
 */
export const onStopSignal = (
  logger: Logger,
  shutdown: (signal: StopSignal) => Promise<void>,
  control: ProcessControl = process,
): (() => void) => {
  let stopping = false
  const listeners = (Object.keys(NAMES) as StopSignal[]).map((signal) => ({
    signal,
    listener: () => void stop(signal),
  }))
  const restore = (): void => {
    for (const { signal, listener } of listeners) control.removeListener(signal, listener)
  }
  const stop = async (signal: StopSignal): Promise<void> => {
    if (stopping) return
    stopping = true
    logger.info('received signal; shutting down', { signal: NAMES[signal] })
    try {
      await shutdown(signal)
    } catch (error) {
      logger.error('failed to shut down in order', { error })
    }
    restore()
    if (control.pid === 1) control.exit(0)
    else control.kill(control.pid, signal)
  }
  for (const { signal, listener } of listeners) control.on(signal, listener)
  return restore
}
