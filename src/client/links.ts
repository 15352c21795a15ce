// A client's links to its servers, and its lifetime: calls in flight when it closes still get their responses.

import { EMPTY_BYTES } from '../base/index.js'
import type { Clock } from '../env/index.js'
import { etcdserverpb } from '../proto/index.js'
import { type CallHook, type CallOptions, EtcdError } from './api.js'
import type { MethodOf, ServiceName, UnaryCalls, UnaryOptions } from './link.js'
import { QueueKeys } from './queue-key.js'
import { Renewals } from './renewals.js'
import { Servers, type ServersOptions } from './servers.js'
import { pause, shared, untilFirstOf } from './signals.js'

/** A watch that would miss events if history were compacted before it has caught up. */
export interface Follower {
  /** Resolves when the watch has passed `revision`, or after a short time. */
  catchUp(revision: number): Promise<void>
}

export interface Links extends UnaryCalls {
  readonly clock: Pick<Clock, 'monotonicMs' | 'after'>
  /** Default timeout of a call. */
  readonly timeoutMs: number
  /** Aborts when the client closes. */
  readonly closed: AbortSignal
  readonly life: Lifetime
  readonly renewals: Renewals
  readonly followers: Set<Follower>
  readonly queueKeys: QueueKeys
  /** Prefix of all keys, which callers do not see; empty for none. */
  readonly prefix: Uint8Array
  /**
   * Makes a single attempt; the caller knows how to continue. A bidirectional stream fails with UNAVAILABLE when its
   * first response is late, or when its server hangs. `onOpen` receives a function that sends further requests. A
   * background stream does not keep the process alive.
   * @throws EtcdError, or the reason of the signal
   */
  stream<Req, Res>(
    service: ServiceName,
    method: MethodOf<Req, Res, 'server_stream' | 'bidi_stream'>,
    request: Req,
    signal: AbortSignal,
    onOpen?: (send: (request: Req) => void) => void,
    isBackground?: boolean,
  ): AsyncGenerator<Res, void, void>
  /**
   * Runs `run` with a signal that also aborts after `timeoutMs`, if it is given.
   * @throws RangeError
   */
  within<T>(limits: CallOptions, run: (signal: AbortSignal | undefined) => Promise<T>): Promise<T>
  /** Resolves early when `signal` or `close` aborts. Keeps the process alive. */
  pause(ms: number, signal?: AbortSignal): Promise<void>
  /** Refuses new calls, ends watches and waits, and resolves when the calls in flight have their responses. */
  close(): Promise<void>
}

/** Number of references to inner lifetimes above which the ended ones are removed. */
const INNER_MIN = 64

/** Takes calls until it ends. */
export class Lifetime {
  readonly #over = new AbortController()
  /** Inner lifetimes, held weakly since programs make a namespace for each request and never close it. */
  #inner: WeakRef<Lifetime>[] = []
  #innerMax = INNER_MIN
  #inFlight = 0
  #onIdle: (() => void) | undefined
  /** Listeners that run just before the end, so that the calls which they start are still taken. */
  readonly onEnding = new Set<(reason: EtcdError) => void>()

  constructor() {
    shared(this.closed)
  }

  get closed(): AbortSignal {
    return this.#over.signal
  }

  /** Returns a lifetime that ends with this one or before. */
  inner(): Lifetime {
    const life = new Lifetime()
    if (this.closed.aborted) {
      life.#over.abort(this.closed.reason)
      return life
    }
    if (this.#inner.length >= this.#innerMax) {
      this.#inner = this.#inner.filter((each) => each.deref()?.closed.aborted === false)
      this.#innerMax = Math.max(INNER_MIN, 2 * this.#inner.length)
    }
    this.#inner.push(new WeakRef(life))
    return life
  }

  /** @throws EtcdError after the end */
  async run<T>(call: () => Promise<T>): Promise<T> {
    this.closed.throwIfAborted()
    this.#inFlight++
    try {
      return await call()
    } finally {
      if (--this.#inFlight === 0) this.#onIdle?.()
    }
  }

  /** Resolves when the calls under way have ended, or after `timeoutMs`. */
  async end(clock: Pick<Clock, 'after'>, timeoutMs: number): Promise<void> {
    const reason = new EtcdError('CANCELLED', 'the client is closed')
    this.#announce(reason)
    this.#abort(reason)
    if (this.#inFlight === 0) return
    await new Promise<void>((resolve) => {
      const timer = clock.after(timeoutMs, resolve)
      this.#onIdle = () => {
        timer.cancel()
        resolve()
      }
    })
  }

  #announce(reason: EtcdError): void {
    for (const listener of this.onEnding) listener(reason)
    for (const reference of this.#inner) {
      const life = reference.deref()
      if (life !== undefined) life.#announce(reason)
    }
  }

  #abort(reason: EtcdError): void {
    this.#over.abort(reason)
    for (const reference of this.#inner) {
      const life = reference.deref()
      if (life !== undefined) life.#abort(reason)
    }
    this.#inner = []
  }
}

