// Encoding of raft message batches, in the format of quoratepeer.LaneFrame. It is written by hand, because the
// generated code would copy every message twice and create an object per message before it is needed.
//
//   LaneFrame  12 length  RaftBatch        (field 2)
//   RaftBatch  08 seq     {12 length message}*
//   message    raftpb.Message, its entries (field 7) behind all other fields
//
// A protobuf message may have its fields in any order.

import type { LinkProbe, Codec } from '../../env/index.ts'
import {
  DEPTH_MARGIN,
  DEPTH_MAX,
  MalformedMessage,
  Reader,
  Writer,
  messageOf,
  quoratepeer,
  raftpb,
} from '../../proto/index.ts'
import { PEER_LIMITS } from './limits.ts'

const BATCH_TAG = 18
const SEQ_TAG = 8
const MESSAGE_TAG = 18
const ENTRY_TAG = 58
const DATA_TAG = 34
/** Entry data above this size is not copied into the frame's buffer, but sent as a separate piece. */
const COPIED_BYTES_MAX = 1024

/** Cheaply estimates the encoded size of a message. The result is never much too low. */
export function messageBytes(message: raftpb.Message): number {
  const { entries } = message
  let size = 64 + message.context.length
  for (let i = 0; i < entries.length; i++) size += 24 + entries[i]!.data.length
  return size
}

/** Returns the flow-control credit that a frame costs. The fixed overhead also limits the number of tiny frames. */
export const frameCreditCost = (frameBytes: number): number => frameBytes + 64

/** Encodes the batches of all lanes of a server. */
export class BatchWriter {
  readonly #writer = new Writer()
  /** Scratch object for encoding a message's fields other than its entries. */
  readonly #head = new raftpb.Message()
  /** Scratch object for encoding an entry's fields other than its data. */
  readonly #entry = new raftpb.Entry()

  /** Encodes `messages` as one frame, in pieces that must not be modified. The caller may reuse the array. */
  write(messages: readonly raftpb.Message[], seq: number): Uint8Array[] {
    const writer = this.#writer
    // The frame is written back to front. Large entry data is left out and spliced in at the end: each gap records how
    // many written bytes follow it. The length prefixes must still include the gaps.
    const gaps: { readonly data: Uint8Array; readonly behindBytes: number }[] = []
    let frameBefore = 0
    writer.clear()
    for (let i = messages.length - 1; i >= 0; i--) {
      const { entries } = messages[i]!
      let messageBefore = writer.size()
      for (let k = entries.length - 1; k >= 0; k--) {
        const entry = entries[k]!
        const gapBytes = entry.data.length > COPIED_BYTES_MAX ? entry.data.length : 0
        const behindBytes = writer.size()
        if (gapBytes === 0) raftpb.writeEntry(writer, entry)
        else {
          gaps.push({ data: entry.data, behindBytes })
          this.#upToData(entry)
        }
        writer.length(behindBytes - gapBytes)
        writer.varint32(ENTRY_TAG)
        messageBefore -= gapBytes
        frameBefore -= gapBytes
      }
      this.#headOf(messages[i]!, messageBefore)
    }
    writer.int53(seq)
    writer.varint32(SEQ_TAG)
    writer.length(frameBefore)
    writer.varint32(BATCH_TAG)
    const bytes = writer.take()
    if (gaps.length === 0) return [bytes]
    const pieces: Uint8Array[] = []
    let pos = 0
    for (const { data, behindBytes } of gaps.reverse())
      pieces.push(bytes.subarray(pos, (pos = bytes.length - behindBytes)), data)
    if (pos < bytes.length) pieces.push(bytes.subarray(pos))
    return pieces
  }

  #upToData({ type, term, index, data }: raftpb.Entry): void {
    const entry = this.#entry
    entry.type = type
    entry.term = term
    entry.index = index
    this.#writer.varint32(data.length)
    this.#writer.varint32(DATA_TAG)
    raftpb.writeEntry(this.#writer, entry)
  }

