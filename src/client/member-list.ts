// Endpoints from the cluster's member list, for `discoverMembers`.
//
// A member may advertise an address, such as `localhost`, that leads this client to a different cluster, and cluster
// IDs are not unique. So the client grants a short lease, and uses a discovered endpoint only if it knows that lease.
// The caller's endpoints need no such proof, and stay in use beside the discovered ones.
//
// Discovery needs a quorum, but connecting does not. So if the member list is late, the client starts with the caller's
// endpoints, and discovery continues in the background.

import { type LeaseId, parseEndpoint } from '../base/index.ts'
import type { Random, Timer } from '../env/index.ts'
import { etcdserverpb } from '../proto/index.ts'
import { type ClientEvent, EtcdError } from './api.ts'
import { revokeLease } from './operations/lease.ts'
import { type Link, NotSent } from './link/link.ts'
import type { ServerChannel } from './channel/channel.ts'

const INTERVAL_MS = 60_000
/** Shortest time between two refreshes. It is needed because every lost server triggers a refresh. */
const PAUSE_MS = 5_000
/** Longest time that a new client waits for its first member list. */
const FIRST_MS = 1_000
const RESPONSE_MS = 2_000
const PROOF_TTL_S = 5

const { ClusterService, LeaseService, MemberListRequest } = etcdserverpb

export interface MemberListParts {
  readonly channel: ServerChannel
  readonly linkTo: (endpoint: string) => Link
  readonly random: Random
  readonly onEvent?: ((event: ClientEvent) => void) | undefined
}

export class MemberDiscovery {
  readonly #parts: MemberListParts
  /** Links to members, by endpoint. */
  #found = new Map<string, Link>()
  #refreshedMs = 0
  #isRefreshing = false
  #timer: Timer | undefined

  constructor(parts: MemberListParts) {
    this.#parts = parts
  }

  /**
   * Resolves after the first refresh, at the latest after a second or `limitMs`. Refreshes until the client closes.
   * @throws EtcdError if the cluster refuses to list its members
   */
  async start(limitMs: number): Promise<void> {
    const { channel } = this.#parts
    channel.servers.onLost.add(() => {
      if (!this.#isRefreshing && channel.clock.monotonicMs() - this.#refreshedMs > PAUSE_MS) this.#refreshIn(0)
    })
    channel.closed.addEventListener('abort', () => this.#timer?.cancel())
    await new Promise<void>((resolve, reject) => {
      const late = channel.clock.after(Math.min(FIRST_MS, limitMs), resolve)
      this.#refresh()
        .finally(() => late.cancel())
        .then(resolve, reject)
    })
  }

  #refreshIn(ms: number): void {
    this.#timer?.cancel()
    if (this.#parts.channel.closed.aborted) return
    this.#timer = this.#parts.channel.clock.after(ms, () => void this.#refreshAgain())
  }

  /** Refreshes in the background. If the cluster returns an error, the previous endpoints stay in use. */
  async #refreshAgain(): Promise<void> {
    try {
      await this.#refresh()
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error
    }
  }

  /** @throws EtcdError unless the cluster is merely unavailable */
  async #refresh(): Promise<void> {
    this.#isRefreshing = true
    this.#refreshedMs = this.#parts.channel.clock.monotonicMs()
    let nextMs = PAUSE_MS
    try {
      await this.#update()
      nextMs = INTERVAL_MS
    } catch (error) {
      if (!isLost(error)) throw error
    } finally {
      this.#isRefreshing = false
      this.#refreshIn(nextMs)
    }
  }

  async #update(): Promise<void> {
    const { channel, random, onEvent } = this.#parts
    const request = Object.assign(new MemberListRequest(), { linearizable: true })
    const { members } = await channel.unary(ClusterService, ClusterService.methods.memberList, request, REPEATABLE)
    // A learner refuses most calls.
    const voters = members.filter(({ isLearner }) => !isLearner)
    const isNew = voters.some(({ clientUrls }) => !clientUrls.some((endpoint) => this.#known(endpoint)))
    const proof = isNew ? await this.#grantProof() : undefined
    const found = new Map<string, Link>()
    await Promise.all(
      voters.map(async ({ clientUrls }) => {
        for (const endpoint of clientUrls) {
          const link = this.#known(endpoint) ?? (proof && (await this.#reach(endpoint, proof)))
          if (link !== undefined) return void found.set(endpoint, link)
        }
      }),
    )
    // A failure to revoke the lease is harmless, since it expires soon.
    if (proof !== undefined) await revokeLease(channel, proof).catch(() => undefined)
    if (channel.closed.aborted) {
      for (const link of found.values()) if (!channel.servers.links.includes(link)) link.close()
      return
    }
    const isSame =
      found.size === this.#found.size && [...found].every(([endpoint, link]) => this.#found.get(endpoint) === link)
    if (isSame) return
    const isFirst = this.#found.size === 0
    this.#found = found
    const own = [...found.values()]
    channel.servers.replace({ found: own })
    if (isFirst) channel.servers.prefer(own[random.below(own.length)]!)
    onEvent?.({ type: 'members', endpoints: [...found.keys()].sort() })
  }

  #known(endpoint: string): Link | undefined {
    const { target } = parseEndpoint(endpoint)
    const { given } = this.#parts.channel.servers
    return given.find((link) => parseEndpoint(link.endpoint).target === target) ?? this.#found.get(endpoint)
  }

  async #grantProof(): Promise<LeaseId> {
    const request = Object.assign(new etcdserverpb.LeaseGrantRequest(), { ttl: PROOF_TTL_S })
    return (await this.#parts.channel.unary(LeaseService, LeaseService.methods.leaseGrant, request, REPEATABLE)).id
  }

  /** Returns a link; undefined if no server of this cluster responds at `endpoint`. */
  async #reach(endpoint: string, id: LeaseId): Promise<Link | undefined> {
    const link = this.#parts.linkTo(endpoint)
    const request = Object.assign(new etcdserverpb.LeaseTimeToLiveRequest(), { id })
    const options = { timeoutMs: RESPONSE_MS, headers: {} }
    try {
      const { ttl } = await link.unary(LeaseService, LeaseService.methods.leaseTimeToLive, request, options)
      if (ttl >= 0) return link
    } catch (error) {
      if (!(error instanceof EtcdError || error instanceof NotSent)) throw error
    }
    link.close()
    return undefined
  }
}

const REPEATABLE = { repeatable: true }

const isLost = (error: unknown): boolean =>
  error instanceof EtcdError && ['UNAVAILABLE', 'DEADLINE_EXCEEDED', 'CANCELLED'].includes(error.code)
