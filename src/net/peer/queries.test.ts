import { type AddressInfo, Socket, type TcpNetConnectOpts, createServer } from 'node:net'
import t from 'tap'
import { Client, Metadata, credentials } from '@grpc/grpc-js'
import { until } from '#support/base.ts'
import { PeerUnavailable, type UnaryCall, unaryMethod } from '../../env/index.ts'
import { quoratepeer } from '../../proto/index.ts'
import { systemSockets } from '../sockets.ts'
import { PeerContext } from './context.ts'
import { PEER_LIMITS } from './limits.ts'
import { createPeerNetwork } from './network.ts'
import { QueryLane, guardedQueries } from './queries.ts'
import { OLDER_RELEASE_TEXT, OLDEST_PEER_RELEASE } from './release.ts'
import { CLUSTER, type TestMember, connected, join, startMember } from '#support/net/peer.ts'
import { FAR_MS, HandClock } from '#support/env.ts'
import { rejects } from '#support/match.ts'

const { QueryService } = quoratepeer
const { version, leaseRenew } = QueryService.methods
const DROPPED_URL = 'http://127.0.0.2:2380'

/** Responds to `version` at once, and to `leaseRenew` on demand. */
const asked = async (t: { teardown(run: () => unknown): void }, clock?: HandClock) => {
  const hanging: UnaryCall<quoratepeer.LeaseRenewResponse>[] = []
  const removed = new Set<bigint>()
  const a = await startMember(1, clock === undefined ? {} : { clock })
  const b = await startMember(2, {
    services: () => [
      guardedQueries(
        {
          name: QueryService.name,
          methods: [
            unaryMethod({
              ...version,
              handle: (_request, call: UnaryCall<quoratepeer.VersionResponse>) => {
                const reply = new quoratepeer.VersionResponse()
                reply.server = '3.7.0'
                call.respond(reply)
              },
            }),
            unaryMethod({
              ...leaseRenew,
              handle: (_request: quoratepeer.LeaseRenewRequest, call: UnaryCall<quoratepeer.LeaseRenewResponse>) =>
                void hanging.push(call),
            }),
          ],
        },
        { memberId: 2n as never, clusterId: CLUSTER, isRemoved: (id) => removed.has(id) },
      ),
    ],
  })
  t.teardown(() => Promise.all([a.close(), b.close()]))
  join(a, b)
  await connected(a, b)
  return { a, b, hanging, removed }
}

const ask = (from: TestMember, to: TestMember) =>
  from.network.query(to.id, version, new quoratepeer.VersionRequest(), FAR_MS)
const renew = (from: TestMember, to: TestMember, timeoutMs = FAR_MS) =>
  from.network.query(to.id, leaseRenew, new quoratepeer.LeaseRenewRequest(), timeoutMs)

t.test('responds to a query', async (t) => {
  const { a, b } = await asked(t)
  t.equal((await ask(a, b)).server, '3.7.0')
  await t.rejects(ask(b, a), PeerUnavailable, 'who does not offer the service')
  await t.rejects(a.network.query(9n as never, version, new quoratepeer.VersionRequest(), 10), PeerUnavailable)
})

t.test('a query times out', async (t) => {
  const clock = new HandClock({ turns: 'process' })
  const { a, b, hanging } = await asked(t, clock)
  const reply = renew(a, b, 700)
  const failed = rejects(t, reply, { name: 'PeerUnavailable', message: 'no answer in time' })
  await until(() => hanging.length === 1)
  clock.tick(699)
  t.equal(hanging[0]!.canceled, false)
  clock.tick(1)
  await failed
  await until(() => hanging[0]!.canceled)
})

