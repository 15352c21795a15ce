import { Agent, type IncomingMessage, type ServerResponse, createServer } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import t, { type Test } from 'tap'
import { clusterId, leaseId, memberId } from '../../base/index.ts'
import { seededRandom } from '#support/base.ts'
import { PeerUnavailable, type QueryMethod } from '../../env/index.ts'
import { FAR_MS, HandClock } from '#support/env.ts'
import { matches, rejects } from '#support/match.ts'
import { errors, quoratepeer } from '../../proto/index.ts'
import { queryEtcd } from './queries.ts'

const { QueryCode } = quoratepeer
const { methods } = quoratepeer.QueryService
const CLUSTER = clusterId(0xcdf818194e3a8c32n)

interface Canned {
  readonly status?: number
  readonly body?: string | Uint8Array
}

/** An etcd member that gives one response and records the requests. */
const serve = async (t: Test, reply: () => Canned, onRequestOf: (socket: Socket) => void = () => undefined) => {
  const requests: string[] = []
  const onRequest = (request: IncomingMessage, response: ServerResponse): void => {
    onRequestOf(request.socket)
    const parts: Buffer[] = []
    request.on('data', (part: Buffer) => parts.push(part))
    request.on('end', () => {
      const { method, url, headers } = request
      const body = Buffer.concat(parts).toString(url === '/members/hashkv' ? 'utf8' : 'hex')
      requests.push([method, url, headers['x-etcd-cluster-id'], headers.authorization, body].join(' '))
      const { status = 200, body: bytes = '' } = reply()
      response.writeHead(status, { Location: '/elsewhere' }).end(bytes)
    })
  }
  const server = createServer(onRequest)
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => {
    server.closeAllConnections()
    return new Promise((resolve) => server.close(resolve))
  })
  return { requests, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` }
}

const asker = { clusterId: CLUSTER, clock: new HandClock(), optionsFor: () => ({}) }

const ask = <Req extends object, Res>(
  urls: readonly string[],
  method: QueryMethod<Req, Res>,
  request: new () => Req,
  fields: Partial<Req> = {},
): Promise<Res> => queryEtcd(asker, urls, method, Object.assign(new request(), fields), FAR_MS)

const LEASE = { id: leaseId(0x1f90a2a755415004n) }
const hex = (text: string): Canned => ({ body: Buffer.from(text, 'hex') })

t.test('queries as etcd does, and reads its recorded responses', async (t) => {
  let canned: Canned = hex('1084a085aaf5d4a8c81f18ac02')
  const { url, requests } = await serve(t, () => canned)
  const renewed = await ask([url], methods.leaseRenew, quoratepeer.LeaseRenewRequest, LEASE)
  matches(t, renewed, { status: { code: QueryCode.OK }, ttl: 300 })

  canned = hex('0a1a0a001084a085aaf5d4a8c81f18ab0220ac022a066c6561736564')
  const found = await ask([url], methods.leaseTimeToLive, quoratepeer.LeaseTimeToLiveRequest, { ...LEASE, keys: true })
  matches(t, found, { status: { code: QueryCode.OK }, ttl: 299, grantedTtl: 300 })
  t.same(
    found.keys.map((key) => Buffer.from(key).toString()),
    ['leased'],
  )

  canned = { body: '{"header":{"revision":4},"hash":4294744474,"compact_revision":-1}' }
  const hash = await ask([url], methods.hashKv, quoratepeer.HashKVRequest, { revision: 3 })
  matches(t, hash, { status: { code: QueryCode.OK }, hash: 4294744474, compactRevision: -1, revision: 4 })

  canned = { body: '{"etcdserver":"3.5.30","etcdcluster":"not_decided"}' }
  const version = await ask([url], methods.version, quoratepeer.VersionRequest)
  matches(t, version, { server: '3.5.30', cluster: '' })

  canned = { body: '[{"id":10276657743932975437,"peerURLs":["http://a:1"],"name":"m1","clientURLs":["http://a:2"]}]\n' }
  const fields = { id: memberId(10276657743932975437n), token: 'abc.7' }
  const promoted = await ask([url], methods.promoteMember, quoratepeer.PromoteMemberRequest, fields)
  matches(t, promoted.members, [{ id: 10276657743932975437n, name: 'm1', peerUrls: ['http://a:1'], isLearner: false }])

  const id = 'cdf818194e3a8c32'
  t.same(requests, [
    `POST /leases ${id}  0884a085aaf5d4a8c81f`,
    `POST /leases/internal ${id}  0a0c0884a085aaf5d4a8c81f1001`,
    `GET /members/hashkv ${id}  {"revision":3}`,
    `GET /version ${id}  `,
    `POST /members/promote/10276657743932975437 ${id} abc.7 `,
  ])
})

t.test('only the exact text of etcd means that a lease is gone', async (t) => {
  let canned: Canned = {}
  const { url } = await serve(t, () => canned)
  const cases: [number, string, quoratepeer.QueryCode][] = [
    [404, 'lease not found\n', QueryCode.OK],
    [404, '404 page not found\n', QueryCode.NOT_LEADER],
    [408, 'waiting for node to catch up its applied index has timed out\n', QueryCode.APPLY_TIMEOUT],
    [400, 'not a primary lessor\n', QueryCode.NOT_LEADER],
    [500, 'not a primary lessor\n', QueryCode.NOT_LEADER],
    [307, '', QueryCode.NOT_LEADER],
  ]
  for (const [status, body, code] of cases) {
    canned = { status, body }
    const renewed = await ask([url], methods.leaseRenew, quoratepeer.LeaseRenewRequest, LEASE)
    const found = await ask([url], methods.leaseTimeToLive, quoratepeer.LeaseTimeToLiveRequest, LEASE)
    matches(
      t,
      [renewed, found],
      [
        { ttl: 0, status: { code } },
        { ttl: -1, grantedTtl: 0, status: { code } },
      ],
      body,
    )
  }
})

t.test('refusals keep their meaning', async (t) => {
  let canned: Canned = {}
  const { url } = await serve(t, () => canned)
  const promote = async (status: number, body: string): Promise<unknown> => {
    canned = { status, body }
    const { status: outcome } = await ask([url], methods.promoteMember, quoratepeer.PromoteMemberRequest)
    return outcome!.code === QueryCode.REFUSED ? outcome!.error : outcome!.code
  }
  t.equal(await promote(404, 'membership: ID not found\n'), QueryCode.NOT_FOUND)
  t.equal(await promote(404, '404 page not found\n'), QueryCode.NOT_LEADER)
  t.equal(await promote(412, `${errors.learnerNotReady.message}\n`), errors.learnerNotReady.message)
  t.equal(await promote(412, 'membership: can only promote a learner member\n'), errors.memberNotLearner.message)
  t.equal(await promote(500, '{"message":"Internal Server Error"}'), QueryCode.NOT_LEADER)
  const hash = async (status: number, body: string): Promise<unknown> => {
    canned = { status, body }
    return (await ask([url], methods.hashKv, quoratepeer.HashKVRequest)).status!.error
  }
  t.equal(await hash(400, 'mvcc: required revision has been compacted\n'), errors.compacted.message)
  t.equal(await hash(400, 'mvcc: required revision is a future revision\n'), errors.futureRevision.message)
  await rejects(t, hash(412, 'cluster ID mismatch\n'), new PeerUnavailable('unknown error: cluster ID mismatch\n'))
})

t.test('tries each address, and leaves time for the later ones', async (t) => {
  const { url } = await serve(t, () => ({ body: '{"etcdserver":"3.7.1","etcdcluster":"3.7.0"}' }))
  // The time for an address ends when the silent server has the request.
  let timeout = (): void => undefined
  const sharesMs: number[] = []
  t.capture(asker.clock, 'after', (ms: number, callback: () => void) => {
    sharesMs.push(ms)
    timeout = callback
    return { cancel: () => undefined }
  })
  const silent = createServer(() => timeout())
  await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve))
  t.teardown(() => silent.close())
  t.teardown(() => silent.closeAllConnections())
  const silentUrl = `http://127.0.0.1:${(silent.address() as AddressInfo).port}`
  const version = await ask(['no address', silentUrl, url], methods.version, quoratepeer.VersionRequest)
  t.equal(version.server, '3.7.1')
  t.ok(sharesMs.at(-2)! > FAR_MS / 3 && sharesMs.at(-2)! <= FAR_MS / 2, 'half of the time for the last but one')
  await rejects(t, ask([silentUrl], methods.version, quoratepeer.VersionRequest), new PeerUnavailable('i/o timeout'))
  await rejects(t, ask([], methods.version, quoratepeer.VersionRequest), new PeerUnavailable('no address'))
  await t.rejects(ask([url], methods.rebuild, quoratepeer.RebuildRequest), PeerUnavailable, 'etcd has no such query')
})

