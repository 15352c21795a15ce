// One request and its response on a connection.

import type { LentBytes } from '../../base/index.js'
import { closeSource, type MessageSource, type Status, sizeOfParts } from '../../env/index.js'
import type { PreparedField } from '../hpack/index.js'
import { HTTP2_LIMITS } from './limits.js'
import type { Http2Error } from './protocol.js'
import type { SendQueue } from './send-queue.js'

/** Receives the client's side of a stream, until the server ends or resets the stream. */
export interface StreamReader {
  /** Receives a piece of the body: `bytes[start, end)`, frozen, not empty. */
  onData(bytes: Buffer, start: number, end: number): void
  /** Called when the client has ended its side. */
  onEnd(): void
  /**
   * Called when the client, or with `lost` the connection, ended the stream. Nothing can be sent, and no further call
   * follows.
   */
  onReset(lost: boolean): void
  /** Called when queued bytes of `write` were sent. */
  onTaken(sizeBytes: number): void
  /** Called when a source has failed: the reader has to drop the stream's sources or to reset it. */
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
  /** Writer of sources; undefined where none are sent. */
  readonly sources?: SourceWriter
  endStream(stream: Http2Stream, trailers: readonly PreparedField[] | undefined): void
  resetStream(stream: Http2Stream, code: Http2Error): void
  giveCredit(stream: Http2Stream): void
  /** Called by `widen`. */
  onWidened?(stream: Http2Stream, sizeBytes: number): void
}

/** Bytes in one piece or in several, which are framed alike. */
export type Body = LentBytes | readonly Uint8Array[]

export const sizeOfBody = (body: Body): number => (body instanceof Uint8Array ? body.length : sizeOfParts(body))

export interface SourceWriter {
  writeSource(stream: Http2Stream, prefix: Uint8Array, source: MessageSource): void
  dropSources(stream: Http2Stream): void
}

export class Http2Stream {
  readonly id: number
  readonly owner: StreamOwner
  reader: StreamReader | undefined = undefined
  /** Set when the call waited for room on the connection, or would have: its bytes make no other stream be refused. */
  isAdmitted = false
  /** Set before the first response of a stream that lasts until its client leaves (output-total.ts). */
  isWatch = false

  // The fields below are used by the connection.
  /** Arrival of the request; a whole number, which needs no allocation. */
  openedMs = 0
  /** May be negative (RFC 9113, 6.9.2). */
  sendWindow: number
  /** The same. */
  receiveWindow: number = HTTP2_LIMITS.streamWindowBytes
  /** Received bytes for which the client has not got its credit back; negative while a raised window lasts. */
  owedBytes = 0
  /** Set while credit is held back because the reader has enough. */
  isHeld = false
  /** Bytes still missing according to the content-length field; -1 without one. */
  promisedBytes: number
  queue: SendQueue | undefined = undefined
  /** Set while the stream is in the queue of those that may send. */
  isReady = false
  /** Trailers to send after the queue; undefined for none. */
  trailers: readonly PreparedField[] | undefined = undefined
  /** `end` was called: no bytes are added to the queue any more. */
  isEnding = false
  /** Our last frame was written. */
  isEnded = false
  isEndedByPeer: boolean
  isClosed = false
  /** Link of the connection's stream table. */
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

  /** Sends body bytes, in order: `prefix` (borrowed, may be empty), then `bytes` (frozen until they are released). */
  write(prefix: Uint8Array, bytes: Body): void {
    if (!this.isClosed && !this.isEnding) this.owner.writeBody(this, prefix, bytes)
  }

  /** Like `write`, with bytes that are pulled as the client reads them. Owns `source`. */
  writeSource(prefix: Uint8Array, source: MessageSource): void {
    if (this.isClosed || this.isEnding) closeSource(source)
    else this.owner.sources!.writeSource(this, prefix, source)
  }

  /** Drops the first source and everything behind it. False when a part of it was sent: only a reset may follow. */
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

  /** Widens the window to at least `sizeBytes` with the next credit, for a reader that has the memory. */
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
