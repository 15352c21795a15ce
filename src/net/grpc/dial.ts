// Makes one HTTP/2 connection to a member: name lookup, TCP, TLS, the server's SETTINGS. The addresses of a name are
// tried side by side, each a little after the one before (RFC 8305), and the first that responds wins.
// `autoSelectFamily` of Node.js would give up slow addresses, and does nothing when a local address is given.

import type { LookupAddress } from 'node:dns'
import { type NetConnectOpts, type Socket, isIP } from 'node:net'
import type { HostPort, MemberAddress } from '../../base/index.ts'
import type { Clock, Timer } from '../../env/index.ts'
import {
  DialedConnection,
  type DialedConnectionOwner,
  ONLY_HTTP1,
  OnlyHttp1,
  ProtocolError,
  type IoBatcher,
} from '../http2/index.ts'
import { memberAddresses } from '../name-lookup.ts'
import { type Sockets, systemSockets } from '../sockets.ts'
import { opensslReasonOf } from '../tls/handshake-text.ts'
import { onDistrusted } from '../tls/open-connections.ts'
import { type PeerDialTls, startPeerTls } from '../tls/peer-tls.ts'
import {
  type DialCause,
  type DialFailure,
  TunnelFailed,
  closedAfterTlsText,
  connectFailure,
  dialCauseOf,
  handshakeFailure,
} from './dial-failure.ts'

export interface DialOptions {
  readonly clock: Clock
  readonly sockets?: Sockets | undefined
  /** Without it, secure URLs cannot be dialled. */
  readonly tls?: PeerDialTls | undefined
  /** Local IP address to dial from; default: the system's choice. */
  readonly localAddress?: string | undefined
  readonly batcher: IoBatcher
  /**
   * Makes the connection instead of a dial.
   * @throws Error when it cannot
   */
  readonly connect?: (() => Socket) | undefined
  /** Makes a connection to a URL that has turned out to speak only HTTP/1.1. Without it the dial fails. */
  readonly overHttp1?: (() => Socket) | undefined
  /** Skips the HTTP/2 attempt, and connects through `overHttp1` right away. */
  readonly skipsHttp2?: boolean
  /** Initial flow-control window of each response. Default: as for requests to our server. */
  readonly windowBytes?: number
  /** HTTP proxy that is dialled instead of the member. */
  readonly tunnel?: ProxyTunnel | undefined
  /** Looks up a host name. Default: the system's resolver. */
  readonly addressesOf?: (host: string) => Promise<readonly LookupAddress[]>
}

export interface ProxyTunnel {
  readonly address: HostPort
  /** Asks the proxy on `socket` to connect to the member, and resolves when it has. */
  open(socket: Socket): Promise<void>
}

/** Receives the events of a `Dial`. They always come asynchronously, and never after `cut`. */
export interface DialOwner {
  /** Called when `connection` is established, may accept more streams again, or begins to shut down. */
  onChanged(): void
  /** Called once, when the dial has failed or its connection is closed. */
  onLost(reason: string, cause: DialCause | undefined): void
}

const NEXT_ADDRESS_MS = 250

export class Dial {
  connection: DialedConnection | undefined
  /** Set once an address has accepted the TCP connection. */
  isConnected = false
  /** Set once `overHttp1` was called. */
  isOverHttp1 = false
  readonly #address: MemberAddress
  readonly #options: DialOptions
  readonly #owner: DialOwner
  /** Sockets of the connection attempts in progress. Once one succeeds, only that one remains. */
  readonly #sockets = new Set<Socket>()
  #untried: NetConnectOpts[] = []
  #timer: Timer | undefined
  #failure: DialFailure = { text: '' }
  #isOver = false

  /** A secure `address` needs `options.tls`. */
  constructor(address: MemberAddress, options: DialOptions, owner: DialOwner) {
    this.#address = address
    this.#options = options
    this.#owner = owner
  }

