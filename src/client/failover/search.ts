// Finds a member that can serve, after the client has given up on its current one.
//
// A late response says little about its member: during an election all healthy ones are late. And the next endpoint may
// be cut off from its peers, where a write fails only after seconds and with an unknown outcome. So writes and streams
// wait until a member has responded to a probe. Reads do not, since they can be repeated.

import type { Link } from '../link/link.ts'
import { backOffMs } from '../link/retry.ts'
import { type PauseEnvironment, pause } from '../link/signals.ts'
import { canServe } from './probes.ts'

/** The first link is tried this long before the others, so that it is the one chosen when all are healthy. */
export const FIRST_ENDPOINT_HEAD_START_MS = 50
const PAUSE_MS_MAX = 200

/** Probes all links, and repeats the probes that fail. Ends when one succeeds, all have failed, or nobody waits. */
export class HealthyMemberSearch {
  readonly #environment: PauseEnvironment
  readonly #over = new AbortController()
  readonly #failed = new Set<Link>()
  readonly #firstFailure = new AbortController()
  #waiters = 0

  constructor(environment: PauseEnvironment) {
    this.#environment = environment
  }

  get isOver(): boolean {
    return this.#over.signal.aborted
  }

  /** Starts probing `links`. `onFound` gets the first one that can serve, before any call of `wait` resolves. */
  start(links: readonly Link[], onFound: (link: Link) => void): this {
    const probe = async (link: Link): Promise<void> => {
      const { signal } = this.#over
      if (link !== links[0])
        await pause(this.#environment, FIRST_ENDPOINT_HEAD_START_MS, signal, this.#firstFailure.signal)
      for (let failures = 0; !this.isOver; failures++) {
        const isFound = await canServe(link, this.#environment.clock, signal)
        if (signal.aborted) return
        if (isFound) onFound(link)
        if (isFound || this.#failed.add(link).size === links.length) return this.#over.abort()
        this.#firstFailure.abort()
        await pause(this.#environment, backOffMs(failures, PAUSE_MS_MAX), signal)
      }
    }
    for (const link of links) void probe(link)
    return this
  }

  /** Resolves at the end of the search, after `timeoutMs`, or when `signal` aborts. */
  async wait(timeoutMs: number, signal: AbortSignal | undefined): Promise<void> {
    this.#waiters++
    await pause(this.#environment, timeoutMs, this.#over.signal, signal)
    if (--this.#waiters === 0) this.#over.abort()
  }
}
