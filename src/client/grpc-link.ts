// Link to an etcd server over gRPC.

import { parseEndpoint } from '../base/index.js'
import { type Clock, Code } from '../env/index.js'
import type { ClientEvent } from './api.js'
import { GrpcChannel, callFailure } from './grpc/channel.js'
import { type ClientTls, credentialsOf } from './grpc/credentials.js'
import { type Link, type LinkOptions, type MethodOf, NotSent, type ServiceName, errorOf } from './link.js'
import { type LoginClock, type User, UserChannel } from './user-channel.js'

export interface GrpcLinkOptions {
  readonly clock: Pick<Clock, 'wallMs'> & LoginClock
  readonly endpoint: string
  /** IP address to dial in place of the endpoint's host. */
  readonly address?: string | undefined
  readonly tls: ClientTls | undefined
  readonly user: User | undefined
  readonly onEvent?: ((event: ClientEvent) => void) | undefined
}

const SETTINGS = {
  'grpc.initial_reconnect_backoff_ms': 100,
  'grpc.max_reconnect_backoff_ms': 2000,
  'grpc.dns_min_time_between_resolutions_ms': 1000,
  // Probes detect a silent server sooner. On a slow link the response to a ping waits behind megabytes.
  'grpc.keepalive_time_ms': 10_000,
  'grpc.keepalive_timeout_ms': 120_000,
  // Do not share channels to the same server, so that closing one ends its connections.
  'grpc.use_local_subchannel_pool': 1,
}
/** Longest time to connect. Until then nothing was sent, so another server can be tried. */
const CONNECT_MS = 2_000
/** gRPC's message when it found no connection for a call. */
const NOT_CONNECTED = /No connection established/
/** gRPC's messages for streams that the other side, often a proxy, has reset or ended without a status. */
const BROKEN_OFF =
  /^(?:Received RST_STREAM|Call cancelled$|Bandwidth exhausted or memory limit exceeded$|No status information in HTTP trailers)/

export class GrpcLink implements Link {
  readonly endpoint: string
  readonly #channel: GrpcChannel
  readonly #calls: UserChannel

  constructor({ clock, endpoint, address, tls, user, onEvent }: GrpcLinkOptions) {
    this.endpoint = endpoint
    const parsed = parseEndpoint(endpoint)
    const credentials = credentialsOf(parsed, tls, 'runtime')
    this.#channel = new GrpcChannel({ clock, endpoint: parsed, address, credentials, settings: SETTINGS })
    this.#calls = new UserChannel(this.#channel, user, clock)
    if (onEvent === undefined) return
    this.#channel.onConnectivity((isUp) => onEvent({ type: isUp ? 'connected' : 'disconnected', endpoint }))
  }

  async unary<Req, Res>(
    service: ServiceName,
    method: MethodOf<Req, Res, 'unary'>,
    request: Req,
    options: LinkOptions,
  ): Promise<Res> {
    if (!this.#channel.connect()) await this.#connected(options)
    try {
      return await this.#calls.unary(service.name, method, request, options)
    } catch (error) {
      throw this.#failureOf(error)
    }
  }

  async *stream<Req, Res>(
    service: ServiceName,
    method: MethodOf<Req, Res, 'server_stream' | 'bidi_stream'>,
    request: Req,
    options: LinkOptions,
    onOpen?: (send: (request: Req) => void) => void,
  ): AsyncGenerator<Res, void, void> {
    await this.#connected(options)
    try {
      yield* this.#calls.stream(service.name, method, request, options, onOpen)
    } catch (error) {
      throw this.#failureOf(error)
    }
  }

  received(): number {
    return this.#channel.received
  }

  streamsMax(): number {
    return this.#channel.streamsMax
  }

  redial(): void {
    if (this.#channel.redial()) this.#calls.abandonLogin()
  }

  close(): void {
    this.#channel.close()
  }

  /** @throws NotSent */
  async #connected({ timeoutMs = CONNECT_MS, connectMs = CONNECT_MS }: LinkOptions): Promise<void> {
    const outcome = await this.#channel.waitForDial(Math.min(connectMs, timeoutMs))
    if (outcome === 'closed') throw new NotSent(`${this.endpoint} is no longer in use`)
    if (outcome === 'late') throw new NotSent(`no connection to ${this.endpoint}: no answer`)
  }

  #failureOf(error: unknown): unknown {
    const failure = callFailure(error)
    if (failure === undefined) return error
    const { code, details } = failure
    if (code === Code.unavailable && NOT_CONNECTED.test(details)) {
      const reason = reasonIn(details)
      return new NotSent(`no connection to ${this.endpoint}: ${reason}`, /certificate/i.test(reason))
    }
    return errorOf(BROKEN_OFF.test(details) ? Code.unavailable : code, details)
  }
}

const reasonIn = (details: string): string =>
  /Last error: (?:Error: )?(.*?)\.? Resolution note/s.exec(details)?.[1] ?? details
