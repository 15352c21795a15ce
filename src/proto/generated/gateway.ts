// Generated from proto/gateway.yaml and the packages that it names by scripts/generate-proto.mjs. Do not edit.

import { JsonMessage } from '../json/message.ts'
import type { GatewayRoute } from '../json/types.ts'
import { keyValueText } from '../json/key-value-text.ts'
import * as authpb from './authpb.ts'
import * as etcdserverpb from './etcdserverpb.ts'
import * as mvccpb from './mvccpb.ts'
import * as quoratepb from './quoratepb.ts'
import * as v3electionpb from './v3electionpb.ts'
import * as v3lockpb from './v3lockpb.ts'

const mvccpbKeyValue: JsonMessage<mvccpb.KeyValue> = new JsonMessage(mvccpb.KeyValue, mvccpb.KeyValueCodec, [
  { name: 'key', protoName: 'key', kind: 'bytes' },
  { name: 'createRevision', protoName: 'create_revision', kind: 'int64', jsonName: 'createRevision' },
  { name: 'modRevision', protoName: 'mod_revision', kind: 'int64', jsonName: 'modRevision' },
  { name: 'version', protoName: 'version', kind: 'int64' },
  { name: 'value', protoName: 'value', kind: 'bytes' },
  { name: 'lease', protoName: 'lease', kind: 'int64', isWide: true },
], { encodedText: keyValueText })

const mvccpbEvent: JsonMessage<mvccpb.Event> = new JsonMessage(mvccpb.Event, mvccpb.EventCodec, [
  { name: 'type', protoName: 'type', kind: 'enum', values: mvccpb.EventType },
  { name: 'kv', protoName: 'kv', kind: 'raw', number: 2, message: () => mvccpbKeyValue },
  { name: 'prevKv', protoName: 'prev_kv', kind: 'raw', jsonName: 'prevKv', number: 3, message: () => mvccpbKeyValue },
])

const authpbUserAddOptions: JsonMessage<authpb.UserAddOptions> = new JsonMessage(authpb.UserAddOptions, authpb.UserAddOptionsCodec, [
  { name: 'noPassword', protoName: 'no_password', kind: 'bool', jsonName: 'noPassword' },
])

const authpbPermission: JsonMessage<authpb.Permission> = new JsonMessage(authpb.Permission, authpb.PermissionCodec, [
  { name: 'permType', protoName: 'permType', kind: 'enum', values: authpb.PermissionType },
  { name: 'key', protoName: 'key', kind: 'bytes' },
  { name: 'rangeEnd', protoName: 'range_end', kind: 'bytes', jsonName: 'rangeEnd' },
])

const etcdserverpbResponseHeader: JsonMessage<etcdserverpb.ResponseHeader> = new JsonMessage(etcdserverpb.ResponseHeader, etcdserverpb.ResponseHeaderCodec, [
  { name: 'clusterId', protoName: 'cluster_id', kind: 'uint64', jsonName: 'clusterId', isWide: true },
  { name: 'memberId', protoName: 'member_id', kind: 'uint64', jsonName: 'memberId', isWide: true },
  { name: 'revision', protoName: 'revision', kind: 'int64' },
  { name: 'raftTerm', protoName: 'raft_term', kind: 'uint64', jsonName: 'raftTerm' },
])

const etcdserverpbRangeRequest: JsonMessage<etcdserverpb.RangeRequest> = new JsonMessage(etcdserverpb.RangeRequest, etcdserverpb.RangeRequestCodec, [
  { name: 'key', protoName: 'key', kind: 'bytes' },
  { name: 'rangeEnd', protoName: 'range_end', kind: 'bytes', jsonName: 'rangeEnd' },
  { name: 'limit', protoName: 'limit', kind: 'int64' },
  { name: 'revision', protoName: 'revision', kind: 'int64' },
  { name: 'sortOrder', protoName: 'sort_order', kind: 'enum', jsonName: 'sortOrder', values: etcdserverpb.SortOrder },
  { name: 'sortTarget', protoName: 'sort_target', kind: 'enum', jsonName: 'sortTarget', values: etcdserverpb.SortTarget },
  { name: 'serializable', protoName: 'serializable', kind: 'bool' },
  { name: 'keysOnly', protoName: 'keys_only', kind: 'bool', jsonName: 'keysOnly' },
  { name: 'countOnly', protoName: 'count_only', kind: 'bool', jsonName: 'countOnly' },
  { name: 'minModRevision', protoName: 'min_mod_revision', kind: 'int64', jsonName: 'minModRevision' },
  { name: 'maxModRevision', protoName: 'max_mod_revision', kind: 'int64', jsonName: 'maxModRevision' },
  { name: 'minCreateRevision', protoName: 'min_create_revision', kind: 'int64', jsonName: 'minCreateRevision' },
  { name: 'maxCreateRevision', protoName: 'max_create_revision', kind: 'int64', jsonName: 'maxCreateRevision' },
])

const etcdserverpbRangeResponse: JsonMessage<etcdserverpb.RangeResponse> = new JsonMessage(etcdserverpb.RangeResponse, etcdserverpb.RangeResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'kvs', protoName: 'kvs', kind: 'raw', isList: true, number: 2, message: () => mvccpbKeyValue },
  { name: 'more', protoName: 'more', kind: 'bool' },
  { name: 'count', protoName: 'count', kind: 'int64' },
])

const etcdserverpbPutRequest: JsonMessage<etcdserverpb.PutRequest> = new JsonMessage(etcdserverpb.PutRequest, etcdserverpb.PutRequestCodec, [
  { name: 'key', protoName: 'key', kind: 'bytes' },
  { name: 'value', protoName: 'value', kind: 'bytes' },
  { name: 'lease', protoName: 'lease', kind: 'int64', isWide: true },
  { name: 'prevKv', protoName: 'prev_kv', kind: 'bool', jsonName: 'prevKv' },
  { name: 'ignoreValue', protoName: 'ignore_value', kind: 'bool', jsonName: 'ignoreValue' },
  { name: 'ignoreLease', protoName: 'ignore_lease', kind: 'bool', jsonName: 'ignoreLease' },
])

const etcdserverpbPutResponse: JsonMessage<etcdserverpb.PutResponse> = new JsonMessage(etcdserverpb.PutResponse, etcdserverpb.PutResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'prevKv', protoName: 'prev_kv', kind: 'raw', jsonName: 'prevKv', number: 2, message: () => mvccpbKeyValue },
])

const etcdserverpbDeleteRangeRequest: JsonMessage<etcdserverpb.DeleteRangeRequest> = new JsonMessage(etcdserverpb.DeleteRangeRequest, etcdserverpb.DeleteRangeRequestCodec, [
  { name: 'key', protoName: 'key', kind: 'bytes' },
  { name: 'rangeEnd', protoName: 'range_end', kind: 'bytes', jsonName: 'rangeEnd' },
  { name: 'prevKv', protoName: 'prev_kv', kind: 'bool', jsonName: 'prevKv' },
])

const etcdserverpbDeleteRangeResponse: JsonMessage<etcdserverpb.DeleteRangeResponse> = new JsonMessage(etcdserverpb.DeleteRangeResponse, etcdserverpb.DeleteRangeResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'deleted', protoName: 'deleted', kind: 'int64' },
  { name: 'prevKvs', protoName: 'prev_kvs', kind: 'raw', jsonName: 'prevKvs', isList: true, number: 3, message: () => mvccpbKeyValue },
])

const etcdserverpbRequestOp: JsonMessage<etcdserverpb.RequestOp> = new JsonMessage(etcdserverpb.RequestOp, etcdserverpb.RequestOpCodec, [
  { name: 'requestRange', protoName: 'request_range', kind: 'message', jsonName: 'requestRange', oneof: 'etcdserverpb.RequestOp.request', number: 1, message: () => etcdserverpbRangeRequest },
  { name: 'requestPut', protoName: 'request_put', kind: 'message', jsonName: 'requestPut', oneof: 'etcdserverpb.RequestOp.request', number: 2, message: () => etcdserverpbPutRequest },
  { name: 'requestDeleteRange', protoName: 'request_delete_range', kind: 'message', jsonName: 'requestDeleteRange', oneof: 'etcdserverpb.RequestOp.request', number: 3, message: () => etcdserverpbDeleteRangeRequest },
  { name: 'requestTxn', protoName: 'request_txn', kind: 'message', jsonName: 'requestTxn', oneof: 'etcdserverpb.RequestOp.request', number: 4, message: () => etcdserverpbTxnRequest },
])

