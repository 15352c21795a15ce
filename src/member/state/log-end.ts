// Compares the ends of two logs. After --force-new-cluster, this tells whether the surviving member has every write
// that a removed member may have acknowledged.

import type { RecoveredLog } from '../../env/index.ts'

export interface LogEnd {
  /** Index and term of the last entry. */
  readonly index: number
  readonly term: number
  readonly commit: number
}

export function logEndOf(
  { snapshot, entries, hardState }: Pick<RecoveredLog, 'snapshot' | 'entries' | 'hardState'>,
  commit: number = hardState.commit,
): LogEnd {
  const { index = 0, term = 0 } = entries.at(-1) ?? snapshot ?? {}
  return { index, term, commit }
}

/**
 * Reports whether the log that ends at `kept` provably has every committed entry of the log that ends at `own`. Two
 * conditions must hold:
 * - `kept` is at least as up to date as `own` (Raft paper, section 5.4.1). Comparing commit indexes is not enough,
 *   because the commit index on a disk may lag.
 * - `kept` has committed at least as far as `own`, or both logs end in the same term. If the terms differ, a later
 *   leader may have replaced the uncommitted entries of `kept` (Figure 8).
 */
export function hasAllAcknowledgedBy(kept: LogEnd, own: LogEnd): boolean {
  const isUpToDate = kept.term > own.term || (kept.term === own.term && kept.index >= own.index)
  return isUpToDate && (own.commit <= kept.commit || kept.term === own.term)
}

/** Validates parsed JSON as a `LogEnd`; returns undefined if it is none. */
export function asLogEnd(value: unknown): LogEnd | undefined {
  const { index, term, commit } = (value ?? {}) as LogEnd
  return [index, term, commit].every(Number.isSafeInteger) ? { index, term, commit } : undefined
}
