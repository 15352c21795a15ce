// Requests and configuration changes proposed by the member itself.

import { type LeaseId, type MemberId, NO_MEMBER } from '../base/index.ts'
import type { LeaseCheckpoint } from '../core/lease/index.ts'
import { etcdserverpb, membershippb, raftpb } from '../proto/index.ts'

const { InternalRaftRequest } = etcdserverpb

export function publishRequest(
  id: MemberId,
  name: string,
  clientUrls: readonly string[],
  history = '',
): etcdserverpb.InternalRaftRequest {
  const attributes = new membershippb.Attributes()
  attributes.name = name
  attributes.clientUrls = [...clientUrls]
  const request = new InternalRaftRequest()
  request.clusterMemberAttrSet = new membershippb.ClusterMemberAttrSetRequest()
  request.clusterMemberAttrSet.memberId = id
  request.clusterMemberAttrSet.memberAttributes = attributes
  request.clusterMemberAttrSet.history = history
  return request
}

export function clusterVersionRequest(version: string): etcdserverpb.InternalRaftRequest {
  const request = new InternalRaftRequest()
  request.clusterVersionSet = new membershippb.ClusterVersionSetRequest()
  request.clusterVersionSet.ver = version
  return request
}

/** Starts a downgrade to `target`, or ends it if `target` is undefined. */
export function downgradeRequest(target: string | undefined): etcdserverpb.InternalRaftRequest {
  const request = new InternalRaftRequest()
  request.downgradeInfoSet = new membershippb.DowngradeInfoSetRequest()
  request.downgradeInfoSet.enabled = target !== undefined
  request.downgradeInfoSet.ver = target ?? ''
  return request
}

export const noSpaceAlarmRequest = (id: MemberId): etcdserverpb.InternalRaftRequest =>
  alarmRequest(id, etcdserverpb.AlarmType.NOSPACE)

export const endNoSpaceRequest = (id: MemberId): etcdserverpb.InternalRaftRequest =>
  alarmRequest(id, etcdserverpb.AlarmType.NOSPACE, etcdserverpb.AlarmAction.DEACTIVATE)

/** Returns a request that lists the alarms. It serves as an entry that goes through the log and changes nothing. */
export const listAlarmsRequest = (): etcdserverpb.InternalRaftRequest =>
  alarmRequest(NO_MEMBER, etcdserverpb.AlarmType.NONE, etcdserverpb.AlarmAction.GET)

/** `id` is `NO_MEMBER` if a member is corrupt, but it is unknown which one. */
export const corruptAlarmRequest = (id: MemberId): etcdserverpb.InternalRaftRequest =>
  alarmRequest(id, etcdserverpb.AlarmType.CORRUPT)

function alarmRequest(
  id: MemberId,
  alarm: etcdserverpb.AlarmType,
  action: etcdserverpb.AlarmAction = etcdserverpb.AlarmAction.ACTIVATE,
): etcdserverpb.InternalRaftRequest {
  const request = new InternalRaftRequest()
  request.alarm = new etcdserverpb.AlarmRequest()
  request.alarm.action = action
  request.alarm.memberId = id
  request.alarm.alarm = alarm
  return request
}

export function compactionRequest(revision: number): etcdserverpb.InternalRaftRequest {
  const request = new InternalRaftRequest()
  request.compaction = new etcdserverpb.CompactionRequest()
  request.compaction.revision = revision
  return request
}

export function leaseRevokeRequest(id: LeaseId): etcdserverpb.InternalRaftRequest {
  const request = new InternalRaftRequest()
  request.leaseRevoke = new etcdserverpb.LeaseRevokeRequest()
  request.leaseRevoke.id = id
  return request
}

export function leaseCheckpointRequest(checkpoints: readonly LeaseCheckpoint[]): etcdserverpb.InternalRaftRequest {
  const request = new InternalRaftRequest()
  request.leaseCheckpoint = new etcdserverpb.LeaseCheckpointRequest()
  for (const { id, remainingTtlSeconds } of checkpoints) {
    const checkpoint = new etcdserverpb.LeaseCheckpoint()
    checkpoint.id = id
    checkpoint.remainingTtl = remainingTtlSeconds
    request.leaseCheckpoint.checkpoints.push(checkpoint)
  }
  return request
}

export function confChange(type: raftpb.ConfChangeType, nodeId: MemberId, context?: string): raftpb.ConfChange {
  const change = new raftpb.ConfChange()
  change.type = type
  change.nodeId = nodeId
  if (context !== undefined) change.context = Buffer.from(context)
  return change
}
