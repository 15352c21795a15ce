// One gRPC call of this member to another: messages in both directions, and the status at its end.

import { poison } from '../../base/index.ts'
import { Code, type Codec, type Status } from '../../env/index.ts'
import { MESSAGE_HEAD_BYTES, MessageReader } from './framing.ts'
import { grpcStatuses } from './grpc-text.ts'
import type { HeaderField } from '../hpack/index.ts'
import {
  type Body,
  type DialedConnection,
  Http2Error,
  type Http2Stream,
  type ResponseReceiver,
  sizeOfBody,
} from '../http2/index.ts'
import { writeUint32 } from '../http2/protocol.ts'
import type { QueuedCall, DialedChannel } from './dialed-channel.ts'
import { NO_STATUS, grpcStatusIn, httpFailureIn, resetStatus } from './response-status.ts'

export interface CallListener<Reply> {
  onReply(reply: Reply): void
  /** Called when the previous write has completed. */
  onWritable(): void
  /** Called once when the call has ended. No other callback follows. */
  onEnd(reason: string, code: Code): void
}

/** Statuses that proxies give to a call that they cannot route, or whose response is not gRPC. */
const UNROUTED: readonly Code[] = [Code.unimplemented, Code.unknown, Code.internal]

export class DialedCall<Reply> implements QueuedCall, ResponseReceiver {
  readonly #channel: DialedChannel
  readonly #path: string
  readonly #codec: Pick<Codec<Reply>, 'decode'>
  readonly #listener: CallListener<Reply>
  readonly #messages: MessageReader
  readonly #head = new Uint8Array(MESSAGE_HEAD_BYTES)
  #stream: Http2Stream | undefined
  /** The message being written. */
  #unsent: Body | undefined
  #isLast = false
  #status: Status | undefined
  #hasReply = false
  #isOver = false

  /** Starts a call on `channel`, which must still accept calls (`isSpent` is false). */
  constructor(
    channel: DialedChannel,
    path: string,
    codec: Pick<Codec<Reply>, 'decode'>,
    listener: CallListener<Reply>,
  ) {
    this.#channel = channel
    this.#path = path
    this.#codec = codec
    this.#listener = listener
    this.#messages = new MessageReader(channel.receiveBytesMax)
    channel.add(this)
  }

  /**
   * One write at a time: the next is possible when the receiver's window and the socket have taken the previous one.
   */
  get isWritable(): boolean {
    return this.#unsent === undefined && !this.#isOver
  }

  /** Whether a proxy may have failed to forward this call: the URL accepted HTTP/2, but no member has responded. */
  get isUncarried(): boolean {
    if (this.#channel.connection === undefined || this.#channel.isOverHttp1 || this.#hasReply) return false
    return this.#status === undefined || UNROUTED.includes(this.#status.code)
  }

  /**
   * Sends one message; `isLast` ends the request. Call it only if `isWritable`, and leave `bytes` unchanged until that
   * is true again.
   */
  write(bytes: Body, isLast = false): void {
    this.#unsent = bytes
    this.#isLast = isLast
    if (this.#stream === undefined) return
    writeUint32(this.#head, 1, sizeOfBody(bytes))
    this.#stream.write(this.#head, bytes)
    poison?.(this.#head, 1)
    if (isLast) this.#stream.end()
  }

  /** Cancels the call; the listener gets no further events. Idempotent. */
  cancel(): void {
    this.#isOver = true
    this.#channel.delete(this)
    this.#stream?.reset(Http2Error.cancel)
  }

  // ---- called by the channel

  begin(connection: DialedConnection): void {
    this.#stream = connection.request(this.#channel.fieldsOf(this.#path), this)
    if (this.#unsent !== undefined) this.write(this.#unsent, this.#isLast)
  }

  finish({ code, message }: Status): void {
    if (this.#isOver) return
    this.cancel()
    this.#listener.onEnd(code === Code.ok ? 'ended by the remote member' : message, code)
  }

  // ---- called by the connection

  onFields(fields: readonly HeaderField[]): void {
    const status = grpcStatusIn(fields)
    if (status !== undefined) return void (this.#status = status)
    const failure = httpFailureIn(fields)
    if (failure !== undefined) this.finish(failure)
  }

  onData(bytes: Buffer, start: number, end: number): void {
    const messages = this.#messages
    for (let pos = start; pos < end && !this.#isOver && messages.next(bytes, pos, end); pos = messages.pos) {
      if (messages.flag === 0) this.#onMessage(messages)
      else this.finish(grpcStatuses.notCompressed)
    }
    if (messages.problem !== undefined) this.finish(messages.problem)
  }

  onDrained(): void {
    if (this.#unsent === undefined) return
    this.#unsent = undefined
    this.#listener.onWritable()
  }

  onEnd(): void {
    const isCut = this.#status?.code === Code.ok && this.#messages.isPartial
    this.finish(isCut ? grpcStatuses.cutMessage : (this.#status ?? NO_STATUS))
  }

  onReset(code: number): void {
    this.finish(resetStatus(code))
  }

  #onMessage({ message }: MessageReader): void {
    let reply: Reply
    try {
      reply = this.#codec.decode(message, 0, message.length)
    } catch (error) {
      if (!(error instanceof Error) || error.name !== 'MalformedMessage') throw error
      return this.finish({ code: Code.internal, message: 'malformed response' })
    }
    this.#hasReply = true
    this.#listener.onReply(reply)
  }
}
