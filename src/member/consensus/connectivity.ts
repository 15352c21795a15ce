// Time for which this member has been connected to others, as health checks and timeouts use it (etcd
// server/etcdserver/util.go).

import type { MemberId } from '../../base/index.ts'
import type { PeerNetwork } from '../../env/index.ts'

/** Part of the peer network that knows since when each link is up. */
export type LinkActivity = Pick<PeerNetwork<never>, 'activeSinceMs'>

/** Returns the size of a quorum of `count` voters. */
export const quorumOf = (count: number): number => Math.floor(count / 2) + 1

/** Reports whether the link to `id` has been up since before `sinceMs`. */
export function isConnectedSince(links: LinkActivity, sinceMs: number, id: MemberId): boolean {
  const activeMs = links.activeSinceMs(id)
  return activeMs !== undefined && activeMs < sinceMs
}

/** Counts the members in `ids` that have been connected since before `sinceMs`. This member itself always counts. */
export const countConnectedSince = (
  links: LinkActivity,
  sinceMs: number,
  self: MemberId,
  ids: readonly MemberId[],
): number => ids.filter((id) => id === self || isConnectedSince(links, sinceMs, id)).length

/** Returns the connected members in `ids`, the longest connection first. */
export const longestConnectedFirst = (links: LinkActivity, ids: readonly MemberId[]): readonly MemberId[] =>
  ids
    .flatMap((id) => {
      const activeMs = links.activeSinceMs(id)
      return activeMs === undefined ? [] : [{ id, activeMs }]
    })
    .sort((a, b) => a.activeMs - b.activeMs)
    .map(({ id }) => id)
