// Generated from the package quoratepeer in proto/ by scripts/generate-proto.mjs. Do not edit.

import type { ClusterId, LeaseId, MemberId } from '../../base/index.ts'
import { EMPTY_BYTES, NO_CLUSTER, NO_LEASE, NO_MEMBER } from '../../base/index.ts'
import { DEPTH_MAX, Reader, scratch, type WireCodec, type Writer } from '../wire.ts'
import { addPeerItem } from '../request-lists.ts'
import * as etcdserverpb from './etcdserverpb.ts'

/** Outcome of a query. Text never decides. */
export const QueryCode = {
  OK: 0,
  NOT_FOUND: 1,
  NOT_LEADER: 2,
  APPLY_TIMEOUT: 3,
  REFUSED: 4,
} as const
export type QueryCode = (typeof QueryCode)[keyof typeof QueryCode]

export const Past = {
  PAST_UNTOLD: 0,
  PAST_NONE: 1,
  PAST_SERVED: 2,
} as const
export type Past = (typeof Past)[keyof typeof Past]

export const Lane = {
  LANE_UNKNOWN: 0,
  LANE_CONTROL: 1,
  LANE_APPEND: 2,
  LANE_SNAPSHOT: 3,
  LANE_CALLBACK: 4,
  LANE_PROBE: 5,
} as const
export type Lane = (typeof Lane)[keyof typeof Lane]

/** Reason for refusing or ending a stream. Text never decides. */
export const PeerCode = {
  ACCEPTED: 0,
  INCOMPATIBLE_VERSION: 1,
  CLUSTER_ID_MISMATCH: 2,
  MEMBER_REMOVED: 3,
  TO_MISMATCH: 4,
  UNKNOWN_MEMBER: 5,
  DUPLICATE_INCARNATION: 6,
  NOT_READY: 7,
  CLOSING: 8,
  ORIGIN_MISMATCH: 9,
} as const
export type PeerCode = (typeof PeerCode)[keyof typeof PeerCode]

export const SnapshotCode = {
  SNAPSHOT_OK: 0,
  SNAPSHOT_REFUSED: 1,
  SNAPSHOT_BUSY: 2,
  SNAPSHOT_CHECKSUM: 3,
  SNAPSHOT_IO_ERROR: 4,
  SNAPSHOT_CANCELLED: 5,
} as const
export type SnapshotCode = (typeof SnapshotCode)[keyof typeof SnapshotCode]

export class QueryStatus {
  code: number = 0
  grpcCode: number = 0
  error: string = ''
  /** Cost and salt of root's bcrypt hash, if the request has a `RootProof` for another salt. */
  rootSalt: string = ''
}

/** Merges the fields up to `end` into `m`. */
export function readQueryStatus(r: Reader, end: number, m: QueryStatus): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 8: {
        m.code = r.int32(end)
        break
      }
      case 16: {
        m.grpcCode = r.uint32(end)
        break
      }
      case 26: {
        m.error = r.string(end, 'quoratepeer.QueryStatus.error')
        break
      }
      case 34: {
        m.rootSalt = r.string(end, 'quoratepeer.QueryStatus.root_salt')
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeQueryStatus(w: Writer, m: QueryStatus): void {
  if (m.rootSalt !== '') {
    w.string(m.rootSalt)
    w.varint32(34)
  }
  if (m.error !== '') {
    w.string(m.error)
    w.varint32(26)
  }
  if (m.grpcCode !== 0) {
    w.varint32(m.grpcCode)
    w.varint32(16)
  }
  if (m.code !== 0) {
    w.int32(m.code)
    w.varint32(8)
  }
}

export const QueryStatusCodec: WireCodec<QueryStatus> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new QueryStatus()
    readQueryStatus(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeQueryStatus(scratch, message)
    return scratch.take()
  },
}

/** Shows that a new member knows root's password (src/server/auth/root-proof.ts). An empty one asks for the salt. */
export class RootProof {
  salt: string = ''
  mac: Uint8Array = EMPTY_BYTES
}

