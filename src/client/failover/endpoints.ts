// The way in which commands, the archiver and discovery reach a cluster, with any method of etcd's API.
//
//   any      makes one call at whichever member works, and repeats it only if that is safe
//   each     asks every endpoint
//   follow   runs a task at one member, and again at the next when that one is lost
//
// All endpoints are dialed side by side, and the first connection wins, so a dead one delays nothing.

import { parseEndpoint, untilAborted } from '../../base/index.ts'
import { errors, methodKindOf } from '../../proto/index.ts'
import { EtcdError } from '../api.ts'
import { type Link, type TypedMethod, NotSent, type ServiceName } from '../link/link.ts'
import { connectFailuresOf, withCause } from '../link/causes.ts'
import { LEARNER_ERROR_MESSAGE, isTransient, passes } from '../link/error-kinds.ts'
import { REQUIRE_LEADER, etcdErrorMessage } from '../link/retry.ts'
import { FIRST_ENDPOINT_HEAD_START_MS } from './search.ts'
import { Servers, type ServersOptions, failoverBackoffMs } from './servers.ts'
import { pause } from '../link/signals.ts'

/** A task that ran this long resets the backoff. */
const STEADY_MS = 10_000

export interface EndpointsOptions extends Pick<ServersOptions, 'clock' | 'stayAwake'> {
  readonly linkTo: (url: string) => Link
  /** Longest wait for a connection. This wait does not count against the timeout of a call. */
  readonly dialTimeoutMs: number
  /** Whether an endpoint that refuses is dialed again until the timeout, since it may be starting. Default: true. */
  readonly redials?: boolean | undefined
  /** Default timeout of a unary call; may be `Infinity`. Streams have none. */
  readonly timeoutMs: number
  /** Metadata of all requests. */
  readonly headers?: Readonly<Record<string, string>> | undefined
}

interface Limits {
  readonly signal?: AbortSignal | undefined
  readonly timeoutMs?: number | undefined
}

export interface AnyMemberCallOptions extends Limits {
  /** Allows the call to be executed twice. Default: only if the method changes nothing. */
  readonly repeatable?: boolean | undefined
}

interface EndpointCall extends Limits {
  /** Makes a member without a leader refuse the call, or end the stream. */
  readonly needsLeader?: boolean | undefined
  /** Further headers of this call. */
  readonly headers?: Readonly<Record<string, string>> | undefined
}

interface EndpointStream<Req> extends EndpointCall {
  /** Receives a function that sends further requests on a bidirectional stream. */
  readonly onOpen?: ((send: (request: Req) => void) => void) | undefined
  /** Runs when a part of a response arrives. */
  readonly onBytes?: (() => void) | undefined
}

/** One member. Each call is a single attempt, and fails with `EtcdError` or the reason of its signal. */
export interface Endpoint {
  /** The endpoint's URL, as the caller spelled it. */
  readonly url: string
  /** False for a URL that only `learn` has supplied. */
  readonly isGiven: boolean
  /** Returns an object that stays the same until another connection to the member is opened. */
  connection(): object
  unary<Req, Res>(
    service: ServiceName,
    method: TypedMethod<Req, Res, 'unary'>,
    request: Req,
    options?: EndpointCall,
  ): Promise<Res>
  /** Reads responses only as fast as they are consumed. Leaving the loop cancels the call. */
  stream<Req, Res>(
    service: ServiceName,
    method: TypedMethod<Req, Res, 'server_stream' | 'bidi_stream'>,
    request: Req,
    options?: EndpointStream<Req>,
  ): AsyncGenerator<Res, void, void>
}

export type EndpointOutcome<T> =
  | { readonly kind: 'ok'; readonly url: string; readonly value: T }
  | { readonly kind: 'failed'; readonly url: string; readonly error: unknown }

export interface FollowTaskOptions {
  readonly signal?: AbortSignal | undefined
  /** Decides whether the task runs again after `error`. Default: if the member was lost, not if it rejected a call. */
  readonly retries?: ((error: unknown) => boolean) | undefined
  /** Retries even if the very first connection fails. By default that throws, since the settings may be wrong. */
  readonly isPatient?: boolean | undefined
  /** Runs before each further attempt, and may throw to give up. `url` is undefined if no endpoint was reached. */
  readonly onLost?: ((error: unknown, url: string | undefined) => void | Promise<void>) | undefined
  /** Longest pause between two attempts. Default: half a second. */
  readonly pauseMaxMs?: number | undefined
}

