// Link to an etcd server over gRPC.

import { connectivityState } from '@grpc/grpc-js'
import { type Clock, Code } from '../env/index.js'
import type { ClientEvent } from './api.js'
import { credentialsOf } from './credentials.js'
import { type ClientTls, parseEndpoint } from './endpoint.js'
import { type Link, type LinkOptions, type MethodOf, NotSent, type ServiceName, errorOf } from './link.js'
import { type User, UserChannel, callFailure } from './user-channel.js'

export interface GrpcLinkOptions {
  readonly clock: Pick<Clock, 'wallMs'>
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
  // Detects a server that has vanished, even while a watch is idle.
  'grpc.keepalive_time_ms': 10_000,
  'grpc.keepalive_timeout_ms': 5_000,
  // Do not share channels to the same server, so that closing one ends its connections.
  'grpc.use_local_subchannel_pool': 1,
}
/** Longest time to connect. Until then nothing was sent, so another server can be tried. */
const CONNECT_MS = 2_000
/** gRPC's message when it found no connection for a call. */
const NOT_CONNECTED = /No connection established/
/** gRPC's words for streams that the other side, often a proxy, has reset or ended without a status. */
const BROKEN_OFF =
  /^(?:Received RST_STREAM|Call cancelled$|Bandwidth exhausted or memory limit exceeded$|No status information in HTTP trailers)/

export class GrpcLink implements Link {
  readonly #options: GrpcLinkOptions
  readonly #channel: UserChannel

  constructor(options: GrpcLinkOptions) {
    this.#options = options
    const endpoint = parseEndpoint(options.endpoint)
    const { clock, user, tls, onEvent } = options
    const credentials = credentialsOf(endpoint, tls)
    this.#channel = new UserChannel({
      clock,
      endpoint,
      address: options.address,
      credentials,
      user,
      settings: SETTINGS,
    })
    if (onEvent !== undefined) this.#report(onEvent)
  }

  get endpoint(): string {
    return this.#options.endpoint
  }

  /** Tells whether there is a connection, and starts one if there is none. */
  connect(): boolean {
    return this.#channel.channel.getChannel().getConnectivityState(true) === connectivityState.READY
  }

  /** Tells of each connection and of its end, until the link is closed. */
  #report(onEvent: (event: ClientEvent) => void): void {
    const { endpoint } = this
    const channel = this.#channel.channel.getChannel()
    let isConnected = false
    const look = (): void => {
      const state = channel.getConnectivityState(false)
      if ((state === connectivityState.READY) !== isConnected) {
        isConnected = !isConnected
        onEvent({ type: isConnected ? 'connected' : 'disconnected', endpoint })
      }
      if (state !== connectivityState.SHUTDOWN) channel.watchConnectivityState(state, Infinity, look)
    }
    look()
  }

  async unary<Req, Res>(
    service: ServiceName,
    method: MethodOf<Req, Res, 'unary'>,
    request: Req,
    options: LinkOptions,
  ): Promise<Res> {
    if (!this.connect()) await this.#connected(options)
    try {
      return await this.#channel.unary(service.name, method, request, options)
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
      yield* this.#channel.stream(service.name, method, request, options, onOpen)
    } catch (error) {
      throw this.#failureOf(error)
    }
  }

  close(): void {
    this.#channel.close()
  }

  /** Returns when a call would be sent, or told why not. @throws NotSent */
  async #connected({ timeoutMs = CONNECT_MS, connectMs = CONNECT_MS }: LinkOptions): Promise<void> {
    const channel = this.#channel.channel.getChannel()
    const deadline = this.#options.clock.wallMs() + Math.min(connectMs, timeoutMs)
    for (;;) {
      const state = channel.getConnectivityState(true)
      if (state === connectivityState.SHUTDOWN) throw new NotSent(`${this.#options.endpoint} is no longer in use`)
      if (state !== connectivityState.IDLE && state !== connectivityState.CONNECTING) return
      const late = await new Promise<Error | undefined>((resolve) =>
        channel.watchConnectivityState(state, deadline, resolve),
      )
      if (late !== undefined) throw new NotSent(`no connection to ${this.#options.endpoint}: no answer`)
    }
  }

  #failureOf(error: unknown): unknown {
    const failure = callFailure(error)
    if (failure === undefined) return error
    const { code, details } = failure
    if (Number(code) === Code.unavailable && NOT_CONNECTED.test(details)) {
      const reason = reasonIn(details)
      return new NotSent(`no connection to ${this.#options.endpoint}: ${reason}`, /certificate/i.test(reason))
    }
    return errorOf(BROKEN_OFF.test(details) ? Code.unavailable : code, details)
  }
}

const reasonIn = (details: string): string =>
  /Last error: (?:Error: )?(.*?)\.? Resolution note/s.exec(details)?.[1] ?? details
