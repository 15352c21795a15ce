// The cluster's token, and the reasons why members were removed. The replicated state must equal etcd's and cannot hold
// them, so the server stores them separately and provides them through `LocalClusterRecords`.

import type { MemberId } from '../../base/index.js'
import type { raftpb } from '../../proto/index.js'
import { type LogEnd, asLogEnd } from '../state/log-end.js'

/**
 * Says how much of a removed member's log the cluster still has. That member may give up its data and join again only
 * if no acknowledged write is lost by it.
 * - `all`: a quorum committed the removal, so the cluster has every committed entry.
 * - A `LogEnd`: another member was started with --force-new-cluster, and its log ended there.
 * - `unknown`: likewise, but that member ran etcd or an earlier release, which does not record the end.
 */
export type SurvivingLogExtent = 'all' | 'unknown' | LogEnd

export interface RemovalCause {
  /** False for a removal that an operator asked for. */
  readonly isAutomatic: boolean
  readonly kept: SurvivingLogExtent
}

export interface LocalClusterRecords {
  /**
   * Returns why a member with this cluster token may not join; undefined if it may. `others` are the peer URLs of each
   * other member. Never rejects.
   */
  whyNotToken(token: string, others: readonly (readonly string[])[]): Promise<string | undefined>
  /** Called when the removal of a member is applied, also in a replay. */
  noteRemoval(id: MemberId, cause: RemovalCause): void
}

/**
 * Value of `ConfChange.context` that marks a removal as automatic. A removal by --force-new-cluster has a `LogEnd`
 * there instead. The field is free for this use: a removal's context has no effect on the replicated state, in etcd or
 * in quorate.
 */
export const AUTOMATIC_REMOVAL = '{"automatic":true}'

export function parseRemovalCause({ id, context }: raftpb.ConfChange): RemovalCause {
  const text = Buffer.from(context).toString()
  // A change with a request ID was proposed, so a quorum has committed it. A forced removal has no ID.
  if (id !== 0n) return { isAutomatic: text === AUTOMATIC_REMOVAL, kept: 'all' }
  try {
    return { isAutomatic: false, kept: asLogEnd(JSON.parse(text)) ?? 'unknown' }
  } catch {
    return { isAutomatic: false, kept: 'unknown' }
  }
}
