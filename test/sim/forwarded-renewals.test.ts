// Renewals that a follower forwards while the way to the leader changes: they wait no longer than that change takes.
//
// Runs: computing
import assert from 'node:assert/strict'
import { leaseId } from '#src/base/index.ts'
import { etcdserverpb, messageOf } from '#src/proto/index.ts'
import { LEASE } from './server/client.ts'
import { markLinks } from './server/faults.ts'
import type { Machine } from './server/machine.ts'
import { type Script, type Stage, type Three, playAll } from './server/stage.ts'

const ID = leaseId(1n)
const TTL_SECONDS = 5
/** Time in which a lane gives up a dial and takes a callback: the dial timeout, a pause and a check. */
const DETOUR_MS = 2500
/** Time for the news of an election, a dial, a query, its confirmation and the response, at 2 ms for each message. */
const FORWARD_MS = 25

/** Starts three members, and grants the lease. Resolves with the leader first. */
async function cluster(stage: Stage, ...flags: string[]): Promise<Three> {
  const machines = await stage.bootstrapOnce(3, 'new', ...flags)
  await stage.world.timeline.sleep(3000)
  const leader = stage.world.leader!
  await stage.call(leader, LEASE.leaseGrant, messageOf(etcdserverpb.LeaseGrantRequest, { id: ID, ttl: TTL_SECONDS }))
  return [leader, ...machines.filter((each) => each !== leader)] as Three
}

/** Resolves with the TTL or the error, and with the time of the response. */
async function renew({ client, world }: Stage, to: Machine): Promise<{ ttl: number | string; atMs: number }> {
  const request = messageOf(etcdserverpb.LeaseKeepAliveRequest, { id: ID })
  const outcome = await client.call(to, LEASE.leaseKeepAlive, request, { patienceMs: 10_000 })
  return { ttl: typeof outcome === 'string' ? outcome : outcome.ttl, atMs: world.timeline.nowMs }
}

/** Renews at a follower, `afterMs` after a firewall has begun to drop that member's dials to the leader. */
const behindFirewall =
  (afterMs: number): Script =>
  async (stage) => {
    // With pre-vote, the leader would hand over because of the bad link, and the election would repeat the renewal.
    const [leader, follower] = await cluster(stage, '--pre-vote=false')
    const { world } = stage
    const { network, timeline } = world
    const [{ term }, beganMs] = [leader, timeline.nowMs]
    const resetConnections = markLinks(world, network.rejected, [[follower, leader]])
    resetConnections()
    markLinks(world, network.filtered, [[follower, leader]])
    await timeline.sleep(afterMs)
    const { ttl, atMs } = await renew(stage, follower)
    const { leases } = await stage.call(leader, LEASE.leaseLeases, new etcdserverpb.LeaseLeasesRequest())
    assert.equal(leases.length, 1, 'the lease has expired')
    assert.equal(ttl, TTL_SECONDS)
    assert(atMs - beganMs < DETOUR_MS, `renewed ${Math.round(atMs - beganMs)} ms after the fault`)
    assert.equal(follower.term, term, 'an election has rescued the renewal')
  }

await playAll({
  'a renewal that dials together with the lanes follows their detour': behindFirewall(100),
  'a renewal that dials just before a detour follows it': behindFirewall(1800),

  'a renewal that waits for an election takes only the round trips to the new leader': async (stage) => {
    const [deaf, ...followers] = await cluster(stage)
    const { world } = stage
    // With these delays, the follower's query is still on its way when the term starts.
    world.network.delayMs = { min: 2, max: 2 }
    markLinks(
      world,
      world.network.cut,
      followers.map((from) => [from, deaf]),
    )
    const renewals = Promise.all(followers.map((to) => renew(stage, to)))
    await stage.until('an election', () => followers.some(({ ledTerm }) => ledTerm > deaf.ledTerm), 1)
    const electedMs = world.timeline.nowMs
    for (const { ttl, atMs } of await renewals) {
      assert.equal(ttl, TTL_SECONDS)
      assert(atMs - electedMs < FORWARD_MS, `renewed ${Math.round(atMs - electedMs)} ms after the election`)
    }
  },
})
