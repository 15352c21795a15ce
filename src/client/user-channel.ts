// gRPC connection to one server for the calls of one user. All logins happen here.
//
// A token becomes invalid when it expires, when the server restarts, or when users change. The server refuses it before
// it executes the call, so the call is repeated with a new token. A stream is repeated only before its first response.
// The server refuses a watch within its stream, by a first response that cancels it.

import {
  type ChannelCredentials,
  type ClientDuplexStream,
  type ClientReadableStream,
  Client as Channel,
  Metadata,
  type ServiceError,
  status,
} from '@grpc/grpc-js'
import type { Clock, Codec, Method } from '../env/index.js'
import { etcdserverpb } from '../proto/index.js'
import type { Endpoint } from './endpoint.js'
import { type Session, onHalfEnd, sessionOf, writerOf } from './half-end.js'
import { wayTo } from './tunnel.js'

export interface User {
  readonly name: string
  /** A function runs before each login. */
  readonly password: string | (() => Promise<string>)
}

/** Method of a generated service. */
export interface ChannelMethod<Req, Res, Kind extends Method['kind'] = Method['kind']> {
  readonly name: string
  readonly kind: Kind
  readonly request: Codec<Req>
  readonly response: Codec<Res>
}

export interface ChannelCall {
  readonly signal?: AbortSignal | undefined
  /** Default: no timeout. */
  readonly timeoutMs?: number | undefined
  readonly headers?: Readonly<Record<string, string>> | undefined
  /** Runs when the response of a unary call begins to arrive. */
  readonly onBegin?: (() => void) | undefined
  /** A background stream does not keep the process alive. */
  readonly isBackground?: boolean | undefined
}

export interface UserChannelOptions {
  readonly clock: Pick<Clock, 'wallMs'>
  readonly endpoint: Endpoint
  /** IP address to dial in place of the endpoint's host. */
  readonly address?: string | undefined
  readonly credentials: ChannelCredentials
  /** Undefined connects without authentication. */
  readonly user: User | undefined
  /** Channel options of gRPC. */
  readonly settings: Readonly<Record<string, number>>
}

const LOGIN_MS = 10_000
const INVALID_TOKEN = 'etcdserver: invalid auth token'
/** Errors that require a new login. The last one is for a client that connected while authentication was disabled. */
const TOKEN_REFUSED = new Set([
  INVALID_TOKEN,
  'etcdserver: revision of auth store is old',
  'etcdserver: user name is empty',
])
/** etcd 3.4 and early versions of 3.5 refuse a watch with this error also for an invalid token. */
const DENIED = 'etcdserver: permission denied'
/** Flow-control window of the connection and of each stream. HTTP/2's 64 KiB would cost a round trip for each 64 KiB. */
const WINDOW_BYTES = 4 * 1024 * 1024
const AUTH_IS_OFF = 'authentication is not enabled'

/** Returns the error of the server or the connection; undefined for errors of another kind. */
export const callFailure = (error: unknown): ServiceError | undefined =>
  error instanceof Error && 'code' in error && 'details' in error ? (error as ServiceError) : undefined

/** Calls fail with gRPC's `ServiceError`, or with the reason of a signal that aborted before they were sent. */
export class UserChannel {
  readonly channel: Channel
  readonly #clock: Pick<Clock, 'wallMs'>
  readonly #user: User | undefined
  /** Undefined before the first login and after the token was refused. Empty without authentication. */
  #token: string | undefined
  #loggingIn: Promise<string> | undefined
  /** Open calls that keep the process alive. */
  #foreground = 0
  /** Connections of the open background streams. grpc-js holds the process for every open call, so this class decides. */
  readonly #background = new Map<object, Session>()

  constructor({ clock, endpoint, address, credentials, user, settings }: UserChannelOptions) {
    this.#clock = clock
    this.#user = user
    this.#token = user === undefined ? '' : undefined
    const way = wayTo(endpoint, credentials, address)
    this.channel = new Channel(way.target, way.credentials, {
      ...way.settings,
      'grpc.max_receive_message_length': -1,
      'grpc.enable_channelz': 0,
      'grpc-node.flow_control_window': WINDOW_BYTES,
      ...(endpoint.fileName !== undefined && { 'grpc.ssl_target_name_override': endpoint.fileName }),
      ...settings,
    })
  }

