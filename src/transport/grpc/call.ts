// Base of unary and stream calls: end, deadline and decoding.

import { type Endpoint, type Invoker, NOT_STARTED } from '../../calls/index.js'
import {
  type Call,
  type CallMetadata,
  type CancelCause,
  type Clock,
  Code,
  type Codec,
  type Method,
  type Status,
} from '../../env/index.js'
import { grpcText } from './grpc-text.js'
import type { Http2Stream, Request, StreamReader } from '../http2/index.js'
import { ANSWER_FIELDS, failureFields, trailersOf } from './answers.js'
import { Deadline, type DeadlineOwner, type Deadlines } from './deadlines.js'
import { MESSAGE_HEAD_BYTES, isStatus, unpack } from './framing.js'
import { GRPC_LIMITS } from './limits.js'

/** State shared by all calls of a server. */
export interface ServerContext {
  readonly clock: Clock
  readonly invoker: Invoker
  readonly receiveBytesMax: number
  readonly deadlines: Deadlines
  openCalls: number
}

/** State shared by all calls of a connection. */
export interface ConnectionContext {
  readonly server: ServerContext
  /** Bytes of incomplete requests held in memory. */
  partialBytes: number
  /** Returns the metadata of a request; requests with equal header blocks share it. */
  metadataOf(request: Request): CallMetadata
}

/** A decoded request, with its bytes after removing framing and compression. */
export interface Received {
  readonly message: unknown
  readonly bytes: Uint8Array
  readonly start: number
  readonly end: number
}

const OK: Status = { code: Code.ok, message: '' }
const RESET: Status = { code: Code.canceled, message: 'context canceled' }
const MALFORMED: unique symbol = Symbol('malformed')

export abstract class BaseCall implements Call, StreamReader, DeadlineOwner {
  readonly #stream: Http2Stream
  readonly #request: Request
  readonly #endpoint: Endpoint
  readonly #context: ConnectionContext
  /** Set by the invoker. */
  startedMs = NOT_STARTED
  trail: unknown = undefined
  #deadline: Deadline | undefined = undefined
  #hasAnswered = false
  #isEnded = false
  #heldBytes = 0

  /** True for streams without a natural end: a stopping server does not wait for them. */
  abstract readonly isEndless: boolean

  /** `deadlineMs` is on the clock's monotonic scale. */
  constructor(
    stream: Http2Stream,
    request: Request,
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

  abstract onData(bytes: Buffer, start: number, end: number): void
  abstract onEnd(): void
  abstract onTaken(sizeBytes: number): void
  /** Tells the service that the call ended for another reason than its response. */
  protected abstract notify(cause: CancelCause): void
  /** Reports the end of the call to the invoker. */
  protected abstract reportEnd(status: Status): void

  onReset(lost: boolean): void {
    if (this.#isEnded) return
    this.#settle(RESET)
    this.notify(lost ? 'transport' : 'canceled')
  }

  onDeadline(): void {
    this.cut('deadline', grpcText.deadline)
  }

  onShutdown(status: Status): void {
    this.cut('shutdown', status)
  }

  protected get stream(): Http2Stream {
    return this.#stream
  }

  protected get server(): ServerContext {
    return this.#context.server
  }

  /**
   * Updates the number of bytes that the call holds of incomplete messages. False when the connection exceeded its
   * limit, which ends the call.
   */
  protected countHeld(sizeBytes: number): boolean {
    this.#context.partialBytes += sizeBytes - this.#heldBytes
    this.#heldBytes = sizeBytes
    if (this.#context.partialBytes <= GRPC_LIMITS.partialRequestBytes) return true
    this.cut('canceled', grpcText.tooManyPartial)
    return false
  }

  /** Decodes a request message; undefined when it is invalid, which ends the call with the reason. */
  protected decode(
    method: Method,
    flag: number,
    bytes: Uint8Array,
    start: number,
    end: number,
    malformed: Status,
  ): Received | undefined {
    if (flag !== 0) {
      const plain = unpack(flag, this.#request.grpcEncoding, bytes, start, end, this.server.receiveBytesMax)
      if (isStatus(plain)) {
        this.cut('canceled', plain)
        return undefined
      }
      bytes = plain
      start = 0
      end = plain.length
    }
    const message = decodeOr(method, bytes, start, end)
    if (message !== MALFORMED) return { message, bytes, start, end }
    this.cut('canceled', malformed)
    return undefined
  }

  /** Sends one message, preceded by the headers if they were not sent yet. */
  protected sendMessage(message: unknown, codec: Codec<unknown>): void {
    const pieces = codec.pieces?.(message)
    if (pieces === undefined) {
      const bytes = codec.encode(message)
      this.#writeHead(bytes.length)
      this.#stream.write(HEAD, bytes)
      return
    }
    let sizeBytes = 0
    for (const { length } of pieces) sizeBytes += length
    this.#writeHead(sizeBytes)
    this.#stream.write(HEAD, NOTHING)
    for (const piece of pieces) this.#stream.write(NOTHING, piece)
  }

  #writeHead(sizeBytes: number): void {
    this.server.invoker.sent(this.#endpoint, sizeBytes)
    if (!this.#hasAnswered) {
      this.#hasAnswered = true
      this.#stream.respond(ANSWER_FIELDS, false)
    }
    HEAD[1] = sizeBytes >>> 24
    HEAD[2] = sizeBytes >>> 16
    HEAD[3] = sizeBytes >>> 8
    HEAD[4] = sizeBytes
  }

  protected finishOk(): void {
    this.finish(OK)
  }

  /** Ends the call with the service's status. False when it was already over. */
  protected finish(status: Status): boolean {
    if (this.#isEnded) return false
    this.#settle(status)
    if (this.#hasAnswered) this.#stream.end(trailersOf(status))
    else if (status.code !== Code.ok) this.#refuse(failureFields(status))
    else {
      this.#stream.respond(ANSWER_FIELDS, false)
      this.#stream.end(trailersOf(status))
    }
    return true
  }

  /** Ends the call for any other reason. */
  protected cut(cause: CancelCause, status: Status): void {
    if (this.finish(status)) this.notify(cause)
  }

  #refuse(fields: ReturnType<typeof failureFields>): void {
    this.#stream.reader = undefined
    this.#stream.respond(fields, true)
  }

  #settle(status: Status): void {
    this.#isEnded = true
    const { server } = this.#context
    server.openCalls--
    if (this.#deadline !== undefined) server.deadlines.remove(this.#deadline)
    if (this.#heldBytes > 0) {
      this.#context.partialBytes -= this.#heldBytes
      this.#heldBytes = 0
    }
    this.reportEnd(status)
  }
}

/** Reused, since streams copy it. The flag stays 0: responses are not compressed. */
const HEAD = new Uint8Array(MESSAGE_HEAD_BYTES)
const NOTHING = new Uint8Array(0)

function decodeOr(method: Method, bytes: Uint8Array, start: number, end: number): unknown {
  try {
    return method.request.decode(bytes, start, end)
  } catch (error) {
    if (error instanceof Error && error.name === 'MalformedMessage') return MALFORMED
    throw error
  }
}
