// Finds corruption at the end of an archive. In the middle, a restore notices corruption as missing revisions. At the
// end, the archive would just seem to stop earlier, and changes would be lost unnoticed.

import type { Archive } from './archive.ts'
import type { LogScan } from './log-scan.ts'
import { type ArchiveLog, NAME_TIME_RESOLUTION_MS } from './names.ts'

interface Scanned {
  readonly log: ArchiveLog
  readonly scan: LogScan
}

/**
 * Describes a corrupt log after which the newest changes may be missing; undefined if there is none. A last record that
 * is incomplete, as a killed archiver leaves it, is not corrupt.
 */
export const findCorruptTail = async (archive: Archive, timelines = archive.timelines): Promise<string | undefined> => {
  const logs: ArchiveLog[] = []
  for (const timeline of timelines) {
    // Skip timelines whose encryption key is missing. If such a timeline is the newest, the restore fails anyway.
    if ((await archive.reachOf(timeline)).refusal === undefined) logs.push(...archive.logsUntil(timeline, Infinity))
  }
  const newest = (await archive.scanAll(logs)).map((scan, i) => ({ log: logs[i]!, scan }))
  for (const one of newest) {
    // Ignore corruption that intact revisions follow. The restore sees that gap, and looks for it in other logs.
    const from = one.scan.runs.at(-1)?.position ?? 0
    const corruption = one.scan.corruptions.find(({ position, isCut }) => !isCut && position >= from)
    if (corruption === undefined || newest.some((other) => continues(other, one))) continue
    return `${archive.store.location}/${one.log.name} is corrupt from byte ${corruption.position} on, and the newest changes may be missing`
  }
  return undefined
}

/**
 * Reports whether `next` was begun after `earlier` had ended: by the same archiver, or by one that asked the cluster
 * for the rest.
 */
const continues = (next: Scanned, earlier: Scanned): boolean => {
  const [a, b] = [earlier.log, next.log]
  if (next.scan.runs.length === 0) return false
  if (a.writer === b.writer && a.timeline === b.timeline) return b.after > a.after
  return next.scan.firstMs! > (earlier.scan.lastMs ?? a.timeMs + NAME_TIME_RESOLUTION_MS)
}
