import t from 'tap'
import type { Lease } from '../api.ts'
import { etcdErrorFromCode } from '../link/link.ts'
import { type FakeCluster, fakeCluster } from '#support/client/links.ts'
import { matches } from '#support/match.ts'

const KEEP_ALIVE = 'LeaseKeepAlive'
const [UNKNOWN, PERMISSION_DENIED, UNAUTHENTICATED] = [2, 7, 16]

const grant = async (cluster: FakeCluster, ttl: number, keepAlive = true): Promise<Lease> => {
  const { result } = await cluster.timed(cluster.client.lease(ttl, { keepAlive }))
  for (const member of cluster.members) member.ttl = ttl
  return result
}

const streamsOf = ({ members }: FakeCluster): number[] => members.map(({ openStreams }) => openStreams)

t.test('one background stream renews all leases, and closes with the last', async (t) => {
  const cluster = fakeCluster()
  const { members, client, clock, timed } = cluster
  const owners = [client, client.namespace('a/')]
  const { result: leases } = await timed(Promise.all(Array.from({ length: 20 }, (_, i) => owners[i % 2]!.lease(9))))
  await clock.advance(31_000)
  t.strictSame([members[0].count(KEEP_ALIVE), members[0].renewals], [1, 20 * 10])
  t.equal(members[0].options.get(KEEP_ALIVE)?.isBackground, true)
  t.notOk(leases.some(({ signal }) => signal.aborted))
  await timed(Promise.all(leases.map((lease) => lease.revoke())))
  t.strictSame([streamsOf(cluster), clock.timers], [[0, 0, 0], 0])
})

t.test('after a pause of the cluster, a short lease still outlives two hung members', async (t) => {
  for (const ttl of [2, 3, 10]) {
    const cluster = fakeCluster()
    const { members, clock, channel, timed } = cluster
    const first = await grant(cluster, 60, false)
    const resumeMs = clock.monotonicMs() + 15_000
    for (const member of members) member.delayMs = () => Math.max(1, resumeMs - clock.monotonicMs())
    await timed(first.renew())
    const lease = await grant(cluster, ttl)
    const at = members.findIndex((member) => member === channel.servers.inUse)
    for (const i of [at, (at + 1) % 3]) members[i]!.hang()
    await clock.advance(3 * ttl * 1000)
    t.notOk(lease.signal.aborted, `TTL ${ttl}`)
    t.strictSame(streamsOf(cluster).sort(), [0, 0, 1])
  }
})

t.test('accepts the response of a slow member', async (t) => {
  for (const size of [1, 3]) {
    const cluster = fakeCluster(size)
    const lease = await grant(cluster, 2)
    for (const member of cluster.members) member.delayMs = () => 700
    await cluster.clock.advance(20_000)
    t.notOk(lease.signal.aborted)
  }
})

t.test('a lease ends exactly one TTL after the last successful renewal was sent', async (t) => {
  const cluster = fakeCluster(1)
  const { members, clock } = cluster
  const lease = await grant(cluster, 9)
  members[0].delayMs = () => 300
  // The renewal is sent at 3,000 ms.
  await clock.advance(3400 - clock.monotonicMs())
  members[0].hang()
  await clock.advance(11_999 - 3400)
  t.notOk(lease.signal.aborted)
  t.ok(members[0].openStreams <= 3)
  await clock.advance(1)
  matches(t, lease.signal.reason, { code: 'DEADLINE_EXCEEDED' })
  t.strictSame([streamsOf(cluster), clock.timers], [[0, 0, 0], 0])
})

t.test('members that are down are tried with pauses, and the lease reports why it was lost', async (t) => {
  const cluster = fakeCluster()
  const lease = await grant(cluster, 9)
  for (const member of cluster.members) member.isDown = true
  await cluster.clock.advance(9000)
  matches(t, lease.signal.reason, { code: 'UNAVAILABLE', message: /is down/ })
  t.ok(cluster.members[0].count(KEEP_ALIVE) < 10)
})

t.test('a lease that the user may not renew costs no other lease', async (t) => {
  const cluster = fakeCluster()
  const { result: leases } = await cluster.timed(Promise.all([1, 2, 3].map(() => cluster.client.lease(3))))
  const denied = etcdErrorFromCode(PERMISSION_DENIED, 'etcdserver: permission denied')
  cluster.members[0].refusalOf = (id) => (id === leases[1]?.id ? denied : undefined)
  await cluster.clock.advance(10_000)
  t.strictSame(
    leases.map(({ signal }) => signal.reason as unknown),
    [undefined, denied, undefined],
  )
})

t.test('a token that expires on the stream fails no renewal', async (t) => {
  const cluster = fakeCluster()
  const lease = await grant(cluster, 10, false)
  await cluster.timed(lease.renew())
  const refusals = [etcdErrorFromCode(UNAUTHENTICATED, 'etcdserver: invalid auth token')]
  cluster.members[0].refusalOf = () => refusals.pop()
  await cluster.timed(lease.renew())
  t.equal(cluster.members[0].count(KEEP_ALIVE), 2)
})

t.test('renewals leave a member that keeps failing them', async (t) => {
  const cluster = fakeCluster()
  const lease = await grant(cluster, 3)
  cluster.members[0].refusalOf = () => etcdErrorFromCode(UNKNOWN, 'out of order')
  await cluster.clock.advance(10_000)
  t.notOk(lease.signal.aborted)
})

t.test('a renewal goes on to the next member when the leader has just been deposed', async (t) => {
  const cluster = fakeCluster()
  const lease = await grant(cluster, 3)
  cluster.members[0].refusalOf = () => etcdErrorFromCode(UNKNOWN, 'not a primary lessor')
  await cluster.timed(lease.renew())
  t.same([cluster.members[0].count(KEEP_ALIVE), cluster.members[1].count(KEEP_ALIVE)], [1, 1])
})
