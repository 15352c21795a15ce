// Decides whether a member has caught up, for `quorate status`, `quorate leave` and the status page. Runs in browsers
// too.
//
// A member has caught up when it has stored what the cluster had a moment ago. So the test takes two readings: the
// cluster's newest index (the "mark"), and the member's index `MEMBER_CATCH_UP_TIMEOUT_MS` later. A lag in entries
// cannot decide it: under load a healthy member trails by thousands, and in a quiet cluster a stuck one by a
// single entry.

import { DISK_STALLED } from '../../proto/error-catalogue.ts'

/** Time within which a member must store the cluster's newest entry to count as caught up. */
export const MEMBER_CATCH_UP_TIMEOUT_MS = 5000

/** The indexes of one member at one time. */
export interface Progress {
  /** Indexes that the member itself reports. Only the applied index proves that its disk has stored the entries. */
  readonly status: { readonly committed: number; readonly applied: number } | undefined
  /** The leader's match index for this member. Leaders that run etcd do not report it. */
  readonly matched: number | undefined
}

/**
 * Returns the cluster's newest log index. Uncommitted entries count too: while most followers are stuck, the commit
 * index stands still, and they would seem to have caught up.
 */
export const newestClusterIndex = (members: readonly Progress[]): number =>
  Math.max(0, ...members.flatMap(({ status, matched }) => [status?.committed ?? 0, matched ?? 0]))

/**
 * Returns how many entries a member lacks up to `mark`, an earlier result of `newestClusterIndex`; undefined if that is
 * unknown.
 */
export function missingEntryCount(
  { status, matched }: Progress,
  mark: number,
  members: readonly Progress[],
): number | undefined {
  if (status === undefined && matched === undefined) return undefined
  // The log may now end before `mark`, because a new leader can drop uncommitted entries.
  const goal = Math.min(mark, newestClusterIndex(members))
  return Math.max(0, goal - Math.max(status?.applied ?? 0, matched ?? 0))
}

/** Describes a member that still lacks `entries` after `MEMBER_CATCH_UP_TIMEOUT_MS`. */
export const missingEntriesText = (entries: number): string =>
  `it lacks ${entries.toLocaleString('en')} ${entries === 1 ? 'entry' : 'entries'} that the cluster had ${MEMBER_CATCH_UP_TIMEOUT_MS / 1000} s ago. ` +
  'If that lasts, check its disk, and whether large packets reach it (MTU)'

/**
 * Finds a member's report of a stalled disk among its errors. Such a member has not caught up, whatever its indexes.
 */
export function findDiskStall(errors: readonly string[]): string | undefined {
  const line = errors.flatMap((error) => error.split(/\r?\n/)).find((each) => each.includes(DISK_STALLED))
  return line?.slice(line.indexOf(DISK_STALLED))
}
