// Trials in which disks complete nothing for a while, under 40 updates a second.

import { REDIRECT } from '#src/api/grpc/redirector.ts'
import { leaseId } from '#src/base/index.ts'
import { etcdserverpb, messageOf } from '#src/proto/index.ts'
import { WRITES } from './bystander.ts'
import { Client, GAVE_UP, KV, LEASE, MAINTENANCE, SERVED } from './client.ts'
import { execute, put } from './kv.ts'
import { LONG_SECONDS, grant } from './leases.ts'
import { WATCH, bytes } from './ledger.ts'
import type { Machine } from './machine.ts'
import { Sessions } from './sessions.ts'
import type { Trial } from './trial.ts'

/** Longest call at a healthy member. */
const HEALTHY_MS = 300
const MOVE_MS = 1500
const TRANSFER_MS = 5000
const KEY = 'k/probe'

const clientOf = ({ world }: Trial, name: string): Client =>
  Object.assign(new Client(world, world.ledger.clock, name), { isGo: true })

async function update(trial: Trial, to: Machine, forMs: number, gapMs = 25): Promise<void> {
  const { world } = trial
  const { timeline } = world
  for (const beganMs = timeline.nowMs; timeline.nowMs < beganMs + forMs; await timeline.sleep(gapMs)) {
    const sentMs = timeline.nowMs
    const outcome = await execute(world, world.admin, to, { steps: [put(world, KEY)] })
    const error = typeof outcome === 'string' ? outcome : undefined
    if (SERVED.test(error ?? '')) trial.excuse = 'writes are refused'
    const call = { to, kind: 'put', startMs: sentMs - beganMs, tookMs: timeline.nowMs - sentMs, error } as const
    trial.expectService([call], 0, HEALTHY_MS)
  }
}

/** Resolves with the reason for which a watch ends. */
function watchAt(trial: Trial, to: Machine, patienceMs: number): Promise<string> {
  const createRequest = messageOf(etcdserverpb.WatchCreateRequest, { key: bytes(KEY) })
  const request = messageOf(etcdserverpb.WatchRequest, { createRequest })
  return clientOf(trial, 'watcher').stream(to, WATCH.watch, request, { patienceMs }, () => true)
}

/** Sessions begin before and during the stall, and share one stream. */
async function keepSessions(trial: Trial, sessions: Sessions, to: Machine, forMs: number): Promise<void> {
  const { timeline } = trial.world
  const hold = async (): Promise<void> => {
    for (const endMs = timeline.nowMs + forMs; timeline.nowMs < endMs; await timeline.sleep(250)) {
      await sessions.grant(to, Math.min(4, sessions.leases.length + 1))
      if (sessions.leases.some(({ promisedMs }) => promisedMs < timeline.nowMs))
        return trial.fail('renewed lease', `a session at ${to.name} has lapsed`)
    }
  }
  const end = await sessions.renew(to, hold())
  if (end !== GAVE_UP.message) trial.fail('renewed lease', `the stream of renewals ends: ${end}`)
}

/** Asks for a lease before and after its revocation. */
async function revoke(trial: Trial, to: Machine, leaseNumber: number): Promise<void> {
  const { admin } = trial.world
  const [id, options] = [leaseId(BigInt(leaseNumber)), { patienceMs: HEALTHY_MS }]
  const ask = async (): Promise<unknown[]> =>
    [
      await admin.call(to, LEASE.leaseTimeToLive, messageOf(etcdserverpb.LeaseTimeToLiveRequest, { id }), options),
      await admin.call(to, LEASE.leaseKeepAlive, messageOf(etcdserverpb.LeaseKeepAliveRequest, { id }), options),
    ].map((outcome) => (typeof outcome === 'string' ? outcome : Math.sign(outcome.ttl)))
  const before = await ask()
  await admin.call(to, LEASE.leaseRevoke, messageOf(etcdserverpb.LeaseRevokeRequest, { id }), options)
  const signs = [...before, ...(await ask())].join()
  if (signs !== '1,1,-1,0') trial.fail('outage', `the TTLs around a revocation have the signs ${signs}`)
}

async function isCalledStalled({ world }: Trial, machine: Machine, client = world.admin): Promise<boolean> {
  const status = await client.call(machine, MAINTENANCE.status, new etcdserverpb.StatusRequest())
  return typeof status !== 'string' && status.errors.some((error) => error.startsWith('disk stalled'))
}