/** Merges the fields up to `end` into `m`. */
export function readRootProof(r: Reader, end: number, m: RootProof): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        m.salt = r.string(end, 'quoratepeer.RootProof.salt')
        break
      }
      case 18: {
        m.mac = r.view(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeRootProof(w: Writer, m: RootProof): void {
  if (m.mac.length > 0) {
    w.bytes(m.mac)
    w.varint32(18)
  }
  if (m.salt !== '') {
    w.string(m.salt)
    w.varint32(10)
  }
}

export const RootProofCodec: WireCodec<RootProof> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new RootProof()
    readRootProof(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeRootProof(scratch, message)
    return scratch.take()
  },
}

export class LeaseRenewRequest {
  id: LeaseId = NO_LEASE
}

/** Merges the fields up to `end` into `m`. */
export function readLeaseRenewRequest(r: Reader, end: number, m: LeaseRenewRequest): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 8: {
        m.id = r.int64(end) as LeaseId
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeLeaseRenewRequest(w: Writer, m: LeaseRenewRequest): void {
  if (m.id !== 0n) {
    w.int64(m.id)
    w.varint32(8)
  }
}

export const LeaseRenewRequestCodec: WireCodec<LeaseRenewRequest> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new LeaseRenewRequest()
    readLeaseRenewRequest(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeLeaseRenewRequest(scratch, message)
    return scratch.take()
  },
}

export class LeaseRenewResponse {
  status: QueryStatus | undefined = undefined
  /** In seconds; 0 when the lease does not exist. */
  ttl: number = 0
}

/** Merges the fields up to `end` into `m`. */
export function readLeaseRenewResponse(r: Reader, end: number, m: LeaseRenewResponse): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        const stop = r.enter(end)
        readQueryStatus(r, stop, (m.status ??= new QueryStatus()))
        r.leave()
        break
      }
      case 16: {
        m.ttl = r.int53(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeLeaseRenewResponse(w: Writer, m: LeaseRenewResponse): void {
  if (m.ttl !== 0) {
    w.int53(m.ttl)
    w.varint32(16)
  }
  if (m.status !== undefined) {
    const size = w.size()
    writeQueryStatus(w, m.status)
    w.length(size)
    w.varint32(10)
  }
}

export const LeaseRenewResponseCodec: WireCodec<LeaseRenewResponse> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new LeaseRenewResponse()
    readLeaseRenewResponse(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeLeaseRenewResponse(scratch, message)
    return scratch.take()
  },
}

export class LeaseTimeToLiveRequest {
  id: LeaseId = NO_LEASE
  keys: boolean = false
}

/** Merges the fields up to `end` into `m`. */
export function readLeaseTimeToLiveRequest(r: Reader, end: number, m: LeaseTimeToLiveRequest): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 8: {
        m.id = r.int64(end) as LeaseId
        break
      }
      case 16: {
        m.keys = r.bool(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeLeaseTimeToLiveRequest(w: Writer, m: LeaseTimeToLiveRequest): void {
  if (m.keys) {
    w.bool(m.keys)
    w.varint32(16)
  }
  if (m.id !== 0n) {
    w.int64(m.id)
    w.varint32(8)
  }
}

export const LeaseTimeToLiveRequestCodec: WireCodec<LeaseTimeToLiveRequest> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new LeaseTimeToLiveRequest()
    readLeaseTimeToLiveRequest(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeLeaseTimeToLiveRequest(scratch, message)
    return scratch.take()
  },
}

export class LeaseTimeToLiveResponse {
  status: QueryStatus | undefined = undefined
  /** Remaining seconds; -1 when the lease does not exist. */
  ttl: number = 0
  grantedTtl: number = 0
  keys: Uint8Array[] = []
}

/** Merges the fields up to `end` into `m`. */
export function readLeaseTimeToLiveResponse(r: Reader, end: number, m: LeaseTimeToLiveResponse): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        const stop = r.enter(end)
        readQueryStatus(r, stop, (m.status ??= new QueryStatus()))
        r.leave()
        break
      }
      case 16: {
        m.ttl = r.int53(end)
        break
      }
      case 24: {
        m.grantedTtl = r.int53(end)
        break
      }
      case 34: {
        m.keys.push(r.view(end))
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeLeaseTimeToLiveResponse(w: Writer, m: LeaseTimeToLiveResponse): void {
  for (let i = m.keys.length - 1; i >= 0; i--) {
    w.bytes(m.keys[i]!)
    w.varint32(34)
  }
  if (m.grantedTtl !== 0) {
    w.int53(m.grantedTtl)
    w.varint32(24)
  }
  if (m.ttl !== 0) {
    w.int53(m.ttl)
    w.varint32(16)
  }
  if (m.status !== undefined) {
    const size = w.size()
    writeQueryStatus(w, m.status)
    w.length(size)
    w.varint32(10)
  }
}

export const LeaseTimeToLiveResponseCodec: WireCodec<LeaseTimeToLiveResponse> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new LeaseTimeToLiveResponse()
    readLeaseTimeToLiveResponse(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeLeaseTimeToLiveResponse(scratch, message)
    return scratch.take()
  },
}

export class LeaseBatchRequest {
  ids: LeaseId[] = []
  renews: boolean = false
}

/** Merges the fields up to `end` into `m`. */
export function readLeaseBatchRequest(r: Reader, end: number, m: LeaseBatchRequest): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 8: {
        addPeerItem(m.ids, r.int64(end) as LeaseId)
        break
      }
      case 10: {
        const stop = r.stop(end)
        while (r.pos < stop) addPeerItem(m.ids, r.int64(stop) as LeaseId)
        break
      }
      case 16: {
        m.renews = r.bool(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeLeaseBatchRequest(w: Writer, m: LeaseBatchRequest): void {
  if (m.renews) {
    w.bool(m.renews)
    w.varint32(16)
  }
  if (m.ids.length > 0) {
    const size = w.size()
    for (let i = m.ids.length - 1; i >= 0; i--) w.int64(m.ids[i]!)
    w.length(size)
    w.varint32(10)
  }
}

export const LeaseBatchRequestCodec: WireCodec<LeaseBatchRequest> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new LeaseBatchRequest()
    readLeaseBatchRequest(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeLeaseBatchRequest(scratch, message)
    return scratch.take()
  },
}

/**
 * Both lists follow the order of the request. A lease beyond their end, or with a granted TTL of 0, has no result: its
 * answer would have to wait, so it needs a call of its own.
 */
export class LeaseBatchResponse {
  status: QueryStatus | undefined = undefined
  /** Remaining seconds. */
  ttls: number[] = []
  grantedTtls: number[] = []
  /**
   * The last stored index of a leader whose disk lacks committed entries. Its results know no later entry, and a lease
   * that it does not have has a granted TTL of 0 and a TTL of -1, or of -2 if a revocation of it is in the log.
   */
  behindAt: number = 0
}

/** Merges the fields up to `end` into `m`. */
export function readLeaseBatchResponse(r: Reader, end: number, m: LeaseBatchResponse): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        const stop = r.enter(end)
        readQueryStatus(r, stop, (m.status ??= new QueryStatus()))
        r.leave()
        break
      }
      case 16: {
        m.ttls.push(r.int53(end))
        break
      }
      case 18: {
        const stop = r.stop(end)
        while (r.pos < stop) m.ttls.push(r.int53(stop))
        break
      }
      case 24: {
        m.grantedTtls.push(r.int53(end))
        break
      }
      case 26: {
        const stop = r.stop(end)
        while (r.pos < stop) m.grantedTtls.push(r.int53(stop))
        break
      }
      case 32: {
        m.behindAt = r.uint53(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeLeaseBatchResponse(w: Writer, m: LeaseBatchResponse): void {
  if (m.behindAt !== 0) {
    w.int53(m.behindAt)
    w.varint32(32)
  }
  if (m.grantedTtls.length > 0) {
    const size = w.size()
    for (let i = m.grantedTtls.length - 1; i >= 0; i--) w.int53(m.grantedTtls[i]!)
    w.length(size)
    w.varint32(26)
  }
  if (m.ttls.length > 0) {
    const size = w.size()
    for (let i = m.ttls.length - 1; i >= 0; i--) w.int53(m.ttls[i]!)
    w.length(size)
    w.varint32(18)
  }
  if (m.status !== undefined) {
    const size = w.size()
    writeQueryStatus(w, m.status)
    w.length(size)
    w.varint32(10)
  }
}

export const LeaseBatchResponseCodec: WireCodec<LeaseBatchResponse> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new LeaseBatchResponse()
    readLeaseBatchResponse(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeLeaseBatchResponse(scratch, message)
    return scratch.take()
  },
}

export class VersionRequest {
}

export function readVersionRequest(r: Reader, end: number, _: VersionRequest): void {
  while (r.pos < end) r.skip(r.tag(end), end)
}

export function writeVersionRequest(_w: Writer, _m: VersionRequest): void {}

export const VersionRequestCodec: WireCodec<VersionRequest> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new VersionRequest()
    readVersionRequest(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode: () => EMPTY_BYTES,
}

export class VersionResponse {
  status: QueryStatus | undefined = undefined
  /** `major.minor.patch`; the cluster's version while the member holds that. */
  server: string = ''
  /** Empty while undecided. */
  cluster: string = ''
  /** Highest version that the member supports, `major.minor.patch`; empty from etcd. */
  supported: string = ''
}

/** Merges the fields up to `end` into `m`. */
export function readVersionResponse(r: Reader, end: number, m: VersionResponse): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        const stop = r.enter(end)
        readQueryStatus(r, stop, (m.status ??= new QueryStatus()))
        r.leave()
        break
      }
      case 18: {
        m.server = r.string(end, 'quoratepeer.VersionResponse.server')
        break
      }
      case 26: {
        m.cluster = r.string(end, 'quoratepeer.VersionResponse.cluster')
        break
      }
      case 50: {
        m.supported = r.string(end, 'quoratepeer.VersionResponse.supported')
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeVersionResponse(w: Writer, m: VersionResponse): void {
  if (m.supported !== '') {
    w.string(m.supported)
    w.varint32(50)
  }
  if (m.cluster !== '') {
    w.string(m.cluster)
    w.varint32(26)
  }
  if (m.server !== '') {
    w.string(m.server)
    w.varint32(18)
  }
  if (m.status !== undefined) {
    const size = w.size()
    writeQueryStatus(w, m.status)
    w.length(size)
    w.varint32(10)
  }
}

export const VersionResponseCodec: WireCodec<VersionResponse> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new VersionResponse()
    readVersionResponse(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeVersionResponse(scratch, message)
    return scratch.take()
  },
}

export class PromoteMemberRequest {
  id: MemberId = NO_MEMBER
  /** Token of the client, for leaders that check its rights again: members of etcd do. */
  token: string = ''
}

/** Merges the fields up to `end` into `m`. */
export function readPromoteMemberRequest(r: Reader, end: number, m: PromoteMemberRequest): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 8: {
        m.id = r.uint64(end) as MemberId
        break
      }
      case 18: {
        m.token = r.string(end, 'quoratepeer.PromoteMemberRequest.token')
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writePromoteMemberRequest(w: Writer, m: PromoteMemberRequest): void {
  if (m.token !== '') {
    w.string(m.token)
    w.varint32(18)
  }
  if (m.id !== 0n) {
    w.int64(m.id)
    w.varint32(8)
  }
}

export const PromoteMemberRequestCodec: WireCodec<PromoteMemberRequest> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new PromoteMemberRequest()
    readPromoteMemberRequest(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writePromoteMemberRequest(scratch, message)
    return scratch.take()
  },
}

export class PromoteMemberResponse {
  status: QueryStatus | undefined = undefined
  members: etcdserverpb.Member[] = []
}

/** Merges the fields up to `end` into `m`. */
export function readPromoteMemberResponse(r: Reader, end: number, m: PromoteMemberResponse): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        const stop = r.enter(end)
        readQueryStatus(r, stop, (m.status ??= new QueryStatus()))
        r.leave()
        break
      }
      case 18: {
        const stop = r.enter(end)
        const item = new etcdserverpb.Member()
        etcdserverpb.readMember(r, stop, item)
        m.members.push(item)
        r.leave()
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writePromoteMemberResponse(w: Writer, m: PromoteMemberResponse): void {
  for (let i = m.members.length - 1; i >= 0; i--) {
    const size = w.size()
    etcdserverpb.writeMember(w, m.members[i]!)
    w.length(size)
    w.varint32(18)
  }
  if (m.status !== undefined) {
    const size = w.size()
    writeQueryStatus(w, m.status)
    w.length(size)
    w.varint32(10)
  }
}

export const PromoteMemberResponseCodec: WireCodec<PromoteMemberResponse> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new PromoteMemberResponse()
    readPromoteMemberResponse(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writePromoteMemberResponse(scratch, message)
    return scratch.take()
  },
}

export class HashKVRequest {
  revision: number = 0
}

