// Connections to a member behind a reverse proxy that does not carry gRPC. HTTP/2 runs in a tunnel of plain requests,
// so lanes, queries and snapshots work unchanged, with their own handshakes.
//
//   dialer                                                 member
//   GET  /raft/tunnel, X-Quorate-Tunnel: new           --> 200, X-Quorate-Tunnel: ID; the body is LF, then its output
//   POST /raft/tunnel, that ID, X-Quorate-Sequence: 0  --> 204; the body is its input
//
// Posts are short and go one at a time, because proxies buffer and limit request bodies. Their numbers make a repeated
// post harmless. Every request passes the TLS checks of both ends, and the random ID ties a post to its dialer.
// Rejected: an `Upgrade`, which a proxy that was set up for etcd does not forward.

import { randomUUID } from 'node:crypto'
import { type Agent, type ClientRequest, type IncomingMessage, type ServerResponse, get as plainGet } from 'node:http'
import { type RequestOptions, get as secureGet } from 'node:https'
import { type Socket, isIP } from 'node:net'
import { memberAddress } from '../../base/index.js'
import type { Clock, Timer } from '../../env/index.js'
import { type HttpOptions, type HttpResponse, plainAgent, requestMember, secureAgent } from '../http-client.js'
import { ONLY_HTTP1 } from '../http2/index.js'
import { socketLookup } from '../name-lookup.js'
import { peerRequestOptions } from '../tls/peer-tls.js'
import { requestFailure } from './dial-failure.js'
import { PEER_LIMITS } from './limits.js'
import type { PeerNetworkOptions, TunnelServer } from './options.js'
import { type Carrier, Tunnel } from './tunnel.js'

/** Below `/raft`, for proxies that forward only etcd's paths. */
export const TUNNEL_PATH = '/raft/tunnel'
const TUNNEL = 'x-quorate-tunnel'
const SEQUENCE = 'x-quorate-sequence'
const NEW = 'new'
/** Starts the response, because some proxies hold its headers back until the body begins. */
const LEAD = '\n'
const OCTETS = 'application/octet-stream'

const BYPASS = 'let the proxy forward TCP, or advertise a URL that bypasses it'

const tunnelFailure = (cause: string, reason: string): string => `${cause}, and the tunnel through it failed: ${reason}`

/** Explains a tunnel in which nothing arrives. `cause` is the reason for the tunnel. */
export const silentTunnel = (cause = ONLY_HTTP1): string =>
  tunnelFailure(cause, `i/o timeout; if the member runs, turn off response buffering, ${BYPASS}`)

function statusFailure(status: number): string {
  if (status >= 500) return `status ${status}; check that the member runs, and that the proxy reaches it`
  if (status === 413) return `status 413; let the proxy accept request bodies of 1 MiB`
  return `status ${status}; the member needs quorate 0.3.0 or later, and the proxy must forward ${TUNNEL_PATH}; or ${BYPASS}`
}

/** Tells whether a failure came from a server without tunnels: etcd, or a release before 0.3.0. */
export const lacksTunnel = (failure: string): boolean => failure.endsWith(statusFailure(404))

type TunnelOptions = Pick<PeerNetworkOptions, 'clock' | 'sockets' | 'tls' | 'localAddress'>

/** Returns a connection to the member at `url`; it closes with an error that names `cause` and its own failure. */
export function dialTunnel(url: string, options: TunnelOptions, cause = ONLY_HTTP1): Socket {
  const tunnel = new Tunnel()
  new DialedTunnel(url, options, tunnel, cause).open()
  return tunnel.socket
}

/** The dialling end. */
class DialedTunnel implements Carrier {
  readonly #url: string
  readonly #options: TunnelOptions
  readonly #tunnel: Tunnel
  readonly #cause: string
  readonly #agent: Agent
  #download: ClientRequest | undefined
  #id = ''
  #sequence = 0
  /** Bytes for the next posts. */
  #unsent: Buffer[] = []
  #unsentBytes = 0
  /** Size of a full post. It follows the speed of the link, since the member sees nothing of a post before its end. */
  #postBytes: number = PEER_LIMITS.tunnelPieceBytes
  #isPosting = false
  #isCut = false
  #linger: Timer | undefined