t.test('after an unanswered query the next one dials again, and pending ones continue', async (t) => {
  const { a, b, hanging } = await asked(t)
  const patient = renew(a, b)
  await until(() => hanging.length === 1)
  await rejects(t, renew(a, b, 20), { message: 'no answer in time' })
  hanging[0]!.respond(new quoratepeer.LeaseRenewResponse())
  await patient

  const silent = createServer((socket) => void socket.resume())
  t.teardown(() => silent.close())
  await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve))
  const { port } = silent.address() as AddressInfo
  const c = await startMember(3)
  t.teardown(() => c.close())
  c.network.setPeers([{ id: b.id, urls: [`http://127.0.0.1:${port}`, b.url] }], [])
  await rejects(t, c.network.query(b.id, version, new quoratepeer.VersionRequest(), 50), {
    message: 'no answer in time',
  })
  t.equal((await ask(c, b)).server, '3.7.0', 'at the next address')
})

/** Starts a member whose dials to `DROPPED_URL` get no response, as behind a firewall. They never leave the process. */
async function behindFirewall(t: Parameters<typeof asked>[0]) {
  const clock = new HandClock({ turns: 'process' })
  const dropped: Socket[] = []
  const connect: typeof systemSockets.connect = (target) => {
    if ((target as TcpNetConnectOpts).host === '127.0.0.1') return systemSockets.connect(target)
    dropped.push(new Socket())
    return dropped.at(-1)!
  }
  let context!: PeerContext
  const member = await startMember(3, {
    clock,
    sockets: { ...systemSockets, connect },
    create: (options) => {
      context = new PeerContext(options)
      return createPeerNetwork(options)
    },
  })
  t.teardown(() => member.close())
  /** Returns queries that only the test reroutes and checks. */
  const laneTo = (to: TestMember, url: string) => {
    const lane = new QueryLane(context, to.id, () => [{ url, isDetour: false }])
    t.teardown(() => lane.stop())
    const renew = (timeoutMs = FAR_MS) =>
      lane.query(QueryService.name, leaseRenew, new quoratepeer.LeaseRenewRequest(), timeoutMs)
    return { lane, renew }
  }
  return { clock, member, dropped, laneTo }
}

t.test('a change of route fails the queries that wait for a connection, and no others', async (t) => {
  const { b, hanging } = await asked(t)
  const { clock, dropped, laneTo } = await behindFirewall(t)
  const { lane, renew } = laneTo(b, DROPPED_URL)
  const retired = rejects(t, renew(), { name: 'PeerUnavailable', message: 'the route has changed' })
  const late = rejects(t, renew(10), { message: 'no answer in time' })
  await until(() => dropped.length === 1)
  clock.tick(10)
  await late
  const current = rejects(t, renew(), { name: 'PeerUnavailable', message: 'the route has changed' })
  await until(() => dropped.length === 2)
  t.notOk(dropped[0]!.destroyed, 'the timeout of one query leaves the dial to the others')
  lane.reroute()
  t.ok(dropped.every(({ destroyed }) => destroyed))
  clock.tick(FAR_MS)
  await Promise.all([retired, current])

  const working = laneTo(b, b.url)
  const sent = working.renew()
  await until(() => hanging.length === 1)
  working.lane.reroute()
  working.lane.check(clock.monotonicMs() + FAR_MS, 0)
  hanging[0]!.respond(new quoratepeer.LeaseRenewResponse())
  await sent
})

t.test('a dial gets the dial timeout, without the stalls of this process', async (t) => {
  const { b } = await asked(t)
  const { clock, dropped, laneTo } = await behindFirewall(t)
  const { lane, renew } = laneTo(b, DROPPED_URL)
  const beganMs = clock.monotonicMs()
  const failed = rejects(t, renew(), { name: 'PeerUnavailable', message: 'dial: i/o timeout' })
  await until(() => dropped.length === 1)
  lane.check(beganMs + 5000, 5000)
  lane.check(beganMs + 7000, 0)
  t.notOk(dropped[0]!.destroyed)
  lane.check(beganMs + 7001, 0)
  clock.tick(FAR_MS)
  await failed
})

