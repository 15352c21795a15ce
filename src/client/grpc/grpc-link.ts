// Link to an etcd server over gRPC.

import { isTlsDowngrade, parseEndpoint } from '../../base/index.ts'
import { type Clock, Code } from '../../env/index.ts'
import { CertificateRefused } from '../../trust/index.ts'
import { etcdserverpb } from '../../proto/index.ts'
import type { ClientEvent } from '../api.ts'
import { GrpcChannel, asCallFailure, isOutOfStreamIds } from './channel.ts'
import {
  type ClientTls,
  type DefaultCas,
  type TlsHandshake,
  credentialsOf,
  handshakeCredentials,
} from './credentials.ts'
import {
  type Link,
  type LinkOptions,
  type TypedMethod,
  NotSent,
  type ServiceName,
  etcdErrorFromCode,
  notConnected,
} from '../link/link.ts'
import type { ConnectFailure } from '../link/causes.ts'
import { ProxyFailed } from './proxy.ts'
import type { TargetResolver } from './resolver.ts'
import { DeadConnectionDetector, closeIfDead } from './dead-connection-detector.ts'
import { type LoginClock, type User, UserChannel } from './user-channel.ts'

export interface GrpcLinkOptions {
  readonly clock: Pick<Clock, 'wallMs'> & LoginClock
  readonly endpoint: string
  /**
   * The user's endpoints, if `endpoint` may come from the member list. When they use TLS and `endpoint` does not, it is
   * sent no password or token (`isTlsDowngrade`).
   */
  readonly given?: readonly string[] | undefined
  /** IP address to dial in place of the endpoint's host. */
  readonly address?: string | undefined
  /** Resolves host names. Default: the system's `getaddrinfo`. */
  readonly resolver?: TargetResolver | undefined
  /** Connects directly, even if `HTTPS_PROXY` is set. */
  readonly isDirect?: boolean | undefined
  readonly tls?: ClientTls | undefined
  /** CAs to trust when `tls` names none. Default: `runtime`. */
  readonly defaultCas?: DefaultCas | undefined
  /** Custom TLS handshake, used instead of `tls`. */
  readonly handshake?: TlsHandshake | undefined
  readonly user?: User | undefined
  /** Interval of pings; 0 sends none. */
  readonly keepaliveTimeMs?: number | undefined
  /** Closes the connection if no bytes arrive this long after a ping. Default: waits two minutes for the ping's ack. */
  readonly keepaliveTimeoutMs?: number | undefined
  /** Largest request and response. Default: no limit. */
  readonly sendBytesMax?: number | undefined
  readonly receiveBytesMax?: number | undefined
  /** Explains the `reason` of a failed connection. `error` is the one behind it, if our own code has raised it. */
  readonly explain?: ((reason: string, error: Error | undefined) => ConnectFailure) | undefined
  readonly onEvent?: ((event: ClientEvent) => void) | undefined
}

const SETTINGS = {
  'grpc.initial_reconnect_backoff_ms': 100,
  'grpc.max_reconnect_backoff_ms': 2000,
  'grpc.dns_min_time_between_resolutions_ms': 1000,
  // Do not share channels to the same server, so that closing one ends its connections.
  'grpc.use_local_subchannel_pool': 1,
}
/** Shortest ping interval, as in Go's clients: servers close connections that ping more often. */
const KEEPALIVE_MS = 10_000
/** Long, because on a slow link a ping's ack waits behind megabytes of data. Probes detect a silent server sooner. */
const KEEPALIVE_TIMEOUT_MS = 120_000
const NEVER_MS = 2 ** 31 - 1
/** Timeout of the call that finds out why there is no connection. */
const REASON_MS = 500
/** Matches the TLS errors of OpenSSL and Node.js, which dialing again would not fix. */
const LASTING = /certificate|alert unknown ca|wrong version number|packet length too long/i
/** Default connect timeout. When it expires, nothing has been sent, so another server can safely be tried. */
const CONNECT_MS = 2_000
/** gRPC's messages when it found no connection for a call, as while a pod is replaced and has no name. */
const NOT_CONNECTED = /No connection established|^Name resolution failed for |^Channel closed before call started$/
/** gRPC's messages for streams that the other side, often a proxy, has reset or ended without a status. */
const BROKEN_OFF =
  /^(?:Received RST_STREAM|Call cancelled$|Bandwidth exhausted or memory limit exceeded$|No status information in HTTP trailers)/

