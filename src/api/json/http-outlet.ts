// Writes responses over HTTP as fast as the client reads them.

import type { ServerResponse } from 'node:http'
import { type Clock, Code, type Status } from '../../env/index.js'
import { toHttpStatus } from './failures.js'
import { GATEWAY_LIMITS } from './limits.js'
import type { Outlet } from './outlet.js'

const JSON_TYPE = { 'Content-Type': 'application/json' } as const
/** etcd's gateway forwards this header of gRPC. */
const MESSAGE_FIELDS = { ...JSON_TYPE, 'Grpc-Metadata-Content-Type': 'application/grpc' } as const

export class HttpOutlet implements Outlet {
  readonly #response: ServerResponse
  readonly #clock: Clock
  readonly #onDrain: () => void
  /** Pieces not passed to the response yet. */
  #pieces: Iterator<Uint8Array> | undefined
  #isEnding = false
  /** Set between the parts of one large message. */
  #isMidMessage = false

  /** `onDrain` is called when another message may follow, after `part` or `message` returned false. */
  constructor(response: ServerResponse, clock: Clock, onDrain: () => void) {
    this.#response = response
    this.#clock = clock
    this.#onDrain = onDrain
  }

  get queuedBytes(): number {
    return this.#response.writableLength
  }

  part(json: string): boolean {
    this.#isMidMessage = true
    return this.#send(json)
  }

  respond(json: string): void {
    if (this.#response.destroyed) return
    if (!this.#isMidMessage) return this.#sendWhole(200, MESSAGE_FIELDS, json)
    this.#isMidMessage = false
    this.#isEnding = true
    this.#send(json)
  }

  message(json: string): boolean {
    this.#isMidMessage = false
    return this.#send(`${json}\n`)
  }

  fail(status: Status, json: string): void {
    const response = this.#response
    if (response.destroyed || response.writableEnded) return
    if (this.#isMidMessage) {
      response.destroy()
      return
    }
    if (response.headersSent) {
      this.#isEnding = true
      this.#send(`${json}\n`)
      return
    }
    const challenge = status.code === Code.unauthenticated && { 'WWW-Authenticate': fieldText(status.message) }
    this.#sendWhole(toHttpStatus(status), { ...JSON_TYPE, ...challenge }, json)
  }

  end(): void {
    const response = this.#response
    if (response.destroyed) return
    if (!response.headersSent) response.writeHead(200, MESSAGE_FIELDS)
    response.end()
  }

  #send(text: string): boolean {
    const response = this.#response
    if (response.destroyed) return true
    if (!response.headersSent) response.writeHead(200, MESSAGE_FIELDS)
    return this.#write(Buffer.from(text))
  }

  #sendWhole(httpStatus: number, fields: Readonly<Record<string, string>>, json: string): void {
    const body = Buffer.from(json)
    this.#response.writeHead(httpStatus, { ...fields, 'Content-Length': body.length })
    this.#isEnding = true
    this.#write(body)
  }

  /** Writes `bytes` in pieces. Returns false if the client must read some first. */
  #write(bytes: Uint8Array): boolean {
    this.#pieces = splitIntoPieces(bytes)
    return this.#writePending()
  }

  #writePending(): boolean {
    const response = this.#response
    for (let next = this.#pieces?.next(); next !== undefined && next.done !== true; next = this.#pieces?.next()) {
      if (!response.write(next.value)) return this.#awaitDrain()
    }
    this.#pieces = undefined
    if (this.#isEnding) response.end()
    return true
  }

  #awaitDrain(): false {
    const response = this.#response
    const timer = this.#clock.after(GATEWAY_LIMITS.stalledWriteMs, () => response.destroy())
    const stop = (): void => timer.cancel()
    response.once('close', stop)
    response.once('drain', () => {
      stop()
      response.removeListener('close', stop)
      // A client that reads as fast as we write would block everything else, so yield after each drain.
      this.#clock.soon(() => {
        if (!response.destroyed && this.#writePending() && !this.#isEnding) this.#onDrain()
      })
    })
    return false
  }
}

function* splitIntoPieces(bytes: Uint8Array): Generator<Uint8Array, void, void> {
  for (let start = 0; start < bytes.length; start += GATEWAY_LIMITS.pieceBytes) {
    yield bytes.subarray(start, start + GATEWAY_LIMITS.pieceBytes)
  }
}

/** Replaces characters that are not allowed in a header field. */
const fieldText = (text: string): string => text.replace(/[^\t\x20-\x7e]/g, ' ')