  /** Logs in once for all concurrent calls. Resolves with `''` without a user, and if authentication is disabled. */
  async login(timeoutMs = LOGIN_MS): Promise<string> {
    if (this.#user === undefined) return ''
    return this.#token ?? (await (this.#loggingIn ??= this.#logIn(this.#user, timeoutMs)))
  }

  async unary<Req, Res>(
    service: string,
    method: ChannelMethod<Req, Res, 'unary'>,
    request: Req,
    call: ChannelCall = {},
  ): Promise<Res> {
    const token = this.#token ?? (await this.login(call.timeoutMs))
    try {
      return await this.#send(service, method, request, call, token)
    } catch (error) {
      if (!this.#isRefused(error, token)) throw error
      return await this.#send(service, method, request, call, await this.login(call.timeoutMs))
    }
  }

  /** Calls a method that requires no authentication. */
  unaryAsNobody<Req, Res>(
    service: string,
    method: ChannelMethod<Req, Res, 'unary'>,
    request: Req,
    call: ChannelCall = {},
  ): Promise<Res> {
    return this.#send(service, method, request, call, '')
  }

  /**
   * Iterates over the responses to one request, reading only as fast as they are consumed. Leaving the loop cancels the
   * call. `onOpen` receives a function that sends further requests, and does nothing after the end.
   */
  async *stream<Req, Res>(
    service: string,
    method: ChannelMethod<Req, Res, 'server_stream' | 'bidi_stream'>,
    request: Req,
    call: ChannelCall = {},
    onOpen?: (send: (request: Req) => void) => void,
  ): AsyncGenerator<Res, void, void> {
    for (let attempt = 0; ; attempt++) {
      const token = await this.login(call.timeoutMs)
      call.signal?.throwIfAborted()
      const answers = this.#open(service, method, request, call, token)
      this.#count(answers, call)
      const cancel = (): void => answers.cancel()
      call.signal?.addEventListener('abort', cancel)
      let isAnswered = false
      let isHalfEnded = false
      if (method.kind === 'bidi_stream') {
        let write: ((message: Uint8Array) => void) | undefined
        answers.once('metadata', () => {
          write = writerOf(answers)
          onHalfEnd(answers, () => {
            isHalfEnded = true
            cancel()
          })
        })
        const requests = answers as ClientDuplexStream<Req, Res>
        onOpen?.((more) => {
          // Requests keep their order: none overtakes those that grpc-js still holds.
          if (write !== undefined && requests.writableLength === 0) write(method.request.encode(more))
          else if (requests.writable) requests.write(more)
        })
      }
      try {
        for await (const answer of answers) {
          if (!isAnswered && this.#user !== undefined) refuseWatch(answer, attempt)
          isAnswered = true
          yield answer as Res
        }
        return
      } catch (error) {
        if (isHalfEnded) {
          const details = 'the stream ended without a status'
          throw Object.assign(error as ServiceError, { code: status.UNAVAILABLE, details })
        }
        if (!this.#isRefused(error, token) || isAnswered) throw error
        if (attempt === 0) continue
        // Users have changed again since the login. The owner of a long stream tries again later.
        throw method.kind === 'bidi_stream' ? failureOf(status.UNAVAILABLE, (error as ServiceError).details) : error
      } finally {
        call.signal?.removeEventListener('abort', cancel)
        cancel()
      }
    }
  }

  close(): void {
    this.channel.close()
  }

  /** Lets the process exit while only background streams are open. */
  #count(stream: ClientReadableStream<unknown>, { isBackground = false }: ChannelCall): void {
    if (!isBackground) {
      this.#hold(1)
      stream.once('status', () => this.#hold(-1))
      return
    }
    stream.once('metadata', () => {
      const session = sessionOf(stream)
      if (session === undefined) return
      this.#background.set(stream, session)
      if (this.#foreground === 0) session.unref()
    })
    stream.once('status', () => this.#background.delete(stream))
  }

  #hold(change: 1 | -1): void {
    this.#foreground += change
    if (this.#foreground !== (change === 1 ? 1 : 0)) return
    for (const session of this.#background.values()) {
      if (change === 1) session.ref()
      else session.unref()
    }
  }

  /** Whether the server has refused the token; the next call then logs in again. */
  #isRefused(error: unknown, token: string): boolean {
    if (this.#user === undefined || !TOKEN_REFUSED.has(callFailure(error)?.details ?? '')) return false
    // Another call may already have a new token.
    if (this.#token === token) this.#token = undefined
    return true
  }

  async #logIn(user: User, timeoutMs: number): Promise<string> {
    try {
      return (this.#token = await this.#authenticate(user, timeoutMs))
    } finally {
      this.#loggingIn = undefined
    }
  }

  async #authenticate(user: User, timeoutMs: number): Promise<string> {
    const { AuthService, AuthenticateRequest } = etcdserverpb
    const password = typeof user.password === 'string' ? user.password : await user.password()
    const request = Object.assign(new AuthenticateRequest(), { name: user.name, password })
    try {
      const { name, methods } = AuthService
      return (await this.#send(name, methods.authenticate, request, { timeoutMs }, '')).token
    } catch (error) {
      // As in etcd's clients: a server with authentication disabled accepts every user.
      if (callFailure(error)?.details.includes(AUTH_IS_OFF) === true) return ''
      throw error
    }
  }

  /** Uses the channel's own calls: `makeUnaryRequest` adds a stack trace, an emitter and interceptors to each. */
  #send<Req, Res>(
    service: string,
    method: ChannelMethod<Req, Res>,
    request: Req,
    call: ChannelCall,
    token: string,
  ): Promise<Res> {
    const { signal } = call
    return new Promise((resolve, reject) => {
      // A call that was canceled during the login has sent nothing.
      signal?.throwIfAborted()
      const [bytes, metadata] = [encode(method.request, request), metadataOf(call, token)]
      const { deadline = Infinity } = this.#deadline(call)
      const sent = this.channel.getChannel().createCall(`/${service}/${method.name}`, deadline, null, null, null)
      const cancel = (): void => sent.cancelWithStatus(status.CANCELLED, 'Cancelled on client')
      let received: Buffer | undefined
      this.#hold(1)
      sent.start(metadata, {
        onReceiveMetadata: () => call.onBegin?.(),
        onReceiveMessage: (message: Buffer) => void (received = message),
        onReceiveStatus: ({ code, details, metadata: trailers }) => {
          this.#hold(-1)
          signal?.removeEventListener('abort', cancel)
          if (code !== status.OK) return reject(failureOf(code, details, trailers))
          if (received === undefined) return reject(failureOf(status.UNIMPLEMENTED, 'No message received'))
          try {
            resolve(decode(method.response, received))
          } catch (error) {
            reject(failureOf(status.INTERNAL, `Response message parsing error: ${(error as Error).message}`))
          }
        },
      })
      sent.startRead()
      sent.sendMessageWithContext({}, bytes)
      sent.halfClose()
      signal?.addEventListener('abort', cancel)
    })
  }

  #open<Req, Res>(service: string, method: ChannelMethod<Req, Res>, request: Req, call: ChannelCall, token: string) {
    const path = `/${service}/${method.name}`
    const encoder = (message: Req): Buffer => encode(method.request, message)
    const decoder = (bytes: Buffer): Res => decode(method.response, bytes)
    const [metadata, options] = [metadataOf(call, token), this.#deadline(call)]
    if (method.kind === 'server_stream') {
      return this.channel.makeServerStreamRequest(path, encoder, decoder, request, metadata, options)
    }
    // Keep the request side open, since etcd's proxy ends a watch when it closes.
    const stream = this.channel.makeBidiStreamRequest(path, encoder, decoder, metadata, options)
    stream.write(request)
    return stream
  }

  #deadline({ timeoutMs = Infinity }: ChannelCall): { readonly deadline?: number } {
    return timeoutMs === Infinity ? {} : { deadline: this.#clock.wallMs() + timeoutMs }
  }
}

const metadataOf = ({ headers = {} }: ChannelCall, token: string): Metadata => {
  const metadata = new Metadata()
  for (const [name, value] of Object.entries(headers)) metadata.set(name, value)
  if (token !== '') metadata.set('token', token)
  return metadata
}

/** The same error as grpc-js makes of a status. */
const failureOf = (code: status, details: string, metadata = new Metadata()): ServiceError =>
  Object.assign(new Error(`${code} ${status[code]}: ${details}`), { code, details, metadata })

/** @throws ServiceError for a response that cancels a watch because of the token */
const refuseWatch = (response: unknown, attempt: number): void => {
  if (!(response instanceof etcdserverpb.WatchResponse && response.canceled)) return
  const { cancelReason } = response
  const reason = [...TOKEN_REFUSED].find((text) => cancelReason.endsWith(text))
  if (reason !== undefined) throw failureOf(status.UNAUTHENTICATED, reason)
  if (attempt === 0 && cancelReason.endsWith(DENIED)) throw failureOf(status.UNAUTHENTICATED, INVALID_TOKEN)
}

const encode = <T>(codec: Codec<T>, message: T): Buffer => {
  const bytes = codec.encode(message)
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
}

/** Decodes into a `Uint8Array`, not a `Buffer`, like a server in the same process. */
const decode = <T>(codec: Codec<T>, bytes: Buffer): T =>
  codec.decode(new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length), 0, bytes.length)
