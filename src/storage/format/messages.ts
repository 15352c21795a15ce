// Messages in log records.
//
//   Metadata   NodeID=1 u64, ClusterID=2 u64, origin=1000 string (ours; absent when unknown)
//   Snapshot   index=1 u64, term=2 u64, conf_state=3 ConfState (from 3.5 on)
//   Entry      Type=1 enum, Term=2 u64, Index=3 u64, Data=4 bytes (absent when empty)
//   HardState  term=1 u64, vote=2 u64, commit=3 u64
//
// Writing includes every scalar, even zeros, like etcd 3.4 to 3.6; reading accepts missing zeros (3.7). Entries and
// hard states are written directly into the batch buffer, and read strictly: the checksum of a record does not cover
// its type, and one flipped bit turns one type into the other, whose fields would be accepted without an error.

import {
  type ClusterId,
  type Index,
  type MemberId,
  type Origin,
  type Term,
  index,
  parseOrigin,
  putVarint,
  term,
  varintSize,
} from '../../base/index.ts'
import type { LogConfState, LogEntry, LogHardState } from '../../env/index.ts'
import { MalformedMessage, etcdserverpb, messageOf, quoratepeer, raftpb, walpb } from '../../proto/index.ts'
import { MalformedRecord } from './errors.ts'
import { FieldReader, putVarintOfId, varintSizeOfId } from './protobuf.ts'

export interface Metadata {
  readonly memberId: MemberId
  readonly clusterId: ClusterId
  readonly origin?: Origin
}

/** A snapshot record; etcd 3.4 wrote no conf state. */
export interface SnapshotRecord {
  readonly index: Index
  readonly term: Term
  readonly confState: LogConfState | undefined
}

export const EMPTY_HARD_STATE: LogHardState = { term: term(0), vote: 0n as MemberId, commit: index(0) }

export const isEmptyHardState = (state: LogHardState): boolean =>
  state.term === 0 && state.vote === 0n && state.commit === 0

/** Highest valid entry type: Normal is 0, ConfChange 1, and ConfChangeV2 2. */
const ENTRY_TYPE_MAX = 2

/**
 * Runs `decode`, which uses the codecs of proto/, and converts their error for malformed bytes.
 * @throws MalformedRecord
 */
export const rethrowAsMalformedRecord = <T>(decode: () => T): T => {
  try {
    return decode()
  } catch (error) {
    throw error instanceof MalformedMessage ? new MalformedRecord(error.message) : error
  }
}

/** Encodes the metadata record of a segment into a new buffer. */
export const encodeMetadata = ({ memberId, clusterId, origin = 'unknown' }: Metadata): Uint8Array => {
  const message = new etcdserverpb.Metadata()
  message.nodeId = memberId
  message.clusterId = clusterId
  const ids = etcdserverpb.MetadataCodec.encode(message)
  if (origin === 'unknown') return ids
  return Buffer.concat([ids, quoratepeer.LogOriginCodec.encode(messageOf(quoratepeer.LogOrigin, { origin }))])
}

/** @throws MalformedMessage */
export const decodeMetadata = (bytes: Uint8Array): Metadata => {
  const { nodeId, clusterId } = etcdserverpb.MetadataCodec.decode(bytes, 0, bytes.length)
  const origin = parseOrigin(quoratepeer.LogOriginCodec.decode(bytes, 0, bytes.length).origin)
  return { memberId: nodeId, clusterId, ...(origin !== 'unknown' && { origin }) }
}

/** Encodes a snapshot record into a new buffer. */
export const encodeSnapshotRecord = ({ index, term, confState }: SnapshotRecord): Uint8Array => {
  const message = new walpb.Snapshot()
  message.index = index
  message.term = term
  message.confState = confState === undefined ? undefined : confStateMessage(confState)
  return walpb.SnapshotCodec.encode(message)
}

export const confStateMessage = (state: LogConfState): raftpb.ConfState => {
  const message = new raftpb.ConfState()
  message.voters = [...state.voters]
  message.learners = [...state.learners]
  message.votersOutgoing = [...state.votersOutgoing]
  message.learnersNext = [...state.learnersNext]
  message.autoLeave = state.autoLeave
  return message
}

export const hardStateSize = (state: LogHardState): number =>
  3 + varintSize(state.term) + varintSizeOfId(state.vote) + varintSize(state.commit)

export const putHardState = (bytes: Uint8Array, position: number, state: LogHardState): number => {
  bytes[position] = 0x08
  let pos = putVarint(bytes, position + 1, state.term)
  bytes[pos] = 0x10
  pos = putVarintOfId(bytes, pos + 1, state.vote)
  bytes[pos] = 0x18
  return putVarint(bytes, pos + 1, state.commit)
}

export const decodeHardState = (bytes: Uint8Array, start: number, end: number): LogHardState => {
  const reader = new FieldReader(bytes, start, end)
  let stateTerm = 0
  let vote = 0n
  let commit = 0
  for (let field = reader.next(); field !== 0; field = reader.next()) {
    if (field === 1) stateTerm = reader.counter()
    else if (field === 2) vote = reader.id()
    else if (field === 3) commit = reader.counter()
    else reader.unknown()
  }
  return { term: term(stateTerm), vote: vote as MemberId, commit: index(commit) }
}

export const entrySize = (entry: LogEntry): number => {
  const dataSize = entry.data.length
  return (
    3 +
    varintSize(entry.type) +
    varintSize(entry.term) +
    varintSize(entry.index) +
    (dataSize === 0 ? 0 : 1 + varintSize(dataSize) + dataSize)
  )
}

export const putEntry = (bytes: Uint8Array, position: number, entry: LogEntry): number => {
  const pos = putEntryHead(bytes, position, entry)
  bytes.set(entry.data, pos)
  return pos + entry.data.length
}

/** Writes everything of an entry but its data bytes. Returns the position at which those belong. */
export const putEntryHead = (bytes: Uint8Array, position: number, entry: LogEntry): number => {
  bytes[position] = 0x08
  let pos = putVarint(bytes, position + 1, entry.type)
  bytes[pos] = 0x10
  pos = putVarint(bytes, pos + 1, entry.term)
  bytes[pos] = 0x18
  pos = putVarint(bytes, pos + 1, entry.index)
  const { data } = entry
  if (data.length === 0) return pos
  bytes[pos] = 0x22
  return putVarint(bytes, pos + 1, data.length)
}

/**
 * Decodes an entry. Its `data` points into `bytes`, and is not copied.
 * @throws MalformedRecord
 */
export const decodeEntry = (bytes: Uint8Array, start: number, end: number): raftpb.Entry => {
  const reader = new FieldReader(bytes, start, end)
  const entry = new raftpb.Entry()
  for (let field = reader.next(); field !== 0; field = reader.next()) {
    if (field === 1) entry.type = reader.counter()
    else if (field === 2) entry.term = term(reader.counter())
    else if (field === 3) entry.index = index(reader.counter())
    else if (field === 4) entry.data = reader.view()
    else reader.unknown()
  }
  if (entry.type > ENTRY_TYPE_MAX) throw new MalformedRecord(`entry type ${entry.type}`)
  if (entry.term === 0 || entry.index === 0) throw new MalformedRecord('entry without term or index')
  return entry
}
