// Detects that the history which a reader has followed is gone, because the cluster was restored from a snapshot or
// replaced. Revisions then name other changes, so resuming at one would be silently wrong.
//
// A restore shows in another cluster id, or in a revision that goes back. A restored cluster that has the same id and
// has already passed the reader's revision cannot be told from the old one.

import { hexId } from '../../base/index.ts'
import type { etcdserverpb } from '../../proto/index.ts'
import { EtcdError } from '../api.ts'
import { withCause } from '../link/causes.ts'

/** A revision that a cluster is known to have reached. */
export interface HistoryPosition {
  /** Id of the cluster; 0 if unknown. Proxies leave it out of responses that they make themselves. */
  readonly clusterId: bigint
  readonly revision: number
}

type Headed = { readonly header: etcdserverpb.ResponseHeader | undefined }

export const NO_HISTORY_POSITION: HistoryPosition = { clusterId: 0n, revision: 0 }

export const historyPositionOf = ({ header }: Headed): HistoryPosition =>
  header === undefined ? NO_HISTORY_POSITION : { clusterId: header.clusterId, revision: header.revision }

/** @throws EtcdError DATA_LOSS if the cluster ID has changed */
export const checkSameCluster = (known: HistoryPosition, { clusterId }: HistoryPosition): void => {
  if (known.clusterId === 0n || clusterId === 0n || clusterId === known.clusterId) return
  throw restored(`its id has changed from ${hexId(known.clusterId)} to ${hexId(clusterId)}`)
}

/**
 * `current` must come from a linearizable read, since a member may lag.
 * @throws EtcdError DATA_LOSS
 */
export const checkNotRestored = (known: HistoryPosition, current: HistoryPosition): void => {
  checkSameCluster(known, current)
  if (current.revision >= known.revision) return
  throw restored(`its revision has gone back from ${known.revision} to ${current.revision}`)
}

const restored = (evidence: string): EtcdError =>
  withCause(new EtcdError('DATA_LOSS', `the cluster was restored or replaced: ${evidence}`), 'restored')