/** Cause and remedy for a call that was not sent because of `isTlsDowngrade`. */
export const CREDENTIALS_WITHHELD_MESSAGE =
  'it has no TLS, so it gets no password or token; advertise an https URL, or add this one to the endpoints'

/** Reports whether a request logs in or sets a password. */
export const hasPassword = (request: unknown): boolean => request instanceof Object && 'password' in request

export class GrpcLink implements Link {
  readonly endpoint: string
  readonly #clock: LoginClock
  readonly #channel: GrpcChannel
  readonly #calls: UserChannel
  readonly #detector: DeadConnectionDetector | undefined
  readonly #explain: GrpcLinkOptions['explain']
  readonly #losesTls: boolean
  readonly #hasUser: boolean

  /** @throws Error for bad PEM */
  constructor(options: GrpcLinkOptions) {
    const { clock, endpoint, address, resolver, tls, defaultCas = 'runtime', handshake, user, onEvent } = options
    const { isDirect, keepaliveTimeMs = KEEPALIVE_MS, keepaliveTimeoutMs } = options
    const pingMs = keepaliveTimeMs > 0 ? Math.max(KEEPALIVE_MS, keepaliveTimeMs) : -1
    this.#clock = clock
    this.#explain = options.explain
    this.endpoint = endpoint
    this.#losesTls = isTlsDowngrade(endpoint, options.given ?? [], tls !== undefined)
    this.#hasUser = user !== undefined
    const parsed = parseEndpoint(endpoint)
    const credentials = handshake ? handshakeCredentials(handshake) : credentialsOf(parsed, tls, defaultCas)
    const settings = {
      ...SETTINGS,
      'grpc.keepalive_time_ms': pingMs,
      'grpc.keepalive_timeout_ms': keepaliveTimeoutMs === undefined ? KEEPALIVE_TIMEOUT_MS : NEVER_MS,
      'grpc.max_send_message_length': options.sendBytesMax ?? -1,
      'grpc.max_receive_message_length': options.receiveBytesMax ?? -1,
    }
    this.#channel = new GrpcChannel({ clock, endpoint: parsed, address, isDirect, resolver, credentials, settings })
    this.#calls = new UserChannel(this.#channel, user, clock)
    if (pingMs > 0 && keepaliveTimeoutMs !== undefined)
      this.#detector = new DeadConnectionDetector(this.#channel, clock, pingMs + keepaliveTimeoutMs)
    if (onEvent === undefined) return
    this.#channel.onConnectivity((isUp) => onEvent({ type: isUp ? 'connected' : 'disconnected', endpoint }))
  }