  constructor(url: string, options: TunnelOptions, tunnel: Tunnel, cause: string) {
    this.#url = url
    this.#options = options
    this.#tunnel = tunnel
    this.#cause = cause
    const settings = { keepAlive: true }
    this.#agent = memberAddress(url).secure ? secureAgent(settings) : plainAgent(options.sockets, settings)
  }

  open(): void {
    const tunnel = this.#tunnel
    tunnel.once('close', () => this.close())
    try {
      const get = memberAddress(this.#url).secure ? secureGet : plainGet
      this.#download = get({ ...this.#requestOptions(), headers: { [TUNNEL]: NEW } })
    } catch (error) {
      return this.#fail(requestFailure(error as Error))
    }
    this.#download.on('error', (error) => this.#fail(requestFailure(error)))
    this.#download.on('response', (response) => {
      response.on('error', () => this.#fail('unexpected EOF'))
      const { statusCode = 0, headers } = response
      const id = headers[TUNNEL]
      if (statusCode !== 200 || typeof id !== 'string') return this.#fail(statusFailure(statusCode))
      this.#id = id
      let skipBytes = LEAD.length
      response.on('data', (data: Buffer) => {
        tunnel.onData(data.subarray(skipBytes))
        skipBytes = 0
      })
      response.on('end', () => tunnel.push(null))
      tunnel.attach(this)
    })
  }

