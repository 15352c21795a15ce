// Summary of a restore, with everything that its user should know about the restored point in time.

import { isoTime, type OpenPointInTime } from '../../../backup/archive/index.ts'

/** Returns the text that is printed after a restore. */
export const restoreSummaryText = (point: OpenPointInTime, destination: string): string => {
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
  return lines.map((line) => `${line}\n`).join('')
}
