// Chooses the span (timeline) that a restore uses, or refuses because the state would be a guess. Each refusal names
// the flags that say what is meant.

import type { Archive } from './archive.ts'
import { findCorruptTail } from './lost-end.ts'
import { NAME_TIME_RESOLUTION_MS, startMsOf, type Timeline } from './names.ts'
import { currentUntilMs, effectiveRestoreTime, followedUntilMs } from './pauses.ts'
import { chooseTimeline, isoTime, type RecoveryTarget, revisionOf } from './point-in-time.ts'
import { openPointInTime } from './restore.ts'
import { hasWholeHistory, haveSameChanges, haveSameCluster, haveSameHistory, UNUSED_REVISION } from './same-history.ts'

/** Reason not to restore. Both texts end with a remedy. */
export interface RestoreRefusal {
  /** For `backup restore` and `undelete`. */
  readonly manual: string
  /** For a member with --quorate-restore-from, which can name only a time. */
  readonly automatic: string
}

/**
 * Returns the ID of the span that has the target for certain. `spanId` is the span that the user has named, if any.
 * @throws NotInArchive, or the error of the store
 */
export const chooseSpan = async (
  archive: Archive,
  target: RecoveryTarget,
  spanId?: string,
): Promise<string | RestoreRefusal> => {
  const likely = await chooseTimeline(archive, target, spanId)
  const twins = spanId === undefined ? await rivalsOf(archive, likely, target) : []
  for (const other of twins) {
    if (!(await agree(archive, likely, other, target))) return twoHistories(archive, other, likely)
  }
  if (target.kind === 'revision') return likely.id
  // Of two archivers of one cluster, the one that wrote last may have lagged, or have paused at the target time.
  const candidates: { timeline: Timeline; revision: number }[] = []
  for (const timeline of [likely, ...twins]) {
    if (target.kind === 'time' && timeline.fulls[0]!.timeMs > target.timeMs) continue
    candidates.push({ timeline, revision: await revisionOf(archive, timeline, target) })
  }
  let first: RestoreRefusal | undefined
  for (const { timeline, revision } of candidates.sort((a, b) => b.revision - a.revision)) {
    const refusal =
      target.kind === 'time'
        ? await refusalOfTime(archive, timeline, revision, target.timeMs)
        : await refusalOfNewest(archive, timeline, revision, spanId !== undefined)
    if (refusal === undefined || target.kind === 'newest') return refusal ?? timeline.id
    first ??= refusal
  }
  return first!
}

/** Returns the other timelines that the target may mean: those with its revision, or written beside `timeline`. */
const rivalsOf = async (archive: Archive, timeline: Timeline, target: RecoveryTarget): Promise<Timeline[]> => {
  const rivals: Timeline[] = []
  for (const other of archive.timelines) {
    if (other === timeline || other.fulls.length === 0) continue
    const isRival =
      target.kind === 'revision'
        ? other.fulls[0]!.revision <= target.revision && target.revision <= (await knownRevisionOf(archive, other))
        : (target.kind === 'newest' || startMsOf(other) <= target.timeMs) && (await overlap(archive, timeline, other))
    if (isRival) rivals.push(other)
  }
  return rivals
}

/** Tells whether one timeline was still followed after the other began. Times in the names of logs are rounded down. */
const overlap = async (archive: Archive, a: Timeline, b: Timeline): Promise<boolean> => {
  const [earlier, later] = archive.timelines.indexOf(a) < archive.timelines.indexOf(b) ? [a, b] : [b, a]
  return startMsOf(later) + NAME_TIME_RESOLUTION_MS < (await currentUntilMs(archive, earlier))
}

/** Returns the newest revision of a timeline, or the newest in the names of its files if its key is missing. */
const knownRevisionOf = async (archive: Archive, timeline: Timeline): Promise<number> => {
  const { revision, refusal } = await archive.reachOf(timeline)
  return refusal === undefined ? revision : Math.max(timeline.fulls.at(-1)!.revision, timeline.logs.at(-1)?.after ?? 0)
}

/** Tells whether two timelines are shown to have the same history. One that cannot be read shows nothing. */
const agree = async (archive: Archive, a: Timeline, b: Timeline, target: RecoveryTarget): Promise<boolean> => {
  try {
    if (target.kind !== 'revision') return await haveSameHistory(archive, a, b)
    return (await haveSameCluster(archive, a, b)) && (await haveSameChanges(archive, a, b, target.revision)) === true
  } catch {
    return false
  }
}

const twoHistories = ({ store }: Archive, a: Timeline, b: Timeline): RestoreRefusal => {
  const why = `${store.location}: the spans ${a.id} and ${b.id} overlap, and seem to be of different histories`
  return {
    manual: `${why}; choose one with --span=${a.id} or --span=${b.id}. "quorate backup list" shows them`,
    automatic: `${why}; move all files with the ID of the unwanted span in their name out of the archive. "quorate backup list" shows the spans`,
  }
}

