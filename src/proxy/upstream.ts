// The proxy's way to the cluster: calls go to the connected members in turn, and wait while there is none.
//
// A call is repeated only if no member can have executed it, or if it changes nothing. Unlike the client's `Servers`,
// this adds no timeout and no header, and sends no second attempt beside a slow one: those are choices of the caller.

import { EtcdError, type Link, type MethodOf, NotSent, type ServiceName, errorOf, pause } from '../client/index.js'
import { type Clock, Code, type Logger, type Status, type Timer } from '../env/index.js'
import { errors, etcdserverpb } from '../proto/index.js'
import { PROXY_LIMITS } from './limits.js'
import { intoNamespace, outOfNamespace } from './namespace.js'

export type Headers = Readonly<Record<string, string>>

/** The caller of a request. */
export interface Origin {
  readonly headers: Headers
  readonly signal: AbortSignal
}

export interface MemberLink extends Link {
  /** Tells whether there is a connection, and starts one if there is none. */
  connect(): boolean
}

export interface UpstreamOptions {
  readonly clock: Clock
  readonly logger: Logger
  readonly linkTo: (endpoint: string) => MemberLink
  /** Prefix of all keys; empty for none. */
  readonly namespace: Uint8Array
  readonly sendBytesMax: number
}

const LOOK_MS = 10
const COMPLAIN_MS = 2000
const REPEATABLE: ReadonlySet<string> = new Set(['Range', 'LeaseTimeToLive', 'LeaseLeases', 'MemberList', 'Leader'])
const { MaintenanceService, StatusRequest } = etcdserverpb

export const failure = ({ code, message }: Status): EtcdError => errorOf(code, message)

/** Tells whether the member or its connection has failed, so that another attempt may succeed. */
export const isLost = (error: unknown): boolean =>
  error instanceof EtcdError && (error.code === 'UNAVAILABLE' || error.code === 'CANCELLED')

/** Resolves after `ms`, or early when `signal` aborts. */
export const rest = (clock: Clock, ms: number, signal: AbortSignal): Promise<void> =>
  pause({ clock, stayAwake: () => () => undefined }, ms, signal)

export const message = <T extends object>(Message: new () => T, fields: Partial<T>): T =>
  Object.assign(new Message(), fields)

export class Upstream {
  readonly #options: UpstreamOptions
  #links: readonly MemberLink[] = []
  #turn = 0
  /** Calls that wait for a connection. */
  readonly #waiting = new Set<() => void>()
  #looking: Timer | undefined
  #calls = 0
  #callBytes = 0

  constructor(options: UpstreamOptions) {
    this.#options = options
  }

  get endpoints(): string[] {
    return this.#links.map(({ endpoint }) => endpoint)
  }

