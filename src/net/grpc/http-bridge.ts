// Passes HTTP/2 requests other than gRPC to handlers for HTTP/1: each becomes an HTTP/1.1 request to a Node.js server
// over a connection in memory. That costs more than a direct implementation, but keeps every guarantee that Node.js
// gives to handlers; such requests are rare.

import { type IncomingMessage, type Server, request as httpRequest } from 'node:http'
import { Duplex } from 'node:stream'
import { EMPTY_BYTES, errorCode, keepLent, type LentBytes } from '../../base/index.ts'
import type { Edge } from '../../env/index.ts'
import { PreparedField } from '../hpack/index.ts'
import { createAnyMethodServer } from '../any-method.ts'
import type { RequestListener } from '../grpc-server.ts'
import { guardEvents, guardRequests, guardSocket } from '../guards.ts'
import { Http2Error } from '../http2/protocol.ts'
import type { Http2Stream, Http2Request, StreamReader } from '../http2/index.ts'

/** Maximum of response bytes queued at a stream before its handler has to wait. */
const QUEUED_BYTES_MAX = 256 * 1024
/** Maximum of request bytes that wait for the handler before the client has to wait. */
const BODY_BYTES_MAX = 256 * 1024
const HEADER_BYTES_MAX = 64 * 1024
/**
 * Time for which a complete response waits for the rest of its request: a reset after it makes some clients discard the
 * response.
 */
const LINGER_MS = 1000
/** Fields that belong to an HTTP/1 connection (RFC 9113, 8.2.2). */
const CONNECTION_FIELDS = new Set(['connection', 'keep-alive', 'proxy-connection', 'transfer-encoding', 'upgrade'])
/** Fields of a request that would change the framing of its HTTP/1.1 form. Go's server hides `trailer` too. */
const FRAMING_FIELDS = new Set(['te', 'host', 'trailer'])
/** Codes with which Node's client refuses a path or field that HTTP/1.1 cannot express. */
const INEXPRESSIBLE = new Set(['ERR_INVALID_HTTP_TOKEN', 'ERR_INVALID_CHAR', 'ERR_UNESCAPED_CHARACTERS'])

export class HttpBridge {
  readonly #listener: RequestListener
  readonly #edge: Edge
  /**
   * The real HTTP method of each bridged request, passed outside the connection. Node's client would convert it to
   * upper case, refuse some methods, and treat the response to CONNECT as the start of a tunnel.
   */
  readonly #methods = new WeakMap<Duplex, string>()
  /** The HTTP/1.1 server that runs the handlers; created with the first request. */
  #server: Server | undefined