const etcdserverpbResponseOp: JsonMessage<etcdserverpb.ResponseOp> = new JsonMessage(etcdserverpb.ResponseOp, etcdserverpb.ResponseOpCodec, [
  { name: 'responseRange', protoName: 'response_range', kind: 'message', jsonName: 'responseRange', oneof: 'etcdserverpb.ResponseOp.response', number: 1, message: () => etcdserverpbRangeResponse },
  { name: 'responsePut', protoName: 'response_put', kind: 'message', jsonName: 'responsePut', oneof: 'etcdserverpb.ResponseOp.response', number: 2, message: () => etcdserverpbPutResponse },
  { name: 'responseDeleteRange', protoName: 'response_delete_range', kind: 'message', jsonName: 'responseDeleteRange', oneof: 'etcdserverpb.ResponseOp.response', number: 3, message: () => etcdserverpbDeleteRangeResponse },
  { name: 'responseTxn', protoName: 'response_txn', kind: 'message', jsonName: 'responseTxn', oneof: 'etcdserverpb.ResponseOp.response', number: 4, message: () => etcdserverpbTxnResponse },
])

const etcdserverpbCompare: JsonMessage<etcdserverpb.Compare> = new JsonMessage(etcdserverpb.Compare, etcdserverpb.CompareCodec, [
  { name: 'result', protoName: 'result', kind: 'enum', values: etcdserverpb.CompareResult },
  { name: 'target', protoName: 'target', kind: 'enum', values: etcdserverpb.CompareTarget },
  { name: 'key', protoName: 'key', kind: 'bytes' },
  { name: 'version', protoName: 'version', kind: 'int64', oneof: 'etcdserverpb.Compare.target_union' },
  { name: 'createRevision', protoName: 'create_revision', kind: 'int64', jsonName: 'createRevision', oneof: 'etcdserverpb.Compare.target_union' },
  { name: 'modRevision', protoName: 'mod_revision', kind: 'int64', jsonName: 'modRevision', oneof: 'etcdserverpb.Compare.target_union' },
  { name: 'value', protoName: 'value', kind: 'bytes', oneof: 'etcdserverpb.Compare.target_union' },
  { name: 'lease', protoName: 'lease', kind: 'int64', isWide: true, oneof: 'etcdserverpb.Compare.target_union' },
  { name: 'rangeEnd', protoName: 'range_end', kind: 'bytes', jsonName: 'rangeEnd' },
])

const etcdserverpbTxnRequest: JsonMessage<etcdserverpb.TxnRequest> = new JsonMessage(etcdserverpb.TxnRequest, etcdserverpb.TxnRequestCodec, [
  { name: 'compare', protoName: 'compare', kind: 'message', isList: true, number: 1, message: () => etcdserverpbCompare },
  { name: 'success', protoName: 'success', kind: 'message', isList: true, number: 2, message: () => etcdserverpbRequestOp },
  { name: 'failure', protoName: 'failure', kind: 'message', isList: true, number: 3, message: () => etcdserverpbRequestOp },
])

const etcdserverpbTxnResponse: JsonMessage<etcdserverpb.TxnResponse> = new JsonMessage(etcdserverpb.TxnResponse, etcdserverpb.TxnResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'succeeded', protoName: 'succeeded', kind: 'bool' },
  { name: 'responses', protoName: 'responses', kind: 'message', isList: true, number: 3, message: () => etcdserverpbResponseOp },
])

const etcdserverpbCompactionRequest: JsonMessage<etcdserverpb.CompactionRequest> = new JsonMessage(etcdserverpb.CompactionRequest, etcdserverpb.CompactionRequestCodec, [
  { name: 'revision', protoName: 'revision', kind: 'int64' },
  { name: 'physical', protoName: 'physical', kind: 'bool' },
])

const etcdserverpbCompactionResponse: JsonMessage<etcdserverpb.CompactionResponse> = new JsonMessage(etcdserverpb.CompactionResponse, etcdserverpb.CompactionResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
])

const etcdserverpbHashRequest: JsonMessage<etcdserverpb.HashRequest> = new JsonMessage(etcdserverpb.HashRequest, etcdserverpb.HashRequestCodec, [])

const etcdserverpbHashKVRequest: JsonMessage<etcdserverpb.HashKVRequest> = new JsonMessage(etcdserverpb.HashKVRequest, etcdserverpb.HashKVRequestCodec, [
  { name: 'revision', protoName: 'revision', kind: 'int64' },
])

const etcdserverpbHashKVResponse: JsonMessage<etcdserverpb.HashKVResponse> = new JsonMessage(etcdserverpb.HashKVResponse, etcdserverpb.HashKVResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'hash', protoName: 'hash', kind: 'uint32' },
  { name: 'compactRevision', protoName: 'compact_revision', kind: 'int64', jsonName: 'compactRevision' },
  { name: 'hashRevision', protoName: 'hash_revision', kind: 'int64', jsonName: 'hashRevision' },
])

const etcdserverpbHashResponse: JsonMessage<etcdserverpb.HashResponse> = new JsonMessage(etcdserverpb.HashResponse, etcdserverpb.HashResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'hash', protoName: 'hash', kind: 'uint32' },
])

const etcdserverpbSnapshotRequest: JsonMessage<etcdserverpb.SnapshotRequest> = new JsonMessage(etcdserverpb.SnapshotRequest, etcdserverpb.SnapshotRequestCodec, [])

const etcdserverpbSnapshotResponse: JsonMessage<etcdserverpb.SnapshotResponse> = new JsonMessage(etcdserverpb.SnapshotResponse, etcdserverpb.SnapshotResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'remainingBytes', protoName: 'remaining_bytes', kind: 'uint64', jsonName: 'remainingBytes' },
  { name: 'blob', protoName: 'blob', kind: 'bytes' },
  { name: 'version', protoName: 'version', kind: 'string' },
])

const etcdserverpbWatchRequest: JsonMessage<etcdserverpb.WatchRequest> = new JsonMessage(etcdserverpb.WatchRequest, etcdserverpb.WatchRequestCodec, [
  { name: 'createRequest', protoName: 'create_request', kind: 'message', jsonName: 'createRequest', oneof: 'etcdserverpb.WatchRequest.request_union', number: 1, message: () => etcdserverpbWatchCreateRequest },
  { name: 'cancelRequest', protoName: 'cancel_request', kind: 'message', jsonName: 'cancelRequest', oneof: 'etcdserverpb.WatchRequest.request_union', number: 2, message: () => etcdserverpbWatchCancelRequest },
  { name: 'progressRequest', protoName: 'progress_request', kind: 'message', jsonName: 'progressRequest', oneof: 'etcdserverpb.WatchRequest.request_union', number: 3, message: () => etcdserverpbWatchProgressRequest },
])

const etcdserverpbWatchCreateRequest: JsonMessage<etcdserverpb.WatchCreateRequest> = new JsonMessage(etcdserverpb.WatchCreateRequest, etcdserverpb.WatchCreateRequestCodec, [
  { name: 'key', protoName: 'key', kind: 'bytes' },
  { name: 'rangeEnd', protoName: 'range_end', kind: 'bytes', jsonName: 'rangeEnd' },
  { name: 'startRevision', protoName: 'start_revision', kind: 'int64', jsonName: 'startRevision' },
  { name: 'progressNotify', protoName: 'progress_notify', kind: 'bool', jsonName: 'progressNotify' },
  { name: 'filters', protoName: 'filters', kind: 'enum', isList: true, values: etcdserverpb.FilterType },
  { name: 'prevKv', protoName: 'prev_kv', kind: 'bool', jsonName: 'prevKv' },
  { name: 'watchId', protoName: 'watch_id', kind: 'int64', jsonName: 'watchId', isWide: true },
  { name: 'fragment', protoName: 'fragment', kind: 'bool' },
])

const etcdserverpbWatchCancelRequest: JsonMessage<etcdserverpb.WatchCancelRequest> = new JsonMessage(etcdserverpb.WatchCancelRequest, etcdserverpb.WatchCancelRequestCodec, [
  { name: 'watchId', protoName: 'watch_id', kind: 'int64', jsonName: 'watchId', isWide: true },
])

const etcdserverpbWatchProgressRequest: JsonMessage<etcdserverpb.WatchProgressRequest> = new JsonMessage(etcdserverpb.WatchProgressRequest, etcdserverpb.WatchProgressRequestCodec, [])

const etcdserverpbWatchResponse: JsonMessage<etcdserverpb.WatchResponse> = new JsonMessage(etcdserverpb.WatchResponse, etcdserverpb.WatchResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'watchId', protoName: 'watch_id', kind: 'int64', jsonName: 'watchId', isWide: true },
  { name: 'created', protoName: 'created', kind: 'bool' },
  { name: 'canceled', protoName: 'canceled', kind: 'bool' },
  { name: 'compactRevision', protoName: 'compact_revision', kind: 'int64', jsonName: 'compactRevision' },
  { name: 'cancelReason', protoName: 'cancel_reason', kind: 'string', jsonName: 'cancelReason' },
  { name: 'fragment', protoName: 'fragment', kind: 'bool' },
  { name: 'events', protoName: 'events', kind: 'raw', isList: true, number: 11, message: () => mvccpbEvent },
])

