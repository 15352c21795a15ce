// The errors after which the client and the commands try again.
//
//   error                                     a write      a read       a stream or task that has started
//   not sent, NO_LEADER, LEARNER, REDIRECT    repeated     repeated     continues
//   other UNAVAILABLE, DEADLINE_EXCEEDED      fails (1)    repeated     continues
//   `REFUSALS`                                fails        fails        fails; see `isRecoverable`
//   any other code                            fails        fails        continues
//
//   (1) The write may have been executed.
//
// A watch, lock or task that has not started yet fails on any of `REFUSALS`, so that its caller learns of a mistake.
// Once started, it also retries errors that may be lifted later, such as a changed password, until its lease ends, its
// signal aborts or the client closes.

import type { Clock } from '../../env/index.js'
import { type ErrorCode, EtcdError } from '../api.js'
import { pause } from './signals.js'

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
/**
 * A learner returns this error before it executes the request. A member that has lost its data is a learner for a
 * while.
 */
export const LEARNER_ERROR_MESSAGE = 'etcdserver: rpc not supported for learner'
/** Errors for an outdated token. A link then logs in again, but only once per call, so callers can still get them. */
const TOKEN_REFUSED = /invalid auth token|revision of auth store is old/

/** Tells whether the same call may succeed later without intervention. */
export const isTransient = (error: unknown): error is EtcdError =>
  error instanceof EtcdError &&
  (error.code === 'UNAVAILABLE' || error.code === 'DEADLINE_EXCEEDED' || TOKEN_REFUSED.test(error.message))

/** Codes with which the server refuses the request itself. Proxies end long streams with any of the others. */
const REFUSALS: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'ALREADY_EXISTS',
  'DATA_LOSS',
  'FAILED_PRECONDITION',
  'INVALID_ARGUMENT',
  'NOT_FOUND',
  'OUT_OF_RANGE',
  'PERMISSION_DENIED',
  'UNAUTHENTICATED',
  'UNIMPLEMENTED',
])
const LIFTABLE = /authentication failed|user name is empty|permission denied/

/** Tells whether a stream was cut or throttled, and not refused. */
export const isInterruption = (error: unknown): boolean =>
  isTransient(error) || (error instanceof EtcdError && !REFUSALS.has(error.code))

/** Like `isInterruption`, but also true for errors that an operator can fix: a changed password or a revoked role. */
export const isRecoverable = (error: unknown): boolean =>
  isInterruption(error) || (error instanceof EtcdError && LIFTABLE.test(error.message))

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
  /** Retries after every `isRecoverable` error, not only after transient ones. */
  readonly isPatient?: boolean | undefined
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
 * Repeats `attempt` after each transient failure.
 * @throws any other failure, or the reason of the signal
 */
export async function retryTransient<T>(
  channel: BackoffChannel,
  persistence: TransientRetryOptions,
  attempt: (failures: number) => Promise<T>,
): Promise<T> {
  for (let failures = 0; ; failures++) {
    persistence.signal?.throwIfAborted()
    try {
      return await attempt(failures)
    } catch (error) {
      persistence.signal?.throwIfAborted()
      const mayPass = persistence.isPatient === true && !channel.closed.aborted ? isRecoverable : isTransient
      if (!mayPass(error)) throw error
    }
    await backOff(channel, failures, persistence)
  }
}
