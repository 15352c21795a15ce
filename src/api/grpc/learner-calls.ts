// Calls that a member without a vote serves: a few as a plain learner, and reads as a read replica
// (docs/operating/replicas.md).

import type { MemberId } from '../../base/index.js'
import type { MethodInfo, Status } from '../../env/index.js'
import type { MemberApi } from '../../member/index.js'
import { etcdserverpb, isReadOnly, quoratepb } from '../../proto/index.js'
import { errors } from './error-catalogue.js'

/** Calls that a replica serves only within its lag bound. */
const READS: ReadonlyMap<string, readonly string[]> = new Map([
  ['etcdserverpb.KV', ['Range', 'RangeStream']],
  ['etcdserverpb.Watch', ['Watch']],
  ['etcdserverpb.Lease', ['LeaseTimeToLive', 'LeaseLeases']],
  ['v3electionpb.Election', ['Leader', 'Observe']],
  ['quoratepb.Inspect', ['Keys', 'History']],
  ['grpc.health.v1.Health', ['Check', 'List', 'Watch']],
])

/** Returns the reason why the learner `member` refuses a call. `request` is undefined for a stream. */
export function learnerRefusal(member: MemberApi, method: MethodInfo, request: unknown): Status | undefined {
  if (member.isReadReplica) {
    // A login needs the leader, and would wait for it until the request timeout.
    if (isRead(method, request) || request instanceof etcdserverpb.AuthenticateRequest) return member.lagRefusal
    if (isMaintenance(request)) return undefined
  }
  return isForLearners(method, request, member.id) ? undefined : errors.notSupportedForLearner
}

export const isRead = ({ service, method }: MethodInfo, request?: unknown): boolean =>
  request instanceof etcdserverpb.TxnRequest ? isReadOnly(request) : READS.get(service)?.includes(method) === true

/** Reports whether a call is maintenance of a replica, which is served whatever its lag. */
const isMaintenance = (request: unknown): boolean =>
  request instanceof etcdserverpb.MemberListRequest ||
  request instanceof etcdserverpb.HashRequest ||
  request instanceof etcdserverpb.HashKVRequest ||
  request instanceof etcdserverpb.AuthStatusRequest ||
  (request instanceof etcdserverpb.AlarmRequest && request.action === etcdserverpb.AlarmAction.GET)

/**
 * Differs: etcd's learner accepts no login, does not list the members, and refuses to defragment or to leave its
 * cluster.
 */
const isForLearners = ({ service, method }: MethodInfo, request: unknown, self: MemberId): boolean =>
  (service === 'etcdserverpb.Maintenance' && method === 'Snapshot') ||
  request instanceof etcdserverpb.StatusRequest ||
  request instanceof etcdserverpb.DefragmentRequest ||
  request instanceof quoratepb.UsageRequest ||
  request instanceof quoratepb.ActivityRequest ||
  request instanceof etcdserverpb.AuthenticateRequest ||
  (request instanceof etcdserverpb.MemberListRequest && !request.linearizable) ||
  (request instanceof etcdserverpb.MemberRemoveRequest && request.id === self) ||
  ((request instanceof etcdserverpb.RangeRequest ||
    request instanceof quoratepb.KeysRequest ||
    request instanceof quoratepb.HistoryRequest) &&
    request.serializable)