const etcdserverpbLeaseGrantRequest: JsonMessage<etcdserverpb.LeaseGrantRequest> = new JsonMessage(etcdserverpb.LeaseGrantRequest, etcdserverpb.LeaseGrantRequestCodec, [
  { name: 'ttl', protoName: 'TTL', kind: 'int64' },
  { name: 'id', protoName: 'ID', kind: 'int64', isWide: true },
])

const etcdserverpbLeaseGrantResponse: JsonMessage<etcdserverpb.LeaseGrantResponse> = new JsonMessage(etcdserverpb.LeaseGrantResponse, etcdserverpb.LeaseGrantResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'id', protoName: 'ID', kind: 'int64', isWide: true },
  { name: 'ttl', protoName: 'TTL', kind: 'int64' },
  { name: 'error', protoName: 'error', kind: 'string' },
])

const etcdserverpbLeaseRevokeRequest: JsonMessage<etcdserverpb.LeaseRevokeRequest> = new JsonMessage(etcdserverpb.LeaseRevokeRequest, etcdserverpb.LeaseRevokeRequestCodec, [
  { name: 'id', protoName: 'ID', kind: 'int64', isWide: true },
])

const etcdserverpbLeaseRevokeResponse: JsonMessage<etcdserverpb.LeaseRevokeResponse> = new JsonMessage(etcdserverpb.LeaseRevokeResponse, etcdserverpb.LeaseRevokeResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
])

const etcdserverpbLeaseKeepAliveRequest: JsonMessage<etcdserverpb.LeaseKeepAliveRequest> = new JsonMessage(etcdserverpb.LeaseKeepAliveRequest, etcdserverpb.LeaseKeepAliveRequestCodec, [
  { name: 'id', protoName: 'ID', kind: 'int64', isWide: true },
])

const etcdserverpbLeaseKeepAliveResponse: JsonMessage<etcdserverpb.LeaseKeepAliveResponse> = new JsonMessage(etcdserverpb.LeaseKeepAliveResponse, etcdserverpb.LeaseKeepAliveResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'id', protoName: 'ID', kind: 'int64', isWide: true },
  { name: 'ttl', protoName: 'TTL', kind: 'int64' },
])

const etcdserverpbLeaseTimeToLiveRequest: JsonMessage<etcdserverpb.LeaseTimeToLiveRequest> = new JsonMessage(etcdserverpb.LeaseTimeToLiveRequest, etcdserverpb.LeaseTimeToLiveRequestCodec, [
  { name: 'id', protoName: 'ID', kind: 'int64', isWide: true },
  { name: 'keys', protoName: 'keys', kind: 'bool' },
])

const etcdserverpbLeaseTimeToLiveResponse: JsonMessage<etcdserverpb.LeaseTimeToLiveResponse> = new JsonMessage(etcdserverpb.LeaseTimeToLiveResponse, etcdserverpb.LeaseTimeToLiveResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'id', protoName: 'ID', kind: 'int64', isWide: true },
  { name: 'ttl', protoName: 'TTL', kind: 'int64' },
  { name: 'grantedTtl', protoName: 'grantedTTL', kind: 'int64' },
  { name: 'keys', protoName: 'keys', kind: 'bytes', isList: true },
])

const etcdserverpbLeaseLeasesRequest: JsonMessage<etcdserverpb.LeaseLeasesRequest> = new JsonMessage(etcdserverpb.LeaseLeasesRequest, etcdserverpb.LeaseLeasesRequestCodec, [])

const etcdserverpbLeaseStatus: JsonMessage<etcdserverpb.LeaseStatus> = new JsonMessage(etcdserverpb.LeaseStatus, etcdserverpb.LeaseStatusCodec, [
  { name: 'id', protoName: 'ID', kind: 'int64', isWide: true },
])

const etcdserverpbLeaseLeasesResponse: JsonMessage<etcdserverpb.LeaseLeasesResponse> = new JsonMessage(etcdserverpb.LeaseLeasesResponse, etcdserverpb.LeaseLeasesResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'leases', protoName: 'leases', kind: 'message', isList: true, number: 2, message: () => etcdserverpbLeaseStatus },
])

const etcdserverpbMember: JsonMessage<etcdserverpb.Member> = new JsonMessage(etcdserverpb.Member, etcdserverpb.MemberCodec, [
  { name: 'id', protoName: 'ID', kind: 'uint64', isWide: true },
  { name: 'name', protoName: 'name', kind: 'string' },
  { name: 'peerUrls', protoName: 'peerURLs', kind: 'string', isList: true },
  { name: 'clientUrls', protoName: 'clientURLs', kind: 'string', isList: true },
  { name: 'isLearner', protoName: 'isLearner', kind: 'bool' },
])

const etcdserverpbMemberAddRequest: JsonMessage<etcdserverpb.MemberAddRequest> = new JsonMessage(etcdserverpb.MemberAddRequest, etcdserverpb.MemberAddRequestCodec, [
  { name: 'peerUrls', protoName: 'peerURLs', kind: 'string', isList: true },
  { name: 'isLearner', protoName: 'isLearner', kind: 'bool' },
])

const etcdserverpbMemberAddResponse: JsonMessage<etcdserverpb.MemberAddResponse> = new JsonMessage(etcdserverpb.MemberAddResponse, etcdserverpb.MemberAddResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'member', protoName: 'member', kind: 'message', number: 2, message: () => etcdserverpbMember },
  { name: 'members', protoName: 'members', kind: 'message', isList: true, number: 3, message: () => etcdserverpbMember },
])

const etcdserverpbMemberRemoveRequest: JsonMessage<etcdserverpb.MemberRemoveRequest> = new JsonMessage(etcdserverpb.MemberRemoveRequest, etcdserverpb.MemberRemoveRequestCodec, [
  { name: 'id', protoName: 'ID', kind: 'uint64', isWide: true },
])

const etcdserverpbMemberRemoveResponse: JsonMessage<etcdserverpb.MemberRemoveResponse> = new JsonMessage(etcdserverpb.MemberRemoveResponse, etcdserverpb.MemberRemoveResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'members', protoName: 'members', kind: 'message', isList: true, number: 2, message: () => etcdserverpbMember },
])

const etcdserverpbMemberUpdateRequest: JsonMessage<etcdserverpb.MemberUpdateRequest> = new JsonMessage(etcdserverpb.MemberUpdateRequest, etcdserverpb.MemberUpdateRequestCodec, [
  { name: 'id', protoName: 'ID', kind: 'uint64', isWide: true },
  { name: 'peerUrls', protoName: 'peerURLs', kind: 'string', isList: true },
])

const etcdserverpbMemberUpdateResponse: JsonMessage<etcdserverpb.MemberUpdateResponse> = new JsonMessage(etcdserverpb.MemberUpdateResponse, etcdserverpb.MemberUpdateResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'members', protoName: 'members', kind: 'message', isList: true, number: 2, message: () => etcdserverpbMember },
])

const etcdserverpbMemberListRequest: JsonMessage<etcdserverpb.MemberListRequest> = new JsonMessage(etcdserverpb.MemberListRequest, etcdserverpb.MemberListRequestCodec, [
  { name: 'linearizable', protoName: 'linearizable', kind: 'bool' },
])

const etcdserverpbMemberListResponse: JsonMessage<etcdserverpb.MemberListResponse> = new JsonMessage(etcdserverpb.MemberListResponse, etcdserverpb.MemberListResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'members', protoName: 'members', kind: 'message', isList: true, number: 2, message: () => etcdserverpbMember },
])

const etcdserverpbMemberPromoteRequest: JsonMessage<etcdserverpb.MemberPromoteRequest> = new JsonMessage(etcdserverpb.MemberPromoteRequest, etcdserverpb.MemberPromoteRequestCodec, [
  { name: 'id', protoName: 'ID', kind: 'uint64', isWide: true },
])

const etcdserverpbMemberPromoteResponse: JsonMessage<etcdserverpb.MemberPromoteResponse> = new JsonMessage(etcdserverpb.MemberPromoteResponse, etcdserverpb.MemberPromoteResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'members', protoName: 'members', kind: 'message', isList: true, number: 2, message: () => etcdserverpbMember },
])

const etcdserverpbDefragmentRequest: JsonMessage<etcdserverpb.DefragmentRequest> = new JsonMessage(etcdserverpb.DefragmentRequest, etcdserverpb.DefragmentRequestCodec, [])

const etcdserverpbDefragmentResponse: JsonMessage<etcdserverpb.DefragmentResponse> = new JsonMessage(etcdserverpb.DefragmentResponse, etcdserverpb.DefragmentResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
])

const etcdserverpbMoveLeaderRequest: JsonMessage<etcdserverpb.MoveLeaderRequest> = new JsonMessage(etcdserverpb.MoveLeaderRequest, etcdserverpb.MoveLeaderRequestCodec, [
  { name: 'targetId', protoName: 'targetID', kind: 'uint64', isWide: true },
])

