// Makes the calls of one user on a gRPC channel. All logins happen here.
//
// A token becomes invalid when it expires, when the server restarts, or when users change. The server refuses it before
// it executes the call, so the call is repeated with a new token. A stream is repeated only before its first response.
// The server refuses a watch within its stream, by a first response that cancels it.

import { untilAborted } from '../../base/index.ts'
import { type Clock, Code, type Timer } from '../../env/index.ts'
import { etcdserverpb } from '../../proto/index.ts'
import {
  type CallFailure,
  type ChannelCallOptions,
  type GrpcChannel,
  asCallFailure,
  createCallFailure,
} from './channel.ts'
import type { TypedMethod } from '../link/link.ts'

export interface User {
  readonly name: string
  /** The password, or a function that is called for it before each login. */
  readonly password: string | (() => Promise<string>)
  /**
   * Gives up the token when a unary call times out. A restored etcd does not refuse an old token: it holds the call
   * until its new log reaches the token's index. Off by default, since logins add to the load of a slow cluster.
   */
  readonly logsInAfterTimeout?: boolean
}

const LOGIN_MS = 10_000
const INVALID_TOKEN = 'etcdserver: invalid auth token'
const OLD_REVISION = 'etcdserver: revision of auth store is old'
/** Maximum attempts without a login, as with a client certificate, while the call fails with `OLD_REVISION`. */
const CERTIFICATE_ATTEMPTS = 10
/** Errors that require a new login. The last one is for a client that connected while authentication was disabled. */
const TOKEN_REFUSED = new Set([INVALID_TOKEN, OLD_REVISION, 'etcdserver: user name is empty'])
/** etcd 3.4 and early versions of 3.5 refuse a watch with this error also for an invalid token. */
const DENIED = 'etcdserver: permission denied'
const AUTH_IS_OFF = 'authentication is not enabled'

type Channel = Pick<GrpcChannel, 'unary' | 'open'>
export type LoginClock = Pick<Clock, 'monotonicMs' | 'after'>

/** Adds the user's token to calls, and logs in when needed. Calls fail like those of `GrpcChannel`. */
export class UserChannel {
  readonly #channel: Channel
  readonly #user: User | undefined
  readonly #clock: LoginClock
  /** Token of the user: undefined before the first login and after a refusal, empty without authentication. */
  #token: string | undefined
  #loggingIn: Promise<string> | undefined

  /** Without a `user`, calls are not authenticated. */
  constructor(channel: Channel, user: User | undefined, clock: LoginClock) {
    this.#channel = channel
    this.#user = user
    this.#clock = clock
    this.#token = user === undefined ? '' : undefined
  }

