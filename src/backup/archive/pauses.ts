// Finds the pauses of a timeline: intervals in which no archiver followed the cluster, and across which its revision
// rose. The changes of a pause are all in the archive, but with the time at which an archiver fetched them. So a
// restore to a time within a pause has the state of its beginning.

import { KeyRefused } from '../../env/index.ts'
import { type Archive, logsByWriter } from './archive.ts'
import { type RevisionAtTime, RECORD_INTERVAL_MAX_MS, type CoveredPeriod } from './log-scan.ts'
import type { ArchiveLog, Timeline } from './names.ts'

/** Interval `(fromMs, toMs)` in which the cluster changed while no archiver followed it. */
export interface ArchiverPause {
  readonly fromMs: number
  readonly toMs: number
}

/**
 * Lists the pauses of a timeline that has a full snapshot, oldest first. Reads only the first and the last log of each
 * archiver, and assumes that the logs between them have no pause.
 */
export const listPauses = async (archive: Archive, timeline: Timeline): Promise<ArchiverPause[]> => {
  const periods: CoveredPeriod[] = []
  for (const logs of logsByWriter(timeline.logs)) {
    for (const [i, log] of logs.entries()) {
      const next = logs[i + 1]
      const read = i === 0 || next === undefined ? await stretchesOf(archive, log) : undefined
      for (const period of read ?? [{ first: markOf(log), last: markOf(next ?? log) }]) periods.push(period)
    }
  }
  return join(timeline, periods).pauses
}

/**
 * If `timeMs` lies in a pause or after the timeline's end, a restore gives the state of an earlier time. Returns that
 * time, or undefined if the restore is exact. Unlike `listPauses`, it reads every log that may cover `timeMs`.
 */
export const effectiveRestoreTime = async (
  archive: Archive,
  timeline: Timeline,
  timeMs: number,
): Promise<number | undefined> => {
  const search = async (logs: readonly ArchiveLog[]): Promise<{ pause: ArchiverPause | undefined; endMs: number }> => {
    const found: (readonly CoveredPeriod[])[] = []
    for (const log of logs) found.push((await stretchesOf(archive, log)) ?? [])
    const { pauses, endMs } = join(timeline, found.flat())
    return { pause: pauses.find(({ fromMs, toMs }) => fromMs < timeMs && timeMs < toMs), endMs }
  }
  // Try these logs first: the restore has scanned them already, and they usually cover `timeMs`.
  const scanned = archive.logsUntil(timeline, timeMs)
  const near = await search(scanned)
  if (near.pause === undefined && timeMs <= near.endMs) return undefined
  // An idle cluster's log stays open at any age, so search every archiver's log at that time, however old. Include its
  // neighbours, since the times in names are rounded down.
  const around = logsByWriter(timeline.logs).flatMap((logs) => {
    const begun = logs.findLastIndex((log) => log.timeMs <= timeMs)
    return logs.slice(Math.max(0, begun - 1), begun + 2)
  })
  const { pause, endMs } = await search([...scanned, ...around])
  return pause?.fromMs ?? (timeMs > endMs + RECORD_INTERVAL_MAX_MS ? endMs : undefined)
}

/**
 * Returns the last time at which the timeline was its cluster's. An archiver that reconnects after a recovery adds a
 * record to the old timeline, which must not make that one look newer.
 */
export const currentUntilMs = async (archive: Archive, timeline: Timeline): Promise<number> => {
  const { timeMs, refusal } = await archive.reachOf(timeline)
  // Without the key, the kinds of the records are unknown.
  if (refusal !== undefined) return timeMs
  // A period ends at its latest time, which is in the future if the clock was ahead for a while.
  return Math.min(timeMs, Math.max(timeline.fulls.at(-1)?.timeMs ?? 0, await followedUntilMs(archive, timeline)))
}

/**
 * Returns the last time at which an archiver knew the timeline's state, not before its first snapshot. Other records may
 * be later, such as the start of a watch.
 */
export const followedUntilMs = async (archive: Archive, timeline: Timeline): Promise<number> => {
  const recent = archive.logsUntil(timeline, Infinity)
  const endOf = async (log: ArchiveLog): Promise<number> => (await stretchesOf(archive, log))?.at(-1)?.last.timeMs ?? 0
  let untilMs = 0
  for (const log of recent) untilMs = Math.max(untilMs, await endOf(log))
  // An archiver that was restarted long after a recovery leaves a log with only a start record.
  for (const log of timeline.logs.toReversed()) if (!recent.includes(log)) untilMs ||= await endOf(log)
  return Math.max(untilMs, timeline.fulls[0]?.timeMs ?? 0)
}

/** Merges the periods that the archivers covered, and returns the pauses between them since the first snapshot. */
const join = ({ fulls }: Timeline, periods: CoveredPeriod[]): { pauses: ArchiverPause[]; endMs: number } => {
  const pauses: ArchiverPause[] = []
  let { timeMs, revision } = fulls[0]!
  for (const { first, last } of periods.sort((a, b) => a.first.timeMs - b.first.timeMs)) {
    if (first.timeMs - timeMs > RECORD_INTERVAL_MAX_MS && first.revision > revision) {
      pauses.push({ fromMs: timeMs, toMs: first.timeMs })
    }
    timeMs = Math.max(timeMs, last.timeMs)
    revision = Math.max(revision, last.revision)
  }
  return { pauses, endMs: timeMs }
}

const markOf = ({ timeMs, after }: ArchiveLog): RevisionAtTime => ({ timeMs, revision: after })

/** Returns the periods that a log covers. A missing encryption key gives undefined, as other logs may be readable. */
const stretchesOf = async (archive: Archive, log: ArchiveLog): Promise<readonly CoveredPeriod[] | undefined> => {
  try {
    return (await archive.scan(log)).periods
  } catch (error) {
    if (error instanceof KeyRefused) return undefined
    throw error
  }
}
