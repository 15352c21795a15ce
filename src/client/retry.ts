// Retries for the parts of the client that outlast an outage: locks, elections, watches and maps.

import type { Clock } from '../env/index.js'
import { EtcdError } from './api.js'
import { pause } from './signals.js'

const PAUSE_MS = 50
const PAUSE_MS_MAX = 2000
/** A link logs in again after these, but only once for each call. */
const TOKEN_REFUSED = /invalid auth token|revision of auth store is old/

/** Tells whether the same call may succeed later without intervention. */
export const isTransient = (error: unknown): error is EtcdError =>
  error instanceof EtcdError &&
  (error.code === 'UNAVAILABLE' || error.code === 'DEADLINE_EXCEEDED' || TOKEN_REFUSED.test(error.message))

export const hasCode = (error: unknown, code: EtcdError['code']): boolean =>
  error instanceof EtcdError && error.code === code

/** The part of `Links` that retries need. */
export interface Pausing {
  readonly clock: Pick<Clock, 'monotonicMs' | 'after'>
  readonly closed: AbortSignal
  pause(ms: number, signal?: AbortSignal): Promise<void>
}

export interface Persistence {
  readonly signal: AbortSignal | undefined
  /** Background work does not keep the process alive while it pauses. */
  readonly isBackground?: boolean | undefined
}

const NOT_AWAKE = (): (() => void) => () => undefined

/** Pauses for a time that doubles with `failures`. Resolves early when the signal aborts or the client closes. */
export const backOff = (links: Pausing, failures: number, { signal, isBackground }: Persistence): Promise<void> => {
  const ms = Math.min(PAUSE_MS_MAX, PAUSE_MS * 2 ** Math.min(10, failures))
  if (isBackground !== true) return links.pause(ms, signal)
  return pause({ clock: links.clock, stayAwake: NOT_AWAKE }, ms, links.closed, signal)
}

/**
 * Repeats `attempt` after each transient failure.
 * @throws any other failure, or the reason of the signal
 */
export async function persist<T>(
  links: Pausing,
  persistence: Persistence,
  attempt: (failures: number) => Promise<T>,
): Promise<T> {
  for (let failures = 0; ; failures++) {
    persistence.signal?.throwIfAborted()
    try {
      return await attempt(failures)
    } catch (error) {
      persistence.signal?.throwIfAborted()
      if (!isTransient(error)) throw error
    }
    await backOff(links, failures, persistence)
  }
}
