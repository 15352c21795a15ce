// Decides what an unexpected exception costs (docs/internals/runtime.md, "Exceptions").
//
//   socket --> parse --> route --> service --> | member, store, log
//   socket <-- frame <-- encode <-- service <-- |
//   \________________ the edge _______________/  \___ the state ___/
//
// The edge works on bytes that strangers choose, and what it changes belongs to one call or connection. An exception
// there ends only that one; otherwise anybody who finds such a bug could stop every member. The state is shared, and an
// exception can leave it half changed, so the process stops, and the next start recovers from the log.
//
// The edge calls the state synchronously, so one `catch` sees both kinds. Exceptions are therefore marked as they leave
// the state.

import { InvariantViolation, TokenBucket, asError } from '../base/index.js'
import type { Clock } from './clock.js'
import type { Logger } from './logger.js'
import type { Metrics } from './metrics.js'
import { Code, type Status } from './status.js'

export interface Edge {
  /**
   * Logs and counts an exception that was caught at the edge. The caller then ends its call with the returned status,
   * or closes its connection. `peer` is the client's address.
   * @throws the exception itself if it is fatal
   */
  contain(error: unknown, peer: string): Status
}

/** Treats every exception as fatal. It is the default, so a unit test fails for a bug that a server would contain. */
export const NO_EDGE: Edge = {
  contain(error) {
    throw error
  },
}

/** The exception's text stays in the log, since it may quote another client's data. */
const CONTAINED: Status = { code: Code.internal, message: 'internal error; the log of the server has the cause' }
/** A client that repeats its request must not fill the disk with stack traces. The metric counts all of them. */
const LOGGED = { perSecond: 0.1, atOnce: 10 }

/** Called for each contained exception. Undefined outside tests. */
let onContained: ((error: unknown) => void) | undefined

/** For tests, which must fail when a server in their process contains an exception. Returns the previous `report`. */
export function reportContained(report: typeof onContained): typeof onContained {
  const previous = onContained
  onContained = report
  return previous
}

export function createEdge({ clock, logger, metrics }: { clock: Clock; logger: Logger; metrics: Metrics }): Edge {
  const help = 'Unexpected exceptions that have ended one call or connection. Each is a bug.'
  const contained = metrics.counter('quorate_contained_exceptions_total', help)
  const lines = new TokenBucket(LOGGED.perSecond, clock.monotonicMs(), LOGGED.atOnce)
  return {
    contain(error, peer) {
      if (isFatal(error)) throw error
      contained.inc()
      onContained?.(error)
      if (lines.fill(clock.monotonicMs()).tokens >= 1) {
        lines.tokens--
        logger.error('contained an exception', { 'remote-addr': peer, error, 'error-stack': asError(error).stack })
      }
      return CONTAINED
    },
  }
}

/** Exceptions that have left the state. */
const fatal = new WeakSet<Error>()

/** Marks an exception as coming from the state, so that no edge contains it. */
export function asFatal(thrown: unknown): Error {
  const error = asError(thrown)
  fatal.add(error)
  return error
}

export const isFatal = (error: unknown): boolean => error instanceof InvariantViolation || fatal.has(error as Error)

/**
 * Declares that a class holds shared state which the edge calls: whatever one of its methods throws is marked as fatal.
 * Call it in a static block. It covers all methods, so that a new one cannot be forgotten.
 */
export function behindEdge({ prototype }: { readonly prototype: object }): void {
  for (const [name, property] of Object.entries(Object.getOwnPropertyDescriptors(prototype))) {
    const method: unknown = property.value
    if (name === 'constructor' || typeof method !== 'function') continue
    function marking(this: unknown, ...args: unknown[]): unknown {
      try {
        return Reflect.apply(method as () => unknown, this, args)
      } catch (error) {
        throw asFatal(error)
      }
    }
    Object.defineProperty(prototype, name, { value: marking })
  }
}
