// A lease of the proxy itself: renewed while it runs, replaced when it is lost, revoked at the end.

import type { LeaseId } from '../../base/index.ts'
import { withoutListenerLimit, withCombinedSignal } from '../../client/index.ts'
import { type Clock, type Logger, pause } from '../../env/index.ts'
import { etcdserverpb, messageOf } from '../../proto/index.ts'
import { type CallerContext, type Upstream } from './upstream.ts'

const { LeaseService, LeaseGrantRequest } = etcdserverpb
const { leaseGrant, leaseKeepAlive, leaseRevoke } = LeaseService.methods
const OWN_CALL_MS = 5000
const RETRY_MS = 1000
const RENEW_MS_MAX = 60_000

export interface ProxySessionParts {
  readonly upstream: Upstream
  readonly clock: Clock
  readonly logger: Logger
  /** Aborts when the proxy stops. */
  readonly closed: AbortSignal
}

export interface ProxySessionLease {
  readonly id: LeaseId
  readonly lost: AbortSignal
  /** Time on the monotonic clock before which the lease cannot expire. */
  untilMs: number
  /** Revokes the lease, and has a new one granted. */
  giveUp(): void
}

/** Runs a request that the proxy makes for itself: without a token, and for at most `timeoutMs`. */
export async function callAsProxy<T>(
  { clock, closed }: Pick<ProxySessionParts, 'clock' | 'closed'>,
  run: (caller: CallerContext) => Promise<T>,
  timeoutMs = OWN_CALL_MS,
): Promise<T> {
  const late = new AbortController()
  const timer = clock.after(timeoutMs, () => late.abort(new Error('context deadline exceeded')))
  try {
    return await withCombinedSignal([closed, late.signal], (signal) => run({ headers: {}, signal }))
  } finally {
    timer.cancel()
  }
}

/** Keeps a lease until the proxy stops. `onLease` runs for each new lease; if it rejects, that lease is replaced. */
export async function holdLease(
  parts: ProxySessionParts,
  ttl: number,
  onLease: (lease: ProxySessionLease) => Promise<void>,
): Promise<void> {
  const { upstream, clock, logger, closed } = parts
  while (!closed.aborted) {
    const lost = new AbortController()
    let lease: ProxySessionLease | undefined
    try {
      const untilMs = clock.monotonicMs() + ttl * 1000
      const { id } = await callAsProxy(parts, (caller) =>
        upstream.unary(LeaseService, leaseGrant, messageOf(LeaseGrantRequest, { ttl }), caller),
      )
      const held = (lease = { id, lost: withoutListenerLimit(lost.signal), untilMs, giveUp: () => lost.abort() })
      await onLease(held)
      await withCombinedSignal([closed, held.lost], (over) => renew({ ...parts, closed: over }, held, ttl))
    } catch (error) {
      if (!closed.aborted) logger.warn('failed to create a session', { error })
    }
    lost.abort()
    if (lease !== undefined) await revoke(parts, lease)
    await pause(clock, RETRY_MS, closed)
  }
}

/** Renews the lease periodically. Resolves when the lease may have expired, or `parts.closed` aborts. */
async function renew(parts: ProxySessionParts, lease: ProxySessionLease, ttl: number): Promise<void> {
  const { upstream, clock, logger, closed } = parts
  const once = async (caller: CallerContext): Promise<void> => {
    const sentMs = clock.monotonicMs()
    for await (const response of upstream.stream(LeaseService, leaseKeepAlive, lease, caller)) {
      lease.untilMs = sentMs + response.ttl * 1000
      return
    }
  }
  do {
    await pause(clock, Math.min((ttl * 1000) / 3, RENEW_MS_MAX), closed)
    if (closed.aborted) return
    await callAsProxy(parts, once).catch((error: unknown) => logger.debug('failed to renew a session', { error }))
  } while (clock.monotonicMs() < lease.untilMs)
  logger.warn('session expired; possible network partition or server restart')
}

async function revoke({ upstream, clock, logger }: ProxySessionParts, lease: ProxySessionLease): Promise<void> {
  const evenAtTheEnd = { clock, closed: new AbortController().signal }
  await callAsProxy(evenAtTheEnd, (caller) => upstream.unary(LeaseService, leaseRevoke, lease, caller), RETRY_MS).catch(
    (error: unknown) => logger.debug('failed to revoke a session', { error }),
  )
}
