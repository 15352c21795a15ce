// Combines several servers: a call goes to the one in use, and to the next when that one is lost.
//
// Calls are repeated within their timeout if they change nothing, if repeating them has no further effect, or if the
// server cannot have executed them. Every other call fails with UNAVAILABLE, and may have happened.
//
// A server that hangs returns no error. After `FAILOVER_DELAY_MS` without a response, later calls use the next server,
// and a repeatable call is also sent there; the first response wins, and the other attempts are canceled. A read of
// many keys may be slow because it is large, so it stays where it is as long as that server responds to probes
// (`probes.ts`).
//
// Streams leave a server that fails a probe. With a single endpoint, streams and repeatable calls move to a new
// connection instead. After each move, writes and streams wait for a server that has shown that it can serve
// (`search.ts`).

import { type Clock, type Timer, pause as pauseUntil } from '../../env/index.ts'
import { etcdserverpb } from '../../proto/index.ts'
import { type ClientEvent, EtcdError } from '../api.ts'
import { type Link, type TypedMethod, NotSent, type ServiceName } from '../link/link.ts'
import { FAILOVER_DELAY_MS, AdaptiveTimeout, Probes, canServe } from './probes.ts'
import { HealthyMemberSearch } from './search.ts'
import {
  ALLOW_REDIRECT_HEADERS,
  NO_LEADER,
  REDIRECT_MESSAGE,
  REQUIRE_LEADER,
  backOffMs,
  etcdErrorMessage,
} from '../link/retry.ts'
import { LEARNER_ERROR_MESSAGE, PROPOSAL_DROPPED, kindOf } from '../link/error-kinds.ts'
import { type PauseEnvironment, pause, withoutListenerLimit } from '../link/signals.ts'

/** Time for which a server that did not respond is used only when all others are lost. */
const REST_MS = 10_000
/** A read of more keys than this may be large. */
const FEW_KEYS = 10
const PAUSE_MS_MAX = 500
/** Interval at which a client that has left its preferred server checks whether it can go back. */
const RETURN_MS = 1000
const ANY_MEMBER = {}
const NO_RESPONSE = 'no answer yet'
/** Reason with which a stream is canceled after its last read. Nobody sees it. */
const ENDED = Symbol('ended')

export interface ServersOptions extends PauseEnvironment {
  readonly links: readonly Link[]
  /** Makes the client return to the first link whenever it can serve again. Open streams stay where they are. */
  readonly prefersFirst?: boolean | undefined
  readonly clock: Pick<Clock, 'monotonicMs' | 'after'>
  readonly onEvent?: ((event: ClientEvent) => void) | undefined
}

export interface AttemptOptions {
  readonly signal: AbortSignal | undefined
  /** Allows the call to be executed twice. */
  readonly repeatable: boolean
  /** Lets one member respond without a quorum. */
  readonly local: boolean
  readonly timeoutMs: number
  /** Added to the metadata of the request. */
  readonly headers: Readonly<Record<string, string>>
  /** Aborts when the client closes. A call then still awaits its response, but no longer backs off to retry. */
  readonly closed: AbortSignal
}

export interface StreamOptions<Req> {
  readonly signal: AbortSignal
  /** Added to the metadata of the request. */
  readonly headers?: Readonly<Record<string, string>>
  /** Receives a function that sends further requests. */
  readonly onOpen?: (send: (request: Req) => void) => void
  /** Runs when a part of a response arrives. */
  readonly onBytes?: () => void
  /** A background stream does not keep the process alive. */
  readonly isBackground?: boolean
}

/** The response or error of one attempt. */
type AttemptOutcome<Res> = { readonly link: Link; readonly attempt: Promise<AttemptOutcome<Res>> } & (
  | { readonly response: Res }
  | { readonly error: unknown }
)

type Named = { readonly name: string }