  /**
   * Starts connecting.
   * @throws the error of `options.connect`
   */
  start(): void {
    const { connect, overHttp1, skipsHttp2 = false } = this.#options
    this.isOverHttp1 = skipsHttp2
    const socket = (skipsHttp2 ? overHttp1 : connect)?.()
    if (socket !== undefined) {
      this.#sockets.add(socket)
      this.isConnected = true
      return this.#greet(socket, socket)
    }
    this.#targets().then(
      (targets) => {
        this.#untried = targets
        this.#tryNext()
      },
      (error: Error) => this.#lose(notConnected(error)),
    )
  }

  /** Closes every socket at once. Idempotent. */
  cut(): void {
    this.#isOver = true
    this.#keepOnly(undefined)
  }

  async #targets(): Promise<NetConnectOpts[]> {
    const target = this.#options.tunnel?.address ?? this.#address.socket
    if ('socketPath' in target) return [{ path: target.socketPath }]
    const { localAddress, addressesOf = memberAddresses } = this.#options
    const hosts = isIP(target.host) === 0 ? alternating(await addressesOf(target.host)) : [target.host]
    const from = localAddress === undefined ? {} : { localAddress }
    return hosts.map((host) => ({ host, port: target.port, noDelay: true, ...from }))
  }

  #tryNext(): void {
    if (this.#isOver) return
    this.#timer?.cancel()
    const target = this.#untried.shift()
    if (this.#untried.length > 0) this.#timer = this.#options.clock.after(NEXT_ADDRESS_MS, () => this.#tryNext())
    if (target !== undefined) void this.#attempt(target)
    else if (this.#sockets.size === 0) this.#lose(this.#failure)
  }

  /** Tries to connect to one address. Never rejects. */
  async #attempt(target: NetConnectOpts): Promise<void> {
    let socket: Socket
    try {
      socket = (this.#options.sockets ?? systemSockets).connect(target)
    } catch (error) {
      // `connect` throws synchronously if the port is out of range.
      return this.#lose(notConnected(error as Error))
    }
    this.#sockets.add(socket)
    const error = await new Promise<Error | undefined>((resolve) => socket.on('error', resolve).on('connect', resolve))
    // If another address has already accepted a connection, keep its error, which says more than this one.
    if (error !== undefined) return this.#onFailed(socket, this.isConnected ? this.#failure : notConnected(error))
    this.isConnected = true
    try {
      const { secure, name } = this.#address
      if (this.#options.tunnel !== undefined) await this.#options.tunnel.open(socket)
      this.#greet(socket, secure ? await startPeerTls(socket, this.#options.tls!, name) : socket)
    } catch (error) {
      this.#onFailed(socket, notSecured(error as Error))
    }
  }

  /** Starts HTTP/2 on `carrier`, which is `socket` itself or TLS on top of it. */
  #greet(socket: Socket, carrier: Socket): void {
    const { clock, batcher, windowBytes } = this.#options
    const owner: DialedConnectionOwner = {
      onChanged: () => {
        if (!this.#sockets.has(socket)) return
        if (this.connection === undefined) this.#keepOnly(socket)
        this.connection = connection
        this.#owner.onChanged()
      },
      onClosed: (error) => {
        if (this.connection === connection) this.#lose(closedBy(error, 'Connection dropped'))
        else if (carrier !== socket && !(error instanceof ProtocolError))
          this.#onFailed(socket, { text: closedAfterTlsText(error), cause: 'tls' })
        else this.#onFailed(socket, closedBy(error, 'Failed to connect'))
      },
    }
    const connection = new DialedConnection(carrier, clock, batcher, owner, windowBytes)
    onDistrusted(carrier, () => {
      connection.leave()
      if (this.connection === connection) this.#owner.onChanged()
    })
    connection.open()
  }

  #onFailed(socket: Socket, failure: DialFailure): void {
    if (!this.#sockets.delete(socket)) return
    socket.destroy()
    this.#failure = failure
    const { overHttp1 } = this.#options
    if (overHttp1 !== undefined && !this.isOverHttp1 && failure.cause === 'only-http1') {
      this.isOverHttp1 = true
      const tunnel = overHttp1()
      this.#sockets.add(tunnel)
      this.#greet(tunnel, tunnel)
    }
    this.#tryNext()
  }

  #keepOnly(winner: Socket | undefined): void {
    this.#timer?.cancel()
    for (const socket of this.#sockets) if (socket !== winner) this.#sockets.delete(socket.destroy())
  }

  #lose({ text, cause }: DialFailure): void {
    if (this.#isOver) return
    this.cut()
    this.#owner.onLost(text, cause)
  }
}

const notConnected = (error: Error): DialFailure => ({ text: connectFailure(error), cause: dialCauseOf(error) })

function notSecured(error: Error): DialFailure {
  const text = handshakeFailure(error)
  const lacksHttp2 = opensslReasonOf(error)?.endsWith('no application protocol') === true
  return lacksHttp2 ? { text: `${text}: ${ONLY_HTTP1}`, cause: 'only-http1' } : { text, cause: dialCauseOf(error) }
}

/** Explains the end of a connection. `text` is for one that has closed without an error. */
function closedBy(error: Error | undefined, text: string): DialFailure {
  if (error instanceof OnlyHttp1) return { text: error.message, cause: 'only-http1' }
  return { text: error?.message ?? text, cause: error instanceof TunnelFailed ? error.dialCause : undefined }
}

/** Orders addresses so that IPv4 and IPv6 alternate: a whole family may be unreachable. */
function alternating(found: readonly LookupAddress[]): string[] {
  const first = found.filter(({ family }) => family === found[0]!.family)
  const second = found.filter((address) => !first.includes(address))
  return found.flatMap((_, i) => [first[i], second[i]].flatMap((one) => one?.address ?? []))
}