/** Merges the fields up to `end` into `m`. */
export function readHashKVRequest(r: Reader, end: number, m: HashKVRequest): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 8: {
        m.revision = r.int53(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeHashKVRequest(w: Writer, m: HashKVRequest): void {
  if (m.revision !== 0) {
    w.int53(m.revision)
    w.varint32(8)
  }
}

export const HashKVRequestCodec: WireCodec<HashKVRequest> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new HashKVRequest()
    readHashKVRequest(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeHashKVRequest(scratch, message)
    return scratch.take()
  },
}

export class HashKVResponse {
  status: QueryStatus | undefined = undefined
  hash: number = 0
  compactRevision: number = 0
  hashRevision: number = 0
  revision: number = 0
}

/** Merges the fields up to `end` into `m`. */
export function readHashKVResponse(r: Reader, end: number, m: HashKVResponse): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        const stop = r.enter(end)
        readQueryStatus(r, stop, (m.status ??= new QueryStatus()))
        r.leave()
        break
      }
      case 16: {
        m.hash = r.uint32(end)
        break
      }
      case 24: {
        m.compactRevision = r.int53(end)
        break
      }
      case 32: {
        m.hashRevision = r.int53(end)
        break
      }
      case 40: {
        m.revision = r.int53(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeHashKVResponse(w: Writer, m: HashKVResponse): void {
  if (m.revision !== 0) {
    w.int53(m.revision)
    w.varint32(40)
  }
  if (m.hashRevision !== 0) {
    w.int53(m.hashRevision)
    w.varint32(32)
  }
  if (m.compactRevision !== 0) {
    w.int53(m.compactRevision)
    w.varint32(24)
  }
  if (m.hash !== 0) {
    w.varint32(m.hash)
    w.varint32(16)
  }
  if (m.status !== undefined) {
    const size = w.size()
    writeQueryStatus(w, m.status)
    w.length(size)
    w.varint32(10)
  }
}

export const HashKVResponseCodec: WireCodec<HashKVResponse> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new HashKVResponse()
    readHashKVResponse(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeHashKVResponse(scratch, message)
    return scratch.take()
  },
}

export class ReplaceMemberRequest {
  oldId: MemberId = NO_MEMBER
  newId: MemberId = NO_MEMBER
  /** Peer URLs of the old and the new member. */
  peerUrls: string[] = []
  proof: RootProof | undefined = undefined
}

/** Merges the fields up to `end` into `m`. */
export function readReplaceMemberRequest(r: Reader, end: number, m: ReplaceMemberRequest): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 8: {
        m.oldId = r.uint64(end) as MemberId
        break
      }
      case 16: {
        m.newId = r.uint64(end) as MemberId
        break
      }
      case 26: {
        addPeerItem(m.peerUrls, r.string(end, 'quoratepeer.ReplaceMemberRequest.peer_urls'))
        break
      }
      case 34: {
        const stop = r.enter(end)
        readRootProof(r, stop, (m.proof ??= new RootProof()))
        r.leave()
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeReplaceMemberRequest(w: Writer, m: ReplaceMemberRequest): void {
  if (m.proof !== undefined) {
    const size = w.size()
    writeRootProof(w, m.proof)
    w.length(size)
    w.varint32(34)
  }
  for (let i = m.peerUrls.length - 1; i >= 0; i--) {
    w.string(m.peerUrls[i]!)
    w.varint32(26)
  }
  if (m.newId !== 0n) {
    w.int64(m.newId)
    w.varint32(16)
  }
  if (m.oldId !== 0n) {
    w.int64(m.oldId)
    w.varint32(8)
  }
}

export const ReplaceMemberRequestCodec: WireCodec<ReplaceMemberRequest> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new ReplaceMemberRequest()
    readReplaceMemberRequest(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeReplaceMemberRequest(scratch, message)
    return scratch.take()
  },
}

export class ReplaceMemberResponse {
  status: QueryStatus | undefined = undefined
}

/** Merges the fields up to `end` into `m`. */
export function readReplaceMemberResponse(r: Reader, end: number, m: ReplaceMemberResponse): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        const stop = r.enter(end)
        readQueryStatus(r, stop, (m.status ??= new QueryStatus()))
        r.leave()
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeReplaceMemberResponse(w: Writer, m: ReplaceMemberResponse): void {
  if (m.status !== undefined) {
    const size = w.size()
    writeQueryStatus(w, m.status)
    w.length(size)
    w.varint32(10)
  }
}

export const ReplaceMemberResponseCodec: WireCodec<ReplaceMemberResponse> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new ReplaceMemberResponse()
    readReplaceMemberResponse(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeReplaceMemberResponse(scratch, message)
    return scratch.take()
  },
}

export class JoinMemberRequest {
  /** New with every lost disk, and the same in all requests of one join. */
  id: MemberId = NO_MEMBER
  name: string = ''
  peerUrls: string[] = []
  /** The member runs, and asks to become a voter. */
  isRunning: boolean = false
  /** --max-learners of a read replica, which stays a learner; 0 for a member that will vote. */
  replicaLearnersMax: number = 0
  /** The member's cluster token. A request of a running member has none, and is not checked. */
  token: string = ''
  proof: RootProof | undefined = undefined
}

/** Merges the fields up to `end` into `m`. */
export function readJoinMemberRequest(r: Reader, end: number, m: JoinMemberRequest): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 8: {
        m.id = r.uint64(end) as MemberId
        break
      }
      case 18: {
        m.name = r.string(end, 'quoratepeer.JoinMemberRequest.name')
        break
      }
      case 26: {
        addPeerItem(m.peerUrls, r.string(end, 'quoratepeer.JoinMemberRequest.peer_urls'))
        break
      }
      case 32: {
        m.isRunning = r.bool(end)
        break
      }
      case 40: {
        m.replicaLearnersMax = r.uint53(end)
        break
      }
      case 50: {
        m.token = r.string(end, 'quoratepeer.JoinMemberRequest.token')
        break
      }
      case 66: {
        const stop = r.enter(end)
        readRootProof(r, stop, (m.proof ??= new RootProof()))
        r.leave()
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeJoinMemberRequest(w: Writer, m: JoinMemberRequest): void {
  if (m.proof !== undefined) {
    const size = w.size()
    writeRootProof(w, m.proof)
    w.length(size)
    w.varint32(66)
  }
  if (m.token !== '') {
    w.string(m.token)
    w.varint32(50)
  }
  if (m.replicaLearnersMax !== 0) {
    w.int53(m.replicaLearnersMax)
    w.varint32(40)
  }
  if (m.isRunning) {
    w.bool(m.isRunning)
    w.varint32(32)
  }
  for (let i = m.peerUrls.length - 1; i >= 0; i--) {
    w.string(m.peerUrls[i]!)
    w.varint32(26)
  }
  if (m.name !== '') {
    w.string(m.name)
    w.varint32(18)
  }
  if (m.id !== 0n) {
    w.int64(m.id)
    w.varint32(8)
  }
}

export const JoinMemberRequestCodec: WireCodec<JoinMemberRequest> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new JoinMemberRequest()
    readJoinMemberRequest(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeJoinMemberRequest(scratch, message)
    return scratch.take()
  },
}

export class JoinMemberResponse {
  /** OK once the member belongs to the cluster, or once it is a voter if it runs. NOT_FOUND: its id was removed. */
  status: QueryStatus | undefined = undefined
  members: etcdserverpb.Member[] = []
}

/** Merges the fields up to `end` into `m`. */
export function readJoinMemberResponse(r: Reader, end: number, m: JoinMemberResponse): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        const stop = r.enter(end)
        readQueryStatus(r, stop, (m.status ??= new QueryStatus()))
        r.leave()
        break
      }
      case 18: {
        const stop = r.enter(end)
        const item = new etcdserverpb.Member()
        etcdserverpb.readMember(r, stop, item)
        m.members.push(item)
        r.leave()
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeJoinMemberResponse(w: Writer, m: JoinMemberResponse): void {
  for (let i = m.members.length - 1; i >= 0; i--) {
    const size = w.size()
    etcdserverpb.writeMember(w, m.members[i]!)
    w.length(size)
    w.varint32(18)
  }
  if (m.status !== undefined) {
    const size = w.size()
    writeQueryStatus(w, m.status)
    w.length(size)
    w.varint32(10)
  }
}

export const JoinMemberResponseCodec: WireCodec<JoinMemberResponse> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new JoinMemberResponse()
    readJoinMemberResponse(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeJoinMemberResponse(scratch, message)
    return scratch.take()
  },
}

export class RebuildRequest {
}

export function readRebuildRequest(r: Reader, end: number, _: RebuildRequest): void {
  while (r.pos < end) r.skip(r.tag(end), end)
}

export function writeRebuildRequest(_w: Writer, _m: RebuildRequest): void {}

export const RebuildRequestCodec: WireCodec<RebuildRequest> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new RebuildRequest()
    readRebuildRequest(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode: () => EMPTY_BYTES,
}

export class RebuildResponse {
  status: QueryStatus | undefined = undefined
}

/** Merges the fields up to `end` into `m`. */
export function readRebuildResponse(r: Reader, end: number, m: RebuildResponse): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        const stop = r.enter(end)
        readQueryStatus(r, stop, (m.status ??= new QueryStatus()))
        r.leave()
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeRebuildResponse(w: Writer, m: RebuildResponse): void {
  if (m.status !== undefined) {
    const size = w.size()
    writeQueryStatus(w, m.status)
    w.length(size)
    w.varint32(10)
  }
}

