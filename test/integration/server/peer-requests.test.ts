// Peer requests as etcd members send them: quorate's peer port must respond like etcd's, and quorate must read the
// responses of both alike.
import t, { type Test } from 'tap'
import { type LeaseId, clusterId, leaseId, memberId } from '#src/base/index.ts'
import { systemClock } from '#src/host/index.ts'
import { etcdserverpb, leasepb, quoratepeer } from '#src/proto/index.ts'
import { type EtcdQuerier, queryEtcd } from '#src/net/rafthttp/queries.ts'
import { type Ask, askPort } from '#support/api/http.ts'
import { GrpcClient } from '../../support/grpc-client.ts'
import { missing } from '../../support/repository.ts'
import type { Server } from '../../support/server.ts'
import { Workbench } from '../../support/workbench.ts'

const LEASE = leaseId(0x1234n)
const GONE = leaseId(0x9999n)
const { methods } = quoratepeer.QueryService

/** Same history on every server: three keys, one with a lease, a compaction, and a learner that never starts. */
async function prepare(workbench: Workbench, { endpoint }: Server): Promise<{ learner: string; voter: string }> {
  const client = workbench.own(new GrpcClient(endpoint))
  await client.call('Lease/LeaseGrant', { ID: String(LEASE), TTL: '30000' })
  const keys = [{ key: 'a' }, { key: 'b' }, { key: 'leased', lease: String(LEASE) }]
  for (const { key, ...rest } of keys) await client.call('KV/Put', { key: Buffer.from(key), ...rest })
  await client.call('KV/Compact', { revision: '2', physical: true })
  const added = await client.call<{ member: { ID: string }; members: { ID: string }[] }>('Cluster/MemberAdd', {
    peerURLs: ['http://127.0.0.1:1'],
    isLearner: true,
  })
  const learner = added.member.ID
  return { learner, voter: added.members.find(({ ID }) => ID !== learner)!.ID }
}

const renewal = (id: LeaseId): Uint8Array =>
  etcdserverpb.LeaseKeepAliveRequestCodec.encode(Object.assign(new etcdserverpb.LeaseKeepAliveRequest(), { id }))

const lookup = (id: LeaseId): Uint8Array => {
  const asked = Object.assign(new etcdserverpb.LeaseTimeToLiveRequest(), { id, keys: true })
  const request = Object.assign(new leasepb.LeaseInternalRequest(), { leaseTimeToLiveRequest: asked })
  return leasepb.LeaseInternalRequestCodec.encode(request)
}

