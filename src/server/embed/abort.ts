import { setMaxListeners } from 'node:events'

/**
 * Calls `start`, and calls `close` if `signal` aborts during or after it. The returned function also closes, and
 * removes the listener from the signal.
 * @throws the reason of the signal
 */
export async function startUnlessAborted(
  signal: AbortSignal | undefined,
  start: () => Promise<void>,
  close: () => Promise<void>,
): Promise<() => Promise<void>> {
  signal?.throwIfAborted()
  await start()
  if (signal === undefined) return close
  if (signal.aborted) await close()
  signal.throwIfAborted()
  const onAbort = (): void => void close()
  // Many servers may share the signal, each with a listener.
  setMaxListeners(0, signal)
  signal.addEventListener('abort', onAbort, { once: true })
  return () => {
    signal.removeEventListener('abort', onAbort)
    return close()
  }
}
