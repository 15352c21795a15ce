// The origin of a member's data: the state from which its log began (docs/internals/membership.md#origins).
//
// The origin is a field of the WAL's metadata. etcd and earlier releases ignore that field, but copy it into each new
// segment. A process never changes its origin, so checking it once, when a peer link opens, is enough. Peer queries for
// hashes check it too, so that a different origin is never mistaken for corruption.

/**
 * The state from which a cluster began: empty, or a restored snapshot, named by its revision and digest. It is
 * `unknown` for data of etcd and of releases before 0.8.0, which record no origin.
 */
export type Origin = 'unknown' | 'empty' | `revision-${number}-${string}`

/** Reads an origin from a disk or a peer. Any other text is `unknown`. */
export const parseOrigin = (text: unknown): Origin =>
  typeof text === 'string' && /^(?:empty|revision-\d{1,16}-[\da-f]{16})$/.test(text) ? (text as Origin) : 'unknown'

/** An unknown origin matches every other. */
export const originsDiffer = (a: Origin = 'unknown', b: Origin = 'unknown'): boolean =>
  a !== b && a !== 'unknown' && b !== 'unknown'

/** Describes an origin for a message, as in "the member *began empty*". */
export function originText(origin: Origin = 'unknown'): string {
  if (origin === 'unknown') return 'has no recorded origin'
  if (origin === 'empty') return 'began empty'
  const [, revision, digest] = origin.split('-')
  return `was restored at revision ${revision} (digest ${digest})`
}

export const ORIGIN_RUNBOOK = 'docs/operating/backup.md#if-a-step-went-wrong'

export const ORIGIN_REMEDY =
  'stop each member that has the wrong data, and move its data directory and the files in any --wal-dir away; then start ' +
  'it with --initial-cluster-state=join and the others in --initial-cluster if they have a quorum, or else restore it ' +
  `from the same snapshot as they were (${ORIGIN_RUNBOOK})`