export class Endpoints {
  readonly #options: EndpointsOptions
  readonly #servers: Servers
  readonly #closed = new AbortController()

  /** @throws Error without a URL, and for TLS settings that cannot be used */
  constructor(urls: readonly string[], options: EndpointsOptions) {
    if (urls.length === 0) throw new Error('it has no client URL')
    this.#options = options
    this.#servers = new Servers({ ...options, links: urls.map((url) => options.linkTo(url)) })
  }

  get urls(): readonly string[] {
    return this.#servers.links.map(({ endpoint }) => endpoint)
  }

  /**
   * Makes a call at a member that works. A write is repeated only if no member can have executed it: after any other
   * UNAVAILABLE or DEADLINE_EXCEEDED its outcome is unknown.
   * @throws EtcdError, or the reason of the signal
   */
  async any<Req, Res>(
    service: ServiceName,
    method: TypedMethod<Req, Res, 'unary'>,
    request: Req,
    { signal, timeoutMs = this.#options.timeoutMs, repeatable }: AnyMemberCallOptions = {},
  ): Promise<Res> {
    const { isRead = false, isLocal = false } = methodKindOf(service.name, method.name, request)
    await this.#connect(signal)
    try {
      return await this.#servers.unary(service, method, request, {
        signal,
        timeoutMs,
        repeatable: repeatable ?? isRead,
        local: isLocal,
        headers: { ...this.#options.headers },
        closed: this.#closed.signal,
      })
    } catch (error) {
      throw failureOf(error, signal)
    }
  }