export const RebuildResponseCodec: WireCodec<RebuildResponse> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new RebuildResponse()
    readRebuildResponse(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeRebuildResponse(scratch, message)
    return scratch.take()
  },
}

/**
 * A stamp names an event: it is the wall time of the member that saw it, and is compared only for equality. A member
 * ignores an event that it knows, which would else get younger by the time in transit with each exchange.
 */
export class BackupNews {
  archives: ArchiveNews[] = []
  /** Last whole snapshot that a client was sent; the stamp is 0 if none is known. */
  snapshotStamp: number = 0
  snapshotAgeMs: number = 0
}

/** Merges the fields up to `end` into `m`. */
export function readBackupNews(r: Reader, end: number, m: BackupNews): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        const stop = r.enter(end)
        const item = new ArchiveNews()
        readArchiveNews(r, stop, item)
        addPeerItem(m.archives, item)
        r.leave()
        break
      }
      case 16: {
        m.snapshotStamp = r.uint53(end)
        break
      }
      case 24: {
        m.snapshotAgeMs = r.uint53(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeBackupNews(w: Writer, m: BackupNews): void {
  if (m.snapshotAgeMs !== 0) {
    w.int53(m.snapshotAgeMs)
    w.varint32(24)
  }
  if (m.snapshotStamp !== 0) {
    w.int53(m.snapshotStamp)
    w.varint32(16)
  }
  for (let i = m.archives.length - 1; i >= 0; i--) {
    const size = w.size()
    writeArchiveNews(w, m.archives[i]!)
    w.length(size)
    w.varint32(10)
  }
}

export const BackupNewsCodec: WireCodec<BackupNews> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new BackupNews()
    readBackupNews(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeBackupNews(scratch, message)
    return scratch.take()
  },
}

export class ArchiveNews {
  /** Value of the archiver's header quorate-backup. */
  report: string = ''
  stamp: number = 0
  ageMs: number = 0
  /** Part of the age in which a further report would have been heard. */
  silentMs: number = 0
  /** Time before this report in which none was healthy. */
  troubledMs: number = 0
  /** Time from the archive's first report to this one. */
  knownMs: number = 0
}

/** Merges the fields up to `end` into `m`. */
export function readArchiveNews(r: Reader, end: number, m: ArchiveNews): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        m.report = r.string(end, 'quoratepeer.ArchiveNews.report')
        break
      }
      case 16: {
        m.stamp = r.uint53(end)
        break
      }
      case 24: {
        m.ageMs = r.uint53(end)
        break
      }
      case 32: {
        m.silentMs = r.uint53(end)
        break
      }
      case 40: {
        m.troubledMs = r.uint53(end)
        break
      }
      case 48: {
        m.knownMs = r.uint53(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeArchiveNews(w: Writer, m: ArchiveNews): void {
  if (m.knownMs !== 0) {
    w.int53(m.knownMs)
    w.varint32(48)
  }
  if (m.troubledMs !== 0) {
    w.int53(m.troubledMs)
    w.varint32(40)
  }
  if (m.silentMs !== 0) {
    w.int53(m.silentMs)
    w.varint32(32)
  }
  if (m.ageMs !== 0) {
    w.int53(m.ageMs)
    w.varint32(24)
  }
  if (m.stamp !== 0) {
    w.int53(m.stamp)
    w.varint32(16)
  }
  if (m.report !== '') {
    w.string(m.report)
    w.varint32(10)
  }
}

export const ArchiveNewsCodec: WireCodec<ArchiveNews> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new ArchiveNews()
    readArchiveNews(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeArchiveNews(scratch, message)
    return scratch.take()
  },
}

/** The first frame of every stream. */
export class Hello {
  protocolVersion: number = 0
  lane: number = 0
  clusterId: ClusterId = NO_CLUSTER
  fromId: MemberId = NO_MEMBER
  toId: MemberId = NO_MEMBER
  /** `major.minor.patch`. */
  serverVersion: string = ''
  minClusterVersion: string = ''
  /** Random, new with every start of the process. */
  incarnationId: bigint = 0n
  /** URLs at which the dialer can be reached. */
  peerUrls: string[] = []
  /** The URL that was dialled; empty inside a callback. */
  dialedUrl: string = ''
  /** The stream did not come by a URL of the dialer's member list. */
  isDetour: boolean = false
  /** The dialer follows `LaneReply.callback` on this stream. */
  callsBack: boolean = false
  /** The dialer replaces a lost leader in the agreed order, and exchanges link probes. */
  failsOverFast: boolean = false
  /** The dialer's rank in the order of succession. */
  leaderPriority: number = 0
  electionMs: number = 0
  /** The dialer's knowledge of `to_id`. A member with a blank log learns from it that its disk was lost. */
  toPast: number = 0
  /** The state from which the dialer's log began (src/base/origin.ts). */
  origin: string = ''
  /** The dialer's release of quorate (src/net/peer/release.ts); empty up to 0.11.0. */
  release: string = ''
  /** The dialer's claim about its history (src/base/origin.ts). */
  history: string = ''
}

/** Merges the fields up to `end` into `m`. */
export function readHello(r: Reader, end: number, m: Hello): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 8: {
        m.protocolVersion = r.uint32(end)
        break
      }
      case 16: {
        m.lane = r.int32(end)
        break
      }
      case 24: {
        m.clusterId = r.uint64(end) as ClusterId
        break
      }
      case 32: {
        m.fromId = r.uint64(end) as MemberId
        break
      }
      case 40: {
        m.toId = r.uint64(end) as MemberId
        break
      }
      case 50: {
        m.serverVersion = r.string(end, 'quoratepeer.Hello.server_version')
        break
      }
      case 58: {
        m.minClusterVersion = r.string(end, 'quoratepeer.Hello.min_cluster_version')
        break
      }
      case 64: {
        m.incarnationId = r.uint64(end)
        break
      }
      case 74: {
        addPeerItem(m.peerUrls, r.string(end, 'quoratepeer.Hello.peer_urls'))
        break
      }
      case 90: {
        m.dialedUrl = r.string(end, 'quoratepeer.Hello.dialed_url')
        break
      }
      case 96: {
        m.isDetour = r.bool(end)
        break
      }
      case 104: {
        m.callsBack = r.bool(end)
        break
      }
      case 112: {
        m.failsOverFast = r.bool(end)
        break
      }
      case 120: {
        m.leaderPriority = r.uint32(end)
        break
      }
      case 128: {
        m.electionMs = r.uint32(end)
        break
      }
      case 136: {
        m.toPast = r.int32(end)
        break
      }
      case 146: {
        m.origin = r.string(end, 'quoratepeer.Hello.origin')
        break
      }
      case 154: {
        m.release = r.string(end, 'quoratepeer.Hello.release')
        break
      }
      case 162: {
        m.history = r.string(end, 'quoratepeer.Hello.history')
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeHello(w: Writer, m: Hello): void {
  if (m.history !== '') {
    w.string(m.history)
    w.varint32(162)
  }
  if (m.release !== '') {
    w.string(m.release)
    w.varint32(154)
  }
  if (m.origin !== '') {
    w.string(m.origin)
    w.varint32(146)
  }
  if (m.toPast !== 0) {
    w.int32(m.toPast)
    w.varint32(136)
  }
  if (m.electionMs !== 0) {
    w.varint32(m.electionMs)
    w.varint32(128)
  }
  if (m.leaderPriority !== 0) {
    w.varint32(m.leaderPriority)
    w.varint32(120)
  }
  if (m.failsOverFast) {
    w.bool(m.failsOverFast)
    w.varint32(112)
  }
  if (m.callsBack) {
    w.bool(m.callsBack)
    w.varint32(104)
  }
  if (m.isDetour) {
    w.bool(m.isDetour)
    w.varint32(96)
  }
  if (m.dialedUrl !== '') {
    w.string(m.dialedUrl)
    w.varint32(90)
  }
  for (let i = m.peerUrls.length - 1; i >= 0; i--) {
    w.string(m.peerUrls[i]!)
    w.varint32(74)
  }
  if (m.incarnationId !== 0n) {
    w.int64(m.incarnationId)
    w.varint32(64)
  }
  if (m.minClusterVersion !== '') {
    w.string(m.minClusterVersion)
    w.varint32(58)
  }
  if (m.serverVersion !== '') {
    w.string(m.serverVersion)
    w.varint32(50)
  }
  if (m.toId !== 0n) {
    w.int64(m.toId)
    w.varint32(40)
  }
  if (m.fromId !== 0n) {
    w.int64(m.fromId)
    w.varint32(32)
  }
  if (m.clusterId !== 0n) {
    w.int64(m.clusterId)
    w.varint32(24)
  }
  if (m.lane !== 0) {
    w.int32(m.lane)
    w.varint32(16)
  }
  if (m.protocolVersion !== 0) {
    w.varint32(m.protocolVersion)
    w.varint32(8)
  }
}

export const HelloCodec: WireCodec<Hello> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new Hello()
    readHello(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeHello(scratch, message)
    return scratch.take()
  },
}

/** Follows the fields of `etcdserverpb.Metadata` in a log. etcd ignores it, and repeats it in each segment. */
export class LogOrigin {
  origin: string = ''
}

/** Merges the fields up to `end` into `m`. */
export function readLogOrigin(r: Reader, end: number, m: LogOrigin): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 8002: {
        m.origin = r.string(end, 'quoratepeer.LogOrigin.origin')
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeLogOrigin(w: Writer, m: LogOrigin): void {
  if (m.origin !== '') {
    w.string(m.origin)
    w.varint32(8002)
  }
}

export const LogOriginCodec: WireCodec<LogOrigin> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new LogOrigin()
    readLogOrigin(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeLogOrigin(scratch, message)
    return scratch.take()
  },
}

export class HelloAck {
  code: number = 0
  message: string = ''
  clusterId: ClusterId = NO_CLUSTER
  memberId: MemberId = NO_MEMBER
  serverVersion: string = ''
  minClusterVersion: string = ''
  /** Bytes of batches that the dialer may send before it gets more credit. */
  creditBytes: number = 0
  retryAfterMs: number = 0
  /** Like in Hello. */
  incarnationId: bigint = 0n
  failsOverFast: boolean = false
  leaderPriority: number = 0
  electionMs: number = 0
  toPast: number = 0
  origin: string = ''
  release: string = ''
  history: string = ''
  /** The dialer has no name for its history, and may take the one in `history`. */
  vouches: boolean = false
}

/** Merges the fields up to `end` into `m`. */
export function readHelloAck(r: Reader, end: number, m: HelloAck): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 8: {
        m.code = r.int32(end)
        break
      }
      case 18: {
        m.message = r.string(end, 'quoratepeer.HelloAck.message')
        break
      }
      case 24: {
        m.clusterId = r.uint64(end) as ClusterId
        break
      }
      case 32: {
        m.memberId = r.uint64(end) as MemberId
        break
      }
      case 42: {
        m.serverVersion = r.string(end, 'quoratepeer.HelloAck.server_version')
        break
      }
      case 50: {
        m.minClusterVersion = r.string(end, 'quoratepeer.HelloAck.min_cluster_version')
        break
      }
      case 56: {
        m.creditBytes = r.uint53(end)
        break
      }
      case 64: {
        m.retryAfterMs = r.uint32(end)
        break
      }
      case 88: {
        m.incarnationId = r.uint64(end)
        break
      }
      case 96: {
        m.failsOverFast = r.bool(end)
        break
      }
      case 104: {
        m.leaderPriority = r.uint32(end)
        break
      }
      case 112: {
        m.electionMs = r.uint32(end)
        break
      }
      case 120: {
        m.toPast = r.int32(end)
        break
      }
      case 130: {
        m.origin = r.string(end, 'quoratepeer.HelloAck.origin')
        break
      }
      case 138: {
        m.release = r.string(end, 'quoratepeer.HelloAck.release')
        break
      }
      case 146: {
        m.history = r.string(end, 'quoratepeer.HelloAck.history')
        break
      }
      case 152: {
        m.vouches = r.bool(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeHelloAck(w: Writer, m: HelloAck): void {
  if (m.vouches) {
    w.bool(m.vouches)
    w.varint32(152)
  }
  if (m.history !== '') {
    w.string(m.history)
    w.varint32(146)
  }
  if (m.release !== '') {
    w.string(m.release)
    w.varint32(138)
  }
  if (m.origin !== '') {
    w.string(m.origin)
    w.varint32(130)
  }
  if (m.toPast !== 0) {
    w.int32(m.toPast)
    w.varint32(120)
  }
  if (m.electionMs !== 0) {
    w.varint32(m.electionMs)
    w.varint32(112)
  }
  if (m.leaderPriority !== 0) {
    w.varint32(m.leaderPriority)
    w.varint32(104)
  }
  if (m.failsOverFast) {
    w.bool(m.failsOverFast)
    w.varint32(96)
  }
  if (m.incarnationId !== 0n) {
    w.int64(m.incarnationId)
    w.varint32(88)
  }
  if (m.retryAfterMs !== 0) {
    w.varint32(m.retryAfterMs)
    w.varint32(64)
  }
  if (m.creditBytes !== 0) {
    w.int53(m.creditBytes)
    w.varint32(56)
  }
  if (m.minClusterVersion !== '') {
    w.string(m.minClusterVersion)
    w.varint32(50)
  }
  if (m.serverVersion !== '') {
    w.string(m.serverVersion)
    w.varint32(42)
  }
  if (m.memberId !== 0n) {
    w.int64(m.memberId)
    w.varint32(32)
  }
  if (m.clusterId !== 0n) {
    w.int64(m.clusterId)
    w.varint32(24)
  }
  if (m.message !== '') {
    w.string(m.message)
    w.varint32(18)
  }
  if (m.code !== 0) {
    w.int32(m.code)
    w.varint32(8)
  }
}

export const HelloAckCodec: WireCodec<HelloAck> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new HelloAck()
    readHelloAck(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeHelloAck(scratch, message)
    return scratch.take()
  },
}

export class RaftBatch {
  /** Counts the batches of a stream, from 1. */
  seq: number = 0
  /** Encoded raft messages, in order. Entries may come after the other fields of their message. */
  messages: Uint8Array[] = []
}

/** Merges the fields up to `end` into `m`. */
export function readRaftBatch(r: Reader, end: number, m: RaftBatch): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 8: {
        m.seq = r.uint53(end)
        break
      }
      case 18: {
        addPeerItem(m.messages, r.view(end))
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeRaftBatch(w: Writer, m: RaftBatch): void {
  for (let i = m.messages.length - 1; i >= 0; i--) {
    w.bytes(m.messages[i]!)
    w.varint32(18)
  }
  if (m.seq !== 0) {
    w.int53(m.seq)
    w.varint32(8)
  }
}

export const RaftBatchCodec: WireCodec<RaftBatch> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new RaftBatch()
    readRaftBatch(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeRaftBatch(scratch, message)
    return scratch.take()
  },
}

export class Credit {
  consumedSeq: number = 0
  addBytes: number = 0
}

/** Merges the fields up to `end` into `m`. */
export function readCredit(r: Reader, end: number, m: Credit): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 8: {
        m.consumedSeq = r.uint53(end)
        break
      }
      case 16: {
        m.addBytes = r.uint53(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeCredit(w: Writer, m: Credit): void {
  if (m.addBytes !== 0) {
    w.int53(m.addBytes)
    w.varint32(16)
  }
  if (m.consumedSeq !== 0) {
    w.int53(m.consumedSeq)
    w.varint32(8)
  }
}

export const CreditCodec: WireCodec<Credit> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new Credit()
    readCredit(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeCredit(scratch, message)
    return scratch.take()
  },
}

export class Ping {
  nonce: bigint = 0n
  /** The name of the sender's history, if it has got one since its hello. */
  history: string = ''
}

/** Merges the fields up to `end` into `m`. */
export function readPing(r: Reader, end: number, m: Ping): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 8: {
        m.nonce = r.uint64(end)
        break
      }
      case 18: {
        m.history = r.string(end, 'quoratepeer.Ping.history')
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writePing(w: Writer, m: Ping): void {
  if (m.history !== '') {
    w.string(m.history)
    w.varint32(18)
  }
  if (m.nonce !== 0n) {
    w.int64(m.nonce)
    w.varint32(8)
  }
}

export const PingCodec: WireCodec<Ping> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new Ping()
    readPing(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writePing(scratch, message)
    return scratch.take()
  },
}

export class Pong {
  nonce: bigint = 0n
  /** Clock of the responding server. */
  unixMs: number = 0
}

/** Merges the fields up to `end` into `m`. */
export function readPong(r: Reader, end: number, m: Pong): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 8: {
        m.nonce = r.uint64(end)
        break
      }
      case 16: {
        m.unixMs = r.uint53(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writePong(w: Writer, m: Pong): void {
  if (m.unixMs !== 0) {
    w.int53(m.unixMs)
    w.varint32(16)
  }
  if (m.nonce !== 0n) {
    w.int64(m.nonce)
    w.varint32(8)
  }
}

export const PongCodec: WireCodec<Pong> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new Pong()
    readPong(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writePong(scratch, message)
    return scratch.take()
  },
}

export class GoAway {
  code: number = 0
  message: string = ''
}

/** Merges the fields up to `end` into `m`. */
export function readGoAway(r: Reader, end: number, m: GoAway): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 8: {
        m.code = r.int32(end)
        break
      }
      case 18: {
        m.message = r.string(end, 'quoratepeer.GoAway.message')
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeGoAway(w: Writer, m: GoAway): void {
  if (m.message !== '') {
    w.string(m.message)
    w.varint32(18)
  }
  if (m.code !== 0) {
    w.int32(m.code)
    w.varint32(8)
  }
}

export const GoAwayCodec: WireCodec<GoAway> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new GoAway()
    readGoAway(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeGoAway(scratch, message)
    return scratch.take()
  },
}

/** A request in the log that belongs to a traced call of a client. */
export class TracedRequest {
  /** Id in the header of the request. */
  requestId: bigint = 0n
  /** 16 bytes. */
  traceId: Uint8Array = EMPTY_BYTES
  /** 8 bytes: the parent of all spans caused by the request. */
  spanId: Uint8Array = EMPTY_BYTES
}

/** Merges the fields up to `end` into `m`. */
export function readTracedRequest(r: Reader, end: number, m: TracedRequest): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 8: {
        m.requestId = r.uint64(end)
        break
      }
      case 18: {
        m.traceId = r.view(end)
        break
      }
      case 26: {
        m.spanId = r.view(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeTracedRequest(w: Writer, m: TracedRequest): void {
  if (m.spanId.length > 0) {
    w.bytes(m.spanId)
    w.varint32(26)
  }
  if (m.traceId.length > 0) {
    w.bytes(m.traceId)
    w.varint32(18)
  }
  if (m.requestId !== 0n) {
    w.int64(m.requestId)
    w.varint32(8)
  }
}

export const TracedRequestCodec: WireCodec<TracedRequest> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new TracedRequest()
    readTracedRequest(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeTracedRequest(scratch, message)
    return scratch.take()
  },
}

/** Sent ahead of the batches with the requests. Members without tracing ignore it. */
export class Traces {
  requests: TracedRequest[] = []
}

/** Merges the fields up to `end` into `m`. */
export function readTraces(r: Reader, end: number, m: Traces): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        const stop = r.enter(end)
        const item = new TracedRequest()
        readTracedRequest(r, stop, item)
        addPeerItem(m.requests, item)
        r.leave()
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeTraces(w: Writer, m: Traces): void {
  for (let i = m.requests.length - 1; i >= 0; i--) {
    const size = w.size()
    writeTracedRequest(w, m.requests[i]!)
    w.length(size)
    w.varint32(10)
  }
}

export const TracesCodec: WireCodec<Traces> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new Traces()
    readTraces(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeTraces(scratch, message)
    return scratch.take()
  },
}

/**
 * A link probe: measures the link between two voters, and tells how well its sender could lead. Sent at every tick,
 * and only while some member has trouble with a link or its disk.
 */
export class Beat {
  /** Counts the sender's ticks. */
  seq: number = 0
  /** The last `seq` that the sender has received from the receiver. */
  echo: number = 0
  /** Hop limit: above 0, the receiver is asked to send probes, with this value less one. */
  urge: number = 0
  /** Members to which the sender is connected. */
  linkedIds: MemberId[] = []
  /** Voters to which its link has long been without a stall. */
  cleanIds: MemberId[] = []
  /** It must not lead: it stops, or has transferred its leadership because of its disk. */
  declines: boolean = false
  /** Its process has stalled of late. */
  hasPaused: boolean = false
  /** Its longest recent wait for its log, or for applying. */
  lagMs: number = 0
  /** The newest automatic transfer that it knows of: its term, the cooldown that follows it, and the time since. */
  movedTerm: number = 0
  restMs: number = 0
  restedMs: number = 0
  /** Most writes of its log take longer than a tick. */
  isSlow: boolean = false
}

/** Merges the fields up to `end` into `m`. */
export function readBeat(r: Reader, end: number, m: Beat): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 8: {
        m.seq = r.uint53(end)
        break
      }
      case 16: {
        m.echo = r.uint53(end)
        break
      }
      case 24: {
        m.urge = r.uint32(end)
        break
      }
      case 32: {
        addPeerItem(m.linkedIds, r.uint64(end) as MemberId)
        break
      }
      case 34: {
        const stop = r.stop(end)
        while (r.pos < stop) addPeerItem(m.linkedIds, r.uint64(stop) as MemberId)
        break
      }
      case 40: {
        addPeerItem(m.cleanIds, r.uint64(end) as MemberId)
        break
      }
      case 42: {
        const stop = r.stop(end)
        while (r.pos < stop) addPeerItem(m.cleanIds, r.uint64(stop) as MemberId)
        break
      }
      case 48: {
        m.declines = r.bool(end)
        break
      }
      case 56: {
        m.hasPaused = r.bool(end)
        break
      }
      case 64: {
        m.lagMs = r.uint32(end)
        break
      }
      case 72: {
        m.movedTerm = r.uint53(end)
        break
      }
      case 80: {
        m.restMs = r.uint32(end)
        break
      }
      case 88: {
        m.restedMs = r.uint32(end)
        break
      }
      case 96: {
        m.isSlow = r.bool(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeBeat(w: Writer, m: Beat): void {
  if (m.isSlow) {
    w.bool(m.isSlow)
    w.varint32(96)
  }
  if (m.restedMs !== 0) {
    w.varint32(m.restedMs)
    w.varint32(88)
  }
  if (m.restMs !== 0) {
    w.varint32(m.restMs)
    w.varint32(80)
  }
  if (m.movedTerm !== 0) {
    w.int53(m.movedTerm)
    w.varint32(72)
  }
  if (m.lagMs !== 0) {
    w.varint32(m.lagMs)
    w.varint32(64)
  }
  if (m.hasPaused) {
    w.bool(m.hasPaused)
    w.varint32(56)
  }
  if (m.declines) {
    w.bool(m.declines)
    w.varint32(48)
  }
  if (m.cleanIds.length > 0) {
    const size = w.size()
    for (let i = m.cleanIds.length - 1; i >= 0; i--) w.int64(m.cleanIds[i]!)
    w.length(size)
    w.varint32(42)
  }
  if (m.linkedIds.length > 0) {
    const size = w.size()
    for (let i = m.linkedIds.length - 1; i >= 0; i--) w.int64(m.linkedIds[i]!)
    w.length(size)
    w.varint32(34)
  }
  if (m.urge !== 0) {
    w.varint32(m.urge)
    w.varint32(24)
  }
  if (m.echo !== 0) {
    w.int53(m.echo)
    w.varint32(16)
  }
  if (m.seq !== 0) {
    w.int53(m.seq)
    w.varint32(8)
  }
}

export const BeatCodec: WireCodec<Beat> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new Beat()
    readBeat(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeBeat(scratch, message)
    return scratch.take()
  },
}

/** Exactly one field. */
export class LaneFrame {
  hello: Hello | undefined = undefined
  batch: RaftBatch | undefined = undefined
  ping: Ping | undefined = undefined
  goAway: GoAway | undefined = undefined
  traces: Traces | undefined = undefined
  beat: Beat | undefined = undefined
}

/** Merges the fields up to `end` into `m`. */
export function readLaneFrame(r: Reader, end: number, m: LaneFrame): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        const stop = r.enter(end)
        readHello(r, stop, (m.hello ??= new Hello()))
        r.leave()
        break
      }
      case 18: {
        const stop = r.enter(end)
        readRaftBatch(r, stop, (m.batch ??= new RaftBatch()))
        r.leave()
        break
      }
      case 26: {
        const stop = r.enter(end)
        readPing(r, stop, (m.ping ??= new Ping()))
        r.leave()
        break
      }
      case 34: {
        const stop = r.enter(end)
        readGoAway(r, stop, (m.goAway ??= new GoAway()))
        r.leave()
        break
      }
      case 42: {
        const stop = r.enter(end)
        readTraces(r, stop, (m.traces ??= new Traces()))
        r.leave()
        break
      }
      case 50: {
        const stop = r.enter(end)
        readBeat(r, stop, (m.beat ??= new Beat()))
        r.leave()
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeLaneFrame(w: Writer, m: LaneFrame): void {
  if (m.beat !== undefined) {
    const size = w.size()
    writeBeat(w, m.beat)
    w.length(size)
    w.varint32(50)
  }
  if (m.traces !== undefined) {
    const size = w.size()
    writeTraces(w, m.traces)
    w.length(size)
    w.varint32(42)
  }
  if (m.goAway !== undefined) {
    const size = w.size()
    writeGoAway(w, m.goAway)
    w.length(size)
    w.varint32(34)
  }
  if (m.ping !== undefined) {
    const size = w.size()
    writePing(w, m.ping)
    w.length(size)
    w.varint32(26)
  }
  if (m.batch !== undefined) {
    const size = w.size()
    writeRaftBatch(w, m.batch)
    w.length(size)
    w.varint32(18)
  }
  if (m.hello !== undefined) {
    const size = w.size()
    writeHello(w, m.hello)
    w.length(size)
    w.varint32(10)
  }
}

export const LaneFrameCodec: WireCodec<LaneFrame> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new LaneFrame()
    readLaneFrame(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeLaneFrame(scratch, message)
    return scratch.take()
  },
}

/** At most one field. A reply without one says that the dialer's bytes are arriving. */
export class LaneReply {
  ack: HelloAck | undefined = undefined
  credit: Credit | undefined = undefined
  pong: Pong | undefined = undefined
  goAway: GoAway | undefined = undefined
  /** Asks for one call of `Raft.Callback`. */
  callback: boolean = false
}

/** Merges the fields up to `end` into `m`. */
export function readLaneReply(r: Reader, end: number, m: LaneReply): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        const stop = r.enter(end)
        readHelloAck(r, stop, (m.ack ??= new HelloAck()))
        r.leave()
        break
      }
      case 18: {
        const stop = r.enter(end)
        readCredit(r, stop, (m.credit ??= new Credit()))
        r.leave()
        break
      }
      case 26: {
        const stop = r.enter(end)
        readPong(r, stop, (m.pong ??= new Pong()))
        r.leave()
        break
      }
      case 34: {
        const stop = r.enter(end)
        readGoAway(r, stop, (m.goAway ??= new GoAway()))
        r.leave()
        break
      }
      case 40: {
        m.callback = r.bool(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeLaneReply(w: Writer, m: LaneReply): void {
  if (m.callback) {
    w.bool(m.callback)
    w.varint32(40)
  }
  if (m.goAway !== undefined) {
    const size = w.size()
    writeGoAway(w, m.goAway)
    w.length(size)
    w.varint32(34)
  }
  if (m.pong !== undefined) {
    const size = w.size()
    writePong(w, m.pong)
    w.length(size)
    w.varint32(26)
  }
  if (m.credit !== undefined) {
    const size = w.size()
    writeCredit(w, m.credit)
    w.length(size)
    w.varint32(18)
  }
  if (m.ack !== undefined) {
    const size = w.size()
    writeHelloAck(w, m.ack)
    w.length(size)
    w.varint32(10)
  }
}

export const LaneReplyCodec: WireCodec<LaneReply> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new LaneReply()
    readLaneReply(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeLaneReply(scratch, message)
    return scratch.take()
  },
}

/** Exactly one field. The dialer begins with `hello`, the other member with `ack`; then both send `data`. */
export class CallbackFrame {
  hello: Hello | undefined = undefined
  ack: HelloAck | undefined = undefined
  /** Bytes of an HTTP/2 connection whose server is the dialer. */
  data: Uint8Array = EMPTY_BYTES
}

/** Merges the fields up to `end` into `m`. */
export function readCallbackFrame(r: Reader, end: number, m: CallbackFrame): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        const stop = r.enter(end)
        readHello(r, stop, (m.hello ??= new Hello()))
        r.leave()
        break
      }
      case 18: {
        const stop = r.enter(end)
        readHelloAck(r, stop, (m.ack ??= new HelloAck()))
        r.leave()
        break
      }
      case 26: {
        m.data = r.view(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeCallbackFrame(w: Writer, m: CallbackFrame): void {
  if (m.data.length > 0) {
    w.bytes(m.data)
    w.varint32(26)
  }
  if (m.ack !== undefined) {
    const size = w.size()
    writeHelloAck(w, m.ack)
    w.length(size)
    w.varint32(18)
  }
  if (m.hello !== undefined) {
    const size = w.size()
    writeHello(w, m.hello)
    w.length(size)
    w.varint32(10)
  }
}

export const CallbackFrameCodec: WireCodec<CallbackFrame> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new CallbackFrame()
    readCallbackFrame(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeCallbackFrame(scratch, message)
    return scratch.take()
  },
}

/** The raft message with the snapshot's metadata; its data follows in chunks. */
export class SnapshotBegin {
  transferId: bigint = 0n
  raftMessage: Uint8Array = EMPTY_BYTES
  /** Estimated size of all chunks. */
  expectedBytes: number = 0
}

/** Merges the fields up to `end` into `m`. */
export function readSnapshotBegin(r: Reader, end: number, m: SnapshotBegin): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 8: {
        m.transferId = r.uint64(end)
        break
      }
      case 18: {
        m.raftMessage = r.view(end)
        break
      }
      case 24: {
        m.expectedBytes = r.uint53(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeSnapshotBegin(w: Writer, m: SnapshotBegin): void {
  if (m.expectedBytes !== 0) {
    w.int53(m.expectedBytes)
    w.varint32(24)
  }
  if (m.raftMessage.length > 0) {
    w.bytes(m.raftMessage)
    w.varint32(18)
  }
  if (m.transferId !== 0n) {
    w.int64(m.transferId)
    w.varint32(8)
  }
}

export const SnapshotBeginCodec: WireCodec<SnapshotBegin> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new SnapshotBegin()
    readSnapshotBegin(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeSnapshotBegin(scratch, message)
    return scratch.take()
  },
}

export class SnapshotAccept {
  transferId: bigint = 0n
  /** Bytes that may be sent beyond the confirmed ones. */
  windowBytes: number = 0
  maxChunkBytes: number = 0
}

/** Merges the fields up to `end` into `m`. */
export function readSnapshotAccept(r: Reader, end: number, m: SnapshotAccept): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 8: {
        m.transferId = r.uint64(end)
        break
      }
      case 16: {
        m.windowBytes = r.uint53(end)
        break
      }
      case 24: {
        m.maxChunkBytes = r.uint32(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeSnapshotAccept(w: Writer, m: SnapshotAccept): void {
  if (m.maxChunkBytes !== 0) {
    w.varint32(m.maxChunkBytes)
    w.varint32(24)
  }
  if (m.windowBytes !== 0) {
    w.int53(m.windowBytes)
    w.varint32(16)
  }
  if (m.transferId !== 0n) {
    w.int64(m.transferId)
    w.varint32(8)
  }
}

export const SnapshotAcceptCodec: WireCodec<SnapshotAccept> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new SnapshotAccept()
    readSnapshotAccept(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeSnapshotAccept(scratch, message)
    return scratch.take()
  },
}

export class SnapshotChunk {
  offset: number = 0
  data: Uint8Array = EMPTY_BYTES
  /** CRC-32C of `data`. */
  crc: number = 0
}

/** Merges the fields up to `end` into `m`. */
export function readSnapshotChunk(r: Reader, end: number, m: SnapshotChunk): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 8: {
        m.offset = r.uint53(end)
        break
      }
      case 18: {
        m.data = r.view(end)
        break
      }
      case 24: {
        m.crc = r.uint32(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeSnapshotChunk(w: Writer, m: SnapshotChunk): void {
  if (m.crc !== 0) {
    w.varint32(m.crc)
    w.varint32(24)
  }
  if (m.data.length > 0) {
    w.bytes(m.data)
    w.varint32(18)
  }
  if (m.offset !== 0) {
    w.int53(m.offset)
    w.varint32(8)
  }
}

export const SnapshotChunkCodec: WireCodec<SnapshotChunk> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new SnapshotChunk()
    readSnapshotChunk(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeSnapshotChunk(scratch, message)
    return scratch.take()
  },
}

export class SnapshotEnd {
  totalBytes: number = 0
}

/** Merges the fields up to `end` into `m`. */
export function readSnapshotEnd(r: Reader, end: number, m: SnapshotEnd): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 8: {
        m.totalBytes = r.uint53(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeSnapshotEnd(w: Writer, m: SnapshotEnd): void {
  if (m.totalBytes !== 0) {
    w.int53(m.totalBytes)
    w.varint32(8)
  }
}

export const SnapshotEndCodec: WireCodec<SnapshotEnd> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new SnapshotEnd()
    readSnapshotEnd(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeSnapshotEnd(scratch, message)
    return scratch.take()
  },
}

/** The receiver's storage has taken everything before `offset`. */
export class SnapshotProgress {
  offset: number = 0
}

/** Merges the fields up to `end` into `m`. */
export function readSnapshotProgress(r: Reader, end: number, m: SnapshotProgress): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 8: {
        m.offset = r.uint53(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeSnapshotProgress(w: Writer, m: SnapshotProgress): void {
  if (m.offset !== 0) {
    w.int53(m.offset)
    w.varint32(8)
  }
}

export const SnapshotProgressCodec: WireCodec<SnapshotProgress> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new SnapshotProgress()
    readSnapshotProgress(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeSnapshotProgress(scratch, message)
    return scratch.take()
  },
}

export class SnapshotResult {
  code: number = 0
  message: string = ''
  receivedBytes: number = 0
}

/** Merges the fields up to `end` into `m`. */
export function readSnapshotResult(r: Reader, end: number, m: SnapshotResult): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 8: {
        m.code = r.int32(end)
        break
      }
      case 18: {
        m.message = r.string(end, 'quoratepeer.SnapshotResult.message')
        break
      }
      case 24: {
        m.receivedBytes = r.uint53(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeSnapshotResult(w: Writer, m: SnapshotResult): void {
  if (m.receivedBytes !== 0) {
    w.int53(m.receivedBytes)
    w.varint32(24)
  }
  if (m.message !== '') {
    w.string(m.message)
    w.varint32(18)
  }
  if (m.code !== 0) {
    w.int32(m.code)
    w.varint32(8)
  }
}

export const SnapshotResultCodec: WireCodec<SnapshotResult> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new SnapshotResult()
    readSnapshotResult(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeSnapshotResult(scratch, message)
    return scratch.take()
  },
}

/** Exactly one field. */
export class SnapshotFrame {
  hello: Hello | undefined = undefined
  begin: SnapshotBegin | undefined = undefined
  chunk: SnapshotChunk | undefined = undefined
  end: SnapshotEnd | undefined = undefined
}

/** Merges the fields up to `end` into `m`. */
export function readSnapshotFrame(r: Reader, end: number, m: SnapshotFrame): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        const stop = r.enter(end)
        readHello(r, stop, (m.hello ??= new Hello()))
        r.leave()
        break
      }
      case 18: {
        const stop = r.enter(end)
        readSnapshotBegin(r, stop, (m.begin ??= new SnapshotBegin()))
        r.leave()
        break
      }
      case 26: {
        const stop = r.enter(end)
        readSnapshotChunk(r, stop, (m.chunk ??= new SnapshotChunk()))
        r.leave()
        break
      }
      case 34: {
        const stop = r.enter(end)
        readSnapshotEnd(r, stop, (m.end ??= new SnapshotEnd()))
        r.leave()
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeSnapshotFrame(w: Writer, m: SnapshotFrame): void {
  if (m.end !== undefined) {
    const size = w.size()
    writeSnapshotEnd(w, m.end)
    w.length(size)
    w.varint32(34)
  }
  if (m.chunk !== undefined) {
    const size = w.size()
    writeSnapshotChunk(w, m.chunk)
    w.length(size)
    w.varint32(26)
  }
  if (m.begin !== undefined) {
    const size = w.size()
    writeSnapshotBegin(w, m.begin)
    w.length(size)
    w.varint32(18)
  }
  if (m.hello !== undefined) {
    const size = w.size()
    writeHello(w, m.hello)
    w.length(size)
    w.varint32(10)
  }
}

export const SnapshotFrameCodec: WireCodec<SnapshotFrame> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new SnapshotFrame()
    readSnapshotFrame(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeSnapshotFrame(scratch, message)
    return scratch.take()
  },
}

/** At most one field. A reply without one says that the sender's bytes are arriving. */
export class SnapshotReply {
  ack: HelloAck | undefined = undefined
  accept: SnapshotAccept | undefined = undefined
  progress: SnapshotProgress | undefined = undefined
  result: SnapshotResult | undefined = undefined
}

/** Merges the fields up to `end` into `m`. */
export function readSnapshotReply(r: Reader, end: number, m: SnapshotReply): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        const stop = r.enter(end)
        readHelloAck(r, stop, (m.ack ??= new HelloAck()))
        r.leave()
        break
      }
      case 18: {
        const stop = r.enter(end)
        readSnapshotAccept(r, stop, (m.accept ??= new SnapshotAccept()))
        r.leave()
        break
      }
      case 26: {
        const stop = r.enter(end)
        readSnapshotProgress(r, stop, (m.progress ??= new SnapshotProgress()))
        r.leave()
        break
      }
      case 34: {
        const stop = r.enter(end)
        readSnapshotResult(r, stop, (m.result ??= new SnapshotResult()))
        r.leave()
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeSnapshotReply(w: Writer, m: SnapshotReply): void {
  if (m.result !== undefined) {
    const size = w.size()
    writeSnapshotResult(w, m.result)
    w.length(size)
    w.varint32(34)
  }
  if (m.progress !== undefined) {
    const size = w.size()
    writeSnapshotProgress(w, m.progress)
    w.length(size)
    w.varint32(26)
  }
  if (m.accept !== undefined) {
    const size = w.size()
    writeSnapshotAccept(w, m.accept)
    w.length(size)
    w.varint32(18)
  }
  if (m.ack !== undefined) {
    const size = w.size()
    writeHelloAck(w, m.ack)
    w.length(size)
    w.varint32(10)
  }
}

export const SnapshotReplyCodec: WireCodec<SnapshotReply> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new SnapshotReply()
    readSnapshotReply(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeSnapshotReply(scratch, message)
    return scratch.take()
  },
}

/**
 * Streams of raft messages. Each member dials every other and sends only on the streams it dialled; their replies carry
 * only the handshake, credit, pongs and requests for a callback.
 */
export const RaftService = {
  name: 'quoratepeer.Raft',
  methods: {
    /** Small and urgent messages: heartbeats, votes, acknowledgements, read indexes. */
    control: {
      name: 'Control',
      kind: 'bidi_stream',
      request: LaneFrameCodec,
      response: LaneReplyCodec,
    },
    /** Log entries and forwarded proposals. */
    append: {
      name: 'Append',
      kind: 'bidi_stream',
      request: LaneFrameCodec,
      response: LaneReplyCodec,
    },
    /** One snapshot. */
    installSnapshot: {
      name: 'InstallSnapshot',
      kind: 'bidi_stream',
      request: SnapshotFrameCodec,
      response: SnapshotReplyCodec,
    },
    /** One connection in the opposite direction, for a member that cannot dial the caller and has asked for it. */
    callback: {
      name: 'Callback',
      kind: 'bidi_stream',
      request: CallbackFrameCodec,
      response: CallbackFrameCodec,
    },
  },
} as const

/** Queries between members; every call carries the cluster and the caller in its metadata. */
export const QueryService = {
  name: 'quoratepeer.Query',
  methods: {
    /** Renews a lease on the leader. */
    leaseRenew: {
      name: 'LeaseRenew',
      kind: 'unary',
      request: LeaseRenewRequestCodec,
      response: LeaseRenewResponseCodec,
    },
    /** Returns the TTL and the keys of a lease, as known to the leader. */
    leaseTimeToLive: {
      name: 'LeaseTimeToLive',
      kind: 'unary',
      request: LeaseTimeToLiveRequestCodec,
      response: LeaseTimeToLiveResponseCodec,
    },
    /** Renews many leases on the leader, or returns their TTLs. */
    leaseBatch: {
      name: 'LeaseBatch',
      kind: 'unary',
      request: LeaseBatchRequestCodec,
      response: LeaseBatchResponseCodec,
    },
    /** Returns the versions of the queried member. */
    version: {
      name: 'Version',
      kind: 'unary',
      request: VersionRequestCodec,
      response: VersionResponseCodec,
    },
    /** Promotes a learner; only the leader knows whether it has caught up. */
    promoteMember: {
      name: 'PromoteMember',
      kind: 'unary',
      request: PromoteMemberRequestCodec,
      response: PromoteMemberResponseCodec,
    },
    /** Returns the hash of the queried member's keys at a revision. */
    hashKv: {
      name: 'HashKV',
      kind: 'unary',
      request: HashKVRequestCodec,
      response: HashKVResponseCodec,
    },
    /** Replaces a member that lost its data by a new one; only the leader does. */
    replaceMember: {
      name: 'ReplaceMember',
      kind: 'unary',
      request: ReplaceMemberRequestCodec,
      response: ReplaceMemberResponseCodec,
    },
    /** Gives a member that starts without data a place in the cluster, and later makes it a voter; only the leader does. */
    joinMember: {
      name: 'JoinMember',
      kind: 'unary',
      request: JoinMemberRequestCodec,
      response: JoinMemberResponseCodec,
    },
    /** Tells the queried member that its data differs from all others': it has to be rebuilt from them. */
    rebuild: {
      name: 'Rebuild',
      kind: 'unary',
      request: RebuildRequestCodec,
      response: RebuildResponseCodec,
    },
    /** Exchanges what two members have heard of backups. */
    backups: {
      name: 'Backups',
      kind: 'unary',
      request: BackupNewsCodec,
      response: BackupNewsCodec,
    },
  },
} as const
