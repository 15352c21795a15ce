// A resolver for grpc-js that asks the caller's function. Its own uses `getaddrinfo`, on two threads that a name without
// a response holds for seconds.

import { type ChannelOptions, experimental, status } from '@grpc/grpc-js'
import { type HostPort, errorText, splitHostPort } from '../../base/index.js'
import type { Clock, Timer } from '../../env/index.js'

interface NameLookup {
  /** Returns at least one address, also for a host that is one. */
  readonly addresses: (host: string) => Promise<readonly string[]>
  readonly clock: Pick<Clock, 'after'>
}

const SCHEME = 'lookup'
/** The channel option that carries the `NameLookup`. */
const OPTION = 'quorate.lookup'
/** Targets in gRPC's own notation, which name their resolver. */
const HAS_SCHEME = /^(?:unix:|(?:dns|ipv4|ipv6):(?!\d+$))/
const DEFAULT_PORT = '443'
/** Shortest time between two lookups. Each failed connection asks for one. */
const PAUSE_MS = 1000

/** Returns the target and the further options of a channel to `target`. */
export type TargetResolver = (target: string) => { target: string; options: object }

/** Callers pass the result to their links, so that the client package does not contain this file. */
export function resolverOf(lookup: NameLookup): TargetResolver {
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

  /** An idle channel calls it too, and uses the resolver again later. */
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
