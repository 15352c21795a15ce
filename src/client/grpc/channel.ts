// The facade over grpc-js: a channel to one server, and calls on it. No file outside this directory imports grpc-js.

import type { Socket } from 'node:net'
import {
  type ChannelCredentials,
  Client,
  type ClientDuplexStream,
  type ClientReadableStream,
  Metadata,
  type StatusObject,
  connectivityState,
  status,
} from '@grpc/grpc-js'
import { type ClientEndpoint, bufferOf } from '../../base/index.ts'
import { type Clock, Code, type Codec } from '../../env/index.ts'
import type { TypedMethod } from '../link/link.ts'
import { type ClientTls, withConnectHook, credentialsOf, lastHookError } from './credentials.ts'
import { isEndless } from '../link/signals.ts'
import {
  type Http2Session,
  abortableDials,
  onChunk,
  onEndWithoutStatus,
  http2SessionOf,
  directStreamWriter,
} from './internals.ts'
import type { TargetResolver } from './resolver.ts'
import { routeTo } from './route.ts'
import type { ReplacedConnection } from './dead-connection-detector.ts'

export interface ChannelOptions {
  readonly clock: Pick<Clock, 'wallMs'>
  readonly endpoint: ClientEndpoint
  /** IP address to dial in place of the endpoint's host. */
  readonly address?: string | undefined
  /** Resolves the name of the host, or of its proxy. Default: the system's `getaddrinfo`. */
  readonly resolver?: TargetResolver | undefined
  /** Connects directly, even if `HTTPS_PROXY` is set. */
  readonly isDirect?: boolean | undefined
  readonly tls?: ClientTls | undefined
  /** Result of `handshakeCredentials` or `credentialsOf`, in place of `tls`. */
  readonly credentials?: ChannelCredentials | undefined
  /** Channel options of gRPC. */
  readonly settings: Readonly<Record<string, number>>
}

export interface ChannelCallOptions {
  readonly signal?: AbortSignal | undefined
  /** Timeout of the whole call. Default: none. */
  readonly timeoutMs?: number | undefined
  readonly headers?: Readonly<Record<string, string>> | undefined
  /** Runs when a part of a stream's response arrives. */
  readonly onBytes?: (() => void) | undefined
  /** A background stream does not keep the process alive. */
  readonly isBackground?: boolean | undefined
}

/** Error of the server or the connection. */
export interface CallFailure extends Error {
  readonly code: number
  readonly details: string
  /** Trailers of the response. */
  readonly metadata: { get(name: string): readonly (string | Buffer)[] }
}

export interface ResponseStream<Res> {
  /** Responses, which are read only as fast as they are consumed. */
  readonly responses: AsyncIterable<Res>
  /** Cancels the call unless it has ended. Must be called in any case. */
  close(): void
}

/** Flow-control window of the connection and of each stream. HTTP/2's 64 KiB would cost a round trip per 64 KiB. */
const WINDOW_BYTES = 4 * 1024 * 1024

/**
 * Time without a connection after which dialing starts anew. It doubles up to the maximum, for slow handshakes.
 * grpc-js never gives up on a dial: one that a load balancer has sent to a vanished server would block all later ones.
 */
const DIAL_MS_MIN = 4_000
const DIAL_MS_MAX = 20_000
const NO_STREAM_ID = /^Received RST_STREAM with code 2 triggered by internal client error: No stream ID is available/

/** Returns `error` if it is a gRPC status error, otherwise undefined. */
export const asCallFailure = (error: unknown): CallFailure | undefined =>
  error instanceof Error && 'code' in error && 'details' in error ? (error as CallFailure) : undefined

/**
 * Tells whether a call was not sent because its connection has used up HTTP/2's 2^30 stream IDs. grpc-js does not
 * replace such a connection by itself.
 */
export const isOutOfStreamIds = ({ code, details }: Pick<CallFailure, 'code' | 'details'>): boolean =>
  code === Code.internal && NO_STREAM_ID.test(details)

/**
 * A channel to one server. Calls fail with `CallFailure`, or with their signal's reason if it aborted before sending.
 */
export class GrpcChannel {
  readonly #newClient: () => Client
  #client: Client
  /** Start and limit of the current dial; undefined while the channel was last seen connected. */
  #dial: { readonly sinceMs: number; readonly limitMs: number } | undefined
  /** Sockets that were opened since the channel was last seen connected. */
  readonly #dialed = new Set<Socket>()
  /** Socket that was opened last. */
  #socket: Socket | undefined
  /** Sockets that `redial` has replaced. They are closed once no foreground call is open. */
  readonly #retired = new Set<Socket>()
  /**
   * Open unary and server-streaming calls of `#client`, with their request sizes. They cannot resume on another
   * connection, so `redial` keeps the old one open for them.
   */
  #pinned = new Map<object, number>()
  #checkConnectivity: (() => void) | undefined
  readonly #clock: Pick<Clock, 'wallMs'>
  /** Number of open calls that keep the process alive. */
  #foreground = 0
  /** Connections of the open background streams, to `unref` them: grpc-js keeps the process alive for any open call. */
  readonly #background = new Map<object, Http2Session>()

