// Facts about the cluster that are not in the replicated state, which equals etcd's. The member's owner keeps them.

import type { MemberId } from '../../base/index.js'
import type { raftpb } from '../../proto/index.js'
import { type LogEnd, asLogEnd } from '../state/log-end.js'

/**
 * The part of a removed member's log that its cluster has. It is `all` if a quorum committed the removal. If a forced
 * member (--force-new-cluster) made it, it is the end of that member's log, or `unknown` if that member ran etcd or an
 * earlier release.
 */
export type KeptLog = 'all' | 'unknown' | LogEnd

export interface RemovalCause {
  /** False for a removal that an operator asked for. */
  readonly isAutomatic: boolean
  readonly kept: KeptLog
}

export interface ClusterFacts {
  /**
   * Returns why a member with this cluster token may not join; undefined if it may. `others` are the peer URLs of each
   * other member. Never rejects.
   */
  whyNotToken(token: string, others: readonly (readonly string[])[]): Promise<string | undefined>
  /** Called when the removal of a member is applied, also in a replay. */
  noteRemoval(id: MemberId, cause: RemovalCause): void
}

/**
 * Context of the configuration change by which a leader removes a member automatically. A forced removal has a `LogEnd`
 * there instead. No state machine reads the context of a removal, etcd's included.
 */
export const AUTOMATIC_REMOVAL = '{"automatic":true}'

export function causeOf({ id, context }: raftpb.ConfChange): RemovalCause {
  const text = Buffer.from(context).toString()
  // A change with a request ID was proposed, so a quorum has committed it. A forced removal has no ID.
  if (id !== 0n) return { isAutomatic: text === AUTOMATIC_REMOVAL, kept: 'all' }
  try {
    return { isAutomatic: false, kept: asLogEnd(JSON.parse(text)) ?? 'unknown' }
  } catch {
    return { isAutomatic: false, kept: 'unknown' }
  }
}
