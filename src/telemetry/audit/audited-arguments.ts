// Extracts what an audit line says about a request: its kind, keys and arguments. Only the fields listed here are read,
// so that no value, password or token can reach the log, even from a request type that is added later.

import {
  EMPTY_BYTES,
  type LeaseId,
  NO_LEASE,
  bytesOfKey,
  hexId,
  keyOf,
  type Key,
  prefixEndBytes,
} from '../../base/index.ts'
import type { MethodInfo } from '../../env/index.ts'
import {
  type AccessVisitor,
  type AuditKind,
  authpb,
  etcdserverpb as pb,
  hexLease,
  methodKindOf,
  quoratepb,
  requestKindOf,
  v3electionpb,
  v3lockpb,
} from '../../proto/index.ts'
import { jsonFieldText } from './line.ts'

export type { AuditKind }

type Op = 'put' | 'delete' | 'get' | 'compare' | 'watch' | 'queue' | 'permission'

const READS_ONLY: AccessVisitor = { range: (right) => right === 'read', lease: () => true, leases: () => true }

export function auditKindOf({ service, method }: MethodInfo, request: unknown): AuditKind {
  if (request instanceof pb.TxnRequest && requestKindOf(request).visitKeys!(request, READS_ONLY)) return 'read'
  return methodKindOf(service, method, request).audit
}

export class AuditedArguments {
  keys: { readonly op: Op; readonly key: Uint8Array; readonly end: Uint8Array }[] = []
  /** JSON fields, each after a comma. */
  fields = ''

  range(op: Op, key: Uint8Array, end: Uint8Array = EMPTY_BYTES): this {
    // Most requests have one key, and `push` on an empty array would allocate space for many.
    if (this.keys.length === 0) this.keys = [{ op, key, end }]
    else this.keys.push({ op, key, end })
    return this
  }

  /** Adds the keys of a lock or an election. */
  queue(name: Uint8Array): this {
    return this.range('queue', bytesOfKey(`${keyOf(name)}/` as Key), bytesOfKey(`${keyOf(name)}0` as Key))
  }

  with(name: string, value: Parameters<typeof jsonFieldText>[1]): this {
    this.fields += jsonFieldText(name, value)
    return this
  }

  lease(id: LeaseId): this {
    return id === NO_LEASE ? this : this.with('lease', hexLease(id))
  }
}

/** Returns the keys and arguments to log. `request` is undefined if it was unreadable, `response` after a failure. */
export function auditedArgumentsOf(request: unknown, response: unknown): AuditedArguments {
  const audited = new AuditedArguments()
  if (typeof request === 'object' && request !== null)
    ROWS.get(request.constructor)?.(audited, request as never, response)
  return audited
}

type Describe<Req> = (audited: AuditedArguments, request: Req, response: unknown) => unknown

const row = <Req>(Message: new () => Req, describe: Describe<Req>): [unknown, Describe<never>] => [Message, describe]
const lease: Describe<{ id: LeaseId }> = (s, { id }) => s.lease(id)
const account: Describe<{ name: string }> = (s, { name }) => s.with('account', name)
const role: Describe<{ role: string }> = (s, { role }) => s.with('role', role)
const prefixed: Describe<{ prefix: Uint8Array }> = (s, { prefix }) => s.range('get', prefix, prefixEndBytes(prefix))
const queued: Describe<{ name: Uint8Array; lease: LeaseId }> = (s, { name, lease }) => s.queue(name).lease(lease)

const nameIn = (names: Readonly<Record<string, number>>, value: number): string =>
  Object.keys(names).find((name) => names[name] === value) ?? String(value)
/** Leaves out the credentials of a URL. */
const urlsText = (urls: readonly string[]): string => urls.map((url) => url.slice(url.lastIndexOf('@') + 1)).join(',')

