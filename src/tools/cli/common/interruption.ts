// Lets commands clean up before a signal ends them.

import { constants } from 'node:os'

const SIGNALS = ['SIGINT', 'SIGTERM'] as const

/**
 * Runs `work` with an AbortSignal that SIGINT and SIGTERM abort. If `work` then fails, or a second signal arrives, the
 * process exits at once with 128 plus the number of the first signal.
 */
export const interruptible = async <T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> => {
  const stopping = new AbortController()
  let code: number | undefined
  const listeners = SIGNALS.map((name) => {
    const listener = (): void => {
      if (code !== undefined) process.exit(code)
      code = 128 + constants.signals[name]
      stopping.abort(new Error('interrupted'))
    }
    process.on(name, listener)
    return { name, listener }
  })
  try {
    return await work(stopping.signal)
  } catch (error) {
    if (code === undefined) throw error
    process.stderr.write('Error: interrupted\n')
    return process.exit(code)
  } finally {
    for (const { name, listener } of listeners) process.removeListener(name, listener)
  }
}