t.test('repeats a request that met a closed connection', async (t) => {
  // etcd closes idle connections after five seconds, perhaps while the next request is under way.
  const used = new WeakSet<Socket>()
  let closed = 0
  const { url } = await serve(
    t,
    () => ({ body: '{"etcdserver":"3.7.1"}' }),
    (socket) => {
      if (!used.has(socket)) return void used.add(socket)
      closed++
      socket.destroy()
    },
  )
  const agent = new Agent({ keepAlive: true })
  t.teardown(() => agent.destroy())
  const kept = { clusterId: CLUSTER, clock: new HandClock(), optionsFor: () => ({ agent }) }
  for (let i = 0; i < 4; i++) {
    const { server } = await queryEtcd(kept, [url], methods.version, new quoratepeer.VersionRequest(), FAR_MS)
    t.equal(server, '3.7.1')
  }
  t.equal(closed, 3)
})

t.test('any response gives an outcome or PeerUnavailable', async (t) => {
  let canned: Canned = {}
  const { url } = await serve(t, () => canned)
  const random = seededRandom().below
  const texts = [
    '{',
    '[]',
    'null',
    '{"hash":"x"}',
    '{"etcdserver":3}',
    '[{"id":"x"}]',
    '{"header":null,"hash":1e99}',
    '',
  ]
  const queries = [
    () => ask([url], methods.leaseRenew, quoratepeer.LeaseRenewRequest, LEASE),
    () => ask([url], methods.leaseTimeToLive, quoratepeer.LeaseTimeToLiveRequest, LEASE),
    () => ask([url], methods.version, quoratepeer.VersionRequest),
    () => ask([url], methods.promoteMember, quoratepeer.PromoteMemberRequest),
    () => ask([url], methods.hashKv, quoratepeer.HashKVRequest),
  ]
  let silent = 0
  for (let i = 0; i < 300; i++) {
    const noise = Buffer.from(Array.from({ length: random(40) }, () => random(256)))
    canned = {
      status: [200, 200, 200, 400, 404, 412, 500][random(7)]!,
      body: random(2) === 0 ? noise : texts[random(8)]!,
    }
    const outcome = await queries[random(5)]!().catch((error: unknown) => error)
    if (outcome instanceof PeerUnavailable) silent++
    const isFine = outcome instanceof PeerUnavailable || (outcome as { status?: unknown }).status !== undefined
    if (!isFine) t.fail(`seed 7, round ${i}: ${String(outcome)}`)
  }
  t.ok(silent > 30 && silent < 270, `${silent} of 300 responses were invalid`)
})
