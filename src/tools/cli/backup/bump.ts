// The amount by which a restore raises the revision, so that clients see no revision twice.

import type { Archive } from '../../../backup/archive/index.js'

/** More revisions than clients can have seen after the archive's last one: the number in etcd's manual. */
export const BUMP = 1_000_000_000

/**
 * Returns the multiple of `BUMP` that takes `revision` at least half a `BUMP` beyond every span, also those of earlier
 * restores. It is rounded, so that members which read a growing archive at different times get the same state. Names
 * are exact enough for that, and need no keys.
 */
export const bumpBeyond = ({ timelines }: Archive, revision: number): number => {
  const highest = timelines.reduce(
    (highest, { fulls, logs }) => Math.max(highest, fulls.at(-1)?.revision ?? 0, logs.at(-1)?.after ?? 0),
    revision,
  )
  return BUMP * (1 + Math.round((highest - revision) / BUMP))
}
