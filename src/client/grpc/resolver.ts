// A name resolver for grpc-js that uses the caller's lookup function. The built-in resolver runs `getaddrinfo` on only
// two threads, and each unanswered lookup blocks one of them for seconds.

import { type ChannelOptions, experimental, status } from '@grpc/grpc-js'
import { type HostPort, errorText, splitHostPort } from '../../base/index.ts'
import type { Clock, Timer } from '../../env/index.ts'

interface NameLookup {
  /** Returns at least one address. `host` may itself be an IP address. */
  readonly addresses: (host: string) => Promise<readonly string[]>
  readonly clock: Pick<Clock, 'after'>
}

const SCHEME = 'lookup'
/** The channel option that carries the `NameLookup`. */
const OPTION = 'quorate.lookup'
/** Targets in gRPC's own notation, which name their resolver. */
const HAS_SCHEME = /^(?:unix:|(?:dns|ipv4|ipv6):(?!\d+$))/
const DEFAULT_PORT = '443'
/** Shortest time between two lookups, since grpc-js requests a lookup after every failed connection. */
const PAUSE_MS = 1000

/** Rewrites a gRPC target to use this resolver, and returns it with the channel options that the resolver needs. */
export type TargetResolver = (target: string) => { target: string; options: object }

/**
 * Registers the resolver with grpc-js. Links take the result as an option instead of importing this file, which keeps
 * it out of the client package.
 */
export function createTargetResolver(lookup: NameLookup): TargetResolver {
  experimental.registerResolver(SCHEME, LookupResolver)
  return (target) => {
    if (HAS_SCHEME.test(target)) return { target, options: {} }
    // grpc-js cannot parse an empty path.
    return { target: `${SCHEME}:///${target || `:${DEFAULT_PORT}`}`, options: { [OPTION]: lookup } }
  }
}

class LookupResolver implements experimental.Resolver {
  readonly #target: string
  readonly #listener: experimental.ResolverListener
  readonly #lookup: NameLookup
  /** The lookup that runs, or the pause after it. */
  #busy: Timer | undefined
  #isWanted = false

  constructor({ path }: experimental.GrpcUri, listener: experimental.ResolverListener, options: ChannelOptions) {
    this.#target = path
    this.#listener = listener
    this.#lookup = options[OPTION] as NameLookup
  }

  static getDefaultAuthority({ path }: experimental.GrpcUri): string {
    return path
  }

  updateResolution(): void {
    this.#isWanted = this.#busy !== undefined
    if (!this.#isWanted) void this.#resolve()
  }

  /** grpc-js also calls this when a channel goes idle, and uses the resolver again later. So it must stay usable. */
  destroy(): void {
    this.#busy?.cancel()
    this.#busy = undefined
  }

  async #resolve(): Promise<void> {
    const running = (this.#busy = { cancel: () => undefined })
    const result = await this.#addresses().then(
      (found) => ({ ok: true as const, value: found.map((address) => ({ addresses: [address] })) }),
      (error: unknown) =>
        experimental.statusOrFromError<never>({ code: status.UNAVAILABLE, details: errorText(error) }),
    )
    if (this.#busy !== running) return
    this.#busy = this.#lookup.clock.after(PAUSE_MS, () => {
      this.#busy = undefined
      if (this.#isWanted) this.updateResolution()
    })
    this.#listener(result, {}, null, '')
  }

  async #addresses(): Promise<HostPort[]> {
    const address = splitHostPort(/:[^\]]*$/.test(this.#target) ? this.#target : `${this.#target}:${DEFAULT_PORT}`)
    if (!address.ok) throw new Error(address.error)
    const { hostname, port } = address.value
    if (!/^\d+$/.test(port) || Number(port) > 0xffff) throw new Error(`address ${this.#target}: invalid port`)
    return (await this.#lookup.addresses(hostname)).map((host) => ({ host, port: Number(port) }))
  }
}
