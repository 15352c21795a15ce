import t from 'tap'
import { TRUSTED } from '#support/member/cluster.ts'
import type { MemberId } from '../../base/index.ts'
import { parsePeerUrls } from '../../server/config/index.ts'
import { ANONYMOUS, type Service } from '../../env/index.ts'
import { errors, etcdserverpb, quoratepeer } from '../../proto/index.ts'
import { clusterService } from './cluster.ts'
import { maintenanceService } from './maintenance.ts'
import { peerQueryService } from './peer-queries.ts'
import { FakeMember, UnaryProbe, make } from '#support/api/grpc.ts'
import { matches } from '#support/match.ts'

const { MemberAddRequest, MemberPromoteRequest, MemberRemoveRequest, MemberUpdateRequest, MoveLeaderRequest } =
  etcdserverpb
const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))
const id = (value: bigint) => value as MemberId

const setUp = (serviceOf: (member: FakeMember) => Service) => {
  const member = new FakeMember()
  const service = serviceOf(member)
  const ask = async <Res>(name: string, request: unknown): Promise<UnaryProbe<Res>> => {
    const probe = new UnaryProbe<Res>()
    const method = service.methods.find((one) => one.name === name)
    if (method?.kind !== 'unary') throw new Error(name)
    method.handle(request, probe, ANONYMOUS)
    await settled()
    return probe
  }
  return { member, ask }
}

const cluster = () => setUp((member) => clusterService({ member, parsePeerUrls }))
/** The header of this service has no revision. */
const header = { clusterId: 0xdefn, memberId: 0xabcn, raftTerm: 4, revision: 0 }

const BAD_URLS = [
  [],
  [''],
  ['127.0.0.1:2380'],
  ['http://host'],
  ['http://host:1/'],
  ['ftp://host:1'],
  ['http://a:1', 'nonsense'],
]

t.test('MemberUpdate refuses addresses that would crash etcd members', async (t) => {
  const { member, ask } = cluster()
  for (const peerUrls of BAD_URLS) {
    const { status } = await ask('MemberUpdate', make(MemberUpdateRequest, { id: id(5n), peerUrls }))
    t.equal(status, errors.memberBadUrls, JSON.stringify(peerUrls))
  }
  t.same(member.cluster.calls, [])
})

t.test('MemberAdd checks, trims and sorts URLs', async (t) => {
  const { member, ask } = cluster()
  const add = (peerUrls: string[], isLearner = false) =>
    ask<etcdserverpb.MemberAddResponse>('MemberAdd', make(MemberAddRequest, { peerUrls, isLearner }))
  for (const urls of BAD_URLS) t.equal((await add(urls)).status, errors.memberBadUrls, JSON.stringify(urls))
  t.same(member.cluster.calls, [])
  const { answer } = await add([' http://b:1 ', 'unix://sock:1', 'HTTP://a:1'], true)
  t.same(member.cluster.calls, ['add http://a:1,http://b:1,unix://sock:1 true'])
  matches(t, answer, { header, member: { id: 2n, isLearner: true }, members: [{ id: 2n }, { id: 9n }] })
  member.cluster.refusal = errors.notEnoughStarted
  t.equal((await add(['http://a:1'])).status, errors.notEnoughStarted)
})

t.test('passes on MemberRemove, MemberUpdate and MemberPromote', async (t) => {
  const { member, ask } = cluster()
  const requests: [string, unknown, string][] = [
    ['MemberRemove', make(MemberRemoveRequest, { id: id(5n) }), 'remove 5'],
    // The URLs stay as they were sent, as in etcd.
    [
      'MemberUpdate',
      make(MemberUpdateRequest, { id: id(5n), peerUrls: ['http://b:1', 'http://a:1'] }),
      'update 5 http://b:1,http://a:1',
    ],
    ['MemberPromote', make(MemberPromoteRequest, { id: id(5n) }), 'promote 5'],
  ]
  for (const [name, request, call] of requests) {
    const { answer } = await ask(name, request)
    t.equal(member.cluster.calls.at(-1), call)
    matches(t, answer, { header, members: [{ id: 2n }, { id: 9n }] })
    member.cluster.refusal = errors.memberNotFound
    t.equal((await ask(name, request)).status, errors.memberNotFound)
    member.cluster.refusal = undefined
  }
})

