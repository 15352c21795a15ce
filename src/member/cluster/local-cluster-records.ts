// The cluster's token, and the reasons why members were removed. The replicated state must equal etcd's and cannot hold
// them, so the server stores them separately and provides them through `LocalClusterRecords`.

import { type MemberId, areTexts, hexId, isHexId, parseFields } from '../../base/index.ts'
import type { MemberRecord, raftpb } from '../../proto/index.ts'
import { type LogEnd, asLogEnd } from '../state/log-end.ts'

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
  /** The member that may take the removed one's peer URLs without credentials. */
  readonly successor?: Successor | undefined
}

/** ID of a member in hex, and its peer URLs. */
export type Successor = readonly [id: string, peerUrls: readonly string[]]

export function asSuccessor(value: unknown): Successor | undefined {
  const [id, peerUrls] = Array.isArray(value) ? (value as unknown[]) : []
  return isHexId(id) && areTexts(peerUrls) ? [id, peerUrls] : undefined
}

export interface LocalClusterRecords {
  /**
   * Returns why a member with this cluster token may not join; undefined if it may. `others` are the peer URLs of each
   * other member. Never rejects.
   */
  whyNotToken(token: string, others: readonly (readonly string[])[]): Promise<string | undefined>
  /** Called when the removal of a member is applied, also in a replay. */
  noteRemoval(id: MemberId, cause: RemovalCause): void
  /** Returns the peer URLs that a removal has left to the successor `id`. */
  urlsLeftTo(id: MemberId): readonly string[]
}

/**
 * Returns the `ConfChange.context` that marks a removal as automatic. A removal by --force-new-cluster has a `LogEnd`
 * there instead. The field is free for this use: a removal's context has no effect on the replicated state, in etcd or
 * in quorate.
 */
export const automaticRemoval = (next?: Pick<MemberRecord, 'id' | 'peerUrls'>): string =>
  JSON.stringify({ automatic: true, successor: next && [hexId(next.id), next.peerUrls] })

export function parseRemovalCause({ id, context }: raftpb.ConfChange): RemovalCause {
  const text = Buffer.from(context).toString()
  // A change with a request ID was proposed, so a quorum has committed it. A forced removal has no ID.
  if (id !== 0n) {
    const { automatic, successor } = parseFields(text)
    return { isAutomatic: automatic === true, kept: 'all', successor: asSuccessor(successor) }
  }
  try {
    return { isAutomatic: false, kept: asLogEnd(JSON.parse(text)) ?? 'unknown' }
  } catch {
    return { isAutomatic: false, kept: 'unknown' }
  }
}