  constructor(listener: RequestListener, edge: Edge) {
    this.#listener = guardRequests(edge, (request, response) => {
      request.method = this.#methods.get(request.socket)
      listener(request, response)
    })
    this.#edge = edge
  }

  serve(stream: Http2Stream, request: Http2Request): void {
    const [near, far] = pair(stream.owner)
    this.#server ??= createAnyMethodServer({ maxHeaderSize: 2 * HEADER_BYTES_MAX, requestTimeout: 0 }, this.#listener)
    this.#methods.set(far, request.method)
    guardSocket(this.#edge, far)
    try {
      this.#server.emit('connection', far)
      stream.reader = new BridgedRequest(stream, request, near, this.#edge)
    } catch (error) {
      const isMalformed = INEXPRESSIBLE.has(errorCode(error) ?? '')
      if (!isMalformed) this.#edge.contain(error, stream.owner.peer)
      near.destroy()
      stream.reset(isMalformed ? Http2Error.protocolError : Http2Error.internalError)
    }
  }

  close(): Promise<void> {
    this.#server?.closeAllConnections()
    return Promise.resolve()
  }
}

class BridgedRequest implements StreamReader {
  readonly #stream: Http2Stream
  readonly #request: ReturnType<typeof httpRequest>
  readonly #edge: Edge
  readonly #isHead: boolean
  #response: IncomingMessage | undefined
  #isOver = false
  /** Timer that runs while a complete response waits for the end of its request; see `LINGER_MS`. */
  #linger: NodeJS.Timeout | undefined

  constructor(stream: Http2Stream, { method, path, authority, fields }: Http2Request, near: Duplex, edge: Edge) {
    this.#stream = stream
    this.#edge = edge
    this.#isHead = method === 'HEAD'
    const headers: [string, string][] = [['host', authority]]
    for (const { name, value } of fields) {
      if (name.startsWith(':') || FRAMING_FIELDS.has(name)) continue
      headers.push([name, value])
    }
    if (!stream.isEndedByPeer && !fields.some(({ name }) => name === 'content-length')) {
      headers.push(['transfer-encoding', 'chunked'])
    }
    headers.push(['connection', 'close'])
    this.#request = httpRequest({
      method: this.#isHead ? 'HEAD' : 'POST',
      path: requestTarget(path),
      headers: headers.flat(),
      createConnection: () => near,
      maxHeaderSize: 2 * HEADER_BYTES_MAX,
    })
    guardEvents(this.#request, this.#onException)
    this.#request.on('response', (response) => this.#onResponse(response))
    this.#request.on('error', () => this.#fail())
    this.#request.on('drain', () => this.#stream.release())
    this.#request.flushHeaders()
  }

  onData(bytes: LentBytes, start: number, end: number): void {
    if (this.#isOver) return
    this.#request.write(keepLent(bytes, start, end))
    if (this.#request.writableLength > BODY_BYTES_MAX) this.#stream.hold()
  }

  onEnd(): void {
    if (this.#linger === undefined) this.#request.end()
    else {
      clearTimeout(this.#linger)
      this.#stream.end()
    }
  }

  onReset(): void {
    clearTimeout(this.#linger)
    this.#isOver = true
    this.#request.destroy()
  }

  onTaken(): void {
    if (this.#stream.queuedBytes < QUEUED_BYTES_MAX / 2) this.#response?.resume()
  }

  #onResponse(response: IncomingMessage): void {
    this.#response = response
    guardEvents(response, this.#onException)
    const fields = [new PreparedField(':status', String(response.statusCode ?? 500))]
    for (let i = 0; i + 1 < response.rawHeaders.length; i += 2) {
      const name = response.rawHeaders[i]!.toLowerCase()
      if (!CONNECTION_FIELDS.has(name)) fields.push(new PreparedField(name, response.rawHeaders[i + 1]!.trim()))
    }
    this.#stream.respond(fields, this.#isHead)
    if (this.#isHead) {
      this.#isOver = true
      response.resume()
      return
    }
    response.on('data', (chunk: Buffer) => {
      this.#stream.write(EMPTY_BYTES, chunk)
      if (this.#stream.queuedBytes > QUEUED_BYTES_MAX) response.pause()
    })
    response.on('end', () => {
      this.#isOver = true
      if (this.#stream.isEndedByPeer) this.#stream.end()
      else this.#linger = setTimeout(() => this.#stream.end(), LINGER_MS).unref()
    })
    response.on('error', () => this.#fail())
    response.on('aborted', () => this.#fail())
  }

  readonly #onException = (error: unknown): void => {
    this.#edge.contain(error, this.#stream.owner.peer)
    this.#stream.reset(Http2Error.internalError)
    this.onReset()
  }

  #fail(): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#stream.reset(Http2Error.internalError)
  }
}

/**
 * Escapes spaces, which would end the target in HTTP/1.1. HTTP/2 allows them, and Go's client sends them in queries.
 */
const requestTarget = (path: string): string => path.replaceAll(' ', '%20')

/** Creates the two ends of a connection in memory. */
function pair({ peer, commonName }: Http2Stream['owner']): [near: Duplex, far: Duplex] {
  const near: End = new End()
  const far: End = new End()
  near.other = far
  far.other = near
  const colon = peer.lastIndexOf(':')
  // Properties that HTTP/1 handlers read from a socket to identify the client.
  Object.assign(far, {
    encrypted: true,
    remoteAddress: colon === -1 ? undefined : peer.slice(0, colon).replace(/^\[|\]$/g, ''),
    remotePort: colon === -1 ? undefined : Number(peer.slice(colon + 1)),
    commonName,
  })
  return [near, far]
}

class End extends Duplex {
  other: End | undefined
  #written: (() => void) | undefined

  override _read(): void {
    const written = this.#written
    this.#written = undefined
    written?.()
  }

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    const { other } = this
    if (other === undefined || other.destroyed || other.push(chunk)) done()
    else other.#written = done
  }

  override _final(done: () => void): void {
    this.other?.push(null)
    done()
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#written?.()
    this.#written = undefined
    const { other } = this
    if (other !== undefined && !other.destroyed) process.nextTick(() => other.destroy())
    done(error)
  }

  // Methods that Node's HTTP server calls on sockets.
  setTimeout(): this {
    return this
  }
  setNoDelay(): this {
    return this
  }
  setKeepAlive(): this {
    return this
  }
  ref(): this {
    return this
  }
  unref(): this {
    return this
  }
}
