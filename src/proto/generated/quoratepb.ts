// Generated from the package quoratepb in proto/ by scripts/generate-proto.mjs. Do not edit.

import type { LeaseId } from '../../base/index.ts'
import { EMPTY_BYTES, NO_LEASE } from '../../base/index.ts'
import { DEPTH_MAX, Reader, scratch, type WireCodec, type Writer } from '../wire.ts'
import * as etcdserverpb from './etcdserverpb.ts'

export const ActivityOrder = {
  CALLS: 0,
  BYTES: 1,
  TIME: 2,
} as const
export type ActivityOrder = (typeof ActivityOrder)[keyof typeof ActivityOrder]

export class UsageRequest {
  prefix: Uint8Array = EMPTY_BYTES
  /** Levels of prefixes below it, at most 16. A level ends with a slash, or else with one of `:.|#=_-`. */
  depth: number = 0
  /** Length of each list in the response; 0 means 20, and at most 1,000 are returned. */
  limit: number = 0
}

/** Merges the fields up to `end` into `m`. */
export function readUsageRequest(r: Reader, end: number, m: UsageRequest): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        m.prefix = r.view(end)
        break
      }
      case 16: {
        m.depth = r.uint32(end)
        break
      }
      case 24: {
        m.limit = r.uint32(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeUsageRequest(w: Writer, m: UsageRequest): void {
  if (m.limit !== 0) {
    w.varint32(m.limit)
    w.varint32(24)
  }
  if (m.depth !== 0) {
    w.varint32(m.depth)
    w.varint32(16)
  }
  if (m.prefix.length > 0) {
    w.bytes(m.prefix)
    w.varint32(10)
  }
}

export const UsageRequestCodec: WireCodec<UsageRequest> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new UsageRequest()
    readUsageRequest(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeUsageRequest(scratch, message)
    return scratch.take()
  },
}

/** Sizes are those of encoded KeyValues. */
export class PrefixUsage {
  /** The prefix; in lists of keys, the first 1,024 bytes of the key. */
  prefix: Uint8Array = EMPTY_BYTES
  /** Keys that exist. */
  keys: number = 0
  /** Size of the newest revisions of these keys. */
  liveBytes: number = 0
  /** Size of all other revisions, deletions included. */
  historyBytes: number = 0
  /** Stored revisions, the newest ones included. */
  revisions: number = 0
  /** Keys that have a lease. */
  leasedKeys: number = 0
}

/** Merges the fields up to `end` into `m`. */
export function readPrefixUsage(r: Reader, end: number, m: PrefixUsage): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        m.prefix = r.view(end)
        break
      }
      case 16: {
        m.keys = r.int53Saturated(end)
        break
      }
      case 24: {
        m.liveBytes = r.int53Saturated(end)
        break
      }
      case 32: {
        m.historyBytes = r.int53Saturated(end)
        break
      }
      case 40: {
        m.revisions = r.int53Saturated(end)
        break
      }
      case 48: {
        m.leasedKeys = r.int53Saturated(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writePrefixUsage(w: Writer, m: PrefixUsage): void {
  if (m.leasedKeys !== 0) {
    w.int53(m.leasedKeys)
    w.varint32(48)
  }
  if (m.revisions !== 0) {
    w.int53(m.revisions)
    w.varint32(40)
  }
  if (m.historyBytes !== 0) {
    w.int53(m.historyBytes)
    w.varint32(32)
  }
  if (m.liveBytes !== 0) {
    w.int53(m.liveBytes)
    w.varint32(24)
  }
  if (m.keys !== 0) {
    w.int53(m.keys)
    w.varint32(16)
  }
  if (m.prefix.length > 0) {
    w.bytes(m.prefix)
    w.varint32(10)
  }
}

export const PrefixUsageCodec: WireCodec<PrefixUsage> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new PrefixUsage()
    readPrefixUsage(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writePrefixUsage(scratch, message)
    return scratch.take()
  },
}

export class UsageResponse {
  header: etcdserverpb.ResponseHeader | undefined = undefined
  total: PrefixUsage | undefined = undefined
  /** The largest prefixes of all levels by live and history bytes, largest first. Each comes after its parent. */
  prefixes: PrefixUsage[] = []
  /** The largest keys by live bytes. */
  largest: PrefixUsage[] = []
  /** The keys with the most stored revisions, if they have more than one. */
  mostRevised: PrefixUsage[] = []
  /** Bytes by which a compaction at the header's revision would lower the DB size in use. */
  reclaimableBytes: number = 0
  /** The caller may read only a part of the prefix, and all figures are of that part. */
  partial: boolean = false
}

/** Merges the fields up to `end` into `m`. */
export function readUsageResponse(r: Reader, end: number, m: UsageResponse): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        const stop = r.enter(end)
        etcdserverpb.readResponseHeader(r, stop, (m.header ??= new etcdserverpb.ResponseHeader()))
        r.leave()
        break
      }
      case 18: {
        const stop = r.enter(end)
        readPrefixUsage(r, stop, (m.total ??= new PrefixUsage()))
        r.leave()
        break
      }
      case 26: {
        const stop = r.enter(end)
        const item = new PrefixUsage()
        readPrefixUsage(r, stop, item)
        m.prefixes.push(item)
        r.leave()
        break
      }
      case 34: {
        const stop = r.enter(end)
        const item = new PrefixUsage()
        readPrefixUsage(r, stop, item)
        m.largest.push(item)
        r.leave()
        break
      }
      case 42: {
        const stop = r.enter(end)
        const item = new PrefixUsage()
        readPrefixUsage(r, stop, item)
        m.mostRevised.push(item)
        r.leave()
        break
      }
      case 48: {
        m.reclaimableBytes = r.int53Saturated(end)
        break
      }
      case 56: {
        m.partial = r.bool(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeUsageResponse(w: Writer, m: UsageResponse): void {
  if (m.partial) {
    w.bool(m.partial)
    w.varint32(56)
  }
  if (m.reclaimableBytes !== 0) {
    w.int53(m.reclaimableBytes)
    w.varint32(48)
  }
  for (let i = m.mostRevised.length - 1; i >= 0; i--) {
    const size = w.size()
    writePrefixUsage(w, m.mostRevised[i]!)
    w.length(size)
    w.varint32(42)
  }
  for (let i = m.largest.length - 1; i >= 0; i--) {
    const size = w.size()
    writePrefixUsage(w, m.largest[i]!)
    w.length(size)
    w.varint32(34)
  }
  for (let i = m.prefixes.length - 1; i >= 0; i--) {
    const size = w.size()
    writePrefixUsage(w, m.prefixes[i]!)
    w.length(size)
    w.varint32(26)
  }
  if (m.total !== undefined) {
    const size = w.size()
    writePrefixUsage(w, m.total)
    w.length(size)
    w.varint32(18)
  }
  if (m.header !== undefined) {
    const size = w.size()
    etcdserverpb.writeResponseHeader(w, m.header)
    w.length(size)
    w.varint32(10)
  }
}

export const UsageResponseCodec: WireCodec<UsageResponse> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new UsageResponse()
    readUsageResponse(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeUsageResponse(scratch, message)
    return scratch.take()
  },
}

export class KeysRequest {
  prefix: Uint8Array = EMPTY_BYTES
  /** First key of the page: `next` of the previous response. */
  from: Uint8Array = EMPTY_BYTES
  /** 0 means 20, and at most 1,000 are returned. */
  limit: number = 0
  /** Returns one entry for all keys that share the prefix up to their next slash. */
  folded: boolean = false
  /** Lists deleted keys whose deletion is not compacted yet. */
  deleted: boolean = false
  /** Omits the keys that exist. */
  deletedOnly: boolean = false
  serializable: boolean = false
  /** Lists the keys that exist again after a deletion that is not compacted yet, even with `deleted_only`. */
  recreated: boolean = false
}

/** Merges the fields up to `end` into `m`. */
export function readKeysRequest(r: Reader, end: number, m: KeysRequest): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        m.prefix = r.view(end)
        break
      }
      case 18: {
        m.from = r.view(end)
        break
      }
      case 24: {
        m.limit = r.uint32(end)
        break
      }
      case 32: {
        m.folded = r.bool(end)
        break
      }
      case 40: {
        m.deleted = r.bool(end)
        break
      }
      case 48: {
        m.deletedOnly = r.bool(end)
        break
      }
      case 56: {
        m.serializable = r.bool(end)
        break
      }
      case 64: {
        m.recreated = r.bool(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeKeysRequest(w: Writer, m: KeysRequest): void {
  if (m.recreated) {
    w.bool(m.recreated)
    w.varint32(64)
  }
  if (m.serializable) {
    w.bool(m.serializable)
    w.varint32(56)
  }
  if (m.deletedOnly) {
    w.bool(m.deletedOnly)
    w.varint32(48)
  }
  if (m.deleted) {
    w.bool(m.deleted)
    w.varint32(40)
  }
  if (m.folded) {
    w.bool(m.folded)
    w.varint32(32)
  }
  if (m.limit !== 0) {
    w.varint32(m.limit)
    w.varint32(24)
  }
  if (m.from.length > 0) {
    w.bytes(m.from)
    w.varint32(18)
  }
  if (m.prefix.length > 0) {
    w.bytes(m.prefix)
    w.varint32(10)
  }
}

export const KeysRequestCodec: WireCodec<KeysRequest> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new KeysRequest()
    readKeysRequest(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeKeysRequest(scratch, message)
    return scratch.take()
  },
}

export class KeyEntry {
  key: Uint8Array = EMPTY_BYTES
  /** The entry stands for the keys with this prefix, and has no other field. */
  isPrefix: boolean = false
  /** Revision of the last put or of the deletion. */
  modRevision: number = 0
  deleted: boolean = false
  /** Size of the KeyValue, for a deleted key of its last one; 0 if that is compacted. */
  sizeBytes: number = 0
  lease: LeaseId = NO_LEASE
  /** Set with `recreated`: revision of the last deletion of a key that exists again. */
  deletedRevision: number = 0
}

/** Merges the fields up to `end` into `m`. */
export function readKeyEntry(r: Reader, end: number, m: KeyEntry): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        m.key = r.view(end)
        break
      }
      case 16: {
        m.isPrefix = r.bool(end)
        break
      }
      case 24: {
        m.modRevision = r.int53Saturated(end)
        break
      }
      case 32: {
        m.deleted = r.bool(end)
        break
      }
      case 40: {
        m.sizeBytes = r.int53Saturated(end)
        break
      }
      case 48: {
        m.lease = r.int64(end) as LeaseId
        break
      }
      case 56: {
        m.deletedRevision = r.int53Saturated(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeKeyEntry(w: Writer, m: KeyEntry): void {
  if (m.deletedRevision !== 0) {
    w.int53(m.deletedRevision)
    w.varint32(56)
  }
  if (m.lease !== 0n) {
    w.int64(m.lease)
    w.varint32(48)
  }
  if (m.sizeBytes !== 0) {
    w.int53(m.sizeBytes)
    w.varint32(40)
  }
  if (m.deleted) {
    w.bool(m.deleted)
    w.varint32(32)
  }
  if (m.modRevision !== 0) {
    w.int53(m.modRevision)
    w.varint32(24)
  }
  if (m.isPrefix) {
    w.bool(m.isPrefix)
    w.varint32(16)
  }
  if (m.key.length > 0) {
    w.bytes(m.key)
    w.varint32(10)
  }
}

export const KeyEntryCodec: WireCodec<KeyEntry> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new KeyEntry()
    readKeyEntry(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeKeyEntry(scratch, message)
    return scratch.take()
  },
}

export class KeysResponse {
  header: etcdserverpb.ResponseHeader | undefined = undefined
  entries: KeyEntry[] = []
  /** Start of the next page; empty on the last one. */
  next: Uint8Array = EMPTY_BYTES
  /** Reads below this revision are refused. */
  compactRevision: number = 0
}

/** Merges the fields up to `end` into `m`. */
export function readKeysResponse(r: Reader, end: number, m: KeysResponse): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        const stop = r.enter(end)
        etcdserverpb.readResponseHeader(r, stop, (m.header ??= new etcdserverpb.ResponseHeader()))
        r.leave()
        break
      }
      case 18: {
        const stop = r.enter(end)
        const item = new KeyEntry()
        readKeyEntry(r, stop, item)
        m.entries.push(item)
        r.leave()
        break
      }
      case 26: {
        m.next = r.view(end)
        break
      }
      case 32: {
        m.compactRevision = r.int53Saturated(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeKeysResponse(w: Writer, m: KeysResponse): void {
  if (m.compactRevision !== 0) {
    w.int53(m.compactRevision)
    w.varint32(32)
  }
  if (m.next.length > 0) {
    w.bytes(m.next)
    w.varint32(26)
  }
  for (let i = m.entries.length - 1; i >= 0; i--) {
    const size = w.size()
    writeKeyEntry(w, m.entries[i]!)
    w.length(size)
    w.varint32(18)
  }
  if (m.header !== undefined) {
    const size = w.size()
    etcdserverpb.writeResponseHeader(w, m.header)
    w.length(size)
    w.varint32(10)
  }
}

export const KeysResponseCodec: WireCodec<KeysResponse> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new KeysResponse()
    readKeysResponse(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeKeysResponse(scratch, message)
    return scratch.take()
  },
}

export class HistoryRequest {
  key: Uint8Array = EMPTY_BYTES
  /** Newest revision to list; 0 means the store's. */
  revision: number = 0
  /** 0 means 20, and at most 1,000 are returned. */
  limit: number = 0
  serializable: boolean = false
}

/** Merges the fields up to `end` into `m`. */
export function readHistoryRequest(r: Reader, end: number, m: HistoryRequest): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        m.key = r.view(end)
        break
      }
      case 16: {
        m.revision = r.int53Saturated(end)
        break
      }
      case 24: {
        m.limit = r.uint32(end)
        break
      }
      case 32: {
        m.serializable = r.bool(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeHistoryRequest(w: Writer, m: HistoryRequest): void {
  if (m.serializable) {
    w.bool(m.serializable)
    w.varint32(32)
  }
  if (m.limit !== 0) {
    w.varint32(m.limit)
    w.varint32(24)
  }
  if (m.revision !== 0) {
    w.int53(m.revision)
    w.varint32(16)
  }
  if (m.key.length > 0) {
    w.bytes(m.key)
    w.varint32(10)
  }
}

export const HistoryRequestCodec: WireCodec<HistoryRequest> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new HistoryRequest()
    readHistoryRequest(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeHistoryRequest(scratch, message)
    return scratch.take()
  },
}

export class KeyRevision {
  revision: number = 0
  deleted: boolean = false
  /** Size of the KeyValue of a put. Range reads it at `revision`, or at the compact revision if that is higher. */
  sizeBytes: number = 0
}

/** Merges the fields up to `end` into `m`. */
export function readKeyRevision(r: Reader, end: number, m: KeyRevision): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 8: {
        m.revision = r.int53Saturated(end)
        break
      }
      case 16: {
        m.deleted = r.bool(end)
        break
      }
      case 24: {
        m.sizeBytes = r.int53Saturated(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeKeyRevision(w: Writer, m: KeyRevision): void {
  if (m.sizeBytes !== 0) {
    w.int53(m.sizeBytes)
    w.varint32(24)
  }
  if (m.deleted) {
    w.bool(m.deleted)
    w.varint32(16)
  }
  if (m.revision !== 0) {
    w.int53(m.revision)
    w.varint32(8)
  }
}

export const KeyRevisionCodec: WireCodec<KeyRevision> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new KeyRevision()
    readKeyRevision(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeKeyRevision(scratch, message)
    return scratch.take()
  },
}

export class HistoryResponse {
  header: etcdserverpb.ResponseHeader | undefined = undefined
  revisions: KeyRevision[] = []
  /** There are older revisions. */
  more: boolean = false
  compactRevision: number = 0
}

/** Merges the fields up to `end` into `m`. */
export function readHistoryResponse(r: Reader, end: number, m: HistoryResponse): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        const stop = r.enter(end)
        etcdserverpb.readResponseHeader(r, stop, (m.header ??= new etcdserverpb.ResponseHeader()))
        r.leave()
        break
      }
      case 18: {
        const stop = r.enter(end)
        const item = new KeyRevision()
        readKeyRevision(r, stop, item)
        m.revisions.push(item)
        r.leave()
        break
      }
      case 24: {
        m.more = r.bool(end)
        break
      }
      case 32: {
        m.compactRevision = r.int53Saturated(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeHistoryResponse(w: Writer, m: HistoryResponse): void {
  if (m.compactRevision !== 0) {
    w.int53(m.compactRevision)
    w.varint32(32)
  }
  if (m.more) {
    w.bool(m.more)
    w.varint32(24)
  }
  for (let i = m.revisions.length - 1; i >= 0; i--) {
    const size = w.size()
    writeKeyRevision(w, m.revisions[i]!)
    w.length(size)
    w.varint32(18)
  }
  if (m.header !== undefined) {
    const size = w.size()
    etcdserverpb.writeResponseHeader(w, m.header)
    w.length(size)
    w.varint32(10)
  }
}

export const HistoryResponseCodec: WireCodec<HistoryResponse> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new HistoryResponse()
    readHistoryResponse(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeHistoryResponse(scratch, message)
    return scratch.take()
  },
}

export class ActivityRequest {
  /** Levels of the prefixes; at most 16. */
  depth: number = 0
  /** Length of each list in the response; 0 means 20, and at most 1,000 are returned. */
  limit: number = 0
  order: number = 0
}

/** Merges the fields up to `end` into `m`. */
export function readActivityRequest(r: Reader, end: number, m: ActivityRequest): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 8: {
        m.depth = r.uint32(end)
        break
      }
      case 16: {
        m.limit = r.uint32(end)
        break
      }
      case 24: {
        m.order = r.int32(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeActivityRequest(w: Writer, m: ActivityRequest): void {
  if (m.order !== 0) {
    w.int32(m.order)
    w.varint32(24)
  }
  if (m.limit !== 0) {
    w.varint32(m.limit)
    w.varint32(16)
  }
  if (m.depth !== 0) {
    w.varint32(m.depth)
    w.varint32(8)
  }
}

export const ActivityRequestCodec: WireCodec<ActivityRequest> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new ActivityRequest()
    readActivityRequest(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeActivityRequest(scratch, message)
    return scratch.take()
  },
}

/** Texts are cut after 128 characters. */
export class ClientIdentity {
  user: string = ''
  /** Common name of the verified certificate. */
  certificate: string = ''
  /** Address without the port. */
  address: string = ''
  /** User agent, as the client claims it. */
  agent: string = ''
}

/** Merges the fields up to `end` into `m`. */
export function readClientIdentity(r: Reader, end: number, m: ClientIdentity): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        m.user = r.string(end, 'quoratepb.ClientIdentity.user')
        break
      }
      case 18: {
        m.certificate = r.string(end, 'quoratepb.ClientIdentity.certificate')
        break
      }
      case 26: {
        m.address = r.string(end, 'quoratepb.ClientIdentity.address')
        break
      }
      case 34: {
        m.agent = r.string(end, 'quoratepb.ClientIdentity.agent')
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeClientIdentity(w: Writer, m: ClientIdentity): void {
  if (m.agent !== '') {
    w.string(m.agent)
    w.varint32(34)
  }
  if (m.address !== '') {
    w.string(m.address)
    w.varint32(26)
  }
  if (m.certificate !== '') {
    w.string(m.certificate)
    w.varint32(18)
  }
  if (m.user !== '') {
    w.string(m.user)
    w.varint32(10)
  }
}

export const ClientIdentityCodec: WireCodec<ClientIdentity> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new ClientIdentity()
    readClientIdentity(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeClientIdentity(scratch, message)
    return scratch.take()
  },
}

/** Calls that ended within the window. Above 256 calls a second, these are estimates from a sample. */
export class Load {
  client: ClientIdentity | undefined = undefined
  /** The prefix or the key, cut after 256 bytes; for a client, its busiest prefix. */
  key: Uint8Array = EMPTY_BYTES
  calls: number = 0
  /** Size of requests and responses. */
  bytes: number = 0
  /** Sum of the calls' durations. */
  microseconds: number = 0
  /** Calls that ended with an error. */
  failed: number = 0
}

/** Merges the fields up to `end` into `m`. */
export function readLoad(r: Reader, end: number, m: Load): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        const stop = r.enter(end)
        readClientIdentity(r, stop, (m.client ??= new ClientIdentity()))
        r.leave()
        break
      }
      case 18: {
        m.key = r.view(end)
        break
      }
      case 24: {
        m.calls = r.int53Saturated(end)
        break
      }
      case 32: {
        m.bytes = r.int53Saturated(end)
        break
      }
      case 40: {
        m.microseconds = r.int53Saturated(end)
        break
      }
      case 48: {
        m.failed = r.int53Saturated(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeLoad(w: Writer, m: Load): void {
  if (m.failed !== 0) {
    w.int53(m.failed)
    w.varint32(48)
  }
  if (m.microseconds !== 0) {
    w.int53(m.microseconds)
    w.varint32(40)
  }
  if (m.bytes !== 0) {
    w.int53(m.bytes)
    w.varint32(32)
  }
  if (m.calls !== 0) {
    w.int53(m.calls)
    w.varint32(24)
  }
  if (m.key.length > 0) {
    w.bytes(m.key)
    w.varint32(18)
  }
  if (m.client !== undefined) {
    const size = w.size()
    writeClientIdentity(w, m.client)
    w.length(size)
    w.varint32(10)
  }
}

export const LoadCodec: WireCodec<Load> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new Load()
    readLoad(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeLoad(scratch, message)
    return scratch.take()
  },
}

export class SlowCall {
  client: ClientIdentity | undefined = undefined
  method: string = ''
  key: Uint8Array = EMPTY_BYTES
  bytes: number = 0
  microseconds: number = 0
  /** Time since its end. */
  ageMs: number = 0
  failed: boolean = false
}

/** Merges the fields up to `end` into `m`. */
export function readSlowCall(r: Reader, end: number, m: SlowCall): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        const stop = r.enter(end)
        readClientIdentity(r, stop, (m.client ??= new ClientIdentity()))
        r.leave()
        break
      }
      case 18: {
        m.method = r.string(end, 'quoratepb.SlowCall.method')
        break
      }
      case 26: {
        m.key = r.view(end)
        break
      }
      case 32: {
        m.bytes = r.int53Saturated(end)
        break
      }
      case 40: {
        m.microseconds = r.int53Saturated(end)
        break
      }
      case 48: {
        m.ageMs = r.int53Saturated(end)
        break
      }
      case 56: {
        m.failed = r.bool(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeSlowCall(w: Writer, m: SlowCall): void {
  if (m.failed) {
    w.bool(m.failed)
    w.varint32(56)
  }
  if (m.ageMs !== 0) {
    w.int53(m.ageMs)
    w.varint32(48)
  }
  if (m.microseconds !== 0) {
    w.int53(m.microseconds)
    w.varint32(40)
  }
  if (m.bytes !== 0) {
    w.int53(m.bytes)
    w.varint32(32)
  }
  if (m.key.length > 0) {
    w.bytes(m.key)
    w.varint32(26)
  }
  if (m.method !== '') {
    w.string(m.method)
    w.varint32(18)
  }
  if (m.client !== undefined) {
    const size = w.size()
    writeClientIdentity(w, m.client)
    w.length(size)
    w.varint32(10)
  }
}

export const SlowCallCodec: WireCodec<SlowCall> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new SlowCall()
    readSlowCall(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeSlowCall(scratch, message)
    return scratch.take()
  },
}

/** The watchers of one stream. */
export class WatchStream {
  client: ClientIdentity | undefined = undefined
  /** Key or start of the range of the watcher that lags most. */
  key: Uint8Array = EMPTY_BYTES
  watchers: number = 0
  /** Revisions that this watcher has not been sent yet. */
  lag: number = 0
  /** Size of the responses that the client has not taken yet. */
  bufferedBytes: number = 0
}

/** Merges the fields up to `end` into `m`. */
export function readWatchStream(r: Reader, end: number, m: WatchStream): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        const stop = r.enter(end)
        readClientIdentity(r, stop, (m.client ??= new ClientIdentity()))
        r.leave()
        break
      }
      case 18: {
        m.key = r.view(end)
        break
      }
      case 24: {
        m.watchers = r.int53Saturated(end)
        break
      }
      case 32: {
        m.lag = r.int53Saturated(end)
        break
      }
      case 40: {
        m.bufferedBytes = r.int53Saturated(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeWatchStream(w: Writer, m: WatchStream): void {
  if (m.bufferedBytes !== 0) {
    w.int53(m.bufferedBytes)
    w.varint32(40)
  }
  if (m.lag !== 0) {
    w.int53(m.lag)
    w.varint32(32)
  }
  if (m.watchers !== 0) {
    w.int53(m.watchers)
    w.varint32(24)
  }
  if (m.key.length > 0) {
    w.bytes(m.key)
    w.varint32(18)
  }
  if (m.client !== undefined) {
    const size = w.size()
    writeClientIdentity(w, m.client)
    w.length(size)
    w.varint32(10)
  }
}

export const WatchStreamCodec: WireCodec<WatchStream> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new WatchStream()
    readWatchStream(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeWatchStream(scratch, message)
    return scratch.take()
  },
}

export class MemoryHolder {
  name: string = ''
  usedBytes: number = 0
  shareBytes: number = 0
}

/** Merges the fields up to `end` into `m`. */
export function readMemoryHolder(r: Reader, end: number, m: MemoryHolder): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        m.name = r.string(end, 'quoratepb.MemoryHolder.name')
        break
      }
      case 16: {
        m.usedBytes = r.int53Saturated(end)
        break
      }
      case 24: {
        m.shareBytes = r.int53Saturated(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeMemoryHolder(w: Writer, m: MemoryHolder): void {
  if (m.shareBytes !== 0) {
    w.int53(m.shareBytes)
    w.varint32(24)
  }
  if (m.usedBytes !== 0) {
    w.int53(m.usedBytes)
    w.varint32(16)
  }
  if (m.name !== '') {
    w.string(m.name)
    w.varint32(10)
  }
}

export const MemoryHolderCodec: WireCodec<MemoryHolder> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new MemoryHolder()
    readMemoryHolder(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeMemoryHolder(scratch, message)
    return scratch.take()
  },
}

/** One limit of a rule in the limits file. */
export class LimitState {
  rule: string = ''
  /** `bytes`, `keys`, `writes-per-second` or `requests-per-second`. */
  resource: string = ''
  /** For a rate of requests, that of the busiest client. */
  used: number = 0
  /** -1 without this level. */
  soft: number = 0
  hard: number = 0
  /** Requests that it has refused since it was loaded. */
  refused: number = 0
}

/** Merges the fields up to `end` into `m`. */
export function readLimitState(r: Reader, end: number, m: LimitState): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        m.rule = r.string(end, 'quoratepb.LimitState.rule')
        break
      }
      case 18: {
        m.resource = r.string(end, 'quoratepb.LimitState.resource')
        break
      }
      case 24: {
        m.used = r.int53Saturated(end)
        break
      }
      case 32: {
        m.soft = r.int53Saturated(end)
        break
      }
      case 40: {
        m.hard = r.int53Saturated(end)
        break
      }
      case 48: {
        m.refused = r.int53Saturated(end)
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeLimitState(w: Writer, m: LimitState): void {
  if (m.refused !== 0) {
    w.int53(m.refused)
    w.varint32(48)
  }
  if (m.hard !== 0) {
    w.int53(m.hard)
    w.varint32(40)
  }
  if (m.soft !== 0) {
    w.int53(m.soft)
    w.varint32(32)
  }
  if (m.used !== 0) {
    w.int53(m.used)
    w.varint32(24)
  }
  if (m.resource !== '') {
    w.string(m.resource)
    w.varint32(18)
  }
  if (m.rule !== '') {
    w.string(m.rule)
    w.varint32(10)
  }
}

export const LimitStateCodec: WireCodec<LimitState> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new LimitState()
    readLimitState(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeLimitState(scratch, message)
    return scratch.take()
  },
}

export class ActivityResponse {
  header: etcdserverpb.ResponseHeader | undefined = undefined
  /** Length of the window: about ten seconds. */
  windowMs: number = 0
  total: Load | undefined = undefined
  clients: Load[] = []
  prefixes: Load[] = []
  keys: Load[] = []
  /** The slowest calls of the last one to two minutes; at most 20. */
  slowest: SlowCall[] = []
  /** The streams that lag most. */
  watchStreams: WatchStream[] = []
  watchers: number = 0
  memory: MemoryHolder[] = []
  limits: LimitState[] = []
}

/** Merges the fields up to `end` into `m`. */
export function readActivityResponse(r: Reader, end: number, m: ActivityResponse): void {
  while (r.pos < end) {
    const tag = r.tag(end)
    switch (tag) {
      case 10: {
        const stop = r.enter(end)
        etcdserverpb.readResponseHeader(r, stop, (m.header ??= new etcdserverpb.ResponseHeader()))
        r.leave()
        break
      }
      case 16: {
        m.windowMs = r.int53Saturated(end)
        break
      }
      case 26: {
        const stop = r.enter(end)
        readLoad(r, stop, (m.total ??= new Load()))
        r.leave()
        break
      }
      case 34: {
        const stop = r.enter(end)
        const item = new Load()
        readLoad(r, stop, item)
        m.clients.push(item)
        r.leave()
        break
      }
      case 42: {
        const stop = r.enter(end)
        const item = new Load()
        readLoad(r, stop, item)
        m.prefixes.push(item)
        r.leave()
        break
      }
      case 50: {
        const stop = r.enter(end)
        const item = new Load()
        readLoad(r, stop, item)
        m.keys.push(item)
        r.leave()
        break
      }
      case 58: {
        const stop = r.enter(end)
        const item = new SlowCall()
        readSlowCall(r, stop, item)
        m.slowest.push(item)
        r.leave()
        break
      }
      case 66: {
        const stop = r.enter(end)
        const item = new WatchStream()
        readWatchStream(r, stop, item)
        m.watchStreams.push(item)
        r.leave()
        break
      }
      case 72: {
        m.watchers = r.int53Saturated(end)
        break
      }
      case 82: {
        const stop = r.enter(end)
        const item = new MemoryHolder()
        readMemoryHolder(r, stop, item)
        m.memory.push(item)
        r.leave()
        break
      }
      case 90: {
        const stop = r.enter(end)
        const item = new LimitState()
        readLimitState(r, stop, item)
        m.limits.push(item)
        r.leave()
        break
      }
      default:
        r.skip(tag, end)
    }
  }
}

/** Writes the fields from the last to the first: the writer runs backwards. */
export function writeActivityResponse(w: Writer, m: ActivityResponse): void {
  for (let i = m.limits.length - 1; i >= 0; i--) {
    const size = w.size()
    writeLimitState(w, m.limits[i]!)
    w.length(size)
    w.varint32(90)
  }
  for (let i = m.memory.length - 1; i >= 0; i--) {
    const size = w.size()
    writeMemoryHolder(w, m.memory[i]!)
    w.length(size)
    w.varint32(82)
  }
  if (m.watchers !== 0) {
    w.int53(m.watchers)
    w.varint32(72)
  }
  for (let i = m.watchStreams.length - 1; i >= 0; i--) {
    const size = w.size()
    writeWatchStream(w, m.watchStreams[i]!)
    w.length(size)
    w.varint32(66)
  }
  for (let i = m.slowest.length - 1; i >= 0; i--) {
    const size = w.size()
    writeSlowCall(w, m.slowest[i]!)
    w.length(size)
    w.varint32(58)
  }
  for (let i = m.keys.length - 1; i >= 0; i--) {
    const size = w.size()
    writeLoad(w, m.keys[i]!)
    w.length(size)
    w.varint32(50)
  }
  for (let i = m.prefixes.length - 1; i >= 0; i--) {
    const size = w.size()
    writeLoad(w, m.prefixes[i]!)
    w.length(size)
    w.varint32(42)
  }
  for (let i = m.clients.length - 1; i >= 0; i--) {
    const size = w.size()
    writeLoad(w, m.clients[i]!)
    w.length(size)
    w.varint32(34)
  }
  if (m.total !== undefined) {
    const size = w.size()
    writeLoad(w, m.total)
    w.length(size)
    w.varint32(26)
  }
  if (m.windowMs !== 0) {
    w.int53(m.windowMs)
    w.varint32(16)
  }
  if (m.header !== undefined) {
    const size = w.size()
    etcdserverpb.writeResponseHeader(w, m.header)
    w.length(size)
    w.varint32(10)
  }
}

export const ActivityResponseCodec: WireCodec<ActivityResponse> = {
  decode(bytes, start = 0, end = bytes.length) {
    const message = new ActivityResponse()
    readActivityResponse(new Reader(bytes, start, end, DEPTH_MAX), end, message)
    return message
  },
  encode(message) {
    scratch.clear()
    writeActivityResponse(scratch, message)
    return scratch.take()
  },
}

/** Looks inside one member. No call reads a value, and each reports only keys that its caller may read. */
export const InspectService = {
  name: 'quoratepb.Inspect',
  methods: {
    /** Sums up the stored sizes below a prefix. Needs no quorum. */
    usage: {
      name: 'Usage',
      kind: 'unary',
      request: UsageRequestCodec,
      response: UsageResponseCodec,
    },
    /** Lists the keys below a prefix in key order, one page at a time. */
    keys: {
      name: 'Keys',
      kind: 'unary',
      request: KeysRequestCodec,
      response: KeysResponseCodec,
    },
    /** Lists the stored revisions of one key, newest first. */
    history: {
      name: 'History',
      kind: 'unary',
      request: HistoryRequestCodec,
      response: HistoryResponseCodec,
    },
    /** Reports the recent calls, the watchers, the memory and the limits of the member. Needs root, and no quorum. */
    activity: {
      name: 'Activity',
      kind: 'unary',
      request: ActivityRequestCodec,
      response: ActivityResponseCodec,
    },
  },
} as const