const etcdserverpbMoveLeaderResponse: JsonMessage<etcdserverpb.MoveLeaderResponse> = new JsonMessage(etcdserverpb.MoveLeaderResponse, etcdserverpb.MoveLeaderResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
])

const etcdserverpbAlarmRequest: JsonMessage<etcdserverpb.AlarmRequest> = new JsonMessage(etcdserverpb.AlarmRequest, etcdserverpb.AlarmRequestCodec, [
  { name: 'action', protoName: 'action', kind: 'enum', values: etcdserverpb.AlarmAction },
  { name: 'memberId', protoName: 'memberID', kind: 'uint64', isWide: true },
  { name: 'alarm', protoName: 'alarm', kind: 'enum', values: etcdserverpb.AlarmType },
])

const etcdserverpbAlarmMember: JsonMessage<etcdserverpb.AlarmMember> = new JsonMessage(etcdserverpb.AlarmMember, etcdserverpb.AlarmMemberCodec, [
  { name: 'memberId', protoName: 'memberID', kind: 'uint64', isWide: true },
  { name: 'alarm', protoName: 'alarm', kind: 'enum', values: etcdserverpb.AlarmType },
])

const etcdserverpbAlarmResponse: JsonMessage<etcdserverpb.AlarmResponse> = new JsonMessage(etcdserverpb.AlarmResponse, etcdserverpb.AlarmResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'alarms', protoName: 'alarms', kind: 'message', isList: true, number: 2, message: () => etcdserverpbAlarmMember },
])

const etcdserverpbDowngradeRequest: JsonMessage<etcdserverpb.DowngradeRequest> = new JsonMessage(etcdserverpb.DowngradeRequest, etcdserverpb.DowngradeRequestCodec, [
  { name: 'action', protoName: 'action', kind: 'enum', values: etcdserverpb.DowngradeAction },
  { name: 'version', protoName: 'version', kind: 'string' },
])

const etcdserverpbDowngradeResponse: JsonMessage<etcdserverpb.DowngradeResponse> = new JsonMessage(etcdserverpb.DowngradeResponse, etcdserverpb.DowngradeResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'version', protoName: 'version', kind: 'string' },
])

const etcdserverpbStatusRequest: JsonMessage<etcdserverpb.StatusRequest> = new JsonMessage(etcdserverpb.StatusRequest, etcdserverpb.StatusRequestCodec, [])

const etcdserverpbStatusResponse: JsonMessage<etcdserverpb.StatusResponse> = new JsonMessage(etcdserverpb.StatusResponse, etcdserverpb.StatusResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'version', protoName: 'version', kind: 'string' },
  { name: 'dbSize', protoName: 'dbSize', kind: 'int64' },
  { name: 'leader', protoName: 'leader', kind: 'uint64', isWide: true },
  { name: 'raftIndex', protoName: 'raftIndex', kind: 'uint64' },
  { name: 'raftTerm', protoName: 'raftTerm', kind: 'uint64' },
  { name: 'raftAppliedIndex', protoName: 'raftAppliedIndex', kind: 'uint64' },
  { name: 'errors', protoName: 'errors', kind: 'string', isList: true },
  { name: 'dbSizeInUse', protoName: 'dbSizeInUse', kind: 'int64' },
  { name: 'isLearner', protoName: 'isLearner', kind: 'bool' },
  { name: 'storageVersion', protoName: 'storageVersion', kind: 'string' },
  { name: 'dbSizeQuota', protoName: 'dbSizeQuota', kind: 'int64' },
  { name: 'downgradeInfo', protoName: 'downgradeInfo', kind: 'message', number: 13, message: () => etcdserverpbDowngradeInfo },
  { name: 'encrypted', protoName: 'encrypted', kind: 'bool' },
])

const etcdserverpbDowngradeInfo: JsonMessage<etcdserverpb.DowngradeInfo> = new JsonMessage(etcdserverpb.DowngradeInfo, etcdserverpb.DowngradeInfoCodec, [
  { name: 'enabled', protoName: 'enabled', kind: 'bool' },
  { name: 'targetVersion', protoName: 'targetVersion', kind: 'string' },
])

const etcdserverpbAuthEnableRequest: JsonMessage<etcdserverpb.AuthEnableRequest> = new JsonMessage(etcdserverpb.AuthEnableRequest, etcdserverpb.AuthEnableRequestCodec, [])

const etcdserverpbAuthDisableRequest: JsonMessage<etcdserverpb.AuthDisableRequest> = new JsonMessage(etcdserverpb.AuthDisableRequest, etcdserverpb.AuthDisableRequestCodec, [])

const etcdserverpbAuthStatusRequest: JsonMessage<etcdserverpb.AuthStatusRequest> = new JsonMessage(etcdserverpb.AuthStatusRequest, etcdserverpb.AuthStatusRequestCodec, [])

const etcdserverpbAuthenticateRequest: JsonMessage<etcdserverpb.AuthenticateRequest> = new JsonMessage(etcdserverpb.AuthenticateRequest, etcdserverpb.AuthenticateRequestCodec, [
  { name: 'name', protoName: 'name', kind: 'string' },
  { name: 'password', protoName: 'password', kind: 'string' },
])

const etcdserverpbAuthUserAddRequest: JsonMessage<etcdserverpb.AuthUserAddRequest> = new JsonMessage(etcdserverpb.AuthUserAddRequest, etcdserverpb.AuthUserAddRequestCodec, [
  { name: 'name', protoName: 'name', kind: 'string' },
  { name: 'password', protoName: 'password', kind: 'string' },
  { name: 'options', protoName: 'options', kind: 'message', number: 3, message: () => authpbUserAddOptions },
  { name: 'hashedPassword', protoName: 'hashedPassword', kind: 'string' },
])

const etcdserverpbAuthUserGetRequest: JsonMessage<etcdserverpb.AuthUserGetRequest> = new JsonMessage(etcdserverpb.AuthUserGetRequest, etcdserverpb.AuthUserGetRequestCodec, [
  { name: 'name', protoName: 'name', kind: 'string' },
])

const etcdserverpbAuthUserDeleteRequest: JsonMessage<etcdserverpb.AuthUserDeleteRequest> = new JsonMessage(etcdserverpb.AuthUserDeleteRequest, etcdserverpb.AuthUserDeleteRequestCodec, [
  { name: 'name', protoName: 'name', kind: 'string' },
])

const etcdserverpbAuthUserChangePasswordRequest: JsonMessage<etcdserverpb.AuthUserChangePasswordRequest> = new JsonMessage(etcdserverpb.AuthUserChangePasswordRequest, etcdserverpb.AuthUserChangePasswordRequestCodec, [
  { name: 'name', protoName: 'name', kind: 'string' },
  { name: 'password', protoName: 'password', kind: 'string' },
  { name: 'hashedPassword', protoName: 'hashedPassword', kind: 'string' },
])

const etcdserverpbAuthUserGrantRoleRequest: JsonMessage<etcdserverpb.AuthUserGrantRoleRequest> = new JsonMessage(etcdserverpb.AuthUserGrantRoleRequest, etcdserverpb.AuthUserGrantRoleRequestCodec, [
  { name: 'user', protoName: 'user', kind: 'string' },
  { name: 'role', protoName: 'role', kind: 'string' },
])

const etcdserverpbAuthUserRevokeRoleRequest: JsonMessage<etcdserverpb.AuthUserRevokeRoleRequest> = new JsonMessage(etcdserverpb.AuthUserRevokeRoleRequest, etcdserverpb.AuthUserRevokeRoleRequestCodec, [
  { name: 'name', protoName: 'name', kind: 'string' },
  { name: 'role', protoName: 'role', kind: 'string' },
])

const etcdserverpbAuthRoleAddRequest: JsonMessage<etcdserverpb.AuthRoleAddRequest> = new JsonMessage(etcdserverpb.AuthRoleAddRequest, etcdserverpb.AuthRoleAddRequestCodec, [
  { name: 'name', protoName: 'name', kind: 'string' },
])

const etcdserverpbAuthRoleGetRequest: JsonMessage<etcdserverpb.AuthRoleGetRequest> = new JsonMessage(etcdserverpb.AuthRoleGetRequest, etcdserverpb.AuthRoleGetRequestCodec, [
  { name: 'role', protoName: 'role', kind: 'string' },
])

const etcdserverpbAuthUserListRequest: JsonMessage<etcdserverpb.AuthUserListRequest> = new JsonMessage(etcdserverpb.AuthUserListRequest, etcdserverpb.AuthUserListRequestCodec, [])

const etcdserverpbAuthRoleListRequest: JsonMessage<etcdserverpb.AuthRoleListRequest> = new JsonMessage(etcdserverpb.AuthRoleListRequest, etcdserverpb.AuthRoleListRequestCodec, [])

