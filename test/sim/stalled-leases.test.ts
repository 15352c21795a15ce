// Leases while the leader's disk stalls: a renewed one lives, a revoked one is not renewed, and an abandoned one ends.
//
// Runs: computing
import assert from 'node:assert/strict'
import { type LeaseId, leaseId } from '#src/base/index.ts'
import { LeaseRequests } from '#src/member/leases/lease-requests.ts'
import { etcdserverpb, messageOf } from '#src/proto/index.ts'
import { LEASE } from './server/client.ts'
import type { Machine } from './server/machine.ts'
import { patch } from './server/patch.ts'
import { type Script, type Stage, type Three, playAll } from './server/stage.ts'

const [SESSION, ABANDONED, OTHER] = [leaseId(1n), leaseId(2n), leaseId(3n)]

/** Resolves with the leader first. */
async function cluster(stage: Stage, count: number): Promise<Three> {
  const machines = await stage.bootstrap(count)
  await stage.world.timeline.sleep(6000)
  const leader = stage.world.leader!
  return [leader, ...machines.filter((each) => each !== leader)] as Three
}

const grant = (stage: Stage, to: Machine, id: LeaseId, ttl: number) =>
  stage.call(to, LEASE.leaseGrant, messageOf(etcdserverpb.LeaseGrantRequest, { id, ttl }))

const revoke = (stage: Stage, to: Machine, id: LeaseId) =>
  stage.call(to, LEASE.leaseRevoke, messageOf(etcdserverpb.LeaseRevokeRequest, { id }))

const exists = async (stage: Stage, at: Machine, id: LeaseId): Promise<boolean> =>
  (await stage.call(at, LEASE.leaseLeases, new etcdserverpb.LeaseLeasesRequest())).leases.some((one) => one.id === id)

/** Resolves with the TTL, or with undefined if there is none within 300 ms. */
async function renew({ client }: Stage, to: Machine, id: LeaseId): Promise<number | undefined> {
  const request = messageOf(etcdserverpb.LeaseKeepAliveRequest, { id })
  const outcome = await client.call(to, LEASE.leaseKeepAlive, request, { patienceMs: 300 })
  return typeof outcome === 'string' ? undefined : outcome.ttl
}

/**
 * Keeps renewing `SESSION` as a follower that runs etcd does: each renewal waits for the result of the one before.
 * Returns a queue of other leases to renew once.
 */
function etcdStream({ world, client }: Stage): LeaseId[] {
  const next: LeaseId[] = []
  void (async () => {
    for (; ; await client.sleep(500)) {
      for (const id of [...next.splice(0), SESSION]) {
        const request = messageOf(etcdserverpb.LeaseKeepAliveRequest, { id })
        while (!world.leader || typeof (await client.call(world.leader, LEASE.leaseKeepAlive, request)) === 'string')
          await client.sleep(50)
      }
    }
  })()
  return next
}

/** Runs a script in which the leader takes each renewal for one that a peer has forwarded. */
const besideEtcd =
  (script: (stage: Stage, machines: Three, next: LeaseId[]) => Promise<void>): Script =>
  async (stage) => {
    const machines = await cluster(stage, 3)
    await grant(stage, machines[1], SESSION, 3)
    const restore = patch(
      LeaseRequests.prototype,
      'renew',
      () =>
        function (this: LeaseRequests, id, _caller, waiter) {
          this.renewHere(id, waiter)
        },
    )
    await script(stage, machines, etcdStream(stage)).finally(restore)
    assert(await exists(stage, machines[1], SESSION), 'the renewed lease has ended')
  }

const blockedBy = (kind: 'new' | 'revoked' | 'expired', stallMs: number): Script =>
  besideEtcd(async (stage, [leader, follower], next) => {
    const { timeline } = stage.world
    if (kind !== 'new') await grant(stage, follower, OTHER, kind === 'expired' ? 2 : 60)
    await timeline.sleep(1900)
    timeline.after(stallMs, leader.disks.stall())
    if (kind === 'new') await grant(stage, follower, OTHER, 60)
    if (kind === 'revoked') await revoke(stage, follower, OTHER)
    await timeline.sleep(100)
    next.push(OTHER)
    await timeline.sleep(stallMs + 3000)
    assert.equal(await exists(stage, follower, OTHER), kind === 'new')
  })

await playAll({
  'a lease outlives a stall in which a new one blocks its stream': blockedBy('new', 4500),
  'a lease outlives a stall in which a revoked one blocks its stream': blockedBy('revoked', 4500),
  'a lease outlives a stall in which an expired one blocks its stream': blockedBy('expired', 4500),
  'a lease on a blocked stream lives until the leadership moves': blockedBy('new', 8000),

  'repeated stalls delay the end of a lease by at most 5 s': besideEtcd(async (stage, [leader, follower], next) => {
    const { timeline } = stage.world
    const { term } = leader
    await grant(stage, follower, ABANDONED, 10)
    const isEndless = timeline.sleep(15_700).then(() => exists(stage, follower, ABANDONED))
    for (let id = 10n; id < 15n; id++) {
      timeline.after(4500, leader.disks.stall())
      next.push((await grant(stage, follower, leaseId(id), 60)).id)
      await timeline.sleep(4700)
    }
    assert(!(await isEndless), 'endless lease')
    assert.equal(follower.term, term)
  }),

  'a stall that blocks no renewal delays no expiry': besideEtcd(async (stage, [leader, follower]) => {
    await grant(stage, leader, ABANDONED, 2)
    const resume = leader.disks.stall()
    await stage.put(follower, 'k')
    await stage.world.timeline.sleep(2700)
    assert(!(await exists(stage, follower, ABANDONED)))
    resume()
  }),

  'a stalled follower of a stalled leader renews a new lease only until it is revoked': async (stage) => {
    const [leader, stalled, healthy] = await cluster(stage, 5)
    const { timeline } = stage.world
    timeline.after(4000, leader.disks.stall())
    await grant(stage, stalled, OTHER, 60)
    timeline.after(4000, stalled.disks.stall())
    await stage.put(healthy, 'k')
    const renewals = () => Promise.all([stalled, healthy].map((to) => renew(stage, to, OTHER)))
    assert.deepEqual(await renewals(), [60, 60])
    await revoke(stage, healthy, OTHER)
    assert.deepEqual(await renewals(), [undefined, 0])
    await grant(stage, healthy, OTHER, 30)
    assert.deepEqual(await renewals(), [undefined, 30], 'its ID is granted again')
    await timeline.sleep(4000)
    assert.deepEqual(await renewals(), [30, 30])
  },
})
