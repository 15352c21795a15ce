// Brings a membership up to date from log entries, without applying anything else in them.

import type { LogEntry, Logger } from '../../env/index.ts'
import { decodeLogEntryRequest, type etcdserverpb, isLegacyRequest, raftpb } from '../../proto/index.ts'
import { decideConfigChange } from './config-changes.ts'
import { applyLegacyRequest } from './legacy.ts'
import type { Membership } from './membership.ts'

/** Applies the parts of `entries` that concern members or the cluster version. */
export function replayMembership(membership: Membership, entries: readonly LogEntry[], logger: Logger): void {
  for (const { type, data } of entries) {
    if (type === raftpb.EntryType.EntryConfChange)
      decideConfigChange(raftpb.ConfChangeCodec.decode(data, 0, data.length), membership, logger)
    else if (isLegacyRequest(data)) applyLegacyRequest(data, membership)
    else applyClusterRequest(decodeLogEntryRequest(data), membership)
  }
}

/** Applies a request about a member's attributes, the cluster version or a downgrade; false for any other. */
export function applyClusterRequest(request: etcdserverpb.InternalRaftRequest, membership: Membership): boolean {
  const { clusterVersionSet, clusterMemberAttrSet, downgradeInfoSet } = request
  if (clusterVersionSet !== undefined) {
    membership.setClusterVersion(clusterVersionSet.ver)
    return true
  }
  if (clusterMemberAttrSet !== undefined) {
    const { memberId, memberAttributes } = clusterMemberAttrSet
    membership.setAttributes(memberId, memberAttributes?.name ?? '', memberAttributes?.clientUrls ?? [])
    return true
  }
  if (downgradeInfoSet !== undefined) {
    membership.setDowngrade(downgradeInfoSet.enabled ? downgradeInfoSet.ver : undefined)
    return true
  }
  return false
}