const etcdserverpbAuthRoleDeleteRequest: JsonMessage<etcdserverpb.AuthRoleDeleteRequest> = new JsonMessage(etcdserverpb.AuthRoleDeleteRequest, etcdserverpb.AuthRoleDeleteRequestCodec, [
  { name: 'role', protoName: 'role', kind: 'string' },
])

const etcdserverpbAuthRoleGrantPermissionRequest: JsonMessage<etcdserverpb.AuthRoleGrantPermissionRequest> = new JsonMessage(etcdserverpb.AuthRoleGrantPermissionRequest, etcdserverpb.AuthRoleGrantPermissionRequestCodec, [
  { name: 'name', protoName: 'name', kind: 'string' },
  { name: 'perm', protoName: 'perm', kind: 'message', number: 2, message: () => authpbPermission },
])

const etcdserverpbAuthRoleRevokePermissionRequest: JsonMessage<etcdserverpb.AuthRoleRevokePermissionRequest> = new JsonMessage(etcdserverpb.AuthRoleRevokePermissionRequest, etcdserverpb.AuthRoleRevokePermissionRequestCodec, [
  { name: 'role', protoName: 'role', kind: 'string' },
  { name: 'key', protoName: 'key', kind: 'bytes' },
  { name: 'rangeEnd', protoName: 'range_end', kind: 'bytes', jsonName: 'rangeEnd' },
])

const etcdserverpbAuthEnableResponse: JsonMessage<etcdserverpb.AuthEnableResponse> = new JsonMessage(etcdserverpb.AuthEnableResponse, etcdserverpb.AuthEnableResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
])

const etcdserverpbAuthDisableResponse: JsonMessage<etcdserverpb.AuthDisableResponse> = new JsonMessage(etcdserverpb.AuthDisableResponse, etcdserverpb.AuthDisableResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
])

const etcdserverpbAuthStatusResponse: JsonMessage<etcdserverpb.AuthStatusResponse> = new JsonMessage(etcdserverpb.AuthStatusResponse, etcdserverpb.AuthStatusResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'enabled', protoName: 'enabled', kind: 'bool' },
  { name: 'authRevision', protoName: 'authRevision', kind: 'uint64' },
])

const etcdserverpbAuthenticateResponse: JsonMessage<etcdserverpb.AuthenticateResponse> = new JsonMessage(etcdserverpb.AuthenticateResponse, etcdserverpb.AuthenticateResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'token', protoName: 'token', kind: 'string' },
])

const etcdserverpbAuthUserAddResponse: JsonMessage<etcdserverpb.AuthUserAddResponse> = new JsonMessage(etcdserverpb.AuthUserAddResponse, etcdserverpb.AuthUserAddResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
])

const etcdserverpbAuthUserGetResponse: JsonMessage<etcdserverpb.AuthUserGetResponse> = new JsonMessage(etcdserverpb.AuthUserGetResponse, etcdserverpb.AuthUserGetResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'roles', protoName: 'roles', kind: 'string', isList: true },
])

const etcdserverpbAuthUserDeleteResponse: JsonMessage<etcdserverpb.AuthUserDeleteResponse> = new JsonMessage(etcdserverpb.AuthUserDeleteResponse, etcdserverpb.AuthUserDeleteResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
])

const etcdserverpbAuthUserChangePasswordResponse: JsonMessage<etcdserverpb.AuthUserChangePasswordResponse> = new JsonMessage(etcdserverpb.AuthUserChangePasswordResponse, etcdserverpb.AuthUserChangePasswordResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
])

const etcdserverpbAuthUserGrantRoleResponse: JsonMessage<etcdserverpb.AuthUserGrantRoleResponse> = new JsonMessage(etcdserverpb.AuthUserGrantRoleResponse, etcdserverpb.AuthUserGrantRoleResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
])

const etcdserverpbAuthUserRevokeRoleResponse: JsonMessage<etcdserverpb.AuthUserRevokeRoleResponse> = new JsonMessage(etcdserverpb.AuthUserRevokeRoleResponse, etcdserverpb.AuthUserRevokeRoleResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
])

const etcdserverpbAuthRoleAddResponse: JsonMessage<etcdserverpb.AuthRoleAddResponse> = new JsonMessage(etcdserverpb.AuthRoleAddResponse, etcdserverpb.AuthRoleAddResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
])

const etcdserverpbAuthRoleGetResponse: JsonMessage<etcdserverpb.AuthRoleGetResponse> = new JsonMessage(etcdserverpb.AuthRoleGetResponse, etcdserverpb.AuthRoleGetResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'perm', protoName: 'perm', kind: 'message', isList: true, number: 2, message: () => authpbPermission },
])

const etcdserverpbAuthRoleListResponse: JsonMessage<etcdserverpb.AuthRoleListResponse> = new JsonMessage(etcdserverpb.AuthRoleListResponse, etcdserverpb.AuthRoleListResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'roles', protoName: 'roles', kind: 'string', isList: true },
])

const etcdserverpbAuthUserListResponse: JsonMessage<etcdserverpb.AuthUserListResponse> = new JsonMessage(etcdserverpb.AuthUserListResponse, etcdserverpb.AuthUserListResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'users', protoName: 'users', kind: 'string', isList: true },
])

const etcdserverpbAuthRoleDeleteResponse: JsonMessage<etcdserverpb.AuthRoleDeleteResponse> = new JsonMessage(etcdserverpb.AuthRoleDeleteResponse, etcdserverpb.AuthRoleDeleteResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
])

const etcdserverpbAuthRoleGrantPermissionResponse: JsonMessage<etcdserverpb.AuthRoleGrantPermissionResponse> = new JsonMessage(etcdserverpb.AuthRoleGrantPermissionResponse, etcdserverpb.AuthRoleGrantPermissionResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
])

const etcdserverpbAuthRoleRevokePermissionResponse: JsonMessage<etcdserverpb.AuthRoleRevokePermissionResponse> = new JsonMessage(etcdserverpb.AuthRoleRevokePermissionResponse, etcdserverpb.AuthRoleRevokePermissionResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
])

const v3lockpbLockRequest: JsonMessage<v3lockpb.LockRequest> = new JsonMessage(v3lockpb.LockRequest, v3lockpb.LockRequestCodec, [
  { name: 'name', protoName: 'name', kind: 'bytes' },
  { name: 'lease', protoName: 'lease', kind: 'int64', isWide: true },
])

const v3lockpbLockResponse: JsonMessage<v3lockpb.LockResponse> = new JsonMessage(v3lockpb.LockResponse, v3lockpb.LockResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'key', protoName: 'key', kind: 'bytes' },
])

const v3lockpbUnlockRequest: JsonMessage<v3lockpb.UnlockRequest> = new JsonMessage(v3lockpb.UnlockRequest, v3lockpb.UnlockRequestCodec, [
  { name: 'key', protoName: 'key', kind: 'bytes' },
])

const v3lockpbUnlockResponse: JsonMessage<v3lockpb.UnlockResponse> = new JsonMessage(v3lockpb.UnlockResponse, v3lockpb.UnlockResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
])

const v3electionpbCampaignRequest: JsonMessage<v3electionpb.CampaignRequest> = new JsonMessage(v3electionpb.CampaignRequest, v3electionpb.CampaignRequestCodec, [
  { name: 'name', protoName: 'name', kind: 'bytes' },
  { name: 'lease', protoName: 'lease', kind: 'int64', isWide: true },
  { name: 'value', protoName: 'value', kind: 'bytes' },
])

const v3electionpbCampaignResponse: JsonMessage<v3electionpb.CampaignResponse> = new JsonMessage(v3electionpb.CampaignResponse, v3electionpb.CampaignResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'leader', protoName: 'leader', kind: 'message', number: 2, message: () => v3electionpbLeaderKey },
])

const v3electionpbLeaderKey: JsonMessage<v3electionpb.LeaderKey> = new JsonMessage(v3electionpb.LeaderKey, v3electionpb.LeaderKeyCodec, [
  { name: 'name', protoName: 'name', kind: 'bytes' },
  { name: 'key', protoName: 'key', kind: 'bytes' },
  { name: 'rev', protoName: 'rev', kind: 'int64' },
  { name: 'lease', protoName: 'lease', kind: 'int64', isWide: true },
])

const v3electionpbLeaderRequest: JsonMessage<v3electionpb.LeaderRequest> = new JsonMessage(v3electionpb.LeaderRequest, v3electionpb.LeaderRequestCodec, [
  { name: 'name', protoName: 'name', kind: 'bytes' },
])

const v3electionpbLeaderResponse: JsonMessage<v3electionpb.LeaderResponse> = new JsonMessage(v3electionpb.LeaderResponse, v3electionpb.LeaderResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'kv', protoName: 'kv', kind: 'raw', number: 2, message: () => mvccpbKeyValue },
])

