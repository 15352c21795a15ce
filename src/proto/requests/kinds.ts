// Properties of each kind of request, in one table: quota cost, required permissions, text in log lines, and trace
// span. A new write needs a row here, a call in api/grpc/ and its effect in core/apply/state-machine.ts. Tables in
// telemetry/ are keyed by `ClientMethod` or `Operation`, so the type checker reports a missing entry.
//
// A request that is not in the table needs root, so a new kind of request is restricted by default.

import { EMPTY_BYTES, type LeaseId, NO_LEASE } from '../../base/index.ts'
import * as etcdserverpb from '../generated/etcdserverpb.ts'
import * as quoratepb from '../generated/quoratepb.ts'
import type * as v3electionpb from '../generated/v3electionpb.ts'
import type * as v3lockpb from '../generated/v3lockpb.ts'
import type { WireCodec } from '../wire.ts'
import {
  type SpanAttribute,
  compactionText,
  cutText,
  deleteText,
  headerText,
  hexLease,
  putText,
  rangeAttributes,
  rangeText,
  decodeUtf8Text,
  txnAttributes,
  txnText,
} from './text.ts'

/** The identity that a request requires. Permissions for its keys are checked separately. */
export type AuthRequirement =
  /** Anybody may make the request, given permission for its keys. */
  | 'nothing'
  /** Everybody with a token or a client certificate, even one without a name (etcd's `requireAuthInfo`). */
  | 'user'
  /** Root, or a user who reads their own user record or one of their roles. */
  | 'own'
  | 'root'

/**
 * The members that check the `AuthRequirement` of a request that goes through Raft. Permissions for keys are always
 * checked when a write is applied.
 */
type Authorizer =
  /** The member that received the call. */
  | 'receiver'
  /** Every member, when it applies the entry. */
  | 'appliers'

export type KeyAccess = 'read' | 'write'

/** Receives the keys that a request reads or writes. Each method returns whether to continue. */
export interface AccessVisitor {
  range(right: KeyAccess, key: Uint8Array, rangeEnd: Uint8Array): boolean
  /** All keys of a lease. */
  lease(right: KeyAccess, id: LeaseId): boolean
  /** All keys of all leases. */
  leases(right: KeyAccess): boolean
}

const { KVService, WatchService, LeaseService, ClusterService, MaintenanceService, AuthService } = etcdserverpb

/** Services of etcd's main API; Lock and Election are built on them. */
export const ETCD_SERVICES = [KVService, WatchService, LeaseService, ClusterService, MaintenanceService, AuthService]

type MethodNames<Service> = Service extends { readonly methods: Record<string, { readonly name: infer Name }> }
  ? Name
  : never

/** Name of a method of the client port, apart from health checks. */
export type ClientMethod = MethodNames<
  | (typeof ETCD_SERVICES)[number]
  | typeof v3lockpb.LockService
  | typeof v3electionpb.ElectionService
  | typeof quoratepb.InspectService
>

/** etcd's name for a request about keys or leases, in traces. */
export type TracedOperation = 'range' | 'put' | 'delete_range' | 'txn' | 'compact' | 'lease_grant' | 'lease_revoke'

export interface RequestKind<Req = object> {
  readonly requirement: AuthRequirement | ((request: Req) => AuthRequirement)
  readonly authorizedBy?: Authorizer
  /**
   * Visits every range of keys that the request may read or write, in any branch, until the visitor stops it. Returns
   * whether all were visited.
   */
  readonly visitKeys?: (request: Req, visitor: AccessVisitor) => boolean
  /** Whether the request changes the store or leases, which a CORRUPT alarm forbids. */
  readonly isWrite?: boolean
  /** etcd's estimate of the bytes that the request adds. If not 0, it must fit the quota, and NOSPACE rejects it. */
  readonly costBytes?: (request: Req) => number
  /** Keys and options for log lines, never values. */
  readonly text?: (request: Req) => string
  /** Name of the trace span that etcd creates as a child of the gRPC call's span. */
  readonly span?: TracedOperation
  readonly attributes?: (request: Req) => SpanAttribute[]
  /** Codecs of the request and its response, if log lines state their sizes. */
  readonly codecs?: { readonly request: WireCodec<Req>; readonly response: Pick<WireCodec<never>, 'encode'> }
}

