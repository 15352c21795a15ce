// Facts about the cluster that are not in the replicated state, which equals etcd's. The member's owner keeps them.

import type { MemberId } from '../../base/index.js'

export interface ClusterFacts {
  /**
   * Returns why a member with this cluster token may not join; undefined if it may. `others` are the peer URLs of each
   * other member. Never rejects.
   */
  whyNotToken(token: string, others: readonly (readonly string[])[]): Promise<string | undefined>
  /** Called when the removal of a member is applied, also in a replay. `isAutomatic` is false for an operator's. */
  noteRemoval(id: MemberId, isAutomatic: boolean): void
}