const v3electionpbResignRequest: JsonMessage<v3electionpb.ResignRequest> = new JsonMessage(v3electionpb.ResignRequest, v3electionpb.ResignRequestCodec, [
  { name: 'leader', protoName: 'leader', kind: 'message', number: 1, message: () => v3electionpbLeaderKey },
])

const v3electionpbResignResponse: JsonMessage<v3electionpb.ResignResponse> = new JsonMessage(v3electionpb.ResignResponse, v3electionpb.ResignResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
])

const v3electionpbProclaimRequest: JsonMessage<v3electionpb.ProclaimRequest> = new JsonMessage(v3electionpb.ProclaimRequest, v3electionpb.ProclaimRequestCodec, [
  { name: 'leader', protoName: 'leader', kind: 'message', number: 1, message: () => v3electionpbLeaderKey },
  { name: 'value', protoName: 'value', kind: 'bytes' },
])

const v3electionpbProclaimResponse: JsonMessage<v3electionpb.ProclaimResponse> = new JsonMessage(v3electionpb.ProclaimResponse, v3electionpb.ProclaimResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
])

const quoratepbUsageRequest: JsonMessage<quoratepb.UsageRequest> = new JsonMessage(quoratepb.UsageRequest, quoratepb.UsageRequestCodec, [
  { name: 'prefix', protoName: 'prefix', kind: 'bytes' },
  { name: 'depth', protoName: 'depth', kind: 'uint32' },
  { name: 'limit', protoName: 'limit', kind: 'uint32' },
])

const quoratepbPrefixUsage: JsonMessage<quoratepb.PrefixUsage> = new JsonMessage(quoratepb.PrefixUsage, quoratepb.PrefixUsageCodec, [
  { name: 'prefix', protoName: 'prefix', kind: 'bytes' },
  { name: 'keys', protoName: 'keys', kind: 'int64' },
  { name: 'liveBytes', protoName: 'live_bytes', kind: 'int64', jsonName: 'liveBytes' },
  { name: 'historyBytes', protoName: 'history_bytes', kind: 'int64', jsonName: 'historyBytes' },
  { name: 'revisions', protoName: 'revisions', kind: 'int64' },
  { name: 'leasedKeys', protoName: 'leased_keys', kind: 'int64', jsonName: 'leasedKeys' },
])

const quoratepbUsageResponse: JsonMessage<quoratepb.UsageResponse> = new JsonMessage(quoratepb.UsageResponse, quoratepb.UsageResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'total', protoName: 'total', kind: 'message', number: 2, message: () => quoratepbPrefixUsage },
  { name: 'prefixes', protoName: 'prefixes', kind: 'message', isList: true, number: 3, message: () => quoratepbPrefixUsage },
  { name: 'largest', protoName: 'largest', kind: 'message', isList: true, number: 4, message: () => quoratepbPrefixUsage },
  { name: 'mostRevised', protoName: 'most_revised', kind: 'message', jsonName: 'mostRevised', isList: true, number: 5, message: () => quoratepbPrefixUsage },
  { name: 'reclaimableBytes', protoName: 'reclaimable_bytes', kind: 'int64', jsonName: 'reclaimableBytes' },
  { name: 'partial', protoName: 'partial', kind: 'bool' },
])

const quoratepbKeysRequest: JsonMessage<quoratepb.KeysRequest> = new JsonMessage(quoratepb.KeysRequest, quoratepb.KeysRequestCodec, [
  { name: 'prefix', protoName: 'prefix', kind: 'bytes' },
  { name: 'from', protoName: 'from', kind: 'bytes' },
  { name: 'limit', protoName: 'limit', kind: 'uint32' },
  { name: 'folded', protoName: 'folded', kind: 'bool' },
  { name: 'deleted', protoName: 'deleted', kind: 'bool' },
  { name: 'deletedOnly', protoName: 'deleted_only', kind: 'bool', jsonName: 'deletedOnly' },
  { name: 'serializable', protoName: 'serializable', kind: 'bool' },
  { name: 'recreated', protoName: 'recreated', kind: 'bool' },
])

const quoratepbKeyEntry: JsonMessage<quoratepb.KeyEntry> = new JsonMessage(quoratepb.KeyEntry, quoratepb.KeyEntryCodec, [
  { name: 'key', protoName: 'key', kind: 'bytes' },
  { name: 'isPrefix', protoName: 'is_prefix', kind: 'bool', jsonName: 'isPrefix' },
  { name: 'modRevision', protoName: 'mod_revision', kind: 'int64', jsonName: 'modRevision' },
  { name: 'deleted', protoName: 'deleted', kind: 'bool' },
  { name: 'sizeBytes', protoName: 'size_bytes', kind: 'int64', jsonName: 'sizeBytes' },
  { name: 'lease', protoName: 'lease', kind: 'int64', isWide: true },
  { name: 'deletedRevision', protoName: 'deleted_revision', kind: 'int64', jsonName: 'deletedRevision' },
])

const quoratepbKeysResponse: JsonMessage<quoratepb.KeysResponse> = new JsonMessage(quoratepb.KeysResponse, quoratepb.KeysResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'entries', protoName: 'entries', kind: 'message', isList: true, number: 2, message: () => quoratepbKeyEntry },
  { name: 'next', protoName: 'next', kind: 'bytes' },
  { name: 'compactRevision', protoName: 'compact_revision', kind: 'int64', jsonName: 'compactRevision' },
])

const quoratepbHistoryRequest: JsonMessage<quoratepb.HistoryRequest> = new JsonMessage(quoratepb.HistoryRequest, quoratepb.HistoryRequestCodec, [
  { name: 'key', protoName: 'key', kind: 'bytes' },
  { name: 'revision', protoName: 'revision', kind: 'int64' },
  { name: 'limit', protoName: 'limit', kind: 'uint32' },
  { name: 'serializable', protoName: 'serializable', kind: 'bool' },
])

const quoratepbKeyRevision: JsonMessage<quoratepb.KeyRevision> = new JsonMessage(quoratepb.KeyRevision, quoratepb.KeyRevisionCodec, [
  { name: 'revision', protoName: 'revision', kind: 'int64' },
  { name: 'deleted', protoName: 'deleted', kind: 'bool' },
  { name: 'sizeBytes', protoName: 'size_bytes', kind: 'int64', jsonName: 'sizeBytes' },
])

const quoratepbHistoryResponse: JsonMessage<quoratepb.HistoryResponse> = new JsonMessage(quoratepb.HistoryResponse, quoratepb.HistoryResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'revisions', protoName: 'revisions', kind: 'message', isList: true, number: 2, message: () => quoratepbKeyRevision },
  { name: 'more', protoName: 'more', kind: 'bool' },
  { name: 'compactRevision', protoName: 'compact_revision', kind: 'int64', jsonName: 'compactRevision' },
])

const quoratepbActivityRequest: JsonMessage<quoratepb.ActivityRequest> = new JsonMessage(quoratepb.ActivityRequest, quoratepb.ActivityRequestCodec, [
  { name: 'depth', protoName: 'depth', kind: 'uint32' },
  { name: 'limit', protoName: 'limit', kind: 'uint32' },
  { name: 'order', protoName: 'order', kind: 'enum', values: quoratepb.ActivityOrder },
])

const quoratepbClientIdentity: JsonMessage<quoratepb.ClientIdentity> = new JsonMessage(quoratepb.ClientIdentity, quoratepb.ClientIdentityCodec, [
  { name: 'user', protoName: 'user', kind: 'string' },
  { name: 'certificate', protoName: 'certificate', kind: 'string' },
  { name: 'address', protoName: 'address', kind: 'string' },
  { name: 'agent', protoName: 'agent', kind: 'string' },
])

const quoratepbLoad: JsonMessage<quoratepb.Load> = new JsonMessage(quoratepb.Load, quoratepb.LoadCodec, [
  { name: 'client', protoName: 'client', kind: 'message', number: 1, message: () => quoratepbClientIdentity },
  { name: 'key', protoName: 'key', kind: 'bytes' },
  { name: 'calls', protoName: 'calls', kind: 'int64' },
  { name: 'bytes', protoName: 'bytes', kind: 'int64' },
  { name: 'microseconds', protoName: 'microseconds', kind: 'int64' },
  { name: 'failed', protoName: 'failed', kind: 'int64' },
])

const quoratepbSlowCall: JsonMessage<quoratepb.SlowCall> = new JsonMessage(quoratepb.SlowCall, quoratepb.SlowCallCodec, [
  { name: 'client', protoName: 'client', kind: 'message', number: 1, message: () => quoratepbClientIdentity },
  { name: 'method', protoName: 'method', kind: 'string' },
  { name: 'key', protoName: 'key', kind: 'bytes' },
  { name: 'bytes', protoName: 'bytes', kind: 'int64' },
  { name: 'microseconds', protoName: 'microseconds', kind: 'int64' },
  { name: 'ageMs', protoName: 'age_ms', kind: 'int64', jsonName: 'ageMs' },
  { name: 'failed', protoName: 'failed', kind: 'bool' },
])

