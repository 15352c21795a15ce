// What unary and streaming calls have in common: decoding, sending, memory accounting, the deadline and the end.
//
// A large response is a `MessageSource` ("source"), whose bytes are produced as the client reads. So a call ends in two
// stages: first the service ends it, and the status follows when all sources are sent. In between, a deadline or a
// shutdown can still cut the call short, and metrics count it as open.

import { type Endpoint, type Invoker, type LargeRequestLimiter, NOT_STARTED } from '../../api/invoker/index.ts'
import { poison, EMPTY_BYTES, type KeepLent, type LentBytes } from '../../base/index.ts'
import {
  type MemoryAllowance,
  ANONYMOUS,
  type ServerCall,
  type Caller,
  type CallMetadata,
  type CancelCause,
  type Clock,
  closeSource,
  Code,
  type Codec,
  type Method,
  type Status,
  type TaskQueue,
  type MessageSource,
} from '../../env/index.ts'
import { grpcStatuses } from './grpc-text.ts'
import { writeUint32 } from '../http2/protocol.ts'
import type { Body } from '../http2/stream.ts'
import { Http2Error, type Http2Stream, type Http2Request, type StreamReader, sizeOfBody } from '../http2/index.ts'
import { RESPONSE_FIELDS, failureFields, trailersOf } from './response-fields.ts'
import { Deadline, type DeadlineOwner, type Deadlines } from './deadlines.ts'
import { MESSAGE_HEAD_BYTES, isStatus, decompressMessage } from './framing.ts'
import { GRPC_LIMITS } from './limits.ts'

/** State shared by all calls of a server. */
export interface ServerContext {
  readonly clock: Clock
  readonly invoker: Invoker
  readonly receiveBytesMax: number
  /** Copies a request out of its socket's read. */
  readonly keep: KeepLent
  readonly deadlines: Deadlines
  readonly slices: TaskQueue
  readonly largeRequests: LargeRequestLimiter
  readonly partialBytesMax: number
  readonly partialAllowance: MemoryAllowance | undefined
  /** Sum of the connections' `partialBytes`. */
  partialBytes: number
  /** Part of `partialBytes` in large requests that flow control does not hold back (see `isPaced`), and its limit. */
  unpacedBytes: number
  readonly unpacedBytesMax: number
  openCalls: number
  /** Open calls with a stream of responses. */
  openStreams: number
  /**
   * Bytes of large requests that long-lived calls, such as Lock, keep in memory. Part of the server's
   * `connectionBytes`.
   */
  keptBytes: number
  readonly hasRoomToKeep: () => boolean
  readonly boundGarbage: (() => void) | undefined
}

/** State shared by all calls of a connection. */
export interface ConnectionContext {
  readonly server: ServerContext
  /** Bytes of incomplete requests held in memory. */
  partialBytes: number
  /** Calls that wait until the client has read more of the earlier responses, oldest first. */
  readonly waiting: Set<{ start(): void }>
  /** Whether so many response bytes are unread that a call with a possibly large response must join `waiting`. */
  readonly isFull: boolean
  /** Returns the metadata of a request; requests with equal header blocks share it. */
  metadataOf(request: Http2Request): CallMetadata
}

/** A decoded request, with its bytes after removing framing and compression. */
export interface ReceivedRequest {
  readonly message: unknown
  readonly bytes: Uint8Array
}

const OK: Status = { code: Code.ok, message: '' }
const RESET: Status = { code: Code.canceled, message: 'context canceled' }

export abstract class BaseCall implements ServerCall, StreamReader, DeadlineOwner {
  readonly #stream: Http2Stream
  readonly #request: Http2Request
  readonly #endpoint: Endpoint
  readonly #context: ConnectionContext
  /** Monotonic time at which the service was called. The invoker sets this field and the next three. */
  startedMs = NOT_STARTED
  identity = ANONYMOUS
  /** See `LongRequest.sender`. */
  sender: Caller | undefined = undefined
  sizeBytes = 0
  trail: unknown = undefined
  #deadline: Deadline | undefined = undefined
  #hasSentHeaders = false
  #isEnded = false
  /** Status with which the service ended the call, while large responses are still being sent before it. */
  #lastStatus: Status | undefined = undefined
  #heldBytes = 0
  #keptBytes = 0

  /** Set for streams without a natural end: a stopping server does not wait for them. */
  abstract readonly isEndless: boolean

