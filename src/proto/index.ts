// Exports of proto/: one namespace per proto package. It has for each message `X` the class `X` (all fields set, in a
// fixed order), `XCodec`, and `readX` and `writeX` for composed encoders; for each service `S` the descriptor
// `SService`.
//
// Types of fields:
// - 64-bit identifiers are bigints, and 64-bit counters are range-checked numbers.
// - Enums are numbers; unknown values are preserved.
// - Nested messages are `T | undefined`, and a oneof is one optional field per alternative.
// - Bytes are views into the decoded input.
// - KeyValues and Events in responses stay encoded (`Uint8Array`); key-value.ts reads KeyValues in place.

export * as authpb from './generated/authpb.js'
export * as etcdserverpb from './generated/etcdserverpb.js'
export * as healthpb from './generated/healthpb.js'
export * as leasepb from './generated/leasepb.js'
export * as membershippb from './generated/membershippb.js'
export * as mvccpb from './generated/mvccpb.js'
export * as quoratepb from './generated/quoratepb.js'
export * as quoratepeer from './generated/quoratepeer.js'
export * as raftpb from './generated/raftpb.js'
export * as snappb from './generated/snappb.js'
export * as v3electionpb from './generated/v3electionpb.js'
export * as v3lockpb from './generated/v3lockpb.js'
export * as walpb from './generated/walpb.js'
export { encodeLosslessText, decodeLosslessText } from './any-text.js'
export * from './key-value.js'
export * from './lazy-response.js'
export * from './watch-response.js'
export { isLegacyRequest } from './legacy-request.js'
export { DEPTH_MARGIN, DEPTH_MAX, MalformedMessage, Reader, Writer, messageOf } from './wire.js'
export { ITEM_BYTES } from './request-lists.js'
export * from './error-catalogue.js'
export {
  type AccessVisitor,
  type ClientMethod,
  ETCD_SERVICES,
  type TracedOperation,
  type RequestKind,
  type KeyAccess,
  raftRequestBody,
  quotaCostOf,
  requestBodyField,
  authRequirementOf,
  allTxnOperations,
  proposalText,
  requestKindOf,
  requestText,
} from './requests/kinds.js'
export { type SpanAttribute, hexLease, isReadOnly, isSerializable } from './requests/text.js'
export { ALLOW_STALE, type AuditKind, methodKindOf } from './requests/methods.js'
export { createdRevision } from './requests/watch-created.js'
export { releaseWithTxnChecks } from './requests/older-etcd.js'
export { decodeLogEntryRequest, readDeepRequest } from './requests/deep-txn.js'
export * from './downgrade-json.js'
export * from './member-json.js'