  send(data: Uint8Array): boolean {
    this.#unsent.push(Buffer.from(data))
    this.#unsentBytes += data.length
    if (!this.#isPosting) void this.#post()
    return this.#unsentBytes < this.#postBytes
  }

  /** After an orderly end, the bytes that were written get some time to leave. */
  close(): void {
    if (!this.#isPosting || !this.#tunnel.writableEnded) this.#cut()
    else this.#linger ??= this.#options.clock.after(PEER_LIMITS.silenceMs, () => this.#cut())
  }

  #cut(): void {
    this.#isCut = true
    this.#linger?.cancel()
    this.#unsent = []
    this.#download?.destroy()
    this.#agent.destroy()
  }

  /** Posts until nothing is unsent. Never rejects. */
  async #post(): Promise<void> {
    this.#isPosting = true
    try {
      while (this.#unsent.length > 0) {
        const body = this.#takeBody()
        const startMs = this.#options.clock.monotonicMs()
        const headers = { [TUNNEL]: this.#id, [SEQUENCE]: this.#sequence++, 'content-type': OCTETS }
        const posted = this.#request({ headers, body })
        if (this.#unsentBytes < this.#postBytes) this.#tunnel.onWritable()
        const { status } = await posted
        if (status !== 204) throw new Error(status === 410 ? 'the member has closed it' : statusFailure(status))
        this.#resize(body.length, this.#options.clock.monotonicMs() - startMs)
      }
    } catch (error) {
      this.#fail(requestFailure(error as Error))
    }
    this.#isPosting = false
    if (this.#tunnel.destroyed) this.#cut()
  }

  #takeBody(): Buffer {
    const all = Buffer.concat(this.#unsent.splice(0))
    const rest = all.subarray(this.#postBytes)
    if (rest.length > 0) this.#unsent.push(rest)
    this.#unsentBytes = rest.length
    return all.subarray(0, this.#postBytes)
  }

  #resize(postedBytes: number, tookMs: number): void {
    const { tunnelPieceBytes, tunnelPostBytes, tunnelPostMs } = PEER_LIMITS
    if (tookMs > 2 * tunnelPostMs) this.#postBytes = Math.max(tunnelPieceBytes, this.#postBytes / 2)
    else if (tookMs < tunnelPostMs && postedBytes === this.#postBytes)
      this.#postBytes = Math.min(tunnelPostBytes / 2, 2 * this.#postBytes)
  }

  /** Sends one post. The users of the connection have shorter timeouts of their own. */
  async #request(post: Pick<HttpOptions, 'headers' | 'body'>): Promise<HttpResponse> {
    const options = { ...this.#requestOptions(), ...post, method: 'POST', clock: this.#options.clock }
    const attempt = () => requestMember(this.#url, PEER_LIMITS.tunnelIdleMs, options)
    // The proxy may have closed the kept connection just then. `retriesStale` would also repeat a post that was cut.
    return attempt().catch((error: Error) => (this.#isCut ? Promise.reject(error) : attempt()))
  }

  /** @throws Error when the TLS files cannot be used */
  #requestOptions(): RequestOptions {
    const { tls, localAddress } = this.#options
    const { secure, name, socket } = memberAddress(this.#url)
    return {
      host: name,
      ...socket,
      path: TUNNEL_PATH,
      lookup: socketLookup(isIP(localAddress ?? '')),
      ...(localAddress !== undefined && { localAddress }),
      ...(secure && peerRequestOptions(tls!)),
      agent: this.#agent,
    }
  }

  #fail(reason: string): void {
    this.#tunnel.destroy(new Error(tunnelFailure(this.#cause, reason)))
  }
}

interface AcceptedTunnel {
  readonly tunnel: Tunnel
  /** Number of the next post. */
  sequence: number
  /** Set by bytes in either direction. */
  wasUsed: boolean
}

/** The accepting ends of one peer port. They end with their connections at `server`. */
export class AcceptedTunnels {
  readonly #clock: Pick<Clock, 'every'>
  readonly #server: TunnelServer
  readonly #open = new Map<string, AcceptedTunnel>()

  constructor(clock: Pick<Clock, 'every'>, server: TunnelServer) {
    this.#clock = clock
    this.#server = server
  }

  /** Handles one request. False for those of no tunnel. */
  respond(request: IncomingMessage, response: ServerResponse): boolean {
    const id = request.headers[TUNNEL]
    if (request.url !== TUNNEL_PATH || typeof id !== 'string') return false
    if (request.method === 'POST') this.#receive(id, request, response)
    else if (request.method !== 'GET' || id !== NEW) refuse(response, 400)
    else if (this.#open.size >= PEER_LIMITS.httpTunnels) refuse(response, 503)
    else this.#accept(response)
    return true
  }

  #accept(response: ServerResponse): void {
    const [id, tunnel] = [randomUUID(), new Tunnel()]
    const accepted: AcceptedTunnel = { tunnel, sequence: 0, wasUsed: false }
    this.#open.set(id, accepted)
    // A proxy may keep its connection to us when the dialer is gone.
    const idleCheck = this.#clock.every(PEER_LIMITS.tunnelIdleMs, () => {
      if (!accepted.wasUsed) tunnel.destroy()
      accepted.wasUsed = false
    })
    tunnel.once('close', () => {
      idleCheck.cancel()
      this.#open.delete(id)
    })
    response.on('error', () => undefined) // 'close' follows
    response.on('close', () => tunnel.destroy())
    response.on('drain', () => tunnel.onWritable())
    // nginx buffers responses unless they say otherwise.
    const unbuffered = { 'cache-control': 'no-store, no-transform', 'x-accel-buffering': 'no' }
    response.writeHead(200, { [TUNNEL]: id, 'content-type': OCTETS, ...unbuffered }).write(LEAD)
    tunnel.attach({
      send: (data) => {
        accepted.wasUsed = true
        return response.write(Buffer.from(data))
      },
      close: () => void (tunnel.writableEnded ? response.end() : response.destroy()),
    })
    this.#server.accept(tunnel.socket)
  }

  /** A post takes effect as a whole, or not at all. */
  #receive(id: string, request: IncomingMessage, response: ServerResponse): void {
    const accepted = this.#open.get(id)
    if (accepted === undefined) return refuse(response, 410)
    const sequence = request.headers[SEQUENCE]
    const parts: Buffer[] = []
    let sizeBytes = 0
    request.on('data', (part: Buffer) => {
      sizeBytes += part.length
      if (sizeBytes <= PEER_LIMITS.tunnelPostBytes) parts.push(part)
      else if (!response.headersSent) refuse(response, 413)
    })
    request.on('end', () => {
      if (response.headersSent) return
      if (sequence === String(accepted.sequence)) {
        accepted.sequence++
        accepted.wasUsed = true
        accepted.tunnel.onData(Buffer.concat(parts))
      } else if (accepted.sequence === 0 || sequence !== String(accepted.sequence - 1)) return refuse(response, 400)
      response.writeHead(204).end()
    })
  }
}

/** Closes the connection, since the rest of an upload is not read. */
const refuse = (response: ServerResponse, status: number): void =>
  void response.writeHead(status, { connection: 'close' }).end()