/**
 * The quota check charges each put and lease grant a fixed overhead for index and page space (etcd
 * server/storage/quota.go). It charges nothing for deletes, so that a full store can be emptied.
 */
const PUT_OVERHEAD_BYTES = 256
const LEASE_OVERHEAD_BYTES = 64
/** The key that an empty key stands for in a watch. */
const FIRST_KEY = new Uint8Array([0])

const row = <Req extends object>(
  Message: new () => Req,
  kind: RequestKind<Req>,
): readonly [message: unknown, kind: RequestKind] => [Message, kind as unknown as RequestKind]

const AUTH_ADMIN: RequestKind = { requirement: 'root', authorizedBy: 'appliers' }

const KINDS: ReadonlyMap<unknown, RequestKind> = new Map([
  row(etcdserverpb.PutRequest, {
    requirement: 'nothing',
    isWrite: true,
    visitKeys: visitPut,
    costBytes: costOfPut,
    text: putText,
    span: 'put',
    codecs: KVService.methods.put,
    attributes: ({ key }) => [['key', decodeUtf8Text(key)]],
  }),
  row(etcdserverpb.DeleteRangeRequest, {
    requirement: 'nothing',
    isWrite: true,
    visitKeys: ({ key, rangeEnd, prevKv }, visitor) =>
      visitor.range('write', key, rangeEnd) && (!prevKv || visitor.range('read', key, rangeEnd)),
    text: deleteText,
    span: 'delete_range',
    codecs: KVService.methods.deleteRange,
    attributes: ({ key, rangeEnd }) => [
      ['range_begin', decodeUtf8Text(key)],
      ['range_end', decodeUtf8Text(rangeEnd)],
    ],
  }),
  row(etcdserverpb.TxnRequest, {
    requirement: 'nothing',
    isWrite: true,
    visitKeys: visitTxn,
    costBytes: costOfTxn,
    text: txnText,
    span: 'txn',
    codecs: KVService.methods.txn,
    attributes: txnAttributes,
  }),
  row(etcdserverpb.CompactionRequest, {
    requirement: 'root',
    authorizedBy: 'receiver',
    isWrite: true,
    text: compactionText,
    span: 'compact',
    codecs: KVService.methods.compact,
    attributes: ({ physical, revision }) => [
      ['is_physical', physical],
      ['rev', revision],
    ],
  }),
  row(etcdserverpb.LeaseGrantRequest, {
    requirement: 'user',
    authorizedBy: 'receiver',
    isWrite: true,
    costBytes: () => LEASE_OVERHEAD_BYTES,
    text: ({ id, ttl }) => `ttl:${ttl}-second id:${hexLease(id)}`,
    span: 'lease_grant',
    codecs: LeaseService.methods.leaseGrant,
    // Without an id the member chooses one later.
    attributes: ({ id, ttl }) => [...(id === NO_LEASE ? [] : [['id', id] as const]), ['ttl', ttl]],
  }),
  row(etcdserverpb.LeaseRevokeRequest, {
    requirement: 'user',
    authorizedBy: 'receiver',
    isWrite: true,
    visitKeys: ({ id }, visitor) => visitor.lease('write', id),
    text: ({ id }) => `id:${hexLease(id)}`,
    span: 'lease_revoke',
    codecs: LeaseService.methods.leaseRevoke,
    attributes: ({ id }) => [['id', id]],
  }),
  row(etcdserverpb.LeaseCheckpointRequest, {
    requirement: 'root',
    codecs: { request: etcdserverpb.LeaseCheckpointRequestCodec, response: etcdserverpb.LeaseCheckpointResponseCodec },
  }),
  row(etcdserverpb.AlarmRequest, {
    // Every user may list alarms, but not change them.
    requirement: ({ action }) => (action === etcdserverpb.AlarmAction.GET ? 'user' : 'root'),
    authorizedBy: 'receiver',
    codecs: MaintenanceService.methods.alarm,
  }),
  row(etcdserverpb.RangeRequest, {
    requirement: 'nothing',
    visitKeys: ({ key, rangeEnd }, visitor) => visitor.range('read', key, rangeEnd),
    text: rangeText,
    span: 'range',
    codecs: KVService.methods.range,
    attributes: rangeAttributes,
  }),
  row(etcdserverpb.WatchCreateRequest, {
    requirement: 'nothing',
    visitKeys: ({ key, rangeEnd }, visitor) => visitor.range('read', key.length === 0 ? FIRST_KEY : key, rangeEnd),
  }),
  row(etcdserverpb.LeaseKeepAliveRequest, {
    requirement: 'user',
    visitKeys: ({ id }, visitor) => visitor.lease('write', id),
  }),
  row(etcdserverpb.LeaseTimeToLiveRequest, {
    requirement: 'user',
    visitKeys: ({ id, keys }, visitor) => !keys || visitor.lease('read', id),
  }),
  row(etcdserverpb.LeaseLeasesRequest, {
    requirement: 'user',
    visitKeys: (_request, visitor) => visitor.leases('read'),
  }),
  // Usage and Keys need no check of keys here: their responses leave out what the user may not read.
  row(quoratepb.UsageRequest, { requirement: 'user' }),
  row(quoratepb.KeysRequest, { requirement: 'user' }),
  row(quoratepb.HistoryRequest, {
    requirement: 'nothing',
    visitKeys: ({ key }, visitor) => visitor.range('read', key, EMPTY_BYTES),
  }),
  row(etcdserverpb.MemberListRequest, { requirement: 'user' }),
  row(etcdserverpb.StatusRequest, { requirement: 'user' }),
  row(etcdserverpb.AuthenticateRequest, { requirement: 'nothing' }),
  row(etcdserverpb.InternalAuthenticateRequest, { requirement: 'nothing', authorizedBy: 'appliers' }),
  row(etcdserverpb.AuthStatusRequest, { requirement: 'nothing', authorizedBy: 'appliers' }),
  row(etcdserverpb.AuthUserGetRequest, { requirement: 'own', authorizedBy: 'appliers' }),
  row(etcdserverpb.AuthRoleGetRequest, { requirement: 'own', authorizedBy: 'appliers' }),
  row(etcdserverpb.AuthEnableRequest, AUTH_ADMIN),
  row(etcdserverpb.AuthDisableRequest, AUTH_ADMIN),
  row(etcdserverpb.AuthUserAddRequest, AUTH_ADMIN),
  row(etcdserverpb.AuthUserDeleteRequest, AUTH_ADMIN),
  row(etcdserverpb.AuthUserListRequest, AUTH_ADMIN),
  row(etcdserverpb.AuthUserChangePasswordRequest, AUTH_ADMIN),
  row(etcdserverpb.AuthUserGrantRoleRequest, AUTH_ADMIN),
  row(etcdserverpb.AuthUserRevokeRoleRequest, AUTH_ADMIN),
  row(etcdserverpb.AuthRoleAddRequest, AUTH_ADMIN),
  row(etcdserverpb.AuthRoleDeleteRequest, AUTH_ADMIN),
  row(etcdserverpb.AuthRoleListRequest, AUTH_ADMIN),
  row(etcdserverpb.AuthRoleGrantPermissionRequest, AUTH_ADMIN),
  row(etcdserverpb.AuthRoleRevokePermissionRequest, AUTH_ADMIN),
])