const refusalOfTime = async (
  archive: Archive,
  timeline: Timeline,
  revision: number,
  timeMs: number,
): Promise<RestoreRefusal | undefined> => {
  const isAtEnd = revision === (await archive.endOf(timeline)).revision
  if (isAtEnd && timeMs > (await followedUntilMs(archive, timeline))) {
    const lostEnd = await findCorruptTail(archive, [timeline])
    if (lostEnd !== undefined) return corruptEnd(lostEnd, timeline, revision)
  }
  const knownMs = await effectiveRestoreTime(archive, timeline, timeMs)
  if (knownMs === undefined) return undefined
  const why = `${archive.store.location}: no archiver followed the cluster from ${isoTime(knownMs)} to ${isoTime(timeMs)}, so the state of that time is unknown; for the last state before,`
  return {
    manual: `${why} replace --to-time with --span=${timeline.id} --to-revision=${revision}`,
    automatic: `${why} set --quorate-restore-to-time=${isoTime(knownMs)}`,
  }
}

const refusalOfNewest = async (
  archive: Archive,
  timeline: Timeline,
  revision: number,
  isNamed: boolean,
): Promise<RestoreRefusal | undefined> => {
  // The corrupt end of another timeline may hide that it is the newest.
  const lostEnd = await findCorruptTail(archive, isNamed ? [timeline] : archive.timelines)
  if (lostEnd !== undefined) return corruptEnd(lostEnd, timeline, revision)
  const lost = isNamed ? undefined : await findReplaced(archive, timeline)
  if (lost === undefined) return undefined
  const why = `${archive.store.location}: the newest span, ${timeline.id}, began anew from revision 1, after the span ${lost.id} with keys`
  const [lostMs, newMs] = [await followedUntilMs(archive, lost), await followedUntilMs(archive, timeline)]
  return {
    manual: `${why}; for the earlier cluster add --span=${lost.id}, for the new one --span=${timeline.id}`,
    automatic: `${why}; for the earlier cluster set --quorate-restore-to-time=${isoTime(lostMs)}, for the new one --quorate-restore-to-time=${isoTime(newMs)}`,
  }
}

const corruptEnd = (why: string, { id }: Timeline, revision: number): RestoreRefusal => ({
  manual: `${why}; replace the file, or restore without them: --span=${id} --to-revision=${revision}, and no --to-time`,
  automatic: `${why}; replace the file, or truncate it at that byte to restore without them`,
})

/**
 * Returns the last timeline with keys before the history of `timeline` began from revision 1. When a lost cluster is set
 * up again, the archiver follows the new one, whose state is rarely the wanted one.
 *
 * The archiver may arrive after the first writes. So a later first revision counts too, unless the history is compacted,
 * as after a recovery, or has the first change of an earlier timeline, as after a gap.
 */
const findReplaced = async (archive: Archive, timeline: Timeline): Promise<Timeline | undefined> => {
  const earlier = archive.timelines
    .slice(0, archive.timelines.indexOf(timeline))
    .filter(({ fulls }) => fulls.length > 0)
  if (earlier.length === 0) return undefined
  const firstRevision = Math.min(timeline.fulls[0]!.revision, timeline.logs[0]?.after ?? Infinity)
  const isLate = firstRevision > UNUSED_REVISION
  if (isLate && !(await hasWholeHistory(archive, timeline).catch(() => false))) return undefined
  const replaced: Timeline[] = []
  for (const other of earlier) {
    // `chooseSpan` has shown that an overlapping timeline has the same history.
    if (await overlap(archive, other, timeline)) break
    if (isLate) {
      const isSame = await haveSameChanges(archive, other, timeline, UNUSED_REVISION + 1).catch(() => undefined)
      const isUsed = (await archive.reachOf(other)).revision > UNUSED_REVISION
      // Without the first change, as after the loss of a file or key, only a fall of the revision shows a new history.
      if (isSame ?? (isUsed && (await knownRevisionOf(archive, other)) <= firstRevision)) break
    }
    replaced.unshift(other)
  }
  for (const other of replaced) if (await hasKeys(archive, other)) return other
  return undefined
}

/** Tells whether the last state of a timeline has keys. One that cannot be read now may have some. */
const hasKeys = async (archive: Archive, { id }: Timeline): Promise<boolean> => {
  try {
    const { state, close } = await openPointInTime({
      archive,
      target: { kind: 'newest' },
      timeline: id,
      bumpRevision: 0,
      onCorruption: () => undefined,
    })
    await close()
    return state.keys > 0
  } catch {
    return true
  }
}
