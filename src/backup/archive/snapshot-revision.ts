// Revision of a database according to its content; a server continues from it.

import type { EtcdDatabase } from '../../storage/index.js'

export const revisionOf = async (database: EtcdDatabase): Promise<number> => {
  const { finishedCompactRevision = 0, scheduledCompactRevision = 0 } = await database.meta()
  // A compaction may have removed the newest rows if they were deletions.
  return Math.max(1, (await database.lastRevision())?.main ?? 0, finishedCompactRevision, scheduledCompactRevision)
}