export interface ServerLinksOptions extends ServersOptions {
  readonly timeoutMs: number
  readonly onCall?: CallHook | undefined
}

const PLAIN: CallHook = (_, run) => run()

/** Links to servers, shared by a client and its namespaces. */
export class ServerLinks implements Links {
  readonly #options: ServerLinksOptions
  readonly #onCall: CallHook
  readonly clock: Links['clock']
  readonly timeoutMs: number
  readonly life = new Lifetime()
  readonly servers: Servers
  readonly renewals: Renewals
  readonly followers = new Set<Follower>()
  readonly queueKeys: QueueKeys = new QueueKeys(this)
  readonly prefix = EMPTY_BYTES

  constructor(options: ServerLinksOptions) {
    this.#options = options
    this.clock = options.clock
    this.timeoutMs = options.timeoutMs
    this.#onCall = options.onCall ?? PLAIN
    const servers = (this.servers = new Servers(options))
    const { LeaseService } = etcdserverpb
    const method = LeaseService.methods.leaseKeepAlive
    this.renewals = new Renewals({
      clock: options.clock,
      servers,
      open: (link, request, signal, onOpen) =>
        this.#hooked(LeaseService, method, signal, (headers) =>
          servers.streamAt(link, LeaseService, method, request, { signal, headers, onOpen, isBackground: true }),
        ),
    })
  }

  get closed(): AbortSignal {
    return this.life.closed
  }

  unary<Req, Res>(
    service: ServiceName,
    method: MethodOf<Req, Res, 'unary'>,
    request: Req,
    options: UnaryOptions = {},
  ): Promise<Res> {
    const { repeatable = false, local = false, timeoutMs = this.timeoutMs } = options
    const { closed } = this
    return this.life.run(() =>
      this.within(options, (signal) => {
        const headers = {}
        return this.#onCall({ service: service.name, method: method.name, headers }, () =>
          this.servers.unary(service, method, request, { signal, repeatable, local, timeoutMs, headers, closed }),
        )
      }),
    )
  }

  async within<T>(
    { signal, timeoutMs }: CallOptions,
    run: (signal: AbortSignal | undefined) => Promise<T>,
  ): Promise<T> {
    if (timeoutMs === undefined) return run(signal)
    if (!(timeoutMs >= 0)) throw new RangeError('a call may take 0 or more milliseconds')
    const late = new AbortController()
    const timer = this.clock.after(timeoutMs, () =>
      late.abort(new EtcdError('DEADLINE_EXCEEDED', `no answer within ${timeoutMs} ms`)),
    )
    const sleep = this.#options.stayAwake()
    try {
      return await (signal === undefined ? run(late.signal) : untilFirstOf([signal, late.signal], run))
    } finally {
      sleep()
      timer.cancel()
    }
  }

  stream<Req, Res>(
    service: ServiceName,
    method: MethodOf<Req, Res, 'server_stream' | 'bidi_stream'>,
    request: Req,
    signal: AbortSignal,
    onOpen?: (send: (request: Req) => void) => void,
    isBackground = false,
  ): AsyncGenerator<Res, void, void> {
    return this.#hooked(service, method, signal, (headers) =>
      this.servers.stream(service, method, request, { signal, headers, onOpen, isBackground }),
    )
  }

  /** Runs a stream within the hook. */
  async *#hooked<Res>(
    service: ServiceName,
    method: { readonly name: string },
    signal: AbortSignal,
    open: (headers: Record<string, string>) => AsyncGenerator<Res, void, void>,
  ): AsyncGenerator<Res, void, void> {
    this.closed.throwIfAborted()
    signal.throwIfAborted()
    const headers = {}
    const end = await this.#began({ service: service.name, method: method.name, headers })
    try {
      yield* open(headers)
      end()
    } catch (error) {
      end(error as Error)
      throw error
    } finally {
      end()
    }
  }

  /** Starts the hook for a stream. The result ends it, once. */
  async #began(call: Parameters<CallHook>[0]): Promise<(error?: Error) => void> {
    if (this.#onCall === PLAIN) return () => undefined
    let end: (error?: Error) => void = () => undefined
    const ended = new Promise<void>((resolve, reject) => {
      end = (error) => (error === undefined ? resolve() : reject(error))
    })
    // The hook may ignore it.
    ended.catch(() => undefined)
    await new Promise<void>((resolve, reject) => {
      const run = (): Promise<void> => {
        resolve()
        return ended
      }
      this.#onCall(call, run).catch(reject)
    })
    return end
  }

  pause(ms: number, signal?: AbortSignal): Promise<void> {
    return pause(this.#options, ms, this.closed, signal)
  }

  async close(): Promise<void> {
    if (this.closed.aborted) return
    await this.life.end(this.clock, this.timeoutMs)
    this.renewals.close(this.closed.reason)
    this.servers.close()
  }
}
