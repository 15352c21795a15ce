// How the client and the commands try again. `error-kinds.ts` says after which errors an operation does. A single call:
//
//   error                                                         a write      a read
//   not sent, NO_LEADER, REDIRECT, PROPOSAL_DROPPED, LEARNER (1)  repeated     repeated
//   other UNAVAILABLE                                             fails (2)    repeated
//   any other                                                     fails        fails
//
//   (1) Only with another endpoint, since a member may be a learner for good.
//   (2) The write may have been executed.

import type { Clock } from '../../env/index.ts'
import { EtcdError } from '../api.ts'
import { type Stage, passes } from './error-kinds.ts'
import { pause } from './signals.ts'

const PAUSE_MS = 50
const PAUSE_MS_MAX = 2000
/** Request header that makes a member without a leader reject the call, so that another member can be tried. */
export const REQUIRE_LEADER = { hasleader: 'true' }
/**
 * Headers of a client with several endpoints. They let a member that lags because of its disk reject the call with
 * `REDIRECT_MESSAGE`.
 */
export const ALLOW_REDIRECT_HEADERS = { ...REQUIRE_LEADER, 'quorate-has-choice': '1' }
export const REDIRECT_MESSAGE = 'there is no connection available'
/** The server returns this error before it executes a request that demands a leader. */
export const NO_LEADER = 'etcdserver: no leader'

export const hasCode = (error: unknown, code: EtcdError['code']): boolean =>
  error instanceof EtcdError && error.code === code

/** Returns the server's message, or '' for an error of another kind. */
export const etcdErrorMessage = (error: unknown): string => (error instanceof EtcdError ? error.message : '')

/** The part of `Channel` that retries need. */
export interface BackoffChannel {
  readonly clock: Pick<Clock, 'monotonicMs' | 'after'>
  readonly closed: AbortSignal
  pause(ms: number, signal?: AbortSignal): Promise<void>
}

export interface TransientRetryOptions {
  readonly signal: AbortSignal | undefined
  /** Background work does not keep the process alive while it pauses. */
  readonly isBackground?: boolean | undefined
  /** Decides which errors pass. Default: `first`. */
  readonly stage?: Stage | undefined
  /** Gets each error that passes. */
  readonly onRetry?: ((error: unknown) => void) | undefined
}

export const backOffMs = (failures: number, maxMs = PAUSE_MS_MAX): number =>
  Math.min(maxMs, PAUSE_MS * 2 ** Math.min(10, failures))

const NOT_AWAKE = (): (() => void) => () => undefined

/** Pauses for a time that doubles with `failures`. Resolves early when the signal aborts or the client closes. */
export const backOff = (
  channel: BackoffChannel,
  failures: number,
  { signal, isBackground }: TransientRetryOptions,
): Promise<void> => {
  const ms = backOffMs(failures)
  if (isBackground !== true) return channel.pause(ms, signal)
  return pause({ clock: channel.clock, stayAwake: NOT_AWAKE }, ms, channel.closed, signal)
}

/**
 * Repeats `attempt` after each failure that passes.
 * @throws any other failure, or the reason of the signal
 */
export async function retryTransient<T>(
  channel: BackoffChannel,
  retryOptions: TransientRetryOptions,
  attempt: (failures: number) => Promise<T>,
): Promise<T> {
  for (let failures = 0; ; failures++) {
    retryOptions.signal?.throwIfAborted()
    try {
      return await attempt(failures)
    } catch (error) {
      retryOptions.signal?.throwIfAborted()
      // The error of a closed client would pass as an interruption.
      if (!passes(error, channel.closed.aborted ? 'first' : (retryOptions.stage ?? 'first'))) throw error
      retryOptions.onRetry?.(error)
    }
    await backOff(channel, failures, retryOptions)
  }
}
