import { request as httpRequest } from 'node:http'
import t from 'tap'
import { type LeaseId, type MemberId, clusterId, leaseId, memberId } from '../../base/index.ts'
import { type Caller, type Status, silentLogger } from '../../env/index.ts'
import type { LeaseTimeToLive, ResultWaiter } from '../../member/index.ts'
import { type MemberRecord, errors, etcdserverpb } from '../../proto/index.ts'
import { type PeerHttpDeps, createPeerHandler } from './peer-handler.ts'
import { type Ask, serve } from '#support/api/http.ts'
import { matches } from '#support/match.ts'

const VOTER: MemberRecord = {
  id: memberId(10276657743932975437n),
  name: 'default',
  peerUrls: ['http://localhost:2380'],
  clientUrls: ['http://a:1?x&y'],
  isLearner: false,
}
const LEARNER: MemberRecord = { id: memberId(1n), name: '', peerUrls: [], clientUrls: [], isLearner: true }
const LIST =
  '[{"id":1,"peerURLs":[],"isLearner":true},' +
  '{"id":10276657743932975437,"peerURLs":["http://localhost:2380"],"name":"default","clientURLs":["http://a:1?x\\u0026y"]}]\n'

/** A fake member whose fields determine its responses. */
class FakeMember {
  readonly clusterId = clusterId(0xcdf818194e3a8c32n)
  ttl: number | Status = 300
  found: LeaseTimeToLive | Status = { ttl: 299, grantedTtl: 300, keys: ['leased' as never] }
  promoted: Status | undefined
  /** Ids of leases and members that were asked for. */
  readonly asked: bigint[] = []
  readonly leases = {
    renewHere: (id: LeaseId, waiter: ResultWaiter<number>): void => this.#answer(id, this.ttl, waiter),
    timeToLiveHere: (id: LeaseId, _keys: boolean, waiter: ResultWaiter<LeaseTimeToLive>): void =>
      this.#answer(id, this.found, waiter),
  }
  readonly cluster = {
    promoteHere: async (id: MemberId) => {
      this.asked.push(id)
      const member = Object.assign(new etcdserverpb.Member(), VOTER)
      return this.promoted === undefined
        ? { kind: 'ok' as const, members: [member] }
        : { kind: 'refused' as const, status: this.promoted }
    },
  }
  readonly auth = {
    ...({} as PeerHttpDeps['member']['auth']),
    callerNow: () => undefined,
    callerLater: async ({ metadata }: { metadata: { get(name: string): string | undefined } }): Promise<Caller> => ({
      kind: 'user',
      name: metadata.get('authorization') ?? 'nobody',
      authRevision: 1,
    }),
  }

  check(request: object, caller: Caller): Status | undefined {
    const isRoot =
      request instanceof etcdserverpb.MemberPromoteRequest && caller.kind === 'user' && caller.name === 'root'
    return isRoot ? undefined : errors.permissionDenied
  }

  async hashKv(revision: number) {
    if (revision > 4) return { kind: 'refused' as const, status: errors.futureRevision }
    const hash = { hash: 4294744474, compactRevision: -1, hashRevision: revision === 0 ? 4 : revision, revision: 4 }
    return { kind: 'ok' as const, ...hash }
  }

  #answer<T extends object | number>(id: bigint, value: T | Status, { onResult, onFailed }: ResultWaiter<T>): void {
    this.asked.push(id)
    if (typeof value === 'object' && 'code' in value) onFailed(value)
    else onResult(value)
  }
}

const CLUSTER = { 'x-etcd-cluster-id': 'cdf818194e3a8c32' }

const setup = async (t: Parameters<typeof serve>[0], changes: Partial<PeerHttpDeps> = {}) => {
  const member = new FakeMember()
  const handler = createPeerHandler({
    versions: { server: () => '3.7.1', cluster: () => undefined, storage: () => '3.7.0' },
    member,
    members: () => [VOTER, LEARNER],
    isDowngrading: async () => true,
    requestTimeoutMs: 50,
    logger: silentLogger,
    ...changes,
  })
  return { member, ask: await serve(t, handler) }
}

t.test('serves version, downgrades and members, with ids as numbers', async (t) => {
  let downgrading: boolean | undefined = true
  const isDowngrading = (): Promise<boolean> =>
    downgrading === undefined ? new Promise(() => undefined) : Promise.resolve(downgrading)
  const { ask } = await setup(t, { isDowngrading })
  t.equal((await ask('GET', '/version')).body, '{"etcdserver":"3.7.1","etcdcluster":"not_decided","storage":"3.7.0"}')
  matches(t, await ask('GET', '/members'), { body: LIST, headers: { ...CLUSTER, 'content-type': 'application/json' } })
  t.equal((await ask('GET', '/health')).status, 404)
  t.equal((await ask('POST', '/members')).status, 405)

  const enabled = await ask('GET', '/downgrade/enabled')
  matches(t, enabled, { status: 200, body: 'true', headers: { ...CLUSTER, 'content-type': 'text/plain' } })
  downgrading = undefined
  matches(t, await ask('GET', '/downgrade/enabled'), {
    status: 500,
    body: 'failed linearized read: context deadline exceeded\n',
  })
  t.equal((await ask('POST', '/downgrade/enabled')).status, 405)
})

/** Recorded from etcd 3.7.1. */
const RENEWAL = Buffer.from('0884a085aaf5d4a8c81f', 'hex')
const LOOKUP = Buffer.from('0a0c0884a085aaf5d4a8c81f1001', 'hex')
const LEASE = leaseId(0x1f90a2a755415004n)

