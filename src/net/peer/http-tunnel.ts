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
import { memberAddress } from '../../base/index.ts'
import type { Clock, Timer } from '../../env/index.ts'
import { type HttpOptions, type HttpResponse, plainAgent, requestMember, secureAgent } from '../http-client.ts'
import { ONLY_HTTP1 } from '../http2/index.ts'
import { socketLookup } from '../name-lookup.ts'
import { peerRequestOptions } from '../tls/peer-tls.ts'
import { commonNameOf } from '../tls/tls-settings.ts'
import { type DialCause, TunnelFailed, requestFailure } from '../grpc/dial-failure.ts'
import { PEER_LIMITS } from './limits.ts'
import type { PeerNetworkOptions, TunnelServer } from './options.ts'
import { type TunnelTransport, Tunnel } from './tunnel.ts'

/** Path of the tunnel's requests. It is under `/raft`, because some proxies forward only etcd's paths. */
export const TUNNEL_PATH = '/raft/tunnel'
const TUNNEL = 'x-quorate-tunnel'
const SEQUENCE = 'x-quorate-sequence'
const NEW = 'new'
/** Filler that is sent at once as the first byte of the body, because some proxies hold the headers back until then. */
const LEAD = '\n'
const OCTETS = 'application/octet-stream'

const BYPASS = 'let the proxy forward TCP, or advertise a URL that bypasses it'

const tunnelFailure = (cause: string, reason: string): string => `${cause}, and the tunnel through it failed: ${reason}`

/** Returns the error text for a tunnel that timed out. `cause` says why the tunnel was used. */
export const tunnelTimeoutText = (cause = ONLY_HTTP1): string =>
  tunnelFailure(cause, `i/o timeout; if the member runs, turn off response buffering, ${BYPASS}`)

function statusFailure(status: number): string {
  if (status >= 500) return `status ${status}; check that the member runs, and that the proxy reaches it`
  if (status === 413) return `status 413; let the proxy accept request bodies of 1 MiB`
  return `status ${status}; the member must run quorate, and the proxy must forward ${TUNNEL_PATH}; or ${BYPASS}`
}

type TunnelOptions = Pick<PeerNetworkOptions, 'clock' | 'sockets' | 'tls' | 'localAddress'>

/** Opens a tunnel to the member at `url`. `cause` says why a tunnel is needed, and is included in its errors. */
export function dialTunnel(url: string, options: TunnelOptions, cause = ONLY_HTTP1): Socket {
  const tunnel = new Tunnel()
  new DialedTunnel(url, options, tunnel, cause).open()
  return tunnel.socket
}

/** The client's end of a tunnel: receives through one endless GET, and sends through POSTs. */
class DialedTunnel implements TunnelTransport {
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
  /** Current size limit of a POST. It adapts to the link's speed, because only a complete POST counts as progress. */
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
      if (statusCode !== 200 || typeof id !== 'string')
        return this.#fail(statusFailure(statusCode), statusCode === 404 ? 'no-tunnel' : 'tunnel')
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

  /** Closes the tunnel. After a graceful end, pending POSTs get up to `silenceMs` to finish. */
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

  /** Sends one POST. Its timeout is long, because the lanes and queries inside the tunnel have shorter ones. */
  async #request(post: Pick<HttpOptions, 'headers' | 'body'>): Promise<HttpResponse> {
    const options = { ...this.#requestOptions(), ...post, method: 'POST', clock: this.#options.clock }
    const attempt = () => requestMember(this.#url, PEER_LIMITS.tunnelIdleMs, options)
    // Retry once, since the proxy may just have closed the keep-alive connection. The option `retriesStale` does not
    // fit: it would also retry a POST that `#cut` has aborted.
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

  #fail(reason: string, cause: DialCause = 'tunnel'): void {
    this.#tunnel.destroy(new TunnelFailed(tunnelFailure(this.#cause, reason), cause))
  }
}

interface AcceptedTunnel {
  readonly tunnel: Tunnel
  /** Sequence number that the next POST must have. */
  sequence: number
  /** Whether any bytes were sent or received since the last idle check. */
  wasUsed: boolean
}

/** The server's ends of the tunnels on one peer port. Each is a connection of `server`, and closes with it. */
export class AcceptedTunnels {
  readonly #clock: Pick<Clock, 'every'>
  readonly #server: TunnelServer
  readonly #open = new Map<string, AcceptedTunnel>()

  constructor(clock: Pick<Clock, 'every'>, server: TunnelServer) {
    this.#clock = clock
    this.#server = server
  }

  /** Handles a request if it belongs to a tunnel. Returns false for all other requests. */
  respond(request: IncomingMessage, response: ServerResponse): boolean {
    const id = request.headers[TUNNEL]
    if (request.url !== TUNNEL_PATH || typeof id !== 'string') return false
    if (request.method === 'POST') this.#receive(id, request, response)
    else if (request.method !== 'GET' || id !== NEW) refuse(response, 400)
    else if (this.#open.size >= PEER_LIMITS.httpTunnels) refuse(response, 503)
    else this.#accept(request, response)
    return true
  }

  #accept(request: IncomingMessage, response: ServerResponse): void {
    const [id, tunnel] = [randomUUID(), new Tunnel()]
    const accepted: AcceptedTunnel = { tunnel, sequence: 0, wasUsed: false }
    this.#open.set(id, accepted)
    // Close idle tunnels: a proxy may keep its connection to us open after the dialer has gone.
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
    // Calls in the tunnel have the certificate of the connection that opened it.
    this.#server.accept(Object.assign(tunnel.socket, { commonName: commonNameOf(request.socket) }))
  }

  /** Handles a POST. Its body enters the tunnel only when it is complete, so that a broken POST can be repeated. */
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

/** Responds with `status` and closes the connection, since the rest of the request body is not read. */
const refuse = (response: ServerResponse, status: number): void =>
  void response.writeHead(status, { connection: 'close' }).end()