t.test('after a dial that timed out, the next query takes the next URL', async (t) => {
  const { b } = await asked(t)
  const { clock, member } = await behindFirewall(t)
  member.network.setPeers([{ id: b.id, urls: [DROPPED_URL, b.url] }], [])
  const failed = rejects(t, renew(member, b, 2400), { message: 'dial: i/o timeout' })
  await clock.advance(2400)
  await failed
  t.equal((await ask(member, b)).server, '3.7.0')
})

t.test('limits pending queries', async (t) => {
  const { a, b, hanging } = await asked(t)
  const waiting = Array.from({ length: PEER_LIMITS.queries }, () => renew(a, b))
  await rejects(t, renew(a, b), { name: 'PeerUnavailable', message: 'too many pending queries' })
  await until(() => hanging.length === PEER_LIMITS.queries)
  for (const call of hanging) call.respond(new quoratepeer.LeaseRenewResponse())
  await Promise.all(waiting)
  const last = renew(a, b)
  await until(() => hanging.length === PEER_LIMITS.queries + 1)
  const closed = rejects(t, last, { name: 'PeerUnavailable', message: 'the link is closed' })
  await a.network.close()
  await closed
  await t.rejects(renew(a, b), PeerUnavailable)
})

t.test('reaches a member again after its return', async (t) => {
  const { a, b } = await asked(t)
  await b.close()
  await t.rejects(ask(a, b), PeerUnavailable)
  const again = await startMember(2, { port: b.port })
  t.teardown(() => again.close())
  await connected(a, again)
  await t.rejects(ask(a, b), /unknown service/, 'it responds, though without the service')
})

t.test('the first query after a restart of the other member dials again', async (t) => {
  const { a, b } = await asked(t)
  await ask(a, b)
  await b.close()
  const again = await startMember(2, { port: b.port })
  t.teardown(() => again.close())
  await connected(a, again)
  await rejects(t, ask(a, b), { message: /unknown service/, code: 12 })
})

t.test('responds only to members that address this one', async (t) => {
  const { b, removed } = await asked(t)
  const client = new Client(b.url.slice(7), credentials.createInsecure())
  t.teardown(() => client.close())
  const call = (fields: Record<string, string>): Promise<string> => {
    const metadata = new Metadata()
    for (const [name, value] of Object.entries(fields)) metadata.set(name, value)
    return new Promise((resolve) => {
      const bytes = (): Buffer => Buffer.alloc(0)
      client.makeUnaryRequest(`/${QueryService.name}/${version.name}`, bytes, bytes, {}, metadata, (error) =>
        resolve(error === null ? 'ok' : `${error.code} ${error.details}`),
      )
    })
  }
  const right = { 'quorate-cluster-id': 'c1', 'quorate-from-id': '1', 'quorate-to-id': '2' }
  t.equal(await call(right), 'ok')
  t.equal(await call({}), '9 cluster ID mismatch')
  t.equal(await call({ ...right, 'quorate-cluster-id': 'c2' }), '9 cluster ID mismatch')
  t.equal(await call({ ...right, 'quorate-cluster-id': 'c1 ' + 'f'.repeat(40) }), '9 cluster ID mismatch')
  t.equal(await call({ ...right, 'quorate-from-id': 'nobody' }), '9 cluster ID mismatch')
  t.equal(await call({ ...right, 'quorate-to-id': '3' }), '9 wrong to field')
  t.equal(await call({ ...right, 'quorate-release': OLDEST_PEER_RELEASE }), 'ok')
  t.equal(await call({ ...right, 'quorate-release': '0.9.0' }), `9 ${OLDER_RELEASE_TEXT}`)
  removed.add(1n)
  t.equal(await call(right), '7 the member has been permanently removed from the cluster')
})

t.test('refuses to guard services with streams', (t) => {
  const guard = { memberId: 1n as never, clusterId: CLUSTER, isRemoved: () => false }
  const stream = { kind: 'bidi_stream', name: 'Chat' } as never
  t.throws(() => guardedQueries({ name: 'x', methods: [stream] }, guard), TypeError)
  t.end()
})
