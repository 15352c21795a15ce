// Outcomes of the lessor's operations.

import type { LeaseId } from '../../base/index.ts'

export type GrantOutcome =
  | { readonly kind: 'ok'; readonly ttlSeconds: number }
  | { readonly kind: 'ttl-too-large' }
  | { readonly kind: 'exists' }
  /** Id 0 means "no lease": the proposer must choose an id before it proposes. */
  | { readonly kind: 'no-id' }

export type RenewOutcome =
  | { readonly kind: 'ok'; readonly ttlSeconds: number }
  | { readonly kind: 'not-found' }
  /** Only the primary renews. */
  | { readonly kind: 'not-primary' }
  /** The lease is past its deadline: wait with `onSettled` for the revocation, then try again. */
  | { readonly kind: 'expired-pending' }
  /**
   * A checkpoint's remaining TTL is stored: log a checkpoint of 0 first, then try again. Otherwise a new leader would
   * end the lease early.
   */
  | { readonly kind: 'checkpoint-first' }

export type TimeToLiveOutcome =
  | {
      readonly kind: 'ok'
      /** Whole seconds left, rounded toward zero; negative when the revocation is late. */
      readonly ttlSeconds: number
      readonly grantedTtlSeconds: number
    }
  | { readonly kind: 'not-found' }
  /** Only the primary has deadlines. */
  | { readonly kind: 'not-primary' }

export interface LeaseCheckpoint {
  readonly id: LeaseId
  /** Whole seconds, rounded up. */
  readonly remainingTtlSeconds: number
}

/** Why the wait for an expired lease ended: the lease was revoked, or this member is no longer primary. */
export type RevocationWaitResult = 'revoked' | 'demoted'
export type RevocationListener = (result: RevocationWaitResult) => void