  /** Returns the error of our own code that grpc-js quotes in `details` of a failed connection, if there is one. */
  readonly errorBehind: (details: string) => Error | undefined

  /** @throws Error for bad PEM */
  constructor(options: ChannelOptions) {
    const { endpoint, address, isDirect, settings, credentials = credentialsOf(endpoint, options.tls) } = options
    this.#clock = options.clock
    const route = routeTo(endpoint, credentials, address, isDirect)
    this.errorBehind = (details) => {
      const error = lastHookError(route.credentials)
      // A later attempt may have failed before it came to a hook.
      return error instanceof Error && details.includes(error.message) ? error : undefined
    }
    const resolved = options.resolver?.(route.target) ?? { target: route.target, options: {} }
    const channelOptions = {
      ...resolved.options,
      'grpc.enable_http_proxy': 0,
      'grpc.max_receive_message_length': -1,
      'grpc.enable_channelz': 0,
      // A service config in DNS could make grpc-js repeat a write. The bundles leave out its parser.
      'grpc.service_config_disable_resolution': 1,
      'grpc-node.flow_control_window': WINDOW_BYTES,
      ...(route.authority !== undefined && { 'grpc.default_authority': route.authority }),
      ...(endpoint.fileName !== undefined && { 'grpc.ssl_target_name_override': endpoint.fileName }),
      ...settings,
    }
    this.#newClient = () => {
      const noting = withConnectHook(route.credentials, (socket, connector) => {
        // grpc-js forgets a socket that connects after its channel was closed, and leaves it open.
        if (stateOf(client) === connectivityState.SHUTDOWN) {
          socket.destroy()
          return Promise.reject(new Error('the channel is closed'))
        }
        this.#socket = socket
        this.#dialed.add(socket.once('close', () => this.#dialed.delete(socket)))
        return connector.connect(socket)
      })
      const client = new Client(resolved.target, noting, channelOptions)
      if (settings['grpc.use_local_subchannel_pool'] !== 1) return client
      const [close, abortDials] = [client.close.bind(client), abortableDials(client.getChannel())]
      client.close = () => {
        close()
        abortDials()
      }
      return client
    }
    this.#client = this.#newClient()
  }

  /** Tells whether there is a connection, and starts one if there is none. */
  connect(): boolean {
    return this.#state() === connectivityState.READY
  }

  /** Tells whether there is a connection, without starting one. */
  get isConnected(): boolean {
    return stateOf(this.#client) === connectivityState.READY
  }

  /** Bytes that the newest connection has received. */
  get received(): number {
    return this.#socket?.bytesRead ?? 0
  }

  /** The server's limit on concurrent streams. Known only while a background stream is open; otherwise `Infinity`. */
  get streamsMax(): number {
    const [session] = this.#background.values()
    return session?.remoteSettings.maxConcurrentStreams ?? Infinity
  }

  /** Replaces the connection, and returns the old one, whose calls may still finish. Undefined if not connected. */
  redial(): ReplacedConnection | undefined {
    const [silent, socket, calls] = [this.#client, this.#socket, this.#pinned]
    if (socket === undefined || !this.connect()) return undefined
    this.#retired.add(socket.once('close', () => this.#retired.delete(socket)))
    this.#client = this.#newClient()
    this.#pinned = new Map()
    if (calls.size === 0) silent.close()
    else this.#checkConnectivity?.()
    this.#closeRetired()
    const ping = (): void => {
      const session = [...calls.keys()].map(http2SessionOf).findLast((each) => each?.destroyed === false)
      session?.ping(() => undefined)
    }
    return { socket, ping, requestBytes: [...calls.values()].reduce((sum, bytes) => sum + bytes, 0) }
  }

  /** Connections on which calls may be open. */
  get sockets(): Socket[] {
    return [...this.#retired].concat(this.#socket ?? [])
  }

  /**
   * Forgets an ended call, and closes a replaced client after its last one. Closing it earlier would make its pings
   * fail, and grpc-js would then fail its calls.
   */
  #unpin(client: Client, calls: Map<object, number>, call: object): void {
    calls.delete(call)
    if (calls.size === 0 && client !== this.#client) client.close()
  }

  /** Replaces a connection that has run out of stream IDs. Only the first call that fails on it does so. */
  #maybeRedial(client: Client, ended: Pick<CallFailure, 'code' | 'details'>): void {
    if (client === this.#client && isOutOfStreamIds(ended)) this.redial()
  }

  #closeRetired(): void {
    if (this.#foreground === 0) for (const socket of this.#retired) socket.destroy()
  }

  /** Waits for a connection. Unless `redials`, a failed dial also gives 'done'; the next call reports its error. */
  async waitForDial(timeoutMs: number, redials = false): Promise<'done' | 'closed' | 'late'> {
    const deadline = this.#clock.wallMs() + timeoutMs
    this.#limitDial()
    for (;;) {
      const channel = this.#client.getChannel()
      const state = this.#state()
      if (state === connectivityState.SHUTDOWN) return 'closed'
      if (state === connectivityState.READY || (state === connectivityState.TRANSIENT_FAILURE && !redials))
        return 'done'
      const late = await new Promise((resolve) => channel.watchConnectivityState(state, deadline, resolve))
      if (late !== undefined) return 'late'
    }
  }

  /** Returns the state, and starts a dial if there is no connection. */
  #state(): connectivityState {
    const state = stateOf(this.#client)
    // Never dials on a closed channel: grpc-js would revive it, and open a connection that nobody closes.
    if (state !== connectivityState.SHUTDOWN) this.#client.getChannel().getConnectivityState(true)
    if (state === connectivityState.READY && (this.#dial !== undefined || this.#dialed.size > 0)) {
      this.#dial = undefined
      this.#dialed.clear()
    }
    return state
  }

  /** Replaces a channel that has had no connection for too long. Calls on a connection that is draining continue. */
  #limitDial(): void {
    const state = this.#state()
    if (state === connectivityState.READY || state === connectivityState.SHUTDOWN) return
    const nowMs = this.#clock.wallMs()
    const { sinceMs, limitMs } = (this.#dial ??= { sinceMs: nowMs, limitMs: DIAL_MS_MIN })
    if (Math.abs(nowMs - sinceMs) < limitMs) return
    this.#dial = { sinceMs: nowMs, limitMs: Math.min(2 * limitMs, DIAL_MS_MAX) }
    const stuck = this.#client
    this.#client = this.#newClient()
    this.#pinned = new Map()
    stuck.close()
    for (const socket of this.#dialed) socket.destroy()
  }

  /** Reports each connection and its end or replacement, until the channel is closed. */
  onConnectivity(listener: (isConnected: boolean) => void): void {
    let isConnected = false
    let watched: object | undefined
    const check = (): void => {
      const channel = (watched = this.#client.getChannel())
      const state = channel.getConnectivityState(false)
      if ((state === connectivityState.READY) !== isConnected) listener((isConnected = !isConnected))
      if (state === connectivityState.SHUTDOWN) return
      channel.watchConnectivityState(state, Infinity, () => channel === watched && check())
    }
    this.#checkConnectivity = check
    check()
  }

  /** Bypasses `makeUnaryRequest`, which adds a stack trace, an emitter and interceptors to each call. */
  unary<Req, Res>(
    service: string,
    method: TypedMethod<Req, Res, 'unary'>,
    request: Req,
    call: ChannelCallOptions,
    token = '',
  ): Promise<Res> {
    const { signal } = call
    return new Promise((resolve, reject) => {
      // A call that was canceled during the login has sent nothing.
      signal?.throwIfAborted()
      const [bytes, metadata] = [encode(method.request, request), metadataOf(call, token)]
      const client = this.#client
      const sent = client.getChannel().createCall(`/${service}/${method.name}`, this.#deadline(call), null, null, null)
      const cancel = (): void => sent.cancelWithStatus(status.CANCELLED, 'Cancelled on client')
      let received: Buffer | undefined
      this.#hold(1)
      const calls = this.#pinned.set(sent, bytes.length)
      sent.start(metadata, {
        onReceiveMetadata: () => undefined,
        onReceiveMessage: (message: Buffer) => void (received = message),
        onReceiveStatus: (ended) => {
          const { code, details, metadata: trailers } = ended
          this.#unpin(client, calls, sent)
          this.#hold(-1)
          this.#maybeRedial(client, ended)
          signal?.removeEventListener('abort', cancel)
          if (code !== status.OK) return reject(createCallFailure(code, details, trailers))
          if (received === undefined) return reject(createCallFailure(status.UNIMPLEMENTED, 'No message received'))
          try {
            resolve(decode(method.response, received))
          } catch (error) {
            reject(createCallFailure(status.INTERNAL, `Response message parsing error: ${(error as Error).message}`))
          }
        },
      })
      sent.startRead()
      sent.sendMessageWithContext({}, bytes)
      sent.halfClose()
      signal?.addEventListener('abort', cancel)
    })
  }

  /**
   * Opens a stream and sends `request`. `onOpen` gets a function that sends further requests while the stream lasts.
   */
  open<Req, Res>(
    service: string,
    method: TypedMethod<Req, Res, 'server_stream' | 'bidi_stream'>,
    request: Req,
    call: ChannelCallOptions,
    token: string,
    onOpen?: (send: (request: Req) => void) => void,
  ): ResponseStream<Res> {
    call.signal?.throwIfAborted()
    const path = `/${service}/${method.name}`
    const encoder = (message: Req): Buffer => encode(method.request, message)
    const decoder = (bytes: Buffer): Res => decode(method.response, bytes)
    const [metadata, options] = [metadataOf(call, token), { deadline: this.#deadline(call) }]
    const duplex =
      method.kind === 'bidi_stream'
        ? this.#client.makeBidiStreamRequest(path, encoder, decoder, metadata, options)
        : undefined
    // Keep the request side open, since etcd's proxy ends a watch when it closes.
    duplex?.write(request)
    const responses = duplex ?? this.#client.makeServerStreamRequest(path, encoder, decoder, request, metadata, options)
    const client = this.#client
    if (duplex === undefined) {
      const calls = this.#pinned.set(responses, 0)
      responses.once('status', () => this.#unpin(client, calls, responses))
    }
    this.#count(responses, call)
    responses.once('status', (ended: StatusObject) => this.#maybeRedial(client, ended))
    const { onBytes } = call
    if (onBytes !== undefined) responses.once('metadata', () => onChunk(responses, onBytes))
    const close = (): void => {
      call.signal?.removeEventListener('abort', close)
      responses.cancel()
    }
    call.signal?.addEventListener('abort', close)
    const send = duplex && keptOpen(duplex, method.request)
    if (send !== undefined) onOpen?.(send)
    return { responses, close }
  }

  /** Closes the channel. Open calls may still get their responses; a dial or handshake in progress is aborted. */
  close(): void {
    if (stateOf(this.#client) !== connectivityState.READY) for (const socket of this.#dialed) socket.destroy()
    this.#client.close()
  }

  /** Lets the process exit while only background streams are open. */
  #count(stream: ClientReadableStream<unknown>, { isBackground = false }: ChannelCallOptions): void {
    if (!isBackground) {
      this.#hold(1)
      stream.once('status', () => this.#hold(-1))
      return
    }
    stream.once('metadata', () => {
      const session = http2SessionOf(stream)
      if (session === undefined) return
      this.#background.set(stream, session)
      if (this.#foreground === 0) session.unref()
    })
    stream.once('status', () => this.#background.delete(stream))
  }

  #hold(change: 1 | -1): void {
    this.#foreground += change
    if (this.#foreground !== (change === 1 ? 1 : 0)) return
    this.#closeRetired()
    for (const session of this.#background.values()) {
      if (change === 1) session.ref()
      else session.unref()
    }
  }

  #deadline({ timeoutMs = Infinity }: ChannelCallOptions): number {
    return isEndless(timeoutMs) ? Infinity : this.#clock.wallMs() + timeoutMs
  }
}

/** Returns the state without starting a dial. */
const stateOf = (client: Client): connectivityState => client.getChannel().getConnectivityState(false)

/** Fails `stream` if the server ends it without a status. Returns the function that sends further requests. */
const keptOpen = <Req>(stream: ClientDuplexStream<Req, unknown>, codec: Codec<Req>): ((request: Req) => void) => {
  let write: ((message: Uint8Array) => void) | undefined
  stream.once('metadata', () => {
    write = directStreamWriter(stream)
    onEndWithoutStatus(stream, () => {
      const failure = { code: status.UNAVAILABLE, details: 'the stream ended without a status' }
      stream.prependOnceListener('error', (error: Error) => Object.assign(error, failure))
      stream.cancel()
    })
  })
  return (request) => {
    // Writes directly to HTTP/2 only if grpc-js has no request buffered, so that requests stay in order.
    if (write !== undefined && stream.writableLength === 0) write(codec.encode(request))
    else if (stream.writable) stream.write(request)
  }
}

const metadataOf = ({ headers = {} }: ChannelCallOptions, token: string): Metadata => {
  const metadata = new Metadata()
  for (const [name, value] of Object.entries(headers)) metadata.set(name, value)
  if (token !== '') metadata.set('token', token)
  return metadata
}

/** Builds the error that grpc-js would create for this status. */
export const createCallFailure = (code: number, details: string, metadata = new Metadata()): CallFailure =>
  Object.assign(new Error(`${code} ${status[code]}: ${details}`), { code, details, metadata })

const encode = <T>(codec: Codec<T>, message: T): Buffer => bufferOf(codec.encode(message))

/** Decodes with byte fields as plain `Uint8Array`s, not `Buffer`s, so that results equal an in-process server's. */
const decode = <T>(codec: Codec<T>, bytes: Buffer): T =>
  codec.decode(new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length), 0, bytes.length)