const quoratepbWatchStream: JsonMessage<quoratepb.WatchStream> = new JsonMessage(quoratepb.WatchStream, quoratepb.WatchStreamCodec, [
  { name: 'client', protoName: 'client', kind: 'message', number: 1, message: () => quoratepbClientIdentity },
  { name: 'key', protoName: 'key', kind: 'bytes' },
  { name: 'watchers', protoName: 'watchers', kind: 'int64' },
  { name: 'lag', protoName: 'lag', kind: 'int64' },
  { name: 'bufferedBytes', protoName: 'buffered_bytes', kind: 'int64', jsonName: 'bufferedBytes' },
])

const quoratepbMemoryHolder: JsonMessage<quoratepb.MemoryHolder> = new JsonMessage(quoratepb.MemoryHolder, quoratepb.MemoryHolderCodec, [
  { name: 'name', protoName: 'name', kind: 'string' },
  { name: 'usedBytes', protoName: 'used_bytes', kind: 'int64', jsonName: 'usedBytes' },
  { name: 'shareBytes', protoName: 'share_bytes', kind: 'int64', jsonName: 'shareBytes' },
])

const quoratepbLimitState: JsonMessage<quoratepb.LimitState> = new JsonMessage(quoratepb.LimitState, quoratepb.LimitStateCodec, [
  { name: 'rule', protoName: 'rule', kind: 'string' },
  { name: 'resource', protoName: 'resource', kind: 'string' },
  { name: 'used', protoName: 'used', kind: 'int64' },
  { name: 'soft', protoName: 'soft', kind: 'int64' },
  { name: 'hard', protoName: 'hard', kind: 'int64' },
  { name: 'refused', protoName: 'refused', kind: 'int64' },
])

const quoratepbActivityResponse: JsonMessage<quoratepb.ActivityResponse> = new JsonMessage(quoratepb.ActivityResponse, quoratepb.ActivityResponseCodec, [
  { name: 'header', protoName: 'header', kind: 'message', number: 1, message: () => etcdserverpbResponseHeader },
  { name: 'windowMs', protoName: 'window_ms', kind: 'int64', jsonName: 'windowMs' },
  { name: 'total', protoName: 'total', kind: 'message', number: 3, message: () => quoratepbLoad },
  { name: 'clients', protoName: 'clients', kind: 'message', isList: true, number: 4, message: () => quoratepbLoad },
  { name: 'prefixes', protoName: 'prefixes', kind: 'message', isList: true, number: 5, message: () => quoratepbLoad },
  { name: 'keys', protoName: 'keys', kind: 'message', isList: true, number: 6, message: () => quoratepbLoad },
  { name: 'slowest', protoName: 'slowest', kind: 'message', isList: true, number: 7, message: () => quoratepbSlowCall },
  { name: 'watchStreams', protoName: 'watch_streams', kind: 'message', jsonName: 'watchStreams', isList: true, number: 8, message: () => quoratepbWatchStream },
  { name: 'watchers', protoName: 'watchers', kind: 'int64' },
  { name: 'memory', protoName: 'memory', kind: 'message', isList: true, number: 10, message: () => quoratepbMemoryHolder },
  { name: 'limits', protoName: 'limits', kind: 'message', isList: true, number: 11, message: () => quoratepbLimitState },
])

