// Decides which --initial-cluster-token a running cluster has. The token is not in the replicated state, so each member
// reports what it knows (docs/internals/membership.md).
//
// A token is proven by `place.json` after a bootstrap with `auto`, and otherwise by a member ID or cluster ID that the
// flags give again. Members copy proven tokens from each other at `/quorate/cluster`, and keep them.
//
// Both a joining member and the leader check the token. The member ignores a cluster only if that has proven another
// token, and none of its members has this one in its flags. After any other mismatch it waits.

const DEFAULT_TOKEN = 'etcd-cluster'

/** One member's knowledge of its cluster's token. */
export interface TokenReport {
  /** The member's --initial-cluster-token, which may never have been the cluster's. */
  readonly flag: string
  /** Token from which the cluster's id was derived; undefined if the member has no proof of one. */
  readonly proven?: string | undefined
}

/** Reports of the members of one cluster; undefined for an etcd member or a release that reports nothing. */
export type TokenReports = readonly (TokenReport | undefined)[]

export const provenIn = (reports: TokenReports): string | undefined =>
  reports.find((report) => report?.proven !== undefined)?.proven

/**
 * Returns the cluster's token if it is not `token`. A proven token decides. Without one, the flags that most members
 * have decide; the default counts only if no member has another. A cluster accepts any token while more members report
 * nothing than agree on one.
 */
export function otherToken(token: string, reports: TokenReports): string | undefined {
  const proven = provenIn(reports)
  if (proven !== undefined) return proven === token ? undefined : proven
  const given = reports.flatMap((report) =>
    report === undefined || report.flag === DEFAULT_TOKEN ? [] : [report.flag],
  )
  const votesFor = (flag: string): number => given.filter((other) => other === flag).length
  const [first = DEFAULT_TOKEN] = [...given].sort((a, b) => votesFor(b) - votesFor(a))
  if (reports.filter((report) => report === undefined).length > votesFor(first)) return undefined
  const isAccepted = given.length === 0 ? token === DEFAULT_TOKEN : votesFor(token) === votesFor(first)
  return isAccepted ? undefined : first
}

export const tokenMismatch = (theirs: string, own: string): string =>
  `has the --initial-cluster-token ${JSON.stringify(theirs)}, not ${JSON.stringify(own)}`
