// The amount by which a restore must raise the revision of a cluster that was restored or forced before.

import type { Archive } from '../../../backup/archive/index.ts'
import { REVISION_BUMP } from '../../../base/index.ts'

/**
 * Returns the multiple of `REVISION_BUMP` that raises `revision` at least half a `REVISION_BUMP` above every revision
 * in the archive, including those after earlier restores. It is rounded so that members which read a growing archive at
 * different times get the same result. The revisions in file names are exact enough for that, and need no decryption.
 */
export const revisionBumpPastArchive = ({ timelines }: Archive, revision: number): number => {
  const highest = timelines.reduce(
    (highest, { fulls, logs }) => Math.max(highest, fulls.at(-1)?.revision ?? 0, logs.at(-1)?.after ?? 0),
    revision,
  )
  return REVISION_BUMP * (1 + Math.round((highest - revision) / REVISION_BUMP))
}
