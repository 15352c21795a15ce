// Summary of a restore, with everything that its user should know about the restored point in time.

import {
  isoTime,
  RECORD_INTERVAL_MAX_MS,
  type OpenPointInTime,
  type TimelineRange,
  type RecoveryTarget,
} from '../../../backup/archive/index.js'

/** Returns the text that is printed after a restore. `timelines` are all timelines of the archive. */
export const restoreSummaryText = (
  point: OpenPointInTime,
  target: RecoveryTarget,
  timelines: readonly TimelineRange[],
  destination: string,
): string => {
  const { revision, seenMs, base, state, timeline } = point
  const { keys, leases, guessedLeases, isCompacted, bumpRevision } = state
  const seen = seenMs === undefined ? '' : `, archived at ${isoTime(seenMs)}`
  const lines = [
    `Restored revision ${revision}${seen}, to ${destination}`,
    `${keys} keys, ${leases} leases, from ${base.name} and ${revision - base.revision} revisions after it, span ${timeline.id}`,
  ]
  if (guessedLeases > 0) {
    lines.push(`${guessedLeases} leases ended before their TTL was recorded: they get 60 s`)
  }
  if (bumpRevision > 0) {
    lines.push(`Revision increased by ${bumpRevision} and everything before marked as compacted`)
  } else if (isCompacted) lines.push('History before that revision is not included')
  else lines.push('History is included')
  lines.push(state.isAuthEnabled ? 'Authentication is on' : 'Authentication is off: clients need no login')
  return [...lines, ...restoreCaveats(point, target, timelines)].map((line) => `${line}\n`).join('')
}

/** Lines that say where the timeline ends before the target, and which other timelines have the target too. */
export const restoreCaveats = (
  { timeline, seenMs }: OpenPointInTime,
  target: RecoveryTarget,
  timelines: readonly TimelineRange[],
): string[] => {
  const lines: string[] = []
  const lastMs = timelines.find((range) => range.timeline === timeline.id)?.lastMs ?? Infinity
  if (target.kind === 'time' && target.timeMs > lastMs + RECORD_INTERVAL_MAX_MS) {
    lines.push(`Nothing is known of the time from ${isoTime(lastMs)} on: changes after it are missing`)
  }
  const targetMs = target.kind === 'time' ? target.timeMs : seenMs
  for (const other of timelines) {
    if (other.timeline === timeline.id || !containsTarget(other, target, targetMs)) continue
    lines.push(
      `Span ${other.timeline} also contains that point in time, perhaps from another history: --span ${other.timeline} restores it`,
    )
  }
  return lines
}

const containsTarget = (
  { firstRevision, lastRevision, firstMs, lastMs }: TimelineRange,
  target: RecoveryTarget,
  targetMs: number | undefined,
): boolean =>
  (target.kind === 'revision' && firstRevision <= target.revision && target.revision <= lastRevision) ||
  (targetMs !== undefined && firstMs <= targetMs && targetMs <= lastMs)
