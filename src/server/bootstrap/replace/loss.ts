// Decides whether a removed member may give up its data by itself (docs/internals/membership.md).

import { type MemberId, hexId } from '../../../base/index.js'
import { type KeptLog, type LogEnd, covers } from '../../../member/index.js'

export interface LossEvidence {
  /** End of the member's log; undefined if that is corrupt. */
  readonly end: LogEnd | undefined
  /** Members that its log names, past and present. */
  readonly known: readonly MemberId[]
  /** Present members of the cluster that removed it. */
  readonly present: readonly MemberId[]
  /** Records of the removal, from those members that have one. */
  readonly reports: readonly KeptLog[]
  /** The member's own records of removals, by hex ID. */
  readonly removals?: ReadonlyMap<string, KeptLog> | undefined
}

/** Returns why the cluster may lack a committed entry of the member; undefined if it provably has all. */
export function whyLoss({ end, known, present, reports, removals }: LossEvidence): string | undefined {
  if (end?.commit === 0) return undefined
  // Both sides of a forced removal have gone on, so neither a quorum nor an index there says anything about this log.
  if (present.some((id) => (removals?.get(hexId(id)) ?? 'all') !== 'all'))
    return 'the data here was forced apart from that cluster, and may have been written to since'
  const forced = reports.find((kept) => kept !== 'all')
  if (forced === undefined) {
    // Forcing a member removes all others, so two that are left show that nobody was forced.
    const isProven = reports.length > 0 || present.filter((id) => known.includes(id)).length >= 2
    return isProven ? undefined : 'no member knows whether --force-new-cluster removed it'
  }
  if (forced === 'unknown') return 'a member that was forced into a new cluster removed it'
  if (end !== undefined && covers(forced, end)) return undefined
  return (
    `a member whose log ended at ${endText(forced)} was forced into a new cluster, and the log here ` +
    (end === undefined ? 'is corrupt' : `ends at ${endText(end)}`)
  )
}

const endText = ({ index, term }: LogEnd): string => `index ${index} of term ${term}`

export const lossRefusal = (id: MemberId, why: string): Error =>
  new Error(
    `member ${hexId(id)} was removed, but keeps its data, because the cluster may lack acknowledged writes: ${why}. ` +
      'To continue with this data, stop the members of that cluster and move their data directories away. ' +
      `To give it up and join them, start this member with --quorate-accept-loss=${hexId(id)}`,
  )
