// Many leases that are renewed on one stream, as Go's client does it: each after a third of its TTL, whether or not the
// last renewal has its response.

import { leaseId } from '#src/base/index.ts'
import { etcdserverpb, messageOf } from '#src/proto/index.ts'
import { type Client, LEASE } from './client.ts'
import { type Renewal, beginRenewal, grant, judgeRenewal } from './leases.ts'
import type { LeaseRecord } from './ledger.ts'
import type { Machine } from './machine.ts'
import type { World } from './world.ts'

const TTL_SECONDS = 3
const GRANTS_AT_ONCE = 250
/** Parts in which the leases take turns. */
const TURNS = 4

const requestOf = ({ lease }: Renewal) =>
  messageOf(etcdserverpb.LeaseKeepAliveRequest, { id: leaseId(BigInt(lease.id)) })

export class Sessions {
  readonly leases: LeaseRecord[] = []
  readonly #world: World
  readonly #client: Client

  constructor(world: World, client: Client) {
    this.#world = world
    this.#client = client
  }

  /** Resolves with false if a grant has failed. The TTLs differ, so that a result for the wrong lease shows. */
  async grant(to: Machine, count: number): Promise<boolean> {
    const [world, { leases }] = [this.#world, this]
    while (leases.length < count) {
      // The first one logs in.
      const length = leases.length === 0 ? 1 : Math.min(GRANTS_AT_ONCE, count - leases.length)
      const granted = await Promise.all(
        Array.from({ length }, () => grant(world, this.#client, to, TTL_SECONDS + world.random.below(2))),
      )
      leases.push(...granted.filter((lease) => lease !== undefined))
      if (granted.includes(undefined)) return false
    }
    return true
  }

  /** Renews the leases, also those that are granted meanwhile. Resolves with the error, if the stream ends earlier. */
  async renew(to: Machine, until: Promise<void>): Promise<string> {
    const [world, client] = [this.#world, this.#client]
    // A lease that does not exist travels with the others, and must not harm them.
    const missing = { id: world.nextId(), ttl: 0, promisedMs: 0, revokedMs: 0 }
    const sent = [beginRenewal(world, missing)]
    let [answered, isOver] = [0, false]
    const repeat = async (send: (request: etcdserverpb.LeaseKeepAliveRequest) => void): Promise<void> => {
      for (let turn = 0; !isOver; turn++) {
        for (const lease of [missing, ...this.leases].filter((_, i) => i % TURNS === turn % TURNS)) {
          sent.push(beginRenewal(world, lease))
          send(requestOf(sent.at(-1)!))
        }
        await client.sleep((TTL_SECONDS * 1000) / 3 / TURNS)
      }
    }
    const options = { patienceMs: 3_600_000, until }
    const end = await client.stream(to, LEASE.leaseKeepAlive, requestOf(sent[0]!), options, (response, send) => {
      if (answered === 0) void repeat(send)
      judgeRenewal(world, to, sent[answered++]!, response)
      return world.violations.length === 0
    })
    isOver = true
    return end
  }
}