export const gatewayRoutes: readonly GatewayRoute[] = [
  {
    path: '/v3/kv/range',
    service: 'etcdserverpb.KV',
    method: 'Range',
    kind: 'unary',
    request: etcdserverpbRangeRequest,
    response: etcdserverpbRangeResponse,
  },
  {
    path: '/v3/kv/put',
    service: 'etcdserverpb.KV',
    method: 'Put',
    kind: 'unary',
    request: etcdserverpbPutRequest,
    response: etcdserverpbPutResponse,
  },
  {
    path: '/v3/kv/deleterange',
    service: 'etcdserverpb.KV',
    method: 'DeleteRange',
    kind: 'unary',
    request: etcdserverpbDeleteRangeRequest,
    response: etcdserverpbDeleteRangeResponse,
  },
  {
    path: '/v3/kv/txn',
    service: 'etcdserverpb.KV',
    method: 'Txn',
    kind: 'unary',
    request: etcdserverpbTxnRequest,
    response: etcdserverpbTxnResponse,
  },
  {
    path: '/v3/kv/compaction',
    service: 'etcdserverpb.KV',
    method: 'Compact',
    kind: 'unary',
    request: etcdserverpbCompactionRequest,
    response: etcdserverpbCompactionResponse,
  },
  {
    path: '/v3/watch',
    service: 'etcdserverpb.Watch',
    method: 'Watch',
    kind: 'bidi_stream',
    request: etcdserverpbWatchRequest,
    response: etcdserverpbWatchResponse,
  },
  {
    path: '/v3/lease/grant',
    service: 'etcdserverpb.Lease',
    method: 'LeaseGrant',
    kind: 'unary',
    request: etcdserverpbLeaseGrantRequest,
    response: etcdserverpbLeaseGrantResponse,
  },
  {
    path: '/v3/lease/revoke',
    service: 'etcdserverpb.Lease',
    method: 'LeaseRevoke',
    kind: 'unary',
    request: etcdserverpbLeaseRevokeRequest,
    response: etcdserverpbLeaseRevokeResponse,
  },
  {
    path: '/v3/kv/lease/revoke',
    service: 'etcdserverpb.Lease',
    method: 'LeaseRevoke',
    kind: 'unary',
    request: etcdserverpbLeaseRevokeRequest,
    response: etcdserverpbLeaseRevokeResponse,
  },
  {
    path: '/v3/lease/keepalive',
    service: 'etcdserverpb.Lease',
    method: 'LeaseKeepAlive',
    kind: 'bidi_stream',
    request: etcdserverpbLeaseKeepAliveRequest,
    response: etcdserverpbLeaseKeepAliveResponse,
  },
  {
    path: '/v3/lease/timetolive',
    service: 'etcdserverpb.Lease',
    method: 'LeaseTimeToLive',
    kind: 'unary',
    request: etcdserverpbLeaseTimeToLiveRequest,
    response: etcdserverpbLeaseTimeToLiveResponse,
  },
  {
    path: '/v3/kv/lease/timetolive',
    service: 'etcdserverpb.Lease',
    method: 'LeaseTimeToLive',
    kind: 'unary',
    request: etcdserverpbLeaseTimeToLiveRequest,
    response: etcdserverpbLeaseTimeToLiveResponse,
  },
  {
    path: '/v3/lease/leases',
    service: 'etcdserverpb.Lease',
    method: 'LeaseLeases',
    kind: 'unary',
    request: etcdserverpbLeaseLeasesRequest,
    response: etcdserverpbLeaseLeasesResponse,
  },
  {
    path: '/v3/kv/lease/leases',
    service: 'etcdserverpb.Lease',
    method: 'LeaseLeases',
    kind: 'unary',
    request: etcdserverpbLeaseLeasesRequest,
    response: etcdserverpbLeaseLeasesResponse,
  },
  {
    path: '/v3/cluster/member/add',
    service: 'etcdserverpb.Cluster',
    method: 'MemberAdd',
    kind: 'unary',
    request: etcdserverpbMemberAddRequest,
    response: etcdserverpbMemberAddResponse,
  },
  {
    path: '/v3/cluster/member/remove',
    service: 'etcdserverpb.Cluster',
    method: 'MemberRemove',
    kind: 'unary',
    request: etcdserverpbMemberRemoveRequest,
    response: etcdserverpbMemberRemoveResponse,
  },
  {
    path: '/v3/cluster/member/update',
    service: 'etcdserverpb.Cluster',
    method: 'MemberUpdate',
    kind: 'unary',
    request: etcdserverpbMemberUpdateRequest,
    response: etcdserverpbMemberUpdateResponse,
  },
  {
    path: '/v3/cluster/member/list',
    service: 'etcdserverpb.Cluster',
    method: 'MemberList',
    kind: 'unary',
    request: etcdserverpbMemberListRequest,
    response: etcdserverpbMemberListResponse,
  },
  {
    path: '/v3/cluster/member/promote',
    service: 'etcdserverpb.Cluster',
    method: 'MemberPromote',
    kind: 'unary',
    request: etcdserverpbMemberPromoteRequest,
    response: etcdserverpbMemberPromoteResponse,
  },
  {
    path: '/v3/maintenance/alarm',
    service: 'etcdserverpb.Maintenance',
    method: 'Alarm',
    kind: 'unary',
    request: etcdserverpbAlarmRequest,
    response: etcdserverpbAlarmResponse,
  },
  {
    path: '/v3/maintenance/status',
    service: 'etcdserverpb.Maintenance',
    method: 'Status',
    kind: 'unary',
    request: etcdserverpbStatusRequest,
    response: etcdserverpbStatusResponse,
  },
  {
    path: '/v3/maintenance/defragment',
    service: 'etcdserverpb.Maintenance',
    method: 'Defragment',
    kind: 'unary',
    request: etcdserverpbDefragmentRequest,
    response: etcdserverpbDefragmentResponse,
  },
  {
    path: '/v3/maintenance/hash',
    service: 'etcdserverpb.Maintenance',
    method: 'Hash',
    kind: 'unary',
    request: etcdserverpbHashRequest,
    response: etcdserverpbHashResponse,
  },
  {
    path: '/v3/maintenance/hashkv',
    service: 'etcdserverpb.Maintenance',
    method: 'HashKV',
    kind: 'unary',
    request: etcdserverpbHashKVRequest,
    response: etcdserverpbHashKVResponse,
  },
  {
    path: '/v3/maintenance/snapshot',
    service: 'etcdserverpb.Maintenance',
    method: 'Snapshot',
    kind: 'server_stream',
    request: etcdserverpbSnapshotRequest,
    response: etcdserverpbSnapshotResponse,
  },
  {
    path: '/v3/maintenance/transfer-leadership',
    service: 'etcdserverpb.Maintenance',
    method: 'MoveLeader',
    kind: 'unary',
    request: etcdserverpbMoveLeaderRequest,
    response: etcdserverpbMoveLeaderResponse,
  },
  {
    path: '/v3/maintenance/downgrade',
    service: 'etcdserverpb.Maintenance',
    method: 'Downgrade',
    kind: 'unary',
    request: etcdserverpbDowngradeRequest,
    response: etcdserverpbDowngradeResponse,
  },
  {
    path: '/v3/auth/enable',
    service: 'etcdserverpb.Auth',
    method: 'AuthEnable',
    kind: 'unary',
    request: etcdserverpbAuthEnableRequest,
    response: etcdserverpbAuthEnableResponse,
  },
  {
    path: '/v3/auth/disable',
    service: 'etcdserverpb.Auth',
    method: 'AuthDisable',
    kind: 'unary',
    request: etcdserverpbAuthDisableRequest,
    response: etcdserverpbAuthDisableResponse,
  },
  {
    path: '/v3/auth/status',
    service: 'etcdserverpb.Auth',
    method: 'AuthStatus',
    kind: 'unary',
    request: etcdserverpbAuthStatusRequest,
    response: etcdserverpbAuthStatusResponse,
  },
  {
    path: '/v3/auth/authenticate',
    service: 'etcdserverpb.Auth',
    method: 'Authenticate',
    kind: 'unary',
    request: etcdserverpbAuthenticateRequest,
    response: etcdserverpbAuthenticateResponse,
  },
  {
    path: '/v3/auth/user/add',
    service: 'etcdserverpb.Auth',
    method: 'UserAdd',
    kind: 'unary',
    request: etcdserverpbAuthUserAddRequest,
    response: etcdserverpbAuthUserAddResponse,
  },
  {
    path: '/v3/auth/user/get',
    service: 'etcdserverpb.Auth',
    method: 'UserGet',
    kind: 'unary',
    request: etcdserverpbAuthUserGetRequest,
    response: etcdserverpbAuthUserGetResponse,
  },
  {
    path: '/v3/auth/user/list',
    service: 'etcdserverpb.Auth',
    method: 'UserList',
    kind: 'unary',
    request: etcdserverpbAuthUserListRequest,
    response: etcdserverpbAuthUserListResponse,
  },
  {
    path: '/v3/auth/user/delete',
    service: 'etcdserverpb.Auth',
    method: 'UserDelete',
    kind: 'unary',
    request: etcdserverpbAuthUserDeleteRequest,
    response: etcdserverpbAuthUserDeleteResponse,
  },
  {
    path: '/v3/auth/user/changepw',
    service: 'etcdserverpb.Auth',
    method: 'UserChangePassword',
    kind: 'unary',
    request: etcdserverpbAuthUserChangePasswordRequest,
    response: etcdserverpbAuthUserChangePasswordResponse,
  },
  {
    path: '/v3/auth/user/grant',
    service: 'etcdserverpb.Auth',
    method: 'UserGrantRole',
    kind: 'unary',
    request: etcdserverpbAuthUserGrantRoleRequest,
    response: etcdserverpbAuthUserGrantRoleResponse,
  },
  {
    path: '/v3/auth/user/revoke',
    service: 'etcdserverpb.Auth',
    method: 'UserRevokeRole',
    kind: 'unary',
    request: etcdserverpbAuthUserRevokeRoleRequest,
    response: etcdserverpbAuthUserRevokeRoleResponse,
  },
  {
    path: '/v3/auth/role/add',
    service: 'etcdserverpb.Auth',
    method: 'RoleAdd',
    kind: 'unary',
    request: etcdserverpbAuthRoleAddRequest,
    response: etcdserverpbAuthRoleAddResponse,
  },
  {
    path: '/v3/auth/role/get',
    service: 'etcdserverpb.Auth',
    method: 'RoleGet',
    kind: 'unary',
    request: etcdserverpbAuthRoleGetRequest,
    response: etcdserverpbAuthRoleGetResponse,
  },
  {
    path: '/v3/auth/role/list',
    service: 'etcdserverpb.Auth',
    method: 'RoleList',
    kind: 'unary',
    request: etcdserverpbAuthRoleListRequest,
    response: etcdserverpbAuthRoleListResponse,
  },
  {
    path: '/v3/auth/role/delete',
    service: 'etcdserverpb.Auth',
    method: 'RoleDelete',
    kind: 'unary',
    request: etcdserverpbAuthRoleDeleteRequest,
    response: etcdserverpbAuthRoleDeleteResponse,
  },
  {
    path: '/v3/auth/role/grant',
    service: 'etcdserverpb.Auth',
    method: 'RoleGrantPermission',
    kind: 'unary',
    request: etcdserverpbAuthRoleGrantPermissionRequest,
    response: etcdserverpbAuthRoleGrantPermissionResponse,
  },
  {
    path: '/v3/auth/role/revoke',
    service: 'etcdserverpb.Auth',
    method: 'RoleRevokePermission',
    kind: 'unary',
    request: etcdserverpbAuthRoleRevokePermissionRequest,
    response: etcdserverpbAuthRoleRevokePermissionResponse,
  },
  {
    path: '/v3/lock/lock',
    service: 'v3lockpb.Lock',
    method: 'Lock',
    kind: 'unary',
    request: v3lockpbLockRequest,
    response: v3lockpbLockResponse,
  },
  {
    path: '/v3/lock/unlock',
    service: 'v3lockpb.Lock',
    method: 'Unlock',
    kind: 'unary',
    request: v3lockpbUnlockRequest,
    response: v3lockpbUnlockResponse,
  },
  {
    path: '/v3/election/campaign',
    service: 'v3electionpb.Election',
    method: 'Campaign',
    kind: 'unary',
    request: v3electionpbCampaignRequest,
    response: v3electionpbCampaignResponse,
  },
  {
    path: '/v3/election/proclaim',
    service: 'v3electionpb.Election',
    method: 'Proclaim',
    kind: 'unary',
    request: v3electionpbProclaimRequest,
    response: v3electionpbProclaimResponse,
  },
  {
    path: '/v3/election/leader',
    service: 'v3electionpb.Election',
    method: 'Leader',
    kind: 'unary',
    request: v3electionpbLeaderRequest,
    response: v3electionpbLeaderResponse,
  },
  {
    path: '/v3/election/observe',
    service: 'v3electionpb.Election',
    method: 'Observe',
    kind: 'server_stream',
    request: v3electionpbLeaderRequest,
    response: v3electionpbLeaderResponse,
  },
  {
    path: '/v3/election/resign',
    service: 'v3electionpb.Election',
    method: 'Resign',
    kind: 'unary',
    request: v3electionpbResignRequest,
    response: v3electionpbResignResponse,
  },
  {
    path: '/v3/quorate/usage',
    service: 'quoratepb.Inspect',
    method: 'Usage',
    kind: 'unary',
    request: quoratepbUsageRequest,
    response: quoratepbUsageResponse,
  },
  {
    path: '/v3/quorate/keys',
    service: 'quoratepb.Inspect',
    method: 'Keys',
    kind: 'unary',
    request: quoratepbKeysRequest,
    response: quoratepbKeysResponse,
  },
  {
    path: '/v3/quorate/history',
    service: 'quoratepb.Inspect',
    method: 'History',
    kind: 'unary',
    request: quoratepbHistoryRequest,
    response: quoratepbHistoryResponse,
  },
  {
    path: '/v3/quorate/activity',
    service: 'quoratepb.Inspect',
    method: 'Activity',
    kind: 'unary',
    request: quoratepbActivityRequest,
    response: quoratepbActivityResponse,
  },
]
