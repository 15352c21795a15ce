// One request and its response on a connection.

import type { PooledBytes, LentBytes } from '../../base/index.ts'
import { closeSource, type MessageSource, type Status, sizeOfParts } from '../../env/index.ts'
import type { PreparedField } from '../hpack/index.ts'
import { HTTP2_LIMITS } from './limits.ts'
import type { Http2Error } from './protocol.ts'
import type { SendQueue } from './send-queue.ts'

/** Receives the client's side of a stream, until the server ends or resets the stream. */
export interface StreamReader {
  /** Receives a non-empty piece of the body, `bytes[start, end)`. */
  readonly onData: (bytes: LentBytes, start: number, end: number) => void
  /** Called when the client has ended its side. */
  onEnd(): void
  /**
   * Called when the stream is aborted: by the client, or by the connection if `lost` is true. Nothing can be sent any
   * more, and no further callback follows.
   */
  onReset(lost: boolean): void
  /** Called when queued bytes of `write` were sent. */
  onTaken(sizeBytes: number): void
  /** Called when a lazily produced message has failed. The reader must call the stream's `dropSources` or `reset`. */
  onSourceFailed?(status: Status): void
}

/** The connection, as seen by its streams. */
export interface StreamOwner {
  /** Address and port of the client, for logs. */
  readonly peer: string
  /** Common name of the client's verified certificate; undefined without one. */
  readonly commonName: string | undefined
  writeHeaders(stream: Http2Stream, fields: readonly PreparedField[], end: boolean): void
  writeBody(stream: Http2Stream, prefix: Uint8Array, bytes: Body): void
  /** Absent on the client's side, which lends nothing. */
  readonly tryWriteLent?: (
    stream: Http2Stream,
    prefix: Uint8Array,
    bytes: LentBytes,
    start: number,
    end: number,
  ) => boolean
  /** Sends lazily produced messages. Undefined on the client's side, which has none. */
  readonly sources?: SourceWriter
  endStream(stream: Http2Stream, trailers: readonly PreparedField[] | undefined): void
  resetStream(stream: Http2Stream, code: Http2Error): void
  giveCredit(stream: Http2Stream): void
  /** Called when `Http2Stream.widen` has widened a stream's window for a request of `sizeBytes`. */
  onWidened?(stream: Http2Stream, sizeBytes: number): void
}

/** Body bytes: one buffer, or several that are sent as if they were concatenated. */
export type Body = PooledBytes | readonly Uint8Array[]

export const sizeOfBody = (body: Body): number => (body instanceof Uint8Array ? body.length : sizeOfParts(body))

export interface SourceWriter {
  writeSource(stream: Http2Stream, prefix: Uint8Array, source: MessageSource): void
  dropSources(stream: Http2Stream): void
}

export class Http2Stream {
  readonly id: number
  readonly owner: StreamOwner
  reader: StreamReader | undefined = undefined
  /**
   * Set for a unary call whose response may be large. Such a call does not start while the connection has too much
   * unsent output, so its bytes need not count towards refusing new streams.
   */
  isAdmitted = false
  /**
   * Set, before the first response, for watches and other open-ended streams. response-memory-budget.ts counts them
   * separately.
   */
  isWatch = false

  // The fields below are used by the connection.
  /** Monotonic time at which the request arrived, rounded down so that V8 needs no allocation to store it. */
  openedMs = 0
  /** Bytes that we may still send. A change of SETTINGS can make it negative (RFC 9113, 6.9.2). */
  sendWindow: number
  /** Bytes that the peer may still send. Like `sendWindow`, it can be negative. */
  receiveWindow: number = HTTP2_LIMITS.streamWindowBytes
  /** Credit that the next WINDOW_UPDATE will grant. It can be negative while the initial window is raised. */
  owedBytes = 0
  /** Set between `hold` and `release`, while the stream gets no WINDOW_UPDATE. */
  isHeld = false
  /** Bytes still missing according to the content-length field; -1 without one. */
  promisedBytes: number
  queue: SendQueue | undefined = undefined
  /** Set while the stream is in one of the queues of `SendOrder`. */
  isReady = false
  /** Trailers to send after the queue; undefined for none. */
  trailers: readonly PreparedField[] | undefined = undefined
  /** `end` was called: no bytes are added to the queue any more. */
  isEnding = false
  /** Our last frame was written. */
  isEnded = false
  isEndedByPeer: boolean
  isClosed = false
  /** Next stream in the same hash slot of the connection's `StreamTable`. */
  nextInSlot: Http2Stream | undefined = undefined

  constructor(id: number, owner: StreamOwner, sendWindow: number, promisedBytes: number, isEndedByPeer: boolean) {
    this.id = id
    this.owner = owner
    this.sendWindow = sendWindow
    this.promisedBytes = promisedBytes
    this.isEndedByPeer = isEndedByPeer
  }

  /** Bytes that wait to be sent, those that sources have yet to produce included. */
  get queuedBytes(): number {
    return this.queue === undefined ? 0 : this.queue.sizeBytes
  }

  /** Tells whether a source still has bytes to send. */
  get hasSources(): boolean {
    return this.queue !== undefined && this.queue.sourceCount > 0
  }

  /**
   * Sends the response's header fields; with `end` they are the whole response. Called once, before anything else is
   * sent.
   */
  respond(fields: readonly PreparedField[], end: boolean): void {
    if (!this.isClosed && !this.isEnding) this.owner.writeHeaders(this, fields, end)
  }

  /**
   * Sends `prefix`, which is copied and may be empty, and then `bytes`, which must not change until they are released.
   */
  write(prefix: Uint8Array, bytes: Body): void {
    if (!this.isClosed && !this.isEnding) this.owner.writeBody(this, prefix, bytes)
  }

  /** Like `write`, if `bytes[start, end)` can be copied to the output at once. Otherwise returns false. */
  tryWriteLent(prefix: Uint8Array, bytes: LentBytes, start: number, end: number): boolean {
    return !this.isClosed && !this.isEnding && this.owner.tryWriteLent?.(this, prefix, bytes, start, end) === true
  }

  /** Like `write`, with bytes that are pulled as the client reads them. Owns `source`. */
  writeSource(prefix: Uint8Array, source: MessageSource): void {
    if (this.isClosed || this.isEnding) closeSource(source)
    else this.owner.sources!.writeSource(this, prefix, source)
  }

  /**
   * Drops the first queued source and all after it. Returns false if it was partly sent: the stream must then be reset.
   */
  dropSources(): boolean {
    const isClean = this.queue?.isWithinSource !== true
    this.owner.sources?.dropSources(this)
    return isClean
  }

  /** Ends the body. Idempotent. */
  end(trailers?: readonly PreparedField[]): void {
    if (!this.isClosed && !this.isEnding) this.owner.endStream(this, trailers)
  }

  /** Resets the stream at once; queued bytes are dropped. Idempotent. */
  reset(code: Http2Error): void {
    if (!this.isClosed) this.owner.resetStream(this, code)
  }

  /** Stops returning credit, so that the client can send only what its window still allows, until `release`. */
  hold(): void {
    this.isHeld = true
  }

  /** Makes the next WINDOW_UPDATE grow the window to at least `sizeBytes`. The reader must account for that memory. */
  widen(sizeBytes: number): void {
    this.owedBytes = Math.max(this.owedBytes, sizeBytes - this.receiveWindow)
    this.owner.onWidened?.(this, sizeBytes)
  }

  release(): void {
    if (!this.isHeld) return
    this.isHeld = false
    if (!this.isClosed) this.owner.giveCredit(this)
  }
}
