// Endpoints to connect to in order: the configured ones and those that the cluster reports, so that all members may be
// replaced one by one.

import { parseEndpoint } from '../../../client/index.js'

export class Endpoints {
  readonly #given: readonly string[]
  #learned: readonly string[] = []

  constructor(given: readonly string[]) {
    this.#given = given
  }

  /** All endpoints, without duplicates. */
  get all(): readonly string[] {
    const byTarget = new Map<string, string>()
    for (const endpoint of [...this.#given, ...this.#learned]) {
      const { target } = parseEndpoint(endpoint)
      if (!byTarget.has(target)) byTarget.set(target, endpoint)
    }
    return [...byTarget.values()]
  }

  /** Replaces the learned endpoints by the members' current client URLs. Returns false if nothing is new. */
  learn(urls: readonly string[]): boolean {
    if (urls.length === 0 || urls.join() === this.#learned.join()) return false
    this.#learned = urls
    return true
  }
}

/** Round robin over the endpoints. Each user has its own: two users of one would skip members for each other. */
export class EndpointRotation {
  readonly #endpoints: Endpoints
  #last: string | undefined

  constructor(endpoints: Endpoints) {
    this.#endpoints = endpoints
  }

  next(): string {
    const { all } = this.#endpoints
    const at = this.#last === undefined ? -1 : all.indexOf(this.#last)
    this.#last = all[(at + 1) % all.length]!
    return this.#last
  }
}
