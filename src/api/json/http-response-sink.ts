// Writes responses over HTTP as fast as the client reads them.

import type { ServerResponse } from 'node:http'
import { splitBytes } from '../../base/index.ts'
import { type Clock, Code, type Status } from '../../env/index.ts'
import { type ChunkBufferBudget, HttpChunkFramer } from './chunks.ts'
import { toHttpStatus } from './failures.ts'
import { GATEWAY_LIMITS } from './limits.ts'
import type { JsonResponseSink } from './json-response-sink.ts'

const JSON_TYPE = { 'Content-Type': 'application/json' } as const
/** Headers of a successful response. etcd's gateway also passes on gRPC's content type, so we do too. */
const MESSAGE_FIELDS = { ...JSON_TYPE, 'Grpc-Metadata-Content-Type': 'application/grpc' } as const

/** A message below this size is joined with its chunk framing, so that it takes one write instead of three. */
const SMALL_MAX = 16 * 1024

export class HttpResponseSink implements JsonResponseSink {
  readonly #response: ServerResponse
  readonly #clock: Clock
  readonly #onDrain: () => void
  /** Pieces not passed to the response yet. */
  readonly #pieces: Uint8Array[] = []
  readonly #chunks: HttpChunkFramer
  /** Set once this sink writes the chunk framing itself: Node.js would make a chunk of each piece. */
  #isFraming = false
  #isAwaitingDrain = false
  #isEnding = false
  /** Set between the parts of one large message. */
  #isMidMessage = false

  /** `onDrain` is called when another message may follow, after `part` or `message` returned false. */
  constructor(response: ServerResponse, clock: Clock, budget: ChunkBufferBudget, onDrain: () => void) {
    this.#response = response
    this.#clock = clock
    this.#onDrain = onDrain
    this.#chunks = new HttpChunkFramer(budget)
    response.once('close', () => this.#chunks.close())
  }

  get queuedBytes(): number {
    return this.#response.writableLength
  }

  /** Reports whether the response is closed. The HTTP server may end it mid-call, if the request body is malformed. */
  #isOver(): boolean {
    return this.#response.destroyed || this.#response.writableEnded
  }

  part(json: string, isOfStream: boolean): boolean {
    this.#isMidMessage = true
    return isOfStream ? this.#sendOfStream(json, false) : this.#send(json)
  }

  respond(json: string): void {
    if (this.#isOver()) return
    if (!this.#isMidMessage) return this.#sendWhole(200, MESSAGE_FIELDS, json)
    this.#isMidMessage = false
    this.#isEnding = true
    this.#send(json)
  }

  message(json: string): boolean {
    this.#isMidMessage = false
    return this.#sendOfStream(`${json}\n`, true)
  }

  fail(status: Status, json: string): void {
    const response = this.#response
    if (this.#isOver() || this.#isEnding) return
    if (this.#isMidMessage) {
      response.destroy()
      return
    }
    if (response.headersSent) {
      this.#isEnding = true
      this.#sendOfStream(`${json}\n`, true)
      return
    }
    const challenge = status.code === Code.unauthenticated && { 'WWW-Authenticate': fieldText(status.message) }
    this.#sendWhole(toHttpStatus(status), { ...JSON_TYPE, ...challenge }, json)
  }

  end(): void {
    const response = this.#response
    if (this.#isOver()) return
    if (!response.headersSent) response.writeHead(200, MESSAGE_FIELDS)
    this.#isEnding = true
    this.#write([])
  }

  #sendOfStream(text: string, isLast: boolean): boolean {
    const response = this.#response
    if (this.#isOver()) return true
    if (!response.headersSent) response.writeHead(200, MESSAGE_FIELDS)
    // HTTP/1.0 and HTTP/2 have no chunks.
    if (!this.#isFraming && response.chunkedEncoding !== true) return this.#send(text)
    this.#isFraming = true
    response.chunkedEncoding = false
    const framed = this.#chunks.add(Buffer.from(text), isLast)
    return this.#write(framed.length === 3 && framed[1]!.length < SMALL_MAX ? [Buffer.concat(framed)] : framed)
  }

  #send(text: string): boolean {
    const response = this.#response
    if (this.#isOver()) return true
    if (!response.headersSent) response.writeHead(200, MESSAGE_FIELDS)
    return this.#write([Buffer.from(text)])
  }

  #sendWhole(httpStatus: number, fields: Readonly<Record<string, string>>, json: string): void {
    const body = Buffer.from(json)
    this.#response.writeHead(httpStatus, { ...fields, 'Content-Length': body.length })
    this.#isEnding = true
    this.#write([body])
  }

  /** Writes `parts` in pieces, after those that wait. Returns false if the client must read some first. */
  #write(parts: readonly Uint8Array[]): boolean {
    for (const part of parts) for (const piece of splitBytes(part, GATEWAY_LIMITS.pieceBytes)) this.#pieces.push(piece)
    return !this.#isAwaitingDrain && this.#writePending()
  }

  #writePending(): boolean {
    const response = this.#response
    for (let piece = this.#pieces.shift(); piece !== undefined; piece = this.#pieces.shift()) {
      if (!response.write(piece)) return this.#awaitDrain()
    }
    this.#chunks.onWritten()
    if (!this.#isEnding) return true
    // Hand the framing back to Node.js, so that `end` writes the terminating empty chunk.
    if (this.#isFraming) response.chunkedEncoding = true
    response.end()
    return true
  }

  #awaitDrain(): false {
    const response = this.#response
    this.#isAwaitingDrain = true
    const timer = this.#clock.after(GATEWAY_LIMITS.stalledWriteMs, () => response.destroy())
    const stop = (): void => timer.cancel()
    response.once('close', stop)
    response.once('drain', () => {
      stop()
      response.removeListener('close', stop)
      // A client that reads as fast as we write would block everything else, so yield after each drain.
      this.#clock.soon(() => {
        this.#isAwaitingDrain = false
        if (!response.destroyed && this.#writePending() && !this.#isEnding) this.#onDrain()
      })
    })
    return false
  }
}

/** Replaces characters that are not allowed in a header field. */
const fieldText = (text: string): string => text.replace(/[^\t\x20-\x7e]/g, ' ')
