// Client for the commands, the archiver and discovery: one server, no failover, and gRPC's own errors.

import { parseEndpoint } from '../base/index.js'
import { type Clock, Code } from '../env/index.js'
import { etcdserverpb } from '../proto/index.js'
import { GrpcChannel, callFailure } from './grpc/channel.js'
import { type ClientTls, type TlsHandshake, handshakeCredentials } from './grpc/credentials.js'
import type { MethodOf } from './link.js'
import { type LoginClock, type User, UserChannel } from './user-channel.js'

export interface ClientOptions {
  readonly clock: Pick<Clock, 'wallMs'> & LoginClock
  readonly endpoint: string
  readonly tls?: ClientTls | undefined
  /** TLS by the caller's own rules, in place of `tls`. */
  readonly handshake?: TlsHandshake | undefined
  /** User to log in as; undefined connects without authentication. */
  readonly user?: User | undefined
  /** Timeout of the connection. */
  readonly dialTimeoutMs: number
  /** Interval of pings; 0 sends none. */
  readonly keepaliveTimeMs?: number | undefined
  readonly keepaliveTimeoutMs?: number | undefined
}

/** Timeout of the call that finds out why there is no connection. */
const REASON_MS = 500
/** Servers close connections with more frequent pings. Go's clients raise shorter intervals in the same way. */
const KEEPALIVE_MIN_MS = 10_000

/** Tells whether the server's version lacks the method. */
export const isUnimplemented = (error: unknown): boolean => callFailure(error)?.code === Code.unimplemented

export class Client {
  readonly #channel: GrpcChannel
  readonly #calls: UserChannel

  private constructor(channel: GrpcChannel, calls: UserChannel) {
    this.#channel = channel
    this.#calls = calls
  }

  /** Resolves when the server has responded and accepted the user, if there is one. */
  static async connect(options: ClientOptions): Promise<Client> {
    const { clock, dialTimeoutMs, keepaliveTimeMs = 0, keepaliveTimeoutMs, user } = options
    const channel = new GrpcChannel({
      clock,
      endpoint: parseEndpoint(options.endpoint),
      tls: options.tls,
      credentials: options.handshake && handshakeCredentials(options.handshake),
      settings: {
        ...(keepaliveTimeMs > 0 && { 'grpc.keepalive_time_ms': Math.max(KEEPALIVE_MIN_MS, keepaliveTimeMs) }),
        ...(keepaliveTimeoutMs !== undefined && { 'grpc.keepalive_timeout_ms': keepaliveTimeoutMs }),
      },
    })
    try {
      await ready(channel, options)
      const calls = new UserChannel(channel, user, clock)
      await calls.login({ timeoutMs: dialTimeoutMs })
      return new Client(channel, calls)
    } catch (error) {
      channel.close()
      throw error
    }
  }

  /** `timeoutMs` limits the whole call, which `signal` cancels. */
  unary<Req, Res>(
    service: string,
    method: MethodOf<Req, Res, 'unary'>,
    request: Req,
    timeoutMs: number,
    signal?: AbortSignal,
  ): Promise<Res> {
    return this.#calls.unary(service, method, request, { timeoutMs, signal })
  }

  /**
   * Iterates over the responses to one request, reading only as fast as they are consumed. Leaving the loop cancels the
   * call, and so does `signal`. `headers` are added to the client's own.
   */
  stream<Req, Res>(
    service: string,
    method: MethodOf<Req, Res, 'server_stream' | 'bidi_stream'>,
    request: Req,
    timeoutMs = Infinity,
    signal?: AbortSignal,
    headers?: Readonly<Record<string, string>>,
  ): AsyncGenerator<Res, void, void> {
    return this.#calls.stream(service, method, request, { timeoutMs, signal, headers })
  }

  close(): void {
    this.#channel.close()
  }
}

async function ready(channel: GrpcChannel, { endpoint, dialTimeoutMs }: ClientOptions): Promise<void> {
  if ((await channel.waitForDial(dialTimeoutMs, true)) === 'done') return
  try {
    // Only the error of a call has the reason why there is no connection.
    const { name, methods } = etcdserverpb.MaintenanceService
    await channel.unary(name, methods.status, new etcdserverpb.StatusRequest(), { timeoutMs: REASON_MS })
  } catch (cause) {
    throw new Error(`no connection to ${endpoint}: ${callFailure(cause)?.details ?? String(cause)}`, { cause })
  }
}