const CLOSED: RequestKind = { requirement: 'root' }

export const requestKindOf = (request: object): RequestKind => KINDS.get(request.constructor) ?? CLOSED

export function authRequirementOf(request: object): AuthRequirement {
  const { requirement } = requestKindOf(request)
  return typeof requirement === 'string' ? requirement : requirement(request)
}

/** Returns the body of a logged request, which is its only message besides the header, and the name of its field. */
export function requestBodyField(
  request: etcdserverpb.InternalRaftRequest,
): readonly [name: string, body: object] | undefined {
  for (const [name, value] of Object.entries(request) as [string, unknown][]) {
    if (name !== 'header' && typeof value === 'object' && value !== null) return [name, value]
  }
  return undefined
}

/** Returns the body like `requestBodyField`, with a fast path for the common requests. */
export const raftRequestBody = (request: etcdserverpb.InternalRaftRequest): object | undefined =>
  request.put ??
  request.txn ??
  request.deleteRange ??
  request.leaseGrant ??
  request.leaseRevoke ??
  request.leaseCheckpoint ??
  requestBodyField(request)?.[1]

/** Returns the operations of both branches at any depth: which ones run is known only when they are applied. */
export const allTxnOperations = (txn: etcdserverpb.TxnRequest | undefined): readonly etcdserverpb.RequestOp[] =>
  txn === undefined
    ? []
    : [...txn.success, ...txn.failure].flatMap((op) =>
        op.requestTxn === undefined ? op : allTxnOperations(op.requestTxn),
      )