export async function stallOne(trial: Trial, victim: Machine): Promise<void> {
  const { world, leader, voters } = trial
  const { timeline, random, admin } = world
  const others = voters.filter((each) => each !== victim)
  const [to, forMs] = [random.pick(others), 6000 + random.below(2000)]
  const sessions = new Sessions(world, clientOf(trial, 'sessions'))
  const lister = clientOf(trial, 'lister')
  await sessions.grant(to, 1)
  await isCalledStalled(trial, victim, lister)
  const old = await grant(world, admin, to, LONG_SECONDS)
  const [moved, kept] = [watchAt(trial, victim, 200 + MOVE_MS), watchAt(trial, to, forMs)]
  await timeline.sleep(200)

  const at = (ms: number, check: () => unknown): Promise<unknown> => timeline.sleep(ms).then(check)
  const checks = [
    update(trial, to, forMs + 1000),
    keepSessions(trial, sessions, to, forMs + 1000),
    trial.probe(others, forMs + 1000).then((calls) => trial.expectService(calls, 0, HEALTHY_MS)),
    at(500, async () => {
      for (const lease of [old, await grant(world, admin, to, LONG_SECONDS)])
        if (lease) await revoke(trial, to, lease.id)
    }),
    at(MOVE_MS, async () => {
      const calls = await trial.probe([victim], forMs - MOVE_MS - 1000)
      trial.expectService(
        calls.filter(({ kind }) => kind !== 'renewal'),
        0,
        HEALTHY_MS,
      )
    }),
    at(TRANSFER_MS, () => victim.process?.server.isLeader === true && trial.fail('outage', 'the leader stays')),
    at(TRANSFER_MS + 500, async () => {
      const range = messageOf(etcdserverpb.RangeRequest, { key: bytes(KEY) })
      if ((await lister.call(victim, KV.rangeStream, range, { patienceMs: HEALTHY_MS })) !== REDIRECT.message)
        trial.fail('outage', `${victim.name} keeps a RangeStream`)
      if (!(await isCalledStalled(trial, victim, lister))) trial.fail('outage', `${victim.name} does not name its disk`)
    }),
  ]
  await trial.during(victim.disks.stall(), timeline.sleep(forMs))
  await Promise.all(checks)
  if ((await moved) !== REDIRECT.message) trial.fail('outage', `${victim.name} keeps a watch`)
  if ((await kept) !== GAVE_UP.message) trial.fail('outage', `${to.name} ends a watch`)
  if ((await watchAt(trial, victim, 1200)) !== GAVE_UP.message || (await isCalledStalled(trial, victim)))
    trial.fail('outage', `${victim.name} does not serve again`)
  trial.expectElections(victim === leader ? 1 : 0)
}

/** Only the first long stall may move the leadership, since each move restarts all leases. */
export async function stallAgain(trial: Trial): Promise<void> {
  const { world, leader, followers } = trial
  const { timeline, random, admin } = world
  const to = followers[0]!
  const lease = await grant(world, admin, to, 10)
  for (const stallMs of [3500, 1500, 4000, 6000, 6000, 3000]) {
    const updates = update(trial, to, stallMs + 500 + random.below(1000), 100)
    await trial.during(leader.disks.stall(), timeline.sleep(stallMs))
    await updates
    if (stallMs === 4000) trial.expectElections(0)
  }
  trial.expectElections(1)
  const list = await admin.call(to, LEASE.leaseLeases, new etcdserverpb.LeaseLeasesRequest())
  if (typeof list === 'string' || list.leases.some(({ id }) => Number(id) === lease?.id))
    trial.fail('endless lease', 'the lease of a dead client outlives the stalls')
}

/** Ends the misses of the page cache for the rest of the run: a read that needs a stalled disk can only wait. */
async function warmPageCaches({ world, voters }: Trial): Promise<void> {
  for (const { disks } of voters) disks.onReadNow = undefined
  // After a miss, `ReadBackOff` sends reads to the disk for up to 256 times the miss' 10 ms.
  await world.timeline.sleep(3000)
}

export async function stallAll(trial: Trial): Promise<void> {
  const { world, voters } = trial
  const { timeline, random } = world
  if (world.scenario.features.has('cold rows')) await warmPageCaches(trial)
  const watches = voters.map((to) => watchAt(trial, to, 9000))
  await timeline.sleep(200)
  // No quorum can write. Reads and renewals go on (failover.md, "A slow disk").
  trial.bystander.excuse(8300 + HEALTHY_MS, WRITES)
  for (const { disks } of voters) timeline.after(8000 + random.below(300), disks.stall())
  const calls = await trial.probe(voters, 7000, 1900)
  trial.expectService(
    calls.filter(({ kind }) => kind !== 'put'),
    0,
    HEALTHY_MS,
  )
  if ((await Promise.all(watches)).includes(REDIRECT.message)) trial.fail('outage', 'a watch is redirected')
  trial.expectElections(0)
}
