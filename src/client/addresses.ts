// Turns each IP address of a host name into a separate endpoint. Otherwise gRPC would stay with the first address that
// accepts connections, even when the member there hangs.
//
// A name with at most one address of each IP version counts as one server, and gRPC resolves it. So does a name behind
// a proxy, which only the proxy may be able to resolve.

import { endpointHost, isIp, parseEndpoint } from '../base/index.ts'
import type { Clock, Timer } from '../env/index.ts'
import type { Link } from './link/link.ts'
import type { ServerChannel } from './channel/channel.ts'
import { proxyOf } from './grpc/proxy.ts'

const INTERVAL_MS = 30_000
/** Shortest time between two DNS lookups. It is needed because every lost server triggers a lookup. */
const PAUSE_MS = 1_000
/** Longest time that a new client waits for its first DNS lookup. */
const FIRST_MS = 1_000
/** Maximum number of addresses of one name; the others are ignored. */
const ADDRESSES_MAX = 32

export interface AddressesOptions {
  readonly channel: ServerChannel
  readonly lookup: (host: string) => Promise<readonly string[]>
  readonly linkTo: (endpoint: string, address: string | undefined) => Link
}

/** An endpoint that was passed to `connect`, and the links to its addresses. */
interface NamedEndpoint {
  readonly endpoint: string
  /** Host name to look up; undefined if there is none. */
  readonly host: string | undefined
  /** Links by address; undefined is the key of the link that dials the name. */
  links: Map<string | undefined, Link>
  isLooking: boolean
}

export class EndpointAddresses {
  readonly #options: AddressesOptions
  readonly #clock: Pick<Clock, 'monotonicMs' | 'after'>
  readonly #names: readonly NamedEndpoint[]
  #refreshedMs = 0
  #timer: Timer | undefined

  constructor(options: AddressesOptions) {
    this.#options = options
    this.#clock = options.channel.clock
    this.#names = options.channel.servers.given.map((link) => ({
      endpoint: link.endpoint,
      host: nameIn(link.endpoint),
      links: new Map([[undefined, link]]),
      isLooking: false,
    }))
  }

  /** Resolves after the first lookups, or after a second or `limitMs`. Repeats them until the client closes. */
  async start(limitMs: number): Promise<void> {
    if (this.#names.every(({ host }) => host === undefined)) return
    const { channel } = this.#options
    channel.servers.onLost.add(() =>
      this.#refreshIn(Math.max(0, this.#refreshedMs + PAUSE_MS - this.#clock.monotonicMs())),
    )
    channel.closed.addEventListener('abort', () => this.#timer?.cancel())
    const done = new AbortController()
    void this.#refresh().then(() => done.abort())
    await channel.pause(Math.min(FIRST_MS, limitMs), done.signal)
  }

  #refreshIn(ms: number): void {
    this.#timer?.cancel()
    if (!this.#options.channel.closed.aborted) this.#timer = this.#clock.after(ms, () => void this.#refresh())
  }

  async #refresh(): Promise<void> {
    this.#refreshedMs = this.#clock.monotonicMs()
    this.#refreshIn(INTERVAL_MS)
    await Promise.all(this.#names.map((name) => this.#resolve(name)))
  }

  async #resolve(name: NamedEndpoint): Promise<void> {
    const { channel, lookup, linkTo } = this.#options
    if (name.host === undefined || name.isLooking) return
    name.isLooking = true
    // If the lookup fails, the known addresses stay in use. If none are known, calls will report the DNS failure.
    const found = await lookup(name.host).catch(() => [])
    name.isLooking = false
    if (found.length === 0 || channel.closed.aborted) return
    const addresses = [...new Set(found)].slice(0, ADDRESSES_MAX)
    const versions = new Set(addresses.map((address) => address.includes(':')))
    const keys = addresses.length === versions.size && name.links.has(undefined) ? [undefined] : addresses
    name.links = new Map(keys.map((address) => [address, name.links.get(address) ?? linkTo(name.endpoint, address)]))
    channel.servers.replace({ given: this.#names.flatMap((each) => [...each.links.values()]) })
  }
}

const nameIn = (text: string): string | undefined => {
  const endpoint = parseEndpoint(text)
  const host = endpointHost(endpoint)?.host
  return host === undefined || isIp(host) || proxyOf(endpoint) !== undefined ? undefined : host
}
