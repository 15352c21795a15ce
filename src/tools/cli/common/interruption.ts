// Lets commands clean up before a signal ends them.

import { constants } from 'node:os'

const SIGNALS = ['SIGINT', 'SIGTERM'] as const

/**
 * Runs `work` with a signal that SIGINT and SIGTERM abort. When it then fails, or at a second signal, the process exits
 * with the code that shells use for the first one, even if work is still in progress.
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