  /** Writes a message's other fields, length and tag in front of its entries, which are already written. */
  #headOf(message: raftpb.Message, sizeBefore: number): void {
    const head = this.#head
    head.type = message.type
    head.to = message.to
    head.from = message.from
    head.term = message.term
    head.logTerm = message.logTerm
    head.index = message.index
    head.commit = message.commit
    head.reject = message.reject
    head.rejectHint = message.rejectHint
    head.context = message.context
    raftpb.writeMessage(this.#writer, head)
    this.#writer.length(sizeBefore)
    this.#writer.varint32(MESSAGE_TAG)
  }
}

/** A received batch, whose messages are decoded on demand. Keeps the bytes of its frame alive. */
export class ReceivedBatch {
  readonly sizeBytes: number
  seq = 0
  readonly #bytes: Uint8Array
  readonly #start: number
  readonly #end: number
  readonly #reader: Reader

  /**
   * Wraps the frame `bytes[start, end)`, which must not change afterwards.
   * @throws MalformedMessage when it is not a single batch.
   */
  constructor(bytes: Uint8Array, start: number, end: number) {
    this.sizeBytes = end - start
    this.#bytes = bytes
    this.#start = start
    this.#end = end
    this.#reader = new Reader(bytes, start, end, DEPTH_MAX + DEPTH_MARGIN)
    if (this.#reader.tag(end) !== BATCH_TAG || this.#reader.stop(end) !== end) throw new MalformedMessage()
  }

  /** The whole frame. */
  get frame(): Uint8Array {
    return this.#bytes.subarray(this.#start, this.#end)
  }

  /**
   * Returns the next message, undefined after the last. Byte fields are views.
   * @throws MalformedMessage
   */
  next(): raftpb.Message | undefined {
    const reader = this.#reader
    const end = this.#end
    while (reader.pos < end) {
      const tag = reader.tag(end)
      if (tag === MESSAGE_TAG) {
        const stop = reader.enter(end)
        const message = new raftpb.Message()
        raftpb.readMessage(reader, stop, message)
        reader.leave()
        return message
      }
      if (tag === SEQ_TAG) this.seq = reader.uint53(end)
      else reader.skip(tag, end)
    }
    return undefined
  }
}

export type ReceivedFrame = ReceivedBatch | quoratepeer.LaneFrame

/** Decodes frames for the accepting side; batches stay encoded. */
export const receivedFrameCodec: Codec<ReceivedFrame> = {
  decode(bytes, start, end) {
    if (bytes[start] === BATCH_TAG && start < end) return new ReceivedBatch(bytes, start, end)
    // Only batches are decoded in slices. A huge list in another frame would stall the member, or exhaust its heap.
    if (end - start > PEER_LIMITS.commonFrameBytes) throw new MalformedMessage()
    const frame = quoratepeer.LaneFrameCodec.decode(bytes, start, end)
    const fields =
      Number(frame.hello !== undefined) + Number(frame.ping !== undefined) + Number(frame.goAway !== undefined)
    // A frame without any known field comes from a newer member and is ignored.
    if (frame.batch !== undefined || fields > 1) throw new MalformedMessage()
    return frame
  },
  encode: (frame) => (frame instanceof ReceivedBatch ? frame.frame : quoratepeer.LaneFrameCodec.encode(frame)),
}

const laneFrame = (fields: Partial<quoratepeer.LaneFrame>): Uint8Array =>
  quoratepeer.LaneFrameCodec.encode(messageOf(quoratepeer.LaneFrame, fields))

export const helloFrame = (hello: quoratepeer.Hello): Uint8Array => laneFrame({ hello })

export const tracesFrame = (requests: quoratepeer.TracedRequest[]): Uint8Array =>
  laneFrame({ traces: messageOf(quoratepeer.Traces, { requests }) })

export const probeFrame = ({
  hopLimit,
  transferTerm,
  cooldownMs,
  sinceTransferMs,
  ...probe
}: LinkProbe): Uint8Array => {
  const renamed = { urge: hopLimit, movedTerm: transferTerm, restMs: cooldownMs, restedMs: sinceTransferMs }
  const lists = { linkedIds: [...probe.linkedIds], cleanIds: [...probe.cleanIds] }
  return laneFrame({ beat: messageOf(quoratepeer.Beat, { ...probe, ...renamed, ...lists }) })
}

export const pingFrame = (nonce: bigint, history = ''): Uint8Array =>
  laneFrame({ ping: messageOf(quoratepeer.Ping, { nonce, history }) })
