// Decides whether a member has caught up, for `quorate status`, `quorate leave` and the status page. Runs in browsers too.
//
// A member has caught up when it has stored what the cluster had a moment ago. So the test takes two readings: a mark,
// and the member's index `CATCH_UP_MS` later. A lag in entries cannot decide it: under load a sound member trails by
// thousands, and in a quiet cluster a stuck one by a single entry.

/** Time that a member has to reach a mark. */
export const CATCH_UP_MS = 5000

/** The indexes of one member at one time. */
export interface Progress {
  /** Its own report. The commit index proves nothing about its disk; the applied index does. */
  readonly status: { readonly committed: number; readonly applied: number } | undefined
  /** Index up to which the leader knows it to have stored the log. etcd's leaders do not report that. */
  readonly matched: number | undefined
}

/** Returns the cluster's newest index. It includes the leader's log: while most followers are stuck, nothing commits. */
export const markOf = (members: readonly Progress[]): number =>
  Math.max(0, ...members.flatMap(({ status, matched }) => [status?.committed ?? 0, matched ?? 0]))

/** Returns the number of entries up to an earlier `mark` that one of `members` lacks; undefined when nobody reports it. */
export function lackOf({ status, matched }: Progress, mark: number, members: readonly Progress[]): number | undefined {
  if (status === undefined && matched === undefined) return undefined
  // A new leader may have dropped uncommitted entries of the mark.
  const goal = Math.min(mark, markOf(members))
  return Math.max(0, goal - Math.max(status?.applied ?? 0, matched ?? 0))
}

/** Describes a member that has not reached its mark in time. */
export const lackText = (entries: number): string =>
  `it lacks ${entries.toLocaleString('en')} ${entries === 1 ? 'entry' : 'entries'} that the cluster had ${CATCH_UP_MS / 1000} s ago. ` +
  'If that lasts, check its disk, and whether large packets reach it (MTU)'

/** Finds a member's report of a stalled disk among its errors. Such a member has not caught up, whatever its indexes. */
export const stallIn = (errors: readonly string[]): string | undefined =>
  /disk stalled: .*/.exec(errors.join('\n'))?.[0]