  /**
   * Logs in once for all concurrent calls, each of which waits for its own `timeoutMs`. Resolves with `''` without a
   * user, and if authentication is disabled.
   */
  async login({ timeoutMs = LOGIN_MS, signal }: ChannelCallOptions = {}): Promise<string> {
    if (this.#token !== undefined) return this.#token
    const shared = this.#loggingIn
    if (shared === undefined) {
      const own = (this.#loggingIn = this.#authenticate(this.#user!, timeoutMs))
      try {
        return (this.#token = await own)
      } finally {
        if (this.#loggingIn === own) this.#loggingIn = undefined
      }
    }
    const untilMs = this.#clock.monotonicMs() + timeoutMs
    let timer: Timer | undefined
    try {
      const late = new Promise<never>((_, reject) => {
        timer = this.#clock.after(timeoutMs, () =>
          reject(createCallFailure(Code.deadlineExceeded, 'the login is late')),
        )
      })
      return await untilAborted(signal, Promise.race([shared, late]))
    } catch (error) {
      const leftMs = untilMs - this.#clock.monotonicMs()
      if (asCallFailure(error)?.code !== Code.deadlineExceeded || leftMs <= 0) throw error
      // The shared login hit the deadline of the call that started it. This call has time left, so it tries again.
      return await this.login({ timeoutMs: leftMs, signal })
    } finally {
      timer?.cancel()
    }
  }

  /** Lets later calls log in without waiting for a login on a silent connection. */
  abandonLogin(): void {
    this.#loggingIn = undefined
  }

  async unary<Req, Res>(
    service: string,
    method: TypedMethod<Req, Res, 'unary'>,
    request: Req,
    call: ChannelCallOptions = {},
  ): Promise<Res> {
    const startMs = this.#clock.monotonicMs()
    const isAnonymous = this.#user === undefined
    for (let attempt = 0; ; attempt++) {
      const earlier = this.#token
      const token = earlier ?? (await this.login(this.#rest(call, startMs)))
      const rest = isAnonymous && attempt === 0 ? call : this.#rest(call, startMs)
      try {
        return await this.#channel.unary(service, method, request, rest, token)
      } catch (error) {
        const isLate = asCallFailure(error)?.code === Code.deadlineExceeded
        // Keeps the token if this call had to wait for the login: the timeout may be due to that wait.
        if (isLate && this.#user?.logsInAfterTimeout === true && this.#token === earlier) this.#token = undefined
        const mayRepeat = isAnonymous
          ? asCallFailure(error)?.details === OLD_REVISION && attempt + 1 < CERTIFICATE_ATTEMPTS
          : this.#isRefused(error, token) && attempt === 0
        if (!mayRepeat) throw error
      }
    }
  }

  /**
   * Iterates over the responses to one request, reading only as fast as they are consumed. Leaving the loop cancels the
   * call. `onOpen` receives a function that sends further requests, and does nothing after the end.
   */
  async *stream<Req, Res>(
    service: string,
    method: TypedMethod<Req, Res, 'server_stream' | 'bidi_stream'>,
    request: Req,
    call: ChannelCallOptions = {},
    onOpen?: (send: (request: Req) => void) => void,
  ): AsyncGenerator<Res, void, void> {
    for (let attempt = 0; ; attempt++) {
      const token = await this.login(call)
      const stream = this.#channel.open(service, method, request, call, token, onOpen)
      let hasResponded = false
      try {
        for await (const response of stream.responses) {
          if (!hasResponded && this.#user !== undefined) refuseWatch(response, attempt)
          hasResponded = true
          yield response
        }
        return
      } catch (error) {
        if (!this.#isRefused(error, token) || hasResponded) throw error
        if (attempt === 0) continue
        // Even the new token was rejected, because users changed again. UNAVAILABLE makes watches and renewals retry.
        throw method.kind === 'bidi_stream'
          ? createCallFailure(Code.unavailable, (error as CallFailure).details)
          : error
      } finally {
        stream.close()
      }
    }
  }

  /** Tells whether the server has refused the token; the next call then logs in again. */
  #isRefused(error: unknown, token: string): boolean {
    if (this.#user === undefined || !TOKEN_REFUSED.has(asCallFailure(error)?.details ?? '')) return false
    // Another call may already have a new token.
    if (this.#token === token) this.#token = undefined
    return true
  }

  /** Returns the call's options with the timeout reduced by the time since `startMs`. */
  #rest(call: ChannelCallOptions, startMs: number): ChannelCallOptions {
    if (call.timeoutMs === undefined) return call
    return { ...call, timeoutMs: call.timeoutMs - (this.#clock.monotonicMs() - startMs) }
  }

  async #authenticate(user: User, timeoutMs: number): Promise<string> {
    const { AuthService, AuthenticateRequest } = etcdserverpb
    const password = typeof user.password === 'string' ? user.password : await user.password()
    const request = Object.assign(new AuthenticateRequest(), { name: user.name, password })
    try {
      const { name, methods } = AuthService
      return (await this.#channel.unary(name, methods.authenticate, request, { timeoutMs })).token
    } catch (error) {
      // As in etcd's clients: a server with authentication disabled accepts every user.
      if (asCallFailure(error)?.details.includes(AUTH_IS_OFF) === true) return ''
      throw error
    }
  }
}

/** @throws CallFailure for a response that cancels a watch because of the token */
const refuseWatch = (response: unknown, attempt: number): void => {
  if (!(response instanceof etcdserverpb.WatchResponse && response.canceled)) return
  const { cancelReason } = response
  const reason = [...TOKEN_REFUSED].find((text) => cancelReason.endsWith(text))
  if (reason !== undefined) throw createCallFailure(Code.unauthenticated, reason)
  if (attempt === 0 && cancelReason.endsWith(DENIED)) throw createCallFailure(Code.unauthenticated, INVALID_TOKEN)
}