  /** Replaces the endpoints. Calls under way on the others still end. */
  use(endpoints: readonly string[]): void {
    const old = this.#links
    const linkOf = (endpoint: string) =>
      old.find((link) => link.endpoint === endpoint) ?? this.#options.linkTo(endpoint)
    this.#links = endpoints.map(linkOf)
    for (const link of old) if (!this.#links.includes(link)) link.close()
    for (const link of this.#links) link.connect()
  }

  /** @throws EtcdError, or the reason of the signal */
  async ask<Req, Res>(
    service: ServiceName,
    method: MethodOf<Req, Res, 'unary'>,
    request: Req,
    origin: Origin,
  ): Promise<Res> {
    const bytes = this.#encode(method, request)
    if (this.#calls >= PROXY_LIMITS.calls || this.#callBytes >= PROXY_LIMITS.callBytes) {
      throw failure(errors.tooManyRequests)
    }
    this.#calls++
    this.#callBytes += bytes.length
    try {
      for (const tried: MemberLink[] = []; ;) {
        const link = this.#next(tried) ?? (await this.#connected(origin.signal))
        try {
          const response = await link.unary(service, { ...method, request: ENCODED }, bytes, origin)
          return outOfNamespace(response, this.#options.namespace)
        } catch (error) {
          origin.signal.throwIfAborted()
          if (error instanceof NotSent) continue
          tried.push(link)
          const mayRepeat = isRefusal(error, origin) || (isLost(error) && REPEATABLE.has(method.name))
          if (!mayRepeat || !this.#hasOther(tried)) throw error
        }
      }
    } finally {
      this.#calls--
      this.#callBytes -= bytes.length
    }
  }

  /**
   * Iterates over the responses of one member, as fast as they are consumed. Until the first one, a failed member is
   * replaced; `onOpen` then runs again. @throws EtcdError, or the reason of the signal
   */
  async *stream<Req, Res>(
    service: ServiceName,
    method: MethodOf<Req, Res, 'server_stream' | 'bidi_stream'>,
    request: Req,
    origin: Origin,
    onOpen?: (send: (request: Req) => void) => void,
  ): AsyncGenerator<Res, void, void> {
    const bytes = this.#encode(method, request)
    const opened = (send: (bytes: Uint8Array) => void) => onOpen?.((more) => send(method.request.encode(more)))
    for (let tried: MemberLink[] = []; ;) {
      const link = this.#next(tried) ?? (await this.#connected(origin.signal))
      let isAnswered = false
      try {
        for await (const response of link.stream(service, { ...method, request: ENCODED }, bytes, origin, opened)) {
          origin.signal.throwIfAborted()
          isAnswered = true
          yield outOfNamespace(response, this.#options.namespace)
        }
        return
      } catch (error) {
        origin.signal.throwIfAborted()
        if (error instanceof NotSent) continue
        const isRefused = isRefusal(error, origin)
        if (isAnswered || !(isRefused || isLost(error))) throw error
        tried.push(link)
        if (this.#hasOther(tried)) continue
        if (isRefused) throw error
        tried = []
        await rest(this.#options.clock, 10 * LOOK_MS, origin.signal)
      }
    }
  }

  close(): void {
    this.#looking?.cancel()
    this.use([])
  }

  #encode<Req>(method: MethodOf<Req, unknown>, request: Req): Uint8Array {
    const { namespace, sendBytesMax } = this.#options
    const bytes = method.request.encode(intoNamespace(request, namespace))
    if (bytes.length <= sendBytesMax) return bytes
    throw errorOf(
      Code.resourceExhausted,
      `trying to send message larger than max (${bytes.length} vs. ${sendBytesMax})`,
    )
  }

  #hasOther(tried: readonly MemberLink[]): boolean {
    return this.#links.some((link) => !tried.includes(link) && link.connect())
  }

  #next(tried: readonly MemberLink[]): MemberLink | undefined {
    for (let left = this.#links.length; left > 0; left--) {
      this.#turn = (this.#turn + 1) % this.#links.length
      const link = this.#links[this.#turn]!
      if (!tried.includes(link) && link.connect()) return link
    }
    return undefined
  }

  async #connected(signal: AbortSignal): Promise<MemberLink> {
    for (;;) {
      signal.throwIfAborted()
      const link = this.#next([])
      if (link !== undefined) return link
      this.#looking ??= this.#look()
      await new Promise<void>((resolve) => {
        const wake = (): void => {
          this.#waiting.delete(wake)
          signal.removeEventListener('abort', wake)
          resolve()
        }
        this.#waiting.add(wake)
        signal.addEventListener('abort', wake)
      })
    }
  }

  /** Starts the one timer that looks for a connection on behalf of all waiting calls. */
  #look(): Timer {
    const { clock } = this.#options
    let pauseMs = COMPLAIN_MS
    let complainMs = clock.monotonicMs() + pauseMs / 2
    return clock.every(LOOK_MS, () => {
      if (this.#hasOther([])) {
        this.#looking?.cancel()
        this.#looking = undefined
        for (const wake of this.#waiting) wake()
      } else if (clock.monotonicMs() >= complainMs) {
        complainMs += pauseMs *= 2
        for (const link of this.#links) this.#complain(link)
      }
    })
  }

  /** Logs why there is no connection, which only the error of a call tells. */
  #complain(link: MemberLink): void {
    const options = { headers: {}, timeoutMs: COMPLAIN_MS }
    link
      .unary(MaintenanceService, MaintenanceService.methods.status, new StatusRequest(), options)
      .catch((error: unknown) => {
        this.#options.logger.warn('failed to reach endpoint', { endpoint: link.endpoint, error })
      })
  }
}

/** Codec of requests that are encoded already. */
const ENCODED = { encode: (bytes: Uint8Array) => bytes, decode: (bytes: Uint8Array) => bytes }

/** Tells whether a member has refused a call before executing it, for a reason that may not hold for the others. */
export const isRefusal = (error: unknown, { headers }: Pick<Origin, 'headers'>): boolean =>
  error instanceof EtcdError &&
  (error.message === errors.notSupportedForLearner.message ||
    (error.message === errors.noLeader.message && headers.hasleader !== undefined))
