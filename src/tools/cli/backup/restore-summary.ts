// Summary of a restore, with everything that its user should know about the moment.

import { isoTime, type OpenPointInTime, type SpanRange, type Target } from '../../../backup/archive/index.js'

/** Without changes an archiver records at this interval that nothing is missing, possibly with a small delay. */
const KNOWN_AFTER_MS = 15_000

/** `spans`: all spans of the archive. */
export const summaryOf = (
  moment: OpenPointInTime,
  target: Target,
  spans: readonly SpanRange[],
  place: string,
): string => {
  const { revision, seenMs, base, state, span } = moment
  const { keys, leases, guessedLeases, isCompacted, isKubernetes, bumpRevision } = state
  const seen = seenMs === undefined ? '' : `, archived at ${isoTime(seenMs)}`
  const lines = [
    `Restored revision ${revision}${seen}, to ${place}`,
    `${keys} keys, ${leases} leases, from ${base.name} and ${revision - base.revision} revisions behind it, span ${span.id}`,
  ]
  if (guessedLeases > 0) {
    lines.push(`${guessedLeases} leases ended before their time was known: they have 60 s`)
  }
  if (bumpRevision > 0) {
    const why = isKubernetes ? ' (a store of Kubernetes)' : ''
    lines.push(`Revision increased by ${bumpRevision} and everything before marked as compacted${why}`)
  } else if (isCompacted) lines.push('History before that revision is left out')
  else lines.push('With its history')
  const lastMs = spans.find((range) => range.span === span.id)?.lastMs ?? Infinity
  if (target.kind === 'time' && target.timeMs > lastMs + KNOWN_AFTER_MS) {
    lines.push(`Nothing is known of the time from ${isoTime(lastMs)} on: changes after it are missing`)
  }
  const momentMs = target.kind === 'time' ? target.timeMs : seenMs
  for (const other of spans) {
    if (other.span === span.id || !hasMoment(other, target, momentMs)) continue
    lines.push(`Span ${other.span} has that moment too, perhaps of another history: --span ${other.span} restores it`)
  }
  return lines.map((line) => `${line}\n`).join('')
}

const hasMoment = (
  { firstRevision, lastRevision, firstMs, lastMs }: SpanRange,
  target: Target,
  momentMs: number | undefined,
): boolean =>
  (target.kind === 'revision' && firstRevision <= target.revision && target.revision <= lastRevision) ||
  (momentMs !== undefined && firstMs <= momentMs && momentMs <= lastMs)
