// Finds the position at which an archiver continues: the end of the archive, whichever archiver wrote it.

import type { LeaseId } from '../../../base/index.ts'
import { KeyRefused } from '../../../env/index.ts'
import { Archive } from '../archive.ts'
import { applyListing } from '../lease-log.ts'
import type { LogScan } from '../log-scan.ts'
import { findCoveringLogs, NotInArchive } from '../point-in-time.ts'
import type { Timeline } from '../names.ts'
import { RevisionJoiner } from '../revisions.ts'
import type { ArchiveStore } from '../store.ts'
import type { ArchivePosition } from './session.ts'

export interface ArchiveResumePoint {
  /** End of the archive; undefined if it is empty or cannot be continued. */
  readonly position: ArchivePosition | undefined
  readonly hasFiles: boolean
  /** Reason why the archive cannot be continued. */
  readonly gap: string | undefined
  readonly leases: ReadonlyMap<LeaseId, number>
  /** Logs of the timeline that is continued. */
  readonly logs?: Timeline['logs']
}

/**
 * Finds the end of the archive, and checks the logs since the newest snapshot. If one of them is lost, or its
 * encryption key is, the result is a gap, and the archive needs a new snapshot at once.
 * @throws KeyRefused unless the archiver `encrypts`: an encrypted archive is never continued in plain text
 */
export const findResumePoint = async (store: ArchiveStore, encrypts: boolean): Promise<ArchiveResumePoint> => {
  const archive = await Archive.open(store)
  let newest: { readonly timeline: Timeline; readonly scan: LogScan; readonly to: number } | undefined
  let newestMs = -1
  let gap: string | undefined
  for (const timeline of archive.timelines) {
    const { timeMs, refusal } = await archive.reachOf(timeline)
    if (refusal !== undefined && !encrypts) throw refusal
    if (timeMs < newestMs) continue
    if (refusal !== undefined) {
      ;[newest, newestMs, gap] = [undefined, timeMs, refusal.message]
      continue
    }
    let best: typeof newest
    for (const scan of await archive.scanAll(archive.logsUntil(timeline, Infinity))) {
      const to = scan.runs.at(-1)?.to
      if (to === undefined || scan.cluster === undefined) continue
      // At equal revisions prefer the log with events, which can be compared with the cluster's.
      if (best === undefined || to > best.to || (to === best.to && best.scan.digest === undefined)) {
        best = { timeline, scan, to }
      }
    }
    if (best === undefined) continue
    newest = best
    newestMs = timeMs
  }
  const leases = new Map<LeaseId, number>()
  const hasFiles = archive.timelines.length > 0
  if (newest === undefined) return { position: undefined, hasFiles, gap, leases }
  const { timeline, scan, to } = newest
  const full = timeline.fulls.at(-1)
  try {
    if (full !== undefined) await findCoveringLogs(archive, timeline, full, to)
  } catch (error) {
    if (!(error instanceof NotInArchive || (encrypts && error instanceof KeyRefused))) throw error
    return { position: undefined, hasFiles, gap: error.message, leases }
  }
  for (const listing of scan.listings) applyListing(leases, listing)
  const revisions = new RevisionJoiner(to, scan.digest)
  return {
    position: { timeline: timeline.id, cluster: scan.cluster!, revisions },
    hasFiles,
    gap: undefined,
    leases,
    logs: timeline.logs,
  }
}