  /** `deadlineMs` is on the clock's monotonic scale. */
  constructor(
    stream: Http2Stream,
    request: Http2Request,
    endpoint: Endpoint,
    context: ConnectionContext,
    deadlineMs: number,
  ) {
    this.#stream = stream
    this.#request = request
    this.#endpoint = endpoint
    this.#context = context
    context.server.openCalls++
    if (deadlineMs !== Number.POSITIVE_INFINITY) {
      this.#deadline = new Deadline(deadlineMs, this)
      context.server.deadlines.add(this.#deadline)
    }
  }

  get metadata(): CallMetadata {
    return this.#context.metadataOf(this.#request)
  }

  get peer(): string {
    return this.#stream.owner.peer
  }

  get commonName(): string | undefined {
    return this.#stream.owner.commonName
  }

  get deadlineMs(): number | undefined {
    return this.#deadline?.atMs
  }

  get isEnded(): boolean {
    return this.#isEnded
  }

  abstract onData(bytes: LentBytes, start: number, end: number): void
  abstract onEnd(): void
  abstract decodeRequest(): unknown
  /** Tells the service that the call was canceled: by the client, its deadline, the transport or a shutdown. */
  protected abstract notify(cause: CancelCause): void
  /** Reports the end of the call to the invoker. */
  protected abstract reportEnd(status: Status): void

  onTaken(): void {
    if (this.#lastStatus !== undefined && !this.#stream.hasSources) this.#close(this.#lastStatus)
  }

  onReset(lost: boolean): void {
    const wasEnded = this.#isEnded
    if (wasEnded && this.#lastStatus === undefined) return
    this.#settle(RESET)
    if (!wasEnded) this.notify(lost ? 'transport' : 'canceled')
  }

  onSourceFailed(status: Status): void {
    this.cut('canceled', status)
  }

  onDeadline(): void {
    this.cut('deadline', grpcStatuses.deadline)
  }

  onShutdown(status: Status): void {
    this.cut('shutdown', status)
  }

  protected get stream(): Http2Stream {
    return this.#stream
  }

  protected get connection(): ConnectionContext {
    return this.#context
  }

  /** Whether memory has been reserved for this call's large request (large-requests.ts). */
  protected get isReserved(): boolean {
    return false
  }

  /** Whether flow control holds back a large request of this call until memory is reserved for it. */
  protected get isPaced(): boolean {
    return false
  }

  protected get server(): ServerContext {
    return this.#context.server
  }

  /**
   * Updates the number of bytes that the call holds of incomplete messages. False when that exceeds a
   * limit, which ends the call.
   */
  protected countHeld(sizeBytes: number): boolean {
    if (sizeBytes === this.#heldBytes) return true
    const context = this.#context
    const { server } = context
    const addedBytes = sizeBytes - this.#heldBytes
    const unpacedBytes = this.#unpacedOf(sizeBytes)
    server.unpacedBytes += unpacedBytes - this.#unpacedOf(this.#heldBytes)
    this.#heldBytes = sizeBytes
    context.partialBytes += addedBytes
    server.partialBytes += addedBytes
    if (addedBytes <= 0) return true
    const isWithin =
      context.partialBytes <= GRPC_LIMITS.partialRequestBytes &&
      server.partialBytes <= server.partialBytesMax &&
      (unpacedBytes === 0 || server.unpacedBytes <= server.unpacedBytesMax)
    // The client may send its initial window unasked, and the buffer for that may be twice as large. That much is
    // accepted even while memory is short, and so is a request whose memory is already reserved.
    const needsMemory = sizeBytes > 2 * GRPC_LIMITS.firstWindowBytes && !this.isReserved
    if (isWithin && (!needsMemory || server.partialAllowance?.fits(0) !== false)) return true
    this.cut('canceled', grpcStatuses.tooManyPartial)
    return false
  }

  #unpacedOf(heldBytes: number): number {
    return heldBytes > GRPC_LIMITS.largeRequestBytes && !this.isPaced ? heldBytes : 0
  }

  /**
   * Accounts for a request that stays in memory during a long-lived call. If there is no memory for it, ends the call
   * and returns false.
   */
  protected keepRequest(sizeBytes: number): boolean {
    if (sizeBytes <= GRPC_LIMITS.largeRequestBytes) return true
    if (!this.server.hasRoomToKeep()) {
      this.cut('canceled', grpcStatuses.tooManyStreams)
      return false
    }
    this.#keptBytes = sizeBytes
    this.server.keptBytes += sizeBytes
    return true
  }

  /** Reports whether there is memory to decode the request now. */
  protected mayDecode(_bytes: Uint8Array): boolean {
    return true
  }

  /**
   * Decodes a request message. Returns undefined when it is invalid, which ends the call with the reason, or when it has
   * to wait (`mayDecode`).
   */
  protected decode(method: Method, flag: number, bytes: Uint8Array, malformed: Status): ReceivedRequest | undefined {
    try {
      if (flag !== 0) {
        // A request of a few kilobytes can leave megabytes of garbage without asking the ledger for anything. A crowd
        // of them would fill the memory limit before the next periodic collection.
        this.server.boundGarbage?.()
        const plain = decompressMessage(
          flag,
          this.#request.grpcEncoding,
          bytes,
          0,
          bytes.length,
          this.server.receiveBytesMax,
        )
        if (isStatus(plain)) {
          this.cut('canceled', plain)
          return undefined
        }
        bytes = plain
      }
      if (!this.mayDecode(bytes)) return undefined
      return { message: method.request.decode(bytes, 0, bytes.length, this.sender), bytes }
    } catch (error) {
      if (error instanceof Error && error.name === 'MalformedMessage') this.cut('canceled', malformed)
      else this.contain(error)
      return undefined
    }
  }

  /** Ends the call after an unexpected exception, unless that is fatal. */
  protected contain(error: unknown): void {
    this.cut('canceled', this.server.invoker.edge.contain(error, this.peer))
  }

  /**
   * Sends one message, after the headers if it is the first. If the call has ended, only frees the message's resources.
   */
  protected sendMessage(message: unknown, codec: Codec<unknown>): void {
    let source: MessageSource | undefined
    let bytes: Body = EMPTY_BYTES
    try {
      source = codec.source?.(message)
      if (source === undefined && !this.#isEnded) bytes = codec.pieces?.(message) ?? codec.encode(message)
    } catch (error) {
      // Fail only this call. The member's code has called us, and an exception that reached it would stop the process.
      return this.contain(error)
    }
    if (this.#isEnded) closeSource(source)
    else if (source === undefined) {
      this.#writeHead(sizeOfBody(bytes))
      this.#stream.write(HEAD, bytes)
    } else if (source.sizeBytes > GRPC_LIMITS.sendBytes) {
      closeSource(source)
      this.cut('canceled', grpcStatuses.tooLargeToSend(source.sizeBytes, GRPC_LIMITS.sendBytes))
    } else {
      this.#writeHead(source.sizeBytes)
      this.#stream.writeSource(HEAD, source)
    }
    poison?.(HEAD, 1)
  }

  /** See `StreamCall.trySendLent`. The first message is refused, since the headers must precede it. */
  trySendLent(bytes: LentBytes, start: number, end: number): boolean {
    if (this.#isEnded || !this.#hasSentHeaders) return false
    writeUint32(HEAD, 1, end - start)
    const isSent = this.#stream.tryWriteLent(HEAD, bytes, start, end)
    poison?.(HEAD, 1)
    if (isSent) this.server.invoker.sent(this.#endpoint, this, end - start)
    return isSent
  }

  #writeHead(sizeBytes: number): void {
    this.server.invoker.sent(this.#endpoint, this, sizeBytes)
    if (!this.#hasSentHeaders) {
      this.#hasSentHeaders = true
      this.#stream.respond(RESPONSE_FIELDS, false)
    }
    writeUint32(HEAD, 1, sizeBytes)
  }

  protected finishOk(): void {
    this.finish(OK)
  }

  /** Ends the call with the service's status. False when it was already over. */
  protected finish(status: Status): boolean {
    if (this.#isEnded) return false
    this.#isEnded = true
    if (this.#stream.hasSources) this.#lastStatus = status
    else this.#close(status)
    return true
  }

  /**
   * Ends the call from outside the service, and notifies the service. If a message was sent only in part, the stream is
   * reset, because a status cannot follow half a message.
   */
  protected cut(cause: CancelCause, status: Status): void {
    const wasEnded = this.#isEnded
    if (wasEnded && this.#lastStatus === undefined) return
    if (!this.#stream.dropSources())
      this.#stream.reset(cause === 'deadline' ? Http2Error.cancel : Http2Error.internalError)
    this.#close(status)
    if (!wasEnded) this.notify(cause)
  }

  #close(status: Status): void {
    this.#settle(status)
    if (this.#hasSentHeaders) this.#stream.end(trailersOf(status))
    else if (status.code !== Code.ok) this.#refuse(failureFields(status))
    else {
      this.#stream.respond(RESPONSE_FIELDS, false)
      this.#stream.end(trailersOf(status))
    }
  }

  #refuse(fields: ReturnType<typeof failureFields>): void {
    this.#stream.reader = undefined
    this.#stream.respond(fields, true)
  }

  #settle(status: Status): void {
    this.#isEnded = true
    this.#lastStatus = undefined
    const { server } = this.#context
    server.openCalls--
    server.keptBytes -= this.#keptBytes
    if (this.#deadline !== undefined) server.deadlines.remove(this.#deadline)
    if (this.#heldBytes > 0) this.countHeld(0)
    this.reportEnd(status)
  }
}

/** Scratch buffer for the 5-byte prefix of a message; streams copy it. Its first byte stays 0, for "not compressed". */
const HEAD = new Uint8Array(MESSAGE_HEAD_BYTES)
