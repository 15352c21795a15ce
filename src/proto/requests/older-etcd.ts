// Releases of etcd that check fewer permissions in a transaction than kinds.ts does: none for the lease or the
// `prev_kv` of a put, and in most of them none in nested transactions. They apply entries that we refuse, so with
// authentication the members of a mixed cluster can diverge. We cannot follow them: patch releases share one cluster
// version, and our own releases must replay a log alike.

import { parseVersion } from '../../base/index.ts'

/** For each minor version of etcd 3, the first patch release with all checks. 3.7.0 has them. */
const FIRST_STRICT_PATCH: Readonly<Record<number, number>> = { 4: 44, 5: 30, 6: 11 }

/** Returns the release to which etcd `version` must be upgraded to check like us; undefined if there is no need. */
export function releaseWithTxnChecks(version: string): string | undefined {
  const { major, minor, patch } = parseVersion(version)
  const first = major === 3 ? FIRST_STRICT_PATCH[minor] : undefined
  return first !== undefined && patch < first ? `3.${minor}.${first}` : undefined
}