t.test('responds to lease requests with the same bytes as etcd', async (t) => {
  const { member, ask } = await setup(t)
  const renewed = await ask('POST', '/leases', {}, RENEWAL)
  matches(t, renewed, { status: 200, headers: { 'content-type': 'application/protobuf' } })
  t.equal(renewed.bytes.toString('hex'), '1084a085aaf5d4a8c81f18ac02')
  const found = await ask('POST', '/leases/internal', {}, LOOKUP)
  t.equal(found.bytes.toString('hex'), '0a1a0a001084a085aaf5d4a8c81f18ab0220ac022a066c6561736564')
  t.same(member.asked, [LEASE, LEASE])
})

t.test('404 means that the lease is gone, and nothing else does', async (t) => {
  const { member, ask } = await setup(t)
  const both = async (ask: Ask): Promise<unknown[]> => {
    const answers = [await ask('POST', '/leases', {}, RENEWAL), await ask('POST', '/leases/internal', {}, LOOKUP)]
    return answers.map(({ status, body }) => `${status} ${body}`)
  }
  member.ttl = 0
  member.found = { ttl: -1, grantedTtl: 0, keys: [] }
  t.same(await both(ask), ['404 lease not found\n', '404 lease not found\n'])
  const late = '408 waiting for node to catch up its applied index has timed out\n'
  member.ttl = member.found = errors.timeoutWaitAppliedIndex
  t.same(await both(ask), [late, late])
  member.ttl = errors.notPrimaryLessor
  member.found = errors.leaderChanged
  t.same(await both(ask), ['400 not a primary lessor\n', '500 not a primary lessor\n'])
  member.ttl = member.found = errors.leaseNotFound
  t.notMatch((await both(ask)).join(), /404/)
})

t.test('refuses malformed and long bodies', async (t) => {
  const { member, ask } = await setup(t)
  for (const path of ['/leases', '/leases/internal']) {
    matches(t, await ask('POST', path, {}, 'no message'), { status: 400, body: 'error unmarshalling request\n' })
    const long = await ask('POST', path, {}, Buffer.alloc(64 * 1024 + 1))
    matches(t, long, { status: 413, body: 'request body too large\n', headers: { connection: 'close' } })
  }
  t.equal((await ask('POST', '/leases/internal')).status, 400, 'it names no lease')
  for (const body of ['', '[]', '3', '{"revision":"3"}', '{"revision":1.5}', '{'])
    t.equal((await ask('GET', '/members/hashkv', {}, body)).status, 400, body)
  t.same(member.asked, [])
})

t.test('hashes the keys for members of the same cluster', async (t) => {
  const { ask } = await setup(t)
  const hash = (body: string, id: string) => ask('GET', '/members/hashkv', { 'X-Etcd-Cluster-ID': id }, body)
  matches(t, await hash('{"revision":3}', 'cdf818194e3a8c32'), {
    status: 200,
    body: '{"header":{"revision":4},"hash":4294744474,"compact_revision":-1,"hash_revision":3}',
    headers: { ...CLUSTER, 'content-type': 'application/json' },
  })
  matches(t, await hash('{}', ''), { status: 200, body: /"hash_revision":4/ })
  matches(t, await hash('{"revision":5}', ''), { status: 400, body: 'mvcc: required revision is a future revision\n' })
  matches(t, await hash('{"revision":3}', 'abc'), { status: 412, body: 'cluster ID mismatch\n' })
})

t.test('promotes a learner for clients with permission', async (t) => {
  const { member, ask } = await setup(t)
  const promote = (id: string, token: string) => ask('POST', `/members/promote/${id}`, { Authorization: token })
  matches(t, await promote('1', 'root'), {
    status: 200,
    body: /^\[\{"id":10276657743932975437,.*\}\]\n$/,
    headers: CLUSTER,
  })
  matches(t, await promote('1', 'alice'), {
    status: 500,
    body: '{"message":"Internal Server Error"}',
    headers: CLUSTER,
  })
  t.same(member.asked, [1n])
  const refusals: [Status, number, string][] = [
    [errors.memberNotFound, 404, 'membership: ID not found\n'],
    [errors.memberNotLearner, 412, 'membership: can only promote a learner member\n'],
    [errors.learnerNotReady, 412, 'etcdserver: can only promote a learner member which is in sync with leader\n'],
    [errors.notLeader, 500, '{"message":"Internal Server Error"}'],
  ]
  for (const [status, code, body] of refusals) {
    member.promoted = status
    matches(t, await promote('18446744073709551615', 'root'), { status: code, body }, status.message)
  }
  for (const id of ['', 'x', '0x1', '18446744073709551616', '1/2'])
    matches(t, await promote(id, 'root'), { status: 404, body: `member ${id} not found in cluster\n` })
})

t.test('survives a client that disconnects in the middle of its body', async (t) => {
  const { member, ask } = await setup(t)
  await new Promise<void>((resolve) => {
    const half = httpRequest({ host: '127.0.0.1', port: ask.port, method: 'POST', path: '/leases' })
    half.on('error', () => resolve())
    half.setHeader('Content-Length', 100)
    half.write('half', () => half.destroy())
    half.on('close', () => resolve())
  })
  t.equal((await ask('POST', '/leases', {}, RENEWAL)).status, 200)
  t.same(member.asked, [LEASE])
})