export class Servers {
  readonly #options: ServersOptions
  readonly #probes: Probes
  /** Timeout for the first response on a stream. */
  readonly #patience = new AdaptiveTimeout()
  /** Links to the caller's endpoints, and to the members that were discovered. */
  #sources: { readonly given: readonly Link[]; readonly found: readonly Link[] }
  #links: readonly Link[]
  #inUse: Link
  /** True from a failover until a server has answered a probe. Writes and streams wait meanwhile. */
  #isInDoubt = false
  #search: HealthyMemberSearch | undefined
  /** Time at which each link that did not respond may be used again. */
  readonly #restUntilMs = new WeakMap<Link, number>()
  /** Cancels the loop of `#returnToFirst`. Set while the client is away from its preferred server. */
  #returning: AbortController | undefined
  #isClosed = false
  /** Called when the server in use is lost. */
  readonly onLost = new Set<() => void>()
  /** Errors of the kind `shut out` that these servers have given, as opposed to those of another client. */
  readonly shutOuts = new WeakSet<object>()

  constructor(options: ServersOptions) {
    this.#options = options
    this.#sources = { given: options.links, found: [] }
    this.#links = options.links
    this.#inUse = options.links[0]!
    this.#probes = new Probes({
      clock: options.clock,
      hasChoice: () => this.#links.length > 1,
      onSilent: (link) => this.#rest(link),
    })
  }

  get links(): readonly Link[] {
    return this.#links
  }

  get given(): readonly Link[] {
    return this.#sources.given
  }

  get inUse(): Link {
    return this.#inUse
  }

  #demands(): Readonly<Record<string, string>> {
    return this.#links.length > 1 ? ALLOW_REDIRECT_HEADERS : REQUIRE_LEADER
  }

  /** Replaces the given or the discovered links. Dropped links are closed: their calls finish, their streams move. */
  replace(sources: { readonly given: readonly Link[] } | { readonly found: readonly Link[] }): void {
    const old = this.#links
    this.#sources = { ...this.#sources, ...sources }
    const links = (this.#links = [...new Set([...this.#sources.found, ...this.#sources.given])])
    if (!links.includes(this.#inUse)) this.#inUse = links[0]!
    for (const link of old) {
      if (links.includes(link)) {
        this.#probes.schedule(link)
        continue
      }
      this.#probes.moveStreams(link, `${link.endpoint} is no longer in use`)
      link.close()
    }
  }

  prefer(link: Link): void {
    if (this.#links.includes(link)) this.#inUse = link
    void this.#returnToFirst()
  }

  /** With `prefersFirst`, probes the first link until it can serve, and then switches back to it. Never rejects. */
  async #returnToFirst(): Promise<void> {
    const { clock, links, prefersFirst } = this.#options
    const first = links[0]!
    if (prefersFirst !== true || this.#inUse === first || this.#returning !== undefined || this.#isClosed) return
    const { signal } = (this.#returning = new AbortController())
    while (this.#inUse !== first && !signal.aborted) {
      await pauseUntil(clock, RETURN_MS, signal)
      // Waits out `REST_MS`. Otherwise a server that answers probes but is slow for calls would be chosen again every
      // second.
      const isResting = clock.monotonicMs() < (this.#restUntilMs.get(first) ?? 0)
      if (signal.aborted || isResting || !(await canServe(first, clock, signal))) continue
      this.#inUse = first
      this.#isInDoubt = false
    }
    this.#returning = undefined
  }

  /** @throws EtcdError, or the reason of the signal */
  async unary<Req, Res>(
    service: ServiceName,
    method: TypedMethod<Req, Res, 'unary'>,
    request: Req,
    { signal, repeatable, local, timeoutMs, closed, headers: given }: AttemptOptions,
  ): Promise<Res> {
    const { clock } = this.#options
    const untilMs = clock.monotonicMs() + timeoutMs
    withoutListenerLimit(signal)
    const headers = { ...given, ...(local ? ANY_MEMBER : this.#demands()) }
    const isLarge = repeatable && mayBeLarge(request)
    /** Attempts in flight. Those that may race with an attempt at another server have a controller to cancel them. */
    const open = new Map<Promise<AttemptOutcome<Res>>, AbortController | undefined>()
    const send = (link: Link): void => {
      const hasChoice = this.#links.length > 1
      const own = hasChoice && repeatable ? new AbortController() : undefined
      const probeState = this.#probes.of(link)
      const options = {
        signal: own?.signal ?? signal,
        timeoutMs: untilMs - clock.monotonicMs(),
        connectMs: hasChoice ? FAILOVER_DELAY_MS : undefined,
        headers,
      }
      const attempt: Promise<AttemptOutcome<Res>> = link.unary(service, method, request, options).then(
        (response) => {
          if (!local) probeState.isHeard = true
          return { link, attempt, response }
        },
        (error: unknown) => ({ link, attempt, error }),
      )
      open.set(attempt, own)
    }
    /** Links that have failed permanently. */
    let useless: readonly Link[] = []
    let lastReason: EtcdError | undefined
    try {
      for (let attempt = 0; ; attempt++) {
        if (this.#isInDoubt && !repeatable && !local) {
          const isOver = await this.#awaitSearch(untilMs - clock.monotonicMs(), signal)
          if (!isOver) throw lastReason ?? new EtcdError('DEADLINE_EXCEEDED', 'no member can serve')
        }
        signal?.throwIfAborted()
        const link = this.#inUse
        send(link)
        const isLast = !repeatable || (this.#links.length > 1 && attempt + 1 >= this.#links.length)
        const outcome = await this.#firstOf([...open.keys()], link, attempt, isLast, isLarge, local, signal)
        if (outcome === undefined) {
          this.#retry(link, service, method, new EtcdError('UNAVAILABLE', NO_RESPONSE))
          continue
        }
        open.delete(outcome.attempt)
        if ('response' in outcome) return outcome.response
        const { error } = outcome
        if (kindOf(error) === 'shut out') this.shutOuts.add(error as EtcdError)
        // A dropped proposal says nothing against its member, so the client stays there.
        const isDropped = etcdErrorMessage(error) === PROPOSAL_DROPPED
        const reason = isDropped ? (error as EtcdError) : this.#lost(outcome.link, error)
        const said = reason?.message
        const isRefused =
          isDropped || said === LEARNER_ERROR_MESSAGE || said === REDIRECT_MESSAGE || (said === NO_LEADER && !local)
        const mayRepeat = repeatable || error instanceof NotSent || isRefused
        const pauseMs = failoverBackoffMs(attempt, this.#links.length)
        if (error instanceof NotSent && error.isLasting) useless = [...useless, outcome.link]
        const isHopeless = this.#links.every((each) => useless.includes(each))
        if (reason === undefined || isHopeless || !mayRepeat || clock.monotonicMs() + pauseMs >= untilMs) {
          throw reason ?? error
        }
        if (pauseMs > 0 && closed.aborted) throw closed.reason
        lastReason = reason
        this.#retry(outcome.link, service, method, reason)
        if (pauseMs > 0) await pause(this.#options, pauseMs, closed, signal)
      }
    } finally {
      for (const loser of open.values()) loser?.abort()
    }
  }

  /**
   * Waits for the search for a server that can serve; resolves with false on timeout. If the search finds none, the
   * call is sent to the current server, and gets that server's error.
   * @throws the reason of the signal
   */
  async #awaitSearch(timeoutMs: number, signal: AbortSignal | undefined): Promise<boolean> {
    const { clock } = this.#options
    const untilMs = clock.monotonicMs() + timeoutMs
    if (this.#search?.isOver !== false) {
      const links = [...new Set([this.#inUse, ...this.#links])]
      this.#search = new HealthyMemberSearch(this.#options).start(links, (link) => {
        this.prefer(link)
        this.#isInDoubt = false
      })
    }
    await this.#search.wait(timeoutMs, signal)
    // Callers with short timeouts end each search before it has replaced a dead connection. A probe outlasts them.
    if (this.#isInDoubt && (signal?.aborted === true || clock.monotonicMs() >= untilMs))
      this.#probes.suspect(this.#inUse)
    signal?.throwIfAborted()
    return clock.monotonicMs() < untilMs
  }

  /** Resolves with the first outcome, or with undefined when it is time to try another server too. */
  async #firstOf<T>(
    open: readonly Promise<T>[],
    link: Link,
    attempt: number,
    isLast: boolean,
    isLarge: boolean,
    local: boolean,
    signal: AbortSignal | undefined,
  ): Promise<T | undefined> {
    // Calls at a single endpoint are monitored by probes. Local calls are not: a probe needs a quorum, and they must
    // work without one.
    const isGuarded = this.#links.length === 1 && link.redial !== undefined && !local
    if (this.#links.length === 1 && !isGuarded && open.length === 1 && signal === undefined) return await open[0]!
    const { calls } = this.#probes.of(link)
    let timer: Timer | undefined
    let isOver = false
    let giveWay!: () => void
    let onAbort!: () => void
    try {
      return await new Promise((resolve, reject) => {
        giveWay = () => {
          if (!isLast) resolve(undefined)
        }
        onAbort = () => {
          reject(signal!.reason as Error)
          // If the signal aborted because of a timeout, later calls use another server, which may be quicker.
          this.#lost(link, signal!.reason)
        }
        const wait = (): void => {
          timer = this.#options.clock.after(FAILOVER_DELAY_MS * 2 ** Math.min(attempt, 4), () => void onLate())
        }
        const onLate = async (): Promise<void> => {
          const isBusy = isLarge && (await this.#probes.isAlive(link))
          if (isOver) return
          if (isBusy) return wait()
          this.avoid(link)
          giveWay()
        }
        // Passes `resolve` unwrapped: only then does V8 include the callers in an error's async stack trace.
        for (const each of open) void each.then(resolve)
        if (signal?.aborted === true) return onAbort()
        signal?.addEventListener('abort', onAbort)
        if (this.#links.length > 1) wait()
        if (!isGuarded) return
        calls.add(giveWay)
        this.#probes.schedule(link)
      })
    } finally {
      isOver = true
      timer?.cancel()
      calls.delete(giveWay)
      signal?.removeEventListener('abort', onAbort)
    }
  }

  /** Opens a stream at the server in use, without retries. `Channel.stream` has the contract. */
  async *stream<Req, Res>(
    service: ServiceName,
    method: TypedMethod<Req, Res, 'server_stream' | 'bidi_stream'>,
    request: Req,
    options: StreamOptions<Req>,
  ): AsyncGenerator<Res, void, void> {
    const { clock } = this.#options
    const { signal } = options
    if (this.#isInDoubt && method.kind === 'bidi_stream') await this.#awaitSearch(Infinity, signal)
    const link = this.#inUse
    const probeState = this.#probes.of(link)
    const over = new AbortController()
    let failRead: ((reason: unknown) => void) | undefined
    let timer: Timer | undefined
    /** Ends the stream at once, also while nobody reads it or while the link still connects. */
    const end = (reason: unknown): void => {
      timer?.cancel()
      unguard?.()
      signal.removeEventListener('abort', onAbort)
      failRead?.(reason)
      over.abort(reason)
    }
    const onAbort = (): void => end(signal.reason)
    const move = (error: EtcdError): void => {
      end(error)
      this.#retry(link, service, method, error)
    }
    signal.throwIfAborted()
    // Only bidirectional streams are moved away from a hanging server, since their callers know how to resume.
    const unguard = method.kind === 'bidi_stream' ? this.#probes.guard(link, move) : undefined
    withoutListenerLimit(signal).addEventListener('abort', onAbort)
    const [startMs, limitMs] = [clock.monotonicMs(), this.#patience.ms]
    if (unguard !== undefined && this.#links.length > 1) {
      timer = clock.after(limitMs, () => {
        this.#patience.missed(limitMs)
        move(new EtcdError('UNAVAILABLE', `no answer within ${limitMs} ms`))
        this.avoid(link)
      })
    }
    const responses = this.streamAt(link, service, method, request, { ...options, signal: over.signal })
    try {
      for (;;) {
        over.signal.throwIfAborted()
        const next = await new Promise<IteratorResult<Res, void>>((resolve, reject) => {
          failRead = reject
          responses.next().then(resolve, reject)
        })
        if (next.done === true) return
        if (timer !== undefined) this.#patience.responded(clock.monotonicMs() - startMs)
        timer?.cancel()
        timer = undefined
        probeState.isHeard = true
        yield next.value
      }
    } finally {
      end(ENDED)
      responses.return().catch(() => undefined)
    }
  }

  /**
   * Opens a stream that stays at `link` until it fails.
   * @throws EtcdError
   */
  async *streamAt<Req, Res>(
    link: Link,
    service: ServiceName,
    method: TypedMethod<Req, Res, 'server_stream' | 'bidi_stream'>,
    request: Req,
    { signal, headers, onOpen, onBytes, isBackground }: StreamOptions<Req>,
  ): AsyncGenerator<Res, void, void> {
    try {
      const options = { signal, headers: { ...headers, ...this.#demands() }, onBytes, isBackground }
      yield* link.stream(service, method, request, options, onOpen)
    } catch (error) {
      signal.throwIfAborted()
      const reason = this.#lost(link, error)
      // Reports a retry, because watches and lease renewals continue on another stream.
      if (reason !== undefined && method.kind === 'bidi_stream') this.#retry(link, service, method, reason)
      throw reason ?? error
    }
  }

  /** Reports that a response on a stream of `streamAt` is overdue. */
  onLate(link: Link, service: ServiceName, method: Named): void {
    this.avoid(link)
    this.#retry(link, service, method, new EtcdError('UNAVAILABLE', NO_RESPONSE))
  }

  close(): void {
    this.#isClosed = true
    this.#returning?.abort()
    this.#probes.close()
    for (const link of this.#links) link.close()
  }

  #retry({ endpoint }: Link, service: ServiceName, method: Named, error: Error): void {
    this.#options.onEvent?.({ type: 'retry', endpoint, service: service.name, method: method.name, error })
  }

  /**
   * Returns the error if the server was lost, and switches to the next server. Returns undefined if the server is
   * available.
   */
  #lost(link: Link, error: unknown): EtcdError | undefined {
    const reason = error instanceof NotSent ? error.reason : error
    if (!(reason instanceof EtcdError)) return undefined
    if (reason.message === LEARNER_ERROR_MESSAGE && this.#links.length > 1) {
      this.avoid(link)
      return new EtcdError('UNAVAILABLE', LEARNER_ERROR_MESSAGE)
    }
    const isLost = reason.code === 'UNAVAILABLE'
    // After a timeout the server may still be available, but another one may be faster.
    if (isLost || reason.code === 'DEADLINE_EXCEEDED') {
      this.#moveFrom(link)
      this.#probes.suspect(link)
    }
    return isLost ? reason : undefined
  }

  /** Avoids `link` for `REST_MS`, and probes it. */
  avoid(link: Link): void {
    this.#rest(link)
    this.#probes.suspect(link)
  }

  #rest(link: Link): void {
    this.#restUntilMs.set(link, this.#options.clock.monotonicMs() + REST_MS)
    this.#moveFrom(link)
  }

  /** Switches to the next server that is not being avoided. If all are, takes the one whose `REST_MS` ends first. */
  #moveFrom(link: Link): void {
    if (this.#inUse !== link) return
    const links = this.#links
    const nowMs = this.#options.clock.monotonicMs()
    const restOf = (each: Link): number => Math.max(nowMs, this.#restUntilMs.get(each) ?? 0)
    const at = links.indexOf(link)
    const others = [...links.slice(at + 1), ...links.slice(0, at)]
    this.#inUse = others.reduce((best, other) => (restOf(other) < restOf(best) ? other : best), others[0] ?? link)
    this.#isInDoubt = others.length > 0
    for (const listener of this.onLost) listener()
    void this.#returnToFirst()
  }
}

const mayBeLarge = (request: unknown): boolean => {
  if (request instanceof etcdserverpb.RangeRequest) {
    return request.rangeEnd.length > 0 && !(request.limit > 0 && request.limit <= FEW_KEYS)
  }
  if (!(request instanceof etcdserverpb.TxnRequest)) return false
  return [request.success, request.failure].some(
    (all) => all.length > FEW_KEYS || all.some((each) => mayBeLarge(each.requestRange ?? each.requestTxn)),
  )
}

/** Returns the backoff after a failed attempt: 0 until every server has been tried once. */
export const failoverBackoffMs = (attempt: number, links: number, maxMs = PAUSE_MS_MAX): number =>
  attempt + 1 < links ? 0 : backOffMs(attempt - links, maxMs)
