// Finds corruption at the end of an archive. Elsewhere it shows as missing revisions; there the archive just seems to
// end earlier.

import type { Archive } from './archive.js'
import type { LogScan } from './log-scan.js'
import { type ArchiveLog, NAME_STEP_MS } from './names.js'

interface Scanned {
  readonly log: ArchiveLog
  readonly scan: LogScan
}

/**
 * Describes a corrupt log after which the newest changes may be missing; undefined if there is none. A last record that
 * is incomplete, as a killed archiver leaves it, is not corrupt.
 */
export const findLostEnd = async (archive: Archive): Promise<string | undefined> => {
  const logs: ArchiveLog[] = []
  for (const timeline of archive.timelines) {
    // The restore is refused if a timeline whose key is missing is the newest.
    if ((await archive.reachOf(timeline)).refusal === undefined) logs.push(...archive.logsUntil(timeline, Infinity))
  }
  const newest = (await archive.scanAll(logs)).map((scan, i) => ({ log: logs[i]!, scan }))
  for (const one of newest) {
    // A run after the corruption tells which revisions are missing, and the restore looks for them in other logs.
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
  return next.scan.firstMs! > (earlier.scan.lastMs ?? a.timeMs + NAME_STEP_MS)
}
