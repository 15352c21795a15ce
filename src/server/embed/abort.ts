import { setMaxListeners } from 'node:events'

/**
 * Calls `start`, and calls `closeAtOnce` if `signal` aborts during or after it. The returned function calls `close`,
 * and removes the listener from the signal.
 * @throws the reason of the signal
 */
export async function startUnlessAborted(
  signal: AbortSignal | undefined,
  start: () => Promise<void>,
  close: () => Promise<void>,
  closeAtOnce: () => Promise<void>,
): Promise<() => Promise<void>> {
  signal?.throwIfAborted()
  await start()
  if (signal === undefined) return close
  if (signal.aborted) await closeAtOnce()
  signal.throwIfAborted()
  const onAbort = (): void => void closeAtOnce()
  // Many servers may share the signal. Keep Node.js from warning of too many listeners.
  setMaxListeners(0, signal)
  signal.addEventListener('abort', onAbort, { once: true })
  return () => {
    signal.removeEventListener('abort', onAbort)
    return close()
  }
}
