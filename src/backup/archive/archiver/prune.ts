// Removes old files and keeps every point in time within `keepMs` restorable.

import { KeyRefused, type Logger } from '../../../env/index.js'
import { Archive, logsByWriter } from '../archive.js'
import type { Timeline } from '../names.js'
import type { ArchiveStore } from '../store.js'

export interface PruneOptions {
  readonly store: ArchiveStore
  readonly logger: Logger
  readonly nowMs: number
  readonly keepMs: number
  /** Timeline that is being written; it is kept regardless of its age. */
  readonly currentTimeline: string | undefined
}

/** Resolves with the names of the removed files. */
export const prune = async ({ store, logger, nowMs, keepMs, currentTimeline }: PruneOptions): Promise<string[]> => {
  const archive = await Archive.open(store)
  const oldestMs = nowMs - keepMs
  const removed: string[] = []
  for (const timeline of archive.timelines)
    removed.push(...(await outdated(archive, timeline, oldestMs, timeline.id === currentTimeline)))
  // Remove snapshots first: a snapshot without its log would look like a restorable point in time.
  removed.sort()
  for (const name of removed) await store.remove(name)
  if (removed.length > 0) logger.info('backup: removed old files', { files: removed.length, place: store.location })
  return removed
}

const outdated = async (
  archive: Archive,
  timeline: Timeline,
  oldestMs: number,
  isCurrent: boolean,
): Promise<string[]> => {
  // A finished timeline that ended before `oldestMs` is removed as a whole.
  if (!isCurrent && newestNameMs(timeline) < oldestMs && (await archive.reachOf(timeline)).timeMs < oldestMs) {
    return [...timeline.fulls, ...timeline.logs].map(({ name }) => name)
  }
  const first = timeline.fulls.findLast(({ timeMs }) => timeMs <= oldestMs)
  if (first === undefined) return []
  const names = timeline.fulls.slice(0, timeline.fulls.indexOf(first)).map(({ name }) => name)
  // Until the next log begins, only the one that ends at the snapshot tells the revision of a time. Names round down.
  const isFollowed = timeline.logs.some(({ after, timeMs }) => after >= first.revision && timeMs + 1000 <= oldestMs)
  const outdatedRevision = isFollowed ? first.revision : first.revision - 1
  for (const logs of logsByWriter(timeline.logs)) {
    for (const [i, log] of logs.entries()) {
      // Logs that begin at one revision are in the wrong order if the clock was set back.
      let later = i + 1
      while (logs[later]?.after === log.after) later++
      const next = logs[later]
      if (log.after >= first.revision) break
      if (next?.after === first.revision && (await endsInsideRevision(archive, log))) continue
      // The last log of an archiver may still grow.
      if (next !== undefined && next.after <= outdatedRevision) names.push(log.name)
      else if (
        next === undefined &&
        log.timeMs < oldestMs &&
        (await isBefore(archive, log, outdatedRevision, oldestMs))
      ) {
        names.push(log.name)
      }
    }
  }
  return names
}

const newestNameMs = ({ fulls, logs }: Timeline): number => Math.max(...[...fulls, ...logs].map(({ timeMs }) => timeMs))

/** Such a log holds the beginning of a split revision (log-scan.ts). */
const endsInsideRevision = async (archive: Archive, log: Timeline['logs'][number]): Promise<boolean> => {
  try {
    const { ending = 'whole' } = await archive.scan(log)
    return ending !== 'whole'
  } catch (error) {
    // A log that cannot be read now stays, and the other files are removed.
    return !(error instanceof KeyRefused)
  }
}

const isBefore = async (
  archive: Archive,
  log: Timeline['logs'][number],
  revision: number,
  oldestMs: number,
): Promise<boolean> => {
  try {
    const { runs, lastMs = 0 } = await archive.scan(log)
    return lastMs < oldestMs && (runs.at(-1)?.to ?? 0) <= revision
  } catch (error) {
    // The log stays until its timeline is removed.
    if (error instanceof KeyRefused) return false
    throw error
  }
}
