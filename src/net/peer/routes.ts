// Chooses how one member is reached. In order of preference:
//
//   1. its listed peer URLs
//   2. a URL that the member advertises, or that --initial-cluster has for its name
//   3. a callback: the member dials us (`callback.ts`)
//
// The last two are detours. One begins only after the member has responded at none of its listed URLs, and while it
// lasts, the better routes are probed one at a time. A URL of the second kind is probed before a lane uses it, so that
// an outdated one never delays a link.

import type { Route } from './context.ts'
import type { DialCause, DialFailure } from '../grpc/dial-failure.ts'
import { PEER_LIMITS } from './limits.ts'

/** etcd's default of --initial-advertise-peer-urls, which says nothing about where a member is. */
const DEFAULT_URL = 'http://localhost:2380'

export interface RoutesOwner {
  /** Returns the URLs that the member advertises or has in --initial-cluster. They may include listed ones. */
  otherUrls(): readonly string[]
  /** Returns the route of a callback, if the member offers one now. */
  callback(): Route | undefined
  /** Resolves with undefined when the member responds at `url`, otherwise with the reason. Never rejects. */
  probe(url: string): Promise<string | undefined>
  /** Called when a detour begins, changes or ends. */
  onDetour(detour: Route | undefined): void
}

export class Routes {
  readonly #owner: RoutesOwner
  #listed: readonly Route[] = []
  #detour: Route | undefined
  /** Why each listed URL has failed. Cleared when the member responds at one of them. */
  readonly #failures = new Map<string, DialFailure>()
  #probes = 0
  #isProbing = false
  #probedMs = Number.NEGATIVE_INFINITY

  constructor(owner: RoutesOwner, urls: readonly string[]) {
    this.#owner = owner
    this.setUrls(urls)
  }

  /** Routes to try in order. */
  get current(): readonly Route[] {
    return this.#detour === undefined ? this.#listed : [this.#detour]
  }

  get detour(): Route | undefined {
    return this.#detour
  }

  /** Why the member cannot be reached at its listed URLs; empty until all of them have failed. */
  get failure(): string {
    return this.#isLost() ? [...this.#failures.values()].map(({ text }) => text).join('; ') : ''
  }

  /** Cause of the last part of `failure`. */
  get cause(): DialCause | undefined {
    return this.#isLost() ? [...this.#failures.values()].at(-1)?.cause : undefined
  }

  #isLost(): boolean {
    return this.#listed.every(({ url }) => this.#failures.has(url))
  }

  /** Replaces the listed URLs. A detour stays in use until the member responds at one of the new ones. */
  setUrls(urls: readonly string[]): void {
    this.#listed = urls.map((url) => ({ url, isDetour: false }))
    this.#failures.clear()
    this.#probes = 0
    this.#probedMs = Number.NEGATIVE_INFINITY
  }

  /** The member has responded to a dial on `route`, if only with a refusal. */
  onResponded(route: Route): void {
    if (!route.isDetour) this.#failures.clear()
  }

  /** A dial on `route` did not lead to the member. */
  onFailed(route: Route, failure: DialFailure): void {
    if (route === this.#detour) return this.#take(undefined)
    if (!this.#listed.includes(route)) return
    this.#failures.set(route.url, failure)
    if (this.#isLost() && this.#detour === undefined) this.#take(this.#owner.callback())
  }

  /** Ends a detour, and discards the probe under way. */
  reset(): void {
    this.#detour = undefined
    this.setUrls(this.#listed.map(({ url }) => url))
  }

  /** Called periodically. While the listed URLs fail, probes one alternative route every `probeMs`. */
  check(nowMs: number): void {
    if (this.#detour === undefined && (this.#failures.size === 0 || !this.#isLost())) return
    if (this.#isProbing || nowMs - this.#probedMs < PEER_LIMITS.probeMs) return
    const better = this.#better()
    if (better.length === 0) return
    this.#probedMs = nowMs
    void this.#probe(better[this.#probes++ % better.length]!)
  }

  /** Returns the routes to probe. Without a detour the lanes try the listed ones themselves. */
  #better(): readonly Route[] {
    const listed = this.#listed
    if (this.#detour !== undefined && this.#detour.connect === undefined) return listed
    const others = [...new Set(this.#owner.otherUrls())]
      .filter((url) => url !== DEFAULT_URL && !listed.some((route) => route.url === url))
      .map((url) => ({ url, isDetour: true }))
    return this.#detour === undefined ? others : [...listed, ...others]
  }

  async #probe(route: Route): Promise<void> {
    const listed = this.#listed
    this.#isProbing = true
    const failure = await this.#owner.probe(route.url)
    this.#isProbing = false
    if (listed !== this.#listed) return
    if (route.isDetour) {
      if (failure === undefined && (this.#detour !== undefined || this.#isLost())) this.#take(route)
    } else if (failure === undefined) {
      this.#failures.clear()
      this.#take(undefined)
    } else if (this.#detour !== undefined && failure !== this.#failures.get(route.url)?.text) {
      // A probe reports no cause, so the lane's stays while the text does.
      this.#failures.set(route.url, { text: failure })
    }
  }

  #take(detour: Route | undefined): void {
    if (detour === this.#detour) return
    this.#detour = detour
    this.#owner.onDetour(detour)
  }
}