  /** Runs `ask` for all endpoints at once, or with `isSerial` one after the other. Keeps their order; never rejects. */
  async each<T>(
    ask: (endpoint: Endpoint) => Promise<T>,
    { isSerial = false }: { readonly isSerial?: boolean } = {},
  ): Promise<EndpointOutcome<T>[]> {
    const outcomeAt = async (link: Link): Promise<EndpointOutcome<T>> => {
      try {
        return { kind: 'ok', url: link.endpoint, value: await ask(this.#endpointOf(link)) }
      } catch (error) {
        return { kind: 'failed', url: link.endpoint, error }
      }
    }
    const outcomes: Promise<EndpointOutcome<T>>[] = []
    for (const link of this.#servers.links) {
      outcomes.push(outcomeAt(link))
      if (isSerial) await outcomes.at(-1)
    }
    return Promise.all(outcomes)
  }

  /**
   * Runs `task` at one member until it resolves. After an interruption it runs again, at the next member that can be
   * reached, so it must know how to continue, and must not repeat a write whose outcome it does not know.
   * @throws any other failure of `task`, or the reason of the signal
   */
  async follow<T>(task: (endpoint: Endpoint) => Promise<T>, following: FollowTaskOptions = {}): Promise<T> {
    const { signal, retries = (error) => this.#mayWorkElsewhere(error), onLost, pauseMaxMs } = following
    const { clock } = this.#options
    let { isPatient = false } = following
    for (let failures = 0; ; failures++) {
      let link: Link | undefined
      let startMs = Infinity
      try {
        link = await this.#connect(signal)
        isPatient = true
        startMs = clock.monotonicMs()
        return await task(this.#endpointOf(link))
      } catch (error) {
        signal?.throwIfAborted()
        this.#closed.signal.throwIfAborted()
        if (link !== undefined) this.#leave(link, error)
        if (!isPatient || !retries(error)) throw error
        await onLost?.(error, link?.endpoint)
      }
      if (clock.monotonicMs() - startMs > STEADY_MS) failures = 0
      const pauseMs = failoverBackoffMs(failures, this.#servers.links.length, pauseMaxMs)
      if (pauseMs > 0) await pause(this.#options, pauseMs, this.#closed.signal, signal)
    }
  }

  /** Adds the client URLs that the cluster reports to the endpoints. They replace the URLs of the previous call. */
  learn(urls: readonly string[]): void {
    const targetOf = (url: string): string => parseEndpoint(url).target
    const { links, given } = this.#servers
    const found = [...new Map(urls.map((url) => [targetOf(url), url]))].flatMap(([target, url]) => {
      if (given.some(({ endpoint }) => targetOf(endpoint) === target)) return []
      try {
        return [links.find(({ endpoint }) => endpoint === url) ?? this.#options.linkTo(url)]
      } catch {
        // The TLS settings do not fit this URL. Skip it, so that the other URLs can still be used.
        return []
      }
    })
    this.#servers.replace({ found })
  }

  close(): void {
    this.#closed.abort(new EtcdError('CANCELLED', 'the client is closed'))
    this.#servers.close()
  }

  /**
   * Switches away from `link`. After a transient error the member may hang, so it is also probed; a probe without a
   * response replaces the connection.
   */
  #leave(link: Link, error: unknown): void {
    const { links } = this.#servers
    if (isTransient(error)) this.#servers.avoid(link)
    else this.#servers.prefer(links[(links.indexOf(link) + 1) % links.length]!)
  }

  #mayWorkElsewhere(error: unknown): boolean {
    const message = etcdErrorMessage(error)
    const isOfThisMember = message === LEARNER_ERROR_MESSAGE || message === errors.snapshotUnconfirmed.message
    return passes(error, 'opening') || (isOfThisMember && this.urls.length > 1)
  }

  /** Resolves with a link that has a connection, which is then the one in use. */
  async #connect(signal: AbortSignal | undefined): Promise<Link> {
    signal?.throwIfAborted()
    this.#closed.signal.throwIfAborted()
    const { links, inUse } = this.#servers
    // The race below costs half as much CPU time as a whole call.
    if (inUse.isConnected?.() === true) return inUse
    const at = links.indexOf(inUse)
    const decided = new AbortController()
    let isConnected = false
    const first = this.#dial(inUse, () => decided.abort()).then(() => {
      isConnected = true
      decided.abort()
      return inUse
    })
    const headStart = pause(this.#options, FIRST_ENDPOINT_HEAD_START_MS, decided.signal, signal)
    const others = [...links.slice(at + 1), ...links.slice(0, at)].map(async (link) => {
      await headStart
      if (isConnected) return inUse
      await this.#dial(link)
      return link
    })
    const link = await untilAborted(
      signal,
      Promise.any([first, ...others]).catch(({ errors }: { errors: NotSent[] }) => {
        // Reports a permanent error first: wrong settings affect all endpoints, and are the more useful explanation.
        const lasting = errors.find(({ isLasting }) => isLasting)
        if (lasting !== undefined) throw lasting.reason
        const all = new EtcdError('UNAVAILABLE', errors.map(({ message }) => message).join('; '))
        throw withCause(
          all,
          errors.flatMap(({ reason }) => connectFailuresOf(reason)),
        )
      }),
    )
    this.#servers.prefer(link)
    return link
  }

  /** @throws NotSent */
  async #dial(link: Link, onFailure?: () => void): Promise<void> {
    const { clock, dialTimeoutMs, redials = true } = this.#options
    const untilMs = clock.monotonicMs() + dialTimeoutMs
    try {
      await link.dial?.(dialTimeoutMs, false)
    } catch (error) {
      onFailure?.()
      const leftMs = untilMs - clock.monotonicMs()
      if (!redials || leftMs < FIRST_ENDPOINT_HEAD_START_MS || !(error instanceof NotSent) || error.isLasting)
        throw error
      await link.dial?.(leftMs, true)
    }
  }

  #endpointOf(link: Link): Endpoint {
    const { headers: common, timeoutMs: defaultMs } = this.#options
    const optionsOf = async ({ signal, timeoutMs, headers, needsLeader = false }: EndpointCall) => {
      await untilAborted(signal, this.#dial(link))
      return { signal, timeoutMs, headers: { ...common, ...headers, ...(needsLeader && REQUIRE_LEADER) } }
    }
    return {
      url: link.endpoint,
      isGiven: this.#servers.given.includes(link),
      connection: () => link.connection?.() ?? link,
      async unary(service, method, request, call = {}) {
        try {
          const options = await optionsOf({ ...call, timeoutMs: call.timeoutMs ?? defaultMs })
          return await link.unary(service, method, request, options)
        } catch (error) {
          throw failureOf(error, call.signal)
        }
      },
      async *stream(service, method, request, call = {}) {
        try {
          yield* link.stream(
            service,
            method,
            request,
            { ...(await optionsOf(call)), onBytes: call.onBytes },
            call.onOpen,
          )
        } catch (error) {
          throw failureOf(error, call.signal)
        }
      },
    }
  }
}

/** Returns the error for the caller. Timeouts get the message of etcd's clients, since grpc-js' lists internals. */
function failureOf(error: unknown, signal: AbortSignal | undefined): unknown {
  if (signal?.aborted === true) return signal.reason
  if (error instanceof NotSent) return error.reason
  const isLate = error instanceof EtcdError && error.code === 'DEADLINE_EXCEEDED'
  return isLate ? new EtcdError('DEADLINE_EXCEEDED', 'context deadline exceeded') : error
}
