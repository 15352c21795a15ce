// One gRPC call that the proxy passes on. Unlike a `DialedCall` it leaves messages encoded, can hand them over in
// pieces, and lets its owner steer the flow-control window.

import { poison } from '../../base/index.ts'
import { Code, type MemberCall, type ResponseListener, type Status } from '../../env/index.ts'
import { MESSAGE_HEAD_BYTES } from '../grpc/framing.ts'
import { grpcStatuses } from '../grpc/grpc-text.ts'
import type { HeaderField, PreparedField } from '../hpack/index.ts'
import { type DialedConnection, Http2Error, type Http2Stream, type ResponseReceiver } from '../http2/index.ts'
import { readUint32, writeUint32 } from '../http2/protocol.ts'
import type { QueuedCall, DialedChannel } from '../grpc/dialed-channel.ts'
import { NO_STATUS, grpcStatusIn, httpFailureIn, resetStatus } from '../grpc/response-status.ts'

/** Scratch buffer for the 5-byte prefix of a message. All calls can share it, because streams copy it. */
const HEAD = new Uint8Array(MESSAGE_HEAD_BYTES)

export class RelayedCall implements MemberCall, QueuedCall, ResponseReceiver {
  readonly #channel: DialedChannel
  readonly #fields: readonly PreparedField[]
  readonly #receiveBytesMax: number
  readonly #listener: ResponseListener
  #stream: Http2Stream | undefined = undefined
  /** Messages that were written before the HTTP/2 stream was opened. */
  #unsent: [bytes: Uint8Array, isLast: boolean][] | undefined = undefined
  /** The bytes so far of a 5-byte message prefix that is split across frames. */
  #head: number[] | undefined = undefined
  /** Bytes of the current message that are still to arrive. They are passed to `#onPiece`. */
  #restBytes = 0
  #onPiece: ((piece: Uint8Array) => void) | undefined = undefined
  #status: Status | undefined = undefined
  #isOver = false

  /** Starts a call on `channel`, which must still accept calls (`isSpent` is false). */
  constructor(
    channel: DialedChannel,
    fields: readonly PreparedField[],
    receiveBytesMax: number,
    listener: ResponseListener,
  ) {
    this.#channel = channel
    this.#fields = fields
    this.#receiveBytesMax = receiveBytesMax
    this.#listener = listener
    channel.add(this)
  }

  write(bytes: Uint8Array, isLast: boolean): void {
    if (this.#isOver) return
    if (this.#stream === undefined) return void (this.#unsent ??= []).push([bytes, isLast])
    writeUint32(HEAD, 1, bytes.length)
    this.#stream.write(HEAD, bytes)
    poison?.(HEAD, 1)
    if (isLast) this.#stream.end()
  }

  hold(): void {
    this.#stream?.hold()
  }

  release(): void {
    this.#stream?.release()
  }

  widen(addedBytes: number): void {
    if (this.#stream !== undefined) this.#channel.connection?.widen(this.#stream, addedBytes)
  }

  cancel(): void {
    this.#isOver = true
    this.#channel.delete(this)
    this.#stream?.reset(Http2Error.cancel)
  }

  // ---- called by the channel

  begin(connection: DialedConnection): void {
    this.#stream = connection.request(this.#fields, this)
    if (this.#unsent === undefined) return
    for (const [bytes, isLast] of this.#unsent.splice(0)) this.write(bytes, isLast)
  }

  finish(status: Status, isSent = this.#stream !== undefined): void {
    if (this.#isOver) return
    this.cancel()
    this.#listener.onEnd(status, isSent)
  }

  // ---- called by the connection

  onFields(fields: readonly HeaderField[]): void {
    this.#status = grpcStatusIn(fields)
    const failure = this.#status === undefined ? httpFailureIn(fields) : undefined
    if (failure !== undefined) this.finish(failure)
  }

  onData(bytes: Buffer, start: number, end: number): void {
    while (start < end && !this.#isOver) {
      if (this.#restBytes > 0) {
        const piece = bytes.subarray(start, Math.min(end, start + this.#restBytes))
        const onPiece = this.#onPiece!
        start += piece.length
        this.#restBytes -= piece.length
        if (this.#restBytes === 0) this.#onPiece = undefined
        onPiece(piece)
      } else if (this.#head === undefined && end - start >= MESSAGE_HEAD_BYTES) {
        start = this.#onHead(bytes[start]!, readUint32(bytes, start + 1), bytes, start + MESSAGE_HEAD_BYTES, end)
      } else if ((this.#head ??= []).push(bytes[start++]!) === MESSAGE_HEAD_BYTES) {
        const head = Uint8Array.from(this.#head)
        this.#head = undefined
        start = this.#onHead(head[0]!, readUint32(head, 1), bytes, start, end)
      }
    }
  }

  onEnd(): void {
    const status = this.#status
    const isCut = status?.code === Code.ok && (this.#restBytes > 0 || this.#head !== undefined)
    this.finish(isCut ? grpcStatuses.cutMessage : (status ?? brokenOff(NO_STATUS)))
  }

  onReset(code: number): void {
    this.finish(brokenOff(resetStatus(code)), code !== Http2Error.refusedStream)
  }

  /** Starts a message whose body begins at `start`. Returns the position of the first unread byte. */
  #onHead(flag: number, sizeBytes: number, bytes: Buffer, start: number, end: number): number {
    if (flag !== 0) this.finish(grpcStatuses.notCompressed)
    else if (sizeBytes > this.#receiveBytesMax) this.finish(grpcStatuses.tooLarge(sizeBytes, this.#receiveBytesMax))
    else if (sizeBytes <= end - start) {
      this.#listener.onMessage(bytes.subarray(start, start + sizeBytes))
      return start + sizeBytes
    } else {
      this.#restBytes = sizeBytes
      this.#onPiece = this.#listener.onBegun?.(sizeBytes) ?? this.#gatherer(sizeBytes)
    }
    return start
  }

  #gatherer(sizeBytes: number): (piece: Uint8Array) => void {
    const pieces: Uint8Array[] = []
    return (piece) => {
      pieces.push(piece)
      if (this.#restBytes === 0) this.#listener.onMessage(Buffer.concat(pieces.splice(0), sizeBytes))
    }
  }
}

/** Reports a stream that ended without a gRPC status as UNAVAILABLE, so that another member is tried. */
const brokenOff = ({ message }: Status): Status => ({ code: Code.unavailable, message })