t.test('MoveLeader responds empty or with an error; a disconnect ends the wait', async (t) => {
  const { member, ask } = setUp(maintenanceService)
  const request = make(MoveLeaderRequest, { targetId: id(5n) })
  const call = await ask<etcdserverpb.MoveLeaderResponse>('MoveLeader', request)
  t.same([member.cluster.calls, call.answer?.header], [['move 5'], undefined])
  t.equal(member.cluster.signal?.aborted, false)
  call.leave()
  t.equal(member.cluster.signal?.aborted, true)
  member.cluster.refusal = errors.notLeader
  t.equal((await ask('MoveLeader', request)).status, errors.notLeader)
})

t.test('answers the queries of other members', async (t) => {
  const { member, ask } = setUp((member) => peerQueryService(member, { exchange: (news) => news }, () => TRUSTED))
  const { QueryCode, HashKVRequest, LeaseRenewRequest, LeaseTimeToLiveRequest, PromoteMemberRequest, VersionRequest } =
    quoratepeer
  const ok = { code: QueryCode.OK, grpcCode: 0, error: '' }
  matches(t, (await ask('Version', new VersionRequest())).answer, { status: ok, server: '3.7.1', cluster: '3.7.0' })
  member.clusterVersion = undefined
  matches(t, (await ask('Version', new VersionRequest())).answer, { cluster: '' })

  member.leases.ttl = 12
  matches(t, (await ask('LeaseRenew', new LeaseRenewRequest())).answer, { status: ok, ttl: 12 })
  member.leases.ttl = undefined
  const renewal = await ask('LeaseRenew', new LeaseRenewRequest())
  member.leases.renewals[0]!.waiter.onFailed(errors.notPrimaryLessor)
  matches(t, renewal.answer, { status: { code: QueryCode.NOT_LEADER, grpcCode: 2, error: 'not a primary lessor' } })

  member.leases.left = { ttl: 3, grantedTtl: 10, keys: ['k' as never] }
  matches(t, (await ask('LeaseTimeToLive', make(LeaseTimeToLiveRequest, { keys: true }))).answer, {
    status: ok,
    ttl: 3,
    grantedTtl: 10,
    keys: [{ length: 1 }],
  })
  member.leases.failure = errors.timeoutWaitAppliedIndex
  matches(t, (await ask('LeaseTimeToLive', new LeaseTimeToLiveRequest())).answer, {
    status: { code: QueryCode.APPLY_TIMEOUT },
  })

  const promote = make(PromoteMemberRequest, { id: id(5n) })
  matches(t, (await ask('PromoteMember', promote)).answer, { status: ok, members: [{ id: 9n }, { id: 2n }] })
  t.same(member.cluster.calls, ['promote here 5'], 'never forwarded')
  member.cluster.refusal = errors.memberNotFound
  matches(t, (await ask('PromoteMember', promote)).answer, { status: { code: QueryCode.NOT_FOUND } })
  member.cluster.refusal = errors.learnerNotReady
  matches(t, (await ask('PromoteMember', promote)).answer, {
    status: { code: QueryCode.REFUSED, grpcCode: 9, error: errors.learnerNotReady.message },
  })

  matches(t, (await ask('HashKV', new HashKVRequest())).answer, {
    status: ok,
    hash: 7,
    compactRevision: -1,
    hashRevision: 3,
    revision: 9,
  })
  matches(t, (await ask('HashKV', make(HashKVRequest, { revision: 1000 }))).answer, {
    status: { code: QueryCode.REFUSED, error: errors.futureRevision.message },
  })
})

t.test('Downgrade runs each action, and returns the cluster version or a refusal', async (t) => {
  const { member, ask } = setUp(maintenanceService)
  const downgrade = (action: number, version = '') =>
    ask<etcdserverpb.DowngradeResponse>('Downgrade', make(etcdserverpb.DowngradeRequest, { action, version }))
  const { answer } = await downgrade(0, '3.6')
  matches(t, answer, { header: { clusterId: 0xdefn, memberId: 0xabcn, raftTerm: 4, revision: 1 }, version: '3.7' })
  await downgrade(1, '3.6.1')
  await downgrade(2)
  t.same(member.cluster.calls, ['validate 3.6', 'enable 3.6.1', 'cancel'])
  t.equal((await downgrade(3, '3.6')).status, errors.unknownMethod)
  member.cluster.refusal = errors.downgradeTarget
  t.equal((await downgrade(1, '3.5')).status, errors.downgradeTarget)
  member.refusal = errors.permissionDenied
  t.equal((await downgrade(0, '3.6')).status, errors.permissionDenied)
  t.equal(member.cluster.calls.length, 4)
})
