// Grants leases, and judges their renewals.
//
//   early lease     a lease lasts for its TTL from the time at which an answered renewal was sent
//   stale renewal   that renewal was made after it was sent, by a leader that had no successor then
//   renewed lease   in a sound cluster, a lease that is renewed in time does not end, and its renewal does not fail
//
// A cluster counts as sound during outages, and once all members have served for 3 s under one leader without faults.

import { leaseId } from '#src/base/index.ts'
import { etcdserverpb, messageOf } from '#src/proto/index.ts'
import { type Client, GAVE_UP, LEASE, type Outcome } from './client.ts'
import type { LeaseRecord } from './ledger.ts'
import type { Machine } from './machine.ts'
import type { World } from './world.ts'

/** TTL of leases that outlast a run. */
export const LONG_SECONDS = 3600
/** Time that a sound cluster gets for a renewal, with its login, at the longest distance. */
const RENEWAL_MS = 1800

export interface Renewal {
  readonly lease: LeaseRecord
  readonly sentMs: number
  /** Highest term that had a leader then. */
  readonly term: number
}

/** Returns undefined if it is unknown whether the lease exists. */
export async function grant(world: World, client: Client, to: Machine, ttl: number): Promise<LeaseRecord | undefined> {
  const { ledger, timeline, shortLeases } = world
  const lease = { id: world.nextId(), ttl, promisedMs: timeline.nowMs + ttl * 1000, revokedMs: Infinity }
  if (ttl < LONG_SECONDS) shortLeases.add(lease.id)
  const request = messageOf(etcdserverpb.LeaseGrantRequest, { id: leaseId(BigInt(lease.id)), ttl })
  if (typeof (await client.call(to, LEASE.leaseGrant, request)) === 'string') return undefined
  ledger.leases.set(lease.id, lease)
  return lease
}

export const beginRenewal = ({ timeline, machines }: World, lease: LeaseRecord): Renewal => ({
  lease,
  sentMs: timeline.nowMs,
  term: machines.reduce((max, { ledTerm }) => Math.max(max, ledTerm), 0),
})

export function judgeRenewal(
  world: World,
  to: Machine,
  { lease, sentMs, term }: Renewal,
  outcome: Outcome<etcdserverpb.LeaseKeepAliveResponse>,
): void {
  const { nowMs } = world.timeline
  const fail = (rule: string, text: string): void =>
    world.violate(rule, `a renewal of lease ${lease.id} at ${to.name}, sent at ${Math.round(sentMs)}, ${text}`)
  const isOwed = world.soundSinceMs <= sentMs && sentMs + RENEWAL_MS <= lease.promisedMs
  if (typeof outcome === 'string') {
    // Other errors are those of an old token, of a connection that an earlier fault has broken, or of a replica.
    const isLost =
      outcome === GAVE_UP.message ? nowMs - sentMs >= RENEWAL_MS : /timed out|leader|too many/.test(outcome)
    if (isOwed && isLost) fail('renewed lease', `fails in a sound cluster: ${outcome}`)
  } else if (Number(outcome.id) !== lease.id || (outcome.ttl > 0 && outcome.ttl !== lease.ttl))
    fail('wrong answer', `gets ${outcome.ttl} s for lease ${outcome.id}`)
  else if (outcome.ttl > 0) {
    // The lease would end early only in the worst case, which few runs meet.
    const made = world.renewals.get(lease.id)
    if (made === undefined || made.atMs < sentMs) fail('stale renewal', 'is answered, but no leader has made it')
    else if (made.term < term) fail('stale renewal', `is made in term ${made.term}, after the election of term ${term}`)
    lease.promisedMs = Math.max(lease.promisedMs, sentMs + outcome.ttl * 1000)
    if (isOwed) world.count('renewed in a sound cluster')
  } else if (nowMs < lease.promisedMs) fail('early lease', `finds it ended before ${lease.promisedMs}`)
  else if (isOwed) fail('renewed lease', 'finds it ended in a sound cluster')
  else if (lease.ttl > 0) world.count('lease expired')
}