export function quotaCostOf(request: etcdserverpb.InternalRaftRequest): number {
  const body = raftRequestBody(request)
  return body === undefined ? 0 : (requestKindOf(body).costBytes?.(body) ?? 0)
}

function costOfPut({ key, value }: etcdserverpb.PutRequest): number {
  return PUT_OVERHEAD_BYTES + key.length + value.length
}

/** Returns the cost of the more expensive branch, nested transactions included. */
function costOfTxn({ success, failure }: etcdserverpb.TxnRequest): number {
  return Math.max(costOfOps(success), costOfOps(failure))
}

function costOfOps(ops: readonly etcdserverpb.RequestOp[]): number {
  let cost = 0
  for (const op of ops) {
    if (op.requestPut !== undefined) cost += costOfPut(op.requestPut)
    else if (op.requestTxn !== undefined) cost += costOfTxn(op.requestTxn)
  }
  return cost
}

/**
 * Attaching a key to a lease needs permission to write all keys of that lease: a user who may not revoke a lease may
 * not use it either.
 */
function visitPut({ key, lease, prevKv }: etcdserverpb.PutRequest, visitor: AccessVisitor): boolean {
  if (!visitor.range('write', key, EMPTY_BYTES) || (prevKv && !visitor.range('read', key, EMPTY_BYTES))) return false
  return lease === NO_LEASE || visitor.lease('write', lease)
}

/** Compared keys count as read. Both branches are visited, since the choice is not known before applying. */
function visitTxn(txn: etcdserverpb.TxnRequest, visitor: AccessVisitor): boolean {
  const visitOp = (op: etcdserverpb.RequestOp): boolean => {
    const request = op.requestRange ?? op.requestPut ?? op.requestDeleteRange ?? op.requestTxn
    return request === undefined || requestKindOf(request).visitKeys!(request, visitor)
  }
  return (
    txn.compare.every(({ key, rangeEnd }) => visitor.range('read', key, rangeEnd)) &&
    txn.success.every(visitOp) &&
    txn.failure.every(visitOp)
  )
}

/** Returns a request's text for log lines; empty for kinds of request that have no `text`. */
export function requestText(request: unknown): string {
  return cutText(uncutText(request))
}

/** Returns the text of a logged request, header first. */
export function proposalText(request: etcdserverpb.InternalRaftRequest): string {
  const header = `header:<${request.header === undefined ? `ID:${request.id}` : headerText(request.header)}>`
  const found = requestBodyField(request)
  if (found === undefined) return cutText(header)
  const [name, body] = found
  const field = name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)
  return cutText(`${header} ${field}:<${uncutText(body)}>`)
}

const uncutText = (request: unknown): string =>
  typeof request === 'object' && request !== null ? (requestKindOf(request).text?.(request) ?? '') : ''