/** Returns everything that a caller can see in the response, except what differs from run to run. */
async function seen(ask: Ask, ids: { learner: string; voter: string }, [method, path, body, headers]: Question) {
  const answer = await ask(method, path.replace('LEARNER', ids.learner).replace('VOTER', ids.voter), headers, body)
  const isFound = path === '/leases/internal' && answer.status === 200
  const text = isFound ? leaseText(answer.bytes) : answer.bytes.toString('latin1')
  const steady = text.replaceAll(ids.learner, 'LEARNER').replace(/127.0.0.1:\d{4,5}"\]}/, 'CLIENT}')
  return {
    method,
    path,
    status: answer.status,
    // Members come in the order of their ids, and that of the learner is another one each time.
    body: steady.replace(/^\[({.*}),({.*})\]/, (_, one: string, other: string) => `[${[one, other].sort().join()}]`),
    type: answer.headers['content-type'],
    cluster: answer.headers['x-etcd-cluster-id'],
    allow: answer.headers.allow,
  }
}

/** Without the remaining seconds, which are no constant. */
function leaseText(bytes: Uint8Array): string {
  const { leaseTimeToLiveResponse: lease } = leasepb.LeaseInternalResponseCodec.decode(bytes)
  t.ok(lease!.ttl > 28000 && lease!.ttl <= 30000)
  return JSON.stringify({ ...lease, id: String(lease!.id), ttl: 0, header: typeof lease!.header })
}

type Question = readonly [
  method: string,
  path: string,
  body?: string | Uint8Array,
  headers?: Readonly<Record<string, string>>,
]

const QUESTIONS: readonly Question[] = [
  ['GET', '/members'],
  ['POST', '/members'],
  ['GET', '/downgrade/enabled'],
  ['POST', '/downgrade/enabled'],
  ['POST', '/leases', renewal(LEASE)],
  ['POST', '/leases', renewal(GONE)],
  ['POST', '/leases', Buffer.from('no message')],
  ['GET', '/leases'],
  ['POST', '/leases/internal', lookup(LEASE)],
  ['POST', '/leases/internal', lookup(GONE)],
  ['GET', '/leases/internal'],
  ['POST', '/leases/other', lookup(GONE)],
  ['POST', '/members/promote/LEARNER'],
  ['POST', '/members/promote/VOTER'],
  ['POST', '/members/promote/77'],
  ['POST', '/members/promote/x'],
  ['POST', '/members/promote/99999999999999999999'],
  ['GET', '/members/promote/77'],
  ['GET', '/members/hashkv', '{"revision":1}'],
  ['GET', '/members/hashkv', '{"revision":99}'],
  ['GET', '/members/hashkv', '{"revision":"3"}'],
  ['GET', '/members/hashkv', 'no json'],
  ['GET', '/members/hashkv', '{"revision":3}', { 'X-Etcd-Cluster-ID': 'abc' }],
  ['POST', '/members/hashkv', '{"revision":3}'],
  ['POST', '/version'],
]

/** Asked with quorate's own code; ids that differ from run to run are left out. */
async function asked({ peerPort }: Server, ids: { learner: string; voter: string }): Promise<unknown> {
  const url = `http://127.0.0.1:${peerPort}`
  const { headers } = await askPort(peerPort)('GET', '/members')
  const cluster = clusterId(BigInt(`0x${String(headers['x-etcd-cluster-id'])}`))
  const asker: EtcdQuerier = { clusterId: cluster, clock: systemClock, optionsFor: () => ({}) }
  // The first address is dead.
  const ask = <Req extends object, Res>(
    method: { name: string; request: { encode(r: Req): Uint8Array }; response: { decode(b: Uint8Array): Res } },
    request: new () => Req,
    fields: Partial<Req>,
  ): Promise<Res> => queryEtcd(asker, ['http://127.0.0.1:1', url], method, Object.assign(new request(), fields), 10_000)
  const found = await ask(methods.leaseTimeToLive, quoratepeer.LeaseTimeToLiveRequest, { id: LEASE, keys: true })
  const version = await ask(methods.version, quoratepeer.VersionRequest, {})
  return {
    renewed: await ask(methods.leaseRenew, quoratepeer.LeaseRenewRequest, { id: LEASE }),
    gone: await ask(methods.leaseRenew, quoratepeer.LeaseRenewRequest, { id: GONE }),
    found: { ...found, ttl: found.ttl > 28000 },
    lost: await ask(methods.leaseTimeToLive, quoratepeer.LeaseTimeToLiveRequest, { id: GONE, keys: true }),
    version: { ...version, server: /^3\.\d+\.\d+$/.test(version.server), cluster: /^3\.\d\.0$/.test(version.cluster) },
    learner: await ask(methods.promoteMember, quoratepeer.PromoteMemberRequest, { id: memberId(BigInt(ids.learner)) }),
    voter: await ask(methods.promoteMember, quoratepeer.PromoteMemberRequest, { id: memberId(BigInt(ids.voter)) }),
    nobody: await ask(methods.promoteMember, quoratepeer.PromoteMemberRequest, { id: memberId(77n) }),
    hash: { ...(await ask(methods.hashKv, quoratepeer.HashKVRequest, { revision: 3 })), hashRevision: 0 },
    future: await ask(methods.hashKv, quoratepeer.HashKVRequest, { revision: 99 }),
    compacted: await ask(methods.hashKv, quoratepeer.HashKVRequest, { revision: 1 }),
  }
}

async function compare(t: Test, version: string): Promise<void> {
  const workbench = new Workbench(t)
  const { reference, subject } = await workbench.startBoth({ version })
  const [before, after] = [await prepare(workbench, reference), await prepare(workbench, subject)]
  const [etcd, quorate] = [askPort(reference.peerPort), askPort(subject.peerPort)]
  for (const question of QUESTIONS) {
    t.same(await seen(quorate, after, question), await seen(etcd, before, question), `${question[0]} ${question[1]}`)
  }
  // 3.5 does not name the revision of a hash.
  const hash: Question = ['GET', '/members/hashkv', '{"revision":3}']
  const known = await seen(etcd, before, hash)
  const own = await seen(quorate, after, hash)
  t.same(version === '3.5' ? { ...own, body: own.body.replace(',"hash_revision":3', '') } : own, known)
  t.same(await asked(subject, after), await asked(reference, before), 'quorate reads both alike')
}

for (const version of ['3.5', '3.6', '3.7']) {
  t.test(`responds to peer requests like etcd ${version}`, { skip: missing(`etcd ${version}`) }, (t) =>
    compare(t, version),
  )
}
