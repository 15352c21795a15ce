// Finds the pauses of a timeline: intervals in which no archiver followed the cluster, and across which its revision
// rose. The changes of a pause are all in the archive, but with the time at which an archiver fetched them. So a
// restore to a time within a pause has the state of its beginning.

import { KeyRefused, type Logger } from '../../env/index.js'
import { type Archive, logsByWriter } from './archive.js'
import { type Mark, MARKS_APART_MAX_MS, type Stretch } from './log-scan.js'
import type { ArchiveLog, Timeline } from './names.js'
import { isoTime, type RecoveryTarget } from './point-in-time.js'

/** Interval `(fromMs, toMs)` between two marks. */
export interface Pause {
  readonly fromMs: number
  readonly toMs: number
}

/**
 * Lists the pauses of a timeline that has a full snapshot, oldest first. Reads only the first and the last log of each
 * archiver, and assumes that the logs between them have no pause.
 */
export const listPauses = async (archive: Archive, timeline: Timeline): Promise<Pause[]> => {
  const stretches: Stretch[] = []
  for (const logs of logsByWriter(timeline.logs)) {
    for (const [i, log] of logs.entries()) {
      const next = logs[i + 1]
      const read = i === 0 || next === undefined ? await stretchesOf(archive, log) : undefined
      for (const stretch of read ?? [{ first: markOf(log), last: markOf(next ?? log) }]) stretches.push(stretch)
    }
  }
  return join(timeline, stretches).pauses
}

/**
 * Returns the earlier time whose state a restore to `timeMs` has, if that lies in a pause or after the end of the
 * timeline; undefined if the restore is exact. Unlike `listPauses`, it reads every log that may cover the time.
 */
export const exactUntil = async (archive: Archive, timeline: Timeline, timeMs: number): Promise<number | undefined> => {
  const search = async (logs: readonly ArchiveLog[]): Promise<{ pause: Pause | undefined; endMs: number }> => {
    const found: (readonly Stretch[])[] = []
    for (const log of logs) found.push((await stretchesOf(archive, log)) ?? [])
    const { pauses, endMs } = join(timeline, found.flat())
    return { pause: pauses.find(({ fromMs, toMs }) => fromMs < timeMs && timeMs < toMs), endMs }
  }
  // The restore has scanned these logs already, and they usually cover the time.
  const scanned = archive.logsUntil(timeline, timeMs)
  const near = await search(scanned)
  if (near.pause === undefined && timeMs <= near.endMs) return undefined
  // The log of an idle cluster gets marks at any age, so each archiver counts. Names round their times down.
  const around = logsByWriter(timeline.logs).flatMap((logs) => {
    const begun = logs.findLastIndex((log) => log.timeMs <= timeMs)
    return logs.slice(Math.max(0, begun - 1), begun + 2)
  })
  const { pause, endMs } = await search([...scanned, ...around])
  return pause?.fromMs ?? (timeMs > endMs + MARKS_APART_MAX_MS ? endMs : undefined)
}

/** Warns if a restore to `target` has the state of an earlier time. */
export const warnIfInexact = async (
  archive: Archive,
  timeline: Timeline,
  target: RecoveryTarget,
  logger: Pick<Logger, 'warn'>,
): Promise<void> => {
  if (target.kind !== 'time') return
  const exactMs = await exactUntil(archive, timeline, target.timeMs)
  if (exactMs === undefined) return
  logger.warn('no archiver followed the cluster at the requested time: the state is older, and may lack changes', {
    'state-of': isoTime(exactMs),
    'may-lack-changes-until': isoTime(target.timeMs),
  })
}

/** Joins the stretches of all archivers, from the first full snapshot on. */
const join = ({ fulls }: Timeline, stretches: Stretch[]): { pauses: Pause[]; endMs: number } => {
  const pauses: Pause[] = []
  let { timeMs, revision } = fulls[0]!
  for (const { first, last } of stretches.sort((a, b) => a.first.timeMs - b.first.timeMs)) {
    if (first.timeMs - timeMs > MARKS_APART_MAX_MS && first.revision > revision) {
      pauses.push({ fromMs: timeMs, toMs: first.timeMs })
    }
    timeMs = Math.max(timeMs, last.timeMs)
    revision = Math.max(revision, last.revision)
  }
  return { pauses, endMs: timeMs }
}

const markOf = ({ timeMs, after }: ArchiveLog): Mark => ({ timeMs, revision: after })

/** Returns undefined for a log whose key is missing: the rest of its timeline may not need that key. */
const stretchesOf = async (archive: Archive, log: ArchiveLog): Promise<readonly Stretch[] | undefined> => {
  try {
    return (await archive.scan(log)).stretches
  } catch (error) {
    if (error instanceof KeyRefused) return undefined
    throw error
  }
}