  async unary<Req, Res>(
    service: ServiceName,
    method: TypedMethod<Req, Res, 'unary'>,
    request: Req,
    options: LinkOptions,
  ): Promise<Res> {
    this.#withholdSecrets(request, options)
    if (!this.#channel.connect()) await this.#connected(options)
    this.#detector?.enter()
    try {
      return await this.#calls.unary(service.name, method, request, options)
    } catch (error) {
      throw this.#failureOf(error)
    } finally {
      this.#detector?.leave()
    }
  }

  async *stream<Req, Res>(
    service: ServiceName,
    method: TypedMethod<Req, Res, 'server_stream' | 'bidi_stream'>,
    request: Req,
    options: LinkOptions,
    onOpen?: (send: (request: Req) => void) => void,
  ): AsyncGenerator<Res, void, void> {
    this.#withholdSecrets(request, options)
    await this.#connected(options)
    this.#detector?.enter()
    try {
      yield* this.#calls.stream(service.name, method, request, options, onOpen)
    } catch (error) {
      throw this.#failureOf(error)
    } finally {
      this.#detector?.leave()
    }
  }

  async dial(timeoutMs: number, redials: boolean): Promise<void> {
    this.#withholdSecrets()
    const outcome = await this.#channel.waitForDial(timeoutMs, redials)
    if (outcome === 'closed') throw new NotSent(`${this.endpoint} is no longer in use`)
    if (this.#channel.connect()) return
    // grpc-js reveals why connecting failed only in the error of a call, so this makes one. If this process has
    // stalled, the call also gives it time to notice a connection that has succeeded.
    const { name, methods } = etcdserverpb.MaintenanceService
    const failure = await this.#channel
      .unary(name, methods.status, new etcdserverpb.StatusRequest(), { timeoutMs: REASON_MS })
      .then(() => undefined, asCallFailure)
    if (this.#channel.connect()) return
    throw failure?.code === Code.unavailable ? this.#notConnected(failure.details) : this.#noAnswer()
  }

  isConnected(): boolean {
    return this.#channel.isConnected
  }

  connection(): object | undefined {
    return this.#channel.sockets.at(-1)
  }

  received(): number {
    return this.#channel.received
  }

  streamsMax(): number {
    return this.#channel.streamsMax
  }

  redial(): void {
    const replaced = this.#channel.redial()
    if (replaced === undefined) return
    this.#calls.abandonLogin()
    closeIfDead(replaced, () => this.#channel.isConnected, this.#clock)
  }

  close(): void {
    this.#detector?.close()
    this.#channel.close()
  }

  /** Keeps passwords and tokens from a learned endpoint without TLS. Throws `NotSent`, so that another one is tried. */
  #withholdSecrets(request?: unknown, options?: LinkOptions): void {
    if (this.#losesTls && (this.#hasUser || options?.headers.token !== undefined || hasPassword(request)))
      throw notConnected(this.endpoint, { text: CREDENTIALS_WITHHELD_MESSAGE, cause: 'withheld' })
  }

  /** @throws NotSent */
  async #connected({ timeoutMs = CONNECT_MS, connectMs = CONNECT_MS }: LinkOptions): Promise<void> {
    const outcome = await this.#channel.waitForDial(Math.min(connectMs, timeoutMs))
    if (outcome === 'closed') throw new NotSent(`${this.endpoint} is no longer in use`)
    if (outcome === 'late') throw this.#noAnswer()
  }

  #noAnswer(): NotSent {
    return notConnected(this.endpoint, { text: 'no answer', cause: 'no answer' })
  }

  #notConnected(details: string): NotSent {
    const reason = reasonIn(details)
    const error = this.#channel.errorBehind(details)
    const { text, cause }: ConnectFailure = this.#explain?.(reason, error) ?? { text: reason }
    const ofProxy = error instanceof ProxyFailed ? error.connectCause : undefined
    const isLasting = error instanceof CertificateRefused || LASTING.test(reason)
    return notConnected(this.endpoint, { text, cause: ofProxy ?? cause }, isLasting)
  }

  #failureOf(error: unknown): unknown {
    const failure = asCallFailure(error)
    if (failure === undefined) return error
    if (isOutOfStreamIds(failure)) return new NotSent(`the connection to ${this.endpoint} has used up its stream IDs`)
    const { code, details } = failure
    if (code === Code.unavailable && NOT_CONNECTED.test(details)) return this.#notConnected(details)
    return etcdErrorFromCode(BROKEN_OFF.test(details) ? Code.unavailable : code, details)
  }
}

const reasonIn = (details: string): string =>
  /Last error: (?:Error: )?(.*?)\.? Resolution note/s.exec(details)?.[1] ?? details
