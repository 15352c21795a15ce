// Picks the endpoint of the next connection: round robin among those that have not failed, with the priorities and
// weights of SRV records.

import type { Random } from '../../../env/index.ts'

export class PooledEndpoint {
  readonly hostname: string
  readonly port: number
  /** `host:port`, for the log. */
  readonly address: string
  /** Endpoints of a higher number are used only when all with a lower one have failed. */
  readonly priority: number
  /** Share of the connections among endpoints of the same priority. If all are 0, the endpoints alternate. */
  readonly weight: number
  isActive = true

  constructor(hostname: string, port: number, address: string, { priority = 0, weight = 0 } = {}) {
    this.hostname = hostname
    this.port = port
    this.address = address
    this.priority = priority
    this.weight = weight
  }
}

/**
 * If other endpoints have weights, those of weight 0 get one in this many connections (RFC 2782: "a very small
 * chance").
 */
const WEIGHTLESS_SHARE = 100

export class EndpointPool {
  readonly endpoints: readonly PooledEndpoint[]
  readonly #random: Pick<Random, 'below'>
  #next = 0

  constructor(endpoints: readonly PooledEndpoint[], random: Pick<Random, 'below'>) {
    this.endpoints = endpoints
    this.#random = random
  }

  /** Next endpoint that has not failed; undefined if all have. */
  pick(): PooledEndpoint | undefined {
    const active = this.endpoints.filter(({ isActive }) => isActive)
    const priority = Math.min(...active.map((endpoint) => endpoint.priority))
    const best = active.filter((endpoint) => endpoint.priority === priority)
    const weightless = best.filter(({ weight }) => weight === 0)
    const isWeightlessNext = weightless.length > 0 && this.#random.below(WEIGHTLESS_SHARE) === 0
    return weightless.length === best.length || isWeightlessNext ? this.#nextOf(weightless) : this.#byWeight(best)
  }

  get failed(): readonly PooledEndpoint[] {
    return this.endpoints.filter(({ isActive }) => !isActive)
  }

  #nextOf(some: readonly PooledEndpoint[]): PooledEndpoint | undefined {
    for (let i = 0; i < this.endpoints.length; i++) {
      const endpoint = this.endpoints[this.#next]!
      this.#next = (this.#next + 1) % this.endpoints.length
      if (some.includes(endpoint)) return endpoint
    }
    return undefined
  }

  #byWeight(some: readonly PooledEndpoint[]): PooledEndpoint | undefined {
    const chosen = this.#random.below(some.reduce((sum, { weight }) => sum + weight, 0))
    let sum = 0
    return some.find(({ weight }) => (sum += weight) > chosen)
  }
}
