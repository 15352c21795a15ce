// Bytes of the two endless streams between members (etcd's server/etcdserver/api/rafthttp/msg_codec.go,
// msgappv2_codec.go). All lengths and indexes have 8 bytes, big endian.
//
//   message   {length, raftpb.Message}*
//   msgapp    00                                             link heartbeat
//             01 count {length, raftpb.Entry}* commit        entries that follow those before
//             02 length raftpb.Message                       any append
//
// Both ends of a `msgapp` stream keep the term and the last index of what went through it, so that most appends need no
// message around their entries.

import {
  type MemberId,
  NO_INDEX,
  NO_MEMBER,
  NO_TERM,
  index as toIndex,
  type Index,
  type Term,
} from '../../base/index.ts'
import { MalformedMessage, raftpb } from '../../proto/index.ts'
import { ETCD_LINK_LIMITS } from './limits.ts'
import { LENGTH_BYTES, type RecordParser, numberBytes, readNumber } from './records.ts'

const { MessageType } = raftpb

/** Name of a stream in its URL. */
export type StreamKind = 'message' | 'msgapp'

export interface StreamEncoder {
  /** Appends the bytes of one message to `parts`. */
  encode(message: raftpb.Message, parts: Uint8Array[]): void
  /** Bytes of a link heartbeat, which keeps the stream open while there is nothing to send. */
  readonly heartbeat: Uint8Array
}

export const encoderOf = (kind: StreamKind): StreamEncoder =>
  kind === 'message' ? MESSAGE_ENCODER : new AppendEncoder()

/** Returns the parser of a stream from `from` to `to`. It calls `onMessage` for all messages but link heartbeats. */
export const parserOf = (
  kind: StreamKind,
  from: MemberId,
  to: MemberId,
  onMessage: (message: raftpb.Message) => void,
): RecordParser => (kind === 'message' ? messages(onMessage) : appends(from, to, onMessage))

/** Appends a message, preceded by its 8-byte length. Streams and snapshot uploads both use this form. */
export function writeLengthPrefixed(message: raftpb.Message, parts: Uint8Array[]): void {
  const bytes = raftpb.MessageCodec.encode(message)
  parts.push(numberBytes(bytes.length), bytes)
}

// ---- message

const MESSAGE_ENCODER: StreamEncoder = {
  // A link heartbeat is a MsgHeartbeat without `from` and `to`, which Raft itself never sends.
  heartbeat: Uint8Array.of(0, 0, 0, 0, 0, 0, 0, 2, 8, MessageType.MsgHeartbeat),
  encode: writeLengthPrefixed,
}

function* messages(onMessage: (message: raftpb.Message) => void): RecordParser {
  for (;;) {
    const size = readNumber(yield LENGTH_BYTES, ETCD_LINK_LIMITS.recordBytes)
    const message = raftpb.MessageCodec.decode(yield size)
    const isLinkHeartbeat =
      message.type === MessageType.MsgHeartbeat && message.from === NO_MEMBER && message.to === NO_MEMBER
    if (!isLinkHeartbeat) onMessage(message)
  }
}

// ---- msgapp

const HEARTBEAT = 0
const ENTRIES = 1
const APPEND = 2

class AppendEncoder implements StreamEncoder {
  readonly heartbeat = Uint8Array.of(HEARTBEAT)
  #term: Term = NO_TERM
  #index: Index = NO_INDEX

  encode(message: raftpb.Message, parts: Uint8Array[]): void {
    const { term, logTerm, index, entries, commit } = message
    if (index !== this.#index || logTerm !== this.#term || logTerm !== term) {
      parts.push(Uint8Array.of(APPEND))
      writeLengthPrefixed(message, parts)
      this.#term = term
      this.#index = lastIndexOf(message)
      return
    }
    parts.push(Uint8Array.of(ENTRIES), numberBytes(entries.length))
    for (const entry of entries) {
      const bytes = raftpb.EntryCodec.encode(entry)
      parts.push(numberBytes(bytes.length), bytes)
    }
    parts.push(numberBytes(commit))
    this.#index = toIndex(index + entries.length)
  }
}

function* appends(from: MemberId, to: MemberId, onMessage: (message: raftpb.Message) => void): RecordParser {
  let term: Term = NO_TERM
  let index: Index = NO_INDEX
  for (;;) {
    const [kind] = yield 1
    if (kind === HEARTBEAT) continue
    let message: raftpb.Message
    if (kind === APPEND) {
      message = raftpb.MessageCodec.decode(yield readNumber(yield LENGTH_BYTES, ETCD_LINK_LIMITS.recordBytes))
      term = message.term
    } else if (kind === ENTRIES) {
      message = new raftpb.Message()
      message.type = MessageType.MsgApp
      message.from = from
      message.to = to
      message.term = message.logTerm = term
      message.index = index
      let leftBytes: number = ETCD_LINK_LIMITS.recordBytes
      for (let left = readNumber(yield LENGTH_BYTES); left > 0; left--) {
        const size = readNumber(yield LENGTH_BYTES, leftBytes)
        leftBytes -= size + LENGTH_BYTES
        message.entries.push(raftpb.EntryCodec.decode(yield size))
      }
      message.commit = toIndex(readNumber(yield LENGTH_BYTES))
    } else throw new MalformedMessage(`failed to parse type ${kind} in msgappv2 stream`)
    index = kind === ENTRIES ? toIndex(index + message.entries.length) : lastIndexOf(message)
    onMessage(message)
  }
}

const lastIndexOf = ({ index, entries }: raftpb.Message): Index => entries.at(-1)?.index ?? index
