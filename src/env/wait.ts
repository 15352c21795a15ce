// Waiting and retrying on a `Clock`.

import type { Clock } from './clock.ts'

/** Resolves after `ms`. Rejects with the reason of `signal` as soon as it aborts, and leaves no timer behind. */
export const sleep = (clock: Pick<Clock, 'after'>, ms: number, signal?: AbortSignal): Promise<void> =>
  new Promise((resolve, reject) => {
    signal?.throwIfAborted()
    const onAbort = (): void => {
      timer.cancel()
      reject(signal?.reason as Error)
    }
    const timer = clock.after(ms, () => {
      signal?.removeEventListener('abort', onAbort)
      resolve()
    })
    signal?.addEventListener('abort', onAbort, { once: true })
  })

/** Like `sleep`, but resolves early instead of rejecting: for loops that check `signal` themselves. */
export const pause = (clock: Pick<Clock, 'after'>, ms: number, signal: AbortSignal | undefined): Promise<void> =>
  sleep(clock, ms, signal).catch(() => undefined)

export interface RetryPolicy {
  /** Pause after the first failure. */
  readonly pauseMs: number
  /** The pause doubles after each failure up to this length. Without it, all pauses are equal. */
  readonly pauseMaxMs?: number
  /** Time from the first attempt after which failures are no longer retried. Default: no limit. */
  readonly timeoutMs?: number
  /** Decides whether to repeat a failed attempt, and may log it. Without it, every failure is retried. */
  readonly shouldRetry?: (error: unknown, failures: number) => boolean
  readonly signal?: AbortSignal | undefined
}

/**
 * Calls `attempt` until it succeeds.
 * @throws the last error once the policy gives up, or the reason of its signal.
 */
export async function retry<T>(
  clock: Pick<Clock, 'after' | 'monotonicMs'>,
  { pauseMs, pauseMaxMs = pauseMs, timeoutMs = Infinity, shouldRetry, signal }: RetryPolicy,
  attempt: () => Promise<T>,
): Promise<T> {
  const deadlineMs = clock.monotonicMs() + timeoutMs
  for (let failures = 1; ; failures++) {
    signal?.throwIfAborted()
    try {
      return await attempt()
    } catch (error) {
      if (clock.monotonicMs() >= deadlineMs || shouldRetry?.(error, failures) === false) throw error
    }
    const backoffMs = Math.min(pauseMs * 2 ** (failures - 1), pauseMaxMs)
    await sleep(clock, Math.max(0, Math.min(backoffMs, deadlineMs - clock.monotonicMs())), signal)
  }
}