const ROWS = new Map([
  row(pb.PutRequest, (s, r) => s.range('put', r.key).lease(r.lease)),
  row(pb.DeleteRangeRequest, (s, r) => s.range('delete', r.key, r.rangeEnd)),
  row(pb.RangeRequest, (s, r) => s.range('get', r.key, r.rangeEnd).with('atRevision', r.revision || undefined)),
  row(pb.TxnRequest, (s, r, response) => {
    const result = response instanceof pb.TxnResponse ? response : undefined
    if (result !== undefined) s.fields += result.succeeded ? ',"branch":"success"' : ',"branch":"failure"'
    addTxn(s, r, result)
  }),
  row(pb.WatchCreateRequest, (s, r) =>
    s.range('watch', r.key, r.rangeEnd).with('atRevision', r.startRevision || undefined),
  ),
  row(quoratepb.UsageRequest, prefixed),
  row(quoratepb.KeysRequest, prefixed),
  row(quoratepb.HistoryRequest, (s, r) => s.range('get', r.key)),
  row(pb.CompactionRequest, (s, r) => s.with('atRevision', r.revision)),
  row(pb.LeaseGrantRequest, (s, r) => s.lease(r.id).with('ttl', r.ttl)),
  row(pb.LeaseRevokeRequest, lease),
  row(pb.LeaseKeepAliveRequest, lease),
  row(pb.LeaseTimeToLiveRequest, lease),
  row(v3lockpb.LockRequest, queued),
  row(v3lockpb.UnlockRequest, (s, r) => s.range('delete', r.key)),
  row(v3electionpb.CampaignRequest, queued),
  row(v3electionpb.LeaderRequest, (s, r) => s.queue(r.name)),
  row(v3electionpb.ProclaimRequest, (s, { leader }) => leader && s.range('put', leader.key)),
  row(v3electionpb.ResignRequest, (s, { leader }) => leader && s.range('delete', leader.key)),
  row(pb.MemberAddRequest, (s, r) => s.with('peerUrls', urlsText(r.peerUrls)).with('learner', r.isLearner)),
  row(pb.MemberUpdateRequest, (s, r) => s.with('target', hexId(r.id)).with('peerUrls', urlsText(r.peerUrls))),
  row(pb.MemberRemoveRequest, (s, r) => s.with('target', hexId(r.id))),
  row(pb.MemberPromoteRequest, (s, r) => s.with('target', hexId(r.id))),
  row(pb.MoveLeaderRequest, (s, r) => s.with('target', hexId(r.targetId))),
  row(pb.AlarmRequest, (s, r) =>
    s.with('action', nameIn(pb.AlarmAction, r.action)).with('alarm', nameIn(pb.AlarmType, r.alarm)),
  ),
  row(pb.DowngradeRequest, (s, r) => s.with('action', nameIn(pb.DowngradeAction, r.action)).with('version', r.version)),
  row(pb.AuthenticateRequest, account),
  row(pb.AuthUserAddRequest, account),
  row(pb.AuthUserGetRequest, account),
  row(pb.AuthUserDeleteRequest, account),
  row(pb.AuthUserChangePasswordRequest, account),
  row(pb.AuthUserGrantRoleRequest, (s, r) => s.with('account', r.user).with('role', r.role)),
  row(pb.AuthUserRevokeRoleRequest, (s, r) => s.with('account', r.name).with('role', r.role)),
  row(pb.AuthRoleAddRequest, (s, r) => s.with('role', r.name)),
  row(pb.AuthRoleGetRequest, role),
  row(pb.AuthRoleDeleteRequest, role),
  row(pb.AuthRoleGrantPermissionRequest, (s, { name, perm }) => {
    s.with('role', name)
    if (perm === undefined) return
    s.range('permission', perm.key, perm.rangeEnd).with('right', nameIn(authpb.PermissionType, perm.permType))
  }),
  row(pb.AuthRoleRevokePermissionRequest, (s, r) => s.with('role', r.role).range('permission', r.key, r.rangeEnd)),
])

/** Adds the keys of the compares and of the branch that ran. If the call failed, it adds both branches. */
function addTxn(
  audited: AuditedArguments,
  { compare, success, failure }: pb.TxnRequest,
  result: pb.TxnResponse | undefined,
): void {
  for (const { key, rangeEnd } of compare) audited.range('compare', key, rangeEnd)
  const ops = result === undefined ? success.concat(failure) : result.succeeded ? success : failure
  for (let i = 0; i < ops.length; i++) {
    const { requestRange: get, requestPut: put, requestDeleteRange: remove, requestTxn: txn } = ops[i]!
    if (get !== undefined) audited.range('get', get.key, get.rangeEnd)
    else if (put !== undefined) audited.range('put', put.key)
    else if (remove !== undefined) audited.range('delete', remove.key, remove.rangeEnd)
    else if (txn !== undefined) addTxn(audited, txn, result?.responses[i]?.responseTxn)
  }
}
