// The proxy's connections to members. Calls go round robin to the connected ones, and wait while there is none.

import type { Clock, Logger, MemberLink, Timer } from '../../env/index.ts'

export interface LinksOptions {
  readonly clock: Clock
  readonly logger: Logger
  readonly linkTo: (endpoint: string) => MemberLink
}

export interface LinkWaiter {
  /** Called once, when a member is connected. */
  onConnected(): void
}

const POLL_MS = 10
const COMPLAIN_MS = 2000
/** Most waiting calls that one poll starts once a member is connected. */
const WAKES_MAX = 1024

export class UpstreamLinks {
  readonly #options: LinksOptions
  #links: readonly MemberLink[] = []
  #turn = 0
  readonly #waiting = new Set<LinkWaiter>()
  #polling: Timer | undefined

  constructor(options: LinksOptions) {
    this.#options = options
  }

  get endpoints(): string[] {
    return this.#links.map(({ endpoint }) => endpoint)
  }

  /** Replaces the endpoints. Calls in flight at removed endpoints may still finish. */
  use(endpoints: readonly string[]): void {
    const old = this.#links
    const linkOf = (endpoint: string) =>
      old.find((link) => link.endpoint === endpoint) ?? this.#options.linkTo(endpoint)
    this.#links = endpoints.map(linkOf)
    for (const link of old) if (!this.#links.includes(link)) link.close()
  }

  /** Starts connecting to all members. */
  connect(): void {
    for (const link of this.#links) link.connect()
  }

  /** Tells whether a member besides `tried` is connected. */
  hasOther(tried: readonly MemberLink[]): boolean {
    return this.#links.some((link) => !tried.includes(link) && link.connect())
  }

  /** Returns the next connected member besides `tried`. */
  next(tried: readonly MemberLink[]): MemberLink | undefined {
    for (let left = this.#links.length; left > 0; left--) {
      this.#turn = (this.#turn + 1) % this.#links.length
      const link = this.#links[this.#turn]!
      if (!tried.includes(link) && link.connect()) return link
    }
    return undefined
  }

  wait(waiter: LinkWaiter): void {
    this.#waiting.add(waiter)
    this.#polling ??= this.#poll()
  }

  withdraw(waiter: LinkWaiter): void {
    this.#waiting.delete(waiter)
  }

  close(): void {
    this.#polling?.cancel()
    this.use([])
  }

  /** Starts the one timer that looks for a connection on behalf of all waiting calls. */
  #poll(): Timer {
    const { clock, logger } = this.#options
    let pauseMs = COMPLAIN_MS
    let complainMs = clock.monotonicMs() + pauseMs / 2
    return clock.every(POLL_MS, () => {
      if (this.hasOther([])) this.#wake()
      else if (clock.monotonicMs() >= complainMs) {
        complainMs += pauseMs *= 2
        for (const { endpoint, failure } of this.#links)
          logger.warn('failed to reach endpoint', { endpoint, error: failure })
      }
    })
  }

  #wake(): void {
    let left = WAKES_MAX
    for (const waiter of this.#waiting) {
      if (left-- === 0) return
      this.#waiting.delete(waiter)
      waiter.onConnected()
    }
    this.#polling?.cancel()
    this.#polling = undefined
  }
}
